// SPDX-License-Identifier: Apache-2.0
/* What the owner is told of disks, and the orders about journals that are kept (DUR-12). */
#include "trusted/cas/cas_disks.h"

#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/cas/orders/cas_loss.h"
#include "trusted/membership/keeping.h"

#include <stdio.h>

static bool is_loading(const struct ledger_disk *d)
{
    return d->is_closed && !d->is_loaded && !d->is_refused;
}

static void correct(json_t *to, const char *name, const char *text)
{
    if (json_object_get(to, name) != NULL) {
        (void)json_object_set_new(to, name, json_string(text));
    }
}

bool cas_disks_is_awaited(struct cas *c, const struct cluster_member *m)
{
    const int place = keeping_place(&c->reg.current, m->incarnation);

    return place >= 0 &&
           (ledger_disks_needed(&c->disks.ledger, &c->reg, UINT32_MAX) >> place & 1) != 0;
}

/* Lists the voters that a return waits for, as "1, 3", and counts them. */
static unsigned list_awaited(struct cas *c, char to[static 12 * CLUSTER_MAX])
{
    const struct reach r = cas_reach(c);
    /* No heir is named while a configuration is pending, and that may wait for a silent voter. */
    const bool awaits_heirs = cas_loss_health(c) != register_health(&c->reg);
    unsigned n = 0;
    int at = 0;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cluster_member *m = &c->cluster.members[i];
        const struct ledger_disk *d = ledger_find(&c->disks.ledger, m->incarnation);
        bool is_silent =
            (c->cluster.returning.heirs != 0 || awaits_heirs) && (r.live >> i & 1) == 0;

        if (d != NULL && !d->is_refused && (is_loading(d) || is_silent)) {
            at += snprintf(to + at, (size_t)(12 * CLUSTER_MAX - at), "%s%u", n++ == 0 ? "" : ", ",
                           m->node);
        }
    }
    return n;
}

void cas_disks_advise(struct cas *c, json_t *to)
{
    const struct ledger *l = &c->disks.ledger;
    char nodes[12 * CLUSTER_MAX];
    unsigned awaited = list_awaited(c, nodes);
    bool is_lost = cas_loss_groups(c) > 0, has_refused = false;
    const struct reach reach = cas_reach(c);
    struct explain advice, progress;

    for (uint32_t i = 0; i < l->disks_n; i++) {
        has_refused |= l->disk[i].is_refused;
    }
    if (c->cluster.returning.sources != 0 && !is_lost) {
        explain(&advice,
                "the nodes that have returned from their disks are comparing their data, and serve "
                "when that is done; each needs memory and disk space for what it lacks");
    } else if (awaited != 0 && cas_troubles_progress(c, &reach, &progress)) {
        explain(&advice,
                "%s; the cluster returns from its disks, so start the machines that are off",
                progress.text);
        correct(to, "health", "changing");
    } else if (awaited != 0) {
        explain(&advice,
                awaited == 1
                    ? "node %s has yet to return from its disk; start its machine if that is off"
                    : "nodes %s have yet to return from their disks; start their machines if those "
                      "are off",
                nodes);
        correct(to, "health", "changing");
    } else if (has_refused && is_lost) {
        explain(&advice, "data at risk: too few disks are good; 'avocado policy audit' says why. "
                         "Put the right ones in place and restart the CAS; if they are gone, "
                         "'avocado member accept-loss' goes on with what is left");
    } else {
        return;
    }
    correct(to, "what", advice.text);
    correct(to, "advice", advice.text);
}

static void describe_losses(const struct ledger *l, json_t *to)
{
    json_t *kept = json_array();

    for (const struct ledger_kept *k = l->kept; k < l->kept + l->kept_n; k++) {
        (void)json_array_append_new(kept,
                                    json_pack("{s:I,s:I,s:b}", "id", (json_int_t)k->id, "node",
                                              (json_int_t)k->node, "aside", k->is_aside));
    }
    (void)json_object_update_new(
        to, json_pack("{s:o,s:i,s:b,s:I,s:I,s:I}", "journals", kept, "disks_kept", (int)l->kept_n,
                      "disks_data_lost", l->losses.old_disk_node != 0, "old_disk_node",
                      (json_int_t)l->losses.old_disk_node, "old_disk_generation",
                      (json_int_t)l->losses.old_disk_epoch, "unflushed_generation",
                      (json_int_t)l->losses.unflushed_epoch));
}

void cas_disks_describe(struct cas *c, json_t *to)
{
    const struct ledger *l = &c->disks.ledger;
    const struct reach r = cas_reach(c);
    bool is_outdated = l->disks_n < c->claims_n;
    int loading = 0, refused = 0, live = 0;

    if (!c->policy->is_durable && l->disks_n == 0 && l->kept_n == 0) {
        return;
    }
    for (const struct ledger_disk *d = l->disk; d < l->disk + l->disks_n; d++) {
        int place = keeping_place(&c->cluster, d->incarnation);

        is_outdated |= d->flush_ms != c->policy->flush_ms;
        refused += d->is_refused;
        loading += d->is_closed && !d->is_refused;
        live += place >= 0 && (r.live >> place & 1) != 0;
    }
    cas_disks_advise(c, to);
    describe_losses(l, to);
    (void)json_object_set_new(to, "expire_while_off", json_boolean(c->policy->counts_downtime));
    (void)json_object_update_new(
        to, json_pack("{s:b,s:i,s:i,s:i,s:i,s:i,s:b}", "durable", c->policy->is_durable, "flush_ms",
                      (int)c->policy->flush_ms, "disks", (int)l->disks_n, "disks_live", live,
                      "disks_loading", loading, "disks_refused", refused, "disks_outdated",
                      is_outdated));
}

