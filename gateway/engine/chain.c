// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/chain.h"

#include "common/arithmetic.h"
#include "common/level.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/hooks.h"
#include "trusted/wire/page_keys.h"

enum {
    /* So many links are sent, evenly spaced, in the time that one commit takes. */
    LINKS = 8,
    /* Among replicas that are nearer, larger batches save more time than links do. */
    ROUND_TRIP_US_MIN = 500,
    /* The same holds if flushes make a commit take longer, because links wait for each other's. */
    COMMIT_TRIPS_MAX = 3,
    /* All links have the deadline of the first (STG-60), so a chain ends after this share of it. */
    TIMEOUT_SHARE = 4,
};

static uint64_t commit_us(const struct user *u)
{
    return greater(u->round_trip_us, u->has_slow_commits ? u->write_us : 0);
}

static bool may_be_in_chain(const struct batch *b)
{
    const struct user *u = b->user;

    return b->writes && u->round_trip_us >= ROUND_TRIP_US_MIN &&
           commit_us(u) <= COMMIT_TRIPS_MAX * u->round_trip_us && batch_may_stage(b) &&
           b->history.conflicts < 2 && !b->history.is_long && !b->history.lacks_room &&
           b->ranges == NULL && !batch_has_plant(b, GATEWAY_PLANT_NO_CHAINS);
}

/* STG-30: plain writes that need no flush would have to wait for one. */
static bool skips_flush(const struct batch *b)
{
    return !b->user->stages_puts && batch_is_plain(b);
}

/* ---- becoming a link ---- */

static struct batch *last_of_chain(struct batch *b)
{
    while (b->chain.child != NULL) {
        b = b->chain.child;
    }
    return b;
}

/* Behind a stall, one large batch is better than many links that all have to be settled. */
static bool is_overdue(const struct batch *b)
{
    return b->engine->now_us - b->chain.sent_us > 2 * commit_us(b->user);
}

static bool takes_child(const struct batch *last, const struct batch *child)
{
    const struct engine *e = last->engine;
    size_t length = 0;

    if (!last->chain.is_open || last->user != child->user ||
        e->now_ms - last->chain.began_ms > last->user->habits.timeout_ms / TIMEOUT_SHARE) {
        return false;
    }
    for (const struct batch *b = last; b != NULL; b = b->chain.parent) {
        if (b->attempt.is_withdrawn || batch_has_failed(b) || is_overdue(b) ||
            ++length == LINKS + LINKS / 2) {
            return false;
        }
    }
    return true;
}

/* Returns false unless this copy is the next at its lock, and the holders there all belong to the
 * chain that ends with *last. If that is NULL, it is set. */
static bool waits_only_for_chain(const struct copy *k, struct batch **last)
{
    const struct copy *holder;

    if (TAILQ_FIRST(&k->lock->waiters) != k) {
        return false;
    }
    TAILQ_FOREACH (holder, &k->lock->holders, lock_link) {
        struct batch *end = last_of_chain(holder->batch);

        if (!end->chain.is_open || (*last != NULL && *last != end)) {
            return false;
        }
        *last = end;
    }
    return true;
}

struct batch *chain_find_parent(struct batch *b, uint64_t *ret_us)
{
    struct batch *last = NULL;

    b->history.has_queued = true;
    if (!may_be_in_chain(b) || b->history.conflicts > 0 || b->history.avoids_link) {
        return NULL;
    }
    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        if (!waits_only_for_chain(k, &last)) {
            return NULL;
        }
    }
    if (last == NULL || !takes_child(last, b)) {
        return NULL;
    }
    *ret_us = last->chain.sent_us + commit_us(b->user) / LINKS;
    if (*ret_us <= b->engine->now_us &&
        (skips_flush(b) || contention_has_rivals(b) || attempt_plan(b).reads != READS_NEAR)) {
        return NULL;
    }
    return last;
}

static bool is_held_by_chain(const struct session *s, struct bytes key)
{
    const struct engine *e = s->engine;
    const struct lock *l = locks_find(&e->locks, key, siphash(e->secret, key));
    const struct batch *last = l == NULL || TAILQ_EMPTY(&l->holders)
                                   ? NULL
                                   : last_of_chain(TAILQ_FIRST(&l->holders)->batch);

    return last != NULL && last->user == s->user && (last->chain.is_open || last->chain.is_link) &&
           last->chain.reading_links_n < LINKS;
}

/* A batch that only reads would wait for the end of the chain, and hold up the writers behind it. A
 * read without locks would wait for the holds at two replicas, one after the other. */
bool chain_takes_reads(const struct session *s, const struct sequence *q)
{
    enum { KEYS_MAX = 64 };
    const struct call *c = TAILQ_FIRST(&s->ready);

    if (q->keys_n > KEYS_MAX || q->spans_parts || c->company != COMPANY_ANY || c->reads_in_zone) {
        return false;
    }
    for (size_t i = 0; i < q->n; i++, c = TAILQ_NEXT(c, step_link)) {
        for (const struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
            if (is_held_by_chain(s, u->key)) {
                return true;
            }
        }
    }
    return false;
}

void chain_join(struct batch *b, struct batch *parent)
{
    CHECK(b->state == BATCH_WAITING && parent->state == BATCH_COMMITTING);
    CHECK(parent->chain.is_open && parent->chain.child == NULL);
    b->chain =
        (struct chain_place){.parent = parent, .began_ms = parent->chain.began_ms, .is_link = true};
    b->chain.reading_links_n = batch_has_writing_step(b) ? 0 : parent->chain.reading_links_n + 1;
    b->txn.parent = &parent->txn;
    b->txn.has_met_writer = false;
    parent->chain.child = b;
    parent->chain.is_open = false;
    b->engine->counters.batches_linked++;
}

