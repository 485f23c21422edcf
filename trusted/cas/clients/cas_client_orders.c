// SPDX-License-Identifier: Apache-2.0
/* The owner's orders about clients. ACL-8, ACL-12 to ACL-14, CAS-39 */
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/crypto/entropy.h"

#include <stdcountof.h>
#include <stdio.h>

enum { INVITE_VALID_S = 86400, SECRET_BYTES = 16 };

struct order {
    struct cas_turn *t;
    const char *name;
    struct cas_record record; /* as it is to be */
    enum cas_rules_source source;
    bool ends_credentials, is_paused;
    char secret[2 * SECRET_BYTES + 1]; /* of the new invite; "": none */
};

static bool is_known(const struct order *o)
{
    if (field_flag(o->t->body, "force") || cas_name_is_known(o->t->c, o->name)) {
        return true;
    }
    cas_refuse(o->t, 404, "NO_CLIENT",
               "there is no client '%s', and no certificate was issued to that name; see 'avocado "
               "client list'",
               o->name);
    return false;
}

static bool is_not_revoked(const struct order *o)
{
    if (o->record.is_revoked) {
        cas_refuse(o->t, 409, "REVOKED", "'%s' is revoked; 'avocado client add' brings it back",
                   o->name);
    }
    return !o->record.is_revoked;
}

/* Certificates without a record may be of any age and lifetime. The lifetime of the policy covers
 * those that a recovery has lost, and those of attested gateways. */
static void end_credentials(struct order *o)
{
    const struct cas *c = o->t->c;
    struct cas_record *r = &o->record;
    const bool is_recorded = cas_record_find(c, o->name) != NULL;
    const uint64_t until_s = cas_clock_dated(&c->clock) +
                             (is_recorded ? c->policy->certificate_s : CAS_CERTIFICATE_MAX_S);

    r->revoked_until_s = until_s > r->revoked_until_s ? until_s : r->revoked_until_s;
    r->revoked_until_s = r->until_s > r->revoked_until_s ? r->until_s : r->revoked_until_s;
    r->until_s = r->invite_until_s = r->former_until_s = 0;
    r->password_hash[0] = '\0';
    o->ends_credentials = true;
}

static bool take_timeout(struct order *o)
{
    const json_t *field = json_object_get(o->t->body, "timeout_ms");
    const json_int_t ms = json_integer_value(field);

    if (field == NULL) {
        return true;
    }
    if (!json_is_integer(field) ||
        (ms != 0 && (ms < GATEWAY_TIMEOUT_MS_MIN || ms > GATEWAY_TIMEOUT_MS_MAX))) {
        cas_refuse(o->t, 400, "USAGE", "'timeout_ms' takes %d to %d, or 0 for the default",
                   GATEWAY_TIMEOUT_MS_MIN, GATEWAY_TIMEOUT_MS_MAX);
        return false;
    }
    o->record.timeout_ms = (uint32_t)ms;
    return true;
}

static bool take_rules(struct order *o)
{
    const json_t *may = json_object_get(o->t->body, "may");
    const char *bad, *deny = json_string_value(json_object_get(o->t->body, "deny"));

    if (json_object_get(o->t->body, "deny") != NULL) {
        if (deny == NULL || strlen(deny) > CAS_DENY_LEN ||
            deny[strspn(deny, "abcdefghijklmnopqrstuvwxyz0123456789_-|@+,")] != '\0') {
            cas_refuse(
                o->t, 400, "USAGE",
                "'deny' takes up to %d bytes of commands in lower case, such as flushall,@admin",
                CAS_DENY_LEN);
            return false;
        }
        memcpy(o->record.deny, deny, strlen(deny) + 1);
    }
    if (!take_timeout(o)) {
        return false;
    }
    if (may == NULL) {
        if (o->source == CAS_RULES_NONE) {
            cas_refuse(o->t, 409, "CLIENT",
                       "the policy does not name '%s'; give it rules with 'avocado client add'",
                       o->name);
        }
        return o->source != CAS_RULES_NONE;
    }
    if (o->source == CAS_RULES_POLICY) {
        cas_refuse(o->t, 409, "POLICY",
                   "'%s' has its rules from the policy; change them with 'avocado policy edit'",
                   o->name);
        return false;
    }
    bad = cas_rules_read(may, &o->record.rules);
    if (bad != NULL) {
        cas_refuse(o->t, 400, "USAGE", "'%.64s' is not among " ACCESS_RULES_PERMITTED, bad);
    }
    o->record.has_rules = true;
    return bad == NULL;
}

