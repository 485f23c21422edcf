# Exhaustive search of the formal model; docs/internals/protocol/model.md. Once is enough: not with sanitizers.
if not sanitized
    test('model', python, suite: 'proof', timeout: 600, args: [files('check.py')])
    test('model-durable', python, suite: 'proof', timeout: 120, args: [files('check_levels.py'), 'durable.pml'])
    test('model-evictions', python, suite: 'proof', timeout: 120, args: [files('check_levels.py'), 'evictions.pml'])
    test('model-expiry', python, suite: 'proof', timeout: 300, args: [files('check_expiry.py')])
    test('model-flush', python, suite: 'proof', timeout: 300, args: [files('check_levels.py'), 'flush.pml'])
    test('model-levels', python, suite: 'proof', timeout: 120, args: [files('check_levels.py')])
    test('model-once', python, suite: 'proof', timeout: 300, args: [files('check_once.py')])
    test('model-orphans', python, suite: 'proof', timeout: 120, args: [files('check_levels.py'), 'orphans.pml'])
    test('model-pages', python, suite: 'proof', timeout: 120, args: [files('check_levels.py'), 'pages.pml'])
    test('model-shares', python, suite: 'proof', timeout: 120, args: [files('check_levels.py'), 'shares.pml'])
    test('model-reap', python, suite: 'proof', timeout: 120, args: [files('check_levels.py'), 'reap.pml'])
    test('model-rmw', python, suite: 'proof', timeout: 300, args: [files('check_rmw.py')])
    test('model-quorum', python, suite: 'proof', timeout: 300, args: [files('check_quorum.py')])
    test('model-snapshot', python, suite: 'proof', timeout: 120, args: [files('check_levels.py'), 'snapshot.pml'])
    test('model-split', python, suite: 'proof', timeout: 120, args: [files('check_levels.py'), 'split.pml'])
    test('model-txn', python, suite: 'proof', timeout: 300, args: [files('check_txn.py')])
endif
