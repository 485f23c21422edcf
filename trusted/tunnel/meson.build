tunnel_sources = files('tunnels.c')
tunnel_lib = static_library('tunnel', tunnel_sources, include_directories: root, c_args: pure_args + archive_plant_args)
tunnel_dep = declare_dependency(link_with: tunnel_lib, include_directories: root,
    dependencies: [access_dep, mem_dep, rpc_dep, wire_dep])
