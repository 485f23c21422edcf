// SPDX-License-Identifier: Apache-2.0
/* HFE-5: scans the replicas' index of deadlines in rounds, and purges the hashes that are due. */
#include "common/level.h"
#include "gateway/commands/collection/field_expiry.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/pages/sweep.h"
#include "trusted/wire/deadline_index.h"

enum {
    ROUND_ENTRIES = 256,
    /* Times, as multiples or fractions of the engine's sweep_ms. */
    IDLE_ROUNDS_PER_PERIOD = 8,
    HASTY_ROUNDS_PER_PERIOD = 100,
    HASTY_PASSES_PER_PERIOD = 20,
    PERIODS_WHILE_EMPTY = 4,
    PERIODS_UNTIL_STALE = 2,
    RIGHTS = ACCESS_READ | ACCESS_WRITE | ACCESS_SCAN,
};

struct field_sweep {
    struct scan scan; /* first */
    struct engine *engine;
    struct user *user;
    uint64_t due_ms, pass_ended_ms;
    size_t pending_n;                     /* of this round: its scan and its visits */
    size_t listed_n, visited_n, purged_n; /* likewise */
    size_t start_len, last_len;           /* start_len 0: the beginning of the range */
    unsigned range;                       /* A user with rules has one range for each rule. */
    bool is_in_pass, is_hasty, has_entries, has_failed;
    int64_t next_deadline_ms; /* the earliest that was seen since the pass began, or INT64_MAX */
    uint8_t start[KEY_MAX], last[KEY_MAX], bound[KEY_SPACE_HEAD_LEN + ACCESS_PREFIXES_MAX];
};

/* The work for one entry that is due. It holds a reference to the user. */
struct visit {
    struct ask ask; /* first */
    struct field_sweep *sweep;
    int64_t deadline_ms, true_deadline_ms;
    size_t key_len, value_len, owner_len;
    uint8_t key[KEY_MAX], value[DEADLINE_ENTRY_MAX], owner[KEY_SPACE_HEAD_LEN + KEY_MAX];
};

static void expect_deadline(struct field_sweep *w, int64_t deadline_ms)
{
    if (deadline_ms > 0 && deadline_ms < w->next_deadline_ms) {
        w->next_deadline_ms = deadline_ms;
        engine_wake_at(w->engine, w->engine->now_ms + 1);
    }
}

void field_expiry_expect(const struct call *c, const struct collection *s)
{
    struct user *u;

    LIST_FOREACH (u, &c->session->engine->users, link) {
        if (u->field_sweep != NULL) {
            expect_deadline(u->field_sweep, hash_next_deadline(s));
        }
    }
}

/* Gateways do not agree on who sweeps. One that mostly finds its work done slows down. */
static void note_progress(struct field_sweep *w)
{
    struct engine *e = w->engine;
    const bool has_rival = 2 * w->purged_n < w->visited_n;

    if (--w->pending_n > 0) {
        return;
    }
    w->due_ms = e->now_ms;
    if (w->listed_n < ROUND_ENTRIES) {
        w->range++;
        w->start_len = 0;
    } else {
        memcpy(w->start, w->last, w->last_len);
        w->start_len = w->last_len;
        if (has_rival || w->purged_n < ROUND_ENTRIES / 16) {
            w->due_ms += e->sweep_ms / (w->is_hasty && !has_rival ? HASTY_ROUNDS_PER_PERIOD
                                                                  : IDLE_ROUNDS_PER_PERIOD);
        }
    }
    engine_wake_at(e, w->due_ms);
}

/* ---- a visit, from its end to its beginning ---- */

static void end_visit(struct ask *a, const struct avo_result *result)
{
    struct field_sweep *w = ((struct visit *)a)->sweep;

    (void)result;
    memory_give(&w->engine->memory, a, sizeof(struct visit));
    w->user->references--;
    w->engine->background_n--;
    note_progress(w);
}

static void send(struct visit *v, const struct avo_request *request,
                 void (*done)(struct ask *a, const struct avo_result *result))
{
    v->ask = (struct ask){.done = done, .since_ms = v->sweep->engine->now_ms, .request = *request};
    STAILQ_INSERT_TAIL(&v->sweep->user->asks, &v->ask, link);
}

/* An entry that still disagrees with its root is left over, as from before a split of its group.
 * The write is not conditional, because the tag that follows the entry's belongs to the root. */
