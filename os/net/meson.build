os_net_deps = [os_dep, jansson, libevent, openssl, threads]
os_net_lib = static_library('os_net', files(
    'http_get.c',
    'metrics.c',
    'metrics_cas.c',
    'metrics_latency.c',
    'metrics_port.c',
    'ports.c',
    'probe.c',
    'worker.c',
), dependencies: os_net_deps)
os_net_dep = declare_dependency(link_with: os_net_lib, dependencies: os_net_deps)
