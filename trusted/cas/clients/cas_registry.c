// SPDX-License-Identifier: Apache-2.0
/* The records of clients, in memory and as rows, and which of them are forgotten. ACL-10 */
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    /* Upper bounds of the parts of a row, with the escapes of a snapshot. The first includes what a
     * revocation adds, so that a client with a record can always be revoked. */
    RECORD_BYTES = 84,
    RULES_BYTES = 12,
    RULE_BYTES = 5,
    PASSWORD_BYTES = 18,
    FORMER_BYTES = 48,
    DENY_BYTES = 14,
    TIMEOUT_BYTES = 24,
    INVITE_BYTES = 76,
    GATEWAY_BYTES = 18,
    FORGOTTEN_MAX = 16, /* in one commit; enough to make room for the largest record */
};

/* The index of the name, or where it would be inserted. */
static uint32_t index_of(const struct cas_clients *k, const char *name)
{
    uint32_t low = 0, high = k->n;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (strcmp(k->record[middle].name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

const struct cas_record *cas_record_find(const struct cas *c, const char *name)
{
    const struct cas_clients *k = &c->clients;
    uint32_t i = index_of(k, name);

    return i < k->n && strcmp(k->record[i].name, name) == 0 ? &k->record[i] : NULL;
}

struct cas_record cas_record_of(const struct cas *c, const char *name)
{
    const struct cas_record *found = cas_record_find(c, name);
    struct cas_record r;

    if (found != NULL) {
        return *found;
    }
    memset(&r, 0, sizeof(r));
    (void)snprintf(r.name, sizeof(r.name), "%s", name);
    return r;
}

bool cas_record_is_added(const struct cas_record *r)
{
    return r->has_rules || r->is_gateway || r->password_hash[0] != '\0' || r->deny[0] != '\0' ||
           r->timeout_ms != 0 || r->invite_until_s != 0;
}

json_t *cas_rules_json(const struct access *a)
{
    json_t *may = json_array();
    char rule[ACCESS_RULE_TEXT];

    for (unsigned i = 0; i < a->rules_n; i++) {
        (void)access_format_typed(a, i, rule);
        if (json_array_append_new(may, json_string(rule)) != 0) {
            json_decref(may); /* An empty list would permit everything. */
            return NULL;
        }
    }
    return may;
}

const char *cas_rules_read(const json_t *may, struct access *ret)
{
    *ret = (struct access){0};
    for (size_t i = 0; i < json_array_size(may); i++) {
        const char *rule = json_string_value(json_array_get(may, i));

        if (rule == NULL || access_add_typed(ret, rule) != OK) {
            return rule == NULL ? "" : rule;
        }
    }
    return json_is_array(may) ? NULL : "";
}

static uint32_t bytes_of(const struct cas_record *r)
{
    size_t n = RECORD_BYTES + strlen(r->name) + (r->has_rules ? RULES_BYTES : 0U);
    char rule[ACCESS_RULE_TEXT];

    for (unsigned i = 0; i < r->rules.rules_n; i++) {
        n += RULE_BYTES + access_format_typed(&r->rules, i, rule);
    }
    n += r->password_hash[0] == '\0' ? 0 : PASSWORD_BYTES + strlen(r->password_hash);
    n += r->former_until_s == 0 ? 0 : FORMER_BYTES + strlen(r->former_hash);
    n += r->deny[0] == '\0' ? 0 : DENY_BYTES + strlen(r->deny);
    n += r->timeout_ms == 0 ? 0U : TIMEOUT_BYTES;
    n += r->invite_until_s == 0 ? 0U : INVITE_BYTES;
    return (uint32_t)n + (r->is_gateway ? GATEWAY_BYTES : 0U);
}

static json_t *row_of(const struct cas_record *r)
{
    json_t *row = json_object();
    char invite[2 * CAS_CLIENT_INVITE_LEN + 1];
    int failed = row == NULL;

    (void)hex_encode(r->invite, sizeof(r->invite), invite);
    if (r->until_s != 0) {
        failed |= json_object_set_new(row, "until", json_integer((json_int_t)r->until_s));
    }
    if (r->since != 0) {
        failed |= json_object_set_new(row, "since", json_integer((json_int_t)r->since));
        failed |= json_object_set_new(row, "keep", json_integer((json_int_t)r->revoked_until_s));
    }
    if (r->is_revoked) {
        failed |= json_object_set_new(row, "revoked", json_true());
    }
    if (r->has_rules) {
        failed |= json_object_set_new(row, "may", cas_rules_json(&r->rules));
    }
    if (r->is_gateway) {
        failed |= json_object_set_new(row, "gateway", json_true());
    }
    if (r->password_hash[0] != '\0') {
        failed |= json_object_set_new(row, "password", json_string(r->password_hash));
    }
    if (r->former_until_s != 0) {
        failed |= json_object_set_new(row, "former", json_string(r->former_hash));
        failed |=
            json_object_set_new(row, "former_until", json_integer((json_int_t)r->former_until_s));
    }
    if (r->deny[0] != '\0') {
        failed |= json_object_set_new(row, "deny", json_string(r->deny));
    }
    if (r->timeout_ms != 0) {
        failed |= json_object_set_new(row, "timeout_ms", json_integer(r->timeout_ms));
    }
    if (r->invite_until_s != 0) {
        failed |= json_object_set_new(row, "invite", json_string(invite));
        failed |=
            json_object_set_new(row, "invite_until", json_integer((json_int_t)r->invite_until_s));
    }
    if (failed != 0) {
        json_decref(row);
        return NULL;
    }
    return row;
}

static bool reserve(struct cas_clients *k)
{
    uint32_t capacity = k->capacity + k->capacity / 2 + 16;
    struct cas_record *more;

    if (k->n < k->capacity) {
        return true;
    }
    more = reallocarray(k->record, capacity, sizeof(*more));
    if (more != NULL) {
        k->record = more;
        k->capacity = capacity;
    }
    return more != NULL;
}

void cas_record_keep(struct cas *c, const struct cas_record *r)
{
    struct cas_clients *k = &c->clients;
    uint32_t i = index_of(k, r->name);

    if (cas_record_find(c, r->name) == NULL) {
        memmove(&k->record[i + 1], &k->record[i], (k->n++ - i) * sizeof(*r));
    }
    k->record[i] = *r;
}

bool cas_record_read(struct cas *c, const char *table, const char *name, const json_t *row)
{
    const char *invite = field_text(row, "invite");
    struct cas_record r = cas_record_of(c, name);

    if (!identity_is_name(name)) { /* Release 0.2 let any bytes be revoked. */
        return true;
    }
    if (strcmp(table, "revoked") == 0) {
        r.is_revoked = r.has_old_row = true;
        r.revoked_until_s = field_unsigned(row, "at") + CAS_CERTIFICATE_MAX_S;
        r.until_s = 0;
    } else if (!r.has_old_row) {
        r.since = field_unsigned(row, "since");
        r.until_s = field_unsigned(row, "until");
        r.revoked_until_s = field_unsigned(row, "keep");
        r.is_revoked = field_flag(row, "revoked");
        r.is_gateway = field_flag(row, "gateway");
        r.has_rules = json_object_get(row, "may") != NULL;
        r.invite_until_s = field_unsigned(row, "invite_until");
        (void)snprintf(r.password_hash, sizeof(r.password_hash), "%s", field_text(row, "password"));
        (void)snprintf(r.former_hash, sizeof(r.former_hash), "%s", field_text(row, "former"));
        r.former_until_s = field_unsigned(row, "former_until");
        (void)snprintf(r.deny, sizeof(r.deny), "%s", field_text(row, "deny"));
        r.timeout_ms = (uint32_t)field_unsigned(row, "timeout_ms");
    }
    if ((json_object_get(row, "may") != NULL &&
         cas_rules_read(json_object_get(row, "may"), &r.rules) != NULL) ||
        (invite[0] != '\0' &&
         !hex_decode(invite, strlen(invite), HEX_LOWER, r.invite, sizeof(r.invite))) ||
        !reserve(&c->clients)) {
        return false;
    }
    r.bytes = bytes_of(&r);
    cas_record_keep(c, &r);
    return true;
}

/* ---- forgetting ---- */

/* What is lost with a record; the least goes first. */
enum worth {
    WORTH_NOTHING,    /* It only tells of certificates that have ended. */
    WORTH_NAME,       /* It tells of a revocation whose certificates have ended. */
    WORTH_LISTING,    /* It only tells of a certificate that lasts. */
    WORTH_EVERYTHING, /* It is never forgotten. */
};

static enum worth worth_of(const struct cas *c, const struct cas_record *r)
{
    const uint64_t now_s = c->clock.time_s;

    if (r->has_rules || r->is_gateway || r->password_hash[0] != '\0' || r->deny[0] != '\0' ||
        r->timeout_ms != 0 || r->invite_until_s >= now_s || r->revoked_until_s >= now_s ||
        (r->is_revoked && cas_policy_mentions(c->policy, r->name))) {
        return WORTH_EVERYTHING;
    }
    if (r->until_s >= now_s) {
        return WORTH_LISTING;
    }
    return r->since == 0 && !r->is_revoked ? WORTH_NOTHING : WORTH_NAME;
}

struct census {
    size_t bytes, added_bytes;
    struct cas_record *least; /* NULL: none can be forgotten */
    enum worth worth;
};

/* Of all records but the one with this name. */
static struct census take_census(struct cas *c, const char *name)
{
    const struct cas_record *except = cas_record_find(c, name);
    struct census s = {.worth = WORTH_EVERYTHING};

    for (uint32_t i = 0; i < c->clients.n; i++) {
        struct cas_record *r = &c->clients.record[i];
        enum worth worth = worth_of(c, r);

        if (r == except) {
            continue;
        }
        s.bytes += r->bytes;
        s.added_bytes += cas_record_is_added(r) ? r->bytes : 0;
        if (worth < s.worth ||
            (worth == s.worth && s.least != NULL &&
             r->until_s + r->revoked_until_s < s.least->until_s + s.least->revoked_until_s)) {
            s.least = r;
            s.worth = worth;
        }
    }
    return s;
}

/* Memory goes ahead of the commit, because nothing depends on such a record. */
static void forget(struct cas_clients *k, struct cas_record *r, struct cas_batch *b)
{
    cas_batch_put(b, "client", r->name, NULL);
    if (r->has_old_row) {
        cas_batch_put(b, "revoked", r->name, NULL);
    }
    k->n--;
    memmove(r, r + 1, (size_t)(k->record + k->n - r) * sizeof(*r));
}

bool cas_record_stage(struct cas *c, struct cas_record *r, struct cas_batch *b)
{
    const bool has_grown = bytes_of(r) > r->bytes;
    struct census s = take_census(c, r->name);
    json_t *row;

    r->bytes = bytes_of(r);
    if (has_grown && cas_record_is_added(r) &&
        s.added_bytes + r->bytes > CAS_CLIENTS_ADDED_BYTES_MAX) {
        return false;
    }
    for (unsigned i = 0; i < FORGOTTEN_MAX && s.least != NULL &&
                         (s.worth == WORTH_NOTHING || s.bytes + r->bytes > CAS_CLIENTS_BYTES_MAX);
         i++) {
        forget(&c->clients, s.least, b);
        s = take_census(c, r->name);
    }
    if ((has_grown && s.bytes + r->bytes > CAS_CLIENTS_BYTES_MAX) || !reserve(&c->clients)) {
        return false;
    }
    row = row_of(r);
    cas_batch_put(b, "client", r->name, row);
    if (r->has_old_row) {
        cas_batch_put(b, "revoked", r->name, NULL);
    }
    r->has_old_row = false;
    b->failed |= row == NULL;
    return true;
}

bool cas_stage_certificate(struct cas *c, struct cas_record *r, struct cas_batch *b)
{
    const uint64_t until_s = cas_clock_dated(&c->clock) + c->policy->certificate_s;

    r->until_s = until_s > r->until_s ? until_s : r->until_s;
    return cas_record_stage(c, r, b);
}

/* If the commit fails, a later end in memory does no harm. */
void cas_note_certificate(struct cas *c, const char *name, struct cas_batch *b)
{
    struct cas_record r = cas_record_of(c, name);

    if (cas_stage_certificate(c, &r, b)) {
        cas_record_keep(c, &r);
    }
}