static void on_entry_read(struct ask *a, const struct avo_result *result)
{
    struct visit *v = (struct visit *)a;
    struct avo_request q = {.op = AVO_DELETE, .key = v->key, .key_len = v->key_len};

    if (result->status != AVO_OK ||
        !bytes_equal(result_value(result), (struct bytes){v->value, v->value_len})) {
        end_visit(a, NULL);
        return;
    }
    if (v->true_deadline_ms != 0) {
        put_u64(&(struct writer){.to = {v->value, v->value_len}}, (uint64_t)v->true_deadline_ms);
        q.op = AVO_PUT;
        q.value = v->value;
        q.value_len = v->value_len;
    }
    send(v, &q, end_visit);
}

static void on_purged(void *arg, const struct purge_result *result)
{
    struct visit *v = arg;
    struct field_sweep *w = v->sweep;
    const int64_t overdue_ms = dates_cluster_ms(w->engine, w->user) - v->deadline_ms;

    if (result->removed_n > 0) {
        w->purged_n++;
        expect_deadline(w, result->next_ms);
    } else if (result->has_succeeded && result->next_ms != v->deadline_ms &&
               overdue_ms > (int64_t)(PERIODS_UNTIL_STALE * w->engine->sweep_ms)) {
        v->true_deadline_ms = result->next_ms;
        send(v, &(struct avo_request){.op = AVO_GET, .key = v->key, .key_len = v->key_len},
             on_entry_read);
        return;
    }
    end_visit(&v->ask, NULL);
}

static void purge(struct visit *v, struct bytes key)
{
    if (key.n == 0 || !field_expiry_purge(v->sweep->engine, v->sweep->user, key, on_purged, v)) {
        end_visit(&v->ask, NULL);
    }
}

/* KND-11: only the value has the name of a long key. */
static void on_alias_read(struct ask *a, const struct avo_result *result)
{
    struct visit *v = (struct visit *)a;
    struct buffer key = {.memory = &v->sweep->engine->memory};
    const unsigned database = key_space_of((struct bytes){v->owner, v->owner_len});
    struct named_value named;

    if (result->status == AVO_OK && result->kind == AVO_LONG_KEY &&
        named_value_decode(result_value(result), &named)) {
        purge(v, stored_key_append(v->sweep->engine, database, named.name, &key));
    } else {
        on_purged(v, &(struct purge_result){.has_succeeded = !result_is_failure(result)});
    }
    buffer_clear(&key);
}

static void begin_visit(struct field_sweep *w, const struct scan_entry *entry)
{
    struct visit *v = memory_take(&w->engine->memory, sizeof(*v));
    struct reader r = {.rest = entry->value};

    if (v == NULL) {
        return;
    }
    v->sweep = w;
    v->deadline_ms = (int64_t)get_u64(&r);
    v->key_len = entry->key.n;
    v->value_len = entry->value.n;
    bytes_copy(v->key, entry->key);
    bytes_copy(v->value, entry->value);
    v->owner_len = key_space_join(get_u8(&r), key_space_user_key(entry->key), v->owner).n;
    bytes_copy(v->owner + v->owner_len, r.rest);
    v->owner_len += r.rest.n;
    w->pending_n++;
    w->visited_n++;
    w->user->references++;
    w->engine->background_n++;

    const struct bytes owner = {v->owner, v->owner_len};

    if (owner.n > KEY_MAX || key_space_of(owner) >= KEY_SPACE_DATABASES) {
        on_purged(v, &(struct purge_result){.has_succeeded = true}); /* A client has forged it. */
    } else if (key_is_alias(key_space_strip(owner))) {
        send(v,
             &(struct avo_request){
                 .op = AVO_GET, .flags = AVO_ANY_KIND, .key = owner.p, .key_len = owner.n},
             on_alias_read);
    } else {
        purge(v, owner);
    }
}

/* ---- rounds and passes ---- */

static void on_listed(struct scan *scan, const struct scan_entry *entry)
{
    struct field_sweep *w = (struct field_sweep *)scan;
    const int64_t deadline_ms = (int64_t)get_u64(&(struct reader){.rest = entry->value});

    w->listed_n++;
    w->has_entries = true;
    bytes_copy(w->last, entry->key);
    w->last_len = entry->key.n;
    if (deadline_ms > dates_cluster_ms(w->engine, w->user)) {
        expect_deadline(w, deadline_ms);
    } else if (deadline_ms > 0 && owned_key_is_valid(entry->key) &&
               entry->value.n <= DEADLINE_ENTRY_MAX && !w->user->is_leaving) {
        begin_visit(w, entry);
    }
}

