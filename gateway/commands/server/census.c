// SPDX-License-Identifier: Apache-2.0
/* GW-23: keeps the last count of a user's keys for INFO, and decides when to count again. */
#include "gateway/commands/keys/count.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/commands/server/admin.h"
#include "gateway/commands/server/usage.h"

enum {
    WAIT_MS = 250, /* of an INFO, for a count that is under way */
    /* A scan's count stands for so many times as long as it took, which bounds the load. */
    REST_FACTOR = 20,
    SHORT_MS = 20,   /* A scan that is quicker is made for each INFO. */
    IDLE_MS = 60000, /* A count is given up if nobody has asked for so long. */
};

struct asker {
    STAILQ_ENTRY(asker) link;
    struct call *call;
    command_handler *answer;
    uint64_t until_ms;
};

struct census {
    struct key_counter counter;                /* first, so that it leads back to the census */
    STAILQ_HEAD(, asker) askers, first_askers; /* The latter wait for the first count. */
    bool is_running, is_known, is_cheap;
    uint64_t began_ms, ended_ms, scan_ms;
    struct key_count counts[KEY_SPACE_DATABASES];
};

static void settle(struct engine *e, struct asker *a)
{
    struct call *c = a->call;

    memory_give(&e->memory, a, sizeof(*a));
    c->pending--;
    call_settle(c);
}

static void answer_askers(struct census *n)
{
    struct engine *e = n->counter.engine;
    struct asker *a;

    while ((a = STAILQ_FIRST(&n->askers)) != NULL &&
           (!(n->is_running || n->counter.user->wants_usage) || e->now_ms >= a->until_ms)) {
        STAILQ_REMOVE_HEAD(&n->askers, link);
        a->answer(a->call);
        settle(e, a);
    }
    if (a != NULL) {
        engine_wake_at(e, a->until_ms);
    }
}

static void end_count(struct key_counter *k, enum avo_status status)
{
    struct census *n = (struct census *)k;
    struct asker *a;

    if (status == AVO_OK) {
        memcpy(n->counts, k->counts, sizeof(n->counts));
        n->is_known = true;
        n->ended_ms = k->engine->now_ms;
        n->scan_ms = k->has_scanned ? n->ended_ms - n->began_ms : 0;
        /* Between zones even a short scan takes longer than SHORT_MS, but at hardly any cost. */
        n->is_cheap = n->scan_ms < (k->scanned_n < COUNT_SCAN_MAX ? WAIT_MS : SHORT_MS);
    }
    n->is_running = false;
    k->user->references--;
    while ((a = STAILQ_FIRST(&n->first_askers)) != NULL) {
        STAILQ_REMOVE_HEAD(&n->first_askers, link);
        if (status == AVO_OK) {
            a->answer(a->call);
        } else {
            reply_error(&a->call->reply, "UNAVAILABLE The keys could not be counted");
        }
        settle(k->engine, a);
    }
    answer_askers(n);
}

/* NULL: out of memory. */
static struct census *census_of(struct engine *e, struct user *u)
{
    if (u->census == NULL && (u->census = memory_take(&e->memory, sizeof(*u->census))) != NULL) {
        memset(u->census, 0, sizeof(*u->census));
        u->census->counter.engine = e;
        u->census->counter.user = u;
        u->census->counter.is_for_info = true;
        u->census->counter.done = end_count;
        STAILQ_INIT(&u->census->askers);
        STAILQ_INIT(&u->census->first_askers);
    }
    return u->census;
}

void census_await(struct call *c, command_handler *answer, bool needs_counts)
{
    struct engine *e = c->session->engine;
    struct user *u = c->session->user;
    struct census *n = census_of(e, u);
    struct asker *a = n == NULL ? NULL : memory_take(&e->memory, sizeof(*a));
    bool waits;

    if (a == NULL) {
        answer(c);
        return;
    }
    /* To wait is of no use for a store that is silent, or a count that is known to take longer. */
    waits = n->scan_ms < WAIT_MS && (!n->is_running || e->now_ms - n->began_ms < WAIT_MS) &&
            u->replicas != 0;
    if (!n->is_running && (n->is_cheap || e->now_ms - n->ended_ms >= REST_FACTOR * n->scan_ms)) {
        n->began_ms = e->now_ms;
        n->is_running = key_counter_start(&n->counter, (1U << KEY_SPACE_DATABASES) - 1);
        u->references += n->is_running;
    }
    n->counter.give_up_ms = e->now_ms + IDLE_MS;
    u->wants_usage |= !needs_counts && session_may_see_status(c->session);
    waits |= u->wants_usage && !u->usage.is_known && u->replicas != 0; /* It has no older figure. */
    *a = (struct asker){.call = c, .answer = answer, .until_ms = e->now_ms + WAIT_MS};
    if (needs_counts && n->is_running && !n->is_known) {
        STAILQ_INSERT_TAIL(&n->first_askers, a, link);
    } else if (waits && (n->is_running || u->wants_usage)) {
        STAILQ_INSERT_TAIL(&n->askers, a, link);
        engine_wake_at(e, a->until_ms);
    } else {
        memory_give(&e->memory, a, sizeof(*a));
        answer(c);
        return;
    }
    c->pending++;
}

const struct key_count *census_counts(const struct session *s, uint64_t *ret_age_ms)
{
    const struct census *n = s->user->census;

    if (n == NULL || !n->is_known || !session_is_whole_user(s)) {
        return NULL;
    }
    *ret_age_ms = s->engine->now_ms - n->ended_ms;
    return n->counts;
}

void usage_finish(struct engine *e, struct user *u)
{
    (void)e;
    u->wants_usage = false;
    if (u->census != NULL) {
        answer_askers(u->census);
    }
}

void census_tick(struct engine *e)
{
    struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        if (u->census != NULL) {
            answer_askers(u->census);
        }
    }
}

/* A gateway that ends does not wait for a count. */
void census_end(struct engine *e, struct user *u)
{
    if (u->census != NULL && u->census->is_running) {
        TAILQ_REMOVE(&u->scans, &u->census->counter.scan, link);
        u->references--;
    }
    memory_give(&e->memory, u->census, sizeof(*u->census));
    u->census = NULL;
}
