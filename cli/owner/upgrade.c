// SPDX-License-Identifier: Apache-2.0
/*
 * avocado owner upgrade: moves the machines of `avocado host` to the bundle that a list of
 * measurements describes. It is the rolling restart of `avocado upgrade`, between two changes of
 * the policy. Each step reads from the CAS what is done already, so the command can be repeated.
 */
#include "cli/owner/owner_home.h"

#include "admin/policy_edit.h"
#include "admin/role_rules.h"
#include "admin/supervisor/bundle.h"
#include "admin/upgrade/upgrade.h"
#include "common/hex.h"
#include "os/json_field.h"

#include <stdlib.h>

static const enum cas_role_kind roles[BUNDLE_PROGRAMS] = {[BUNDLE_REPLICA] = CAS_ROLE_REPLICA,
                                                          [BUNDLE_CAS] = CAS_ROLE_CAS,
                                                          [BUNDLE_GATEWAY] = CAS_ROLE_GATEWAY,
                                                          [BUNDLE_BACKUP] = CAS_ROLE_BACKUP};

struct target {
    enum attest_kind kind; /* of the cluster's evidence */
    struct owner_rules rules;
    struct bundle_measurements measured;
};

/* Returns NULL if the rules name no programs for this kind of evidence. */
static const struct attest_register *programs_of(const struct attest_policy *rules,
                                                 enum attest_kind kind)
{
    const struct attest_section *section = &rules->section[kind];

    for (uint32_t i = 0; i < section->registers_n; i++) {
        if (strcmp(section->reg[i].name, "mrenclave") == 0) {
            return &section->reg[i];
        }
    }
    return NULL;
}

static enum err read_program(struct target *t, size_t program, struct explain *why)
{
    struct attest_policy *rules = calloc(1, sizeof(*rules));
    const struct attest_register *listed = NULL;
    enum err err = ERR_USAGE;
    char *text = NULL;

    if (rules != NULL &&
        role_rules_select(t->rules.text, cas_role_name(roles[program]), &text, rules, why) == OK) {
        listed = programs_of(rules, t->kind);
    }
    if (listed != NULL && listed->n == 1) {
        (void)hex_encode(listed->allowed[0].b, MEASUREMENT_LEN, t->measured.hex[program]);
        err = OK;
    } else {
        explain(why,
                "the list must name exactly one %s %s; give what 'avocado-enclave measure%s' "
                "prints for the new bundle",
                t->kind == ATTEST_SGX ? "real" : "emulated", bundle_programs[program],
                t->kind == ATTEST_SGX ? "" : " --emulated");
    }
    free(text);
    free(rules);
    return err;
}

static enum err read_target(const struct owner_home *g, const char *list, struct target *t,
                            struct explain *why)
{
    if (owner_home_has_host_guests(g)) {
        explain(why, "for your own guests, give 'avocado owner accept' the rules of both images, "
                     "and run 'avocado owner replace' (docs/operate/confidential.md)");
        return ERR_USAGE;
    }
    if (!field_is(g->settings, "platform", "machines")) {
        explain(why, "this command is for machines that run 'avocado host'; for pods and guests, "
                     "use 'avocado owner accept' (docs/operate/confidential.md)");
        return ERR_USAGE;
    }
    t->kind = owner_home_is_emulated(g) ? ATTEST_SOFTWARE : ATTEST_SGX;
    TRY(owner_read_rules(&list, 1, &t->rules, why));
    if (!t->rules.is_list) {
        explain(why, "%s is no list of measurements; 'avocado-enclave measure' prints one", list);
        return ERR_USAGE;
    }
    for (size_t i = 0; i < BUNDLE_PROGRAMS; i++) {
        TRY(read_program(t, i, why));
    }
    return OK;
}

/* Replaces *policy, which is on the heap, by one in which `role` also accepts the program. */
static enum err add_program(char **policy, const struct cas_role *role, const struct target *t,
                            size_t program, struct explain *why)
{
    const struct attest_register *present = programs_of(&role->evidence, t->kind);
    char hex[2 * MEASUREMENT_LEN + 1], rules[(ATTEST_ALLOWED_MAX + 2) * (sizeof(hex) + 4)];
    int n = snprintf(rules, sizeof(rules), "sgx:\n  mrenclave: [");
    char *wider;

    for (uint32_t i = 0; present != NULL && i < present->n; i++) {
        (void)hex_encode(present->allowed[i].b, MEASUREMENT_LEN, hex);
        if (strcmp(hex, t->measured.hex[program]) == 0) {
            return OK;
        }
        n += snprintf(rules + n, sizeof(rules) - (size_t)n, "\"%s\", ", hex);
    }
    (void)snprintf(rules + n, sizeof(rules) - (size_t)n, "\"%s\"]\n", t->measured.hex[program]);
    wider = policy_edit_programs(*policy, cas_role_name(roles[program]), rules);
    if (wider == NULL) {
        explain(why, "its role %s needs exactly one list `mrenclave: [...]`",
                cas_role_name(roles[program]));
        return ERR_POLICY;
    }
    free(*policy);
    *policy = wider;
    return OK;
}