static void on_all_listed(struct scan *scan, enum avo_status status)
{
    struct field_sweep *w = (struct field_sweep *)scan;

    w->has_failed = status != AVO_NOT_FOUND;
    note_progress(w);
}

/* Finds the prefix of the present range, or of the next that the user may sweep. */
static bool find_prefix(struct field_sweep *w, struct bytes *ret)
{
    const struct access *a = &w->user->copied.access;

    *ret = (struct bytes){0};
    if (sweep_covers_all(w->user)) {
        return w->range == 0;
    }
    for (size_t rule = 0, at = 0; rule < a->rules_n; at += a->rule[rule++].prefix_n) {
        *ret = (struct bytes){a->prefix + at, a->rule[rule].prefix_n};
        if (rule >= w->range && access_lacks_key(a, RIGHTS, *ret) == 0) {
            w->range = (unsigned)rule;
            return true;
        }
    }
    return false;
}

static void begin_round(struct field_sweep *w)
{
    struct engine *e = w->engine;
    struct bytes prefix;

    if (!w->is_in_pass) {
        w->is_hasty = w->next_deadline_ms <= dates_cluster_ms(e, w->user);
        w->next_deadline_ms = INT64_MAX;
        w->has_entries = false;
        w->start_len = w->range = 0;
    }
    w->is_hasty |= w->next_deadline_ms <= dates_cluster_ms(e, w->user);
    w->is_in_pass = find_prefix(w, &prefix);
    if (!w->is_in_pass) {
        w->pass_ended_ms = e->now_ms;
        w->due_ms = e->now_ms + e->sweep_ms * (w->has_entries ? 1 : PERIODS_WHILE_EMPTY);
        return;
    }
    prefix = key_space_join(KEY_SPACE_DEADLINES, prefix, w->bound);
    w->scan = (struct scan){.options = {.prefix = prefix.p,
                                        .prefix_len = prefix.n,
                                        .start = w->start_len == 0 ? NULL : w->start,
                                        .start_len = w->start_len,
                                        .limit = ROUND_ENTRIES,
                                        .flags = AVO_SCAN_VALUES},
                            .found = on_listed,
                            .done = on_all_listed};
    w->listed_n = w->visited_n = w->purged_n = 0;
    w->pending_n = 1;
    scan_start(&w->scan, e, w->user);
}

/* A pass begins early when a known deadline comes. */
static uint64_t next_round_ms(const struct field_sweep *w)
{
    const struct engine *e = w->engine;
    const int64_t now_ms = dates_cluster_ms(e, w->user);
    const uint64_t soonest = w->pass_ended_ms + e->sweep_ms / HASTY_PASSES_PER_PERIOD + 1;
    uint64_t wanted = e->now_ms;

    wanted += w->next_deadline_ms > now_ms ? (uint64_t)w->next_deadline_ms - (uint64_t)now_ms : 0;
    wanted = wanted > soonest ? wanted : soonest;
    return w->is_in_pass || w->due_ms < wanted ? w->due_ms : wanted;
}

/* Returns false if the user cannot sweep at present. */
static bool tick_user(struct engine *e, struct user *u)
{
    struct field_sweep *w = u->field_sweep;

    if (u->is_leaving) {
        return false;
    }
    if (w == NULL) {
        if ((w = u->field_sweep = memory_take(&e->memory, sizeof(*w))) == NULL) {
            return false;
        }
        memset(w, 0, sizeof(*w));
        w->engine = e;
        w->user = u;
    }
    if (w->pending_n == 0 && next_round_ms(w) <= e->now_ms) {
        begin_round(w);
    }
    if (w->pending_n == 0) {
        engine_wake_at(e, next_round_ms(w));
    }
    return !w->has_failed;
}

static void tick(struct engine *e)
{
    sweep_choose_users(e, tick_user);
}

/* The driver has ended the user's scans, and no visit is left. */
static void end_user(struct engine *e, struct user *u)
{
    if (u->field_sweep != NULL) {
        memory_give(&e->memory, u->field_sweep, sizeof(*u->field_sweep));
        u->field_sweep = NULL;
    }
}

const struct family field_sweep_family = {.group = "hash", .tick = tick, .end_user = end_user};
