// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/admission.h"

#include "admin/cli.h"
#include "admin/role_rules.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

/* Too large for a stack. */
struct comparison {
    const json_t *admission;
    const struct admission_limits *limits;
    struct admission_result *result;
    struct explain *why;
    bool is_out_of_memory;

    const char *role;
    bool is_emergency;             /* The rules that are compared now are an emergency's. */
    const char *how;               /* in which the role admits: "", or " through a LAS" */
    struct attest_policy accepted; /* by the limits, for the role */
    struct attest_policy admitted; /* by the cluster */
    struct attest_policy las;
};

__attribute__((format(printf, 3, 4))) static void add_excess(struct comparison *c, const char *rule,
                                                             const char *format, ...)
{
    va_list args;
    json_t *message;

    va_start(args, format);
    message = json_vsprintf(format, args);
    va_end(args);
    if (json_array_append_new(c->result->excess, json_pack("{s:s?,s:s,s:o}", "role", c->role,
                                                           "rule", rule, "message", message)) !=
        0) {
        c->is_out_of_memory = true;
    }
}

/* The parser is strict, so a rule of a later release cannot go unnoticed. */
static enum err parse_rules(const struct comparison *c, const json_t *json,
                            struct attest_policy *ret)
{
    char *text = json_dumps(json, 0);
    struct explain flaw = {"they are missing"};
    enum err err = ERR_MALFORMED;

    if (text != NULL) {
        err = attest_policy_parse(text, strlen(text), ret, &flaw);
    }
    free(text);
    if (err != OK) {
        explain(c->why,
                "cannot read the cluster's rules for the role %s (%s); use the avocado command of "
                "the cluster's release",
                c->role, flaw.text);
    }
    return err;
}

/* False: the limits do not have this role. */
static bool select_role(struct comparison *c, const char *role)
{
    char *text = NULL;
    enum err err =
        role_rules_select(c->limits->rules, role, &text, &c->accepted, &(struct explain){{0}});

    free(text);
    c->role = role;
    return err == OK;
}

/* ---- one kind of evidence ---- */

static const struct attest_register *find_register(const struct attest_section *s, const char *name)
{
    for (uint32_t i = 0; i < s->registers_n; i++) {
        if (strcmp(s->reg[i].name, name) == 0) {
            return &s->reg[i];
        }
    }
    return NULL;
}

static bool allows_value(const struct attest_register *r, struct bytes value)
{
    for (uint32_t i = 0; r != NULL && i < r->n; i++) {
        if (bytes_equal(value, (struct bytes){r->allowed[i].b, r->allowed[i].n})) {
            return true;
        }
    }
    return false;
}

static bool allows_program(const struct attest_section *s, const char *hex)
{
    uint8_t hash[MEASUREMENT_LEN];

    return hex != NULL && hex_decode(hex, strlen(hex), HEX_LOWER, hash, sizeof(hash)) &&
           allows_value(find_register(s, "mrenclave"), (struct bytes){hash, sizeof(hash)});
}

static void compare_register(struct comparison *c, const char *kind,
                             const struct attest_register *accepted,
                             const struct attest_register *admitted)
{
    char text[2 * ATTEST_DIGEST_MAX + 1];

    if (admitted == NULL) {
        add_excess(c, accepted->name, "the role %s admits %s evidence with any %s%s", c->role, kind,
                   accepted->name, c->how);
        return;
    }
    for (uint32_t i = 0; i < admitted->n; i++) {
        const struct bytes value = {admitted->allowed[i].b, admitted->allowed[i].n};

        if (allows_value(accepted, value)) {
            continue;
        }
        if (admitted->is_text) {
            (void)snprintf(text, sizeof(text), "%.*s", (int)value.n, (const char *)value.p);
        } else {
            (void)hex_encode(value.p, value.n, text);
        }
        if (c->limits->cloud != NULL && cloud_is_firmware(c->limits->cloud, accepted->name)) {
            cloud_registers_add(c->result->firmware, accepted->name, text);
            c->is_out_of_memory |= !cloud_registers_have(c->result->firmware, accepted->name, text);
            continue;
        }
        add_excess(c, accepted->name, "the role %s admits %s evidence with %s %s%s", c->role, kind,
                   accepted->name, text, c->how);
    }
}

