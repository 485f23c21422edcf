// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_disks.h"

#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/crypto/ct.h"
#include "trusted/crypto/entropy.h"
#include "trusted/register/keeping.h"

#include <stdio.h>

enum {
    STORE_S = 300, /* every commit lengthens the history, and the members keep the marks, too */
    WITNESS_WAIT_S = 3,
};

static struct cas_disk *find(struct cas *c, uint32_t incarnation)
{
    for (uint32_t i = 0; i < c->disks.n; i++) {
        if (c->disks.disk[i].incarnation == incarnation) {
            return &c->disks.disk[i];
        }
    }
    return NULL;
}

/* The upper half of a mark is the incarnation that wrote it. */
static bool is_loading(const struct cas_disk *d)
{
    return d != NULL && d->is_inherited && d->mark >> 32 != d->incarnation;
}

static void raise_mark(struct cas_disks *all, struct cas_disk *d, uint64_t mark)
{
    if (mark > d->mark && mark >> 32 <= d->incarnation) {
        all->store_at_s = mark >> 32 == d->mark >> 32 ? all->store_at_s : 0;
        all->is_changed = true;
        d->mark = mark;
    }
}

/* ---- the row ---- */

static json_t *secret_json(const struct secret *s)
{
    char hex[2 * sizeof(s->b) + 1];
    json_t *text;

    (void)hex_encode(s->b, sizeof(s->b), hex);
    text = json_string(hex);
    wipe(hex, sizeof(hex));
    return text;
}

static bool read_hex(const json_t *object, const char *name, void *to, size_t n)
{
    const json_t *text = json_object_get(object, name);

    return json_is_string(text) &&
           hex_decode(json_string_value(text), json_string_length(text), HEX_LOWER, to, n);
}

bool cas_disks_read(struct cas_disks *d, const json_t *row)
{
    const json_t *list = json_object_get(row, "disks");
    bool good = json_array_size(list) <= CLUSTER_MAX &&
                read_hex(row, "marks_key", &d->marks_key, sizeof(d->marks_key));

    for (d->n = 0; good && d->n < json_array_size(list); d->n++) {
        const json_t *o = json_array_get(list, d->n);

        d->disk[d->n] = (struct cas_disk){.node = cas_number(o, "node"),
                                          .incarnation = cas_number(o, "incarnation"),
                                          .flush_ms = cas_number(o, "flush_ms"),
                                          .mark = (uint64_t)field_number(o, "mark"),
                                          .is_inherited = field_flag(o, "inherited")};
        good = read_hex(o, "key", &d->disk[d->n].key, sizeof(struct secret));
    }
    return good;
}

/* With its key gone, nobody can read the disk of a former member. */
static void forget_former(struct cas_disks *all, const struct config_register *r)
{
    for (uint32_t i = all->n; i-- > 0;) {
        if (keeping_place(register_latest(r), all->disk[i].incarnation) < 0) {
            all->disk[i] = all->disk[--all->n];
            wipe(&all->disk[all->n], sizeof(all->disk[0]));
            all->is_changed = true;
        }
    }
}

void cas_disks_put(struct cas *c, const struct config_register *next, struct cas_batch *b)
{
    struct cas_disks *all = &c->disks;
    json_t *list, *row;

    forget_former(all, next);
    if (!all->is_changed ||
        (b->n == 0 && next->version == c->reg.version && c->clock.steady_s < all->store_at_s)) {
        return;
    }
    list = json_array();
    for (const struct cas_disk *d = all->disk; d < all->disk + all->n; d++) {
        b->failed |=
            json_array_append_new(list, json_pack("{s:i,s:I,s:I,s:I,s:b,s:o}", "flush_ms",
                                                  (int)d->flush_ms, "node", (json_int_t)d->node,
                                                  "incarnation", (json_int_t)d->incarnation, "mark",
                                                  (json_int_t)d->mark, "inherited", d->is_inherited,
                                                  "key", secret_json(&d->key))) != 0;
    }
    row = json_pack("{s:o,s:o}", "disks", list, "marks_key", secret_json(&all->marks_key));
    b->failed |= row == NULL;
    cas_batch_put(b, "disks", "all", row);
    all->is_changed = false;
    all->store_at_s = c->clock.steady_s + STORE_S;
}

/* ---- marks that members keep for each other, DUR-6 ---- */

