// SPDX-License-Identifier: Apache-2.0
/* Judges the answers to a check key by key, and keeps in the cache what they prove. */
#include "client/core/core_internal.h"
#include "common/arithmetic.h"
#include "common/prefetch.h"
#include "common/reached.h"
#include "trusted/wire/value_head.h"

enum { PREFETCHED_MAX = 512 }; /* The processor follows a longer value by itself. */

/* One replica's answer, while it is being read. */
struct answer {
    struct reader items, gc_epochs;
    uint8_t place;
    uint64_t cursor;        /* of the present run; 0: its shard could not read */
    struct check_item item; /* of the present key */
};

struct judgement {
    struct core *core;
    struct look *look;
    struct answer answers[LOOK_CALLS_MAX];
    bool is_current; /* CHK-8: no session has begun since the check has left. */
    bool has_waited; /* The last replica has, so it has not answered at one instant. */
};

static struct answer open_answer(const struct look *l, struct bytes body, uint8_t place)
{
    struct answer a = {.items.rest = body, .place = place};

    a.gc_epochs.rest = get_bytes(&a.items, l->spans_groups ? l->keys_n * LOOK_GC_LEN : 0);
    return a;
}

uint64_t core_check_find_unchanged(const struct look *l, struct bytes answer)
{
    struct answer a = open_answer(l, answer, 0);
    uint64_t unchanged = 0;

    for (uint32_t i = 0; i < l->keys_n; i++) {
        (void)get_bytes(&a.items, check_begins_run(l->check, i) ? CHECK_CURSOR_LEN : 0);
        if (!check_item_next(&a.items, false, &a.item)) {
            return 0;
        }
        unchanged |= (uint64_t)a.item.is_same << i;
    }
    return reader_done(&a.items) ? unchanged : 0;
}

/* ---- one key ---- */

/* CHK-3, CHK-5: turns SAME into what that replica has shown of the copy. False: it has expired. */
static bool resolve_same(const struct core *c, struct cached_copy *e, struct answer *a)
{
    const struct copy_proof *proof = e == nullptr ? nullptr : cached_proof(e, a->place);

    if (proof == nullptr || (proof->ends_ms != 0 && proof->ends_ms <= a->cursor / CURSORS_PER_MS &&
                             !planted(c->plants, CORE_PLANT_CHECK_IGNORES_END))) {
        return false;
    }
    a->item.look = (struct look_item){.state = LOOK_LIVE, .kind = e->kind, .tag = e->block.version};
    a->item.ends_ms = proof->ends_ms;
    return true;
}

static uint64_t time_left_ms(const struct answer *a)
{
    const uint64_t now_ms = a->cursor / CURSORS_PER_MS;

    return a->item.ends_ms == 0 ? 0 : a->item.ends_ms > now_ms ? a->item.ends_ms - now_ms : 1;
}

/* EXP-10: the time left is the longest of a majority of timers that agree. */
static bool merge_times(const struct judgement *j, struct read_key *key)
{
    const uint64_t trip_ns = j->core->speed.near[j->look->group].majority_ns;
    const uint32_t n = planted(j->core->plants, CORE_PLANT_LOOK_ONE_TIMER) ? 1 : j->look->calls_n;

    for (uint32_t i = 0; i < n; i++) {
        const uint64_t left_ms = time_left_ms(&j->answers[i]);

        if (left_ms > TTL_MS_MAX || (i > 0 && !time_left_agrees(key->ttl_ms, left_ms, trip_ns))) {
            return false;
        }
        key->ttl_ms = greater(key->ttl_ms, left_ms);
    }
    return true;
}

/* CLI-19: whether all replicas show the key, and show the same. */
static bool do_all_agree(struct judgement *j, struct read_key *key)
{
    const struct look_item *first = &j->answers[0].item.look;

    key->is_recent = false;
    for (struct answer *a = j->answers; a < j->answers + j->look->calls_n; a++) {
        if (a->item.is_same ? !resolve_same(j->core, key->copy, a)
                            : a->item.look.state >= LOOK_ASK) {
            return false;
        }
        if ((a->item.look.state != first->state ||
             tag_compare(a->item.look.tag, first->tag) != 0) &&
            !planted(j->core->plants, CORE_PLANT_LOOK_ONE)) {
            key->read->has_differed = true;
            return false;
        }
        key->is_recent |= a->item.is_recent;
    }
    return true;
}

