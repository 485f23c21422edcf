// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_disks.h"

#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/control/marks_text.h"
#include "trusted/crypto/entropy.h"
#include "trusted/membership/keeping.h"

#include <stdio.h>

/* DUR-10, DUR-33. A member that is left out has to start again, and to load its disk once more. */
enum { ABSENT_MS = 3000, BUSY_MS = 15000, ADVANCING_MS = 120000 };

/* ---- keys, DUR-41 and DUR-42 ---- */

void cas_disks_draw_marks_key(struct cas *c)
{
    struct cas_disks *all = &c->disks;

    entropy_fill(&all->marks_key, sizeof(all->marks_key));
    all->has_marks_key = true;
    ledger_note_marks_key(&all->ledger);
}

static void draw_due_keys(struct cas_turn *t, const struct config_register *next,
                          struct cas_batch *b)
{
    struct ledger *l = &t->c->disks.ledger;
    unsigned drawn = 0;

    for (struct ledger_disk *d = l->disk; d < l->disk + l->disks_n; d++) {
        if (ledger_begin_rekey(l, next, d)) {
            entropy_fill(d->keys.present.bytes, LEDGER_KEY_LEN);
            drawn++;
        }
    }
    if (drawn != 0) {
        cas_batch_audit(b, t->r->now_s, "disk", "cas", "new keys for the journals of %u nodes",
                        drawn);
    }
}

/* Whether this member of a report names the key. */
static bool reports_key(const json_t *report, const char *name,
                        const uint8_t key[static LEDGER_KEY_LEN])
{
    char id[DISK_KEY_ID_SIZE];

    return field_is(report, name, disk_key_id(key, id));
}

/* A node whose journal is changing its key names "". */
static void offer_key(const json_t *report, const char *id_name, const char *name,
                      const uint8_t key[static LEDGER_KEY_LEN], json_t *to)
{
    if (!field_is(report, id_name, "") && !reports_key(report, id_name, key)) {
        (void)json_object_set_new(to, name, cas_disks_key_json(key));
    }
}

/* ---- joins and reports ---- */

/* DUR-13: what a late node proves is stored before it writes to its disk again. */
bool cas_disks_admit(struct cas_turn *t)
{
    struct config_register next = t->c->reg;
    struct cas_batch b;

    if (!cas_marks_take(t->c, t->body)) {
        cas_refuse(t, 503, "STORE", "nothing was done: %s", t->c->broken_why.text);
        return false;
    }
    if (!t->c->disks.ledger.has_changed) {
        return true;
    }
    cas_batch_start(t->c, &b);
    return cas_register_commit(t, &next, &b);
}

void cas_disks_create(struct cas *c, const struct cluster_member *m, struct cas_batch *b)
{
    struct cas_disks *all = &c->disks;

    if (c->policy->is_durable && ledger_find(&all->ledger, m->incarnation) == NULL) {
        if (!all->has_marks_key) {
            cas_disks_draw_marks_key(c);
        }
        entropy_fill(ledger_add(&all->ledger, &c->reg, m, c->policy->flush_ms)->keys.present.bytes,
                     LEDGER_KEY_LEN);
    }
    if (!c->policy->is_durable) {
        ledger_forget_cache(&all->ledger, m->node);
    }
    cas_disks_put(c, &c->reg, b);
}

void cas_disks_grant(struct cas *c, uint32_t incarnation, json_t *to)
{
    struct ledger *l = &c->disks.ledger;
    const struct ledger_disk *d = ledger_find(l, incarnation);
    const struct ledger_cache *cache;
    json_t *grant;
    int failed;

    if (d == NULL) {
        return;
    }
    cas_marks_add(c, to);
    grant = json_pack("{s:b,s:I,s:i,s:I,s:o,s:b}", "inherited", d->is_inherited, "mark",
                      (json_int_t)marks_get(&l->marks, d->node), "flush_ms", (int)d->flush_ms,
                      "keep", (json_int_t)(d->is_inherited ? 0 : ledger_to_keep(l, d->node)),
                      "marks_key", cas_disks_key_json(c->disks.marks_key.b), "expire_while_off",
                      c->policy->counts_downtime);
    failed = cas_disks_add_keys(grant, "", &d->keys);
    cache = ledger_find_cache(l, d->node);
    if (cache != NULL && !d->is_inherited) {
        (void)cas_disks_add_keys(grant, "cache_", &cache->keys);
    }
    failed |= json_object_set_new(to, "disk", grant);
    /* An heir that missed this would vote with an empty memory, so it gets no certificate then. */
    if (failed != 0) {
        (void)json_object_clear(to);
    }
}