struct marks {
    uint32_t node[CLUSTER_MAX];
    uint64_t mark[CLUSTER_MAX];
    uint8_t mac[SHA256_LEN];
};

static void mac_of(const struct cas_disks *all, const struct marks *m,
                   uint8_t to[static SHA256_LEN])
{
    hmac_sha256((struct bytes){all->marks_key.b, sizeof(all->marks_key.b)},
                &(struct bytes){(const uint8_t *)m, offsetof(struct marks, mac)}, 1, to);
}

void cas_disks_add_marks(const struct cas *c, json_t *to)
{
    char hex[2 * sizeof(struct marks) + 1];
    struct marks m = {0};

    if (c->disks.n == 0) {
        return;
    }
    for (uint32_t i = 0; i < c->disks.n; i++) {
        m.node[i] = c->disks.disk[i].node;
        m.mark[i] = c->disks.disk[i].mark;
    }
    mac_of(&c->disks, &m, m.mac);
    (void)hex_encode(&m, sizeof(m), hex);
    (void)json_object_set_new(to, "disk_marks", json_string(hex));
}

static void take_marks(struct cas_disks *all, const json_t *body)
{
    uint8_t mac[SHA256_LEN];
    struct marks m = {0};

    if (!read_hex(body, "disk_marks", &m, sizeof(m))) {
        return;
    }
    mac_of(all, &m, mac);
    if (!ct_equal(mac, m.mac, sizeof(mac))) {
        return;
    }
    for (struct cas_disk *d = all->disk; d < all->disk + all->n; d++) {
        for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
            raise_mark(all, d, m.node[i] == d->node ? m.mark[i] : 0);
        }
    }
}

/* ---- joins and reports ---- */

bool cas_disks_admit(struct cas_turn *t, const struct cluster_member *m)
{
    struct cas_disks *all = &t->c->disks;
    struct cas_disk *own = find(t->c, m->incarnation);

    take_marks(all, t->body);
    if (!is_loading(own)) {
        return true;
    }
    if (!own->has_asked) {
        own->has_asked = true;
        all->wait_until_s = t->c->clock.steady_s + WITNESS_WAIT_S;
    }
    for (const struct cas_disk *d = all->disk; d < all->disk + all->n; d++) {
        if (is_loading(d) && !d->has_asked && t->c->clock.steady_s < all->wait_until_s) {
            cas_refuse(t, 503, "WAIT", "node %u may still tell how far this disk had come",
                       d->node);
            return false;
        }
    }
    return true;
}

void cas_disks_create(struct cas *c, const struct cluster_member *m, struct cas_batch *b)
{
    struct cas_disks *all = &c->disks;

    forget_former(all, &c->reg);
    if (c->policy->is_durable && find(c, m->incarnation) == NULL) {
        if (all->n == 0) {
            entropy_fill(&all->marks_key, sizeof(all->marks_key));
        }
        all->disk[all->n] = (struct cas_disk){
            .node = m->node, .incarnation = m->incarnation, .flush_ms = c->policy->flush_ms};
        entropy_fill(&all->disk[all->n++].key, sizeof(struct secret));
        all->is_changed = true;
    }
    cas_disks_put(c, &c->reg, b);
}

void cas_disks_grant(struct cas *c, uint32_t incarnation, json_t *to)
{
    const struct cas_disk *d = find(c, incarnation);

    /* An heir that missed this would vote with an empty memory, so it gets no certificate then. */
    if (d != NULL &&
        json_object_set_new(to, "disk",
                            json_pack("{s:o,s:b,s:I,s:i}", "key", secret_json(&d->key), "inherited",
                                      d->is_inherited, "mark", (json_int_t)d->mark, "flush_ms",
                                      (int)d->flush_ms)) != 0) {
        (void)json_object_clear(to);
    }
}

void cas_disks_hear(struct cas_turn *t, struct config_register *next, struct cas_batch *b)
{
    const char *refusal = json_string_value(json_object_get(t->body, "disk_refused"));
    struct cas_disk *d = find(t->c, t->name.incarnation);

    if (d == NULL || d->is_refused) {
        return;
    }
    raise_mark(&t->c->disks, d, (uint64_t)field_number(t->body, "disk_mark"));
    if (refusal != NULL) {
        d->is_refused = true;
        register_on_lost(next, d->incarnation);
        (void)snprintf(t->to->log, sizeof(t->to->log), "node %u refuses its disk: %.120s", d->node,
                       refusal);
        cas_batch_audit(b, t->r->now_s, "disk", "replica", "%s", t->to->log);
    }
}

