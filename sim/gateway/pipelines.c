// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/pipelines.h"

#include "gateway/resp/word.h"
#include "sim/gateway/objects.h"
#include "sim/gateway/proxy.h"
#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/replicas.h"

enum { JOBS_MAX = 12, NO_KEY = SERIAL_SEARCH_KEYS };
enum { PAUSE_NS = 500000000, SKEW_US = 1000000000 };

/* What one value in a reply stands for. */
struct part {
    uint32_t key;   /* that it reads, or NO_KEY */
    uint32_t steps; /* that the log has for it already */
};

struct sent {
    size_t entry;
    uint32_t early_n; /* Replies that come before the one that tells the outcome. */
    uint32_t watched; /* The second of those is a GET of this key, or NO_KEY. */
    uint32_t reads_n, parts_n;
    struct part parts[PROXY_LEAVES_MAX];
};

struct pipeline {
    struct sent sent[JOBS_MAX];
    uint32_t n, at, replies_n;
    size_t last_done; /* entry + 1 */
};

struct proxy *pipelines_open_gateway(struct run *r, uint32_t index, uint64_t seed,
                                     void (*after_turn)(struct run *r, struct proxy *p))
{
    const struct txn_swarm *t = &r->swarm.txn;
    const struct proxy_config config = {
        .end = (uint8_t)(replicas_gateways_first(r) + index),
        .habits.timeout_ms = index % 2 != 0 ? r->swarm.timeout_ms_max : r->swarm.timeout_ms_min,
        .seed = seed,
        .page_bytes = t->page_bytes,
        .sweep_ms = t->page_bytes == 0 ? 0 : OBJECTS_SWEEP_MS,
        .large_bytes = t->large_bytes,
        .lease_ms = OBJECTS_LEASE_MS,
        .skips_scrub = t->skips_scrub,
        .never_forwards = t->skips_scrub, /* Only the scrub frees the ledgers of a dead gateway. */
        .sessions_n = t->workers_n,
        .plants = r->client_plants,
        .faults = {t->stall_chance, t->cut_chance, t->stall_ns, t->pause_chance, PAUSE_NS,
                   t->skew_us != 0 ? t->skew_us : SKEW_US},
        .after_turn = after_turn};

    return proxy_open(r, &config);
}

/* ---- sending ---- */

static void word(const struct worker *w, const char *text)
{
    reply_text(proxy_requests(w->client->proxy), text);
}

static void begin_command(const struct worker *w, const char *name, size_t arguments)
{
    reply_array(proxy_requests(w->client->proxy), 1 + arguments);
    word(w, name);
}

static void key_word(const struct worker *w, uint32_t key)
{
    reply_bulk(proxy_requests(w->client->proxy), (struct bytes){job_key(key).b, SIM_KEY_LEN});
}

static void ttl_word(const struct worker *w, const struct action *a)
{
    uint8_t room[WORD_INTEGER_MAX];

    reply_bulk(proxy_requests(w->client->proxy), word_from_integer(a->ttl_ms, room));
}

static void expect(struct sent *s, uint32_t key, uint32_t steps)
{
    CHECK(s->parts_n < PROXY_LEAVES_MAX);
    s->parts[s->parts_n++] = (struct part){key, steps};
}

/* Logs the write, and adds its number as a word. */
static void value_word(const struct worker *w, const struct sent *s, const struct action *a)
{
    int64_t number = job_log_write(w, s->entry, a);

    reply_bulk(proxy_requests(w->client->proxy),
               (struct bytes){(const uint8_t *)&number, sizeof(number)});
}

static void send_read(const struct worker *w, struct sent *s, const struct action *a)
{
    uint32_t end = a->kind == ACTION_SCAN || a->kind == ACTION_MGET ? a->end : a->key + 1;

    begin_command(w, end - a->key == 1 ? "get" : "mget", end - a->key);
    for (uint32_t key = a->key; key < end; key++) {
        key_word(w, key);
        expect(s, key, 0);
    }
}

/* Where keys expire the checker needs to see what an append met, and its new time to live. */
static uint32_t send_append(const struct worker *w, struct sent *s, const struct action *a)
{
    bool may_expire = w->run->swarm.ttl_ms_max != 0 && w->run->swarm.txn.replace_chance != 0;

    if (may_expire) {
        send_read(w, s, a);
    }
    begin_command(w, "append", 2);
    key_word(w, a->key);
    value_word(w, s, a);
    expect(s, NO_KEY, 1);
    if (may_expire) {
        begin_command(w, a->ttl_ms != 0 ? "pexpire" : "persist", a->ttl_ms != 0 ? 2 : 1);
        key_word(w, a->key);
        if (a->ttl_ms != 0) {
            ttl_word(w, a);
        }
        expect(s, NO_KEY, 0);
    }
    return may_expire ? 3 : 1;
}

