// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_LOG_READER_H
#define CLI_DATA_LOG_READER_H

/* LOG-7: turns the blocks of the access log into records, and finds the gaps between them. It does
 * no input or output. */

#include "gateway/objects/log_block.h"

enum {
    LOG_PAUSE_MS = LOG_HEARTBEAT_MS + LOG_LAG_MS, /* between two blocks of a healthy gateway */
    LOG_SILENCE_MS = 3 * LOG_HEARTBEAT_MS,
    /* A reader that resumes begins so much earlier, to learn which gateways were recording. */
    LOG_LOOKBACK_MS = 2 * LOG_SILENCE_MS,
    LOG_RUNS_MAX = 1024,
    LOG_CURSOR_TEXT = 48,
};

/* Stands behind the first `events_n` events of a block, and behind the gaps before that block. */
struct log_cursor {
    bool is_set;
    uint64_t position;
    uint32_t events_n;
    uint32_t check; /* After a loss of data, another block may get the same position. */
};

const char *log_cursor_format(const struct log_cursor *c, char to[static LOG_CURSOR_TEXT]);
bool log_cursor_parse(const char *text, struct log_cursor *ret);
/* Whether that is the cursor's block. */
bool log_cursor_names(const struct log_cursor *c, uint64_t position, struct bytes value);

enum log_record_kind {
    RECORD_EVENT,
    RECORD_OVERWRITTEN, /* Older blocks were deleted. */
    RECORD_CURSOR_GONE, /* The block at which the reader was to go on is no longer there. */
    RECORD_LOST,        /* Blocks of one gateway are missing. */
    RECORD_DAMAGED,     /* A block cannot be read. */
    RECORD_SILENT,      /* A gateway has stopped writing without saying so. */
    RECORD_RESUMED,     /* That gateway is back, and has lost nothing. */
    RECORD_KINDS_N
};

struct log_record {
    enum log_record_kind kind;
    uint64_t unix_ms; /* 0: unknown */
    /* The period that a gap or a summary covers. 0: it has no known beginning, or no end yet. */
    uint64_t from_unix_ms, until_unix_ms;
    struct bytes gateway;
    struct log_event event;
    struct log_cursor cursor; /* To resume there may repeat a gap, but skips nothing. */
};

bool log_record_is_gap(const struct log_record *r);
/* Whether the record concerns this time or a later one. */
bool log_record_reaches(const struct log_record *r, uint64_t unix_ms);

struct log_run {
    uint64_t id, serial, unix_ms; /* of its last block */
    uint64_t complete_unix_ms;    /* The log has all its events before this time. */
    bool is_recording, is_silent;
    uint8_t name_len, name[LOG_TEXT_MAX];
};

/* Start from all zeroes, with `emit` and perhaps `resume`. */
struct log_reader {
    void (*emit)(void *context, const struct log_record *record);
    void *context;
    struct log_cursor resume; /* Nothing up to here is emitted. It is unset once it is reached. */
    struct log_cursor cursor; /* behind the last block that could be read */
    uint64_t next_position;
    /* By then each gateway whose blocks were overwritten has written again, stopped serving, or met
     * a full store. 0: a later block has been read. */
    uint64_t unknown_runs_unix_ms;
    bool has_all_runs;     /* It has read the log from position 0 without a gap. */
    struct log_record gap; /* It is held back until it is known whether another follows. */
    bool has_gap;
    size_t runs_n;
    struct log_run runs[LOG_RUNS_MAX];
};

/* Takes the blocks in the order of their positions. */
void log_reader_take(struct log_reader *r, uint64_t position, struct bytes value);
/* There is no further block at this time. */
void log_reader_reach_end(struct log_reader *r, uint64_t unix_ms);
/* The block of `resume` or `cursor` is gone. The reader reports that, and then expects the oldest
 * block. */
void log_reader_restart(struct log_reader *r);

#endif
