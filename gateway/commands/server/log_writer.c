// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/server/log_writer.h"

#include "common/arithmetic.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/group.h"

enum {
    BLOCK_SHARE = 8, /* A block takes at most this part of the log. */
    FLUSH_MS = 100,
    RETRY_MS = 200,
    LAG_BYTES_MAX = 4 << 20, /* LOG-6: beyond this, recorded commands wait for the log. */
    WAKE_MS = 500,
    FINISH_MS = 3000,
};

static struct engine *engine_of(const struct log_writer *w)
{
    return w->log.engine;
}

/* ---- requests ---- */

static void on_found(struct scan *scan, const struct scan_entry *entry)
{
    struct log_scan *s = (struct log_scan *)scan;

    if (s->found_n < LOG_TRIM_KEYS && log_key_position(entry->key, &s->found[s->found_n])) {
        s->found_n++;
    }
}

/* The caller has set the limit, the flags and `done`. */
static void start_scan(struct log_writer *w, struct log_scan *s, uint64_t from, uint64_t to)
{
    s->writer = w;
    s->found_n = 0;
    s->scan.is_of_command = true;
    s->scan.found = on_found;
    s->scan.options.start = log_key(from, s->start).p;
    s->scan.options.end = log_key(to, s->end).p;
    s->scan.options.start_len = s->scan.options.end_len = LOG_KEY_LEN;
    scan_start(&s->scan, engine_of(w), w->user);
}

/* The caller has set the operation and `done`. */
static void send_request(struct log_writer *w, struct log_request *r, uint64_t position)
{
    r->writer = w;
    r->position = position;
    r->ask.kind = ASK_REQUEST;
    r->ask.since_ms = engine_of(w)->now_ms;
    r->ask.request.key = log_key(position, r->key).p;
    r->ask.request.key_len = LOG_KEY_LEN;
    STAILQ_INSERT_TAIL(&w->user->asks, &r->ask, link);
}

/* ---- trimming ---- */

static void end_trim_step(struct log_writer *w, bool is_good)
{
    w->has_trim_failed |= !is_good;
    if (--w->trims_n == 0 && !w->has_trim_failed) {
        w->trimmed = lesser(w->trim_next, w->trim_to);
    }
}

static void on_deleted(struct ask *a, const struct avo_result *result)
{
    end_trim_step(((struct log_request *)a)->writer, result->status == AVO_OK);
}

static void on_oldest_listed(struct scan *scan, enum avo_status status)
{
    const struct log_scan *s = (struct log_scan *)scan;
    struct log_writer *w = s->writer;

    for (size_t i = 0; i < s->found_n; i++) {
        w->deletes[i].ask = (struct ask){.request.op = AVO_DELETE, .done = on_deleted};
        send_request(w, &w->deletes[i], s->found[i]);
        w->trims_n++;
    }
    if (s->found_n == LOG_TRIM_KEYS) {
        w->trim_next = s->found[LOG_TRIM_KEYS - 1] + 1;
    }
    end_trim_step(w, status == AVO_NOT_FOUND);
}

static bool is_trim_due(const struct log_writer *w)
{
    return w->trims_n == 0 && w->trimmed < w->trim_to && !w->has_trim_failed;
}

static void start_trim(struct log_writer *w)
{
    w->trims_n = 1;
    w->trim_next = w->trim_to;
    w->oldest.scan = (struct scan){.options.limit = LOG_TRIM_KEYS, .done = on_oldest_listed};
    start_scan(w, &w->oldest, w->trimmed, w->trim_to);
}

/* Has the blocks deleted that a log with this end has no room for. The last block stays in any
 * case, because it tells where the log ends. */
static void plan_trim(struct log_writer *w, uint64_t last_position, uint64_t end)
{
    w->trim_to = lesser(end - lesser(w->log.settings.bytes, end), last_position);
    w->has_trim_failed = false;
    if (w->trimmed > w->trim_to) { /* The log has grown, or lost its end. */
        w->trimmed = 0;
    }
}

/* ---- appending ---- */

