// SPDX-License-Identifier: Apache-2.0
/*
 * The version of the access list, and the floor below which replicas refuse gateways (ACL-17).
 *
 * After a change that takes access away, the floor rises as soon as all gateways have followed, or
 * else after a grace period. That period is counted here, and only while the CAS serves. Counted at
 * replicas, it would stop every gateway if the CAS failed just after a change.
 */
#include "common/check.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    VERSIONS_PER_S = 1000,
    OUTAGE_S = CAS_POLL_S + 2, /* without any member's report */
};

static json_t *floor_json(struct acl_floor f)
{
    return json_pack("{s:I,s:I}", "list", (json_int_t)f.list, "certificate",
                     (json_int_t)f.certificate);
}

static struct acl_floor read_floor(const json_t *from, const char *key)
{
    const json_t *f = json_object_get(from, key);

    return (struct acl_floor){field_unsigned(f, "list"), field_unsigned(f, "certificate")};
}

void cas_acl_read(struct cas *c, const json_t *row)
{
    struct cas_clients *k = &c->clients;

    k->version = field_unsigned(row, "version");
    /* In a row that was stored without this key, any change may have been an order. */
    k->ordered =
        json_object_get(row, "ordered") == NULL ? k->version : field_unsigned(row, "ordered");
    k->is_paused = field_flag(row, "paused");
    k->floor = read_floor(row, "floor");
    k->wanted = read_floor(row, "wanted");
    /* A row that was stored below level 5 does not say which changes took access away. */
    if (json_object_get(row, "wanted") == NULL) {
        k->wanted = (struct acl_floor){k->version, k->version};
    }
}

static void remove_staged_row(struct cas_batch *b)
{
    for (size_t i = 0; i < b->n; i++) {
        if (strcmp(b->row[i].table, "meta") == 0 && strcmp(b->row[i].id, "acl") == 0) {
            free((void *)(uintptr_t)b->row[i].value.p);
            b->n--;
            memmove(&b->row[i], &b->row[i + 1], (b->n - i) * sizeof(b->row[i]));
            return;
        }
    }
}

static void store(const struct cas *c, bool is_paused, struct cas_batch *b)
{
    const struct cas_clients *k = &c->clients;
    json_t *row = json_pack("{s:I,s:I,s:o*}", "version", (json_int_t)k->version, "ordered",
                            (json_int_t)k->ordered, "paused", is_paused ? json_true() : NULL);

    /* A gateway that has the present list is never refused. */
    CHECK(acl_floor_reaches(k->wanted, k->floor));
    CHECK(k->wanted.list <= k->version && k->wanted.certificate <= k->version);
    b->failed |= row == NULL;
    b->failed |= json_object_set_new(row, "floor", floor_json(k->floor)) != 0;
    b->failed |= json_object_set_new(row, "wanted", floor_json(k->wanted)) != 0;
    remove_staged_row(b);
    cas_batch_put(b, "meta", "acl", row);
}

/* Each change has its own grace period, so a series of them postpones none. An outage starts all
 * periods anew. */
static void count_seconds(struct cas *c)
{
    struct cas_clients *k = &c->clients;

    if (c->clock.steady_s - k->aged_s >= OUTAGE_S) {
        memset(k->was_wanted, 0, sizeof(k->was_wanted));
        k->aged_s = c->clock.steady_s;
    }
    for (; k->aged_s < c->clock.steady_s; k->aged_s++) {
        memmove(k->was_wanted + 1, k->was_wanted, sizeof(k->was_wanted) - sizeof(k->wanted));
        k->was_wanted[0] = k->wanted;
    }
}

/* The time is part of it so that, after a rollback of our state, the next version is still above
 * those in the certificates of the lost history. */
uint64_t cas_acl_next_version(const struct cas *c)
{
    return cas_later(c->clock.time_s * VERSIONS_PER_S, c->clients.version + 1);
}

/* If the commit fails, the higher version in memory only makes everybody fetch the same list. */
void cas_acl_advance(struct cas *c, bool is_paused, enum cas_acl_change change, struct cas_batch *b)
{
    struct cas_clients *k = &c->clients;

    count_seconds(c);
    k->version = cas_acl_next_version(c);
    if (change != CAS_ACL_WIDENS) {
        k->wanted.list = k->version;
    }
    if (change == CAS_ACL_EXPELS) {
        k->wanted.certificate = k->version;
    }
    store(c, is_paused, b);
}

