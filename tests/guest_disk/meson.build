test('volume', executable('test_volume', 'test_volume.c', dependencies: [volume_dep, check_dep, cmocka]),
    suite: 'unit', timeout: 300)