/* ---- becoming a parent ---- */

static bool expects_followers(const struct batch *b)
{
    return may_be_in_chain(b) && (b->history.has_queued || contention_is_busy(b));
}

/* A plain put can have no child. */
bool chain_needs_transaction(const struct batch *b)
{
    return b->chain.is_link || (expects_followers(b) && !skips_flush(b));
}

bool chain_allows_child(const struct batch *b)
{
    return may_be_in_chain(b) && plan_is_optimistic(&b->plan) && !skips_flush(b);
}

/* Only a commit that writes has a verdict and holds its keys, so any other would end its chain.
 * This deletes a page that never exists, because no object has the id 0. Each gateway has its own,
 * so that they do not conflict there. With disks that costs a flush, which only a link has to wait
 * for anyway. */
void chain_ensure_write(struct batch *b)
{
    const struct copy *owner = NULL;
    struct avo_request unused;
    uint8_t room[KEY_MAX];
    struct cell *page;

    if (b->attempt.has_writes || batch_has_failed(b) ||
        (b->chain.parent == NULL &&
         (b->user->has_slow_commits || !b->plan.is_transaction || !expects_followers(b) ||
          !chain_allows_child(b) || reads_rest_on_watch(b)))) {
        return;
    }
    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        if (cell_write_request(&k->cell, &unused)) {
            return;
        }
        owner = k->origin == COPY_NAMED ? k : owner;
    }
    if (owner != NULL) {
        const uint64_t number = siphash(b->engine->secret, (struct bytes){0});

        page =
            evaluation_overwrite(b, owned_key(KEY_SPACE_PAGES, owner->lock->key, 0, number, room));
        if (page != NULL) {
            cell_delete(page);
        }
    }
}

void chain_note_commit(struct batch *b)
{
    struct engine *e = b->engine;

    b->chain.has_sent_writes = b->attempt.has_writes;
    b->chain.is_open = b->attempt.has_writes && b->txn.expects_child;
    b->chain.sent_us = e->now_us;
    if (b->chain.parent == NULL) {
        b->chain.began_ms = e->now_ms;
    }
    if (b->chain.is_open) {
        e->chains_until_us = e->now_us + 2 * commit_us(b->user);
    }
    e->are_batches_due |= b->chain.is_open && !TAILQ_EMPTY(&e->batches);
}

/* If the next commit began at once, the clients would fall into two groups that take turns, and
 * writers at other gateways would never find the keys free. Behind a quick commit, the
 * gap would cost more than it saves. */
uint64_t chain_gap_us(const struct batch *b)
{
    const uint64_t took_us = b->engine->now_us - b->attempt.began_us;
    const uint64_t trip_us = b->user->round_trip_us;

    if (!b->plan.is_transaction || b->txn.expects_child ||
        took_us <= COMMIT_TRIPS_MAX * greater(trip_us, ROUND_TRIP_US_MIN)) {
        return 0;
    }
    return greater(took_us / LINKS,
                   batch_count_remote_steps(b) > 0 ? trip_us + trip_us / LINKS : 0);
}

/* ---- concluding ---- */

bool chain_awaits_parent(struct batch *b)
{
    b->chain.awaits_parent = b->chain.parent != NULL && !batch_has_failed(b) &&
                             !batch_has_plant(b, GATEWAY_PLANT_LINK_CONCLUDES_FIRST);
    if (b->chain.awaits_parent) {
        batch_expect_answer(b);
    }
    return b->chain.awaits_parent;
}

void chain_excuse_failure(struct batch *b)
{
    if (!b->chain.is_link || !batch_has_failed(b) || b->failure.kind == FAILURE_STORE) {
        return;
    }
    if (b->txn.has_met_writer) {
        contention_note_refused_link(b);
    }
    batch_clear_failure(b);
    batch_interrupt(b);
}

void chain_note_repetition(struct batch *b)
{
    b->engine->counters.links_repeated++;
    b->chain.is_link = false;
    b->history.avoids_link = true;
}

/* A child that has sent writes gets its own outcome. Any other has used values that may not
 * exist. */
static void fail_descendants(struct batch *child)
{
    last_of_chain(child)->chain.is_open = false;
    for (struct batch *b = child; b != NULL; b = b->chain.child) {
        if (!b->chain.has_sent_writes) {
            batch_interrupt(b);
        }
    }
}

struct batch *chain_leave(struct batch *b)
{
    struct batch *child = b->chain.child;

    if (b->chain.parent != NULL) {
        b->chain.parent->chain.child = NULL;
    }
    b->chain = (struct chain_place){.is_link = b->chain.is_link};
    b->txn.parent = NULL;
    if (child == NULL) {
        return NULL;
    }
    child->chain.parent = NULL;
    child->txn.parent = NULL;
    if (batch_has_failed(b)) {
        fail_descendants(child);
    }
    return child->chain.awaits_parent ? child : NULL;
}

/* ---- what the ancestors have ---- */

bool chain_has_ancestor(const struct batch *b, const struct batch *other)
{
    do {
        b = b->chain.parent;
    } while (b != NULL && b != other);
    return b != NULL;
}

/* A writer's copy is put first at its lock. */
struct copy *chain_find_copy(const struct batch *b, struct bytes key)
{
    const struct engine *e = b->engine;
    const struct lock *l =
        b->chain.parent == NULL ? NULL : locks_find(&e->locks, key, siphash(e->secret, key));
    struct copy *k = l == NULL ? NULL : TAILQ_FIRST(&l->holders);

    while (k != NULL && !chain_has_ancestor(b, k->batch)) {
        k = TAILQ_NEXT(k, lock_link);
    }
    return k;
}
