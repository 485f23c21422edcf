// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_OPS_H
#define CLIENT_CORE_CORE_OPS_H

/* Operations of the core, their lists and their alarms. Only client/core*.c include this. */

#include "client/core/core_intent.h"
#include "common/check.h"

enum {
    CORE_CALLS_MAX = 3, /* a GET asks at most so many coordinators at a time */
    CORE_KEY_INLINE = 128,
    CORE_LINE = 64, /* bytes of a cache line */
};

/*
 *   submit --> GATHERED --core_transmit--> LOOKED --they agree--> DONE
 *                                            | they do not
 *              no slot                    slot v as submitted, without looking
 *   submit --> WAITING ---------------------------> CALLED --> DONE
 *     |           ^  \ session gone                  |  ^
 *     |           |   v                         BUSY |  | alarm
 *     +------> PARKED (no session stands)            v  |
 *                                                   PAUSED
 */
enum op_state {
    OP_FREE = 0,
    OP_WAITING,    /* in the queue of a session */
    OP_PARKED,     /* no session to its shard stands */
    OP_PAUSED,     /* until its alarm */
    OP_NEEDS_LANE, /* in the queue of core_lane.c */
    OP_CALLED,     /* calls_n calls are in rpc */
    OP_GATHERED,   /* waits for company until the next datagrams leave */
    OP_LOOKED,     /* its look is under way */
    OP_DONE,
};

struct look;
struct look_values;
struct op;

struct op_list {
    struct op *head, *tail;
    uint32_t n;
};

struct op_call {
    struct rpc_call call;
    uint64_t sent_before; /* datagrams that had left when it was given to rpc */
    uint64_t began_ns;    /* by core_speed_clock */
    uint8_t place;
    bool live;
    bool has_extra_slot;
};

/* ONCE-1 */
struct lane {
    struct lane *next; /* of the free ones */
    uint64_t id;       /* 0: the next write draws one */
    uint16_t number;
};

enum op_naming {
    OP_UNNAMED = 0,
    OP_ASKS_CLOCK, /* Its call reads the time of the group. */
    OP_FIRST,      /* Its call is the first attempt under its name. */
    OP_REPEATS,    /* An attempt may have been made. */
};

/* The fields are ordered by who touches them, because a deep queue outgrows the processor's first
 * cache. After its submission, a get that a look answers needs only the first three lines. */
struct op {
    _Alignas(CORE_LINE) enum op_state state;
    enum client_op op;
    struct op *prev, *next;
    struct op_list *in; /* the list it is in */
    uint64_t user;
    uint64_t deadline_at_ns;
    uint8_t *block; /* key, then value: key_inline or of the heap */
    uint32_t key_len, value_len;

    struct look *look;
    struct look_values *values; /* where the value lies; NULL: in value_block */
    struct bytes value;         /* of the answer */
    struct tag tag;
    struct core_inner *inner;
    uint8_t look_at;    /* which of the look's keys */
    uint8_t look_state; /* enum look_state: what all who answered agree on; ASK: nothing */
    uint8_t start;      /* place to ask first */
    uint8_t naming;     /* enum op_naming */
    uint16_t calls_n;
    uint8_t kind;           /* of the answer */
    bool is_near;           /* Its look asks one replica alone (CLI-42). */
    bool needs_flush : 1;   /* DUR-20 */
    bool yields : 1;        /* TXN-33 */
    bool aborts_writer : 1; /* TXN-13 */
    bool has_proof : 1;     /* Its delta is a proof (TXN-28), or a word of TXN-29. */
    bool is_settling : 1;   /* It is the SETTLE of such a commit. */
    bool is_withdrawn : 1;  /* It only inquires about its outcome (CLI-51). */
    bool has_starved : 1;   /* The core has withdrawn it, and not its caller (CLI-46). */

    enum err status, cause;
    enum client_rmw rmw;
    uint32_t alarm;  /* place in the alarm heap + 1; 0: none */
    uint64_t ttl_ms; /* of the answer */
    void *value_block;
    size_t value_block_n;
    struct lane *lane;   /* NULL: it has none, or the application has made the name */
    uint32_t generation; /* begins anew; calls end with their operation, within a minute */
    uint32_t shard;
    uint8_t group;
    uint8_t lacks;    /* POLICY: as in client_wire.h */
    uint8_t attempts; /* pauses so far */
    bool is_unknown;  /* This process has sent an attempt whose outcome it does not know. */
    bool is_split;    /* A multi-put that is sent key by key (ONCE-14). */
    bool is_read, is_help, was_helped;
    bool has_shifted; /* It paused at random when it last met an intent (TXN-13). */