void cas_disks_describe_keys(const struct cas *c, json_t *to)
{
    const struct ledger *l = &c->disks.ledger;
    json_t *nodes;

    if (!c->disks.has_marks_key) {
        return;
    }
    nodes = json_array();
    for (const struct ledger_disk *d = l->disk; d < l->disk + l->disks_n; d++) {
        if (ledger_is_rekeying(l, d) && !register_is_lost(&c->reg, d->incarnation)) {
            (void)json_array_append_new(nodes, json_integer(d->node));
        }
    }
    (void)json_object_set_new(to, "journals_behind", nodes);
}

/* ---- POST /v1/journal ---- */

static void give_key(struct cas_turn *t, const struct ledger_kept *k)
{
    char id[2 * CLUSTER_ID_LEN + 1];
    struct cas_batch b;

    (void)hex_encode(t->c->cluster.id, CLUSTER_ID_LEN, id);
    cas_batch_start(t->c, &b);
    cas_batch_audit(&b, t->r->now_s, "journal", "owner", "reads journal %u of node %u", k->id,
                    k->node);
    if (cas_commit(t, &b)) {
        json_t *answer =
            json_pack("{s:s,s:I,s:i,s:I,s:i}", "cluster", id, "node", (json_int_t)k->node, "shards",
                      (int)t->c->cluster.shards, "value_max", (json_int_t)t->c->cluster.value_max,
                      "first_shards", (int)cluster_first_shards(&t->c->cluster));

        if (cas_disks_add_keys(answer, "", &k->keys) != 0) {
            json_decref(answer);
            answer = NULL;
        }
        cas_answer(t, answer == NULL ? 503 : 200, answer);
    }
}

/* DUR-42 */
static void rotate_keys(struct cas_turn *t)
{
    struct config_register next = t->c->reg;
    struct cas_batch b;

    if (!t->c->disks.has_marks_key) {
        cas_refuse(t, 409, "POLICY", "the cluster is not durable, so it has no keys of journals");
        return;
    }
    cas_disks_draw_marks_key(t->c);
    t->c->disks.ledger.has_new_marks = true; /* The stored table is under the former key. */
    cas_batch_start(t->c, &b);
    cas_batch_audit(&b, t->r->now_s, "journal", "owner", "rotates the keys of journals and marks");
    if (cas_register_commit(t, &next, &b) && cas_marks_take(t->c, NULL)) {
        cas_on_health(t);
    }
}

/* Discards the journal, or with NULL the reports of losses. */
static void forget(struct cas_turn *t, struct ledger_kept *k)
{
    struct ledger *l = &t->c->disks.ledger;
    uint32_t node = k == NULL ? 0 : k->node;
    struct cas_batch b;

    cas_batch_start(t->c, &b);
    if (k != NULL) {
        cas_batch_audit(&b, t->r->now_s, "journal", "owner", "discards journal %u of node %u",
                        k->id, node);
        ledger_discard(l, k);
    } else {
        cas_batch_audit(&b, t->r->now_s, "journal", "owner",
                        "dismisses the reports of lost writes");
        l->losses = (struct ledger_losses){0};
        l->has_changed = true;
    }
    cas_disks_put(t->c, &t->c->reg, &b);
    if (cas_commit(t, &b)) {
        cas_answer(t, 200, json_pack("{s:I}", "node", (json_int_t)node));
    }
}

void cas_on_journal(struct cas_turn *t)
{
    struct ledger *l = &t->c->disks.ledger;
    struct ledger_kept *k = ledger_find_kept(l, cas_number(t->body, "id"));

    if (!cas_is_owner(t)) {
        return;
    }
    if (field_is(t->body, "do", "dismiss")) {
        if (l->losses.is_unannounced ||
            (l->losses.old_disk_node == 0 && l->losses.unflushed_epoch == 0)) {
            cas_refuse(
                t, 409, "POLICY", "%s",
                l->losses.is_unannounced
                    ? "clients have not been told of the loss yet; try again once the cluster "
                      "serves"
                    : "no loss of writes is reported, so there is nothing to dismiss");
            return;
        }
        forget(t, NULL);
    } else if (field_is(t->body, "do", "rotate")) {
        rotate_keys(t);
    } else if (!field_is(t->body, "do", "key") && !field_is(t->body, "do", "discard")) {
        cas_refuse(t, 400, "USAGE", "\"do\" must be key, discard, dismiss or rotate");
    } else if (k == NULL) {
        cas_refuse(t, 400, "USAGE",
                   "no journal %u is kept; 'avocado journal list' shows those that are",
                   cas_number(t->body, "id"));
    } else if (field_is(t->body, "do", "key")) {
        give_key(t, k);
    } else {
        forget(t, k);
    }
}
