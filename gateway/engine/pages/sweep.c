// SPDX-License-Identifier: Apache-2.0
/*
 * OBJ-8: finds the objects whose pages may be garbage. Two passes run side by side, each in rounds
 * of a few objects. One lists the garbage markers. The other, the scrub, lists the pages.
 * The scrub is slow, because it only has to find what no marker names.
 *
 * FWD-15: a third pass scrubs only the ranges in which a user's ledgers lie. Those have no markers,
 * because every gateway would check each marker once a second for as long as its ledger lives.
 */
#include "gateway/engine/pages/sweep.h"

#include "common/arithmetic.h"
#include "gateway/engine/group.h"
#include "gateway/engine/pages/pages.h"
#include "trusted/wire/page_keys.h"

enum {
    ROUND_KEYS = 64,
    SCRUB_OBJECTS_MAX = 16, /* in a round */
    /* Times, as multiples or fractions of the engine's sweep_ms. */
    SLOW_SCRUB_PERIODS = 10,
    PERIODS_WITH_RULES = 5, /* A pass of a user with rules takes a scan for each database. */
    PERIODS_OF_HASTE = 5,
    LEDGER_SCRUB_LEASES = 6, /* of the engine's lease_ms: half the life of a ledger */
    HASTY_PASSES_PER_PERIOD = 10,
    RIGHTS = ACCESS_READ | ACCESS_WRITE | ACCESS_SCAN,
};

struct pass {
    struct scan scan; /* first */
    struct sweep_round round;
    unsigned spaces; /* KEY_SPACE_MARKERS or KEY_SPACE_PAGES */
    bool is_of_ledgers;
    uint64_t due_ms;
    bool is_running, is_cut, has_freed, has_failed_to_list;
    bool has_left_work;         /* to another gateway, since the pass began */
    size_t listed_n, objects_n; /* in this round */
    /* A user with rules has one range for each rule and database; any other has one. */
    unsigned range;
    size_t start_len, last_len; /* start_len 0: the beginning of the range */
    uint8_t start[KEY_MAX], last[KEY_MAX];
    uint8_t bound[KEY_SPACE_HEAD_LEN + ACCESS_PREFIXES_MAX + 1];
};

struct sweep {
    struct pass markers, scrub;
    uint64_t hasty_until_ms; /* Until then writers may be waiting for evicted pages (EVI-7). */
    uint64_t commands;       /* the engine's counter at the last tick */
    uint64_t freed_ms;       /* when a round last found garbage */
};

struct ledger_scrub {
    struct pass pass;
};

/* A batch that waits for one whole pass over the markers. */
struct sweep_waiter {
    LIST_ENTRY(sweep_waiter) link;
    struct batch *batch;
    struct sweep *sweep;
    uint64_t until_ms;
    bool has_pass_begun;
};

/* ---- ranges ---- */

bool sweep_covers_all(const struct user *u)
{
    return access_lacks_range(&u->copied.access, RIGHTS, (struct bytes){0}, (struct bytes){0}) == 0;
}

/* The owner of a ledger begins with the prefix of a rule, and a zero byte. */
static bool find_ledger_range(struct pass *p, struct avo_scan_options *ret)
{
    const struct access *a = &p->round.user->copied.access;

    for (; p->range < greater(a->rules_n, 1); p->range++) {
        const struct bytes prefix = rule_prefix(a, p->range);

        if (access_lacks_key(a, RIGHTS, prefix) == 0) {
            const size_t n = key_space_join(p->spaces, prefix, p->bound).n;

            p->bound[n] = 0;
            ret->prefix = p->bound;
            ret->prefix_len = n + 1;
            return true;
        }
        p->start_len = 0;
    }
    return false;
}

/* Sets the bounds of the present range, or of the next that the user may sweep. False: none. */
static bool find_range(struct pass *p, struct avo_scan_options *ret)
{
    const struct access *a = &p->round.user->copied.access;

    if (p->is_of_ledgers) {
        return find_ledger_range(p, ret);
    }
    if (sweep_covers_all(p->round.user)) {
        ret->end = p->bound;
        ret->end_len =
            key_space_join(p->spaces + KEY_SPACE_DATABASES, (struct bytes){0}, p->bound).n;
        if (p->start_len == 0) {
            p->start_len = key_space_join(p->spaces, (struct bytes){0}, p->start).n;
        }
        return p->range == 0;
    }
    for (size_t rule = 0, at = 0; rule < a->rules_n; at += a->rule[rule++].prefix_n) {
        const struct bytes prefix = {a->prefix + at, a->rule[rule].prefix_n};

        if (rule != p->range / KEY_SPACE_DATABASES) {
            continue;
        }
        if (access_lacks_key(a, RIGHTS, prefix) == 0) {
            ret->prefix = p->bound;
            ret->prefix_len =
                key_space_join(p->spaces + p->range % KEY_SPACE_DATABASES, prefix, p->bound).n;
            return true;
        }
        p->range = (unsigned)(rule + 1) * KEY_SPACE_DATABASES;
        p->start_len = 0;
    }
    return false;
}

