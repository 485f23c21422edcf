store_sources = files(
    'store.c',
    'store_arena.c',
    'store_burst.c',
    'store_cache.c',
    'store_head.c',
    'store_index.c',
    'store_index_change.c',
    'store_index_find.c',
    'store_index_prefetch.c',
    'store_index_insert.c',
    'store_index_loan.c',
    'store_index_page.c',
    'store_index_remove.c',
    'store_index_sift.c',
    'store_memory.c',
    'store_node.c',
    'store_seal.c',
    'store_tidy.c',
)
store_lib = static_library('store', store_sources,
    include_directories: root, dependencies: [common_dep, mem_dep, crypto_dep, wire_dep], c_args: hot_args)
store_dep = declare_dependency(link_with: store_lib, include_directories: root,
    dependencies: [common_dep, mem_dep, crypto_dep, wire_dep])
