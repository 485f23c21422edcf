foreach name : ['common', 'codec', 'siphash', 'text']
    test(name, executable('test_' + name, 'test_@0@.c'.format(name), include_directories: root,
        dependencies: [common_dep, check_dep, cmocka]), suite: 'unit')
endforeach
