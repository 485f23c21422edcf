replica_sources = files(
    'hot_keys.c',
    'replica.c',
    'replica_access.c',
    'replica_bundle.c',
    'replica_client.c',
    'replica_disk.c',
    'replica_replay.c',
    'replica_snapshot.c',
    'replica_prefetch.c',
    'replica_follow.c',
    'replica_group.c',
    'replica_look.c',
    'replica_members.c',
    'replica_peer.c',
    'replica_report.c',
    'replica_room.c',
)
replica_lib = static_library('replica', replica_sources,
    include_directories: root, c_args: hot_args)
replica_dep = declare_dependency(link_with: replica_lib, include_directories: root,
    dependencies: [abd_dep, access_dep, copy_dep, journal_dep, rpc_dep, store_dep])