/* ---- pace ---- */

static bool is_slow_scrub(const struct pass *p)
{
    return p->spaces == KEY_SPACE_PAGES;
}

static uint64_t period_of(const struct pass *p)
{
    const struct engine *e = p->round.engine;
    const struct user *u = p->round.user;
    const uint64_t ms = e->sweep_ms * (sweep_covers_all(u) ? 1 : PERIODS_WITH_RULES);

    if (p->is_of_ledgers) {
        return LEDGER_SCRUB_LEASES * e->lease_ms;
    }
    if (is_slow_scrub(p)) {
        return ms * SLOW_SCRUB_PERIODS;
    }
    return e->now_ms < u->sweep->hasty_until_ms ? ms / HASTY_PASSES_PER_PERIOD : ms;
}

static void pause_for(struct pass *p, uint64_t ms)
{
    p->is_running = false;
    p->due_ms = p->round.engine->now_ms + ms;
    engine_wake_at(p->round.engine, p->due_ms);
}

static void hurry(const struct engine *e, struct sweep *s)
{
    s->hasty_until_ms = e->now_ms + PERIODS_OF_HASTE * e->sweep_ms;
}

/* Gateways do not agree on who sweeps. One that mostly finds its work done leaves it to the other
 * for a period. */
static uint64_t pause_after_round(const struct pass *p)
{
    const struct sweep_round *r = &p->round;

    if (r->lost_n > r->freed_n || (r->has_failed && r->freed_n == 0)) {
        return period_of(p);
    }
    if (r->freed_n > 0 || p->listed_n == 0 || p->spaces == KEY_SPACE_MARKERS) {
        return 0;
    }
    return p->is_of_ledgers ? r->engine->sweep_ms : period_of(p);
}

/* ---- batches that wait for room ---- */

static void end_wait(struct sweep_waiter *w)
{
    struct batch *b = w->batch;

    if (status_is_full_store(b->failure.status) &&
        w->sweep->freed_ms >= b->attempt.began_us / 1000) {
        batch_clear_failure(b);
        batch_interrupt(b);
    }
    LIST_REMOVE(w, link);
    memory_give(&b->engine->memory, w, sizeof(*w));
    batch_note_progress(b);
    batch_note_answer(b, AVO_OK);
}

/* Ends the waits at this sweep that have seen its pass begin, or all of them. */
static void end_waits(struct engine *e, const struct sweep *s, bool ends_all)
{
    for (struct sweep_waiter *w = LIST_FIRST(&e->sweep_waiters), *next; w != NULL; w = next) {
        next = LIST_NEXT(w, link);
        if (w->sweep == s && (ends_all || w->has_pass_begun)) {
            end_wait(w);
        }
    }
}

static void end_overdue_waits(struct engine *e)
{
    for (struct sweep_waiter *w = LIST_FIRST(&e->sweep_waiters), *next; w != NULL; w = next) {
        next = LIST_NEXT(w, link);
        if (e->now_ms >= w->until_ms || e->sweep_ms == 0) {
            end_wait(w);
        } else {
            engine_wake_at(e, w->until_ms);
        }
    }
}

/* The first batch that waits for this pass, or NULL. */
static struct sweep_waiter *next_waiter(const struct pass *p, struct sweep_waiter *w)
{
    while (w != NULL && &w->sweep->markers != p) {
        w = LIST_NEXT(w, link);
    }
    return w;
}

static struct sweep_waiter *first_waiter(const struct pass *p)
{
    return next_waiter(p, LIST_FIRST(&p->round.engine->sweep_waiters));
}

/* The user that sweeps for all, or else the batch's own. NULL: there is none. */
static struct sweep *sweep_for(const struct batch *b)
{
    const struct user *u;

    LIST_FOREACH (u, &b->engine->users, link) {
        if (u->replicas != 0 && sweep_covers_all(u) && u->sweep != NULL &&
            !u->sweep->markers.has_failed_to_list) {
            return u->sweep;
        }
    }
    return b->user->sweep;
}

