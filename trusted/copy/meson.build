copy_sources = files(
    'copy.c',
    'copy_cache.c',
    'copy_lead.c',
    'copy_page.c',
    'copy_range.c',
)
copy_lib = static_library('copy', copy_sources,
    include_directories: root, c_args: pure_args + archive_plant_args)
copy_dep = declare_dependency(link_with: copy_lib, include_directories: root,
    dependencies: [abd_dep, store_dep, wire_dep, mem_dep, common_dep])
