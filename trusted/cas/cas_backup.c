// SPDX-License-Identifier: Apache-2.0
/*
 * When a scheduled backup is due, and when the last good one was taken (BAK-7); and who may read
 * the data for it (BAK-12).
 */
#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <inttypes.h>
#include <stdio.h>

enum { RETRY_S = 60, CHECK_S = 15, MISSING_S = 45 };

/* BAK-14: taking a backup, its three destinations, and looking for the last one. */
static const char *const steps[CAS_BACKUP_STEPS] = {"backup", "folder", "s3", "command", "check"};

enum { CHECKING = CAS_BACKUP_STEPS - 1 };

static bool has_failed(const struct cas *c)
{
    for (size_t i = 0; i < CHECKING; i++) {
        if (c->backup_failures[i].why.text[0] != '\0') {
            return true;
        }
    }
    return false;
}

static void note_failure(struct cas *c, size_t step, const char *text)
{
    struct cas_backup_failure *f = &c->backup_failures[step];

    f->at_s = c->clock.time_s;
    f->steady_s = c->clock.steady_s;
    explain(&f->why, "%s", text);
}

/* The outcome of an attempt; NULL if it has succeeded. */
static void note_failures(struct cas *c, const json_t *failed)
{
    for (size_t i = 0; i < CHECKING; i++) {
        note_failure(c, i, field_text(failed, steps[i]));
    }
}

static uint64_t age_of_last(const struct cas *c)
{
    return c->clock.time_s > c->backup_at_s ? c->clock.time_s - c->backup_at_s : 0;
}

/* Why no scheduled backup can be taken, with the remedy; NULL if one can. */
static const char *obstacle(const struct cas *c)
{
    if (cas_backup_needs_attestation(c) && json_object_get(c->keys, "recipients") == NULL) {
        return "the CAS knows no recovery key that may open a backup alone; set such keys with "
               "'avocado quorum keys'";
    }
    return NULL;
}

/* BAK-11. Nobody can look where a command has put a backup. */
static uint64_t time_unseen(const struct cas *c)
{
    const uint64_t seen_s = cas_later(c->backup_seen_s, c->clock.first_s);

    return c->backup_at_s == 0 || c->policy->backup.command[0] != '\0' || c->clock.steady_s < seen_s
               ? 0
               : c->clock.steady_s - seen_s;
}

/* BAK-11: a relative folder lies on one machine, and is lost with it. */
static bool is_lost_with_machine(const struct cas *c)
{
    const struct cas_backup_rules *b = &c->policy->backup;

    return b->s3[0] == '\0' && b->folder[0] != '/' && time_unseen(c) > MISSING_S;
}

static bool is_due(const struct cas *c)
{
    const uint64_t every_s = c->policy->backup.every_s;

    return !c->clients.is_paused && obstacle(c) == NULL &&
           (age_of_last(c) >= every_s || has_failed(c) || is_lost_with_machine(c)) &&
           c->clock.time_s - c->backup_tried_s >= (every_s < RETRY_S ? every_s : RETRY_S);
}

static const char *series_of(const struct cas *c, char to[static 32])
{
    char id[9];

    (void)hex_encode(c->cluster.id, 4, id);
    (void)snprintf(to, 32, "%s-%" PRIu64, id, c->cluster.data_since);
    return to;
}

static void answer_order(struct cas_turn *t)
{
    const struct cas_backup_rules *b = &t->c->policy->backup;
    char series[32];

    cas_answer(t, 200,
               json_pack("{s:I,s:s,s:s,s:s,s:I,s:I,s:I,s:s,s:b,s:s}", "last",
                         (json_int_t)t->c->backup_at_s, "s3", b->s3, "folder", b->folder, "command",
                         b->command, "every_s", (json_int_t)b->every_s, "keep", (json_int_t)b->keep,
                         "at", (json_int_t)t->c->clock.time_s, "series", series_of(t->c, series),
                         "attested", cas_backup_needs_attestation(t->c), "verified",
                         t->c->backup_verified));
}

/* False: the answer is given. */
static bool store_last(struct cas_turn *t, uint64_t at_s, const char *verified)
{
    const char *larger = t->c->backup_before_shrink;
    struct cas_batch b;

    cas_batch_start(t->c, &b);
    cas_batch_put(&b, "backup", "last",
                  json_pack("{s:I,s:s*,s:s*}", "at", (json_int_t)at_s, "before_shrink",
                            larger[0] == '\0' ? NULL : larger, "verified",
                            verified[0] == '\0' ? NULL : verified));
    return cas_commit(t, &b);
}

