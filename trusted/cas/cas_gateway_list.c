// SPDX-License-Identifier: Apache-2.0
/*
 * The gateways that have attested themselves (CAS-81). A gateway counts for as long as its
 * certificates are valid, also if it has stopped or the policy refuses it by now: a host that could
 * read its key can go on using that key.
 *
 * Rows are gateway/<start of the hash of its key> = {"host", "tee", "until", "ca_ends", "attested"}
 * (ACL-19). In memory they also have "heard", in clock.steady_s, and "acl", the version of the list
 * that the gateway was last sent.
 */
#include "trusted/cas/cas_internal.h"

#include <stdcountof.h>

enum {
    ID_BYTES = 12,
    ID_SIZE = 2 * ID_BYTES + 1,
    REMOVED_MAX = 4, /* with each attestation: more than it adds */
};

bool cas_gateways_read(struct cas *c, const char *id, json_t *row)
{
    c->gateways = c->gateways == NULL ? json_object() : c->gateways;
    return json_object_set(c->gateways, id, row) == 0;
}

static bool counts(const struct cas *c, const json_t *row)
{
    return c->clock.time_s <= field_unsigned(row, "until") &&
           c->ca_step.n < field_unsigned(row, "ca_ends");
}

static bool have_same(const json_t *a, const json_t *b, const char *key)
{
    return field_is(a, key, field_text(b, key));
}

/* Memory changes ahead of the commit, because a CAS whose commit fails ends. */
static void store(struct cas *c, struct cas_batch *b, const char *id, const json_t *row)
{
    json_t *stored = json_deep_copy(row);

    (void)json_object_del(stored, "heard");
    (void)json_object_del(stored, "acl");
    b->failed |= row != NULL && stored == NULL;
    cas_batch_put(b, "gateway", id, stored);
    if (row == NULL) {
        (void)json_object_del(c->gateways, id);
    }
}

/* Lets `row` count for at least as long as `other`, which may be NULL. */
static void extend(json_t *row, const json_t *other)
{
    static const char *const ends[] = {"until", "ca_ends"};

    for (size_t i = 0; i < countof(ends); i++) {
        field_set_unsigned(row, ends[i],
                           cas_later(field_unsigned(row, ends[i]), field_unsigned(other, ends[i])));
    }
}

static void merge(struct cas *c, struct cas_batch *b, const char *id, json_t *into)
{
    extend(into, json_object_get(c->gateways, id));
    store(c, b, id, NULL);
}

static void remove_expired(struct cas *c, struct cas_batch *b)
{
    unsigned n = 0;
    const char *id;
    json_t *row;
    void *next;

    json_object_foreach_safe(c->gateways, next, id, row)
    {
        if (!counts(c, row) && n++ < REMOVED_MAX) {
            store(c, b, id, NULL);
        }
    }
}

/* Makes room in a full table. Only the names of hosts get lost, never a kind of evidence. There are
 * far fewer kinds than rows, so some two have the same. */
static void merge_any_two(struct cas *c, struct cas_batch *b)
{
    const char *id, *later_id;
    json_t *row, *later;

    json_object_foreach(c->gateways, id, row)
    {
        json_object_foreach(c->gateways, later_id, later)
        {
            if (later != row && have_same(row, later, "tee")) {
                merge(c, b, id, later);
                store(c, b, later_id, later);
                return;
            }
        }
    }
}

/* The row that `next` takes over: of the same process, or else of one that has gone silent. */
static const char *find_predecessor(const struct cas *c, const char *previous, const json_t *next)
{
    const char *id, *found = NULL;
    json_t *row;

    json_object_foreach(c->gateways, id, row)
    {
        if (have_same(row, next, "host") && have_same(row, next, "tee") &&
            (strcmp(id, previous) == 0 || (found == NULL && !cas_gateways_is_live(c, row)))) {
            found = id;
        }
    }
    return found;
}

/* The roster judges a gateway's record by new rules, but a record does not name its root. */
static json_t *roots_digest(const struct cas *c)
{
    const struct attest_roots *roots = &c->policy->software_roots;
    char hex[2 * SHA256_LEN + 1];
    uint8_t hash[SHA256_LEN];

    sha256(&(struct bytes){(const uint8_t *)roots->pin, roots->n * sizeof(roots->pin[0])}, 1, hash);
    return json_string(hex_encode(hash, sizeof(hash), hex));
}

/* An attestation stands while these stay the same. Rotating the CA is meant to end stolen keys, so
 * the next CA certifies no key without evidence. NULL: no memory. */
static json_t *attestation_terms(const struct cas *c)
{
    uint64_t las_revoked = 0;

    for (uint32_t i = 0; i < c->las_n; i++) {
        las_revoked = cas_later(las_revoked, cas_record_of(c, c->las[i].name).since);
    }
    return json_pack("[I,I,i,o]", (json_int_t)cas_ca_retiring_step(c), (json_int_t)las_revoked,
                     (int)c->policy->role[CAS_ROLE_GATEWAY].las, roots_digest(c));
}

