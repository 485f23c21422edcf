// SPDX-License-Identifier: Apache-2.0
/* Every function here checks its arguments before it changes the cell. */
#include "gateway/commands/scripts.h"

#include "gateway/commands/handlers.h"

#include <stdlib.h>

/* ARGV[i] of Lua, which counts from 1. */
static struct bytes argument(const struct call *c, size_t i)
{
    return c->argv[2 + c->keys.n + i];
}

static bool answer(struct call *c, int64_t value)
{
    reply_integer(&c->reply, value);
    return true;
}

/* Writes the first argument for as long as the second says. */
static bool put(struct call *c, struct cell *cell, unsigned unit)
{
    int64_t ms;

    if (!expiry_read(c, argument(c, 2), unit, &ms)) {
        return false;
    }
    cell_set(cell, argument(c, 1));
    cell_expire(cell, ms);
    return true;
}

/* ---- locks: the first argument is the holder's token, the second milliseconds ---- */

static bool acquire(struct call *c, struct cell *cell)
{
    return cell->exists ? answer(c, 0) : put(c, cell, 0) && answer(c, 1);
}

static bool release(struct call *c, struct cell *cell)
{
    bool is_held = cell_holds(cell, argument(c, 1));

    if (is_held) {
        cell_delete(cell);
    }
    return answer(c, is_held);
}

static bool release_or_report_expiry(struct call *c, struct cell *cell)
{
    return cell->exists ? release(c, cell) : answer(c, -1);
}

static bool prolong_from(struct call *c, struct cell *cell, int64_t base_ms)
{
    int64_t ms;

    if (!cell_holds(cell, argument(c, 1))) {
        return answer(c, 0);
    }
    if (!call_integer(c, argument(c, 2), &ms)) {
        return false;
    }
    cell_expire(cell, ms > INT64_MAX - base_ms ? INT64_MAX : base_ms + ms);
    return answer(c, 1);
}

static bool prolong(struct call *c, struct cell *cell)
{
    return prolong_from(c, cell, 0);
}

static bool prolong_or_acquire(struct call *c, struct cell *cell)
{
    return cell->exists ? prolong(c, cell) : acquire(c, cell);
}

/* A third argument of 0 adds to the time that is left. */
static bool extend(struct call *c, struct cell *cell)
{
    int64_t left = cell_pttl(cell);

    return left < 0 ? answer(c, 0) : prolong_from(c, cell, word_is(argument(c, 3), "0") ? left : 0);
}

static bool add_if_absent(struct call *c, struct cell *cell)
{
    if (cell->exists) {
        reply_null(&c->reply);
    } else if (put(c, cell, COMMAND_SECONDS)) {
        reply_ok(&c->reply);
    }
    return true;
}

/* ---- locks on all keys of the call ---- */

static bool put_all_if(struct call *c, bool are_held)
{
    for (size_t i = 0; i < c->keys.n; i++) {
        if (are_held ? !cell_holds(call_cell(c, i), argument(c, 1)) : call_cell(c, i)->exists) {
            return answer(c, 0);
        }
    }
    for (size_t i = 0; i < c->keys.n; i++) {
        if (!put(c, call_cell(c, i), 0)) {
            return false;
        }
    }
    return answer(c, c->keys.n);
}

static bool acquire_all(struct call *c, struct cell *first)
{
    (void)first;
    return put_all_if(c, false);
}

static bool prolong_all(struct call *c, struct cell *first)
{
    (void)first;
    return put_all_if(c, true);
}

static bool release_all(struct call *c, struct cell *first)
{
    int64_t released = 0;

    (void)first;
    for (size_t i = 0; i < c->keys.n; i++) {
        if (cell_holds(call_cell(c, i), argument(c, 1))) {
            cell_delete(call_cell(c, i));
            released++;
        }
    }
    return answer(c, released);
}

/* ---- limiters with a fixed window: they answer the hits and the milliseconds left ---- */

static bool count(struct call *c, struct cell *cell, int64_t hits, int64_t window_ms, bool restart)
{
    enum avo_status status = cell_increment(cell, hits, &hits);

    if (status != AVO_OK) {
        call_fail(c, status);
        return false;
    }
    if (restart || cell->ttl_ms == 0) {
        cell_expire(cell, window_ms);
    }
    reply_array(&c->reply, 2);
    reply_integer(&c->reply, hits);
    return answer(c, cell_pttl(cell));
}

static bool hit(struct call *c, struct cell *cell)
{
    int64_t ms;

    if (!expiry_read(c, argument(c, 1), 0, &ms)) {
        return false;
    }
    if (cell->ttl_ms == 0) {
        cell_delete(cell);
    }
    return count(c, cell, 1, ms, false);
}

static bool hit_and_maybe_restart(struct call *c, struct cell *cell)
{
    int64_t ms;

    return expiry_read(c, argument(c, 2), 0, &ms) &&
           count(c, cell, 1, ms, word_is(argument(c, 1), "1"));
}

static bool consume(struct call *c, struct cell *cell)
{
    int64_t points, ms;

    return expiry_read(c, argument(c, 2), COMMAND_SECONDS, &ms) &&
           call_integer(c, argument(c, 1), &points) && count(c, cell, points, ms, false);
}

static bool peek(struct call *c, struct cell *cell)
{
    struct avo_result result = cell_serve(cell, &(struct avo_request){.op = AVO_GET});

    reply_array(&c->reply, 2);
    then_value(c, &result);
    return answer(c, cell_pttl(cell));
}

/* ---- a leaky bucket (GCRA): the key holds when it will be empty, in seconds since 2017 ---- */

enum { YEAR_2017_S = 1483228800, REAL_TEXT_MAX = 40 };

