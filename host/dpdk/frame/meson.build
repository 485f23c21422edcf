frame_lib = static_library('frame', 'frame_build.c', 'frame_parse.c', 'link.c', 'neighbours.c',
    include_directories: root, c_args: pure_args)
frame_dep = declare_dependency(link_with: frame_lib, include_directories: root, dependencies: common_dep)