uint64_t cas_gateways_attested_until(const struct cas *c, const json_t *row)
{
    const json_t *attested = json_object_get(row, "attested");
    const uint64_t until_s = field_unsigned(attested, "until");
    json_t *terms;
    bool stands;

    /* Without a record in the roster, a new policy could not refuse the gateway. */
    if (until_s <= cas_clock_dated(&c->clock) || !field_flag(attested, "recorded")) {
        return 0;
    }
    terms = attestation_terms(c);
    stands = json_equal(terms, json_object_get(attested, "terms"));
    json_decref(terms);
    return stands ? until_s : 0;
}

void cas_gateways_add(struct cas_turn *t, const char *host, EVP_PKEY *previous, struct cas_batch *b)
{
    struct cas *c = t->c;
    char id[ID_SIZE], previous_id[ID_SIZE] = "";
    uint8_t hash[EVIDENCE_KEY_HASH_LEN];
    json_t *row = json_pack("{s:s,s:s}", "host", host, "tee", t->tee.name);
    const char *predecessor;

    field_set_unsigned(row, "until", cas_clock_dated(&c->clock) + c->policy->certificate_s);
    field_set_unsigned(row, "ca_ends", cas_ca_retiring_step(c));
    field_set_unsigned(row, "heard", c->clock.steady_s);
    field_set_unsigned(row, "acl", c->clients.version);
    /* Merging rows may extend "until", but not the attestation of this key. */
    (void)json_object_set_new(row, "attested",
                              json_pack("{s:O,s:b,s:o}", "until", json_object_get(row, "until"),
                                        "recorded", true, "terms", attestation_terms(c)));
    if (cas_hash_key(previous, hash)) {
        (void)hex_encode(hash, ID_BYTES, previous_id);
    }
    remove_expired(c, b);
    predecessor = find_predecessor(c, previous_id, row);
    (void)hex_encode(t->key_hash, ID_BYTES, id);
    if (json_object_get(c->gateways, id) != NULL) {
        extend(row, json_object_get(c->gateways, id));
    } else if (predecessor != NULL) {
        merge(c, b, predecessor, row);
    } else if (json_object_size(c->gateways) >= CAS_GATEWAYS_MAX) {
        merge_any_two(c, b);
    }
    b->failed |= !cas_gateways_read(c, id, row);
    store(c, b, id, row);
    json_decref(row);
    cas_roster_add(c, CAS_ROLE_GATEWAY, id, host, t->record, b);
}

const char *cas_gateways_refusal(const struct cas_turn *t)
{
    char id[ID_SIZE];

    return cas_roster_refusal(t->c, CAS_ROLE_GATEWAY, hex_encode(t->key_hash, ID_BYTES, id));
}

json_t *cas_gateways_find(const struct cas_turn *t)
{
    char id[ID_SIZE];
    json_t *row;

    (void)hex_encode(t->key_hash, ID_BYTES, id);
    row = json_object_get(t->c->gateways, id);
    return t->has_key && counts(t->c, row) ? row : NULL;
}

bool cas_gateways_is_expelled(const struct cas_turn *t)
{
    char id[ID_SIZE];

    return cas_roster_has_expelled_gateway(t->c, hex_encode(t->key_hash, ID_BYTES, id));
}

void cas_gateways_hear(struct cas_turn *t)
{
    field_set_unsigned(cas_gateways_find(t), "heard", t->c->clock.steady_s);
}

static uint64_t count_unattested(const struct cas *c)
{
    uint64_t n = 0;

    for (uint32_t i = 0; i < c->clients.n; i++) {
        n += c->clients.record[i].is_gateway && !c->clients.record[i].is_revoked;
    }
    return n;
}

void cas_gateways_describe_node(const struct cas *c, const struct cluster_member *m, json_t *to)
{
    const char *id, *state = "not_attested";
    json_t *row;

    if (c->policy->gateway.port == 0 || c->policy->guests_n == 0 || cas_vacancies(c) > 0 ||
        cas_fleet_find(&c->fleet, m->node) != NULL) {
        return;
    }
    json_object_foreach(c->gateways, id, row)
    {
        if (field_is(row, "host", m->address) && cas_gateways_is_live(c, row)) {
            state = "serving";
        }
    }
    (void)json_object_set_new(
        to, "gateway",
        json_pack("{s:s,s:i}", "state", state, "port", (int)c->policy->gateway.port));
}

void cas_gateways_describe(const struct cas *c, json_t *to)
{
    json_t *list = json_array(), *row;
    const char *id;

    json_object_foreach(c->gateways, id, row)
    {
        if (counts(c, row)) {
            const struct cas_tee tee = cas_tee_read(row);
            json_t *entry = json_pack("{s:s,s:s,s:b,s:I}", "id", id, "host",
                                      field_text(row, "host"), "live", cas_gateways_is_live(c, row),
                                      "until", (json_int_t)field_number(row, "until"));

            cas_tee_describe(&tee, entry);
            (void)json_array_append_new(list, entry);
        }
    }
    (void)json_object_set_new(to, "gateways", list);
    (void)json_object_set_new(to, "gateways_lagging", cas_floor_lagging(c));
    (void)json_object_set_new(to, "gateways_not_logging", cas_reports_log_stalled(c));
    field_set_unsigned(to, "gateways_unattested", count_unattested(c));
}
