// SPDX-License-Identifier: Apache-2.0
#include "sim/shared/workloads.h"

#include "common/check.h"
#include "common/hex.h"
#include "sim/redis/resp.h"

#include <openssl/sha.h>
#include <stdarg.h>
#include <stdio.h>

enum { LINE_BYTES = 512, QUEUE_LENGTH = 1000, MEMBERS = 10000, JOBS = 72 };

enum script {
    LIMITER,
    LIMITER_WITH_TOTAL,
    SUM_COUNTS,
    SUM_SCORES,
    ADD_JOB,
    TAKE_JOB,
    FINISH_JOB,
    WAITING_JOBS,
};

/* The scripts of jobs make the calls that those of BullMQ make for a job without options. */
#define JOB_KEYS_N "9"
#define JOB_KEYS                                                                                   \
    JOB_KEYS_N " s:wait s:active s:meta s:id s:events s:marker s:delayed s:stalled s:prioritized"
#define JOB_PRELUDE                                                                                \
    "local wait, active, meta, ids, events, marker, delayed, stalled, prioritized = unpack(KEYS) " \
    "local function event(name, id) "                                                              \
    "  redis.call('XADD', events, 'MAXLEN', '~', 10000, '*', 'event', name, 'jobId', id) "         \
    "end "                                                                                         \
    "redis.call('HMGET', meta, 'paused', 'concurrency', 'opts.maxLenEvents') "
#define JOB_TAKE                                                                                   \
    "redis.call('ZRANGEBYSCORE', delayed, 0, 1000, 'LIMIT', 0, 1000) "                             \
    "local id = redis.call('RPOPLPUSH', wait, active) "                                            \
    "if not id then redis.call('ZPOPMIN', prioritized) return {} end "                             \
    "redis.call('SET', 's:' .. id .. ':lock', ARGV[1], 'PX', 30000) "                              \
    "event('active', id) "                                                                         \
    "redis.call('HMSET', 's:' .. id, 'processedOn', 1800000000000) "                               \
    "redis.call('HINCRBY', 's:' .. id, 'ats', 1) "                                                 \
    "redis.call('ZADD', marker, 0, '0') "                                                          \
    "return {id, 'data', redis.call('HGET', 's:' .. id, 'data')}"

#define LIMITER_TEXT                                                                               \
    "local n = redis.call('INCR', KEYS[1]) "                                                       \
    "if n == 1 then redis.call('PEXPIRE', KEYS[1], 600000) end "                                   \
    "return {n, redis.call('PTTL', KEYS[1])}"

static const char *const scripts[] = {
    [LIMITER] = LIMITER_TEXT,
    [LIMITER_WITH_TOTAL] = "redis.call('INCR', KEYS[2]) " LIMITER_TEXT,
    [SUM_COUNTS] = "local keys, sum = {}, 0 "
                   "for i = 1, ARGV[1] do keys[i] = string.format(ARGV[2], i - 1) end "
                   "for _, n in ipairs(redis.call('MGET', unpack(keys))) do "
                   "  sum = sum + (n or 0) "
                   "end return sum",
    [SUM_SCORES] = "local all, sum = redis.call('ZRANGE', KEYS[1], 0, -1, 'WITHSCORES'), 0 "
                   "for i = 2, #all, 2 do sum = sum + all[i] end return sum",
    [ADD_JOB] = JOB_PRELUDE "local id = redis.call('INCR', ids) "
                            "redis.call('HMSET', 's:' .. id, 'name', 'j', 'data', ARGV[1], 'opts', "
                            "  '{}', 'timestamp', 1800000000000, 'delay', 0, 'priority', 0) "
                            "event('added', id) "
                            "redis.call('LPUSH', wait, id) "
                            "redis.call('ZADD', marker, 0, '0') "
                            "event('waiting', id) "
                            "return id",
    [TAKE_JOB] = JOB_PRELUDE JOB_TAKE,
    [FINISH_JOB] = JOB_PRELUDE "local job = 's:' .. ARGV[2] "
                               "if redis.call('EXISTS', job) == 0 or "
                               "   redis.call('GET', job .. ':lock') ~= ARGV[1] then "
                               "  return redis.error_reply('ERR the job has no lock') "
                               "end "
                               "redis.call('DEL', job .. ':lock') "
                               "redis.call('SREM', stalled, ARGV[2]) "
                               "redis.call('SCARD', job .. ':dependencies') "
                               "redis.call('LREM', active, -1, ARGV[2]) "
                               "redis.call('HINCRBY', job, 'atm', 1) "
                               "redis.call('DEL', job, job .. ':logs', job .. ':dependencies', "
                               "  job .. ':processed', job .. ':failed', job .. ':unsuccessful') "
                               "event('completed', ARGV[2]) " JOB_TAKE,
    [WAITING_JOBS] = "local all = redis.call('LRANGE', KEYS[1], 0, -1) "
                     "for i, id in ipairs(all) do all[i] = redis.call('HGET', 's:' .. id, 'data') "
                     "end return all",
};

