# The part of host/ that libavocado links; host/meson.build has the rest.
udp_batch_lib = static_library('udp_batch', 'udp_batch.c', build_by_default: server, include_directories: root)
udp_batch_dep = declare_dependency(link_with: udp_batch_lib, include_directories: root)
