gateway_sources += files('await.c', 'invite.c', 'queue.c', 'waiter.c')