/* BAK-15. The names of a series sort by their times. */
static bool is_newest_verified(const struct cas *c, const char *name)
{
    char series[32], begin[48];
    const size_t n = (size_t)snprintf(begin, sizeof(begin), "avocado-%s-", series_of(c, series));

    return strlen(name) < CAS_BACKUP_NAME_MAX && strncmp(name, begin, n) == 0 &&
           (strncmp(c->backup_verified, begin, n) != 0 || strcmp(name, c->backup_verified) > 0);
}

/* A request with "found" is no attempt. */
static void take_report(struct cas_turn *t)
{
    const char *verified = field_text(t->body, "verified");
    struct cas *c = t->c;

    if (field_unsigned(t->body, "found") == c->backup_at_s) {
        c->backup_seen_s = c->clock.steady_s;
    }
    if (json_object_get(t->body, "failed") != NULL) {
        note_failures(c, json_object_get(t->body, "failed"));
    }
    if (json_object_get(t->body, "unchecked") != NULL) {
        note_failure(c, CHECKING, field_text(t->body, "unchecked"));
    }
    if (is_newest_verified(c, verified)) {
        if (!store_last(t, c->backup_at_s, verified)) {
            return;
        }
        memcpy(c->backup_verified, verified, strlen(verified) + 1);
    }
    answer_order(t);
}

/* False: the answer is given. */
static bool has_schedule(struct cas_turn *t)
{
    if (t->c->policy->backup.every_s == 0) {
        cas_refuse(t, 409, "POLICY",
                   "the policy has no section 'backup'; see docs/operate/recovery.md");
        return false;
    }
    return true;
}

/* The certificate and the keys to seal for come in one answer, over the channel to which the
 * evidence is bound. A host that answers in our place has no such certificate to give. */
void cas_on_backup_reader(struct cas_turn *t)
{
    struct identity_name name = {
        .role = ROLE_CLIENT, .client = CAS_BACKUP_CLIENT, .is_client_only = true};
    enum attest_kind kind;
    struct cas_batch b;
    json_t *body;
    char by[96];

    if (!cas_judge(t, CAS_ROLE_BACKUP, &kind, by) || !has_schedule(t) || !cas_is_founded(t) ||
        !cas_name_may_log_in(t, name.client, &name.access)) {
        return;
    }
    if (obstacle(t->c) != NULL) {
        cas_refuse(t, 409, "POLICY", "%s", obstacle(t->c));
        return;
    }
    memcpy(name.cluster, t->c->cluster.id, sizeof(name.cluster));
    body = cas_public(t->c);
    (void)json_object_set(body, "recipients", json_object_get(t->c->keys, "recipients"));
    t->is_backup_reader = true;
    if (cas_issue(t, &name, X509_get0_pubkey(t->r->peer), body)) {
        cas_batch_start(t->c, &b);
        cas_roster_add(t->c, CAS_ROLE_BACKUP, CAS_BACKUP_CLIENT, "", t->record, &b);
        cas_batch_audit(&b, t->r->now_s, "backup", "backup", "attested by %s", by);
        if (cas_commit(t, &b)) {
            cas_answer(t, 200, json_incref(body));
        }
    }
    json_decref(body);
}

/* BAK-17. A host chooses this name, and status shows it. */
static void note_shrink(struct cas *c, const char *name)
{
    const bool is_name = strspn(name, "0123456789abcdefghijklmnopqrstuvwxyzTZ-.") == strlen(name);

    (void)snprintf(c->backup_before_shrink, sizeof(c->backup_before_shrink), "%s",
                   is_name ? name : "");
}

static bool is_software(const struct cas_tee *tee)
{
    return strcmp(tee->name, attest_kind_name(ATTEST_SOFTWARE)) == 0;
}

/* An owner who lists the members does not trust their machines, even in a trial without a TEE. */
static bool trusts_hosts(const struct cas *c)
{
    return c->policy->backup.every_s != 0 && c->policy->guests_n == 0 &&
           !cas_backup_needs_attestation(c);
}

bool cas_backup_is_by_member(const struct cas_turn *t)
{
    const struct cas *c = t->c;
    bool is = is_software(&c->self.tee) && cas_programs_shows_pass(t, &c->self.seat);

    for (const struct cas_seat *s = c->seats.at; s < c->seats.at + CAS_SEATS_MAX; s++) {
        is |= !s->leaves && is_software(&s->tee) && cas_programs_shows_pass(t, &s->id);
    }
    return is && trusts_hosts(c);
}