/* Widens the limit by what `avocado owner emergency` may relax, and by nothing else. */
static void allow_firmware(struct attest_tcb_rules *limit, const struct attest_tcb_rules *admitted)
{
    limit->statuses |= admitted->statuses;
    limit->advisories_allowed.n = 0;
    for (struct attest_minimums *m = limit->minimums; m < limit->minimums + ATTEST_PRODUCTS_N;
         m++) {
        m->given &= ATTEST_PROGRAM_SVNS;
        for (unsigned i = 0; i < ATTEST_SVNS_N; i++) {
            m->min[i] = (m->given >> i & 1) != 0 ? m->min[i] : 0;
        }
    }
}

static void compare_platforms(struct comparison *c, const char *kind,
                              const struct attest_tcb_rules *accepted,
                              const struct attest_tcb_rules *admitted)
{
    const uint32_t up_to_date = 1U << ATTEST_TCB_UP_TO_DATE;
    struct attest_tcb_rules limit = *accepted;
    char key[CAS_RULE_KEY_MAX];

    if (c->is_emergency && c->limits->allows_emergency) {
        allow_firmware(&limit, admitted);
    }
    /* These advisories qualify the further statuses, of which the cluster admits none. */
    if (admitted->statuses == up_to_date && accepted->statuses != up_to_date) {
        limit.advisories_allowed.n = 0;
    }
    if (cas_platform_rules_exceed(&limit, admitted, key)) {
        add_excess(c, key, "the role %s admits more %s platforms%s, by its rule %s", c->role, kind,
                   c->how, key);
    }
}

static void compare_section(struct comparison *c, enum attest_kind kind,
                            const struct attest_section *admitted)
{
    const struct attest_section *accepted = &c->accepted.section[kind];
    const char *name = attest_kind_name(kind);

    if (!accepted->given) {
        add_excess(c, "kind", "the role %s admits %s evidence%s", c->role, name, c->how);
        return;
    }
    if (admitted->vtpm != accepted->vtpm) {
        add_excess(c, "vtpm", "the role %s admits %s evidence with %s vTPM%s", c->role, name,
                   admitted->vtpm == ATTEST_VTPM_NONE ? "no" : attest_vtpm_name(admitted->vtpm),
                   c->how);
    }
    if (accepted->requires_role_binding && !admitted->requires_role_binding) {
        add_excess(c, "role_binding", "the role %s admits %s evidence that names no role%s",
                   c->role, name, c->how);
    }
    for (uint32_t i = 0; i < accepted->registers_n; i++) {
        compare_register(c, name, &accepted->reg[i],
                         find_register(admitted, accepted->reg[i].name));
    }
    if (accepted->has_isvprodid &&
        (!admitted->has_isvprodid || admitted->isvprodid != accepted->isvprodid)) {
        add_excess(c, "isvprodid", "the role %s admits %s evidence with another isvprodid%s",
                   c->role, name, c->how);
    }
    compare_platforms(c, name, &accepted->tcb, &admitted->tcb);
}

/* ---- one role ---- */

static enum err compare_rules(struct comparison *c, const json_t *rules, const char *how)
{
    TRY(parse_rules(c, rules, &c->admitted));
    c->how = how;
    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        const struct attest_section *s = &c->admitted.section[kind];

        if (s->given) {
            compare_section(c, kind, s);
        }
    }
    return OK;
}

/*
 * A token of a LAS states only the program's hash, and the platform has met the rules of the role
 * las instead of this role's (CAS-32). So this turns the LAS's section into what a token proves.
 */