/* ---- writing requests ---- */

/* Writes a command that begins with the `head_n` arguments of `head`, and goes on with `line`. */
static void put_command(struct workload_writer *w, const char *const *head, size_t head_n,
                        const char *line)
{
    size_t n = head_n + 1;

    for (const char *p = line; *p != '\0'; p++) {
        n += *p == ' ';
    }
    reply_array(w->to, n);
    for (size_t i = 0; i < head_n; i++) {
        reply_text(w->to, head[i]);
    }
    for (const char *p = line; *p != '\0'; p += *p == ' ') {
        const size_t length = strcspn(p, " ");

        reply_bulk(w->to, (struct bytes){(const uint8_t *)p, length});
        p += length;
    }
    w->request.replies_n++;
}

void workload_command(struct workload_writer *w, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list values;

    va_start(values, format);
    CHECK(vsnprintf(line, sizeof(line), format, values) < (int)sizeof(line));
    va_end(values);
    put_command(w, NULL, 0, line);
}

/* The format gives the number of keys, the keys and the arguments. */
__attribute__((format(printf, 3, 4))) static void
call_script(struct workload_writer *w, enum script script, const char *format, ...)
{
    const char *head[] = {"eval", scripts[script]};
    char line[LINE_BYTES], hash[2 * SHA_DIGEST_LENGTH + 1];
    uint8_t digest[SHA_DIGEST_LENGTH] = {0};
    va_list values;

    va_start(values, format);
    CHECK(vsnprintf(line, sizeof(line), format, values) < (int)sizeof(line));
    va_end(values);
    if ((w->client->sent_scripts >> script & 1) != 0) {
        (void)SHA1((const uint8_t *)scripts[script], strlen(scripts[script]), digest);
        (void)hex_encode(digest, sizeof(digest), hash);
        head[0] = "evalsha";
        head[1] = hash;
    }
    w->client->sent_scripts |= 1U << script;
    put_command(w, head, 2, line);
}

/* Returns the text of an element that the request adds. It is valid until the next call. */
static const char *new_element(struct workload_writer *w)
{
    static char text[TALLY_ELEMENT_BYTES + 1];

    w->request.effect.adds = tally_new_element(w->tally, text);
    return text;
}

/* Repeats a request in the first data, which must succeed. */
static void fill_with(struct workload_writer *w, void (*write)(struct workload_writer *w), size_t n)
{
    for (size_t i = 0; i < n; i++) {
        write(w);
        tally_record(w->tally, &w->request.effect, TALLY_DONE, (struct bytes){0});
    }
}

void workload_take_reply(struct workload_client *c, struct bytes reply)
{
    struct bytes before[2] = {{0}};

    c->has_taken = false;
    for (struct resp_token t; resp_take_token(&reply, &t);) {
        if (t.kind != '$') {
            continue;
        }
        if (tally_is_element(t.text)) { /* An id comes before the field's name. */
            c->has_taken = true;
            (void)snprintf(c->handle, sizeof(c->handle), "%.*s", (int)before[0].n,
                           before[0].p != NULL ? (const char *)before[0].p : "");
        }
        before[0] = before[1];
        before[1] = t.text;
    }
}

/* ---- queues ---- */

static void push(struct workload_writer *w)
{
    workload_command(w, "lpush s:queue %s", new_element(w));
}

static void pop(struct workload_writer *w)
{
    w->request.effect.takes = true;
    workload_command(w, "brpop s:queue 1");
}

static void fill_queue(struct workload_writer *w)
{
    fill_with(w, push, QUEUE_LENGTH);
}

static void push_and_pop(struct workload_writer *w)
{
    (w->client->step++ % 2 == 0 ? push : pop)(w);
}

static void push_or_pop(struct workload_writer *w)
{
    (w->client->number % 2 == 0 ? push : pop)(w);
}

static void push_or_wait(struct workload_writer *w)
{
    (w->client->number % 12 < 4 ? push : pop)(w);
}

static void audit_queue(struct workload_writer *w)
{
    workload_command(w, "lrange s:queue 0 -1");
}

