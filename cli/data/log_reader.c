// SPDX-License-Identifier: Apache-2.0
#include "cli/data/log_reader.h"

#include "common/arithmetic.h"
#include "common/decimal.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- cursors ---- */

const char *log_cursor_format(const struct log_cursor *c, char to[static LOG_CURSOR_TEXT])
{
    if (c->is_set) {
        (void)snprintf(to, LOG_CURSOR_TEXT, "%" PRIu64 "-%" PRIu32 "-%" PRIu32, c->position,
                       c->events_n, c->check);
    } else {
        (void)snprintf(to, LOG_CURSOR_TEXT, "start");
    }
    return to;
}

bool log_cursor_parse(const char *text, struct log_cursor *ret)
{
    static const uint64_t most[] = {INT64_MAX, UINT32_MAX, UINT32_MAX};
    uint64_t parts[3] = {0};

    *ret = (struct log_cursor){0};
    if (strcmp(text, "start") == 0) {
        return true;
    }
    for (size_t i = 0; i < 3; i++) {
        text = decimal_prefix(text, most[i], &parts[i]);
        if (text == NULL || *text++ != (i < 2 ? '-' : '\0')) {
            return false;
        }
    }
    *ret = (struct log_cursor){true, parts[0], (uint32_t)parts[1], (uint32_t)parts[2]};
    return true;
}

/* The start of a block has its run and its serial number. This is FNV-1a. */
static uint32_t check_of(struct bytes value)
{
    enum { CHECKED_LEN = 26 };
    uint32_t hash = 2166136261;

    for (size_t i = 0; i < value.n && i < CHECKED_LEN; i++) {
        hash = (hash ^ value.p[i]) * 16777619;
    }
    return hash;
}

bool log_cursor_names(const struct log_cursor *c, uint64_t position, struct bytes value)
{
    return c->position == position && c->check == check_of(value);
}

/* ---- gaps ---- */

bool log_record_is_gap(const struct log_record *r)
{
    return r->kind == RECORD_EVENT ? r->event.type == LOG_DROPPED : r->kind != RECORD_RESUMED;
}

bool log_record_reaches(const struct log_record *r, uint64_t unix_ms)
{
    if (log_record_is_gap(r)) {
        return r->until_unix_ms == 0 || r->until_unix_ms >= unix_ms;
    }
    return r->unix_ms == 0 || r->unix_ms >= unix_ms;
}

static void release_gap(struct log_reader *r)
{
    if (r->has_gap) {
        r->gap.cursor = r->cursor;
        r->emit(r->context, &r->gap);
    }
    r->has_gap = false;
}

/* Only the last gap before a block may get that block's cursor. */
static void note_gap(struct log_reader *r, enum log_record_kind kind, uint64_t unix_ms,
                     struct bytes gateway)
{
    release_gap(r);
    r->gap = (struct log_record){.kind = kind, .unix_ms = unix_ms, .gateway = gateway};
    r->has_gap = !r->resume.is_set;
}

static struct bytes name_of(const struct log_run *run)
{
    return (struct bytes){run->name, run->name_len};
}

static void set_period(struct log_record *gap, uint64_t from_unix_ms, uint64_t until_unix_ms)
{
    gap->from_unix_ms = from_unix_ms;
    gap->until_unix_ms = until_unix_ms == 0 ? 0 : greater(from_unix_ms, until_unix_ms);
}

static void note_silence(struct log_reader *r, struct log_run *run, uint64_t until_unix_ms)
{
    if (run->is_recording && !run->is_silent) {
        run->is_silent = true;
        note_gap(r, RECORD_SILENT, run->complete_unix_ms, name_of(run));
        set_period(&r->gap, run->complete_unix_ms, until_unix_ms);
    }
}

/*
 * LOG-6: a gateway that has no block left may have served for LOG_PAUSE_MS after its last. If the
 * store was full by then, it has gone on until the next block of any gateway. The gap allows a
 * second such pause for that block.
 */
static void note_overwritten(struct log_reader *r, uint64_t unix_ms)
{
    note_gap(r, RECORD_OVERWRITTEN, unix_ms, (struct bytes){0});
    set_period(&r->gap, 0, unix_ms == 0 ? 0 : unix_ms + 2 * (uint64_t)LOG_PAUSE_MS + LOG_LAG_MS);
    r->unknown_runs_unix_ms = r->has_gap && unix_ms != 0 ? unix_ms + LOG_PAUSE_MS : 0;
}

/* That block may come even later. */
static void extend_overwritten(struct log_reader *r, uint64_t unix_ms)
{
    const uint64_t due_unix_ms = r->unknown_runs_unix_ms;

    if (due_unix_ms == 0 || unix_ms <= due_unix_ms) {
        return;
    }
    r->unknown_runs_unix_ms = 0;
    if (unix_ms > due_unix_ms + LOG_PAUSE_MS) {
        note_gap(r, RECORD_OVERWRITTEN, unix_ms, (struct bytes){0});
        set_period(&r->gap, 0, unix_ms + LOG_LAG_MS);
    }
}

static bool is_overdue(const struct log_run *run, uint64_t unix_ms)
{
    return unix_ms > run->unix_ms && unix_ms - run->unix_ms > LOG_SILENCE_MS;
}

