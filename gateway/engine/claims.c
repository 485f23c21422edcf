// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/claims.h"

#include "common/arithmetic.h"
#include "gateway/engine/group.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/transaction.h"

enum {
    /* Another thread mostly needs one turn to get out of a command's way. */
    POLL_US = 100,
    SOON_US = 5000,
    LATE_POLL_US = 2000,
};

/* Keys are claimed by their names, because a command that waits has no database yet. */
struct claim {
    struct hash_node node; /* first */
    struct session *session;
    struct claim *next; /* of that session */
};

static uint64_t hash_of_name(const struct engine *e, struct bytes name)
{
    return siphash(e->shared->secret, name);
}

/* ---- claiming ---- */

static void claim_all(struct session *s, bool claims_all)
{
    struct engine *e = s->engine;

    if (s->leftover.claims_all != claims_all) {
        s->leftover.claims_all = claims_all;
        e->leftovers.claiming_all_n += claims_all ? 1 : SIZE_MAX;
        group_note_claim(e, nullptr, claims_all);
    }
}

/* Returns false without memory. A session's own claims are the newest, unless it reads on. */
static bool claim_key(struct session *s, struct bytes name)
{
    struct engine *e = s->engine;
    const uint64_t hash = hash_of_name(e, name);
    struct claim *k = (struct claim *)hash_table_find(&e->leftovers.claims, hash);

    if (k != nullptr && k->session == s) {
        return true;
    }
    k = memory_take(&e->memory, sizeof(*k));
    if (k == nullptr) {
        return false;
    }
    *k = (struct claim){.node.hash = hash, .session = s, .next = s->leftover.claims};
    s->leftover.claims = k;
    hash_table_add(&e->leftovers.claims, memory_buckets(&e->memory), &k->node);
    group_note_claim(e, &hash, true);
    return true;
}

static void claim_command(struct session *s, const struct call *c)
{
    if (c->command == nullptr ||
        (c->command->flags & (COMMAND_WRITE | COMMAND_CONTROL)) != COMMAND_WRITE) {
        return;
    }
    s->leftover.has_unnamed_keys |= c->keys.n == 0;
    for (size_t i = 0; i < c->keys.n; i++) {
        if (session_may(s, ACCESS_WRITE, call_key(c, i)) && !claim_key(s, call_key(c, i))) {
            s->leftover.has_unnamed_keys = true;
        }
    }
}

static void claim_queued(struct session *s, const struct multi *m)
{
    const struct call *c;

    TAILQ_FOREACH (c, &m->queued, step_link) {
        claim_command(s, c);
    }
}

/* While some input is not parsed, the session claims all keys, and need not name any. */
static void claim_keys(struct session *s)
{
    struct leftover *l = &s->leftover;
    const bool has_more_input =
        !s->has_input_ended || buffer_length(&s->input) + s->read_ahead.length > 0;
    const struct call *c;

    if (!has_more_input && !l->has_claimed) {
        l->has_claimed = true;
        claim_queued(s, &s->transaction.multi);
        STAILQ_FOREACH (c, &s->calls, link) {
            if (c->state != CALL_DONE) {
                claim_command(s, c);
            }
            if (c->state != CALL_DONE && c->multi != nullptr) {
                claim_queued(s, c->multi);
            }
        }
    }
    claim_all(s, has_more_input || l->has_unnamed_keys);
}

static void release_keys(struct session *s)
{
    struct engine *e = s->engine;
    struct claim *k;

    while ((k = s->leftover.claims) != nullptr) {
        s->leftover.claims = k->next;
        group_note_claim(e, &k->node.hash, false);
        hash_table_remove(&e->leftovers.claims, &k->node);
        memory_give(&e->memory, k, sizeof(*k));
    }
    hash_table_trim(&e->leftovers.claims, memory_buckets(&e->memory));
    claim_all(s, false);
    s->leftover.has_claimed = s->leftover.has_unnamed_keys = false;
}

/* ---- the sessions whose clients have left ---- */

