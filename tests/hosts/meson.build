# The switch of the network lab (scripts/lab). It must keep up with the hosts, also beside sanitizers.
executable('wire', 'wire.c', include_directories: root, c_args: '-fno-lto', override_options: ['b_sanitize=none'])
