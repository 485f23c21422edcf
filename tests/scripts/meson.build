test('evaluation-page', python, args: files('test_evaluation.py'), suite: 'tidy', timeout: 120)
test('dataset', python, args: files('test_dataset.py'), suite: 'tidy')
test('instructions-guard', python, args: files('test_instructions.py'), suite: 'tidy')
test('reference-pages', python, args: [files('test_reference.py'), avocado], suite: 'tidy')