static enum err add_programs(char **policy, const struct target *t, struct explain *why)
{
    struct cas_policy *parsed = NULL;
    enum err err = OK;

    TRY(cas_policy_parse(*policy, strlen(*policy), &parsed, why));
    for (size_t i = 0; err == OK && i < BUNDLE_PROGRAMS; i++) {
        if (parsed->role[roles[i]].given) {
            err = add_program(policy, &parsed->role[roles[i]], t, i, why);
        }
    }
    cas_policy_free(parsed);
    return err;
}

static bool accept_both(struct upgrade *u, const struct target *t)
{
    json_t *in_force = upgrade_ask(u, "/v1/policy", NULL);
    struct explain why = {"out of memory"};
    char *policy;
    bool good;

    if (in_force == NULL) {
        return false;
    }
    policy = strdup(field_text(in_force, "text"));
    if (policy == NULL || add_programs(&policy, t, &why) != OK) {
        good = roll_fail(&u->roll, CLI_REFUSED, "POLICY",
                         "the policy cannot accept the new programs: %s; use 'avocado policy edit'",
                         why.text);
    } else {
        good = upgrade_set_policy(u, field_text(in_force, "text"), policy,
                                  "the policy accepts the old and the new programs\n");
    }
    free(policy);
    json_decref(in_force);
    return good;
}

static int roll_out(struct upgrade *u, const struct target *t, bool holds_level)
{
    struct roll *r = &u->roll;

    bundle_id(&t->measured, r->target.id);
    memcpy(r->target.measured.avocadod, t->measured.hex[BUNDLE_REPLICA],
           sizeof(r->target.measured.avocadod));
    if (!upgrade_ask_level(u) || !roll_check(r) || !roll_check_bundles(r) || !accept_both(u, t)) {
        return roll_report(r);
    }
    if (!upgrade_set_hold(u, true) || !roll_machines(r) ||
        (!holds_level && !upgrade_release_level(u))) {
        return cli_fail(r->cli, r->trouble.code, r->trouble.name,
                        "%s. The policy accepts both releases. Repeat this command to continue, "
                        "or give it the old list to go back",
                        r->trouble.text);
    }
    roll_tell(r, "all machines run the new bundle; the cluster is at level %u%s\n", u->level,
              holds_level ? ", which is held until 'avocado upgrade --finish'" : "");
    return CLI_OK;
}

int owner_accept_upgrade(const struct cli *c, const struct owner_command *k, const char *list)
{
    struct owner_command last_step = *k;

    last_step.retry_ms = roll_timeout_ms(c);
    return owner_accept(c, &last_step, &list, 1);
}

int owner_upgrade(struct cli *c, const struct owner_command *k, const char *list)
{
    struct upgrade u = {.roll = {.cli = c, .dir = k->dir, .folder = {.fd = -1}},
                        .has_no_las = true,
                        .lifts_defaults = true};
    struct explain why = {{0}};
    struct owner_home g = {0};
    struct target t = {0};
    enum err err = owner_home_open(&g, k->dir, &why);
    int code;

    if (err == OK && g.cloud != NULL) {
        owner_home_close(&g);
        return owner_replace(c, k, list, NULL);
    }
    if (err == OK) {
        err = read_target(&g, list, &t, &why);
    }
    if (err == OK &&
        (k->replace_with != NULL || k->tofu_dir != NULL || k->accept_firmware != NULL)) {
        explain(&why, "--replace-with, --tofu-dir and --accept-firmware are for VMs in a cloud");
        err = ERR_USAGE;
    }
    if (err == OK) {
        err = owner_home_set_address(&g, k->via, &why);
    }
    owner_home_close(&g);
    free(t.rules.text);
    if (err != OK) {
        return cli_fail_err(c, err, why.text);
    }
    code = roll_open_remote(&u.roll, &(struct owner){.dir = k->dir});
    if (code == CLI_OK) {
        code = roll_out(&u, &t, k->holds_level);
    }
    roll_close(&u.roll);
    return code == CLI_OK ? owner_accept_upgrade(c, k, list) : code;
}
