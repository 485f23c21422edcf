// SPDX-License-Identifier: Apache-2.0
/* Calls by command, and errors by their first word. */
#include "gateway/commands/server/stats.h"

#include "common/arithmetic.h"
#include "common/quantile.h"
#include "gateway/commands/server/admin.h"
#include "gateway/commands/server/audit.h"
#include "gateway/engine/group.h"

enum { ERRORS_MAX = 32, ERROR_CODE_MAX = 24, SAMPLE_MS = 1000, NS_PER_US = 1000 };

struct command_record {
    struct command_stats total; /* for the metrics and the console */
    /* For INFO. As in Redis, it leaves out the wait of a blocking command. */
    struct command_stats since_reset;
};

struct engine_stats {
    struct command_record *commands[COMMANDS_MAX]; /* NULL until a client sends that command */
    struct error_stats {
        char code[ERROR_CODE_MAX];
        uint64_t n;
    } errors[ERRORS_MAX];
    uint64_t errors_n;
    /* The counters at the first command of the last two sampling periods, the older one first. */
    struct sample {
        uint64_t ms, commands, bytes_received, bytes_sent;
    } samples[2];
    struct hot_keys *hot; /* NULL until the owner watches */
};

static bool is_in_code(uint8_t c)
{
    return (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
}

/* Scripts choose their own codes. Those beyond the table count only in the total. */
static void add_errors(struct engine_stats *stats, const char code[static ERROR_CODE_MAX],
                       uint64_t n)
{
    for (struct error_stats *e = stats->errors; code[0] != '\0' && e < stats->errors + ERRORS_MAX;
         e++) {
        if (e->n == 0 || memcmp(e->code, code, ERROR_CODE_MAX) == 0) {
            memcpy(e->code, code, ERROR_CODE_MAX);
            e->n += n;
            return;
        }
    }
}

static bool has_code(struct bytes reply, const char *code)
{
    const size_t n = strlen(code);

    return reply.n > n + 1 && memcmp(reply.p + 1, code, n) == 0 && reply.p[n + 1] == ' ';
}

/* Libraries learn from these replies what the server has, and go on without telling their
 * application. Within a MULTI they cannot. Neither does anybody miss a PING or UNSUBSCRIBE of a
 * connection that has not logged in. */
static bool answers_probe(const struct call *c, struct bytes reply)
{
    if (c->command == NULL || c->is_spliced || c->multi != NULL) {
        return false;
    }
    if (word_is(c->argv[0], "client") && c->argc > 1) {
        return word_is(c->argv[1], "maint_notifications");
    }
    return call_is_probe(c) || (c->session->user == NULL && word_is(c->argv[0], "unsubscribe")) ||
           has_code(reply, "NOSCRIPT") || has_code(reply, "NOPROTO") ||
           has_code(reply, "BUSYGROUP");
}

/* Counts the errors for which the cluster is to blame, and not the command. */
static void count_failure(struct engine_counters *n, const struct call *c, struct bytes reply)
{
    const bool is_scripts_own = c->command != NULL && !c->is_refused && c->failure == AVO_OK &&
                                (c->command->categories & CAT_SCRIPTING) != 0;

    n->commands_no_room += has_code(reply, "OOM") || has_code(reply, "MISCONF");
    if (!is_scripts_own) {
        n->commands_unavailable += has_code(reply, "UNAVAILABLE") ||
                                   has_code(reply, "CLUSTERDOWN") || has_code(reply, "LOADING");
        n->commands_indeterminate += has_code(reply, "INDETERMINATE");
        n->commands_overloaded += has_code(reply, "OVERLOADED");
    }
}

static void count_error(struct engine_stats *stats, struct bytes reply)
{
    char code[ERROR_CODE_MAX] = {0};

    stats->errors_n++;
    for (size_t i = 0; i + 1 < reply.n && i + 1 < sizeof(code) && is_in_code(reply.p[i + 1]); i++) {
        code[i] = (char)reply.p[i + 1];
    }
    add_errors(stats, code, 1);
}

static void open_stats(struct engine *e)
{
    if (e->stats == NULL && (e->stats = memory_take(&e->memory, sizeof(*e->stats))) != NULL) {
        memset(e->stats, 0, sizeof(*e->stats));
    }
}

static void take_sample(struct engine *e)
{
    const struct engine_counters *n = &e->counters;
    struct sample *samples = e->stats->samples;

    if (e->now_ms - samples[1].ms >= SAMPLE_MS) {
        const struct sample now = {e->now_ms, n->commands, n->bytes_received, n->bytes_sent};

        samples[0] = e->now_ms - samples[1].ms < (uint64_t)2 * SAMPLE_MS ? samples[1] : now;
        samples[1] = now;
    }
}

/* CONFIG RESETSTAT can lower a counter. */
static double per_second(uint64_t before, uint64_t after, uint64_t ms)
{
    return after < before
               ? 0
               : 1000.0 * (double)(after - before) / (double)(ms < SAMPLE_MS ? SAMPLE_MS : ms);
}

void stats_put_rates(struct buffer *to, struct engine *e)
{
    const struct engine_counters *n = &e->counters;
    struct sample old = {0};

    if (e->stats != NULL) {
        take_sample(e);
        old = e->stats->samples[0];
    }
    buffer_format(to,
                  "instantaneous_ops_per_sec:%.0f\r\ninstantaneous_input_kbps:%.2f\r\n"
                  "instantaneous_output_kbps:%.2f\r\n",
                  per_second(old.commands, n->commands, e->now_ms - old.ms),
                  per_second(old.bytes_received, n->bytes_received, e->now_ms - old.ms) / 1024,
                  per_second(old.bytes_sent, n->bytes_sent, e->now_ms - old.ms) / 1024);
}

/* NULL: out of memory. */
static struct command_record *open_command(struct engine *e, const struct table_row *row)
{
    struct command_record **record = &e->stats->commands[row - e->table.rows];

    if (*record == NULL) {
        if ((*record = memory_take(&e->memory, sizeof(**record))) == NULL) {
            return NULL;
        }
        memset(*record, 0, sizeof(**record));
    }
    return *record;
}

/* ACL-6. Replicas cannot count this: they see a whole batch of commands as one use of its keys. */
static NOINLINE void count_keys(struct engine *e, const struct call *c)
{
    struct hot_keys *hot = e->stats->hot;

    hot_keys_take(hot, e->now_us * NS_PER_US, NULL);
    for (size_t i = 0; hot->is_on && i < c->keys.n; i++) {
        hot_keys_count(hot, call_stored_key(c, i));
    }
}

/* Returns NULL without memory. */
static struct hot_keys *open_hot_keys(struct engine *e)
{
    open_stats(e);
    if (e->stats == NULL) {
        return NULL;
    }
    if (e->stats->hot == NULL &&
        (e->stats->hot = memory_take(&e->memory, sizeof(struct hot_keys))) != NULL) {
        memset(e->stats->hot, 0, sizeof(struct hot_keys));
    }
    return e->stats->hot;
}

void stats_take_hot_keys(struct engine *e, struct hot_keys *ret)
{
    struct hot_keys *hot = open_hot_keys(e);

    if (hot == NULL) {
        *ret = (struct hot_keys){0};
        return;
    }
    /* An idle engine has not noticed yet if its last count was left unfetched. */
    hot_keys_take(hot, e->now_us * NS_PER_US, NULL);
    hot_keys_take(hot, e->now_us * NS_PER_US, ret);
}

static void add_latency(const struct command *command, struct latency *reads,
                        struct latency *writes, uint64_t us)
{
    us = greater(us, 1); /* Replicas on this machine can answer within the turn that has asked. */
    if ((command->flags & COMMAND_WRITE) != 0) {
        latency_add(writes, us);
    } else if ((command->flags & COMMAND_READ) != 0) {
        latency_add(reads, us);
    }
}

/* The clock is read once in a turn of the loop, so timing a command takes no system call. */
static void note_latency(struct engine_counters *n, const struct call *c, uint64_t us)
{
    const struct call *queued;

    if (c->multi != NULL) {
        latency_add(&n->exec, us);
        TAILQ_FOREACH (queued, &c->multi->queued, step_link) {
            add_latency(queued->command, &n->multi_read, &n->multi_write, us);
        }
    } else if (c->command != NULL && c->state != CALL_QUEUED) {
        add_latency(c->command, &n->read, &n->write, us);
    }
}

static bool is_error(struct bytes reply)
{
    return reply.n > 0 && reply.p[0] == '-';
}

/* Every figure of errors is counted here, where the reply leaves for the application. So attempts
 * that are repeated and the gateway's own work never count, and a forwarded command counts once. */
static NOINLINE void note_error(const struct call *c, struct bytes reply)
{
    struct engine *e = c->session->engine;
    struct command_record *n;

    count_failure(&e->counters, c, reply);
    count_error(e->stats, reply);
    if (c->row != NULL && (n = open_command(e, c->row)) != NULL) {
        n->total.rejected += c->is_refused;
        n->since_reset.rejected += c->is_refused;
        n->total.failed += !c->is_refused;
        n->since_reset.failed += !c->is_refused;
    }
}

/* The reply of an EXEC that has run is an array with those of its commands. */
static void note_errors_within(const struct call *exec, struct bytes reply)
{
    const uint8_t *head_end = reply.n == 0 ? NULL : memchr(reply.p, '\n', reply.n);
    const struct call *queued;

    if (head_end == NULL) {
        return;
    }
    reply = (struct bytes){head_end + 1, reply.n - (size_t)(head_end + 1 - reply.p)};
    TAILQ_FOREACH (queued, &exec->multi->queued, step_link) {
        if (is_error(reply)) {
            note_error(queued, reply);
        }
        reply = replies_skip_one(reply);
    }
}

static void note_outcome(const struct call *c)
{
    const struct bytes reply = buffer_bytes(&c->reply.buffer);

    if (c->state == CALL_QUEUED) {
        return;
    }
    if (is_error(reply)) {
        audit_note_error(c);
        if (answers_probe(c, reply)) {
            c->session->engine->counters.commands_probing++;
        } else if (!c->session->leftover.is_late) {
            note_error(c, reply);
        }
    } else if (c->multi != NULL) {
        note_errors_within(c, reply);
    }
}

void stats_note(const struct call *c)
{
    struct engine *e = c->session->engine;
    const uint64_t us = e->now_us - c->began_us;
    struct command_record *n;

    note_latency(&e->counters, c, us);
    open_stats(e);
    if (e->stats == NULL) {
        return;
    }
    note_outcome(c);
    /* A command of a MULTI was counted when it was queued. */
    if (c->row == NULL || c->is_spliced || c->is_refused || c->session->user == NULL ||
        (n = open_command(e, c->row)) == NULL) {
        return;
    }
    take_sample(e);
    latency_add(&n->total.duration, e->now_us - c->arrived_us);
    latency_add(&n->since_reset.duration, us);
    slowlog_note(c, us);
    if (e->stats->hot != NULL && e->stats->hot->is_on) {
        count_keys(e, c);
    }
    if (e->copied.monitors_n > 0) {
        monitor_note(c);
    }
}

const struct command_stats *stats_of_command(const struct engine *e, size_t row)
{
    return e->stats == NULL || e->stats->commands[row] == NULL ? NULL
                                                               : &e->stats->commands[row]->total;
}

/* Returns the number of calls since CONFIG RESETSTAT, and their histogram. */
static uint64_t calls_since_reset(const struct command_record *r,
                                  double ret[static LATENCY_BUCKETS])
{
    uint64_t calls = 0;

    for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
        const uint64_t n = r->since_reset.duration.buckets[i];

        ret[i] = (double)n;
        calls += n;
    }
    return calls;
}

