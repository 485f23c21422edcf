# Checks of the tree itself. Policy: layers.toml.
checks = {
    'layers': [],
    'headers': cc.cmd_array() + (get_option('werror') ? ['-Werror'] : []),
    'format': [],
    'clauses': [],
    'promises': [],
    'docs': [],
    'python': [],
    'shell': [],
    'abd': [],
    'helpers': [],
    'workflows': [],
}
foreach name, extra : checks
    test(name, python, suite: 'tidy', timeout: 120,
        args: [files('check_' + name + '.py'), meson.project_source_root()] + extra)
endforeach
test('counters', python, suite: 'tidy', args: [files('counters'), '--check'])
test('website', python, suite: 'tidy', timeout: 120, args: [files('website'), '--check'])

# What the archives of the pure rooms need from outside; a sanitizer would add its own.
pure_archives = []
foreach room : ['common', 'boundary', 'mem', 'crypto', 'wire', 'access', 'store', 'rpc', 'abd', 'broker', 'tunnel', 'copy', 'journal', 'replica', 'shard', 'frame', 'gateway']
    if is_variable(room + '_lib')
        pure_archives += get_variable(room + '_lib')
    endif
endforeach
if not sanitized
    # What the suites `linked` and `trust` inspect.
    alias_target('checked-programs', executables, pure_archives, avocado_shared)
    test('symbols', python, suite: 'linked', args: [files('check_symbols.py'),
        meson.project_source_root(), meson.project_build_root()] + pure_archives,
        depends: [avocado, avocado_bench, avocado_cas, avocado_hostd, avocado_las, avocadod])
    test('calls', python, suite: 'linked', timeout: 120, args: [files('check_calls.py'),
        meson.project_source_root(), meson.project_build_root(), programs.keys()],
        depends: executables)
    test('trust', python, suite: 'trust', timeout: 120, args: [files('check_trust.py'),
        meson.project_source_root(), meson.project_build_root()],
        depends: [avocado, avocado_bench, avocado_cas, avocado_gateway, avocado_hostd, avocado_las,
            avocado_shared, avocadod, avocadod_enclave])
endif