/* A replica that has no proof yet takes the place of the one whose proof is least likely to be
 * used: an empty one, or else one of a replica that this check has not asked. */
static size_t find_spare_proof(const struct judgement *j, const struct cached_copy *e)
{
    size_t spare = 0;

    for (size_t i = 0; i < LOOK_CALLS_MAX; i++) {
        bool was_asked = false;

        if (e->proofs[i].cursor == 0) {
            return i;
        }
        for (uint32_t call = 0; call < j->look->calls_n; call++) {
            was_asked |= e->places[i] == j->answers[call].place;
        }
        spare = was_asked ? spare : i;
    }
    return spare;
}

/* CHK-4 */
static void note_proofs(const struct judgement *j, struct cached_copy *e)
{
    for (const struct answer *a = j->answers; a < j->answers + j->look->calls_n; a++) {
        struct copy_proof *proof = cached_proof(e, a->place);

        if (proof == nullptr) {
            const size_t at = find_spare_proof(j, e);

            e->places[at] = a->place;
            proof = &e->proofs[at];
        }
        *proof = (struct copy_proof){a->cursor, a->item.ends_ms};
    }
}

static void take_value(const struct judgement *j, struct read_key *key)
{
    struct core *c = j->core;
    const struct check *k = j->look->check;
    struct cached_copy *e = key->copy;

    if (e != nullptr && (tag_compare(e->block.version, key->tag) == 0 ||
                         planted(c->plants, CORE_PLANT_CACHE_ANY_VERSION))) {
        REACHED_IF(j->answers[0].item.is_same, "cached read");
        key->value = cached_value(e);
        e->kind = key->kind;
    } else {
        const bool was_cached = e != nullptr;

        core_look_values_give(c, was_cached ? &e->block : nullptr); /* It may be overwritten now. */
        key->copy = e = nullptr;
        if (key->read->options.values) {
            key->block = k->answers[0];
            key->block->users++;
            key->value = j->answers[0].item.look.value;
            e = core_cache_offer(c, &(struct cache_offer){key->key, key->value, key->tag, key->kind,
                                                          key->read->options.is_for_write,
                                                          k->began_ns, key->hash});
        }
        if (was_cached && e == nullptr) {
            core_cache_drop(c, core_cache_find(c, key->key, key->hash));
        }
    }
    if (e != nullptr && j->is_current) {
        note_proofs(j, e);
    }
}

static void judge_key(struct judgement *j, struct read_key *key, uint32_t gc)
{
    const struct look_item *first = &j->answers[0].item.look;
    const struct core_read_options *o = &key->read->options;

    key->ttl_ms = 0;
    if (!do_all_agree(j, key) || (o->times && !merge_times(j, key))) {
        j->core->counters.look_differed++;
        if (key->copy != nullptr) { /* The replicas show it in full the next time. */
            memset(key->copy->proofs, 0, sizeof(key->copy->proofs));
        }
        return;
    }
    key->state = (uint8_t)first->state;
    key->tag = first->tag;
    key->kind = first->kind;
    key->is_near = j->look->is_near;
    key->is_shared = j->answers[0].item.is_shared;
    key->value = (struct bytes){0};
    if (first->state == LOOK_LIVE) {
        take_value(j, key);
        return;
    }
    core_cache_drop(j->core, key->copy);
    if (first->state == LOOK_ABSENT && o->needs_flush) {
        key->tag.ts = gc; /* TXN-8 */
    }
}

/* ---- all keys ---- */

