// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/log_writer.h"

#include "common/arithmetic.h"
#include "gateway/commands/server/access_log.h"
#include "gateway/engine/dates.h"
#include "gateway/server/directory.h"
#include "gateway/server/report.h"
#include "os/log.h"
#include "trusted/crypto/entropy.h"

#include <stdlib.h>

enum {
    BLOCK_BYTES_MAX = 256 << 10,
    BLOCK_SHARE = 8, /* A block takes at most this part of the log. */
    FLUSH_MS = 100,
    RETRY_MS = 200,
    /* LOG-6: beyond either of these, recorded commands wait for the log. */
    LAG_MS_MAX = 2000,
    LAG_BYTES_MAX = 4 << 20,
    WAKE_MS = 500,
    FINISH_MS = 3000,
    TRIM_KEYS = 128,
};

/* A scan of a range of positions. */
struct log_scan {
    struct scan scan; /* first, so that the scan leads back here */
    struct log_writer *writer;
    uint8_t start[LOG_KEY_LEN], end[LOG_KEY_LEN];
    uint64_t found[TRIM_KEYS];
    size_t found_n;
};

/* A request for the block at one position. */
struct log_request {
    struct ask ask; /* first, likewise */
    struct log_writer *writer;
    uint64_t position;
    uint8_t key[LOG_KEY_LEN];
};

struct log_writer {
    struct gateway *gateway;
    struct access_log log;
    struct account *account; /* NULL: none is open */
    json_t *name;            /* It is kept, because a gateway that stops has no port any more. */
    uint64_t log_bytes, run, serial;
    uint64_t finish_by_ms; /* 0: the gateway still serves */
    uint64_t woken_ms;
    bool is_unannounced; /* No block shows yet that it records, so a crash would leave no gap. */

    /* Appending: find the last block, read its length, and create the block behind it. */
    bool is_appending;
    bool is_put_in_doubt;    /* The block may be at the position of `request`. */
    enum avo_status failure; /* of the last attempt */
    uint64_t retry_ms, written_ms;
    struct log_scan last;
    struct log_request request;
    uint8_t block[LOG_HEAD_MAX + BLOCK_BYTES_MAX];
    size_t block_len;           /* 0: none is made */
    size_t events_len;          /* They stay in the queue until the block is written. */
    uint64_t own_position, end; /* of the last block written; `end` is 0 if that is not known */

    /* Trimming: list the blocks from `trimmed` up to `trim_to`, and delete them. */
    size_t trims_n; /* the scan, or the deletes, that are under way */
    bool has_trim_failed;
    uint64_t trimmed, trim_to, trim_next;
    struct log_scan oldest;
    struct log_request deletes[TRIM_KEYS];
};

static struct engine *engine_of(const struct log_writer *w)
{
    return &w->gateway->engine;
}

/* ---- requests ---- */

