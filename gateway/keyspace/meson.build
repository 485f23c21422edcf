gateway_sources += files('cursor.c', 'databases.c', 'prefixes.c', 'random_key.c', 'scan.c', 'walk.c')