static void audit_refusal(struct cas_turn *t, struct cas_batch *b, uint32_t node,
                          const char *reason)
{
    (void)snprintf(t->to->log, sizeof(t->to->log), "node %u refuses its disk: %.120s", node,
                   reason);
    cas_batch_audit(b, t->r->now_s, "disk", "replica", "%s", t->to->log);
}

void cas_disks_hear(struct cas_turn *t, struct config_register *next, struct cas_batch *b)
{
    const char *refusal = json_string_value(json_object_get(t->body, "disk_refused"));
    struct ledger *l = &t->c->disks.ledger;
    struct ledger_disk *d = ledger_find(l, t->name.incarnation);

    if (d == NULL || d->is_refused) {
        return;
    }
    if (refusal != NULL) {
        d->is_refused = true;
        register_on_lost(next, d->incarnation);
        audit_refusal(t, b, d->node, refusal);
    } else if (json_object_get(t->body, "disk_mark") != NULL) {
        ledger_hear(l, d, field_unsigned(t->body, "disk_mark"),
                    field_unsigned(t->body, "disk_ended"));
        if (!d->is_inherited) {
            ledger_hear_kept(l, d->node, cas_number(t->body, "disk_kept"));
        }
        if (reports_key(t->body, "disk_key_id", d->keys.present.bytes)) {
            ledger_end_rekey(l, d);
        }
    }
    (void)cas_marks_take(t->c, t->body); /* A broken CAS commits and answers nothing. */
}

void cas_disks_answer(struct cas_turn *t, json_t *to)
{
    const struct ledger_disk *d = ledger_find(&t->c->disks.ledger, t->name.incarnation);

    cas_marks_add(t->c, to);
    if (d != NULL && d->is_refused && d->is_loaded) {
        (void)json_object_set_new(to, "disk_is_old", json_true());
    }
    if (d != NULL && !d->is_refused && !register_is_lost(&t->c->reg, d->incarnation)) {
        offer_key(t->body, "disk_key_id", "disk_key", d->keys.present.bytes, to);
        offer_key(t->body, "marks_key_id", "marks_key", t->c->disks.marks_key.b, to);
    }
}

/* ---- the register ---- */

/* Members that miss each other cannot finish their copies. Returns the one that misses most. */
static uint32_t worst_connected(const struct reach *r)
{
    uint32_t worst = 0;
    int most = 0;

    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        int n = (r->live >> i & 1) != 0 ? __builtin_popcount(r->misses[i] & r->live) : 0;

        worst = n > most ? UINT32_C(1) << i : worst;
        most = n > most ? n : most;
    }
    return worst;
}

/* How long the members that are ready have taken, from the last one's join to the present wait. */
static uint64_t ready_after_ms(struct cas *c, uint32_t ready)
{
    const uint64_t waited_ms = c->clock.steady_s * 1000 - c->disks.ledger.waiting_since_ms;
    uint64_t joined_s = 0, since_ms;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *m = cas_find_claim(c, c->cluster.members[i].incarnation);

        if (m != NULL && ((ready & c->cluster.returning.heirs) >> i & 1) != 0) {
            joined_s = cas_later(joined_s, m->at_s);
        }
    }
    since_ms = (cas_later(c->clock.time_s, joined_s) - joined_s) * 1000;
    return joined_s != 0 && since_ms > waited_ms ? since_ms - waited_ms : 0;
}

