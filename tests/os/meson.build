foreach name : ['address', 'courtesy', 'log_queue', 'options', 'ports', 'quota', 'replace', 'tcp_peer',
    'udp_batch', 'udp_parcels']
    test('os-' + name, executable('test_' + name, 'test_@0@.c'.format(name),
        link_args: name == 'replace' ? ['-Wl,--wrap=fsync,--wrap=write'] : [],
        dependencies: [os_dep, os_net_dep, udp_batch_dep, check_dep, cmocka]), suite: 'unit')
endforeach