bool sweep_await(struct batch *b)
{
    struct engine *e = b->engine;
    struct sweep *s = user_may_expect_room(e, b->user) ? sweep_for(b) : NULL;
    struct sweep_waiter *w;

    /* Only the main engine knows the gateway's other users. */
    if (engine_is_extra(e) && user_may_expect_room(e, b->user) && !sweep_covers_all(b->user) &&
        !b->has_effects && !TAILQ_FIRST(&b->steps)->session->is_internal) {
        batch_return_to_main(b);
        return false;
    }
    w = s == NULL ? NULL : memory_take(&e->memory, sizeof(*w));
    if (w == NULL) {
        return false;
    }
    *w = (struct sweep_waiter){.batch = b, .sweep = s, .until_ms = e->now_ms + e->lease_ms};
    LIST_INSERT_HEAD(&e->sweep_waiters, w, link);
    batch_expect_answer(b);
    hurry(e, s);
    if (!s->markers.has_left_work) {
        s->markers.due_ms = e->now_ms;
    }
    engine_wake_at(e, e->now_ms);
    return true;
}

/* ---- a round, from its end to its beginning ---- */

static void end_round(struct sweep_round *r)
{
    struct pass *p = (struct pass *)(void *)((char *)r - offsetof(struct pass, round));

    if (p->is_cut && !p->has_failed_to_list) {
        memcpy(p->start, p->last, p->last_len);
        p->start_len = p->last_len;
    } else if (!p->has_failed_to_list || !sweep_covers_all(r->user)) {
        p->range++;
        p->start_len = 0;
    }
    if (p->is_of_ledgers) { /* Its user may have no other passes. */
        pause_for(p, pause_after_round(p));
        return;
    }
    if (r->freed_n > 0) {
        p->has_freed = true;
        hurry(r->engine, r->user->sweep);
    }
    if (r->has_spared) {
        hurry(r->engine, r->user->sweep);
    }
    if (r->freed_n + r->lost_n > 0) {
        r->user->sweep->freed_ms = r->engine->now_ms;
    }
    p->has_left_work |= r->lost_n > 0;
    pause_for(p, pause_after_round(p));
    if (p->has_failed_to_list && first_waiter(p) != NULL) {
        end_waits(r->engine, r->user->sweep, true);
    }
}

static void end_pass(struct pass *p)
{
    const bool has_freed = p->has_freed;

    p->range = 0;
    p->start_len = 0;
    p->has_freed = false;
    if (!p->has_left_work && first_waiter(p) != NULL) {
        end_waits(p->round.engine, p->round.user->sweep, false);
    }
    if ((has_freed && !is_slow_scrub(p)) || (first_waiter(p) != NULL && !p->has_left_work)) {
        pause_for(p, 0);
    } else {
        pause_for(p, period_of(p));
    }
}

/* `last` becomes the key of the object's lease, so that the next round skips its other keys. */
static void on_listed(struct scan *scan, const struct scan_entry *entry)
{
    struct pass *p = (struct pass *)scan;
    const struct bytes key = entry->key;
    const size_t number_len = sizeof(PAGE_SERIAL_LEASE);
    const bool is_of_object = owned_key_is_valid(key) && owned_key_number(key) != PAGE_SERIAL_LEASE;

    p->listed_n++;
    if (p->is_cut ||
        (is_of_object && key.n == p->last_len && memcmp(key.p, p->last, key.n - number_len) == 0)) {
        return;
    }
    bytes_copy(p->last, key);
    p->last_len = key.n;
    if (is_of_object) {
        memset(p->last + key.n - number_len, UINT8_MAX, number_len);
        p->round.has_failed |= !sweep_round_add(&p->round, key, entry->value.n > 0);
        p->is_cut = ++p->objects_n == SCRUB_OBJECTS_MAX && p->spaces == KEY_SPACE_PAGES;
    }
}

static void on_all_listed(struct scan *scan, enum avo_status status)
{
    struct pass *p = (struct pass *)scan;

    p->has_failed_to_list = status != AVO_NOT_FOUND;
    p->round.has_failed |= p->has_failed_to_list;
    p->is_cut |= p->listed_n == ROUND_KEYS;
    if (p->round.jobs_n == 0) {
        end_round(&p->round);
    } else {
        sweep_round_start(&p->round);
    }
}

static void begin_round(struct pass *p)
{
    const bool is_first = p->range == 0 && p->start_len == 0;

    p->scan = (struct scan){.options.limit = ROUND_KEYS, .found = on_listed, .done = on_all_listed};
    p->round.freed_n = p->round.lost_n = p->listed_n = p->objects_n = p->last_len = 0;
    p->round.has_failed = p->round.has_spared = p->round.is_urgent = p->is_cut = false;
    if (p->spaces == KEY_SPACE_MARKERS) {
        p->scan.options.flags = AVO_SCAN_VALUES;
    }
    p->has_left_work &= !is_first;
    for (struct sweep_waiter *w = first_waiter(p); w != NULL;
         w = next_waiter(p, LIST_NEXT(w, link))) {
        w->has_pass_begun |= is_first;
        p->round.is_urgent |= status_is_full_store(w->batch->failure.status);
    }
    if (!find_range(p, &p->scan.options)) {
        end_pass(p);
        return;
    }
    p->scan.options.start = p->start_len == 0 ? NULL : p->start;
    p->scan.options.start_len = p->start_len;
    p->is_running = true;
    scan_start(&p->scan, p->round.engine, p->round.user);
}

