gateway_sources += files('notify.c', 'pubsub.c')
