broker_sources = files('broker.c', 'broker_log.c', 'broker_names.c', 'broker_peers.c', 'broker_plant.c')
broker_lib = static_library('broker', broker_sources, include_directories: root, c_args: pure_args + archive_plant_args)
broker_dep = declare_dependency(link_with: broker_lib, include_directories: root,
    dependencies: [access_dep, mem_dep, wire_dep])
