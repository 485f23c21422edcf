// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_LOOK_H
#define CLIENT_CORE_CORE_LOOK_H

/*
 * Looks (CLI-19): a client asks a majority of the replicas itself what each of them holds, one for
 * the values and the others for tags alone. What all say is the answer of a get: one way there and
 * one back, and no replica keeps anything of it. Where they do not agree, or somebody is late, the
 * get is put to a coordinator as if there had been no look.
 *
 *     gets of one moment                a look            who is asked
 *       get  get  get  get  --->  [k1 k2 k3 k4]  --values--> A
 *                                                ----tags--> B
 *
 * Only client/core*.c include this.
 */

#include "client/core/core_ops.h"
#include "common/hedge.h"
#include "trusted/wire/look_wire.h"

enum {
    LOOKS_MAX = 256, /* under way; with many groups each holds only a few keys */
    LOOK_CALLS_MAX = 3,
    LOOK_ALL = 1 << 16,
    LOOK_COOKIE = 0x80, /* in the byte of a cookie that says which call it is */
};

/* Which replicas a look asks. */
struct look_route {
    uint32_t shard, group;
    bool may_be_near;
};

struct look_call {
    struct rpc_call call;
    uint8_t place;
    bool live, has_extra_slot;
};

struct look {
    struct look *prev, *next; /* of those under way, in order of due_at_ns; next: of the free */
    uint32_t generation;      /* even: free; begins anew as that of operations does */
    uint32_t shard, group;
    uint32_t keys_n, left_n; /* operations at first, and now */
    uint32_t calls_n, answered_n;
    uint64_t began_ns; /* by core_speed_clock */
    uint64_t due_at_ns;
    uint64_t ends_at_ns; /* It is late at due_at_ns, and given up at this time. */
    bool wants_values, wants_times, has_proofs;
    bool has_cached;   /* The body ends with versions, which only the first call sends. */
    bool is_near;      /* It asks one replica, although that is no majority (CLI-42). */
    bool needs_flush;  /* It reads for a transaction (DUR-20). */
    bool spans_groups; /* Its keys may be of other groups than `group` (ABD-28). */
    bool torn;         /* those who answered do not speak for one configuration */
    struct look_witness witnesses[LOOK_CALLS_MAX]; /* the first answered_n */
    uint8_t *body;
    size_t body_n, versions_at;
    struct look_call calls[LOOK_CALLS_MAX]; /* the first one is asked for values */
    uint8_t body_inline[CORE_KEY_INLINE];
    struct check *check;               /* NULL unless it is one, and then it has no operations */
    struct op *ops[LOOK_KEYS_MAX];     /* NULL: ended */
    uint32_t gc_epochs[LOOK_KEYS_MAX]; /* of the keys in the last answer, if it spans groups */
};

/* The head of a block with the values of one answer, or with a cached one. Operations borrow from
 * it until they are released. */
struct look_values {
    uint32_t users;
    uint32_t value_len; /* of a cached value */
    size_t n;           /* of the block, this head included */
    struct tag version; /* of a cached value */
};

struct looks {
    struct look *pool;
    uint32_t pool_n, busy_n;
    struct look *free;
    struct look_values *spare; /* A small block that lone gets use again and again. */
    struct look *first, *last; /* under way */
    struct op_list gathered[PARTS_MAX];
    struct op_list gathered_near;
    uint32_t gathered_n;
    uint64_t gathered_due_ns; /* the earliest deadline of these */
    struct hedge hedge;
    uint32_t fails;       /* share of looks that led to nothing, smoothed: of LOOK_ALL */
    uint32_t value_bytes; /* of an item in an answer, smoothed */
    struct look_item items[LOOK_KEYS_MAX]; /* of the answer under way */
};

/* The places that have not answered. */
static inline uint32_t look_awaited(const struct look *l)
{
    uint32_t places = 0;

    for (uint32_t i = 0; i < l->calls_n; i++) {
        places |= (uint32_t)l->calls[i].live << l->calls[i].place;
    }
    return places;
}

/* Due dates rise nearly always, so the place is found at once. */
static inline void looks_enter(struct looks *k, struct look *l)
{
    struct look *at = k->last;

    while (at != NULL && at->due_at_ns > l->due_at_ns) {
        at = at->prev;
    }
    l->prev = at;
    l->next = at == NULL ? k->first : at->next;
    *(l->next == NULL ? &k->last : &l->next->prev) = l;
    *(at == NULL ? &k->first : &at->next) = l;
}

static inline void looks_remove(struct looks *k, const struct look *l)
{
    *(l->prev == NULL ? &k->first : &l->prev->next) = l->next;
    *(l->next == NULL ? &k->last : &l->next->prev) = l->prev;
}

static inline void look_free_body(struct heap *heap, struct look *l)
{
    if (l->body != l->body_inline) {
        heap_free(heap, l->body, l->body_n);
    }
    l->body = NULL;
}

/* ---- what checks share with other looks ---- */

/* A look at these places, of which nothing is asked yet. The pool must have one. */
struct look *core_look_take(struct core *c, const struct look_route *route, const uint8_t *places,
                            uint32_t calls_n);
/* Makes call i. `count` is the number of keys as it travels. */
enum err core_look_call(struct core *c, struct look *l, uint32_t i, unsigned flags, uint32_t count,
                        struct bytes body);
/* Starts its timer for the calls that are under way. It is given up `patience_ns` after their
 * answers could have come. */
void core_look_await(struct core *c, struct look *l, uint64_t patience_ns);
/* Takes back the calls under way, and returns the look to the pool. */
void core_look_end(struct core *c, struct look *l);
/* Takes the answer to a call. False: it is a refusal, or malformed. */
bool core_look_take_answer(struct core *c, struct look *l, uint32_t call, struct bytes body);
/* Adds l->witnesses[l->answered_n] to those that have answered. */
void core_look_take_witness(const struct core *c, struct look *l);
/* Gets go to coordinators at once while most looks lead to nothing. */
void core_look_note_outcome(struct looks *k, bool has_failed);
bool core_look_is_poor(const struct looks *k);
/* A copy of an answer, or NULL. */
struct look_values *core_look_keep(struct core *c, struct bytes body);

/* ---- for the rest of the core ---- */

enum err core_look_init(struct core *c); /* ENCLAVE_MEMORY */
void core_look_fini(struct core *c);

/* Takes a get that was just submitted, if it is one to look for. */
bool core_look_gather(struct core *c, struct op *o, bool may_be_near);
/* Asks for the first gets of a list, which all go to the same replicas. With `spans_groups` they
 * are either of one shard or of one group.
 * False: they cannot be asked now. */
bool core_look_begin(struct core *c, struct op_list *from, bool spans_groups);
/* Asks for all that were gathered. */
void core_look_flush(struct core *c);
/* Puts all that were gathered to coordinators: whom to ask has changed. */
void core_look_scatter(struct core *c);
/* The session went silent or ended: its looks lead to nothing. */
void core_look_down(struct core *c, uint32_t index);
/* The operation ends otherwise. */
void core_look_leave(struct core *c, struct op *o);
/* A RESPONSE or FAILED event whose cookie has LOOK_COOKIE. */
void core_look_ended(struct core *c, const struct rpc_event *e);
void core_look_tick(struct core *c);
uint64_t core_look_deadline(const struct core *c);
/* Values lie in `body`, of which the look's operations get a copy that they share. */
void core_look_lend_values(struct core *c, struct look *l, struct bytes body);
void core_look_values_give(struct core *c, struct look_values *v); /* NULL is allowed */

#endif
