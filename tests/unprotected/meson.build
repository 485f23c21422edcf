# For scripts/evaluate, which asks what protection costs. Never installed. With LTO each takes a minute to
# link, so they are built on demand.
unprotected_avocadod = programs['avocadod']
executable('avocadod-open-store', ['aead_nothing.c', unprotected_avocadod['sources']], include_directories: root,
    dependencies: unprotected_avocadod['dependencies'] + [check_dep], build_by_default: not (sanitized or lto),
    link_args: ['-Wl,--wrap=store_seal_init'] + lto_link)
executable('avocadod-open', ['aead_nothing.c', unprotected_avocadod['sources']], include_directories: root,
    dependencies: unprotected_avocadod['dependencies'] + [check_dep], build_by_default: not (sanitized or lto),
    link_args: ['-Wl,--wrap=aead_open_impl'] + lto_link)
executable('bench-peers-open', ['aead_nothing.c', '../../bench/peers/bench_peers.c'], include_directories: root,
    dependencies: [peers_dep, store_dep, check_dep], build_by_default: not (sanitized or lto),
    link_args: ['-Wl,--wrap=aead_open_impl'] + lto_link)
