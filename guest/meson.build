# Programs that exist only in the guest image. packaging/guest/build takes them from the build folder.
if meson.get_compiler('c').has_header_symbol('sys/mount.h', 'mount_setattr')
    programs += {
        'avocado-launcher': {
            'sources': files('launcher/avocado-launcher.c', 'launcher/roles.c', 'launcher/sandbox.c'),
            'dependencies': [seccomp],
            'install': false,
        },
    }
endif
subdir('disk')