static void put_calls(struct buffer *to, const char *name, const struct command_record *r)
{
    double buckets[LATENCY_BUCKETS];
    const unsigned long long calls = calls_since_reset(r, buckets);
    const unsigned long long us = r->since_reset.duration.sum_us;
    const unsigned long long rejected = r->since_reset.rejected;
    const unsigned long long failed = r->since_reset.failed;

    if (calls + rejected > 0) {
        buffer_format(to,
                      "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,"
                      "failed_calls=%llu\r\n",
                      name, calls, us, calls == 0 ? 0.0 : (double)us / (double)calls, rejected,
                      failed);
    }
}

static void put_percentiles(struct buffer *to, const char *name, const struct command_record *r)
{
    double buckets[LATENCY_BUCKETS];

    if (calls_since_reset(r, buckets) > 0) {
        buffer_format(to, "latency_percentiles_usec_%s:p50=%.3f,p99=%.3f,p99.9=%.3f\r\n", name,
                      quantile_us(buckets, 0.5), quantile_us(buckets, 0.99),
                      quantile_us(buckets, 0.999));
    }
}

static void put_each_command(struct buffer *to, const struct session *s,
                             void (*put)(struct buffer *to, const char *name,
                                         const struct command_record *r))
{
    const struct engine *e = s->engine;

    for (size_t i = 0; e->stats != NULL && session_may_see_status(s) && i < e->table.n; i++) {
        if (e->stats->commands[i] != NULL) {
            put(to, e->table.rows[i].command->name, e->stats->commands[i]);
        }
    }
}

