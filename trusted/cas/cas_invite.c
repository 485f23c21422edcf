// SPDX-License-Identifier: Apache-2.0
/* Invites: the owner's permission for machines and clients that he does not know yet. CAS-60 */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/crypto/entropy.h"

#include <stdio.h>

enum { SECRET_BYTES = 16, ID_BYTES = 4, PLATFORM_MAX = 64 << 10 };

void cas_invite_hash(const char *secret, uint8_t ret[static SHA256_LEN])
{
    sha256(&(struct bytes){(const uint8_t *)secret, strlen(secret)}, 1, ret);
}

static const char *id_of(const struct cas_invite *v, char to[static 2 * ID_BYTES + 1])
{
    (void)hex_encode(v->hash, ID_BYTES, to);
    return to;
}

static bool is_good(const struct cas *c, const struct cas_invite *v)
{
    return v->uses > 0 && cas_clock_dated(&c->clock) < v->until_s;
}

/* NULL: the answer is given. */
static const struct cas_invite *use(struct cas_turn *t, struct cas_fleet *next,
                                    char ret_who[static 96])
{
    const char *secret = cas_text(t, "invite");
    char id[2 * ID_BYTES + 1];
    uint8_t hash[SHA256_LEN];

    if (secret == NULL) {
        return NULL;
    }
    cas_invite_hash(secret, hash);
    for (uint32_t i = 0; i < next->invites_n; i++) {
        struct cas_invite *v = &next->invite[i];

        if (CRYPTO_memcmp(v->hash, hash, sizeof(hash)) == 0 && is_good(t->c, v)) {
            (void)snprintf(ret_who, 96, "invite %s", id_of(v, id));
            v->uses--;
            return v;
        }
    }
    cas_refuse(t, 403, "INVITE",
               "this invite has ended, is used up, was revoked or is mistyped; the owner "
               "makes another with 'avocado invite'");
    return NULL;
}

bool cas_invite_use_for_machine(struct cas_turn *t, struct cas_fleet *next, char ret_who[static 96])
{
    const struct cas_invite *v = use(t, next, ret_who);

    if (v != nullptr && !v->for_machines) {
        cas_refuse(t, 403, "INVITE",
                   "this invite is not for machines; the owner makes one with 'avocado invite "
                   "--for machines'");
    }
    return v != nullptr && v->for_machines;
}

/* While the policy lists no clients, a name without rules has all rights. So an invite is good only
 * for the owner's client, and for names that have rules or have had a certificate. */
static bool is_known_client(struct cas_turn *t, const char *name)
{
    if (t->c->policy->clients_n != 0 || strcmp(name, CAS_OWNER_CLIENT) == 0 ||
        cas_record_find(t->c, name) != nullptr) {
        return true;
    }
    cas_refuse(t, 403, "CLIENT",
               "there is no client '%s', and an invite gives no rights by itself; the owner adds "
               "one with 'avocado client add %s --prefix PREFIX', which prints its invite",
               name, name);
    return false;
}

/* Where names carry rights, a client that chose its name would choose its rights. */
const char *cas_invite_use_for_client(struct cas_turn *t, struct cas_fleet *next, const char *name,
                                      char ret_who[static 96])
{
    const struct cas_invite *v = use(t, next, ret_who);

    if (v == nullptr) {
        return nullptr;
    }
    if (!v->for_clients || v->client[0] == '\0') {
        cas_refuse(t, 403, "INVITE",
                   "this invite is not for clients, because it names none; the owner makes a "
                   "client and its invite with 'avocado client add NAME --prefix PREFIX'");
        return nullptr;
    }
    if (!field_flag(t->body, "any_name") && strcmp(v->client, name) != 0) {
        cas_refuse(t, 403, "INVITE",
                   "this invite is not for client '%.64s', but for '%s'; leave the name out, or "
                   "ask the owner for another invite",
                   name, v->client);
        return nullptr;
    }
    return is_known_client(t, v->client) ? v->client : nullptr;
}

bool cas_invite_drop_for(struct cas_fleet *f, const char *client)
{
    const uint32_t before = f->invites_n;

    f->invites_n = 0;
    for (uint32_t i = 0; i < before; i++) {
        if (strcmp(f->invite[i].client, client) != 0) {
            f->invite[f->invites_n++] = f->invite[i];
        }
    }
    return f->invites_n != before;
}

bool cas_invite_use_for_cas(struct cas_turn *t, struct cas_fleet *next, char ret_who[static 96])
{
    const struct cas_invite *v = use(t, next, ret_who);

    if (v != NULL && !v->for_cas) {
        cas_refuse(t, 403, "INVITE",
                   "this invite is not for members of the CAS; the owner makes one with "
                   "'avocado invite --for cas'");
    }
    return v != NULL && v->for_cas;
}

static json_t *invite_json(const struct cas_invite *v)
{
    char id[2 * ID_BYTES + 1], until[32];

    return json_pack("{s:s,s:s,s:I,s:b,s:b,s:s,s:b}", "id", id_of(v, id), "until",
                     attest_time_format(v->until_s, until), "uses", (json_int_t)v->uses, "machines",
                     v->for_machines, "clients", v->for_clients, "client", v->client, "cas",
                     v->for_cas);
}

/* QRM-37: the operator neither sees nor revokes invites for clients or for the CAS. */
static bool is_visible(const struct cas_turn *t, const struct cas_invite *v)
{
    return !t->is_operator || (!v->for_clients && !v->for_cas);
}

