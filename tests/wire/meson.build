foreach name : ['batch_wire', 'bundle_wire', 'client_wire', 'commit_wire', 'copy_wire', 'expiry_wire', 'key_slot', 'kind_wire', 'look_wire', 'peer_wire', 'rpc_wire', 'tag', 'txn_wire', 'watch_wire']
    test(name, executable('test_' + name, 'test_@0@.c'.format(name), include_directories: root,
        dependencies: [wire_dep, check_dep, cmocka]), suite: 'unit')
endforeach