/* Returns the number of commands. */
static uint32_t send_action(const struct worker *w, struct sent *s, const struct action *a)
{
    if (a->kind == ACTION_APPEND) {
        return send_append(w, s, a);
    }
    if (a->kind == ACTION_DELETE) {
        begin_command(w, "del", 1);
        key_word(w, a->key);
        (void)job_log_write(w, s->entry, a);
        expect(s, NO_KEY, 1);
    } else if (a->kind == ACTION_PUT) {
        begin_command(w, "set", a->ttl_ms != 0 ? 4 : 2);
        key_word(w, a->key);
        value_word(w, s, a);
        if (a->ttl_ms != 0) {
            word(w, "px");
            ttl_word(w, a);
        }
        expect(s, NO_KEY, 2);
    } else {
        send_read(w, s, a);
    }
    return 1;
}

static void send_job(const struct worker *w, struct sent *s, const struct job *job, bool watches)
{
    *s = (struct sent){.watched = NO_KEY};
    s->entry =
        txn_log_begin(w->run, w->log, job->is_plain ? "command" : "exec", w->run->world.now_ns);
    txn_log_end(w->run, w->log, s->entry, ERR_INDETERMINATE); /* The gateway may vanish now. */
    if (job->is_plain) {
        (void)send_action(w, s, job->actions);
        return;
    }
    if (watches) {
        s->watched = job->actions[0].key;
        begin_command(w, "watch", 1);
        key_word(w, s->watched);
        begin_command(w, "get", 1);
        key_word(w, s->watched);
        s->early_n = 2;
    }
    begin_command(w, "multi", 0);
    s->early_n++;
    for (uint32_t i = 0; i < job->n; i++) {
        s->early_n += send_action(w, s, &job->actions[i]);
    }
    begin_command(w, "exec", 0);
}

void pipelines_send(struct worker *w, struct prng *p)
{
    struct pipeline *line = zeroed(1, sizeof(*line));
    struct swarm swarm = w->run->swarm;
    const uint64_t watch_chance = PICK(p, 0, 0, 500);

    /* Pipelines of reads, of single commands and of transactions take different paths. */
    swarm.txn.write_chance = (uint32_t)PICK(p, 0, swarm.txn.write_chance, swarm.txn.write_chance);
    swarm.txn.plain_chance = (uint32_t)PICK(p, 0, 700, 1000);
    line->n = (uint32_t)PICK(p, 1, 1, 2, 4, 6, JOBS_MAX);
    for (uint32_t i = 0; i < line->n; i++) {
        job_draw(&swarm, p, w->user, &w->job);
        send_job(w, &line->sent[i], &w->job, prng_chance(p, watch_chance, 1000));
    }
    proxy_send(w->client->proxy, w->user);
    w->pipeline = line;
    w->is_busy = true;
    w->status = OK;
}

/* ---- receiving ---- */

static void log_read(const struct worker *w, const struct sent *s, uint32_t key, struct bytes value,
                     uint32_t place)
{
    txn_log_read(w->run, w->log, s->entry, key, value, (struct tag){0});
    txn_log_move_last(w->log, s->entry, place);
}

static void log_outcome(struct worker *w, const struct sent *s, const struct proxy_reply *reply)
{
    struct pipeline *line = w->pipeline;
    uint32_t place = s->reads_n;
    enum err status = OK;

    if (reply->error.p != NULL || reply->is_null_array) {
        bool is_unknown = word_has_prefix(reply->error, word_of("INDETERMINATE"));

        status = is_unknown ? ERR_INDETERMINATE : ERR_UNAVAILABLE;
        w->status = reply->is_null_array ? w->status : status;
    } else if (reply->leaves_n != s->parts_n) {
        run_fault(w->run, VERDICT_WRONG, "T%zu got the reply to another command", s->entry);
    }
    for (uint32_t i = 0; status == OK && i < s->parts_n; i++) {
        if (s->parts[i].key != NO_KEY) {
            log_read(w, s, s->parts[i].key, reply->leaves[i], place++);
        }
        place += s->parts[i].steps;
    }
    txn_log_end(w->run, w->log, s->entry, status);
    txn_log_follow(w->log, s->entry, line->last_done);
    line->last_done = status == OK ? s->entry + 1 : line->last_done;
    w->run->commits_n += status == OK;
}

bool pipelines_receive(struct worker *w)
{
    struct buffer *replies = proxy_replies(w->client->proxy, w->user);
    struct pipeline *line = w->pipeline;
    struct proxy_reply reply;

    while (line->at < line->n && buffer_length(replies) > 0 &&
           proxy_parse(buffer_bytes(replies), &reply)) {
        struct sent *s = &line->sent[line->at];

        if (line->replies_n++ == s->early_n) {
            log_outcome(w, s, &reply);
            line->at++;
            line->replies_n = 0;
        } else if (line->replies_n == 2 && s->watched != NO_KEY && reply.error.p == NULL) {
            /* If the EXEC succeeds, the key still has this value at its instant. */
            log_read(w, s, s->watched, reply.leaves[0], s->reads_n++);
        }
        buffer_drop(replies, reply.length);
    }
    if (line->at < line->n) {
        return false;
    }
    pipelines_drop(w);
    w->is_busy = false;
    return true;
}

void pipelines_drop(struct worker *w)
{
    const struct pipeline *line = w->pipeline;

    for (uint32_t i = line == NULL ? 0 : line->at; line != NULL && i < line->n; i++) {
        txn_log_abandon(w->run, w->log, line->sent[i].entry);
    }
    free(w->pipeline);
    w->pipeline = NULL;
}