/* The run that was heard longest ago makes room for a new one. */
static struct log_run *add_run(struct log_reader *r)
{
    struct log_run *oldest = r->runs;

    if (r->runs_n < LOG_RUNS_MAX) {
        return &r->runs[r->runs_n++];
    }
    for (struct log_run *run = r->runs; run < r->runs + r->runs_n; run++) {
        oldest = run->unix_ms < oldest->unix_ms ? run : oldest;
    }
    note_silence(r, oldest, 0);
    release_gap(r); /* It borrows the name. */
    r->has_all_runs = false;
    return oldest;
}

/* Reports what this block shows about its own gateway and the others. Returns its run. */
static struct log_run *follow_runs(struct log_reader *r, const struct log_block *b)
{
    struct log_run *own = NULL;

    for (struct log_run *run = r->runs; run < r->runs + r->runs_n; run++) {
        if (run->id == b->run) {
            own = run;
        } else if (b->serial == 0 && !b->may_overlap && bytes_equal(name_of(run), b->gateway)) {
            note_silence(r, run, b->unix_ms);
        } else if (is_overdue(run, b->unix_ms)) {
            /* LOG-6: it may have served on while a full store took nobody's blocks. */
            note_silence(r, run, b->unix_ms + LOG_LAG_MS);
        }
    }
    if (own != NULL ? b->serial != own->serial + 1 : r->has_all_runs && b->serial != 0) {
        note_gap(r, RECORD_LOST, b->unix_ms, b->gateway);
        set_period(&r->gap, own == NULL ? 0 : own->complete_unix_ms, b->unix_ms);
    } else if (own != NULL && own->is_silent) {
        note_gap(r, RECORD_RESUMED, b->unix_ms, b->gateway);
    }
    if (own == NULL) {
        own = add_run(r);
        *own =
            (struct log_run){.id = b->run, .is_recording = true, .name_len = (uint8_t)b->gateway.n};
        bytes_copy(own->name, b->gateway);
    }
    own->serial = b->serial;
    own->unix_ms = own->complete_unix_ms = b->unix_ms;
    own->is_silent = false;
    return own;
}

/* ---- blocks ---- */

/* A summary or a count of dropped events is queued after the last of those events. */
static void date_event(struct log_record *record, const struct log_block *b)
{
    struct log_summary summary;

    record->unix_ms = log_event_unix_ms(b, &record->event);
    if (record->event.type == LOG_DROPPED) {
        set_period(record, record->unix_ms, b->unix_ms);
    } else if (log_summary_decode(&record->event, &summary)) {
        const struct log_event first = {.clock_ms = summary.first_clock_ms};

        set_period(record, log_event_unix_ms(b, &first), record->unix_ms);
    } else {
        set_period(record, 0, 0);
    }
}

static void emit_events(struct log_reader *r, const struct log_block *b, struct log_run *run)
{
    struct log_record record = {.kind = RECORD_EVENT, .gateway = b->gateway};
    struct bytes events = b->events;

    while (log_event_next(&events, &record.event)) {
        if (record.event.type == LOG_START || record.event.type == LOG_STOP) {
            run->is_recording = record.event.type == LOG_START;
        }
        date_event(&record, b);
        run->complete_unix_ms = record.unix_ms; /* Later ones may not have fitted into the block. */
        r->cursor.events_n++;
        if (!r->resume.is_set ||
            (r->cursor.position == r->resume.position && r->cursor.events_n > r->resume.events_n)) {
            record.cursor = r->cursor;
            r->emit(r->context, &record);
        }
    }
}

void log_reader_take(struct log_reader *r, uint64_t position, struct bytes value)
{
    struct log_run *run = NULL;
    struct log_block b;
    const bool is_good = log_block_decode(value, &b);

    if (r->resume.is_set && position >= r->resume.position &&
        !log_cursor_names(&r->resume, position, value)) {
        r->resume.is_set = false;
        note_gap(r, RECORD_CURSOR_GONE, 0, (struct bytes){0});
    }
    r->has_all_runs = position == 0 || (r->has_all_runs && position == r->next_position);
    if (position != r->next_position) {
        note_overwritten(r, is_good ? b.unix_ms : 0);
    } else if (is_good) {
        extend_overwritten(r, b.unix_ms);
    }
    if (is_good) {
        run = follow_runs(r, &b);
    } else {
        note_gap(r, RECORD_DAMAGED, 0, (struct bytes){0});
    }
    r->cursor = (struct log_cursor){true, position, 0, check_of(value)};
    r->next_position = log_position_after(position, value.n);
    release_gap(r);
    if (is_good) {
        emit_events(r, &b, run);
    }
    r->resume.is_set &= position < r->resume.position;
}

void log_reader_reach_end(struct log_reader *r, uint64_t unix_ms)
{
    for (struct log_run *run = r->runs; run < r->runs + r->runs_n; run++) {
        if (is_overdue(run, unix_ms)) {
            note_silence(r, run, 0);
        }
    }
    release_gap(r);
}

void log_reader_restart(struct log_reader *r)
{
    r->resume = r->cursor = (struct log_cursor){0};
    r->next_position = 0;
    r->runs_n = 0;
    r->unknown_runs_unix_ms = 0;
    note_gap(r, RECORD_CURSOR_GONE, 0, (struct bytes){0});
    release_gap(r);
}