static void compare_token(struct comparison *c, enum attest_kind kind)
{
    const struct attest_register *programs = find_register(&c->admitted.section[kind], "mrenclave");
    struct attest_section *s = &c->las.section[kind];
    const struct attest_register *platforms = find_register(s, "ppid");
    struct attest_minimums *minimums = &s->tcb.minimums[ATTEST_PRODUCT_UNKNOWN];

    if (programs == NULL) {
        return;
    }
    s->registers_n = 0;
    if (platforms != NULL) {
        s->reg[s->registers_n++] = *platforms;
    }
    s->reg[s->registers_n++] = *programs;
    s->has_isvprodid = false;
    s->tcb.bits_set = s->tcb.bits_clear = 0;
    minimums->given &= ~(1U << ATTEST_ISVSVN | 1U << ATTEST_CONFIGSVN);
    compare_section(c, kind, s);
}

/* c->admitted has the role's own rules. */
static enum err compare_tokens(struct comparison *c, const json_t *las_rules, const char *how)
{
    TRY(parse_rules(c, las_rules, &c->las));
    c->how = how;
    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        if (c->las.section[kind].given && c->accepted.section[kind].given) {
            compare_token(c, kind);
        }
    }
    return OK;
}

/* Rules of evidence cannot name a program within a guest, so they accept none there. */
static void compare_executables(struct comparison *c, const json_t *executables)
{
    const struct attest_section *admitted = c->admitted.section;
    const bool in_guests = admitted[ATTEST_TDX].given || admitted[ATTEST_SNP].given;
    const json_t *each;
    size_t i;

    json_array_foreach(executables, i, each)
    {
        const char *hex = json_is_string(each) ? json_string_value(each) : "";

        if (in_guests || (admitted[ATTEST_SOFTWARE].given &&
                          !allows_program(&c->accepted.section[ATTEST_SOFTWARE], hex))) {
            add_excess(c, "executables", "the role %s admits the executable %s through a LAS",
                       c->role, hex);
        }
    }
}

static enum err compare_role(struct comparison *c, const char *name, const json_t *role)
{
    const json_t *las = json_object_get(json_object_get(c->admission, "roles"), "las");

    if (!select_role(c, name)) {
        add_excess(c, "role", "the policy has the role %s, for which you accept no program", name);
        return OK;
    }
    if (json_object_get(role, "emergency") != NULL) {
        c->is_emergency = true;
        TRY(compare_rules(c, json_object_get(role, "emergency"), " during the emergency"));
        c->is_emergency = false;
    }
    TRY(compare_rules(c, json_object_get(role, "evidence"), ""));
    if (!field_flag(role, "las_may_vouch")) {
        return OK;
    }
    compare_executables(c, json_object_get(role, "executables"));
    if (las != NULL) {
        TRY(compare_tokens(c, json_object_get(las, "evidence"), " through a LAS"));
    }
    if (json_object_get(las, "emergency") != NULL) {
        c->is_emergency = true;
        TRY(compare_tokens(c, json_object_get(las, "emergency"),
                           " through a LAS during the emergency"));
        c->is_emergency = false;
    }
    return OK;
}

/* ---- members, which may have joined under an earlier policy ---- */

/* Returns the accepted section for a TEE such as "snp+azure-debug", or NULL (CAS-80). */
static const struct attest_section *find_tee(const struct comparison *c, const char *tee)
{
    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        const struct attest_section *s = &c->accepted.section[kind];
        const bool has_vtpm = s->vtpm != ATTEST_VTPM_NONE && kind != ATTEST_SOFTWARE;
        char name[32];
        const int n = snprintf(name, sizeof(name), "%s%s%s", attest_kind_name(kind),
                               has_vtpm ? "+" : "", has_vtpm ? attest_vtpm_name(s->vtpm) : "");

        if (s->given && strncmp(tee, name, (size_t)n) == 0 &&
            (tee[n] == '\0' || (s->tcb.debug_allowed && strcmp(tee + n, "-debug") == 0))) {
            return s;
        }
    }
    return NULL;
}

