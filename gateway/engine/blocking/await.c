// SPDX-License-Identifier: Apache-2.0
/* What the handler of a blocking command calls. An attempt may evaluate it several times. */
#include "gateway/engine/blocking/waiter.h"
#include "gateway/resp/number.h"

#include <stdckdint.h>

static bool refuse(struct call *c, const char *complaint)
{
    reply_error(&c->reply, "ERR timeout is %s", complaint);
    return false;
}

static bool accept_timeout(struct call *c, int64_t ms, uint64_t *ret_ms)
{
    int64_t date_ms;

    if (ms < 0) {
        return refuse(c, "negative");
    }
    *ret_ms = (uint64_t)ms;
    return !ckd_add(&date_ms, ms, c->session->engine->unix_us / 1000) || refuse(c, "out of range");
}

bool call_timeout_seconds(struct call *c, struct bytes word, uint64_t *ret_ms)
{
    long double ms;
    int64_t whole;

    if (word_to_integer(word, &whole)) {
        ms = (long double)whole;
    } else if (!number_to_long_double(word, &ms)) {
        return refuse(c, "not a float or out of range");
    }
    ms *= 1000;
    if (ms >= (long double)INT64_MAX) {
        return refuse(c, "out of range");
    }
    whole = ms <= -1 ? -1 : (int64_t)ms;
    return accept_timeout(c, whole + ((long double)whole < ms), ret_ms);
}

bool call_timeout_ms(struct call *c, struct bytes word, uint64_t *ret_ms)
{
    int64_t ms;

    return word_to_integer(word, &ms) ? accept_timeout(c, ms, ret_ms)
                                      : refuse(c, "not an integer or out of range");
}

bool call_has_waited(const struct call *c)
{
    return c->waiter != NULL && c->waiter->has_waited;
}

bool call_has_turn(struct call *c, const struct wait *w, size_t i)
{
    struct engine *e = c->session->engine;
    struct wait_queue *q = call_may_block(c) ? queue_find(e, &c->uses[i], w) : NULL;
    const struct queue_entry *n = q == NULL ? NULL : TAILQ_FIRST(&q->entries);

    while (n != NULL && n->waiter != c->waiter && waiter_is_done(n->waiter, c)) {
        n = TAILQ_NEXT(n, link);
    }
    if (n == NULL || n->waiter == c->waiter ||
        (c->waiter != NULL && waiter_is_overdue(c->waiter))) {
        return true;
    }
    queue_note_change(q);
    waiter_new(c, w);
    if (c->waiter != NULL) {
        c->waiter->has_deferred = true;
    }
    return false;
}

void call_block(struct call *c, const struct wait *w)
{
    reply_null_array(&c->reply);
    if (call_may_block(c)) {
        waiter_new(c, w);
    }
    if (c->waiter != NULL) {
        c->waiter->is_blocked = true;
    }
}

bool call_is_blocked(const struct call *c)
{
    return c->waiter != NULL && c->waiter->is_blocked;
}

uint64_t *call_wait_memo(const struct call *c, size_t i)
{
    return c->waiter == NULL ? NULL : c->waiter->entries[i].memo;
}

struct object *call_await(struct call *c, const struct wait *w, size_t *ret_key)
{
    struct object *o = NULL;

    for (size_t i = 0; i < (w->moves ? 1 : c->keys.n); i++) {
        struct cell *cell = call_cell(c, i);

        /* As in Redis, a key that gets another kind does not end the wait. */
        if (!cell->exists || (cell->kind != w->kind && call_has_waited(c))) {
            continue;
        }
        if (cell->kind == w->kind && !call_has_turn(c, w, i)) {
            break;
        }
        *ret_key = i;
        return call_object(c, cell, w->kind, false, &o) ? o : NULL;
    }
    call_block(c, w);
    return NULL;
}