void cas_on_invites(struct cas_turn *t)
{
    json_t *list;

    if (!cas_is_owner(t)) {
        return;
    }
    list = json_array();
    for (uint32_t i = 0; i < t->c->fleet.invites_n; i++) {
        if (is_good(t->c, &t->c->fleet.invite[i]) && is_visible(t, &t->c->fleet.invite[i])) {
            (void)json_array_append_new(list, invite_json(&t->c->fleet.invite[i]));
        }
    }
    cas_answer(t, 200, json_pack("{s:o}", "invites", list));
}

/* Drops the invites that are of no use any more, and the one with this id. True: it was there. */
static bool drop(const struct cas_turn *t, struct cas_fleet *f, const char *revoked)
{
    uint32_t n = 0;
    bool found = false;

    for (uint32_t i = 0; i < f->invites_n; i++) {
        char id[2 * ID_BYTES + 1];

        if (strcmp(id_of(&f->invite[i], id), revoked) == 0 && is_visible(t, &f->invite[i])) {
            found = true;
        } else if (is_good(t->c, &f->invite[i])) {
            f->invite[n++] = f->invite[i];
        }
    }
    f->invites_n = n;
    return found;
}

static void revoke_invite(struct cas_turn *t, const char *id)
{
    struct cas_change next = cas_change_start(t->c);
    struct cas_batch b;

    if (!drop(t, &next.fleet, id)) {
        cas_refuse(t, 400, "USAGE", "there is no invite '%.16s'; see 'avocado invite list'", id);
        return;
    }
    cas_batch_start(t->c, &b);
    cas_batch_audit(&b, t->r->now_s, "invite", cas_actor(t), "%s is revoked", id);
    if (cas_change_commit(t, &next, &b)) {
        cas_on_invites(t);
    }
}

static bool read_invite(struct cas_turn *t, struct cas_invite *v)
{
    const char *client = json_string_value(json_object_get(t->body, "client"));

    *v = (struct cas_invite){.until_s =
                                 cas_clock_dated(&t->c->clock) + cas_number(t->body, "valid_s"),
                             .uses = cas_number(t->body, "uses"),
                             .for_machines = field_flag(t->body, "machines"),
                             .for_cas = field_flag(t->body, "cas"),
                             .for_clients = field_flag(t->body, "clients")};
    if (!is_good(t->c, v) || !(v->for_machines || v->for_clients || v->for_cas) ||
        snprintf(v->client, sizeof(v->client), "%s", client == NULL ? "" : client) > NAME_MAX_LEN ||
        json_dumpb(t->body, NULL, 0, JSON_COMPACT) > PLATFORM_MAX) {
        cas_refuse(t, 400, "USAGE",
                   "an invite needs valid_s and uses above 0, and machines or clients; a "
                   "client's name has at most %d bytes, the request %d",
                   NAME_MAX_LEN, PLATFORM_MAX);
        return false;
    }
    return v->client[0] == '\0' || (cas_name_may_log_in(t, v->client, &(struct access){0}) &&
                                    is_known_client(t, v->client));
}

static void make_invite(struct cas_turn *t, struct cas_invite *v)
{
    json_t *platform = json_object_get(t->body, "platform"), *answer;
    struct cas_change next = cas_change_start(t->c);
    char secret[2 * SECRET_BYTES + 1], id[2 * ID_BYTES + 1], until[32];
    uint8_t bytes[SECRET_BYTES];
    struct cas_batch b;

    (void)drop(t, &next.fleet, "");
    if (next.fleet.invites_n == CAS_INVITES_MAX) {
        cas_refuse(t, 409, "FULL", "%d invites are open; revoke one first", CAS_INVITES_MAX);
        return;
    }
    entropy_fill(bytes, sizeof(bytes));
    (void)hex_encode(bytes, sizeof(bytes), secret);
    cas_invite_hash(secret, v->hash);
    next.fleet.invite[next.fleet.invites_n++] = *v;
    cas_batch_start(t->c, &b);
    cas_batch_audit(&b, t->r->now_s, "invite", cas_actor(t), "%s, %u uses until %s", id_of(v, id),
                    v->uses, attest_time_format(v->until_s, until));
    if (json_is_object(platform)) {
        cas_batch_put(&b, "meta", "platform", json_incref(platform));
    }
    if (cas_change_commit(t, &next, &b)) {
        if (json_is_object(platform)) {
            json_decref(t->c->platform);
            t->c->platform = json_incref(platform);
        }
        answer = invite_json(v);
        (void)json_object_set_new(answer, "secret", json_string(secret));
        (void)json_object_set_new(answer, "ca", json_string(t->c->ca.cert_pem));
        cas_answer(t, 200, answer);
    }
    wipe(bytes, sizeof(bytes));
    wipe(secret, sizeof(secret));
}

void cas_on_invite(struct cas_turn *t)
{
    const char *revoked = json_string_value(json_object_get(t->body, "revoke"));
    struct cas_invite v;

    if (!cas_is_owner(t)) {
        return;
    }
    if (revoked != NULL) {
        revoke_invite(t, revoked);
    } else if (read_invite(t, &v)) {
        make_invite(t, &v);
    }
}

void cas_on_issuer(struct cas_turn *t)
{
    json_t *former = json_array(), *each, *body;
    char owner[2 * EVIDENCE_KEY_HASH_LEN + 1];
    size_t i;

    json_array_foreach(json_object_get(t->c->keys, "former_cas"), i, each)
    {
        (void)json_array_append(former, json_object_get(each, "cert"));
    }
    (void)hex_encode(t->c->owner_hash, sizeof(t->c->owner_hash), owner);
    body = json_pack("{s:s,s:o,s:s,s:s}", "ca", t->c->ca.cert_pem, "former", former, "owner", owner,
                     "trusted", cas_ca_pem(t->c));
    cas_add_redis_ca(t->c, body);
    cas_answer(t, 200, body);
}