static void compare_member(struct comparison *c, const json_t *member)
{
    const char *name = field_text(member, "name"), *tee = field_text(member, "tee");
    const char *program = field_text(member, "program");
    const struct attest_section *accepted = NULL;

    if (select_role(c, field_text(member, "role"))) {
        accepted = find_tee(c, tee);
    }
    if (accepted == NULL) {
        add_excess(c, "member", "%s has joined with %s evidence", name, tee);
    } else if (program[0] != '\0' && find_register(accepted, "mrenclave") != NULL) {
        if (!allows_program(accepted, program)) {
            add_excess(c, "member", "%s runs the program %s", name, program);
        }
    } else if (json_object_get(member, "fits") == NULL &&
               field_number(member, "policy") != field_number(c->admission, "policy")) {
        c->is_out_of_memory |= json_array_append_new(c->result->unchecked, json_string(name)) != 0;
    }
}

static bool accepts_status(struct comparison *c, const json_t *entry)
{
    enum attest_kind kind;
    enum attest_tcb status;

    return select_role(c,
                       field_text(entry, field_is(entry, "rules_of", "") ? "role" : "rules_of")) &&
           field_is(entry, "rule", attest_rule_name(ATTEST_RULE_TCB_STATUS)) &&
           attest_kind_parse(field_text(entry, "kind"), &kind) &&
           attest_tcb_parse(field_text(entry, "tcb_status"), &status) &&
           (c->accepted.section[kind].tcb.statuses >> status & 1) != 0;
}

/* Whether one of the first `n` reasons already is a member of this role. */
static bool names_member_of(const struct comparison *c, const char *role, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const json_t *each = json_array_get(c->result->excess, i);

        if (field_is(each, "rule", "member") && field_is(each, "role", role)) {
            return true;
        }
    }
    return false;
}

/* ROS-9: those that the cluster's own rules refuse by now, so that no comparison covers them. */
static void compare_roster(struct comparison *c)
{
    const size_t reported = json_array_size(c->result->excess);
    const json_t *each;
    size_t i;

    json_array_foreach(json_object_get(c->admission, "unfit"), i, each)
    {
        c->role = field_text(each, "role");
        if (names_member_of(c, c->role, reported)) {
            continue;
        }
        add_excess(c, "member", "%s is shut out, but still has access (%s)",
                   field_text(each, "name"), field_text(each, "reason"));
    }
    json_array_foreach(json_object_get(c->admission, "firmware"), i, each)
    {
        if (field_is(each, "state", "refused") && !field_flag(each, "emergency") &&
            !accepts_status(c, each)) {
            add_excess(c, "firmware", "%s runs on firmware that the policy refuses (%s)",
                       field_text(each, "name"), field_text(each, "reason"));
        }
    }
}

/* ---- the whole ---- */

static bool has_root(const struct attest_roots *roots, const char *hex)
{
    char text[2 * ATTEST_PIN_LEN + 1];

    for (uint32_t i = 0; i < roots->n; i++) {
        if (strcmp(hex_encode(roots->pin[i], ATTEST_PIN_LEN, text), hex) == 0) {
            return true;
        }
    }
    return false;
}

static void compare_roots(struct comparison *c)
{
    const json_t *each;
    size_t i;

    json_array_foreach(json_object_get(c->admission, "software_roots"), i, each)
    {
        const char *hex = json_is_string(each) ? json_string_value(each) : "";

        if (!has_root(c->limits->software_roots, hex)) {
            add_excess(c, "software_roots", "the policy trusts the software root %s", hex);
        }
    }
}

static enum err compare_all(struct comparison *c)
{
    json_t *roles = json_object_get(c->admission, "roles"), *each;
    const int64_t unattested = field_number(c->admission, "gateways_unattested");
    const char *name;
    size_t i;

