// SPDX-License-Identifier: Apache-2.0
/* GW-23: for each prefix of a user, asks for the replicas' counters, and scans the databases for
 * which those will not do. */
#include "gateway/commands/keys/count.h"

#include "common/level.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/batch.h"

#include <stdckdint.h>

enum { SAMPLE_KEYS = 32, DEADLINE_INDEX = KEY_SPACE_DATABASES };

/* ---- scans ---- */

static unsigned current_database(const struct key_counter *k)
{
    return (unsigned)__builtin_ctz(k->left);
}

static bool needs_scan(const struct key_counter *k, unsigned database)
{
    return database == DEADLINE_INDEX || (k->of_replicas.needs_scan >> database & 1) != 0;
}

static void add_ttl(struct key_count *count, uint64_t ms, uint64_t times)
{
    if (ckd_mul(&ms, ms, times) || ckd_add(&count->ttl_sum_ms, count->ttl_sum_ms, ms)) {
        count->ttl_sum_ms = UINT64_MAX;
    }
}

static void on_found(struct scan *s, const struct scan_entry *entry)
{
    struct key_counter *k = (struct key_counter *)s;
    unsigned database = current_database(k);
    struct reader r = {.rest = entry->value};

    if (database != DEADLINE_INDEX) {
        struct key_count *count = needs_scan(k, database) ? &k->counts[database] : &k->sample;

        count->keys++;
        count->expiring += entry->ttl_ms != 0;
        add_ttl(count, entry->ttl_ms, 1);
    } else if (get_u64(&r) != 0) {
        database = get_u8(&r) % KEY_SPACE_DATABASES;
        k->counts[database].with_expiring_fields += needs_scan(k, database);
    }
    k->scanned_n++;
    if (++k->seen == COUNT_SCAN_MAX) {
        position_set(&k->last, key_space_strip(entry->key));
    }
}

/* A sample does not search a run of deleted keys. */
static bool may_end(struct scan *s, struct bytes position)
{
    const struct key_counter *k = (struct key_counter *)s;

    return position.n > 0 && !needs_scan(k, current_database(k));
}

static void on_scanned(struct scan *s, enum avo_status status);

static void scan_page(struct key_counter *k, bool continues)
{
    const unsigned database = current_database(k);
    const unsigned space = database == DEADLINE_INDEX ? KEY_SPACE_DEADLINES : database;
    const struct bytes prefix = key_space_join(space, position_bytes(&k->prefix), k->stored_prefix);
    const struct bytes last = key_space_join(space, position_bytes(&k->last), k->start);

    k->start[last.n] = 0;
    k->seen = 0;
    k->sample = (struct key_count){0};
    k->has_scanned |= needs_scan(k, database);
    k->scan =
        (struct scan){.found = on_found,
                      .may_end = may_end,
                      .done = on_scanned,
                      .is_of_command = !k->is_for_info,
                      .options = {.prefix = prefix.p,
                                  .prefix_len = prefix.n,
                                  .start = k->start,
                                  .start_len = continues ? last.n + 1 : 0,
                                  .limit = needs_scan(k, database) ? COUNT_SCAN_MAX : SAMPLE_KEYS}};
    if (k->is_for_info) {
        k->scan.options.flags = database == DEADLINE_INDEX ? AVO_SCAN_VALUES : AVO_SCAN_TTL;
    }
    scan_start(&k->scan, k->engine, k->user);
}

static bool count_next_prefix(struct key_counter *k, bool beyond);

static void go_on(struct key_counter *k)
{
    if (k->left != 0) {
        scan_page(k, false);
    } else if (!count_next_prefix(k, true)) {
        k->done(k, AVO_OK);
    }
}

static void on_scanned(struct scan *s, enum avo_status status)
{
    struct key_counter *k = (struct key_counter *)s;
    const unsigned database = current_database(k);
    /* The index needs the right to read. */
    const bool is_missing = k->is_for_info && status == AVO_REFUSED && database == DEADLINE_INDEX;

    if (!needs_scan(k, database)) {
        if (k->sample.expiring != 0) {
            add_ttl(&k->counts[database], k->sample.ttl_sum_ms / k->sample.expiring,
                    k->of_replicas.of[database].expiring);
        }
    } else if (status != AVO_NOT_FOUND && !is_missing) {
        k->done(k, status);
        return;
    } else if (k->give_up_ms != 0 && k->engine->now_ms > k->give_up_ms) {
        k->done(k, AVO_UNAVAILABLE);
        return;
    } else if (k->seen == COUNT_SCAN_MAX) {
        scan_page(k, true);
        return;
    }
    k->left &= k->left - 1;
    go_on(k);
}

/* ---- the counters of the replicas ---- */

