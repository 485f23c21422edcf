# Programs that exist only in the guest image. packaging/guest/build takes them from the build folder.
if meson.get_compiler('c').has_header_symbol('sys/mount.h', 'mount_setattr')
    programs += {
        'avocado-launcher': {
            'sources': files('launcher/avocado-launcher.c', 'launcher/filter.c', 'launcher/roles.c', 'launcher/sandbox.c'),
            'dependencies': [seccomp],
            'install': false,
        },
    }
endif
lease_dep = declare_dependency(include_directories: root,
    link_with: static_library('lease', 'dhcp/lease.c', include_directories: root, build_by_default: false))
programs += {
    'avocado-confine': {
        'sources': files('launcher/avocado-confine.c', 'launcher/filter.c'),
        'dependencies': [seccomp],
        'install': false,
    },
    'avocado-lease': {'sources': files('dhcp/avocado-lease.c'), 'dependencies': [lease_dep], 'install': false},
}
subdir('disk')
