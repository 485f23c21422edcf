subdir('dpdk/frame')

host_lib = static_library('host', files(
    'dpdk/dpdk_load.c',
    'dpdk/dpdk_options.c',
    'net/addr.c',
    'net/handover.c',
    'net/inbox.c',
    'net/index_gate.c',
    'net/offer.c',
    'net/pktio_ring.c',
    'net/pktio_shm.c',
    'net/pktio_udp.c',
    'net/streamio_ring.c',
    'net/streamio_tcp.c',
    'net/worker_ports.c',
    'run/arena.c',
    'run/arena_fault.c',
    'run/clock_watch.c',
    'run/crew.c',
    'run/relay_loop.c',
    'run/shard_loop.c',
), dependencies: [boundary_dep, udp_batch_dep, frame_dep, os_net_dep, libevent, threads, dl], c_args: libdir_arg)
host_dep = declare_dependency(link_with: host_lib, include_directories: root,
    dependencies: [boundary_dep, common_dep, udp_batch_dep, shm_dep, frame_dep, os_net_dep, libevent, threads])

programs += {
    'avocado-hostd': {
        'sources': files('hostd/hostd.c', 'hostd/hostd_enclave.c', 'hostd/hostd_streams.c',
            'hostd/proxy.c', 'hostd/proxy_tcp.c', 'hostd/proxy_udp.c'),
        'dependencies': [host_dep],
    },
}

# DPDK's headers are for other compilers' warnings than ours, and its libraries for those who want them.
libdpdk = dependency('libdpdk', version: '>= 22.11', required: get_option('dpdk'), include_type: 'system')
if libdpdk.found()
    dpdk_lib = static_library('host-dpdk', 'dpdk/ports.c', 'dpdk/pktio_dpdk.c', 'dpdk/pktio_open.c',
        include_directories: root, dependencies: [boundary_dep, udp_batch_dep, frame_dep, libdpdk, threads],
        c_args: '-Wno-pedantic')
    dpdk_dep = declare_dependency(link_whole: dpdk_lib, dependencies: [host_dep, libdpdk])
endif