struct bucket {
    double now_s, backlog_s, token_s;
    double available, wanted; /* tokens */
};

/* The bounds keep all that is computed from these numbers finite. */
static bool read_real(struct bytes word, double least, double *ret)
{
    char text[REAL_TEXT_MAX] = {0}, *end;

    if (word.n == 0 || word.n >= sizeof(text)) {
        return false;
    }
    memcpy(text, word.p, word.n);
    *ret = strtod(text, &end);
    return end == text + word.n && *ret >= least && *ret <= 1e15;
}

static bool read_bucket(struct call *c, const struct cell *cell, struct bucket *b)
{
    double burst, rate, period_s, empty_s = 0;

    if (!read_real(argument(c, 1), 0, &burst) || !read_real(argument(c, 2), 1e-9, &rate) ||
        !read_real(argument(c, 3), 1e-9, &period_s) ||
        !read_real(argument(c, 4), -1e15, &b->wanted) ||
        (cell->exists && !read_real(buffer_bytes(&cell->value), -1e15, &empty_s))) {
        reply_error(&c->reply, "ERR value is not a valid float");
        return false;
    }
    b->now_s = (double)c->session->engine->unix_us / 1e6 - YEAR_2017_S;
    b->backlog_s = cell->exists && empty_s > b->now_s ? empty_s - b->now_s : 0;
    b->token_s = period_s / rate;
    b->available = burst - b->backlog_s / b->token_s;
    return true;
}

static void reply_real(struct call *c, double value)
{
    struct buffer text = {.memory = &c->session->memory};

    buffer_format(&text, "%.14g", value);
    reply_bulk(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static void store_bucket(struct call *c, struct cell *cell, const struct bucket *b)
{
    struct buffer text = {.memory = &c->session->memory};
    int64_t whole_s = (int64_t)(b->backlog_s < 1e15 ? b->backlog_s : 1e15);

    buffer_format(&text, "%.17g", b->now_s + b->backlog_s);
    cell_set(cell, buffer_bytes(&text));
    cell_expire(cell, 1000 * (whole_s + ((double)whole_s < b->backlog_s)));
    buffer_clear(&text);
}

/* Answers the tokens granted, those left, and the seconds until a retry and until it is empty. */
static bool draw(struct call *c, struct cell *cell, struct bucket *b, double least)
{
    bool grants = b->available >= least;
    double granted = b->available < b->wanted ? b->available : b->wanted;

    if (grants) {
        b->backlog_s += granted * b->token_s;
    }
    if (grants && b->backlog_s > 0) {
        store_bucket(c, cell, b);
    }
    reply_array(&c->reply, 4);
    reply_integer(&c->reply, grants ? (int64_t)granted : 0);
    reply_integer(&c->reply, grants ? (int64_t)(b->available - granted) : 0);
    reply_real(c, grants ? -1 : (least - b->available) * b->token_s);
    reply_real(c, b->backlog_s);
    return true;
}

static bool draw_all(struct call *c, struct cell *cell)
{
    struct bucket b;

    return read_bucket(c, cell, &b) && draw(c, cell, &b, b.wanted);
}

static bool draw_some(struct call *c, struct cell *cell)
{
    struct bucket b;

    return read_bucket(c, cell, &b) && draw(c, cell, &b, 1);
}

const struct script scripts[] = {
    {"68861aa8724846c4d49fb1b44ff4aa7d57e0fe5c", 1, release, "the common lock: DEL if GET matches"},
    {"9a986bcc6034fd4f6b064f07ab6b02d8bd2631e2", 2, prolong,
     "the common lock, redsync: PEXPIRE if GET matches"},
    {"3ad9a162dace07271ecd3d4fb06ce2c770f0a4f0", 1, release, "redis-py: Lock.release"},
    {"568f251ae144c32659f1faa8c727866b755df9e0", 3, extend, "redis-py: Lock.extend"},
    {"7bac02815679914e98a2d3abfc299e10f958a8cd", 2, prolong, "redis-py: Lock.reacquire"},
    {"f4ff5804413438b225344cea793df441cb292c90", 2, acquire_all, "redlock 4 and 5: acquire"},
    {"e3bfef2d961bfd59db5714548a385da4d4a56eca", 2, prolong_all, "redlock 4 and 5: extend"},
    {"81e4c483ea051e9d8ca856306380f78372ae5eb6", 1, release_all, "redlock 4 and 5: release"},
    {"1eee6b413e1fa4fe71225373c1f8c91b73cf1778", 1, release_or_report_expiry, "redsync: Unlock"},
    {"4750e06642e703bcef2e1abefcca484d491d5fb2", 2, prolong_or_acquire,
     "redsync: Extend with SetNXOnExtend"},
    {"9aa8e60551ab75a4d94692c485adf86ec8f15048", 2, add_if_absent, "Laravel: Cache::add"},
    {"fc1be40f8fdf7a458327f39e05a973126b6554fd", 1, hit, "rate-limit-redis 6: increment"},
    {"39103523423f80de4e21f24fc91cc877c439d8f4", 2, hit_and_maybe_restart,
     "rate-limit-redis 4.2: increment"},
    {"6fce838bd7614f542ff45bd9c127d8039cf8def1", 0, peek, "rate-limit-redis: get"},
    {"21b0da53b61e7b3010832cbd6451d54c49268ee3", 2, consume, "rate-limiter-flexible: consume"},
    {"91b3948bf4b15e2866078ebd4428f7899f2c60f4", 4, draw_all, "redis_rate: AllowN"},
    {"73ade75ef3b2573e6a89b7b654eb570377953598", 4, draw_some, "redis_rate: AllowAtMost"},
};

const size_t scripts_n = sizeof(scripts) / sizeof(scripts[0]);