/* ---- a leaderboard ---- */

static void fill_board(struct workload_writer *w)
{
    reply_array(w->to, 2 + 2 * MEMBERS);
    reply_text(w->to, "zadd");
    reply_text(w->to, "s:board");
    for (uint32_t i = 0; i < MEMBERS; i++) {
        const uint32_t score = (uint32_t)prng_below(w->prng, 1000000);
        char text[16];

        (void)snprintf(text, sizeof(text), "%u", score);
        reply_text(w->to, text);
        (void)snprintf(text, sizeof(text), "m%u", i);
        reply_text(w->to, text);
        tally_record(w->tally, &(struct tally_effect){.amount = score}, TALLY_DONE,
                     (struct bytes){0});
    }
    w->request.replies_n++;
}

static void score_and_rank(struct workload_writer *w)
{
    if (w->client->step++ % 2 == 0) {
        w->request.effect.amount = 1 + (uint32_t)prng_below(w->prng, 999);
        workload_command(w, "zincrby s:board %u m%u", w->request.effect.amount,
                         (uint32_t)prng_below(w->prng, MEMBERS));
    } else {
        workload_command(w, "zrevrange s:board 0 9");
    }
}

static void audit_board(struct workload_writer *w)
{
    call_script(w, SUM_SCORES, "1 s:board");
}

/* ---- counters ---- */

static void limit(struct workload_writer *w, uint32_t counter)
{
    w->request.effect = (struct tally_effect){.amount = 1, .counts = true, .counter = counter};
    call_script(w, LIMITER, "1 s:count:%u", counter);
}

static void limit_one_key(struct workload_writer *w)
{
    limit(w, 0);
}

static void limit_own_key(struct workload_writer *w)
{
    limit(w, w->client->number % TALLY_COUNTERS);
}

/* Draws key n with a probability in proportion to 1/n, by rejection. */
static void limit_zipf_key(struct workload_writer *w)
{
    uint32_t counter;

    do {
        counter = (uint32_t)prng_below(w->prng, TALLY_COUNTERS);
    } while (!prng_chance(w->prng, 1, counter + 1));
    limit(w, counter);
}

static void increment(struct workload_writer *w)
{
    w->request.effect = (struct tally_effect){.amount = 1, .counts = true};
    workload_command(w, "incr " WORKLOAD_COUNTER_KEY);
}

/* Like locks, these keys are so many that a gateway seldom meets a rival at a given one. */
static void increment_one_of_many(struct workload_writer *w)
{
    const uint32_t counter = (uint32_t)prng_below(w->prng, 32);

    w->request.effect = (struct tally_effect){.amount = 1, .counts = true, .counter = counter};
    workload_command(w, "incr s:count:%u", counter);
}

static void limit_two_keys(struct workload_writer *w)
{
    w->request.effect = (struct tally_effect){.amount = 1, .counts = true};
    call_script(w, LIMITER_WITH_TOTAL, "2 " WORKLOAD_COUNTER_KEY " s:total");
}

static void audit_counters(struct workload_writer *w)
{
    call_script(w, SUM_COUNTS, "0 %d s:count:%%d", TALLY_COUNTERS);
}

enum { TAGS = 24 };

static void limit_tag(struct workload_writer *w, uint32_t counter)
{
    w->request.effect = (struct tally_effect){.amount = 1, .counts = true, .counter = counter};
    call_script(w, LIMITER, "1 s:count:{%u}", counter);
}

/* Each tag has clients at two gateways. */
static void limit_own_tag(struct workload_writer *w)
{
    limit_tag(w, w->client->number / 2 % TAGS);
}

/* Every gateway writes every tag, so each executor's commits depend on all the other gateways. */
static void limit_random_tag(struct workload_writer *w)
{
    limit_tag(w, (uint32_t)prng_below(w->prng, TAGS));
}

static void limit_mixed_tags(struct workload_writer *w)
{
    const uint32_t counter = (uint32_t)prng_below(w->prng, 4);

    w->request.effect = (struct tally_effect){.amount = 1, .counts = true, .counter = counter};
    if (prng_chance(w->prng, 1, 4)) {
        call_script(w, LIMITER_WITH_TOTAL, "2 s:count:{%u} s:total", counter);
    } else {
        call_script(w, LIMITER, "1 s:count:{%u}", counter);
    }
}

static void audit_tags(struct workload_writer *w)
{
    call_script(w, SUM_COUNTS, "0 %d s:count:{%%d}", TAGS);
}

