attest_data = {'ATTEST_DATA': meson.current_source_dir() / 'data'}
foreach name : ['hosts', 'policy', 'record', 'samples', 'tamper', 'tcb', 'vtpm']
    test('attest-' + name, executable('test_attest_' + name, 'test_attest_@0@.c'.format(name),
        'samples.c', 'resign.c',
        include_directories: root, dependencies: [attest_dep, check_dep, cmocka]),
        suite: name == 'tamper' ? ['unit', 'slow'] : 'unit', env: attest_data, timeout: 600)
endforeach
