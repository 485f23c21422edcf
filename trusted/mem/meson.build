mem_lib = static_library('mem', 'heap.c', 'heap_movable.c', 'heap_pieces.c', 'heap_runs.c',
    build_by_default: server, include_directories: root, c_args: pure_args)
mem_dep = declare_dependency(link_with: mem_lib, include_directories: root, dependencies: common_dep)