static bool take_credentials(struct order *o)
{
    const json_t *body = o->t->body, *gateway = json_object_get(body, "gateway");
    const char *hash = json_string_value(json_object_get(body, "password_hash"));
    uint8_t bytes[SHA256_LEN];

    if (hash != NULL && !gateway_is_password_hash(hash)) {
        cas_refuse(o->t, 400, "USAGE", "'password_hash' is no yescrypt hash");
        return false;
    }
    if (hash != NULL) {
        memcpy(o->record.password_hash, hash, strlen(hash) + 1);
    }
    o->record.is_gateway = gateway == NULL ? o->record.is_gateway : json_is_true(gateway);
    if (field_flag(body, "invite")) {
        entropy_fill(bytes, SECRET_BYTES);
        (void)hex_encode(bytes, SECRET_BYTES, o->secret);
        cas_invite_hash(o->secret, bytes);
        memcpy(o->record.invite, bytes, sizeof(o->record.invite));
        o->record.invite_until_s = cas_clock_dated(&o->t->c->clock) + INVITE_VALID_S;
    }
    return true;
}

/* ACL-12: only gateways enforce denied commands, so a certificate would get around them. A client
 * that has both from an earlier release can still be changed in other ways. */
static bool denials_hold(const struct order *o)
{
    const struct cas_record *r = &o->record, before = cas_record_of(o->t->c, o->name);
    const uint64_t now_s = cas_clock_dated(&o->t->c->clock);
    const bool is_new =
        o->secret[0] != '\0' || before.is_gateway || strcmp(before.deny, r->deny) != 0;

    if (r->deny[0] == '\0' || r->is_gateway || !is_new ||
        (r->until_s <= now_s && r->invite_until_s <= now_s)) {
        return true;
    }
    cas_refuse(o->t, 409, "CLIENT",
               "'%s' would have denied commands and a certificate or invite, with which it could "
               "get around them, because only gateways enforce them. Give it only a password "
               "(--password, without --out), or limit it by rules. An existing client must be "
               "revoked and added again for that",
               o->name);
    return false;
}

static bool add(struct order *o)
{
    const struct cas_record *r = &o->record;
    const bool is_refused = r->is_revoked || o->source == CAS_RULES_NONE;
    const uint64_t now_s = o->t->c->clock.time_s;

    if (!is_refused && (r->has_rules || r->password_hash[0] != '\0' || r->until_s >= now_s)) {
        cas_refuse(o->t, 409, "EXISTS",
                   "there is a client '%s' already; 'avocado client grant' changes its rules, and "
                   "'avocado client rotate' its key or password",
                   o->name);
        return false;
    }
    if (o->source != CAS_RULES_POLICY && json_object_get(o->t->body, "may") == NULL) {
        cas_refuse(o->t, 400, "USAGE", "say what '%s' may do: --prefix PREFIX, rules, or --all",
                   o->name);
        return false;
    }
    if (is_refused) { /* Earlier holders of the name must not come back with it. */
        end_credentials(o);
    }
    o->record.is_revoked = false;
    return take_rules(o) && take_credentials(o);
}

static bool grant(struct order *o)
{
    if (!is_known(o) || !is_not_revoked(o)) {
        return false;
    }
    if (o->record.password_hash[0] != '\0' &&
        json_object_get(o->t->body, "password_hash") != NULL) {
        cas_refuse(o->t, 409, "EXISTS", "'%s' has a password; 'avocado client rotate' replaces it",
                   o->name);
        return false;
    }
    return take_rules(o) && take_credentials(o);
}