void stats_put_commands(struct buffer *to, const struct session *s)
{
    put_each_command(to, s, put_calls);
}

void stats_put_latencies(struct buffer *to, const struct session *s)
{
    put_each_command(to, s, put_percentiles);
}

void stats_put_errors(struct buffer *to, const struct session *s)
{
    const struct engine_stats *stats = s->engine->stats;

    for (size_t i = 0; stats != NULL && session_may_see_status(s) && i < ERRORS_MAX; i++) {
        if (stats->errors[i].n > 0) {
            buffer_format(to, "errorstat_%s:count=%llu\r\n", stats->errors[i].code,
                          (unsigned long long)stats->errors[i].n);
        }
    }
}

uint64_t stats_errors(const struct engine *e)
{
    return e->stats == NULL ? 0 : e->stats->errors_n;
}

void stats_reset(struct engine *e)
{
    e->counters.fields_expired = 0;
    if (e->stats == NULL) {
        return;
    }
    e->stats->errors_n = 0;
    memset(e->stats->errors, 0, sizeof(e->stats->errors));
    memset(e->stats->samples, 0, sizeof(e->stats->samples));
    for (size_t i = 0; i < COMMANDS_MAX; i++) {
        if (e->stats->commands[i] != NULL) {
            e->stats->commands[i]->since_reset = (struct command_stats){0};
        }
    }
}