static void stop_following(struct session *s)
{
    if (s->leftover.is_following) {
        s->leftover.is_following = false;
        LIST_REMOVE(s, leftover.follower_link);
    }
}

static void follow(struct session *s, struct followers *followers)
{
    stop_following(s);
    s->leftover.is_following = true;
    LIST_INSERT_HEAD(followers, s, leftover.follower_link);
}

static void wake_all(struct followers *followers)
{
    struct session *s;

    while ((s = LIST_FIRST(followers)) != nullptr) {
        stop_following(s);
        session_wake(s);
    }
}

static enum precedence precedence_of(const struct session *s)
{
    /* A client that has closed only its sending side may read only after its next command. And a
     * script that has passed busy-reply-threshold gives the others their own answer. */
    if (s->backlog.length > 0 || session_awaits_reader(s) || s->user == nullptr ||
        s->user->copied.busy_n > 0) {
        return PRECEDES_NOTHING;
    }
    if (s->leftover.claims_all) {
        return PRECEDES_ALL_KEYS;
    }
    if (s->waiting == nullptr && TAILQ_EMPTY(&s->ready) && s->last_batched != nullptr &&
        s->last_batched->batch->state == BATCH_WAITING) {
        return PRECEDES_IN_BATCH;
    }
    return PRECEDES_CLAIMED_KEYS;
}

void claims_review(struct session *s)
{
    const enum precedence precedence = precedence_of(s);

    if (precedence != s->leftover.precedence) {
        s->leftover.precedence = precedence;
        wake_all(&s->leftover.followers);
    }
}

static void enlist(struct session *s)
{
    struct engine *e = s->engine;
    struct leftover *l = &s->leftover;

    l->is_listed = true;
    TAILQ_INSERT_TAIL(&e->leftovers.sessions, s, leftover.link);
    e->leftovers.due_ms = lesser(e->leftovers.due_ms, l->withdraw_ms);
    atomic_fetch_add(&e->shared->leftovers_n, 1);
    if (l->number == 0) {
        l->number = atomic_fetch_add(&e->shared->leftovers_made, 1) + 1;
    }
    if (engine_is_extra(e)) {
        session_plan_move(s, e->group->engines[0]);
    }
}

static void delist(struct session *s)
{
    struct engine *e = s->engine;

    if (s->leftover.is_listed) {
        s->leftover.is_listed = false;
        TAILQ_REMOVE(&e->leftovers.sessions, s, leftover.link);
        release_keys(s);
        atomic_fetch_sub(&e->shared->leftovers_n, 1);
        wake_all(&s->leftover.followers);
    }
}

/* Somebody who has not logged in must not hold anybody up. */
void claims_update(struct session *s)
{
    if (s->user == nullptr || (s->has_input_ended && s->calls_n == 0 &&
                               buffer_length(&s->input) + s->read_ahead.length == 0)) {
        delist(s);
        return;
    }
    if (!s->leftover.is_listed) {
        enlist(s);
    }
    claim_keys(s);
    claims_review(s);
}

void claims_forget(struct session *s)
{
    stop_following(s);
    delist(s);
}

/* ---- the commands behind them ---- */

/* What stands in the way of one command. */
struct search {
    const struct call *call;
    uint64_t up_to;        /* the number of the last leftover that precedes it */
    struct session *ahead; /* the last of those that it has to wait for, or null */
    bool is_claimed_elsewhere;
};

/* Writes of clients that have left may share a batch, or each would take its own round trips. */
static void consider(struct search *search, struct session *leftover)
{
    const struct call *c = search->call;
    const enum precedence precedence = precedence_of(leftover);
    const bool may_join = precedence == PRECEDES_IN_BATCH && c->session->leftover.has_left &&
                          (c->command->flags & COMMAND_WRITE) != 0;

    if (leftover->leftover.number <= search->up_to && precedence != PRECEDES_NOTHING && !may_join &&
        (search->ahead == nullptr || leftover->leftover.number > search->ahead->leftover.number)) {
        search->ahead = leftover;
    }
}