/* The schedule tells nothing of the data, so the supervisor of a CAS may follow it. */
void cas_on_backup(struct cas_turn *t)
{
    json_int_t at = json_integer_value(json_object_get(t->body, "taken"));
    struct cas *c = t->c;

    if (!(cas_backup_needs_attestation(c) && cas_programs_address_of_pass(t) != NULL) &&
        !cas_backup_is_by_member(t) && !cas_is_owner(t)) {
        return;
    }
    if (!has_schedule(t)) {
        return;
    }
    if (json_object_get(t->body, "found") != NULL) {
        take_report(t);
        return;
    }
    if (field_flag(t->body, "if_due") && !is_due(c)) {
        cas_answer(t, 200, json_object());
        return;
    }
    if (at > 0 || field_unsigned(t->body, "broken") != 0) {
        c->backup_broken = field_unsigned(t->body, "broken");
    }
    if (at <= 0 && obstacle(c) != NULL) {
        cas_refuse(t, 409, "POLICY", "%s", obstacle(c));
        return;
    }
    /* BAK-20: the second of the order becomes the backup's name. */
    if (at <= 0 && (c->clock.time_s == c->backup_tried_s || c->clock.time_s == c->backup_at_s)) {
        cas_refuse(t, 429, "BUSY", "another backup has begun in this second; try again");
        return;
    }
    if (at <= 0) {
        c->backup_tried_s = c->clock.time_s;
        answer_order(t);
        return;
    }
    if (c->policy->backup.s3[0] != '\0' && !field_is(t->body, "s3", c->policy->backup.s3)) {
        cas_refuse(t, 409, "POLICY", "this backup is not in the policy's bucket; take another");
        return;
    }
    at = (uint64_t)at > c->clock.time_s ? (json_int_t)c->clock.time_s : at;
    note_shrink(c, field_text(t->body, "before_shrink"));
    if (store_last(t, (uint64_t)at, c->backup_verified)) {
        c->backup_at_s = (uint64_t)at;
        c->backup_seen_s = c->clock.steady_s;
        note_failures(c, NULL);
        cas_answer(t, 200, json_object());
    }
}

/* The reasons quote paths, roles and servers, and anybody may ask for the health. */
static void describe_failures(const struct cas_turn *t, bool is_owner, bool is_unchecked,
                              json_t *to)
{
    json_t *failures = json_object();

    for (size_t i = 0; i < CAS_BACKUP_STEPS; i++) {
        const struct cas_backup_failure *f = &t->c->backup_failures[i];

        if (f->why.text[0] != '\0' && (i != CHECKING || is_unchecked)) {
            const bool may_know = is_owner || cas_shows_operator_key(t);

            (void)json_object_set_new(failures, steps[i],
                                      json_pack("{s:I,s:s*}", "at", (json_int_t)f->at_s, "error",
                                                may_know ? f->why.text : NULL));
        }
    }
    (void)json_object_set_new(to, "backup_failing", json_boolean(json_object_size(failures) != 0));
    (void)json_object_set_new(to, "backup_failures", failures);
}

void cas_backup_describe(const struct cas_turn *t, bool is_owner, json_t *to)
{
    const struct cas *c = t->c;
    const struct cas_backup_failure *check = &c->backup_failures[CHECKING];
    uint64_t every_s = c->policy->backup.every_s, age_s = age_of_last(c);
    const bool is_unseen = time_unseen(c) > MISSING_S;
    const bool is_unchecked =
        is_unseen && check->why.text[0] != '\0' && c->clock.steady_s <= check->steady_s + MISSING_S;
    const bool is_missing = is_unseen && !is_unchecked;

    if (c->clients.is_paused) {
        (void)json_object_set_new(to, "paused", json_true());
    }
    if (every_s == 0) {
        return;
    }
    (void)json_object_update_new(
        to, json_pack("{s:I,s:b,s:b,s:b,s:b}", "backup_every_s", (json_int_t)every_s, "backup_due",
                      is_due(c), "backup_overdue", is_missing || age_s > 2 * every_s,
                      "backup_missing", is_missing, "backup_check_due", time_unseen(c) >= CHECK_S));
    (void)json_object_set_new(to, "backup_attested", json_boolean(cas_backup_needs_attestation(c)));
    (void)json_object_update_new(to, json_pack("{s:b,s:b}", "backup_by_members",
                                               is_software(&c->self.tee) && trusts_hosts(c),
                                               "backup_lacks_keys",
                                               json_object_get(c->keys, "recipients") == nullptr));
    describe_failures(t, is_owner, is_unchecked, to);
    if (obstacle(c) != NULL) {
        (void)json_object_set_new(to, "backup_obstacle", json_string(obstacle(c)));
    }
    if (c->backup_before_shrink[0] != '\0') {
        (void)json_object_set_new(to, "backup_before_shrink", json_string(c->backup_before_shrink));
    }
    if (c->backup_broken != 0) {
        field_set_unsigned(to, "backup_broken", c->backup_broken);
    }
    if (c->backup_at_s != 0 && !is_missing) {
        (void)json_object_set_new(to, "backup_at", json_integer((json_int_t)c->backup_at_s));
        (void)json_object_set_new(to, "backup_age_s", json_integer((json_int_t)age_s));
    }
}
