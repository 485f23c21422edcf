# What the end-to-end tests put before libc; the tests themselves are run by run.py.
foreach name : ['clock_step', 'fake_disk', 'old_kernel']
    shared_module(name, name + '.c', name_prefix: '', override_options: ['b_sanitize=none'])
endforeach
executable('crowd', 'crowd.c', include_directories: root, dependencies: [client_dep, check_dep])
executable('library_user', 'library_user.c', include_directories: include_directories('../../client'),
    c_args: '-fno-lto', link_with: avocado_shared)
executable('txn_user', 'txn_user.c', include_directories: include_directories('../../client'),
    c_args: '-fno-lto', link_with: avocado_shared)
# The CAS and the command under the roots and the calendar of test_collateral.py.
executable('cas-of-mock-vendors', 'mock_vendors.c', objects: avocado_cas.extract_all_objects(recursive: false),
    link_args: '-Wl,--wrap=attest_roots_vendor,--wrap=cas_clock_read,--wrap=time',
    include_directories: root, dependencies: programs['avocado-cas']['dependencies'] + [check_dep])
executable('avocado-of-mock-vendors', 'mock_vendors.c', objects: avocado.extract_all_objects(recursive: false),
    link_args: '-Wl,--wrap=attest_roots_vendor,--wrap=cas_clock_read,--wrap=time,--wrap=google_endorsement_root',
    include_directories: root, dependencies: programs['avocado']['dependencies'] + [check_dep])
executable('login', 'login.c', include_directories: root, link_with: avocado_static,
    dependencies: [openssl, cyaml, dependency('yaml-0.1'), ipsec_mb, jansson])
hiredis = dependency('hiredis', required: false, include_type: 'system')
if hiredis.found()
    executable('hiredis_app', 'resp/redis_clients/app.c', include_directories: root, dependencies: [hiredis, check_dep])
endif
# For the stand-in of Gramine in stand_in/.
executable('without_calls', 'without_calls.c', dependencies: seccomp, override_options: ['b_sanitize=none'])