/* ---- the register ---- */

/* An heir that has not joined will never work under a former configuration (MEM-4). */
static void seal_absent(struct cas *c, struct config_register *next)
{
    for (const struct cas_disk *d = c->disks.disk; d < c->disks.disk + c->disks.n; d++) {
        if (is_loading(d) && cas_find_claim(c, d->incarnation) == NULL) {
            register_on_installed(next, d->incarnation, next->next.epoch);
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

void cas_disks_return(struct cas_turn *t, struct config_register *next, struct cas_batch *b)
{
    struct cas_disk *at[CLUSTER_MAX] = {0};
    uint32_t usable = 0, loading = 0, returned;

    note_losses(t->c, next);
    seal_absent(t->c, next);
    for (uint32_t i = 0; i < next->current.members_n; i++) {
        at[i] = find(t->c, next->current.members[i].incarnation);
        usable |= (uint32_t)(at[i] != NULL && !at[i]->is_refused) << i;
        loading |= (uint32_t)is_loading(at[i]) << i;
    }
    returned = register_return(next, usable, loading);
    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        if (at[i] != NULL && (returned >> i & 1) != 0) {
            at[i]->incarnation = register_latest(next)->members[i].incarnation;
            at[i]->is_inherited = t->c->disks.is_changed = true;
            at[i]->has_asked = false;
            at[i]->flush_ms = t->c->policy->flush_ms;
        }
    }
    if (returned != 0) {
        cas_batch_audit(b, t->r->now_s, "disk", "register",
                        "%d voters are to return from their disks", __builtin_popcount(returned));
        seal_absent(t->c, next);
    }
}

bool cas_disks_may_advance(struct cas *c, const struct config_register *next)
{
    uint32_t heard = 0;

    for (uint32_t i = 0; i < next->current.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, next->current.members[i].incarnation);

        heard |= (uint32_t)(claim != NULL && claim->outlives_losses) << i;
    }
    return c->disks.n == 0 || register_may_drop_disks(next, heard);
}

void cas_disks_give_up(struct cas *c, struct config_register *next)
{
    for (const struct cas_disk *d = c->disks.disk; d < c->disks.disk + c->disks.n; d++) {
        if (is_loading(d) && cas_find_claim(c, d->incarnation) == NULL) {
            register_on_lost(next, d->incarnation);
        }
    }
}

static void correct(json_t *to, const char *name, const char *text)
{
    if (json_object_get(to, name) != NULL) {
        (void)json_object_set_new(to, name, json_string(text));
    }
}

void cas_disks_advise(const struct cas *c, json_t *to)
{
    struct explain advice = {{0}};

    for (const struct cas_disk *d = c->disks.disk; d < c->disks.disk + c->disks.n; d++) {
        if (is_loading(d) && !d->is_refused) {
            explain(&advice,
                    "node %u has yet to return from its disk; start its machine if that is off",
                    d->node);
            correct(to, "health", "changing");
            break;
        }
        if (d->is_refused && register_moves(&c->reg).lost > 0) {
            explain(&advice,
                    "data at risk: too few disks are good; 'avocado policy audit' says why. "
                    "Put the right ones in place and restart the CAS; if they are gone, "
                    "'avocado member accept-loss' goes on with what is left");
        }
    }
    if (advice.text[0] != '\0') {
        correct(to, "what", advice.text);
        correct(to, "advice", advice.text);
    }
}

void cas_disks_describe(const struct cas *c, json_t *to)
{
    bool is_outdated = c->disks.n < c->claims_n;
    int loading = 0, refused = 0;

    if (!c->policy->is_durable && c->disks.n == 0) {
        return;
    }
    for (const struct cas_disk *d = c->disks.disk; d < c->disks.disk + c->disks.n; d++) {
        is_outdated |= d->flush_ms != c->policy->flush_ms;
        refused += d->is_refused;
        loading += is_loading(d) && !d->is_refused;
    }
    cas_disks_advise(c, to);
    (void)json_object_update_new(
        to, json_pack("{s:b,s:i,s:i,s:i,s:i,s:b}", "durable", c->policy->is_durable, "flush_ms",
                      (int)c->policy->flush_ms, "disks", (int)c->disks.n, "disks_loading", loading,
                      "disks_refused", refused, "disks_outdated", is_outdated));
}
