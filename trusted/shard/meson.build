shard_lib = static_library('shard', 'shard.c', 'shard_disk.c', 'shard_limit.c', include_directories: root, c_args: pure_args)
shard_dep = declare_dependency(link_with: shard_lib, include_directories: root,
    dependencies: [replica_dep, crypto_dep, mem_dep])
