foreach name : ['software', 'providers']
    test('evidence-' + name, executable('test_evidence_' + name, 'test_evidence_@0@.c'.format(name),
        '../attest/samples.c', include_directories: root, dependencies: [evidence_dep, check_dep, cmocka,
        threads], link_args: name == 'providers' ? '-Wl,--wrap=evidence_read' : []),
        suite: 'unit', env: attest_data, timeout: 120)
endforeach
benchmark('attest-verify', executable('bench_attest', 'bench_attest.c', '../attest/samples.c',
    include_directories: root, dependencies: [evidence_dep, check_dep]), env: attest_data)