/* For how long the next heartbeat has been due. */
static uint64_t heartbeat_lag_ms(const struct log_writer *w)
{
    const uint64_t now_ms = engine_of(w)->now_ms;

    return now_ms - lesser(w->written_block_ms + LOG_HEARTBEAT_MS, now_ms);
}

/*
 * LOG-6: a full store must still serve the reads and deletes that make room. A reader takes a
 * gateway's silence for a gap that lasts until another gateway writes. So commands may go on while
 * the log does not advance, provided that it still has a block of this process.
 */
static void note_full_store(struct log_writer *w, uint64_t position)
{
    if (w->full_position == UINT64_MAX && heartbeat_lag_ms(w) <= LOG_LAG_MS) {
        w->full_position = position;
    }
    if (position == w->full_position && position - w->own_position <= w->log.settings.bytes / 2) {
        w->serves_full_until_ms = w->attempt_ms + LOG_LAG_MS;
    }
    if (w->last.found_n > 0) { /* The gateway that wrote last may have ended before it trimmed. */
        plan_trim(w, w->last.found[0], position);
    }
}

static void drop_block(struct log_writer *w)
{
    w->is_put_in_doubt = false;
    w->block_len = w->log.writing_len = 0;
}

static void fail_append(struct log_writer *w, enum avo_status status)
{
    w->failure = status;
    w->retry_ms = engine_of(w)->now_ms + RETRY_MS;
    w->is_appending = false;
    w->end = 0;
}

static void end_append(struct log_writer *w)
{
    w->failure = AVO_OK;
    w->is_appending = false;
    w->written_block_ms = w->block_ms;
    w->own_position = w->request.position;
    w->end = log_position_after(w->own_position, w->block_len);
    w->serial++;
    w->full_position = UINT64_MAX;
    w->serves_full_until_ms = 0;
    w->start_end_len -= lesser(w->log.writing_len, w->start_end_len);
    if (planted(engine_of(w)->plants, GATEWAY_PLANT_LOG_ANY_BLOCK_ANNOUNCES)) {
        w->start_end_len = 0;
    }
    if (w->log.writing_len > 0) {
        buffer_drop(&w->log.queue, w->log.writing_len);
    }
    drop_block(w);
    access_log_add_dropped(&w->log);
    plan_trim(w, w->own_position, w->end);
}

static void make_block(struct log_writer *w)
{
    const struct user *u = w->user;
    const struct engine *e = engine_of(w);
    const size_t most =
        lesser(lesser(LOG_BLOCK_BYTES_MAX, w->log.settings.bytes / BLOCK_SHARE), u->value_max);
    const struct bytes events = log_events_within(buffer_bytes(&w->log.queue), most - LOG_HEAD_MAX);
    const struct log_block head = {.run = w->run,
                                   .serial = w->serial,
                                   .unix_ms = (uint64_t)dates_cluster_ms(e, u),
                                   .clock_ms = (uint32_t)e->now_ms,
                                   .may_overlap = w->may_overlap,
                                   .gateway = w->name};

    w->block_len = log_block_encode_head(&head, w->block);
    bytes_copy(w->block + w->block_len, events);
    w->block_len += events.n;
    w->log.writing_len = events.n;
    w->block_ms = e->now_ms;
}

static void put_block(struct log_writer *w, uint64_t position);

static void find_end(struct log_writer *w);

static void on_put(struct ask *a, const struct avo_result *result)
{
    struct log_writer *w = ((struct log_request *)a)->writer;
    const bool is_taken = result->status == AVO_MISMATCH;

    if (result->status == AVO_OK ||
        (is_taken && bytes_equal(result_value(result), (struct bytes){w->block, w->block_len}))) {
        end_append(w);
    } else if (is_taken) { /* Another gateway was faster. */
        drop_block(w);
        find_end(w);
    } else {
        w->is_put_in_doubt |= result->status == AVO_INDETERMINATE;
        if (!w->is_put_in_doubt) {
            drop_block(w);
        }
        if (!w->is_put_in_doubt &&
            (result->status == AVO_HOST_MEMORY || result->status == AVO_ENCLAVE_MEMORY)) {
            note_full_store(w, w->request.position);
        }
        fail_append(w, result->status);
    }
}

