// SPDX-License-Identifier: Apache-2.0
/* What every replica does with named writes: it accepts their plans, and notes that they pass. */
#include "trusted/abd/once/abd_plan.h"

enum { SHORT_OLD_VALUE = 256 }; /* ONCE-4: these are noted however full the pool is. */

/* ---- plans ---- */

int plan_compare(const struct write_plan *x, const struct write_plan *y)
{
    if (x->claim != y->claim) {
        return x->claim < y->claim ? -1 : 1;
    }
    if (x->kind == PLAN_RIDE && y->kind == PLAN_RIDE) {
        return x->form - y->form;
    }
    return x->kind != y->kind ? x->kind - y->kind : tag_compare(x->tag, y->tag);
}

bool plan_leads_to(const struct write_plan *p, struct tag tag)
{
    if (p->kind == PLAN_RMW && tag_is_zero(p->tag) && (tag.writer & TAG_CREATED) != 0) {
        return tag.rmwc == 1U + p->form; /* RMW-19 */
    }
    if (p->kind == PLAN_RMW) {
        return tag_compare(tag, tag_after(p->tag, 1U + p->form)) == 0;
    }
    return p->kind == PLAN_PUT && tag_compare(tag, p->tag) == 0;
}

void abd_note_changed(struct abd *a, struct abd_note *n)
{
    bool has_passed = !n->is_hearsay && plan_leads_to(&n->plan, n->passed);

    notes_set_open(&a->once.notes, n, plan_is_attempt(&n->plan) && !has_passed);
    if (has_passed && n->plan.kind == PLAN_PUT) {
        notes_set_data(&a->once.notes, n, NULL, 0, 0);
        n->plan.has_data = false;
    }
    if (n->name.end_ms <= a->once.clock.agreed && !abd_note_is_settled(n)) {
        abd_clock_hold(a, n->name.end_ms);
    }
}

static bool is_late(const struct abd *a, const struct write_name *name)
{
    return name->end_ms <= a->once.clock.agreed && !abd_has_plant(a, ABD_PLANT_NO_END) &&
           (name->claim <= CLAIM_LATE || name->end_ms <= a->once.clock.ended);
}

bool abd_claim_is_overtaken(const struct abd *a, const struct write_name *name, struct bytes key)
{
    const struct abd_note *n = notes_find(&a->once.notes, name, key);

    return is_late(a, name) ||
           (n != NULL && name->claim < n->name.claim && !abd_has_plant(a, ABD_PLANT_NO_PROMISE));
}

enum err abd_plan_check(struct abd *a, const struct write_name *name, struct bytes key,
                        const struct write_plan *p, struct abd_note **ret)
{
    if (is_late(a, name)) {
        return ERR_REPLAY;
    }
    TRY(notes_need(&a->once.notes, name, key, (uint32_t)a->config.epoch, false, ret));
    if (abd_has_plant(a, ABD_PLANT_NO_PROMISE)) {
        return OK;
    }
    return p->claim < (*ret)->name.claim || plan_compare(p, &(*ret)->plan) < 0 ? ERR_REPLAY : OK;
}

void abd_plan_set(struct abd *a, struct abd_note *n, const struct write_plan *p, struct mbytes data,
                  size_t cap)
{
    if (p->claim > n->plan.claim) { /* A helper that sends the same plan again is no progress. */
        n->is_urgent = false;
        n->age = 0;
    }
    if (n->plan.kind == PLAN_NONE) {
        n->planned_ms = (uint32_t)(a->now_ns / ABD_MS);
    }
    n->plan = *p;
    n->name.claim = p->claim > n->name.claim ? p->claim : n->name.claim;
    notes_set_data(&a->once.notes, n, data.p, (uint32_t)data.n, (uint32_t)cap);
    abd_note_changed(a, n);
    if (a->disk != NULL) {
        abd_log_commit_plan(a, n);
    }
}

static enum err set_with_copy(struct abd *a, struct abd_note *n, const struct write_plan *p,
                              struct bytes data)
{
    struct mbytes copy = {.n = data.n};
    size_t cap = data.n <= (size_t)(n->key_cap - n->key_len) ? 0 : data.n;

