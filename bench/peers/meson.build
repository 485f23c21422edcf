# Other stores as targets of the benchmark: for scripts/evaluate, not installed.
nghttp2 = dependency('libnghttp2', required: false, disabler: true)
peers_lib = static_library('peers', files('etcd.c', 'grpc.c', 'protobuf.c',
    'peer_protocols.c', 'peer_stream.c', 'peer_target.c', 'peer_url.c'),
    include_directories: root, dependencies: [bench_dep, nghttp2, openssl])
peers_dep = declare_dependency(link_with: peers_lib, include_directories: root,
    dependencies: [bench_dep, nghttp2, openssl])
bench_peers = executable('bench-peers', 'bench_peers.c', include_directories: root,
    dependencies: [peers_dep, check_dep], link_args: lto_link)