static void put_block(struct log_writer *w, uint64_t position)
{
    if (w->block_len == 0) {
        make_block(w);
    }
    w->request.ask = (struct ask){.request = {.op = AVO_PUT,
                                              .when = AVO_IF_ABSENT,
                                              .value = w->block,
                                              .value_len = w->block_len},
                                  .done = on_put};
    send_request(w, &w->request, position);
}

static void on_last_read(struct ask *a, const struct avo_result *result)
{
    const struct log_request *r = (struct log_request *)a;

    if (result->status == AVO_OK) {
        put_block(r->writer, log_position_after(r->position, result->value_len));
    } else {
        fail_append(r->writer, result->status);
    }
}

static void on_last_found(struct scan *scan, enum avo_status status)
{
    const struct log_scan *s = (struct log_scan *)scan;
    struct log_writer *w = s->writer;

    if (status != AVO_NOT_FOUND) {
        fail_append(w, status);
    } else if (s->found_n == 0) {
        put_block(w, 0);
    } else if (w->end != 0 && s->found[0] == w->own_position) {
        put_block(w, w->end);
    } else {
        w->request.ask = (struct ask){.request.op = AVO_GET, .done = on_last_read};
        send_request(w, &w->request, s->found[0]);
    }
}

/* A position that is merely remembered could have been trimmed, and would then seem free. */
static void find_end(struct log_writer *w)
{
    w->last.scan =
        (struct scan){.options = {.limit = 1, .flags = AVO_SCAN_REVERSE}, .done = on_last_found};
    start_scan(w, &w->last, 0, UINT64_MAX);
}

static void start_append(struct log_writer *w)
{
    w->is_appending = true;
    w->attempt_ms = engine_of(w)->now_ms;
    access_log_add_summaries(&w->log);
    if (w->is_put_in_doubt) { /* At another position it could be stored twice. */
        put_block(w, w->request.position);
    } else {
        find_end(w);
    }
}

/* ---- when to write ---- */

/* For how long the oldest event has waited. */
static uint64_t lag_ms(const struct log_writer *w)
{
    struct bytes queue = buffer_bytes(&w->log.queue);
    struct log_event v;

    return log_event_next(&queue, &v) ? (uint32_t)((uint32_t)engine_of(w)->now_ms - v.clock_ms) : 0;
}

/* Whether the log would not show that this process records, so that a crash would leave no gap. */
static bool is_unannounced(const struct log_writer *w)
{
    return engine_of(w)->copied.access_log != NULL && (!w->is_started || w->start_end_len > 0);
}

uint64_t log_writer_due_ms(const struct log_writer *w)
{
    const struct engine *e = engine_of(w);
    const size_t queued = buffer_length(&w->log.queue);

    if (w->is_appending || (queued == 0 && e->copied.access_log == NULL)) {
        return UINT64_MAX;
    }
    if (w->retry_ms > e->now_ms) {
        return w->retry_ms;
    }
    if (queued == 0) {
        return w->written_block_ms + LOG_HEARTBEAT_MS;
    }
    if (queued >= LOG_BLOCK_BYTES_MAX / 2 || e->copied.access_log == NULL || is_unannounced(w)) {
        return e->now_ms;
    }
    return e->now_ms + FLUSH_MS - lesser(lag_ms(w), FLUSH_MS);
}

/* For how long an event or a heartbeat has waited. */
static uint64_t delay_ms(const struct log_writer *w)
{
    const bool owes_heartbeats = engine_of(w)->copied.access_log != NULL && !is_unannounced(w) &&
                                 !planted(engine_of(w)->plants, GATEWAY_PLANT_LOG_SERVES_SILENT);

    return greater(lag_ms(w), owes_heartbeats ? heartbeat_lag_ms(w) : 0);
}

static size_t lag_bytes_max(const struct log_writer *w)
{
    return lesser(LAG_BYTES_MAX, w->log.queue_max / 2);
}

/* LOG-6 */
static bool must_commands_wait(const struct log_writer *w)
{
    const struct engine *e = engine_of(w);

    if (e->copied.access_log == NULL) {
        return false;
    }
    if (is_unannounced(w)) {
        return !planted(engine_of(w)->plants, GATEWAY_PLANT_LOG_SERVES_UNKNOWN);
    }
    return e->now_ms >= w->serves_full_until_ms &&
           (buffer_length(&w->log.queue) > lag_bytes_max(w) || delay_ms(w) > LOG_LAG_MS);
}