    if (data.n != 0) {
        copy.p = cap == 0 ? n->key + n->key_len : heap_alloc_brief(a->heap, cap);
        if (copy.p == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        memcpy(copy.p, data.p, data.n);
    }
    abd_plan_set(a, n, p, copy, cap);
    return OK;
}

enum err abd_plan_accept(struct abd *a, const struct write_name *name, struct bytes key,
                         const struct write_plan *p, struct bytes data)
{
    struct abd_note *n;

    TRY(abd_plan_check(a, name, key, p, &n));
    return set_with_copy(a, n, p, data);
}

/* ONCE-4: the value that is about to be replaced is the answer. If there is no room for it the
 * write is done all the same, and only a repetition misses the answer. */
static NOINLINE enum err set_with_old_value(struct abd *a, struct abd_note *n,
                                            const struct peer_ask *ask, struct write_plan *p)
{
    struct mbytes old = {0};
    struct store_entry e;
    size_t cap = 0;

    TRY(abd_find(a, ask->key, &e));
    p->has_data = e.value_len == 0;
    if (e.value_len != 0 &&
        (e.value_len <= SHORT_OLD_VALUE ||
         notes_pool_bytes(&a->once.notes, &n->name) + e.value_len <= a->config.notes_bytes / 2)) {
        old.p = heap_alloc(a->heap, e.value_len);
        cap = old.p == NULL ? 0 : e.value_len;
    }
    if (old.p != NULL && store_read(a->store, ask->key, (struct mbytes){old.p, cap}, &e) == OK) {
        p->value_kind = value_kind(e.headed, old.p);
        old.n = cap - (e.headed ? VALUE_HEAD_LEN : 0);
        memmove(old.p, old.p + cap - old.n, old.n);
        p->has_data = true;
    }
    abd_plan_set(a, n, p, old, cap);
    return OK;
}

enum err abd_plan_accept_rmw(struct abd *a, const struct peer_ask *ask, struct abd_note **ret)
{
    struct bytes value = value_body(ask->headed, ask->value);
    struct write_plan p = {.kind = PLAN_RMW,
                           .claim = ask->name.claim,
                           .tag = ask->tag,
                           .form = ask->op.skipped,
                           .ttl_ms = ask->headed ? value_head_decode(ask->value.p).ttl_ms : 0,
                           .was_absent = ask->name.use != NAME_NOTE_OLD,
                           .length = (uint32_t)value.n};

    if (a->once.blank_note != NULL && is_same_write(&a->once.blank_note->name, &ask->name)) {
        *ret = a->once.blank_note;
        a->once.blank_note = NULL;
    } else {
        TRY(abd_plan_check(a, &ask->name, ask->key, &p, ret));
    }
    if (ask->name.use == NAME_NOTE_OLD) {
        return set_with_old_value(a, *ret, ask, &p);
    }
    p.has_data = ask->name.use == NAME_NOTE_NEW;
    return set_with_copy(a, *ret, &p, p.has_data ? value : (struct bytes){0});
}

enum err abd_plan_accept_rides(struct abd *a, const struct peer_ask *ask)
{
    struct reader r = {.rest = ask->value};
    struct write_note m;

    while (r.rest.n != 0 && !abd_has_plant(a, ABD_PLANT_RIDES_UNPLANNED)) {
        get_note(&r, &m);
        if (r.failed || m.plan.kind != PLAN_RIDE || m.name.claim != 0) {
            return ERR_MALFORMED;
        }
        TRY(abd_plan_accept(a, &m.name, ask->key, &m.plan, m.data));
    }
    return OK;
}

enum err abd_ride_fate(struct abd *a, struct bytes key, struct bytes ride, struct abd_note **ret)
{
    struct bytes answer;
    const struct write_name convoy = ride_convoy(ride, &answer);
    enum err err = notes_need(&a->once.notes, &convoy, key, (uint32_t)a->config.epoch, false, ret);

    if (err == ERR_REPLAY || (err == OK && (*ret)->fate == FATE_DONE)) {
        return OK;
    }
    return err == OK ? ERR_INDETERMINATE : err;
}

void abd_ride_review(struct abd *a, struct abd_note *n)
{
    struct abd_note *convoy;

    if (n->plan.kind == PLAN_RIDE && n->name.claim == 0 &&
        abd_ride_fate(a, note_key(n), (struct bytes){n->data, n->data_len}, &convoy) == OK) {
        notes_set_open(&a->once.notes, n, false);
    }
}

void abd_plan_hurry(struct abd *a, const struct write_name *name, struct bytes key)
{
    struct abd_note *n = notes_find(&a->once.notes, name, key);

    if (n != NULL) {
        n->is_urgent = true;
    }
}

bool abd_plan_is_void(const struct abd *a, const struct write_name *name, struct bytes key,
                      struct tag base)
{
    const struct abd_note *n = notes_find(&a->once.notes, name, key);

