# What the end-to-end tests put before libc; the tests themselves are run by run.py.
foreach name : ['clock_step', 'old_kernel']
    shared_module(name, name + '.c', name_prefix: '', override_options: ['b_sanitize=none'])
endforeach
executable('crowd', 'crowd.c', include_directories: root, dependencies: [client_dep, check_dep])
executable('library_user', 'library_user.c', include_directories: include_directories('../../client'),
    c_args: '-fno-lto', link_with: avocado_shared)