/* ---- a consumer group ---- */

static void create_group(struct workload_writer *w)
{
    workload_command(w, "xgroup create s:stream g 0 mkstream");
}

static void add_read_acknowledge(struct workload_writer *w)
{
    struct workload_client *c = w->client;

    if (c->has_taken) {
        workload_command(w, "xack s:stream g %s", c->handle);
    } else if (c->step++ % 2 == 0) {
        workload_command(w, "xadd s:stream * f %s", new_element(w));
    } else {
        w->request.effect.takes = true;
        workload_command(w, "xreadgroup group g c%u count 1 streams s:stream >", c->number);
    }
}

static void audit_group(struct workload_writer *w)
{
    workload_command(w, "xreadgroup group g audit streams s:stream >");
}

/* ---- job queues, in which each job adds the next ---- */

static void add_job(struct workload_writer *w)
{
    w->request.effect.counts = w->request.follows_work; /* Its id is unique. */
    call_script(w, ADD_JOB, JOB_KEYS " %s", new_element(w));
}

static void fill_jobs(struct workload_writer *w)
{
    workload_command(w, "hset s:meta opts.maxLenEvents 10000 version bullmq");
    fill_with(w, add_job, JOBS);
}

static void run_bullmq_worker(struct workload_writer *w)
{
    enum { STARTED, FETCHED, ADDED, WAITED };
    struct workload_client *c = w->client;

    if (c->step == FETCHED && c->has_taken) {
        w->request.follows_work = true;
        add_job(w);
        c->step = ADDED;
    } else if (c->step == FETCHED) {
        workload_command(w, "bzpopmin s:marker 1");
        c->step = WAITED;
    } else {
        w->request.effect.takes = true;
        w->request.ends_job = c->step == ADDED;
        call_script(w, c->step == ADDED ? FINISH_JOB : TAKE_JOB, JOB_KEYS " worker%u %s", c->number,
                    c->step == ADDED ? c->handle : "0");
        c->step = FETCHED;
    }
}

static void audit_jobs(struct workload_writer *w)
{
    call_script(w, WAITING_JOBS, "1 s:wait");
}

static void enqueue(struct workload_writer *w)
{
    workload_command(w, "multi");
    workload_command(w, "sadd s:queues queue");
    push(w);
    workload_command(w, "exec");
}

static void fill_sidekiq(struct workload_writer *w)
{
    fill_with(w, enqueue, JOBS);
}

static void run_sidekiq_worker(struct workload_writer *w)
{
    w->request.follows_work = w->request.ends_job = w->client->has_taken;
    (w->client->has_taken ? enqueue : pop)(w);
}

const struct workload workloads[WORKLOADS_N] = {
    [WORKLOAD_QUEUE] = {"queue", false, fill_queue, push_and_pop, audit_queue},
    [WORKLOAD_LEADERBOARD] = {"leaderboard", false, fill_board, score_and_rank, audit_board},
    [WORKLOAD_LIMITER] = {"limiter", false, NULL, limit_one_key, audit_counters},
    [WORKLOAD_GROUP] = {"group", false, create_group, add_read_acknowledge, audit_group},
    [WORKLOAD_ZIPF] = {"zipf", false, NULL, limit_zipf_key, audit_counters},
    [WORKLOAD_PRODUCERS] = {"producers", false, fill_queue, push_or_pop, audit_queue},
    [WORKLOAD_HANDOFF] = {"handoff", false, NULL, push_or_wait, audit_queue},
    [WORKLOAD_COUNTER] = {"counter", false, NULL, increment, audit_counters},
    [WORKLOAD_COUNTERS] = {"counters", false, NULL, increment_one_of_many, audit_counters},
    [WORKLOAD_BULLMQ] = {"bullmq", true, fill_jobs, run_bullmq_worker, audit_jobs},
    [WORKLOAD_SIDEKIQ] = {"sidekiq", true, fill_sidekiq, run_sidekiq_worker, audit_queue},
    [WORKLOAD_UNSHARED] = {"unshared", false, NULL, limit_own_key, audit_counters},
    [WORKLOAD_TWO_KEYS] = {"two keys", false, NULL, limit_two_keys, audit_counters},
    [WORKLOAD_TAGS] = {"tags", false, NULL, limit_own_tag, audit_tags},
    [WORKLOAD_ROAMING] = {"roaming", false, NULL, limit_random_tag, audit_tags},
    [WORKLOAD_MIXED_TAGS] = {"mixed tags", false, NULL, limit_mixed_tags, audit_tags},
};