static bool rotate(struct order *o)
{
    if (!is_known(o) || !is_not_revoked(o)) {
        return false;
    }
    end_credentials(o);
    return take_rules(o) && take_credentials(o);
}

/* Without a new password, this only changes how long the former one stays valid. */
static bool change_password(struct order *o)
{
    const uint64_t now_s = cas_clock_dated(&o->t->c->clock);
    const uint64_t overlap_s = field_unsigned(o->t->body, "overlap_s");
    const bool is_new = json_is_string(json_object_get(o->t->body, "password_hash"));
    struct cas_record *r = &o->record;

    if (!is_known(o) || !is_not_revoked(o)) {
        return false;
    }
    if (r->password_hash[0] == '\0' || (!is_new && r->former_until_s <= now_s)) {
        cas_refuse(o->t, 409, "CLIENT", "'%s' has no %spassword; see 'avocado client show'",
                   o->name, is_new ? "" : "former ");
        return false;
    }
    if (overlap_s > CAS_CERTIFICATE_MAX_S) {
        cas_refuse(o->t, 400, "USAGE", "an overlap lasts at most 366 days");
        return false;
    }
    if (is_new) {
        memcpy(r->former_hash, r->password_hash, sizeof(r->former_hash));
    }
    r->former_until_s = overlap_s == 0 ? 0 : now_s + overlap_s;
    return take_credentials(o);
}

static bool set_pause(struct order *o)
{
    o->is_paused = field_is(o->t->body, "order", "pause");
    return true;
}

static bool revoke_name(struct order *o)
{
    struct cas_record *r = &o->record;

    if (!is_known(o)) {
        return false;
    }
    end_credentials(o);
    r->is_revoked = true;
    r->has_rules = r->is_gateway = false;
    r->rules = (struct access){0};
    r->deny[0] = '\0';
    r->timeout_ms = 0;
    return true;
}

static void audit(const struct order *o, const char *what, struct cas_batch *b)
{
    const struct cas_record *r = &o->record;
    char rules[256] = "", rule[ACCESS_RULE_TEXT];
    size_t n = 0;

    for (unsigned i = 0; i < r->rules.rules_n && n < sizeof(rules); i++) {
        (void)access_format_typed(&r->rules, i, rule);
        n += (size_t)snprintf(rules + n, sizeof(rules) - n, "%s%s", i == 0 ? " may " : " ", rule);
    }
    cas_batch_audit(
        b, o->t->r->now_s, what, "owner", "%s%s%s%s%s%s%s", o->name,
        r->has_rules && n == 0 ? " may do everything" : rules, r->is_gateway ? "; gateway" : "",
        r->password_hash[0] != '\0' ? "; password" : "", o->secret[0] != '\0' ? "; invite" : "",
        r->deny[0] != '\0' ? "; denied " : "", r->deny);
}

static enum cas_acl_change change_of(const struct order *o)
{
    const struct cas *c = o->t->c;

    for (uint32_t i = 0; o->record.is_revoked && i < c->las_n; i++) {
        if (strcmp(c->las[i].name, o->name) == 0) {
            return CAS_ACL_EXPELS; /* It may have vouched for gateways. */
        }
    }
    if (o->is_paused && !c->clients.is_paused) {
        return CAS_ACL_NARROWS;
    }
    return cas_change_of_record(c, &o->record);
}

/* Adds the versions by which the owner's command can tell that the order is in force. */
static void answer_order(struct cas_turn *t, json_t *body)
{
    field_set_unsigned(body, "acl", t->c->clients.version);
    field_set_unsigned(body, "policy", t->c->policy->version);
    field_set_unsigned(body, "acl_ordered", t->c->clients.ordered);
    field_set_unsigned(body, "floor", t->c->clients.wanted.list);
    cas_answer(t, 200, body);
}