static void on_counted(struct scan *s, enum avo_status status)
{
    struct key_counter *k = (struct key_counter *)s;
    struct key_counts *r = &k->of_replicas;
    bool needs_index = status == AVO_USAGE;

    if (status == AVO_USAGE) {
        r->needs_scan = r->wanted;
    } else if (status != AVO_OK) {
        k->done(k, status);
        return;
    }
    k->left = r->needs_scan;
    for (uint32_t left = r->wanted; left != 0 && status == AVO_OK; left &= left - 1) {
        const unsigned d = (unsigned)__builtin_ctz(left);

        if (needs_scan(k, d)) {
            needs_index |= r->of[d].with_expiring_fields != 0;
            continue;
        }
        k->counts[d].keys += r->of[d].keys;
        k->counts[d].expiring += r->of[d].expiring;
        k->counts[d].with_expiring_fields += r->of[d].with_expiring_fields;
        k->left |= (uint32_t)(k->is_for_info && r->of[d].expiring != 0) << d;
    }
    k->left |= (uint32_t)(k->is_for_info && needs_index) << DEADLINE_INDEX;
    go_on(k);
}

/* False: all are counted. */
static bool count_next_prefix(struct key_counter *k, bool beyond)
{
    struct bytes prefix;

    if (!next_prefix_of(&k->user->copied.access, NULL, (struct bytes){0},
                        beyond ? position_bytes(&k->prefix) : (struct bytes){0}, beyond, &prefix)) {
        return false;
    }
    position_set(&k->prefix, prefix);
    k->of_replicas.prefix = position_bytes(&k->prefix);
    k->scan = (struct scan){.counts = &k->of_replicas, .done = on_counted};
    scan_start(&k->scan, k->engine, k->user);
    return true;
}

bool key_counter_start(struct key_counter *k, uint32_t databases)
{
    memset(k->counts, 0, sizeof(k->counts));
    k->scanned_n = 0;
    k->has_scanned = false;
    k->of_replicas.wanted = databases;
    k->of_replicas.scan_max = COUNT_SCAN_MAX;
    return count_next_prefix(k, false);
}

/* ---- DBSIZE ---- */

/* It lies on the fiber of its command. */
struct caller {
    STAILQ_ENTRY(caller) link;
    struct call *call;
    uint64_t keys;
};

/* A count that is under way may miss a caller's writes, so later callers share the next one. */
struct shared_count {
    struct key_counter counter; /* first */
    STAILQ_HEAD(, caller) served, waiting;
};

static void answer_served(struct shared_count *n, enum avo_status status)
{
    struct caller *a;

    while ((a = STAILQ_FIRST(&n->served)) != NULL) {
        STAILQ_REMOVE_HEAD(&n->served, link);
        a->keys = n->counter.counts[a->call->database].keys;
        batch_note_answer(a->call->batch, status);
    }
}

static void serve_waiting(struct shared_count *n)
{
    const struct caller *a;
    uint32_t databases = 0;

    STAILQ_CONCAT(&n->served, &n->waiting);
    STAILQ_FOREACH (a, &n->served, link) {
        databases |= 1U << a->call->database;
    }
    if (databases != 0 && !key_counter_start(&n->counter, databases)) {
        answer_served(n, AVO_REFUSED); /* The user has lost its right meanwhile. */
    }
}

static void on_shared_count(struct key_counter *k, enum avo_status status)
{
    answer_served((struct shared_count *)k, status);
    serve_waiting((struct shared_count *)k);
}

bool count_database(struct call *c, uint64_t *ret)
{
    struct engine *e = c->session->engine;
    struct user *u = c->session->user;
    struct shared_count *n = u->shared_count;
    struct caller self = {.call = c};

    if (n == NULL) {
        if ((n = u->shared_count = memory_take(&e->memory, sizeof(*n))) == NULL) {
            batch_fail(c->batch, AVO_NO_MEMORY);
            return false;
        }
        memset(n, 0, sizeof(*n));
        n->counter.engine = e;
        n->counter.user = u;
        n->counter.done = on_shared_count;
        STAILQ_INIT(&n->served);
        STAILQ_INIT(&n->waiting);
    }
    if (!STAILQ_EMPTY(&n->served)) {
        STAILQ_INSERT_TAIL(&n->waiting, &self, link);
    } else if (key_counter_start(&n->counter, 1U << c->database)) {
        STAILQ_INSERT_TAIL(&n->served, &self, link);
    } else {
        *ret = 0;
        return true;
    }
    batch_expect_answer(c->batch);
    if (!evaluation_wait(c->batch)) {
        return false;
    }
    *ret = self.keys;
    return true;
}

void count_end_user(struct engine *e, struct user *u)
{
    memory_give(&e->memory, u->shared_count, sizeof(*u->shared_count));
    u->shared_count = NULL;
}