static void on_found(struct scan *scan, const struct scan_entry *entry)
{
    struct log_scan *s = (struct log_scan *)scan;

    if (s->found_n < TRIM_KEYS && log_key_position(entry->key, &s->found[s->found_n])) {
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
    scan_start(&s->scan, engine_of(w), &w->account->driver.user);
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
    STAILQ_INSERT_TAIL(&w->account->driver.user.asks, &r->ask, link);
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
    if (s->found_n == TRIM_KEYS) {
        w->trim_next = s->found[TRIM_KEYS - 1] + 1;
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
    w->oldest.scan = (struct scan){.options.limit = TRIM_KEYS, .done = on_oldest_listed};
    start_scan(w, &w->oldest, w->trimmed, w->trim_to);
}

/* ---- appending ---- */

static bool is_store_full(const struct log_writer *w)
{
    return w->failure == AVO_HOST_MEMORY || w->failure == AVO_ENCLAVE_MEMORY;
}

static void fail_append(struct log_writer *w, enum avo_status status)
{
    if (w->failure != status) {
        node_log("warning", "cannot write the access log: %s; trying again",
                 avo_status_text(status));
    }
    w->failure = status;
    w->retry_ms = engine_of(w)->now_ms + RETRY_MS;
    w->is_appending = false;
    w->end = 0;
}

static void end_append(struct log_writer *w)
{
    if (w->failure != AVO_OK) {
        node_log("info", "the access log is written again");
    }
    w->failure = AVO_OK;
    w->is_appending = false;
    w->written_ms = engine_of(w)->now_ms;
    w->own_position = w->request.position;
    w->end = log_position_after(w->own_position, w->block_len);
    w->serial++;
    w->is_unannounced = false;
    if (w->events_len > 0) {
        buffer_drop(&w->log.queue, w->events_len);
    }
    w->block_len = 0;
    access_log_add_dropped(&w->log);

    w->trim_to = w->end > w->log_bytes ? w->end - w->log_bytes : 0;
    w->has_trim_failed = false;
    if (w->trimmed >
        lesser(w->trim_to, w->own_position)) { /* The log has grown, or lost its end. */
        w->trimmed = 0;
    }
}

static void make_block(struct log_writer *w)
{
    const struct user *u = &w->account->driver.user;
    const struct engine *e = engine_of(w);
    const size_t most = lesser(lesser(BLOCK_BYTES_MAX, w->log_bytes / BLOCK_SHARE), u->value_max);
    const struct bytes events = log_events_within(buffer_bytes(&w->log.queue), most - LOG_HEAD_MAX);
    const char *name = json_string_value(w->name);
    const struct log_block head = {.run = w->run,
                                   .serial = w->serial,
                                   .unix_ms = (uint64_t)dates_cluster_ms(e, u),
                                   .clock_ms = (uint32_t)e->now_ms,
                                   .may_overlap = w->gateway->options.reuses_port,
                                   .gateway = word_of(name == NULL ? "" : name)};

    w->block_len = log_block_encode_head(&head, w->block);
    bytes_copy(w->block + w->block_len, events);
    w->block_len += events.n;
    w->events_len = events.n;
}

static void put_block(struct log_writer *w, uint64_t position);

static void find_end(struct log_writer *w);

static void on_put(struct ask *a, const struct avo_result *result)
{
    struct log_writer *w = ((struct log_request *)a)->writer;
    const bool is_taken = result->status == AVO_MISMATCH;

    if (result->status == AVO_OK ||
        (is_taken && bytes_equal(result_value(result), (struct bytes){w->block, w->block_len}))) {
        w->is_put_in_doubt = false;
        end_append(w);
    } else if (is_taken) { /* Another gateway was faster. */
        w->is_put_in_doubt = false;
        w->block_len = 0;
        find_end(w);
    } else {
        w->is_put_in_doubt |= result->status == AVO_INDETERMINATE;
        w->block_len = w->is_put_in_doubt ? w->block_len : 0;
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
    if (w->name == NULL) {
        w->name = report_name(w->gateway);
    }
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

static uint64_t append_due_ms(const struct log_writer *w)
{
    const struct engine *e = engine_of(w);
    const size_t queued = buffer_length(&w->log.queue);

    if (w->is_appending || (queued == 0 && e->access_log == NULL)) {
        return UINT64_MAX;
    }
    if (w->retry_ms > e->now_ms) {
        return w->retry_ms;
    }
    if (queued == 0) {
        return w->written_ms + LOG_HEARTBEAT_MS;
    }
    if (queued >= BLOCK_BYTES_MAX / 2 || e->access_log == NULL || w->is_unannounced) {
        return e->now_ms;
    }
    return e->now_ms + FLUSH_MS - lesser(lag_ms(w), FLUSH_MS);
}

uint64_t log_writer_due_ms(const struct log_writer *w)
{
    return append_due_ms(w);
}

/* LOG-6. A full store must still serve the reads and deletes that make room. */
static void note_lag(struct log_writer *w)
{
    struct engine *e = engine_of(w);
    const size_t queued = buffer_length(&w->log.queue);
    const bool was_behind = e->log_behind_ms != 0;
    const bool is_behind =
        e->access_log != NULL && !is_store_full(w) &&
        (w->is_unannounced || queued > lesser(LAG_BYTES_MAX, w->log.queue_max / 2) ||
         lag_ms(w) > LAG_MS_MAX);
    struct session *s;

    e->counters.access_log_queued_bytes = queued;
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

/* Returns false if there is no account for a new request. */
static bool open_account(struct log_writer *w)
{
    if (w->account != NULL && w->account->is_retired && !w->is_appending && w->trims_n == 0) {
        w->account->driver.user.references--;
        w->account = NULL;
    }
    if (w->account == NULL && (w->account = directory_open_log_account(w->gateway)) != NULL) {
        w->account->driver.user.references++;
    }
    return w->account != NULL && !w->account->is_retired;
}

void log_writer_serve(struct log_writer *w)
{
    const uint64_t now_ms = engine_of(w)->now_ms;

    if (append_due_ms(w) <= now_ms) {
        if (open_account(w)) {
            start_append(w);
        } else {
            w->retry_ms = now_ms + RETRY_MS;
        }
    }
    if (is_trim_due(w) && w->account != NULL && !w->account->is_retired) {
        start_trim(w);
    }
    note_lag(w);
}

/* ---- turning the log on and off ---- */

static bool is_user(void *server, struct bytes name)
{
    return account_by_name(server, name) != NULL || directory_knows(server, name);
}

static void set_recording(struct log_writer *w, bool is_on)
{
    struct engine *e = engine_of(w);

    if (is_on != (e->access_log != NULL)) {
        access_log_add(&w->log, e,
                       &(struct log_event){.type = is_on ? LOG_START : LOG_STOP,
                                           .clock_ms = (uint32_t)e->now_ms});
        e->access_log = is_on ? &w->log : NULL;
        w->is_unannounced = is_on;
        note_lag(w);
    }
}

static struct log_writer *new_writer(struct gateway *g)
{
    struct log_writer *w = calloc(1, sizeof(*w));

    if (w != NULL) {
        w->gateway = g;
        w->log.is_user = is_user;
        w->log.server = g;
        access_log_init(&w->log, &g->engine);
        entropy_fill(&w->run, sizeof(w->run));
    }
    return w;
}

bool log_writer_configure(struct gateway *g, const struct access_log_settings *settings)
{
    struct log_writer *w = g->log_writer;

    if (w == NULL && settings->bytes == 0) {
        return true;
    }
    if (w == NULL && (w = g->log_writer = new_writer(g)) == NULL) {
        return false;
    }
    if (settings->bytes != 0) {
        w->log_bytes = settings->bytes;
        w->log.keys = settings->keys;
    }
    set_recording(w, settings->bytes != 0 && w->finish_by_ms == 0);
    /* The users of a gateway's own file are served before it has heard from the CAS. */
    if (g->directory_changes == 0) {
        w->log.dropped = (uint32_t)lesser(g->engine.counters.commands, UINT32_MAX);
        w->log.dropped_clock_ms = (uint32_t)g->engine.began_ms;
        access_log_add_dropped(&w->log);
    }
    return true;
}

bool log_writer_finish(struct log_writer *w)
{
    if (w == NULL) {
        return true;
    }
    if (w->finish_by_ms == 0) {
        w->finish_by_ms = engine_of(w)->now_ms + FINISH_MS;
        set_recording(w, false);
    }
    if (buffer_length(&w->log.queue) > 0 && engine_of(w)->now_ms >= w->finish_by_ms) {
        node_log("warning", "stopping with events that could not be written to the access log");
        return true;
    }
    return buffer_length(&w->log.queue) == 0;
}

void log_writer_free(struct log_writer *w)
{
    if (w != NULL) {
        engine_of(w)->access_log = NULL;
        buffer_clear(&w->log.queue);
        json_decref(w->name);
        free(w);
    }
}