void cas_acl_expel_gateways(struct cas *c, struct cas_batch *b)
{
    cas_acl_advance(c, c->clients.is_paused, CAS_ACL_EXPELS, b);
}

static bool have_all_followed(const struct cas *c)
{
    const struct acl_floor wanted = c->clients.wanted;

    for (const struct cas_claim *m = c->claim; m < c->claim + c->claims_n; m++) {
        if (!cas_is_quiet(c, m) && !register_is_lost(&c->reg, m->incarnation) &&
            (m->gateways.version < wanted.list || !acl_floor_reaches(m->gateways.oldest, wanted))) {
            return false;
        }
    }
    return cas_gateways_have(c, wanted.list);
}

/* Gateways end a former password by their hosts' clocks (ACL-13), which may stand still. */
static bool has_overlap_ended(const struct cas *c)
{
    for (uint32_t i = 0; i < c->clients.n; i++) {
        const uint64_t until_s = c->clients.record[i].former_until_s;

        if (until_s <= c->clock.time_s && until_s * VERSIONS_PER_S > c->clients.wanted.list) {
            return true;
        }
    }
    return false;
}

static void read_report(const json_t *from, struct acl_gateways *ret)
{
    *ret = (struct acl_gateways){.version = field_unsigned(from, "acl"),
                                 .floor = read_floor(from, "floor"),
                                 .oldest = read_floor(from, "oldest")};
    for (size_t i = 0; i < ACL_LAGGING_MAX; i++) {
        const char *name = json_string_value(json_array_get(json_object_get(from, "lagging"), i));

        (void)snprintf(ret->lagging[i], sizeof(ret->lagging[i]), "%s", name == NULL ? "" : name);
    }
}

bool cas_floor_hear(struct cas_turn *t, struct acl_gateways *of_member)
{
    struct cas *c = t->c;
    struct cas_clients *k = &c->clients;
    struct acl_floor due;
    struct cas_batch b;
    uint64_t highest;

    read_report(json_object_get(t->body, "gateways"), of_member);
    count_seconds(c);
    due = have_all_followed(c) ? k->wanted : k->was_wanted[CAS_FLOOR_GRACE_S - 1];
    highest = cas_later(of_member->floor.list, of_member->floor.certificate);
    cas_batch_start(c, &b);
    if (highest > k->version && highest < ACL_VERSION_MAX) {
        /* A recovery has lost changes, and replicas would refuse every list that we hand out. */
        k->version = highest;
        cas_acl_expel_gateways(c, &b);
    } else if (!acl_floor_reaches(k->floor, due)) {
        k->floor = acl_floor_max(k->floor, due);
        store(c, k->is_paused, &b);
    } else if (has_overlap_ended(c)) {
        cas_acl_advance(c, k->is_paused, CAS_ACL_NARROWS, &b);
    } else {
        cas_batch_free(&b);
        return true;
    }
    return cas_commit(t, &b);
}

bool cas_floor_describe(const struct cas *c, json_t *to)
{
    const struct cas_clients *k = &c->clients;

    return json_object_set_new(to, "floor", floor_json(k->floor)) == 0 &&
           json_object_set_new(to, "floor_rises",
                               json_boolean(!acl_floor_reaches(k->floor, k->wanted))) == 0;
}

json_t *cas_floor_lagging(const struct cas *c)
{
    json_t *names = json_array(), *seen = json_object();

    for (const struct cas_claim *m = c->claim; m < c->claim + c->claims_n; m++) {
        for (size_t i = 0; i < ACL_LAGGING_MAX && !cas_is_quiet(c, m); i++) {
            const char *name = m->gateways.lagging[i];

            if (name[0] != '\0' && json_object_get(seen, name) == NULL) {
                (void)json_object_set_new(seen, name, json_true());
                (void)json_array_append_new(names, json_string(name));
            }
        }
    }
    json_decref(seen);
    return names;
}
