collateral_lib = static_library('collateral', files(
    'collateral_check.c',
    'collateral_fetch.c',
    'collateral_find.c',
    'collateral_keeper.c',
    'collateral_set.c',
    'vendor_http.c',
), include_directories: root, dependencies: [evidence_dep, libcurl_dep, threads])
collateral_dep = declare_dependency(link_with: collateral_lib, dependencies: [evidence_dep, os_core_dep, libcurl_dep, threads])
