crypto_args = ipsec_mb.found() ? ['-DHAVE_IPSEC_MB'] : []
crypto_lib = static_library('crypto', 'key.c', 'entropy.c', 'kdf.c', 'aead.c', 'aead_openssl.c',
    'aead_ipsec_mb.c', build_by_default: server, include_directories: root, dependencies: openssl, c_args: pure_args + crypto_args)
crypto_dep = declare_dependency(link_with: crypto_lib, include_directories: root,
    dependencies: [common_dep, openssl, ipsec_mb])