/* False: the answer is given. */
static bool commit(struct order *o, const char *what)
{
    struct cas *c = o->t->c;
    const uint64_t ordered_before = c->clients.ordered;
    struct cas_fleet fleet = c->fleet;
    struct cas_batch b;

    cas_batch_start(c, &b);
    if (o->ends_credentials) {
        o->record.since = cas_acl_next_version(c);
        if (cas_invite_drop_for(&fleet, o->name)) {
            cas_fleet_put(&b, &fleet);
        }
    }
    if (!cas_record_stage(c, &o->record, &b)) {
        cas_batch_free(&b);
        cas_refuse(o->t, 409, "FULL", "%s",
                   cas_record_is_added(&o->record)
                       ? "the CAS has no room for more clients; revoke some that are not in use"
                       : "the CAS has no room for more revocations until certificates end; name "
                         "the clients that stay in the policy, which shuts all others out");
        return false;
    }
    /* CAS-94: the loss of a new client gives nobody access, and must not stop a recovery. */
    if (strcmp(what, "add") != 0 || change_of(o) != CAS_ACL_WIDENS) {
        c->clients.ordered = cas_acl_next_version(c);
    }
    cas_acl_advance(c, o->is_paused, change_of(o), &b);
    audit(o, what, &b);
    if (!cas_commit(o->t, &b)) {
        c->clients.ordered = ordered_before;
        return false;
    }
    c->fleet = fleet;
    c->clients.is_paused = o->is_paused;
    cas_record_keep(c, &o->record);
    return true;
}

static bool begin(struct cas_turn *t, struct order *ret)
{
    memset(ret, 0, sizeof(*ret));
    ret->t = t;
    ret->is_paused = t->c->clients.is_paused;
    if (!cas_is_owner(t) || (ret->name = cas_text(t, "name")) == NULL ||
        !cas_name_is_valid(t, ret->name)) {
        return false;
    }
    ret->record = cas_record_of(t->c, ret->name);
    ret->source = cas_rules_of(t->c, ret->name, &(struct access){0});
    return true;
}

void cas_on_client_order(struct cas_turn *t)
{
    static const struct {
        const char *name;
        bool (*prepare)(struct order *o);
    } orders[] = {{"add", add},           {"grant", grant},
                  {"rotate", rotate},     {"password", change_password},
                  {"pause", set_pause},   {"resume", set_pause},
                  {"revoke", revoke_name}};
    const size_t n = countof(orders);
    struct order o;
    size_t i = 0;

    while (i < n && !field_is(t->body, "order", orders[i].name)) {
        i++;
    }
    if (!begin(t, &o)) {
        return;
    }
    if (i == n) {
        cas_refuse(t, 400, "USAGE",
                   "'order' is none of add, grant, rotate, password, revoke, pause and resume");
    } else if (orders[i].prepare(&o) && denials_hold(&o) && commit(&o, orders[i].name)) {
        answer_order(t,
                     json_pack("{s:o,s:s*,s:s}", "client", cas_client_json(t->c, o.name), "secret",
                               o.secret[0] == '\0' ? NULL : o.secret, "ca", t->c->ca.cert_pem));
    }
    wipe(o.secret, sizeof(o.secret));
}

/* The route of `avocado policy revoke`. While any name can log in, it also blocks an unused one. */
void cas_on_revoke(struct cas_turn *t)
{
    struct order o;
    bool was_known;
    json_t *answer;

    if (!begin(t, &o)) {
        return;
    }
    was_known = cas_name_is_known(t->c, o.name);
    if (was_known || t->c->policy->clients_n == 0) {
        (void)json_object_set_new(t->body, "force", json_true());
    }
    if (!o.record.is_revoked && !(revoke_name(&o) && commit(&o, "revoke"))) {
        return;
    }
    answer = json_pack("{s:s,s:O*}", "revoked", o.name, "unused", was_known ? NULL : json_true());
    if (field_flag(t->body, "versions")) {
        answer_order(t, answer);
    } else {
        cas_answer(t, 200, answer);
    }
}
