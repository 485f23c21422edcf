client_world = static_library('client_world', 'world.c', include_directories: root,
    dependencies: [planted_dep, cmocka])
foreach name : ['core', 'core_ends', 'core_look', 'core_rules', 'core_stalls', 'core_turns']
    test('client_' + name, executable('test_client_' + name, 'test_@0@.c'.format(name),
        include_directories: root, link_with: client_world,
        dependencies: [planted_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach

foreach name : ['cursor', 'net', 'profile']
    test('client_' + name, executable('test_client_' + name, 'test_@0@.c'.format(name),
        include_directories: root, dependencies: [client_dep, check_dep, cmocka]), suite: 'unit')
endforeach

# The public header alone, for C from C99 on and for C++.
avocado_h = meson.project_source_root() / 'client/avocado.h'
strict = ['-Wall', '-Wextra', '-Wpedantic', '-Werror', '-fsyntax-only']
test('client_header_c99', find_program(cc.cmd_array()[-1]), suite: 'unit',
    args: ['-std=c99'] + strict + ['-x', 'c', avocado_h])
test('client_old_initializers', find_program(cc.cmd_array()[-1]), suite: 'unit',
    args: ['-std=c99', '-I' + meson.project_source_root()] + strict + files('old_initializers.c'))
cxx = find_program('g++', 'clang++', required: false)
if cxx.found()
    test('client_header_cxx', cxx, suite: 'unit',
        args: ['-std=c++11'] + strict + ['-x', 'c++', avocado_h])
endif

if not sanitized # a sanitizer adds symbols of its own
    test('client_exports', python, suite: 'unit', args: [files('exports.py'), avocado_h, avocado_map,
        avocado_shared.full_path(), avocado_static.full_path()],
        depends: [avocado_shared, avocado_static])
endif

test('client_io', executable('test_client_io', 'test_io.c', 'loopback.c', 'loopback_node.c', include_directories: root,
    dependencies: [client_dep, pki_dep, threads, check_dep, cmocka]), suite: 'unit', timeout: 120,
    args: example_exes)
test('client_hours', executable('test_client_hours', 'test_hours.c', 'loopback.c', 'loopback_node.c', include_directories: root,
    dependencies: [client_dep, pki_dep, threads, check_dep, cmocka]), suite: 'unit', timeout: 120)
# With sanitizers nothing forks: their allocator can hang in the child of a process with threads.
test('client_fork', executable('test_client_fork', 'test_fork.c', 'loopback.c', 'loopback_node.c', include_directories: root,
    dependencies: [client_dep, pki_dep, threads, check_dep, cmocka]), suite: 'unit', timeout: 120,
    args: sanitized ? ['test_client_is_closed_first'] : [])
test('client_doc_examples', python, suite: 'unit', args: [files('doc_examples.py'),
    meson.project_source_root() / 'docs/use/c-api.md', files('../../examples/hello.c')])
# For tests/e2e/orphans.py. It needs the sweep, which the shared library does not export.
executable('orphan_user', 'orphan_user.c', include_directories: root, dependencies: [client_dep, check_dep])
executable('blocked_reader', 'blocked_reader.c', include_directories: root, dependencies: [client_dep, check_dep])
