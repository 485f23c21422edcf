common_lib = static_library('common', 'decimal.c', 'hash_table.c', 'hash_table_walk.c', 'hex.c', 'patch.c',
    'result.c', 'siphash.c', 'slots.c', build_by_default: server, include_directories: root, c_args: pure_args)
common_dep = declare_dependency(link_with: common_lib, include_directories: root)

# What CHECK() calls in an ordinary process. Every executable links it; the pure rooms do not.
check_lib = static_library('check', 'check_process.c', build_by_default: server, include_directories: root)
check_dep = declare_dependency(link_with: check_lib)

# The simulator needs the protocol code with injected bugs (plant.h), so that code is compiled twice. A build with
# sanitizers only runs tests, and takes long. It compiles the code once: its archives get `archive_plant_args`.
plant_args = ['-DAVOCADO_PLANTS', '-include', 'sim/faults/alloc_sites.h', '-include', 'sim/faults/replica_plants.h']
archives_have_plants = sanitized and tests and not get_option('fuzz')
archive_plant_args = archives_have_plants ? plant_args : []