static void take_calls(struct command_stats *to, struct command_stats *from)
{
    latency_take(&to->duration, &from->duration);
    to->rejected += from->rejected;
    to->failed += from->failed;
    from->rejected = from->failed = 0;
}

static void gather(struct engine *e, struct engine *extra)
{
    struct engine_stats *from = extra->stats;

    audit_gather(e, extra);
    open_stats(e);
    if (from == NULL || e->stats == NULL) {
        return;
    }
    for (size_t i = 0; i < e->table.n; i++) {
        struct command_record *to =
            from->commands[i] == NULL ? NULL : open_command(e, &e->table.rows[i]);

        if (to != NULL) {
            take_calls(&to->total, &from->commands[i]->total);
            take_calls(&to->since_reset, &from->commands[i]->since_reset);
        }
    }
    for (size_t i = 0; i < ERRORS_MAX && from->errors[i].n > 0; i++) {
        add_errors(e->stats, from->errors[i].code, from->errors[i].n);
    }
    e->stats->errors_n += from->errors_n;
    from->errors_n = 0;
    memset(from->errors, 0, sizeof(from->errors));
    take_sample(e);
}

/* An engine that has just been added begins to count too. */
static void share(struct engine *e, struct engine *extra)
{
    struct hot_keys *hot;

    if (e->stats == NULL || e->stats->hot == NULL || !e->stats->hot->is_on) {
        return;
    }
    hot = open_hot_keys(extra);
    if (hot != NULL) {
        hot->is_on = true;
        hot->since_ns = e->stats->hot->since_ns;
    }
}

static void end_engine(struct engine *e)
{
    for (size_t i = 0; e->stats != NULL && i < COMMANDS_MAX; i++) {
        memory_give(&e->memory, e->stats->commands[i], sizeof(struct command_record));
    }
    if (e->stats != NULL) {
        memory_give(&e->memory, e->stats->hot, sizeof(struct hot_keys));
    }
    memory_give(&e->memory, e->stats, sizeof(*e->stats));
}

const struct family stats_family = {
    .group = "server", .end_engine = end_engine, .gather = gather, .share = share};
