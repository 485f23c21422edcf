gateway_sources += files('name_map.c', 'notify.c', 'outbox.c', 'pubsub.c', 'topics.c')
