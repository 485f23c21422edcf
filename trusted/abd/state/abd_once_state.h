// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STATE_ABD_ONCE_STATE_H
#define TRUSTED_ABD_STATE_ABD_ONCE_STATE_H

/* The state of deduplication: the records of named writes, and the time by which they end. */

#include "common/hash_table.h"
#include "trusted/abd/abd.h"

enum abd_mark { ABD_MARK_OWN, ABD_MARK_READY, ABD_MARK_BARRED, ABD_MARKS_N };

/* Times without a unit are milliseconds of the group, as in struct clock_marks. */
struct abd_clock {
    uint64_t agreed, ready, barred, ended;
    uint64_t own_offset; /* The host's time plus this is the mark `own`. */
    uint64_t offset;     /* The host's time plus this is the estimate of the group's. */
    uint64_t due_ns, round_at_ns, sweep_at_ns, asked_ns;
    uint64_t calm_rounds;         /* in a row, which all voters answered while we had no notes */
    uint64_t cursor, swept_ready; /* of the sweep under way */
    uint64_t heard[ABD_MARKS_N][NODES_MAX];
    uint16_t op; /* of the round under way, or ABD_NONE */
    uint16_t settlements_n;
    uint8_t was_up; /* when that round began */
    bool runs;      /* A majority has answered once. */
    bool is_aging;  /* A round has ended since the last sweep. */
};

/* abd_notes.h */
struct abd_notes {
    struct heap *heap;
    struct abd_note_heads *heads; /* NULL while there are no notes. */
    struct abd_note *open;
    uint64_t multiplier;    /* Odd and secret, so that no client can aim at one head. */
    size_t bytes, id_bytes; /* of all notes, and of those of write ids */
    uint32_t n, unconfirmed_n;
    bool had_twins; /* Since the table was made, a lane has had several notes. */
    uint8_t shift;  /* A hash shifted right by this is the number of its head. */
};

/* An open stage (abd_stage.h). Its name must not end before it does. */
struct abd_stage_link {
    struct abd_stage_link *next, **at; /* `at` is NULL unless it is open. */
    uint64_t end_ms;
};

enum { STAGE_ROLES_N = 5 }; /* enum stage_role */

struct abd_stages {
    struct abd_stage_link *oldest, **end;
    struct hash_table by_name;      /* the same stages */
    struct store_holders *holders;  /* of all groups of the shard */
    struct abd_span *spans;         /* that this group leads (abd_span.h) */
    struct abd_span_tables *tables; /* NULL until the first span */
    uint32_t connection;            /* While a commit starts: that of its client. */
    uint64_t failed[32];            /* No link waits for these recent commits (STG-60). */
    uint64_t notes_put_off; /* by copies, because the note of a parent was missing (STG-64) */
    uint32_t returning_n;   /* spans that are applying notes (STG-47) */
    uint8_t key[TXN_RECORD_KEY_LEN]; /* the commit key (STG-32) */
    uint64_t allowed_ns;             /* No commit that writes is staged before. */
    bool are_paused;                 /* by a return from disks */
    bool has_lost_one;               /* There was no memory to keep it for that return. */
    /* The longest time that a recent commit was staged for, by role and by the other replica. */
    uint64_t longest_ns[STAGE_ROLES_N][NODES_MAX];
};

enum { ABD_REPEATERS = 32 };

struct abd_once_state {
    struct abd_notes notes;
    struct abd_note *blank_note; /* While a request starts: its note, if that has nothing yet. */
    struct abd_clock clock;
    struct abd_stages stages;
    struct abd_reserve *reserve; /* abd_quota.c; NULL while nothing is taken from it */
    /* ONCE-20: by the hash of a lane, the operation that has last claimed it for a client. */
    uint16_t repeaters[ABD_REPEATERS];
};

#endif
