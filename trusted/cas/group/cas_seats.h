// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_GROUP_CAS_SEATS_H
#define TRUSTED_CAS_GROUP_CAS_SEATS_H

/*
 * Who belongs to the CAS, what a quorum of them is, and which change may come next. A value that is
 * stored as one row. A seat stands for a machine and its disk; its vote belongs to one process.
 * docs/internals/protocol/quorum.md
 */

#include "trusted/cas/cas_tee.h"
#include "trusted/membership/placement.h"

#include <jansson.h>

#include <stdbool.h>
#include <stdint.h>

enum { CAS_SEATS_MAX = 7, CAS_SEATS_COUNTED = 5, CAS_SEAT_ADDRESS_MAX = 264, CAS_NO_SEAT = -1 };

/* 128 unpredictable bits in hex; "": none. */
struct cas_id {
    char hex[33];
};
struct cas_id cas_id_new(void);
/* A member of a JSON object. */
struct cas_id cas_id_read(const json_t *object, const char *key);
/* False also if both are none. */
bool cas_id_is(const struct cas_id *a, const struct cas_id *b);

struct cas_seat {
    struct cas_id id;    /* none: the place is free. Secret, for it lets a machine back in. */
    struct cas_id voter; /* the process that has the vote */
    char address[CAS_SEAT_ADDRESS_MAX];
    struct cas_tee tee;
    bool counts; /* in quorums; otherwise it stands by */
    bool leaves; /* the owner has removed it */
};

struct cas_seats {
    uint64_t term;      /* of the leader that wrote the state */
    struct cas_id pact; /* QRM-9 */
    bool is_bound;
    struct cas_seat at[CAS_SEATS_MAX]; /* all free: the CAS has always been alone */
};

/* Sets of places are bits. */
uint32_t cas_seats_taken(const struct cas_seats *s);
uint32_t cas_seats_counted(const struct cas_seats *s);
int cas_seats_find(const struct cas_seats *s, const struct cas_id *id);

enum cas_quorum {
    CAS_QUORUM_PROCESSES, /* QRM-2 */
    CAS_QUORUM_DISKS,     /* QRM-15 */
};

/* `yes` names for each place the process that has agreed, or none. */
bool cas_seats_agree(const struct cas_seats *s, const struct cas_id yes[static CAS_SEATS_MAX],
                     enum cas_quorum quorum);

/* What the leader knows of the seats. */
struct cas_attendance {
    int leader;
    enum cas_quorum quorum;
    struct cas_id ready[CAS_SEATS_MAX]; /* processes that answer and have caught up */
    uint32_t overdue;                   /* silent for longer than the owner permits */
    bool shrinks;                       /* to the leader alone, for a new root key (QRM-28) */
    struct placement_zones zones;
};

struct cas_seats_step {
    const char *what; /* for logs; NULL: nothing has changed */
    int place;
    bool resigns; /* only another leader can go on */
};
/* QRM-5, QRM-6: makes the next change. A quorum must hold `s` as it is. */
struct cas_seats_step cas_seats_advance(struct cas_seats *s, const struct cas_attendance *a);

/* QRM-19: the place that is to begin or cease to count next, on the way to the best three or five
 * of the `eligible` seats; CAS_NO_SEAT: none. */
int cas_seats_by_zones(const struct cas_attendance *a, uint32_t counted, uint32_t ready,
                       uint32_t eligible);

json_t *cas_seats_json(const struct cas_seats *s);
bool cas_seats_read(struct cas_seats *s, const json_t *row);

#ifdef AVOCADO_PLANTS
/* For tests/cas/test_cas_group.c: each breaks one rule. */
extern enum quorum_plant {
    QUORUM_PLANT_NONE,
    QUORUM_PLANT_DISKS_VOTE,   /* a restarted process inherits the vote of its seat */
    QUORUM_PLANT_ANSWER_EARLY, /* an answer does not wait for a quorum */
    QUORUM_PLANT_ANY_STATE,    /* a candidate with an older state gets votes */
    /* For tests/cas/test_cas_power.c: */
    QUORUM_PLANT_DISKS_AT_ONCE, /* a majority of disks does not wait for the others */
    QUORUM_PLANT_ONLY_QUORUM,   /* an answer does not wait for the members beyond a quorum */
    QUORUM_PLANT_OVERWRITES,    /* an acknowledged state is replaced without a word */
    QUORUM_PLANT_ONLY_OTHERS,   /* a member does not probe the address that it has left */
    QUORUM_PLANTS_N,
} quorum_plant;
#define QUORUM_PLANTED(p) (quorum_plant == (p))
#else
#define QUORUM_PLANTED(p) false
#endif

#endif
