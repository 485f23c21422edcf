// SPDX-License-Identifier: Apache-2.0
/*
 * Judges every row of the roster by the present policy and statements (ROS-3, ROS-4). A finding is
 * {"unfit": reason} or {"firmware": {"state", "reason", ...}}. The latter also has "rating" if
 * the row has yet to store the statements that refuse it.
 */
#include "trusted/cas/roster/roster_internal.h"

#include <stdlib.h>

/* Too large for a stack. */
struct review {
    struct cas *cas;
    const json_t *record;
    enum attest_kind kind;
    const struct cas_role *role;
    const struct attest_policy *emergency; /* NULL: none is in force for this record */
    struct attest_review last;
    int failed;
};

static bool meets(struct review *r, const struct attest_statements *statements,
                  const struct attest_policy *rules, unsigned skipped)
{
    if (rules == NULL) {
        return false;
    }
    if (statements != NULL && statements->tcb_info.root == NULL) {
        statements = NULL;
    }
    attest_record_judge(r->record, statements, rules, skipped, &r->last);
    return r->last.verdict.accepted;
}

static bool hash_fits(const struct review *r, struct explain *why)
{
    const char *hex = field_text(json_object_get(r->record, "fields"), "mrenclave");
    const struct attest_section *section = &r->role->evidence.section[r->kind];
    uint8_t hash[MEASUREMENT_LEN];

    if (!section->given || (field_flag(r->record, "debug") && !section->tcb.debug_allowed)) {
        explain(why, "its kind of evidence is no longer accepted");
        return false;
    }
    explain(why, "rule measurement: its program is %s", hex);
    return hex_decode(hex, strlen(hex), HEX_LOWER, hash, sizeof(hash)) &&
           cas_role_names_program(r->role, r->kind, hash);
}

static bool program_fits(struct review *r, struct explain *why)
{
    const struct attest_failure *failure = &r->last.verdict.failure[0];

    if (field_flag(r->record, "hash_only")) {
        return hash_fits(r, why);
    }
    if (meets(r, NULL, r->emergency, ATTEST_SKIP_FIRMWARE) ||
        meets(r, NULL, &r->role->evidence, ATTEST_SKIP_FIRMWARE)) {
        return true;
    }
    explain(why, "rule %s: %s", attest_rule_name(failure->rule), failure->found);
    return false;
}

/* Describes the failure of the last verdict. */
static json_t *firmware_finding(struct review *r, const struct attest_statements *statements,
                                const char *state)
{
    const struct attest_verdict *v = &r->last.verdict;
    json_t *finding =
        json_pack("{s:s,s:s,s:o,s:s*}", "state", state, "rule",
                  attest_rule_name(v->failure[0].rule), "reason",
                  json_sprintf("rule %s: %s; wanted is %s", attest_rule_name(v->failure[0].rule),
                               v->failure[0].found, v->failure[0].wanted),
                  "tcb_status", attest_tcb_name(v->tcb_status));

    r->failed |= attest_record_add_advisories(v, finding);
    r->failed |= json_object_set_new(finding, "emergency",
                                     json_boolean(meets(r, statements, r->emergency, 0)));
    return finding;
}

/* ROS-10: what the statements of the last verdict say of the platform. */
static json_t *rating_of(struct review *r, const struct attest_statements *statements)
{
    json_t *rated = attest_record_make(&r->last.verdict);
    json_t *rating = json_pack("{s:O*,s:O,s:O,s:I}", "status", json_object_get(rated, "status"),
                               "advisories", json_object_get(rated, "advisories"),
                               "more_advisories", json_object_get(rated, "more_advisories"),
                               "evaluation", (json_int_t)statements->tcb_info.evaluation);

    r->failed |= rating == NULL;
    json_decref(rated);
    return rating;
}

/* Returns NULL if the role's ordinary rules accept the platform, also by the early statements. */
static json_t *review_firmware(struct review *r)
{
    const uint32_t recorded = cas_number(json_object_get(r->record, "numbers"), "tcb_evaluation");
    const struct attest_policy *rules = &r->role->evidence;
    json_t *rating = NULL, *firmware = NULL, *finding;
    struct roster_statements s;

    roster_find_statements(r->cas, r->record, &s);
    if (r->kind != ATTEST_SNP && s.present.tcb_info.root == NULL &&
        field_is(r->record, "status", "")) {
        return NULL; /* No statement has rated this platform yet. */
    }
    if (!meets(r, &s.present, rules, 0)) {
        rating = s.present.tcb_info.evaluation > recorded ? rating_of(r, &s.present) : NULL;
        firmware = firmware_finding(r, &s.present, "refused");
    } else if (s.early.tcb_info.evaluation > s.present.tcb_info.evaluation &&
               !meets(r, &s.early, rules, 0)) {
        firmware = firmware_finding(r, &s.early, "announced");
    } else {
        return NULL;
    }
    finding = json_pack("{s:o,s:o*}", "firmware", firmware, "rating", rating);
    r->failed |= finding == NULL;
    return finding;
}

