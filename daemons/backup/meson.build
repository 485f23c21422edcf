# Of admin/ it links only what reads and seals a backup; scripts/trust.toml checks that.
programs += {
    'avocado-backup': {
        'sources': [wiping_heap, files('avocado-backup.c')],
        'dependencies': [daemon_gcm_dep, admin_dep, enroll_dep],
    },
}