    if (json_object_size(roles) == 0 || !json_is_array(json_object_get(c->admission, "members"))) {
        explain(c->why, "the CAS's description of what it admits has no roles or no members");
        return ERR_MALFORMED;
    }
    json_object_foreach(roles, name, each)
    {
        TRY(compare_role(c, name, each));
    }
    json_array_foreach(json_object_get(c->admission, "members"), i, each)
    {
        compare_member(c, each);
    }
    compare_roster(c);
    c->role = NULL;
    if (c->limits->software_roots != NULL) {
        compare_roots(c);
    }
    if (unattested != 0) {
        add_excess(c, "gateways_unattested",
                   "%lld client%s may run a gateway without attestation (client --gateway)",
                   (long long)unattested, unattested == 1 ? "" : "s");
    }
    return OK;
}

enum err admission_compare(const json_t *admission, const struct admission_limits *limits,
                           struct admission_result *ret, struct explain *why)
{
    struct comparison *c = calloc(1, sizeof(*c));
    enum err err = ERR_FULL;

    *ret = (struct admission_result){
        .excess = json_array(), .unchecked = json_array(), .firmware = json_object()};
    if (c != NULL) {
        c->admission = admission;
        c->limits = limits;
        c->result = ret;
        c->why = why;
        err = compare_all(c);
    }
    if (c == NULL || c->is_out_of_memory) {
        explain(why, "out of memory");
        err = ERR_FULL;
    }
    free(c);
    return err;
}

void admission_result_end(struct admission_result *r)
{
    json_decref(r->excess);
    json_decref(r->unchecked);
    json_decref(r->firmware);
    *r = (struct admission_result){0};
}

bool admission_names_programs(const struct attest_policy *rules, struct explain *why)
{
    static const char *const keys[] = {"mrenclave", "mrsigner", "mrtd", "measurement",
                                       "id_key_digest"};

    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        bool is_restricted = !rules->section[kind].given;

        for (size_t i = 0; i < countof(keys); i++) {
            is_restricted |= attest_section_names(&rules->section[kind], keys[i]);
        }
        if (!is_restricted) {
            explain(why,
                    "its section %s has no measurement, so any program could pass for the CAS; "
                    "add the values that 'avocado measure' prints",
                    attest_kind_name(kind));
            return false;
        }
    }
    return true;
}

/* ---- printing ---- */

static void print_rule(const char *key, const json_t *value)
{
    const json_t *each;
    size_t i;
    char *text;

    if (json_is_array(value)) {
        json_array_foreach(value, i, each)
        {
            cli_print("    %-20s %s\n", i == 0 ? key : "",
                      json_is_string(each) ? json_string_value(each) : "?");
        }
        return;
    }
    text = json_is_string(value) ? strdup(json_string_value(value))
                                 : json_dumps(value, JSON_ENCODE_ANY);
    cli_print("    %-20s %s\n", key, text == NULL ? "?" : text);
    free(text);
}

static void print_rules(const char *role, json_t *rules, const char *when)
{
    const char *kind, *key;
    json_t *section, *value;

    json_object_foreach(rules, kind, section)
    {
        if (json_is_object(section)) {
            cli_print("  %s, with %s evidence%s:\n", role, kind, when);
        }
        json_object_foreach(section, key, value)
        {
            print_rule(key, value);
        }
    }
}

void admission_print(const json_t *admission)
{
    const char *name;
    json_t *role;

    cli_print("Policy %lld admits these roles:\n", (long long)field_number(admission, "policy"));
    json_object_foreach(json_object_get(admission, "roles"), name, role)
    {
        print_rules(name, json_object_get(role, "evidence"), "");
        if (field_flag(role, "las_may_vouch")) {
            cli_print("    %-20s may vouch for it\n", "a LAS");
            print_rule("executables", json_object_get(role, "executables"));
        }
        print_rules(name, json_object_get(role, "emergency"), ", during the emergency");
    }
    if (!field_is(admission, "emergency_until", "")) {
        cli_print("The emergency ends at %s.\n", field_text(admission, "emergency_until"));
    }
}