/* False: the policy has no rules for this record. */
static bool select_rules(struct review *r, enum cas_role_kind role, const json_t *record)
{
    const struct cas_policy *policy = r->cas->policy;

    r->record = record;
    r->role = &policy->role[role];
    /* Without its role, members of the CAS admit each other (QRM-10). */
    if ((role == CAS_ROLE_CAS && !r->role->given) ||
        !attest_kind_parse(field_text(record, "kind"), &r->kind)) {
        return false;
    }
    r->emergency = cas_policy_emergency(policy, role, r->kind, r->cas->clock.time_s);
    return true;
}

/* Returns a copy of the row's platform, with the rating that the row has stored since. */
static json_t *rated_platform(struct review *r, const json_t *row)
{
    json_t *rating = json_object_get(row, "rating"), *record;

    if (rating == NULL) {
        return json_incref(roster_platform(row));
    }
    record = json_deep_copy(roster_platform(row));
    r->failed |= json_object_update(record, rating);
    r->failed |= json_object_set(json_object_get(record, "numbers"), "tcb_evaluation",
                                 json_object_get(rating, "evaluation"));
    return record;
}

/* Returns the finding, or NULL. The firmware under a LAS is judged by the rules for that LAS. */
static json_t *review_row(struct review *r, const json_t *row)
{
    const bool is_vouched = field_flag(json_object_get(row, "record"), "hash_only");
    json_t *platform, *finding = NULL;
    struct explain why;

    if (!select_rules(r, roster_role(row), json_object_get(row, "record"))) {
        return NULL;
    }
    if (!program_fits(r, &why)) {
        finding = json_pack("{s:s}", "unfit", why.text);
        r->failed |= finding == NULL;
        return finding;
    }
    platform = rated_platform(r, row);
    if (select_rules(r, is_vouched ? CAS_ROLE_LAS : roster_role(row), platform) &&
        (!is_vouched || program_fits(r, &why))) {
        finding = review_firmware(r);
    }
    json_decref(platform);
    return finding;
}

static void review_rows(struct review *r, json_t *rows)
{
    const char *id;
    json_t *row;

    json_object_foreach(rows, id, row)
    {
        json_t *finding = review_row(r, row);

        if (finding != NULL) {
            r->failed |= json_object_set_new(r->cas->roster.findings, id, finding);
        }
    }
}

bool roster_review(struct cas *c)
{
    struct cas_roster *roster = &c->roster;
    struct review *r;
    bool is_complete;

    if (roster->judged_policy != c->policy->version) {
        roster->judged_policy = c->policy->version;
        roster->policy_s = c->clock.steady_s;
        roster->judged_s = 0;
    }
    if (roster->judged_s != 0 && c->clock.steady_s < roster->judged_s + ROSTER_REVIEW_S) {
        return true;
    }
    r = calloc(1, sizeof(*r));
    if (r == NULL) {
        return false;
    }
    r->cas = c;
    json_decref(roster->findings);
    roster->findings = json_object();
    review_rows(r, roster->processes);
    review_rows(r, roster->programs);
    is_complete = r->failed == 0;
    roster->judged_s = is_complete ? c->clock.steady_s : 0;
    free(r);
    return is_complete;
}

const char *roster_refusal(const struct cas *c, const char *id)
{
    return json_string_value(json_object_get(json_object_get(c->roster.findings, id), "unfit"));
}

const json_t *roster_refused_firmware(const struct cas *c, const char *id)
{
    const json_t *firmware = json_object_get(json_object_get(c->roster.findings, id), "firmware");

    return field_is(firmware, "state", "refused") ? firmware : NULL;
}

const char *roster_any_refusal(const struct cas *c, const char *id)
{
    const json_t *firmware = roster_refused_firmware(c, id);

    return firmware == NULL ? roster_refusal(c, id) : field_text(firmware, "reason");
}

const char *cas_roster_refusal(struct cas *c, enum cas_role_kind role, const char *key)
{
    const struct roster_id id = roster_process_id(role, key);

    return roster_review(c) ? roster_refusal(c, id.text) : "the CAS is out of memory";
}
