test('http-answer', executable('test_http_answer', 'test_http_answer.c', include_directories: root,
    dependencies: [https_dep, check_dep, cmocka]), suite: 'unit')
test('json-pick', executable('test_json_pick', 'test_json_pick.c', include_directories: root,
    dependencies: [https_dep, check_dep, cmocka]), suite: 'unit')
