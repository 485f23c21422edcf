// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_ABD_ONCE_WORLD_H
#define TESTS_ABD_ONCE_WORLD_H

/* A world with a clock and named writes. */

#include "tests/abd/collect_world.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { END_MS = 6000, NOBODY = 9 };

/* Delivers everything, but for calls from and to `away`. */
static inline void run_without(struct world *w, uint8_t away)
{
    for (int step = 0; step < 60; step++) {
        for (uint8_t from = 0; from < w->n; from++) {
            for (uint8_t to = 0; to < w->n && from != away; to++) {
                world_tick(w, from, 10000);
                while (to != away && world_exchange(w, from, to)) {
                }
            }
        }
    }
}

static inline void pass_seconds(struct world *w, int seconds, uint8_t away)
{
    for (int i = 0; i < 2 * seconds; i++) {
        w->now_ns += ABD_CLOCK_NS;
        run_without(w, away);
    }
}

static inline void set_reachable(struct world *w, uint8_t node, bool up)
{
    for (uint8_t i = 0; i < w->n; i++) {
        if (i != node) {
            world_up(w, i, node, up);
        }
    }
}

static inline struct world *open_with(struct world_options o, uint64_t plant)
{
    struct world *w;

    o.notes_bytes = o.notes_bytes != 0 ? o.notes_bytes : 1 << 20;
    w = world_open(&o);
    for (uint8_t i = 0; i < w->n; i++) {
        abd_plant(w->nodes[i].abd, plant);
    }
    run_without(w, NOBODY);
    return w;
}

static inline struct world *open_three(uint64_t plant)
{
    return open_with((struct world_options){.n = 3}, plant);
}

/* Kind 0 is a put. */
static inline struct client_request named(enum client_rmw kind, uint32_t claim)
{
    return (struct client_request){
        .op = kind == 0 ? CLIENT_PUT : CLIENT_RMW,
        .rmw = kind,
        .timeout_ms = 1000,
        .key = {(const uint8_t *)"k", 1},
        .value = {(const uint8_t *)"77", kind == CLIENT_RMW_INCR ? 0 : 2},
        .delta = kind == CLIENT_RMW_INCR,
        .name = {.lane = 1, .end_ms = END_MS, .claim = claim}};
}

static inline uint32_t ask(struct world *w, uint8_t node, struct client_request r, uint8_t away)
{
    uint32_t user = world_request(w, node, &r);

    run_without(w, away);
    return user;
}

static inline void copy_notes(struct world *w, uint8_t from, uint8_t to)
{
    uint8_t room[1000];
    struct writer page = {.to = {room, sizeof(room)}};
    const struct abd_notes_page measured = abd_notes_page(w->nodes[from].abd, 0, sizeof(room));
    uint64_t end;

    assert_true(measured.is_last);
    assert_int_equal(abd_notes_export(w->nodes[from].abd, &measured, &page), OK);
    assert_int_equal(abd_notes_import(w->nodes[to].abd, (struct bytes){room, page.len}, &end), OK);
}

#endif