static void note_lag(struct log_writer *w)
{
    struct engine *e = engine_of(w);
    const bool was_behind = e->log_behind_ms != 0;
    const bool is_behind = must_commands_wait(w);
    struct session *s;

    if (is_behind != was_behind) {
        e->log_behind_ms = is_behind ? e->now_ms : 0;
    }
    if (was_behind && (!is_behind || e->now_ms - w->woken_ms >= WAKE_MS)) {
        w->woken_ms = e->now_ms;
        LIST_FOREACH (s, &e->sessions, link) {
            if (session_has_backlog(s)) {
                session_wake(s);
            }
        }
    }
}

/* LOG-6. The other engines get only what is left of both limits, so they stop in time even if this
 * one stands still. It has taken their notices in this turn. */
static void allow_other_engines(const struct log_writer *w)
{
    const struct engine *e = engine_of(w);
    const bool is_open = e->copied.access_log != NULL && !is_unannounced(w);
    const size_t most = lag_bytes_max(w);

    group_allow_recording(e, LOG_LAG_MS - lesser(delay_ms(w), LOG_LAG_MS),
                          is_open ? most - lesser(buffer_length(&w->log.queue), most) : 0);
}

/* Tells the log whether this process records. Without memory, the next turn tries again. */
static void announce(struct log_writer *w)
{
    const bool is_on = engine_of(w)->copied.access_log != NULL;

    if (is_on != w->is_started && access_log_add_marker(&w->log, is_on ? LOG_START : LOG_STOP)) {
        w->is_started = is_on;
        w->start_end_len = is_on ? buffer_length(&w->log.queue) : 0;
    }
}

void log_writer_begin_turn(struct log_writer *w)
{
    if (engine_of(w)->log_behind_ms == 0) {
        note_lag(w);
    }
}

void log_writer_serve(struct log_writer *w, struct user *u)
{
    struct engine *e = engine_of(w);

    CHECK(u == NULL || u == w->user || log_writer_is_idle(w));
    announce(w);
    if (u != NULL) {
        w->user = u;
    }
    if (log_writer_due_ms(w) <= e->now_ms) {
        if (u != NULL) {
            start_append(w);
        } else {
            w->retry_ms = e->now_ms + RETRY_MS;
        }
    }
    if (is_trim_due(w) && u != NULL) {
        start_trim(w);
    }
    note_lag(w);
    allow_other_engines(w);
    e->counters.access_log_queued_bytes = buffer_length(&w->log.queue);
    e->counters.access_log_delay_ms = delay_ms(w);
}

/* ---- turning the log on and off ---- */

/* The former settings apply to what the other engines have done so far. */
void log_writer_configure(struct log_writer *w, const struct access_log_settings *settings)
{
    struct engine *e = engine_of(w);

    group_pause(e);
    (void)group_take_notices(e);
    if (settings->bytes != 0) {
        w->log.settings = *settings;
    }
    e->copied.access_log = settings->bytes != 0 && w->finish_by_ms == 0 ? &w->log : NULL;
    announce(w);
    note_lag(w);
    allow_other_engines(w);
}

void log_writer_init(struct log_writer *w, struct engine *e, uint64_t run)
{
    access_log_init(&w->log, e);
    w->run = run;
    w->full_position = UINT64_MAX;
}

enum log_finish log_writer_finish(struct log_writer *w)
{
    if (w->finish_by_ms == 0) {
        w->finish_by_ms = engine_of(w)->now_ms + FINISH_MS;
        log_writer_configure(w, &(struct access_log_settings){0});
    }
    if (buffer_length(&w->log.queue) == 0 && !w->is_started) {
        return LOG_FINISHED;
    }
    return engine_of(w)->now_ms < w->finish_by_ms ? LOG_FINISHING : LOG_GIVEN_UP;
}

void log_writer_fini(struct log_writer *w)
{
    engine_of(w)->copied.access_log = NULL;
    buffer_clear(&w->log.queue);
}