/* Keys that a command or a leftover does not name count only within one user. */
static void search_command(struct search *search, const struct call *c)
{
    const struct engine *e = c->session->engine;
    const bool names_all_keys = c->keys.n > 0 && (c->command->flags & COMMAND_OPENS) == 0;
    struct session *s;

    if ((c->command->flags & ACCESS_RIGHTS) == 0) {
        return;
    }
    search->is_claimed_elsewhere |= group_has_claim_elsewhere(e, nullptr, !names_all_keys);
    if (!names_all_keys || e->leftovers.claiming_all_n > 0) {
        TAILQ_FOREACH (s, &e->leftovers.sessions, leftover.link) {
            if (s->user == c->session->user &&
                (s->leftover.claims_all || (!names_all_keys && s->leftover.claims != nullptr))) {
                consider(search, s);
            }
        }
    }
    for (size_t i = 0; i < c->keys.n; i++) {
        const uint64_t hash = hash_of_name(e, call_key(c, i));

        search->is_claimed_elsewhere |= group_has_claim_elsewhere(e, &hash, false);
        for (const struct hash_node *node = hash_table_find(&e->leftovers.claims, hash);
             node != nullptr; node = hash_node_next(node)) {
            consider(search, ((const struct claim *)node)->session);
        }
    }
}

/* The clients that leave after a command has come are behind it, or it might wait for ever. */
static uint64_t last_preceding(const struct call *c)
{
    struct session *s = c->session;
    struct leftover *l = &s->leftover;

    if (c->ends_at > l->placed_up_to) {
        l->placed_up_to = s->received;
        l->place = atomic_load(&s->engine->shared->leftovers_made);
    }
    return l->number != 0 ? lesser(l->place, l->number - 1) : l->place;
}

static void poll_soon(const struct call *c)
{
    struct engine *e = c->session->engine;
    const uint64_t at_us =
        e->now_us + (e->now_us - c->arrived_us < SOON_US ? POLL_US : LATE_POLL_US);

    e->leftovers.poll_us =
        LIST_EMPTY(&e->leftovers.pollers) ? at_us : lesser(e->leftovers.poll_us, at_us);
    follow(c->session, &e->leftovers.pollers);
    engine_resume_at(e, e->leftovers.poll_us);
}

void claims_poll(struct engine *e)
{
    if (e->now_us >= e->leftovers.poll_us) {
        wake_all(&e->leftovers.pollers);
    } else {
        engine_resume_at(e, e->leftovers.poll_us);
    }
}

/* The commands of a MULTI take their place when its EXEC does. */
static bool uses_data(const struct call *c)
{
    const struct session *s = c->session;

    return c->state == CALL_RECEIVED && c->command != nullptr && !c->is_spliced &&
           (c->command->flags & ACCESS_RIGHTS) != 0 && s->user != nullptr && !s->is_internal &&
           (!s->transaction.is_open || (c->command->flags & COMMAND_CONTROL) != 0);
}

bool claims_may_dispatch(struct call *c)
{
    struct session *s = c->session;
    struct engine *e = s->engine;
    struct search search = {.call = c};
    const struct call *queued;

    if (!uses_data(c) || planted(e->plants, GATEWAY_PLANT_PASSES_LEFTOVERS)) {
        return true;
    }
    if (engine_is_resuming(e) ||
        (e->leftovers.unsettled_us != 0 && c->arrived_us >= e->leftovers.unsettled_us)) {
        poll_soon(c);
        return false;
    }
    search.up_to = last_preceding(c);
    if (c->command->run != cmd_exec) {
        search_command(&search, c);
    } else {
        TAILQ_FOREACH (queued, &s->transaction.multi.queued, step_link) {
            search_command(&search, queued);
        }
    }
    if (search.is_claimed_elsewhere) {
        if (engine_is_extra(e) && e->now_us - c->arrived_us >= SOON_US) {
            session_require_main_engine(s);
        }
        poll_soon(c);
    } else if (search.ahead != nullptr) {
        claims_review(search.ahead);
        follow(s, &search.ahead->leftover.followers);
    }
    return !search.is_claimed_elsewhere && search.ahead == nullptr;
}
