control_of_replicas = files(
    'acl.c',
    'control.c',
    'control_admit.c',
    'control_config.c',
    'control_date.c',
    'control_marks.c',
    'control_names.c',
    'control_queue.c',
    'control_silence.c',
    'control_start.c',
    'index_pool.c',
    'marks_text.c',
)
control_lib = static_library('control', files(
    'alpn.c',
    'ca_kind.c',
    'dialer.c',
    'dialer_client.c',
    'frames.c',
    'identity.c',
    'identity_files.c',
    'identity_format.c',
    'identity_name.c',
    'tls.c',
), server ? control_of_replicas : [],
    build_by_default: server, include_directories: root, dependencies: [access_dep, common_dep, config_dep, crypto_dep, wire_dep, openssl])
control_dep = declare_dependency(link_with: control_lib, include_directories: root,
    dependencies: [access_dep, common_dep, config_dep, crypto_dep, wire_dep, openssl])
