// SPDX-License-Identifier: Apache-2.0
/* A client's first certificate, from the owner or for an invite. CAS-38, CAS-60 */
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>

/* The client for which `avocado client` made this invite; NULL: none. */
static const struct cas_record *find_invited(const struct cas *c, const char *secret)
{
    uint8_t hash[SHA256_LEN];

    cas_invite_hash(secret, hash);
    for (uint32_t i = 0; i < c->clients.n; i++) {
        const struct cas_record *r = &c->clients.record[i];

        if (cas_clock_dated(&c->clock) < r->invite_until_s &&
            CRYPTO_memcmp(r->invite, hash, sizeof(r->invite)) == 0) {
            return r;
        }
    }
    return NULL;
}

struct login {
    struct cas_fleet fleet;
    bool uses_fleet;
    struct cas_record record;
    char who[96];
};

/* With "any_name" the client has only made its name up, and takes that of its invite. */
static bool use_invite(struct cas_turn *t, const char *name, struct login *l)
{
    const char *secret = cas_text(t, "invite");
    const struct cas_record *invited = secret == NULL ? NULL : find_invited(t->c, secret);
    const bool takes_any = field_flag(t->body, "any_name");

    if (invited == NULL) {
        l->uses_fleet = true;
        name = secret == NULL ? NULL : cas_invite_use_for_client(t, &l->fleet, name, l->who);
        if (name != NULL) {
            l->record = cas_record_of(t->c, name);
        }
        return name != NULL;
    }
    if (!takes_any && strcmp(name, invited->name) != 0) {
        cas_refuse(t, 403, "INVITE", "this invite is for client '%s', not for '%s'", invited->name,
                   name);
        return false;
    }
    l->record = *invited;
    l->record.invite_until_s = 0;
    (void)snprintf(l->who, sizeof(l->who), "invite of %s", invited->name);
    return true;
}

/* ACL-12 */
static bool has_no_denials(struct cas_turn *t, const struct cas_record *r)
{
    if (r->deny[0] == '\0' || r->is_gateway) {
        return true;
    }
    cas_refuse(t, 403, "CLIENT",
               "'%s' has denied commands, which a certificate would get around; use its password, "
               "or run 'avocado client grant %s --deny none' as the owner",
               r->name, r->name);
    return false;
}

static void acknowledge(struct cas_turn *t, struct login *l, EVP_PKEY *key, json_t *answer)
{
    struct cas_batch b;
    bool is_staged;

    cas_batch_start(t->c, &b);
    cas_batch_audit(&b, t->r->now_s, "client", l->who, CAS_AUDIT_CERTIFICATE "%s", l->record.name);
    is_staged = cas_stage_certificate(t->c, &l->record, &b);
    if (l->uses_fleet) {
        cas_fleet_put(&b, &l->fleet);
    } else if (json_object_get(t->body, "invite") != NULL) {
        b.failed |= !is_staged; /* The invite must not stay. */
    } else {
        cas_former_pardon(t->c, &b, key);
    }
    if (!cas_commit(t, &b)) {
        return;
    }
    t->c->fleet = l->fleet;
    if (is_staged) {
        cas_record_keep(t->c, &l->record);
    }
    cas_answer(t, 200, json_incref(answer));
}

void cas_on_client(struct cas_turn *t)
{
    const bool is_invited = json_object_get(t->body, "invite") != NULL;
    const bool is_for_backup =
        field_is(t->body, "name", CAS_BACKUP_CLIENT) && cas_backup_is_by_member(t);
    struct identity_name name = {.role = ROLE_CLIENT};
    const char *text = NULL;
    EVP_PKEY *key = NULL;
    json_t *answer;
    struct login l;

    if ((!is_invited && !is_for_backup && !cas_is_owner(t)) ||
        (text = cas_text(t, "name")) == NULL || !cas_name_is_valid(t, text)) {
        return;
    }
    l.fleet = t->c->fleet;
    l.uses_fleet = false;
    l.record = cas_record_of(t->c, text);
    (void)snprintf(l.who, sizeof(l.who), "%s", is_for_backup ? "cas" : "owner");
    if ((is_invited && !use_invite(t, text, &l)) || !cas_is_founded(t) ||
        !cas_name_may_log_in(t, l.record.name, &name.access) || !has_no_denials(t, &l.record) ||
        (key = cas_read_key(t)) == NULL) {
        return;
    }
    memcpy(name.client, l.record.name, sizeof(name.client));
    memcpy(name.cluster, t->c->cluster.id, sizeof(name.cluster));
    answer = cas_public(t->c);
    cas_add_redis_ca(t->c, answer);
    if (cas_issue(t, &name, key, answer)) {
        (void)json_object_set_new(answer, "name", json_string(name.client));
        acknowledge(t, &l, key, answer);
    }
    json_decref(answer);
    EVP_PKEY_free(key);
}