/* Takes the cursors of a run. The requests get them too, in case they are made again (CHK-7). */
static void begin_run(struct judgement *j, uint8_t shard, uint32_t run)
{
    for (uint32_t i = 0; i < j->look->calls_n; i++) {
        struct answer *a = &j->answers[i];
        struct session *s = core_session(j->core, a->place, shard);
        const uint64_t word = get_u64(&a->items);

        a->cursor = word & ~CHECK_HAS_WAITED;
        j->has_waited |= i == j->look->calls_n - 1 && word != a->cursor;
        s->cursor = j->is_current ? greater(s->cursor, a->cursor) : s->cursor;
        if (j->look->check->phase == CHECK_FAR) {
            struct writer w = check_copies_of(j->look, i);

            w.len += j->look->keys_n * CHECK_COPY_LEN + run * CHECK_RUN_LEN + 1;
            put_u64(&w, a->cursor);
        }
    }
}

/* Takes each replica's next item. Returns false if one is malformed. */
static bool take_items(struct judgement *j, uint32_t *gc, bool *ret_is_same_gc)
{
    const struct look *l = j->look;

    *ret_is_same_gc = true;
    for (uint32_t i = 0; i < l->calls_n; i++) {
        struct answer *a = &j->answers[i];

        if (l->spans_groups) { /* ABD-28 */
            const uint32_t own = get_u32(&a->gc_epochs);

            *ret_is_same_gc &=
                i == 0 || own == *gc || planted(j->core->plants, CORE_PLANT_LOOK_LIVES);
            *gc = own;
        }
        if (!check_item_next(&a->items, i == 0 && l->wants_values, &a->item)) {
            return false;
        }
    }
    return true;
}

/* CHK-7: each near replica is asked whether any key has changed since its first answer. */
static void prepare_confirmation(struct look *l)
{
    l->wants_values = false;
    for (uint32_t call = 0; call + 1 < l->calls_n; call++) {
        struct writer w = check_copies_of(l, call);

        for (uint32_t i = 0; i < l->keys_n; i++) {
            put_u32(&w, 1);
        }
    }
}

bool core_check_judge(struct core *c, struct look *l)
{
    const struct check *k = l->check;
    struct judgement j = {.core = c, .look = l, .is_current = k->began_ns > c->cache.cleared_ns};
    const bool is_torn = l->torn || (l->witnesses[0].majority > l->calls_n && !l->is_near);
    bool has_recent_key = false;

    CHECK(l->keys_n != 0);
    for (uint32_t i = 0; i < l->calls_n; i++) {
        const struct bytes body = {(const uint8_t *)(k->answers[i] + 1), k->answer_lens[i]};

        j.answers[i] = open_answer(l, body, l->calls[i].place);
    }
    for (uint32_t i = 0; i < l->keys_n; i++) {
        const struct read_key *key = k->keys[i];

        if (key->copy != nullptr) {
            prefetch(key->copy,
                     sizeof(*key->copy) + lesser(key->key.n + key->value.n, PREFETCHED_MAX));
        }
    }
    if (k->answer_lens[0] >= (size_t)l->keys_n * LOOK_ITEM_LEN) { /* Many keys have changed. */
        core_cache_prefetch(c, k->keys, l->keys_n);
    }
    c->reads.value_bytes =
        greater(k->answer_lens[0] / l->keys_n, c->reads.value_bytes - c->reads.value_bytes / 8);
    for (uint32_t i = 0, run = 0; i < l->keys_n; i++) {
        struct read_key *key = k->keys[i];
        uint32_t gc = l->witnesses[0].gc;
        bool is_same_gc;

        if (check_begins_run(k, i)) {
            begin_run(&j, key->shard, run++);
        }
        if (!take_items(&j, &gc, &is_same_gc)) {
            c->counters.answers_malformed++;
            return false;
        }
        if (is_torn || !is_same_gc) {
            key->read->has_differed = true;
            c->counters.look_differed++;
        } else {
            judge_key(&j, key, gc);
        }
        has_recent_key |= key->state != LOOK_ASK && key->is_recent && key->read->n > 1 &&
                          key->read->checks_n == 1;
    }
    if (k->phase != CHECK_FAR || !has_recent_key || j.has_waited) {
        return false;
    }
    prepare_confirmation(l);
    return true;
}