    if (name->end_ms <= a->once.clock.ended) {
        return !abd_has_plant(a, ABD_PLANT_NO_END);
    }
    return n != NULL && n->plan.claim > name->claim &&
           (n->plan.kind != PLAN_RMW || tag_compare(n->plan.tag, base) != 0);
}

/* ---- values that pass ---- */

struct write_name abd_origin(const struct abd *a, struct bytes key, struct tag tag)
{
    const struct abd_note *n = notes_of_value(&a->once.notes, key, tag);

    if (n == NULL || abd_has_plant(a, ABD_PLANT_NAMELESS_COPIES)) {
        return (struct write_name){0};
    }
    return (struct write_name){
        .lane = n->name.lane, .end_ms = n->name.end_ms, .number = n->name.number};
}

enum err abd_pass_begin(struct abd *a, const struct write_name *name, struct bytes key,
                        struct tag tag, struct abd_note **ret)
{
    enum err err;

    if (name->use == NAME_TAKE) {
        const struct write_plan p = {.kind = PLAN_PUT, .claim = name->claim, .tag = tag};

        return abd_plan_check(a, name, key, &p, ret);
    }
    err = notes_need(&a->once.notes, name, key, (uint32_t)a->config.epoch, false, ret);
    return err == ERR_REPLAY ? OK : err; /* Its client has the answer: it needs no note. */
}

/* ONCE-6: a claim may have been told that the write never passed here, and cannot any more. */
static bool is_fenced(const struct abd *a, const struct abd_note *n, struct tag tag)
{
    bool is_claimed = n->name.claim != 0 || n->name.end_ms <= a->once.clock.agreed;

    if (!tag_is_zero(n->passed)) {
        return true;
    }
    return is_claimed && (n->plan.claim != n->name.claim || !plan_leads_to(&n->plan, tag));
}

static NOINLINE void note_passed(struct abd *a, struct abd_note *n, struct tag tag)
{
    n->is_hearsay = false;
    notes_set_passed(&a->once.notes, n, tag, true);
    abd_note_changed(a, n);
}

/* The value was held already, or something newer is. */
static NOINLINE enum err pass_unapplied(struct abd *a, struct abd_note *n, struct tag tag,
                                        enum hold_rule holds)
{
    struct store_entry e;

    if (!n->is_hearsay && tag_compare(n->passed, tag) == 0) {
        return OK;
    }
    TRY(abd_find_with(a, note_key(n), holds, &e));
    if (tag_compare(e.tag, tag) != 0 && is_fenced(a, n, tag)) {
        return abd_has_plant(a, ABD_PLANT_NO_FENCE) ? OK : ERR_REPLAY;
    }
    if (n->name.end_ms > a->once.clock.ended) {
        note_passed(a, n, tag);
    }
    return OK;
}

/* The plan is accepted and carried out at once, which leaves abd_note_changed little to do. */
static void pass_taken(struct abd *a, struct abd_note *n, uint32_t claim, struct tag tag)
{
    n->plan = (struct write_plan){.kind = PLAN_PUT, .claim = claim, .tag = tag};
    n->name.claim = claim;
    n->is_hearsay = false;
    notes_set_open(&a->once.notes, n, false);
    notes_set_passed(&a->once.notes, n, tag, true);
    if (n->data != NULL || n->name.end_ms <= a->once.clock.agreed) {
        abd_note_changed(a, n);
    }
}

enum err abd_pass_end(struct abd *a, struct abd_note *n, const struct write_name *name,
                      struct tag tag, bool applied, enum hold_rule holds)
{
    if (n == NULL) {
        return OK;
    }
    if (name->use == NAME_TAKE) {
        pass_taken(a, n, name->claim, tag);
    } else if (applied) {
        note_passed(a, n, tag);
    } else {
        return pass_unapplied(a, n, tag, holds);
    }
    return OK;
}

void abd_note_confirm(struct abd *a, struct abd_note *n, struct tag tag)
{
    if (tag_compare(n->passed, tag) == 0) {
        notes_set_passed(&a->once.notes, n, tag, false);
    }
}
