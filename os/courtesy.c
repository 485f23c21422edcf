// SPDX-License-Identifier: Apache-2.0
#include "os/courtesy.h"

#include "os/quota.h"

#include <stdlib.h>
#include <string.h>

atomic_bool courtesy_is_turned_off;

void courtesy_follow_environment(void)
{
    const char *value = secure_getenv("AVOCADO_POLL");

    if (value != NULL && strcmp(value, "never") == 0) {
        courtesy_turn_off();
    }
}

bool courtesy_has_cpu_limit(uint64_t now_ns)
{
    static _Atomic uint64_t valid_until_ns;
    static atomic_bool has_limit;

    if (now_ns >= atomic_load_explicit(&valid_until_ns, memory_order_relaxed)) {
        atomic_store(&valid_until_ns, now_ns + COURTESY_LIMIT_NS);
        atomic_store(&has_limit, quota_can_throttle());
    }
    return atomic_load_explicit(&has_limit, memory_order_relaxed);
}

int courtesy_poll(struct courtesy *c, int epoll, struct epoll_event *events, int most,
                  uint64_t left_ns)
{
    uint64_t began = clock_now_ns(), patience = courtesy_patience(c, began);
    int n = 0;

    patience = patience < left_ns ? patience : left_ns;
    while (n == 0 && clock_now_ns() - began < patience) {
        courtesy_yield(c);
        n = epoll_wait(epoll, events, most, 0);
    }
    return n;
}
