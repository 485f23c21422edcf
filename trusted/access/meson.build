access_lib = static_library('access', 'access.c', 'access_format.c', 'hot_keys.c',
    build_by_default: server, include_directories: root, c_args: pure_args)
access_dep = declare_dependency(link_with: access_lib, include_directories: root, dependencies: common_dep)
