# The suites `long` and `aims` run from scripts/test --ci on. A simulation is long if it computes for over 5 s.
test('linear', executable('test_linear', 'test_linear.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'unit')
test('serial', executable('test_serial', 'test_serial.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'unit', timeout: 120)
test('gateway-round-trips', executable('test_gateway_trips', 'test_gateway_trips.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: ['sim', 'long'], timeout: 300)
test('absent-watches', executable('test_absent_watches', 'test_absent_watches.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('gateway-engines', executable('test_engines', 'engines/test_engines.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('pipeline-round-trips', executable('test_pipeline_trips', 'test_pipeline_trips.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('worker-gets', executable('test_worker_gets', 'workers/test_worker_gets.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('part-round-trips', executable('test_part_trips', 'test_part_trips.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('five-replicas', executable('test_five_replicas', 'five/test_five_replicas.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('path-faults', executable('test_path_faults', 'five/test_path_faults.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('chain-faults', executable('test_chain_faults', 'chains/test_chain_faults.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('chain-loads', executable('test_chain_loads', 'chains/test_chain_loads.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'slow', timeout: 600)
test_chain_storms = executable('test_chain_storms', 'chains/test_chain_storms.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka])
test('chain-storms', test_chain_storms, suite: 'sim', timeout: 300)
test('chain-storms-seeds', test_chain_storms, args: ['100', '400'], suite: 'slow', timeout: 900)
test('shared-keys', executable('test_shared_keys', 'test_shared_keys.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'slow', timeout: 1200)
test('stalls', executable('test_stalls', 'test_stalls.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: ['sim', 'long'], timeout: 300)
test('stalled-reads', executable('test_stalled_reads', 'test_stalled_reads.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: ['sim', 'long'], timeout: 300)
test('dates', executable('test_dates', 'test_dates.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test_abandoned = executable('test_abandoned', 'test_abandoned.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka])
test('abandoned', test_abandoned, suite: ['sim', 'long'], timeout: 300)
test('abandoned-seeds', test_abandoned, args: ['3', '100'], suite: 'slow', timeout: 900)
test('field-expiry', executable('test_field_expiry', 'test_field_expiry.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('fences', executable('test_fences', 'test_fences.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('page-life', executable('test_page_life', 'test_page_life.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: ['sim', 'long'], timeout: 300)
# The tools for objects, with their injected bugs, on the simulator's clock and random numbers.
test('restores', executable('test_restores', 'test_restores.c', 'restore_world.c', object_tool_sources,
    c_args: ['-DAVOCADO_PLANTS', '-Dclock_gettime=sim_client_clock_gettime', '-Dentropy_fill=sim_client_entropy_fill'],
    include_directories: root, dependencies: [sim_dep, check_dep, cmocka]), suite: ['sim', 'long'], timeout: 300)
test('collection-waits', executable('test_collection_waits', 'test_collection_waits.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('near-reads', executable('test_near_reads', 'test_near_reads.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('cached-reads', executable('test_cached_reads', 'test_cached_reads.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('zone-reads', executable('test_zone_reads', 'test_zone_reads.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('key-counts', executable('test_key_counts', 'test_key_counts.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('group-cost', executable('test_group_cost', 'test_group_cost.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('command-cost', executable('test_command_cost', 'test_command_cost.c', 'shared_cache.c',
    include_directories: root, dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('blocking', executable('test_blocking', 'test_blocking.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: ['sim', 'long'], timeout: 300)
test('round-trips', executable('test_round_trips', 'test_round_trips.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('ledgers', executable('test_ledgers', 'test_ledgers.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('lost-executors', executable('test_lost_executors', 'forwarding/test_lost_executors.c',
    include_directories: root, dependencies: [sim_dep, check_dep, cmocka]), suite: ['sim', 'long'], timeout: 300)
test('wake-ups', executable('test_wake_ups', 'forwarding/test_wake_ups.c',
    include_directories: root, dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('turns', executable('test_turns', 'test_turns.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('long-rounds', executable('test_long_rounds', 'test_long_rounds.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('long-values', executable('test_long_values', 'test_long_values.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('restarts', executable('test_restarts', 'test_restarts.c', include_directories: root,
    dependencies: [sim_dep, check_dep, cmocka]), suite: 'sim', timeout: 300)
test('alloc-sites', executable('test_alloc_sites', 'test_alloc_sites.c', include_directories: root,
    dependencies: [sim_dep, check_dep]), suite: ['unit', 'slow'], timeout: 600)
test('txn-history', python, suite: 'unit', timeout: 120, args: [files('test_txn_history.py'), avocado_sim])

# The simulator on the product's own archives, which have no plants, must do exactly the same.
if not archives_have_plants
    sim_product = executable('sim-product', programs['avocado-sim']['sources'], 'no_plants.c',
        link_with: [sim_lib, gateway_driver_lib], link_whole: sim_client_lib,
        dependencies: [replica_dep, snapshot_dep, client_core_dep, channels_dep, gateway_dep,
            sim_deps, os_dep, check_dep])
    test('sim-same-without-plants', python, suite: 'plants', timeout: 300,
        args: [files('test_same_transcripts.py'), avocado_sim, sim_product])
endif

# Every eighth seed twice: one difference is enough to know.
foreach clean : [['protocol', '200'], ['replica', '150']]
    test('sim-clean-' + clean[0], avocado_sim, suite: 'sim', timeout: 600,
        args: ['--seeds', clean[1], '--twice', '8', '--level', clean[0]])
endforeach

# Every planted bug must be found. A search ends at the first seed that finds it, mostly within some
# hundred; the bound is far above that because every change of behaviour moves that seed.
# What breaks the protocol's rules
# is looked for where it is cheap to find; scenarios notice scan-no-write-back and
# copy-from-one, which are rare (tests/scenario).
expect = files('expect.py')
find_bug = files('find_bug.py')
foreach plant : [
    ['early-reply', 'protocol'],
    ['shared-tags', 'protocol'],
    ['quorum-of-one', 'protocol'],
    ['no-write-back', 'protocol'],
    ['count-duplicates', 'protocol'],
    ['wrong-agreement', 'protocol'],
    ['store-trusting', 'protocol'],
    ['local-compare', 'protocol'],
    ['lose-id', 'protocol'],
    ['show-accepted', 'protocol'],
    ['no-doubt', 'protocol'],
    ['scan-trusts-silence', 'protocol'],
    ['early-drop', 'protocol'],
    ['no-barrier', 'protocol'],
    ['missing-floor', 'protocol'],
    ['offer-unchecked', 'protocol'],
    ['offer-twice', 'protocol'],
    ['offer-twice', 'replica'],
    ['local-compare', 'replica'],
    ['shared-tags', 'replica'],
    ['quorum-of-one', 'replica'],
    ['sync-as-write', 'protocol'],
    ['sync-first-page', 'protocol'],
    ['divergence-quiet', 'protocol'],
    ['sync-as-write', 'replica'],
    ['sync-first-page', 'replica'],
    ['divergence-quiet', 'replica'],
    ['replay-off', 'replica'],
    ['memoryless-voter', 'replica'],
    ['sync-then-vote', 'replica'],
    ['clone-votes', 'replica'],
    ['no-epoch-fence', 'replica'],
    ['retry-writes-twice', 'replica'],
    ['trust-address', 'replica'],
    ['store-trusting', 'replica'],
    ['serves-left', 'replica'],
    ['vote-unfinished', 'replica'],
    ['look-one', 'replica'],
    ['look-epochs', 'replica'],
    ['lazy-counts', 'replica'],
]
    test('sim-finds-@0@-@1@'.format(plant[0], plant[1]), python, suite: ['plants', 'slow'], timeout: 600,
        args: [find_bug, avocado_sim, '--plant', plant[0], '--level', plant[1],
            '--seeds', '10000', '--aim', 'none'])
endforeach
# Each aim holds, and finds what ordinary draws miss: aim, plant, level, within so many seeds.
foreach aim : ['power', 'disks', 'votes', 'offers', 'ballots', 'collection', 'answers', 'leaving', 'full', 'evictions', 'upgrades', 'expiry',
    'direct', 'convoys', 'repeats', 'paths', 'ends', 'outages']
    test('sim-clean-aim-' + aim, avocado_sim, suite: ['sim', 'aims'], timeout: 600,
        args: ['--aim', aim, '--seeds', '30', '--twice', '15'])
endforeach
test('sim-clean-aim-caches', avocado_sim, suite: ['sim', 'aims'], timeout: 600,
    args: ['--aim', 'caches', '--seeds', '10', '--twice', '15'])
foreach aimed : [
    ['votes', 'copy-loses-name', 'replica', '5000'],
    ['offers', 'doubt-stands', 'protocol', '30000'],
    ['ballots', 'promise-forgotten', 'protocol', '2000'],
    ['collection', 'record-survives', 'protocol', '5000'],
    ['collection', 'stamps-only-rise', 'protocol', '200'],
    ['collection', 'rejoin-round', 'protocol', '30000'],
    ['collection', 'unseals-alone', 'protocol', '30000'],
    ['none', 'seal-waits-for-all', 'replica', '1000'],
    ['txns', 'seal-waits-for-all', 'replica', '1000'],
    ['redis', 'seal-waits-for-all', 'replica', '1000'],
    ['answers', 'answers-late', 'replica', '1000'],
    ['paths', 'mtu-stays', 'replica', '200'],
    ['leaving', 'leaver-votes', 'replica', '2000'],
    ['splits', 'split-drops-notes', 'replica', '2000'],
    ['splits', 'split-drops-state', 'replica', '3000'],
    ['splits', 'split-shares-keys', 'replica', '2000'],
    ['splits', 'split-replays-by-number', 'replica', '2000'],
    ['workers', 'shards-report-any', 'replica', '3000'],
    ['workers', 'heir-gains-threads', 'replica', '3000'],
    ['workers', 'shards-unchecked', 'replica', '3000'],
    ['workers', 'stage-split', 'replica', '3000'],
    ['evictions', 'evicts-anybody', 'replica', '200'],
    ['outages', 'zones-ignored', 'replica', '100'],
    ['upgrades', 'message-early', 'replica', '50'],
    ['upgrades', 'voters-raise', 'replica', '500'],
    ['upgrades', 'joins-below', 'replica', '200'],
    ['returns', 'marks-unstored', 'replica', '3000'],
    ['returns', 'witness-ignored', 'replica', '3000'],
    ['returns', 'late-erased', 'replica', '3000'],
    ['returns', 'late-loads', 'replica', '3000'],
    ['returns', 'cut-untold', 'replica', '3000'],
    ['returns', 'return-from-majority', 'replica', '3000'],
    ['rekeys', 'rekey-ends-early', 'replica', '1000'],
    ['rekeys', 'heir-keeps-key', 'replica', '1000'],
    ['restarts', 'cache-any-value', 'replica', '1000'],
    ['restarts', 'cache-stays', 'replica', '1000'],
    ['returns', 'copy-any-tag', 'replica', '3000'],
    ['returns', 'return-keeps-proposals', 'replica', '3000'],
    ['flushes', 'rmw-unflushed', 'replica', '3000'],
    ['flushes', 'own-vote-unflushed', 'replica', '3000'],
    ['held-answers', 'flush-releases-all', 'replica', '3000'],
    ['held-answers', 'look-unflushed', 'replica', '3000'],
    ['commit-power', 'success-unflushed', 'replica', '3000'],
    ['tears', 'step-unflushed', 'replica', '3000'],
    ['tears', 'get-unflushed', 'replica', '3000'],
    ['tears', 'scan-unflushed', 'replica', '3000'],
    ['timers', 'short-blocks', 'replica', '3000'],
    ['timers', 'time-unrecorded', 'replica', '3000'],
    ['timers', 'time-after-write', 'replica', '3000'],
    ['timers', 'snapshot-restarts', 'replica', '3000'],
    ['timers', 'copied-time-unrecorded', 'replica', '3000'],
    ['timers', 'sleep-uncounted', 'replica', '3000'],
    ['timers', 'wrong-date-stays', 'replica', '3000'],
    ['timers', 'skip-unrecorded', 'replica', '3000'],
    ['timers', 'downtime-uncounted', 'replica', '3000'],
    ['disks', 'space-no-snapshot', 'replica', '300'],
    ['disks', 'space-no-deletes', 'replica', '300'],
    ['repeats', 'plan-unchecked', 'replica', '3000'],
    ['repeats', 'no-promise', 'replica', '3000'],
    ['repeats', 'nameless-copies', 'replica', '3000'],
    ['repeats', 'covered-is-done', 'replica', '3000'],
    ['direct', 'direct-unchecked', 'replica', '3000'],
    ['direct', 'no-ring', 'replica', '3000'],
    ['direct', 'no-carry', 'replica', '3000'],
    ['convoys', 'rides-unplanned', 'replica', '3000'],
    ['convoys', 'ride-is-done', 'replica', '3000'],
    ['convoys', 'lane-after-failure', 'replica', '3000'],
    ['duels', 'short-pauses', 'replica', '500'],
    ['ends', 'no-end', 'replica', '3000'],
    ['ends', 'ends-unsettled', 'replica', '3000'],
    ['greed', 'drops-name', 'replica', '500'],
    ['greed', 'no-reserve', 'replica', '500'],
    ['greed', 'one-account', 'replica', '500'],
    ['paged', 'no-extents', 'replica', '200'],
    ['paged', 'index-stays', 'replica', '200'],
    ['paged', 'deletes-unreserved', 'replica', '200'],
    ['paged', 'move-forgets', 'replica', '200'],
    ['full', 'copy-skips', 'replica', '2000'],
    ['expiry', 'foreign-stopwatch', 'protocol', '3000'],
    ['expiry', 'one-clock', 'protocol', '3000'],
    ['expiry', 'gone-unwritten', 'protocol', '3000'],
    ['expiry', 'due-untold', 'protocol', '3000'],
    ['expiry', 'lease-restarts', 'protocol', '3000'],
    ['expiry', 'copy-one-witness', 'replica', '3000'],
    ['expiry', 'copy-restarts', 'replica', '3000'],
    ['expiry', 'copy-no-timers', 'replica', '3000'],
    ['expiry', 'no-reaper', 'protocol', '3000'],
    ['expiry', 'reap-unjudged', 'protocol', '3000'],
    ['expiry', 'reap-overrules', 'protocol', '3000'],
    ['caches', 'evicts-any-prefix', 'protocol', '300'],
    ['caches', 'no-eviction', 'protocol', '300'],
]
    test('sim-aim-@0@-finds-@1@'.format(aimed[0], aimed[1]), python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', aimed[0], '--plant', aimed[1],
            '--level', aimed[2], '--seeds', aimed[3]])
endforeach
# Further aims, how many seeds of each must hold, and the plants in transactions that it must find.
foreach aimed : [
    ['txns', '30', ['reads-past']],
    ['races', '15', ['no-validation', 'writes-unchecked', 'no-ranges', 'new-version', 'loses-lease', 'passes-first']],
    ['records', '3', ['abort-loses', 'record-early', 'record-unasked', 'places-anywhere', 'doubt-fails',
        'alone-blind', 'sweeps-early', 'clears-changed', 'waits']],
    ['lifetimes', '20', ['ttl-late', 'age-uncopied']],
    ['updates', '20', ['validates-unheld']],
    ['absence', '5', ['absence', 'any-gc', 'any-drop']],
    ['blackouts', '10', []],
    ['returns', '15', []],
    ['flushes', '20', []],
    ['tears', '6', []],
    ['timers', '20', []],
    ['journals', '6', []],
    ['held-answers', '20', []],
    ['splits', '20', []],
    ['workers', '20', []],
    ['duels', '10', []],
    ['rights', '10', ['orphans-stay', 'absence-unbound', 'readers-force', 'endless']],
    ['kinds', '15', ['loses-kind']],
    ['greed', '10', []],
    ['paged', '3', []],
    ['allocations', '8', []],
    ['snapshots', '8', []],
    ['contention', '1', ['ageless', 'no-holds']],
    ['gateways', '15', []],
    ['intent-gateways', '10', []],
    ['objects', '10', []],
    ['pages', '8', []],
    ['staging', '6', []],
    ['dead-pages', '6', []],
    ['overload', '6', []],
    ['access-log', '10', []],
    ['deployed', '20', []],
    ['redis', '6', []],
    ['large-values', '6', []],
    ['scans', '2', []],
    ['limits', '2', []],
    ['watched-streams', '2', []],
    ['near-reads', '6', []],
    ['patches', '3', []],
    ['revocations', '2', []],
    ['engines', '6', []],
    ['slow-scripts', '2', []],
    ['forwarding', '10', []],
    ['machines', '6', []],
    ['large', '15', ['stamp-aborts']],
    ['watches', '30', []],
    ['channels', '30', []],
    ['subscribers', '12', []],
    ['commits', '20', []],
    ['commit-races', '20', []],
    ['commit-doubts', '30', []],
    ['commit-power', '30', []],
    ['restarts', '20', []],
    ['rekeys', '20', []],
    ['commit-splits', '20', []],
    ['commit-parts', '20', []],
    ['commit-resplits', '20', []],
    ['hash-tags', '10', []],
    ['commit-timers', '10', []],
    ['commit-snapshots', '10', []],
    ['worker-commits', '20', []],
    ['worker-races', '10', []],
    ['worker-power', '20', []],
    ['worker-reads', '4', []],
    ['worker-scans', '15', []],
    ['worker-tags', '15', []],
    ['five-commits', '15', []],
    ['five-races', '15', []],
    ['five-doubts', '30', []],
    ['five-power', '20', []],
    ['five-reads', '4', []],
    ['cached-reads', '10', []],
    ['searches', '12', []],
    ['chains', '12', []],
    ['chain-doubts', '20', []],
    ['chain-power', '12', []],
    ['chain-races', '15', []],
    ['slow-disks', '6', []],
    ['full-disk', '5', []],
    ['busy-disks', '10', []],
]
    test('sim-clean-aim-' + aimed[0], avocado_sim, suite: ['sim', 'aims'], timeout: 600,
        args: ['--aim', aimed[0], '--seeds', aimed[1], '--twice', '15'])
    foreach plant : aimed[2]
        test('sim-aim-@0@-finds-txn-@1@'.format(aimed[0], plant), python, suite: 'plants', timeout: 600,
            args: [find_bug, avocado_sim, '--aim', aimed[0], '--plant', 'txn-' + plant,
                '--seeds', '5000'])
    endforeach
endforeach
foreach aimed : [
    ['full-disk', 'stage-blocks-successor'],
    ['full-disk', 'keeps-full-partner'],
    ['full-disk', 'return-waits-for-full'],
    ['slow-disks', 'waits-for-disk'],
    ['hash-tags', 'split-ignores-tags'],
    ['worker-races', 'job-receives-first'],
    ['worker-races', 'job-posts-one-by-one'],
    ['worker-commits', 'span-own-timestamp'],
    ['worker-power', 'span-erases-early'],
    ['worker-power', 'span-applies-early'],
    ['worker-power', 'span-leaves-snapshot'],
    ['worker-power', 'span-votes-unflushed'],
    ['worker-power', 'span-resumes-alone'],
    ['worker-power', 'job-unflushed'],
    ['worker-scans', 'scan-shows-unread-value'],
    ['five-doubts', 'path-middle-abstains'],
    ['five-doubts', 'path-doubt-refuses'],
    ['chain-doubts', 'chain-lacks-parent'],
]
    test('sim-aim-@0@-finds-@1@'.format(aimed[0], aimed[1]), python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', aimed[0], '--plant', aimed[1], '--seeds', '300'])
endforeach
# test_part_trips.c finds check-passes-holds, and test_worker_gets.c look-branch-passes-holds.
# The tests in five/ find the other bugs of long paths, and those in chains/ all bugs of chains.
# tests/abd/test_abd_stage_timers.c finds stage-untimed, stage-ttl-late and stage-ends-unspread.
# tests/replica/test_replica_spans.c finds span-one-stamp and span-ends-early.
# tests/replica/test_replica_flushes.c finds stage-votes-unflushed and stage-plain-unnoted.
foreach aimed : [
    ['races', ['held-read', 'held-written', 'reads-unchecked', 'reads-unheld', 'ignores-proposals']],
    ['doubts', ['held-scanned', 'ignores-promise', 'gives-up', 'copied']],
    ['power', ['held-read', 'held-written', 'held-scanned', 'unlogged', 'applies-alone', 'abort-returns',
        'answers-early']],
    ['splits', ['split']],
    ['resplits', ['split', 'foreign-keys']],
    ['parts', ['unreplayed', 'held-read']],
    ['snapshots', ['viewed']],
]
    foreach plant : aimed[1]
        test('sim-aim-commit-@0@-finds-@1@'.format(aimed[0], plant), python, suite: 'plants', timeout: 600,
            args: [find_bug, avocado_sim, '--aim', 'commit-' + aimed[0],
                '--plant', 'stage-' + plant, '--seeds', '3000'])
    endforeach
endforeach
foreach plant : ['confirms-changed', 'confirms-early', 'strangers', 'misses-new', 'misses-drops', 'live-records',
    'page-first', 'reads-one', 'last-entry', 'ignores-records']
    test('sim-aim-snapshots-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'snapshots', '--plant', 'snapshot-' + plant,
            '--seeds', '2000'])
endforeach
foreach plant : ['overtakes', 'reads-unchecked', 'writes-blind', 'split-reorders', 'doubt-splits', 'doubt-denied',
    'watch-stale']
    test('sim-aim-gateways-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'gateways', '--plant', 'gateway-' + plant,
            '--seeds', '1000'])
endforeach
foreach plant : ['check-always-same', 'check-passes-holds', 'check-overrun', 'check-keeps-cursors']
    test('sim-aim-cached-reads-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'cached-reads', '--plant', plant, '--seeds', '3000'])
endforeach
foreach plant : ['names-overrun', 'holds-unnamed', 'mirror-keeps-unlisted', 'mirror-joins-pass', 'mirror-ignores-timers']
    test('sim-aim-searches-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'searches', '--plant', plant, '--seeds', '3000'])
endforeach
# These runs have found bugs that fresh seeds seldom reach.
foreach name, run : {
    'overwritten-gateway-leaves-a-gap': ['--aim', 'access-log', '--seed', '1210030811'],
    'oldest-transaction-commits': ['--aim', 'contention', '--seed', '770000028'],
    'ended-batch-awaits-no-sweep': ['--aim', 'chain-power', '--seed', '1210008643', '--ops', '61', '--without',
        'zones,execute-again,delete,rmw,sync,looks,txn-plain,txn-restarts,vanish,sweep'],
}
    test('sim-' + name, avocado_sim, suite: 'sim', timeout: 600, args: ['--level', 'replica', run])
endforeach
test('sim-aim-gateways-finds-look-one-group', python, suite: 'plants', timeout: 600,
    args: [find_bug, avocado_sim, '--aim', 'gateways', '--plant', 'look-one-group', '--seeds', '1000'])
test('sim-aim-objects-finds-sweep-guesses', python, suite: 'plants', timeout: 600,
    args: [find_bug, avocado_sim, '--aim', 'objects', '--plant', 'gateway-sweep-guesses',
        '--seeds', '1000'])
foreach plant : ['gateway-sweep-unflushed', 'no-markers']
    test('sim-aim-pages-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'pages', '--plant', plant,
            '--seeds', '1000'])
endforeach
foreach plant : ['gateway-lease-ignored', 'gateway-sweep-ignores-lease']
    test('sim-aim-staging-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'staging', '--plant', plant,
            '--seeds', '1000'])
endforeach
foreach plant : ['hides-all', 'copies-hidden', 'compacts-top', 'never-compacts',
                 'oom-at-once', 'retains-all', 'retains-too-few', 'reader-stays',
    'lease-outranks-keys']
    test('sim-aim-dead-pages-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'dead-pages', '--plant', 'gateway-' + plant,
            '--seeds', '300'])
endforeach
foreach plant : ['serves-unknown', 'any-block-announces', 'serves-silent', 'drops-silently', 'refusals-unbounded',
    'keeps-unnamed']
    test('sim-aim-access-log-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'access-log', '--plant', 'log-' + plant, '--seeds', '1000'])
endforeach
foreach aimed : [['overload', 'admits-all'], ['overload', 'no-window'], ['overload', 'sends-late'], ['overload', 'timers-first'],
        ['scans', 'scan-unchecked'], ['limits', 'limit-tears'], ['revocations', 'rights-stale'],
        ['slow-scripts', 'snapshot-grows'], ['engines', 'move-reorders'], ['engines', 'twin-rights-stale'],
        ['large-values', 'large-stays-direct']]
    test('sim-aim-@0@-finds-@1@'.format(aimed[0], aimed[1]), python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', aimed[0], '--plant', 'gateway-' + aimed[1],
            '--seeds', '1000'])
endforeach
# The judge takes seconds for each longer history of this aim.
test('sim-aim-watched-streams-finds-watch-ignores-stream', python, suite: 'plants', timeout: 600,
    args: [find_bug, avocado_sim, '--aim', 'watched-streams', '--plant', 'gateway-watch-ignores-stream',
        '--ops', '40', '--seeds', '1000'])
# The other bugs of forwarding take hundreds of seeds, so test_ledgers.c and test_lost_executors.c find them.
foreach plant : ['ignores-lease', 'reruns-unclosed', 'reruns-unasked']
    test('sim-aim-forwarding-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'forwarding', '--plant', 'forwarding-' + plant,
            '--seeds', '2000'])
endforeach
# test_absent_watches.c finds watch-forgets-tombstone.
foreach plant : ['loses-wake-up', 'no-probe', 'hides-gap']
    test('sim-aim-watches-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'watches', '--plant', 'watch-' + plant,
            '--seeds', '2000'])
endforeach
test('sim-aim-channels-finds-repeated', python, suite: 'plants', timeout: 600,
    args: [find_bug, avocado_sim, '--aim', 'channels', '--plant', 'channels-take-repeated',
        '--seeds', '1000'])
foreach plant : ['copy-messages', 'outrun-readers', 'wait-for-ever', 'take-all-pushes', 'writes-go-on',
    'expire-waiting', 'keep-slow-readers']
    test('sim-aim-subscribers-finds-' + plant, python, suite: 'plants', timeout: 600,
        args: [find_bug, avocado_sim, '--aim', 'subscribers', '--plant', 'channels-' + plant,
            '--seeds', '1000'])
endforeach
test('sim-aim-needs-its-level', python, suite: 'sim', args: [expect, '64', 'needs --level replica',
    avocado_sim, '--aim', 'votes', '--level', 'protocol'])
# Rounds that break off, which other seeds have too seldom.
foreach clean : [['protocol', '400'], ['replica', '100']]
    test('sim-clean-collect-' + clean[0], avocado_sim, suite: ['sim', 'long'], timeout: 600,
        args: ['--seeds', clean[1], '--twice', '20', '--level', clean[0], '--collect'])
endforeach
test('sim-finds-look-strangers-replica', python, suite: ['plants', 'slow'], timeout: 600, args: [find_bug,
    avocado_sim, '--plant', 'look-strangers', '--level', 'replica', '--collect',
    '--seeds', '5000'])
# look-lives needs a whole collection between the two answers of a look, which random runs meet less
# than once in 10,000: the model and tests/client/test_core_look.c find it.
# no-fence, notes-uncopied and same-lives are rare, too: tests/abd/test_abd_once.c finds them.
# tests/abd/test_abd_flush.c finds write-back-unflushed and commit-unflushed.
# A group has to come back to a process that left it, after something was deleted and collected.
test('sim-finds-keeps-left-replica', python, suite: ['plants', 'slow'], timeout: 600, args: [find_bug,
    avocado_sim, '--plant', 'keeps-left', '--level', 'replica', '--groups', '2',
    '--without', 'disks', '--seeds', '5000']) # With a disk, an assertion of the copy ends the process first.
test('sim-says-rare-subject', python, suite: 'sim', args: [expect, '5', 'only 0 of 6 seeds reached \'power cut\'',
    avocado_sim, '--aim', 'power', '--without', 'restart', '--seeds', '6', '--twice', '100'])
test('sim-counts-ways', python, suite: 'sim', args: [expect, '0', 'under a fault', avocado_sim, '--seeds', '2'])
test('sim-says-not-found', python, suite: 'sim', args: [expect, '0', 'NOT FOUND', avocado_sim,
    '--plant', 'early-reply', '--level', 'protocol', '--seeds', '1'])
test('sim-usage', python, suite: 'sim', args: [expect, '64', 'must be a number', avocado_sim, '--seeds', 'x'])
test('sim-lists-plants', python, suite: 'sim', args: [expect, '0', 'early-reply', avocado_sim,
    '--plant', 'help'])
test('sim-json', python, suite: 'sim', args: [expect, '0', '"held":true', avocado_sim, '--seeds', '2',
    '--json'])
foreach level : ['protocol', 'replica']
    test('sim-shrinks-' + level, python, suite: 'sim', timeout: 300, args: [files('test_shrink.py'),
        avocado_sim, 'quorum-of-one', level])
endforeach
test('sim-campaign', python, suite: 'sim', timeout: 300, args: [files('test_campaign.py'),
    files('../../scripts/campaign'), avocado_sim])
# Stories are deterministic: one build is enough, and nothing of them depends on seeds.
test('scenarios', python, suite: 'scenario', timeout: 300,
    args: [files('../scenario/run.py'), avocado_sim])