    uint64_t share_ns;
    uint64_t began_ns; /* 0 until core_progress.c has looked at the deadline */
    struct op_call calls[CORE_CALLS_MAX];
    uint32_t tried; /* places that were asked and have not answered well (bits) */
    uint32_t expect_len;
    uint64_t no_memory_before; /* rpc's counter when it was submitted */
    int64_t delta;
    struct client_terms terms;
    struct write_name name;
    uint32_t no_room;               /* places that have answered FULL for its lane (bits) */
    uint32_t item_at;               /* MPUT that repeats: where the item stands in its body, */
    uint16_t item;                  /* and its number */
    bool is_contended;              /* CLI-35 */
    uint32_t key_hash;              /* 0 unless its key is watched for contention */
    struct op *next_settling;       /* in its bucket of core.settling */
    uint64_t met_ticket, met_at_ns; /* the last intent that it has met, and since when */
    uint64_t blocked_at_ns;         /* when it met the first */
    struct mbytes patch;            /* room for the patch of its first request (PCH-3) */
    uint8_t key_inline[CORE_KEY_INLINE];
    uint32_t index; /* for core_op_at */
    /* These hold something only if met_ticket does. */
    uint64_t met_last_ns;
    uint64_t met_other_ns; /* when it last met another intent than that of `met_ticket`, or 0 */
    uint64_t met_stamp;    /* of the record of that intent, or 0 (TXN-22) */
    struct core_wait wait;
};

_Static_assert(sizeof(struct op) >= 512, "The heap aligns blocks of this size to a line.");

/* Reads, and steps that are repeatable, may be asked of any coordinator, and of several. */
static inline bool op_is_read(const struct op *o)
{
    return o->is_read;
}

static inline bool op_is_under_way(const struct op *o)
{
    return o->state != OP_FREE && o->state != OP_DONE;
}

/* CLI-41 */
static inline bool op_omits_value(const struct op *o)
{
    return (o->terms.flags & CLIENT_NO_VALUE) != 0;
}

static inline void op_list_push(struct op_list *l, struct op *o)
{
    CHECK(o->in == NULL);
    o->in = l;
    o->next = NULL;
    o->prev = l->tail;
    if (l->tail != NULL) {
        l->tail->next = o;
    } else {
        l->head = o;
    }
    l->tail = o;
    l->n++;
}

/* `next` is in a list, and not its first. */
static inline void op_list_insert_before(struct op *next, struct op *o)
{
    CHECK(o->in == NULL);
    o->in = next->in;
    o->next = next;
    o->prev = next->prev;
    next->prev->next = o;
    next->prev = o;
    o->in->n++;
}

/* Takes it from the list that it is in, if any. */
static inline void op_list_remove(struct op *o)
{
    struct op_list *l = o->in;

    if (l == NULL) {
        return;
    }
    if (o->prev != NULL) {
        o->prev->next = o->next;
    } else {
        l->head = o->next;
    }
    if (o->next != NULL) {
        o->next->prev = o->prev;
    } else {
        l->tail = o->prev;
    }
    l->n--;
    o->in = NULL;
    o->prev = NULL;
    o->next = NULL;
}

static inline struct op *op_list_pop(struct op_list *l)
{
    struct op *o = l->head;

    if (o != NULL) {
        l->head = o->next;
        *(o->next != NULL ? &o->next->prev : &l->tail) = NULL;
        l->n--;
        o->in = NULL;
        o->next = NULL;
    }
    return o;
}

/* The time stands here, so that sorting reads no operation. */
struct alarm {
    uint64_t at_ns;
    struct op *op;
};

/* A binary heap, with room for as many alarms as there are operations. */
struct alarms {
    struct alarm *at;
    uint32_t n;
};

void alarms_set(struct alarms *a, struct op *o, uint64_t wake_at_ns);
void alarms_clear(struct alarms *a, struct op *o);
/* The earliest; NULL when there is none. */
static inline const struct alarm *alarms_first(const struct alarms *a)
{
    return a->n == 0 ? NULL : &a->at[0];
}

#endif
