evidence_lib = static_library('evidence', files(
    'evidence.c',
    'evidence_gramine.c',
    'evidence_json.c',
    'evidence_software.c',
    'evidence_source.c',
    'evidence_tsm.c',
    'measure.c',
    'software_found.c',
    'software_pck.c',
    'software_quote.c',
    'vtpm/azure_metadata.c',
    'vtpm/evidence_vtpm.c',
    'vtpm/tpm.c',
), include_directories: root, dependencies: [common_dep, config_dep, crypto_dep, attest_dep, pki_dep,
    openssl, jansson])
evidence_dep = declare_dependency(link_with: evidence_lib, include_directories: root,
    dependencies: [common_dep, os_core_dep, config_dep, crypto_dep, attest_dep, pki_dep, openssl, jansson])
