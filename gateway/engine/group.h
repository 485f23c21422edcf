// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_GROUP_H
#define GATEWAY_ENGINE_GROUP_H

/*
 * GW-25, GW-69 to GW-73: several engines of one gateway, each on its own thread. Pure.
 *
 * The main engine is the whole Redis server. An extra engine runs only commands whose effects lie
 * in the store, which keeps them atomic as it does between gateways. It serves each user through a
 * twin, which has the rights of the original and its own client. A connection moves to the main
 * engine before it does anything else.
 *
 * An extra engine never touches another engine. The main engine touches the others only while the
 * group is paused, which lasts until the end of its turn. Running engines share only the atomic
 * members below, the notices that they pass through those, and their `struct engine_shared`.
 */

#include "gateway/engine/call.h"

#include <stdatomic.h>

enum { KEY_MARK_SLOTS = 1 << 16 };

/* Counts keys by their hashes. A collision only makes a connection move or wait needlessly. */
struct key_marks {
    _Atomic uint32_t total;
    _Atomic uint16_t counts[KEY_MARK_SLOTS];
};

/* GW-78: something that a command has done, and that only the main engine can publish or record.
 * `take` runs there, and gives `numbers`, `text` and `words` their meaning. */
struct notice {
    void (*take)(struct engine *e, const struct notice *n);
    struct user *user; /* or NULL. `take` gets the original of a twin. */
    uint64_t ms;       /* when it was sent; never ahead of the main engine's clock */
    uint64_t numbers[2];
    struct bytes text;
    const struct bytes *words;
    size_t words_n;
};

struct notice_queue {
    _Atomic(struct queued_notice *) newest;
    _Atomic uint64_t sent_bytes, taken_bytes; /* since the start */
    uint64_t taken_ms;                        /* No later notice is dated before this. */
    /* Extra engines start commands on recorded keys until the time or `sent_bytes` reach these. */
    _Atomic uint64_t log_until_ms, log_until_bytes;
};

struct engine_group {
    /* Returns when all extra engines are between two turns, and keeps them there. */
    void (*pause)(struct engine_group *g);
    bool has_no_stays; /* For tests: a connection may leave the main engine again at once. */

    struct engine *engines[GATEWAY_THREADS_MAX]; /* The main one is first. Others may be NULL. */
    size_t extras_n;
    size_t allocator_limit; /* of all engines together */
    bool is_paused;

    _Atomic size_t memory_used[GATEWAY_THREADS_MAX];
    struct notice_queue notices;
    struct key_marks awaited; /* by blocking commands */
    /* GW-73: by the leftovers at the main engine, and at the others. */
    struct key_claims {
        struct key_marks named;
        _Atomic uint32_t of_all_keys;
    } claims[2];
};

static inline bool engine_is_extra(const struct engine *e)
{
    return e->index != 0;
}

static inline bool engine_has_company(const struct engine *e)
{
    return e->group != NULL && e->group->extras_n > 0;
}

/* The session's user as the main engine knows it, or NULL. */
static inline struct user *session_original_user(const struct session *s)
{
    return s->user != NULL && s->user->original != NULL ? s->user->original : s->user;
}

/* ---- for the program that drives the engines ---- */

/* Index 0 makes `e` the main engine. Any other needs a pause, as does the removal, and needs
 * dates_provide to have succeeded at the main engine. */
void group_add(struct engine_group *g, struct engine *e, unsigned index);
/* For an extra engine that has no users any more. */
void group_remove(struct engine *e);
/* Gives the extra engines the main engine's settings and rights. The program then lets them run. */
void group_resume(struct engine_group *g);
/* GW-72: whether only the main engine may run commands at present. */
bool group_needs_one_engine(const struct engine_group *g);
/* Each engine calls this in each turn, so that all of them share one limit on memory. */
void group_note_memory(struct engine *e);
/* The main engine calls this in each turn, between reading its input and running commands, and
 * before a twin ends. It also works without a group. Returns whether there were any. */
bool group_take_notices(struct engine *e);

/* NULL: that engine has no twin of this user. */
struct user *group_find_twin(const struct engine *e, const struct user *original);
/* Whether a session of the main engine could run elsewhere. */
bool session_may_leave(const struct session *s);
/* The session starts no more commands, and its engine sets `has_ready_mover` when it can move.
 * One of the two engines is the main one. */
void session_plan_move(struct session *s, struct engine *to);
/* While paused: moves the sessions that are ready, and calls `moved` for each. */
void group_move_sessions(struct engine_group *g, void (*moved)(struct session *s));

/* ---- for commands; all of these also work without a group ---- */

/* On the main engine: pauses the others, and takes over their statistics and logs. */
void group_pause(const struct engine *e);
/* On the main engine: walks the connections of all engines, beginning with NULL. It pauses. */
struct session *group_next_session(const struct engine *e, const struct session *after);
/* The counters of the whole gateway. It pauses. */
void group_sum_counters(const struct engine *e, struct engine_counters *ret);
/* The main engine takes the notice at once, and any other queues a copy. False: out of memory. */
bool group_send_notice(struct engine *e, struct notice *n);
/* LOG-6, on the main engine: lets the others use recorded keys for so long from now, or until they
 * have sent notices of so many bytes that it has not taken yet. */
void group_allow_recording(const struct engine *e, uint64_t ms, size_t bytes);
/* Adds one histogram to another, and empties it. */
void latency_take(struct latency *to, struct latency *from);
/* For a call on copies that has met something that only the main engine can do. On an extra engine
 * this drops the attempt and returns true, and the step runs again after its connection's move. */
bool call_return_to_main(struct call *c);
/* On the main engine, while paused: brings another session there, and keeps it for a while. */
void session_summon(struct session *s);

/* ---- for the engine ---- */

/* The next five are only for an engine that has company. */
bool group_has_room_for_notices(const struct call *c);
bool group_may_dispatch(struct call *c);
bool group_may_run_nested(struct call *c);
bool group_may_write_opened(struct call *c, struct bytes name);
/* The session uses a shared key, and so belongs at the main engine. */
void group_note_shared_key(struct session *s);

static inline bool group_lets_dispatch(struct call *c)
{
    return !engine_has_company(c->session->engine) || group_may_dispatch(c);
}

void group_forget_session(struct session *s);
/* GW-72: a step is forwarded, or several connections keep meeting at a key. */
void group_note_busy_key(const struct engine *e);
/* The session goes to the main engine, or stays there for a while. */
void session_require_main_engine(struct session *s);
/* On an extra engine: drops the batch's attempt and its failure, so that its steps run again after
 * their connections have moved to the main engine. */
void batch_return_to_main(struct batch *b);
/* After a conflict: does that if the batch keeps losing at an extra engine, and returns true. */
bool batch_yields_to_main(struct batch *b);
/* GW-73: a leftover claims the key with this hash, or all keys if that is null; or it ceases to. */
void group_note_claim(const struct engine *e, const uint64_t *hash, bool is_claimed);
/* Whether a leftover that this engine has to give way to claims that key, or all keys. With
 * `or_any_key`, any claim counts. */
bool group_has_claim_elsewhere(const struct engine *e, const uint64_t *hash, bool or_any_key);

/* The rest is only for an engine that has a group. */
void group_cancel_moves_to(const struct engine *e);
void group_note_advance(struct session *s);
void group_note_awaited(struct engine *e, struct bytes stored_key, bool is_awaited);
/* Lets the commands try again that group_may_dispatch has made wait. */
void group_retry_waits(struct engine *e);

#endif
