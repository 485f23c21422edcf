// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_ABD_RECLAIM_WORLD_H
#define TESTS_ABD_RECLAIM_WORLD_H

/* Replicas that expire, evict and collect by themselves, under many thousands of operations. */

#include "tests/abd/abd_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = 1000000;

static inline struct world *open_with(struct world_options o, uint64_t plant)
{
    struct world *w;

    o.n = o.n != 0 ? o.n : 3;
    o.reap_ns = ABD_REAP_NS;
    o.collect_ns = 20 * MS;
    o.ops_max = 1024;
    w = world_open(&o);
    for (uint8_t i = 0; i < w->n; i++) {
        abd_plant(w->nodes[i].abd, plant);
    }
    return w;
}

#define OPEN(plant, ...) open_with((struct world_options){__VA_ARGS__}, plant)

/* Time passes, every timer is served when it is due, and messages take no time. */
static inline void pass_ns(struct world *w, uint64_t ns)
{
    const uint64_t until_ns = w->now_ns + ns;

    for (;;) {
        uint64_t next_ns = until_ns;
        bool is_due = false;

        world_settle(w);
        for (uint8_t i = 0; i < w->n && !is_due; i++) {
            uint64_t at_ns = abd_deadline(w->nodes[i].abd), ahead_ns = w->nodes[i].ahead_ns;

            if (store_tidy_is_wanted(w->nodes[i].store)) { /* as a shard does between polls */
                store_tidy(w->nodes[i].store);
            }
            is_due = at_ns <= w->now_ns + ahead_ns;
            if (is_due) {
                world_tick(w, i, 0);
            } else {
                next_ns = lesser(next_ns, at_ns - ahead_ns);
            }
        }
        if (!is_due && w->now_ns == until_ns) {
            return;
        }
        w->now_ns = is_due ? w->now_ns : next_ns;
    }
}

static inline struct bytes key_of(const char *prefix, uint32_t i)
{
    static char key[KEY_MAX];

    return (struct bytes){(const uint8_t *)key,
                          (size_t)snprintf(key, sizeof(key), "%s%07u", prefix, i)};
}

/* Returns the status of the only request, and forgets it. */
static inline enum err take_status(struct world *w)
{
    enum err status = w->replies[0].status;

    assert_true(w->replies_n == 1 && w->replies[0].have);
    free(w->replies[0].value);
    w->replies[0] = (struct world_reply){0};
    w->replies_n = 0;
    return status;
}

static inline enum err run(struct world *w, uint8_t node, struct client_request r)
{
    r.timeout_ms = r.timeout_ms != 0 ? r.timeout_ms : 1000;
    (void)world_request(w, node, &r);
    world_settle(w);
    for (int ms = 0; !w->replies[0].have && ms <= 1000; ms++) {
        pass_ns(w, ms == 0 ? 0 : MS);
    }
    return take_status(w);
}

static inline struct client_request put_of(struct bytes key, size_t len, uint64_t ttl_ms)
{
    static const uint8_t zeros[1 << 16];

    return (struct client_request){
        .op = CLIENT_PUT, .key = key, .value = {zeros, len}, .terms.ttl_ms = ttl_ms};
}

/* As a client does it: BUSY means to ask again. */
static inline enum err put(struct world *w, struct bytes key, size_t len, uint64_t ttl_ms)
{
    enum err err = run(w, 0, put_of(key, len, ttl_ms));

    for (int ms = 0; err == ERR_BUSY && ms < 3000; ms++) {
        pass_ns(w, MS);
        err = run(w, 0, put_of(key, len, ttl_ms));
    }
    return err;
}

static inline enum err get(struct world *w, uint8_t node, struct bytes key)
{
    return run(w, node, (struct client_request){.op = CLIENT_GET, .key = key});
}

static inline struct store_stats stats_of(const struct world *w, uint8_t node)
{
    struct store_stats s;

    store_stats(w->nodes[node].store, &s);
    return s;
}

/* How many of the keys from..to-1 a replica holds. This is no use of them. */
static inline uint32_t held(struct world *w, const char *prefix, uint32_t from, uint32_t to)
{
    struct store_entry e;
    uint32_t n = 0;

    for (uint32_t i = from; i < to; i++) {
        n += store_find(w->nodes[0].store, key_of(prefix, i), &e) == OK && !e.tombstone;
    }
    return n;
}

#endif
