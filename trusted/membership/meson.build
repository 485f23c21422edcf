ledger_sources = files('ledger.c', 'ledger_return.c')
membership_lib = static_library('membership', ledger_sources, files('capacity.c', 'default_workers.c',
    'growth.c', 'healing.c', 'keeping.c', 'placement.c', 'register.c', 'register_advance.c',
    'register_look.c', 'register_move.c', 'register_resume.c', 'register_return.c', 'register_wire.c',
    'register_zones.c', 'sizes.c'),
    include_directories: root, dependencies: [common_dep, config_dep])
membership_dep = declare_dependency(link_with: membership_lib, include_directories: root,
    dependencies: [common_dep, config_dep])
