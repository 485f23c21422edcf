register_lib = static_library('register', files('healing.c', 'keeping.c', 'placement.c', 'register.c', 'register_advance.c',
    'register_look.c', 'register_resume.c', 'register_wire.c'),
    include_directories: root, dependencies: [common_dep, config_dep])
register_dep = declare_dependency(link_with: register_lib, include_directories: root,
    dependencies: [common_dep, config_dep])
