gateway_sources += files('expiries.c', 'expiry_scan.c', 'fanout.c', 'name_map.c', 'notify.c', 'outbox.c', 'pubsub.c',
    'pushes.c', 'slow_readers.c', 'topics.c', 'tracking.c', 'tracking_commands.c', 'tracking_feeds.c', 'tracking_order.c')
