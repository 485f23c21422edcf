foreach name : ['cluster', 'hello_wire', 'identity', 'index_pool', 'tls', 'wrap']
    test(name, executable('test_' + name, 'test_@0@.c'.format(name), include_directories: root,
        dependencies: [pki_dep, check_dep, cmocka]), suite: 'unit')
endforeach
foreach name : ['control', 'acl', 'admission', 'configure', 'floor', 'ids', 'levels']
    test(name, executable('test_' + name, 'test_@0@.c'.format(name), 'net.c',
        include_directories: root, dependencies: [pki_dep, check_dep, cmocka]), suite: 'unit')
endforeach
