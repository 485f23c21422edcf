boundary_lib = static_library('boundary', 'ring.c', build_by_default: server, include_directories: root, c_args: pure_args)
boundary_dep = declare_dependency(link_with: boundary_lib, include_directories: root)
