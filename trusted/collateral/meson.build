# Only libcurl's headers: vendor_http.c loads the library when something is to be fetched.
curl_headers = dependency('libcurl', version: '>= 7.85').partial_dependency(compile_args: true, includes: true)
collateral_lib = static_library('collateral', files(
    'collateral_check.c',
    'collateral_fetch.c',
    'collateral_find.c',
    'collateral_keeper.c',
    'collateral_set.c',
    'vendor_http.c',
), include_directories: root, dependencies: [evidence_dep, curl_headers, dl, threads])
collateral_dep = declare_dependency(link_with: collateral_lib, dependencies: [evidence_dep, os_core_dep, dl, threads])