static void take_view(struct cas *c, struct ledger_view *ret)
{
    const struct reach r = cas_reach(c);
    uint32_t missed = r.live == 0 ? 0 : UINT32_MAX, ready = r.live & ~cas_damaged(c);

    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        missed &= (r.live >> i & 1) != 0 ? r.misses[i] : UINT32_MAX;
    }
    ready &= c->cluster.returning.sources == 0 ? UINT32_MAX : ~worst_connected(&r);
    *ret = (struct ledger_view){.now_ms = c->clock.steady_s * 1000,
                                .absent_ms = ABSENT_MS,
                                .busy_ms = BUSY_MS,
                                .advancing_ms = ADVANCING_MS + ready_after_ms(c, ready),
                                .flush_ms = c->policy->flush_ms};
    for (const struct cas_claim *m = c->claim; m < c->claim + c->claims_n; m++) {
        int place = keeping_place(&c->cluster, m->incarnation);
        uint32_t bit = place < 0 ? 0 : UINT32_C(1) << place;
        bool is_gone = m->leaves || cas_is_quiet(c, m);

        ret->member[ret->members_n++] =
            (struct ledger_member){.incarnation = m->incarnation,
                                   .is_ready = (ready & bit) != 0,
                                   .is_quiet = is_gone || m->seen_s == 0,
                                   .is_unreachable = is_gone && (missed & bit) != 0};
        if (place >= 0) {
            cas_troubles_estimate(c, (uint32_t)place, &ret->member[ret->members_n - 1]);
        }
    }
}

static void note_losses(struct cas *c, const struct config_register *next)
{
    bool is_new = false;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        uint32_t incarnation = c->cluster.members[i].incarnation;

        is_new |= register_is_lost(next, incarnation) && !register_is_lost(&c->reg, incarnation);
    }
    for (uint32_t i = 0; is_new && i < c->claims_n; i++) {
        c->claim[i].outlives_losses = false;
    }
}

static void audit_events(struct cas_turn *t, struct cas_batch *b, const struct ledger_events *e)
{
    const uint64_t now_s = t->r->now_s;

    if (e->old_node != 0) {
        audit_refusal(t, b, e->old_node, "it is an old copy: another member has seen more of it");
    }
    if (e->heirs != 0) {
        cas_batch_audit(b, now_s, "disk", "register", "%u voters are to return from their disks",
                        e->heirs);
    }
    if (e->has_ended) {
        cas_batch_audit(b, now_s, "disk", "register",
                        "the return has ended; %u voters were left out%s", e->left_out,
                        e->has_lost_unflushed ? "; writes of the last flush interval may be lost"
                                              : "");
    }
    if (e->has_lost_old) {
        (void)snprintf(
            t->to->log, sizeof(t->to->log),
            "DATA LOST: node %u had returned from an old disk; acknowledged writes may be missing",
            t->c->disks.ledger.losses.old_disk_node);
        cas_batch_audit(b, now_s, "disk", "register", "%s", t->to->log);
    }
}

/* DUR-30. With its key gone, nobody can read a removed node's disk. One that was evicted for its
 * silence is still in the fleet, and may come back. */
static void forget_removed(struct cas *c)
{
    struct ledger *l = &c->disks.ledger;

    for (uint32_t i = l->caches_n; i-- > 0;) {
        const uint32_t node = l->cache[i].node;

        if (register_wish_find(&c->reg, node) == NULL && cas_fleet_find(&c->fleet, node) == NULL) {
            ledger_forget_cache(l, node);
        }
    }
}

void cas_disks_return(struct cas_turn *t, struct config_register *next, struct cas_batch *b)
{
    struct ledger_events events;
    struct ledger_view view;

    note_losses(t->c, next);
    forget_removed(t->c);
    if (t->c->disks.has_marks_key) {
        take_view(t->c, &view);
        events = ledger_step(&t->c->disks.ledger, next, &view);
        audit_events(t, b, &events);
        draw_due_keys(t, next, b);
    }
}

bool cas_disks_may_advance(struct cas *c, const struct config_register *next)
{
    uint32_t heard = 0;

    for (uint32_t i = 0; i < next->current.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, next->current.members[i].incarnation);

        heard |= (uint32_t)(claim != NULL && claim->outlives_losses) << i;
    }
    return c->disks.ledger.disks_n == 0 || register_may_drop_disks(next, heard);
}

void cas_disks_give_up(struct cas *c, struct config_register *next)
{
    struct ledger_view view;

    take_view(c, &view);
    ledger_give_up(&c->disks.ledger, next, &view);
}