/* ---- who sweeps ---- */

static void init_pass(struct pass *p, struct engine *e, struct user *u, unsigned spaces)
{
    p->round = (struct sweep_round){.engine = e, .user = u, .ended = end_round};
    p->spaces = spaces;
    p->due_ms = e->now_ms + e->sweep_ms;
}

static void tick_pass(struct engine *e, struct pass *p)
{
    if (p->is_running) {
        return;
    }
    if (p->due_ms > e->now_ms + period_of(p)) { /* The sweep has begun to hurry. */
        p->due_ms = e->now_ms + period_of(p);
    }
    if (e->now_ms >= p->due_ms) {
        begin_round(p);
    } else {
        engine_wake_at(e, p->due_ms);
    }
}

/* Returns false if the user cannot sweep at present. */
static bool tick_user(struct engine *e, struct user *u)
{
    struct sweep *s = u->sweep;

    if (s == NULL) {
        if ((s = u->sweep = memory_take(&e->memory, sizeof(*s))) == NULL) {
            return false;
        }
        memset(s, 0, sizeof(*s));
        init_pass(&s->markers, e, u, KEY_SPACE_MARKERS);
        init_pass(&s->scrub, e, u, KEY_SPACE_PAGES);
    }
    if (u->eviction != NULL && u->eviction->mode != EVICTION_NONE) {
        if (s->commands != e->counters.commands) {
            hurry(e, s);
        }
        s->commands = e->counters.commands;
        engine_wake_at(e, e->now_ms + e->sweep_ms / HASTY_PASSES_PER_PERIOD + 1);
    }
    tick_pass(e, &s->markers);
    if (!e->skips_scrub) {
        tick_pass(e, &s->scrub);
    }
    return !s->markers.has_failed_to_list;
}

void sweep_choose_users(struct engine *e, bool (*try_user)(struct engine *e, struct user *u))
{
    struct user *u;

    if (e->sweep_ms == 0) {
        return;
    }
    engine_wake_at(e, e->now_ms + e->sweep_ms);
    LIST_FOREACH (u, &e->users, link) {
        if (u->replicas != 0 && sweep_covers_all(u) && try_user(e, u)) {
            return;
        }
    }
    LIST_FOREACH (u, &e->users, link) {
        if (u->replicas != 0 && !sweep_covers_all(u)) {
            (void)try_user(e, u);
        }
    }
}

static void scrub_ledgers(struct engine *e, struct user *u)
{
    if (u->ledger_scrub == NULL) {
        if ((u->ledger_scrub = memory_take(&e->memory, sizeof(*u->ledger_scrub))) == NULL) {
            return;
        }
        memset(u->ledger_scrub, 0, sizeof(*u->ledger_scrub));
        init_pass(&u->ledger_scrub->pass, e, u, KEY_SPACE_PAGES);
        u->ledger_scrub->pass.is_of_ledgers = true;
        pause_for(&u->ledger_scrub->pass, period_of(&u->ledger_scrub->pass));
    }
    tick_pass(e, &u->ledger_scrub->pass);
}

static void tick(struct engine *e)
{
    struct user *u = e->forwardings_n > 0 && e->sweep_ms != 0 ? LIST_FIRST(&e->users) : NULL;

    end_overdue_waits(e);
    sweep_choose_users(e, tick_user);
    for (; u != NULL; u = LIST_NEXT(u, link)) {
        if (u->scrubs_ledgers) {
            scrub_ledgers(e, u);
        }
    }
}

/* The driver has ended the user's scans, and gives no more answers. */
static void end_user(struct engine *e, struct user *u)
{
    if (u->ledger_scrub != NULL) {
        sweep_round_cancel(&u->ledger_scrub->pass.round);
        memory_give(&e->memory, u->ledger_scrub, sizeof(*u->ledger_scrub));
        u->ledger_scrub = NULL;
    }
    if (u->sweep != NULL) {
        end_waits(e, u->sweep, true);
        sweep_round_cancel(&u->sweep->markers.round);
        sweep_round_cancel(&u->sweep->scrub.round);
        memory_give(&e->memory, u->sweep, sizeof(*u->sweep));
        u->sweep = NULL;
    }
}

const struct family pages_family = {
    .group = "generic", .tick = tick, .end_user = end_user, .end_engine = pages_fini};
