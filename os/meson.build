# The part that libavocado links, too.
os_core_lib = static_library('os_core', 'address.c', 'address_cache.c', 'address_socket.c', 'courtesy.c', 'quota.c',
    'replace.c', 'replace_steps.c', 'slurp_into.c', 'stamp.c', 'utf_convert.c',
    build_by_default: server, include_directories: root)
os_core_dep = declare_dependency(link_with: os_core_lib, include_directories: root)

# What every program needs of the operating system. It depends on libc alone.
os_lib = static_library('os', files(
    'begin.c',
    'detach.c',
    'log.c',
    'log_file.c',
    'log_queue.c',
    'net/networks.c',
    'net/proxy_header.c',
    'notify.c',
    'options.c',
    'options_command.c',
    'output_file.c',
    'slurp.c',
    'spawn.c',
), build_by_default: server, include_directories: root)
os_dep = declare_dependency(link_with: os_lib, dependencies: os_core_dep)

# libavocado links this, too.
udp_batch_lib = static_library('udp_batch', 'net/udp_batch.c', 'net/udp_parcels.c', 'net/udp_trains.c',
    build_by_default: server, include_directories: root)
udp_batch_dep = declare_dependency(link_with: udp_batch_lib, include_directories: root)

if server
    # Only its headers: libcurl.c loads the library when it is needed.
    curl_headers = dependency('libcurl', version: '>= 7.85').partial_dependency(compile_args: true, includes: true)
    libcurl_lib = static_library('curl_loader', 'libcurl.c', include_directories: root, dependencies: [curl_headers, dl])
    libcurl_dep = declare_dependency(link_with: libcurl_lib, dependencies: [curl_headers, dl])
endif
