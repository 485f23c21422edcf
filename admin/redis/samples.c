// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/samples.h"

#include "admin/redis/rewrite.h"

constexpr int64_t UNBOUNDED = INT64_MAX;

void doubt_raise(struct doubt *d, const char *why, uint64_t until_ms)
{
    d->why = d->why != nullptr ? d->why : why;
    d->until_ms = until_ms > d->until_ms ? until_ms : d->until_ms;
}

void samples_add(struct samples *s, const struct sample *sample)
{
    buffer_append(&s->queue, (struct bytes){(const uint8_t *)sample, sizeof(*sample)});
}

static bool peek(const struct samples *s, struct sample *ret)
{
    const struct bytes queue = buffer_bytes(&s->queue);

    if (queue.n < sizeof(*ret)) {
        return false;
    }
    memcpy(ret, queue.p, sizeof(*ret));
    return true;
}

/* CONFIG RESETSTAT starts the count again. */
static int64_t calls_between(int64_t before_n, int64_t after_n)
{
    return after_n >= before_n ? after_n - before_n : after_n;
}

/* A script that has called redis.set_repl counts its changes, but does not replicate them. */
static void compare_counters(const struct samples *s, const struct sample *next,
                             struct doubt *doubt)
{
    const struct server_counters *a = &s->passed.counters, *b = &next->counters;

    if (calls_between(a->silent_calls_n, b->silent_calls_n) > s->silent_n) {
        doubt_raise(doubt, "the source has not replicated every BITFIELD or XDELEX",
                    next->asked_ms);
    }
    if (a->script_calls_n != b->script_calls_n && a->opaque_calls_n == b->opaque_calls_n &&
        b->changes_n - a->changes_n > s->changes_max) {
        doubt_raise(doubt, "a script has made changes that the source has not replicated",
                    next->asked_ms);
    }
}

void samples_pass(struct samples *s, int64_t offset, struct doubt *doubt)
{
    struct sample next;

    while (peek(s, &next) && next.offset <= offset) {
        if (next.continues) {
            compare_counters(s, &next, doubt);
        }
        s->passed = next;
        s->changes_max = s->silent_n = 0;
        buffer_drop(&s->queue, sizeof(next));
    }
}

/* The most that the command adds to the primary's count of changes. */
static int64_t changes_of(const struct samples *s, struct bytes name, int64_t argc)
{
    if (IS_ONE_OF(name, "set", "select", "multi", "exec", "ping", "publish", "replconf")) {
        return word_is(name, "set") || (word_is(name, "exec") && s->passed.counts_execs);
    }
    if (IS_ONE_OF(name, "pexpireat", "incr", "incrby", "decr", "decrby", "hincrby", "zincrby",
                  "expire", "pexpire", "expireat", "persist", "setnx", "hsetnx", "append",
                  "setrange", "setbit", "lset", "linsert", "rename", "restore")) {
        return 1;
    }
    if (IS_ONE_OF(name, "hset", "hmset", "zadd", "mset", "msetnx")) {
        return (argc - 1) / 2;
    }
    if (IS_ONE_OF(name, "lpush", "rpush", "sadd", "srem", "hdel", "zrem")) {
        return argc - 2;
    }
    return IS_ONE_OF(name, "del", "unlink") ? argc - 1 : UNBOUNDED;
}

void samples_count_command(struct samples *s, const struct bytes *argv, size_t argc)
{
    if (s->changes_max != UNBOUNDED) {
        const int64_t n = changes_of(s, argv[0], (int64_t)argc);

        s->changes_max = n == UNBOUNDED ? n : s->changes_max + n;
    }
    s->silent_n += command_may_change_silently(argv[0]);
}

int64_t samples_latest_ms(const struct samples *s, int64_t now_ms)
{
    struct sample next;

    return peek(s, &next) ? next.local_ms : now_ms;
}
