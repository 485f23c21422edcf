# libavocado links this, too.
shm_lib = static_library('shm', 'shm.c', 'shm_meet.c', build_by_default: server, include_directories: root)
shm_dep = declare_dependency(link_with: shm_lib, dependencies: boundary_dep)
