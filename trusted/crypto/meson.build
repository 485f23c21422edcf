crypto_args = ipsec_mb.found() ? ['-DHAVE_IPSEC_MB'] : []
gcm_code = 'gcm_code_shared.c'
if is_ipsec_mb_static
    crypto_args += '-DHAVE_IPSEC_MB_STATIC'
    gcm_code = 'gcm_code_static.c'
endif
crypto_lib = static_library('crypto', 'key.c', 'entropy.c', 'kdf.c', 'aead.c', 'aead_openssl.c',
    'aead_ipsec_mb.c', gcm_code, build_by_default: server, include_directories: root, dependencies: openssl, c_args: pure_args + crypto_args)
crypto_dep = declare_dependency(link_with: crypto_lib, include_directories: root,
    dependencies: [common_dep, openssl, ipsec_mb])

# Listed before crypto_dep, this replaces the shared ipsec-mb by its few functions for AES-256-GCM.
ipsec_mb_static = cc.find_library('IPSec_MB', static: true, required: false)
has_static_gcm = server and ipsec_mb.found() and ipsec_mb_static.found() and cc.links(files('gcm_code_static.c'),
    name: 'AES-GCM from the archive of ipsec-mb', include_directories: root, dependencies: ipsec_mb_static,
    args: [crypto_args, '-DHAVE_IPSEC_MB_STATIC', '-fPIE', '-pie', '-Wl,--defsym=main=gcm_code_exists'])
static_gcm_args = crypto_args + (has_static_gcm ? ['-DHAVE_IPSEC_MB_STATIC'] : [])
static_gcm_lib = static_library('static_gcm', 'gcm_code_static.c', build_by_default: false,
    include_directories: root, c_args: static_gcm_args)
static_gcm_dep = declare_dependency(link_whole: static_gcm_lib,
    dependencies: has_static_gcm ? ipsec_mb_static : [])
# Without the archive, daemons outside enclaves keep the shared library, for OpenSSL is slower.
daemon_gcm_dep = has_static_gcm ? static_gcm_dep : declare_dependency()
