// SPDX-License-Identifier: Apache-2.0
/* avocado owner accept: tells every role of the policy which programs it admits. */
#include "cli/owner/cloud.h"

#include "admin/accept.h"
#include "admin/measurement_list.h"
#include "admin/policy_edit.h"
#include "admin/role_rules.h"
#include "admin/roster_report.h"
#include "cli/image/boot.h"
#include "cli/owner/diagnosis.h"
#include "cli/owner/processors.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

enum { EXPEL_WAIT_MS = 15000, EXPEL_POLL_US = 250000 };

/* The CAS's answer to the new policy, and its last health. Each may be NULL. */
struct outcome {
    json_t *answer, *health;
};

static enum err read_lists(const char *const *paths, size_t n, FILE *all, struct explain *why)
{
    for (size_t i = 0; i < n; i++) {
        char *text = NULL, *rules = NULL;
        struct explain flaw = {"only lists of measurements can be combined"};
        bool is_list;

        TRY(owner_read_text(paths[i], &text, why));
        is_list =
            measurement_list_detect(text) && measurement_list_to_rules(text, &rules, &flaw) == OK;
        (void)fprintf(all, "%s\n", text);
        free(rules);
        free(text);
        if (!is_list) {
            explain(why, "%s: %s", paths[i], flaw.text);
            return ERR_USAGE;
        }
    }
    return OK;
}

enum err owner_read_rules(const char *const *paths, size_t n, struct owner_rules *ret,
                          struct explain *why)
{
    struct accepted file = {0};
    char *all = NULL;
    size_t all_n = 0;
    enum err err;
    FILE *f;

    if (n == 1) {
        err = accept_read("the rules", paths[0], "cas", &file, why);
        *ret = (struct owner_rules){.text = file.rules, .is_list = file.is_list};
        return err;
    }
    explain(why, "out of memory");
    f = open_memstream(&all, &all_n);
    if (f == NULL) {
        return ERR_USAGE;
    }
    err = read_lists(paths, n, f, why);
    if (fclose(f) == 0 && err == OK) {
        ret->is_list = true;
        err = measurement_list_to_rules(all, &ret->text, why);
    }
    free(all);
    return ret->text == NULL ? ERR_USAGE : err;
}

enum err owner_read_cloud_lists(const char *const *paths, size_t n, struct cloud_list *ret,
                                struct explain *why)
{
    for (size_t i = 0; i < n; i++) {
        struct explain flaw;
        char *text = NULL;
        enum err err = owner_read_text(paths[i], &text, why);

        if (err == OK && cloud_list_parse(text, ret, &flaw) != OK) {
            explain(why, "%s: %s", paths[i], flaw.text);
            err = ERR_USAGE;
        }
        free(text);
        TRY(err);
    }
    return OK;
}

/* Adds nothing for a role that no guest has. */
static enum err insert_role_pcr(char **text, enum attest_kind kind, const char *role,
                                struct explain *why)
{
    struct boot_registers roles[BOOT_ROLES_N];
    char hex[2 * BOOT_DIGEST_MAX + 1], entry[sizeof(hex) + 16];

    explain(why, "out of memory");
    TRY(boot_replay_roles(roles));
    for (size_t i = 0; i < BOOT_ROLES_N; i++) {
        if (strcmp(boot_roles[i], role) == 0) {
            (void)snprintf(entry, sizeof(entry), "pcr15: [%s]",
                           hex_encode(roles[i].at[0].values[0].b, roles[i].digest_len, hex));
            return role_rules_insert(text, kind, entry, why);
        }
    }
    return OK;
}

/* The image tells its vTPM in which role it has started. With all roles, that is "host". */
static enum err add_role_pcr(char **text, const char *role, struct attest_policy *parsed,
                             struct explain *why)
{
    bool has_section = false;

    TRY(attest_policy_parse(*text, strlen(*text), parsed, why));
    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        const struct attest_section *s = &parsed->section[kind];
        const bool has_pcr = attest_section_names(s, "pcr15");

        has_section |= s->given;
        if (has_pcr && !s->requires_role_binding) {
            explain(why, "each role gets its own pcr15 here; leave that key out");
            return ERR_USAGE;
        }
        if (!has_pcr && s->vtpm != ATTEST_VTPM_NONE) {
            TRY(insert_role_pcr(text, kind, s->requires_role_binding ? "host" : role, why));
        }
    }
    explain(why, "they would refuse every guest; add a section such as snp or tdx");
    return has_section ? OK : ERR_USAGE;
}

/* With `only_programs` the role keeps its rules about platforms, such as pinned processors. */
static enum err set_role(char **policy, const char *role, const char *rules, bool only_programs,
                         uint32_t products, struct explain *why)
{
    struct attest_policy *parsed = calloc(1, sizeof(*parsed));
    char *text = NULL, *edited = NULL;

    explain(why, "out of memory");
    if (parsed != NULL && role_rules_make(rules, role, products, &text, why) == OK &&
        add_role_pcr(&text, role, parsed, why) == OK) {
        edited = only_programs ? policy_edit_programs(*policy, role, text)
                               : policy_edit_evidence(*policy, role, text);
        explain(why,
                "the policy has no role %s with a block `evidence: |`%s; use "
                "'avocado policy edit'",
                role, only_programs ? " and one list `mrenclave: [...]`" : "");
    }
    free(text);
    free(parsed);
    if (edited == NULL) {
        return ERR_USAGE;
    }
    free(*policy);
    *policy = edited;
    return OK;
}

/* `present` is NULL for a new policy. Otherwise each role keeps the processors that it trusts. */
static enum err set_roles(char **policy, unsigned roles, const struct owner_rules *rules,
                          const struct cas_policy *present, struct explain *why)
{
    const bool only_programs = present != NULL && rules->is_list;
    uint32_t products = rules->allows_milan ? CAS_AMD_ALL_PRODUCTS : CAS_AMD_DEFAULT_PRODUCTS;
    struct explain flaw;

    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        if (present != NULL) {
            products = role_rules_products(&present->role[role]);
        }
        if ((roles & OWNER_ROLE(role)) != 0 && set_role(policy, cas_role_name(role), rules->text,
                                                        only_programs, products, &flaw) != OK) {
            explain(why, "the rules cannot be applied: %s", flaw.text);
            return ERR_USAGE;
        }
    }
    return OK;
}

enum err owner_apply_rules(char **policy, unsigned roles, const struct owner_rules *rules,
                           struct explain *why)
{
    TRY(set_roles(policy, roles, rules, NULL, why));
    if (rules->allows_milan && !rules->guests.is_emulated && !policy_admits_milan(*policy, false)) {
        explain(why, "--allow-milan would have no effect: the cluster does not use SEV-SNP, or "
                     "the rules name their own `products`; leave the option out");
        return ERR_USAGE;
    }
    return OK;
}

void owner_warn(const struct cas_policy *policy)
{
    struct explain risk;

    if (cas_policy_accepts_old_firmware(policy, &risk)) {
        cli_error("warning: %s", risk.text);
    }
    if (cas_policy_admits_milan(policy, &risk)) {
        cli_error("warning: %s", risk.text);
    }
    if (cas_policy_mixes_roles(policy, &risk)) {
        cli_error("warning: %s", risk.text);
    }
}

static enum err edit_policy(struct owner_home *g, const struct owner_rules *rules,
                            struct explain *why)
{
    const bool is_emulated = rules->is_list && strstr(rules->text, "\nsoftware:") != NULL;
    unsigned roles = 0;

    if (g->cloud != NULL) {
        return cloud_policy_set_image(g, &rules->guests, false, why);
    }
    if (rules->is_list && is_emulated != owner_home_is_emulated(g)) {
        explain(why,
                "the list is of %s enclaves, and this cluster's are not; measure the bundle %s",
                is_emulated ? "emulated" : "real",
                is_emulated ? "without --emulated" : "with --emulated");
        return ERR_USAGE;
    }
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        if (g->policy->role[role].given && role != CAS_ROLE_LAS) {
            roles |= OWNER_ROLE(role);
        }
    }
    TRY(set_roles(&g->policy_text, roles, rules, g->policy, why));
    TRY(processors_keep(&g->policy_text, g->policy, why));
    return owner_policy_parse(g, why);
}

static enum err update_cas(struct owner_home *g, const struct cas_link *cas,
                           const struct owner_rules *rules, json_t **ret, struct explain *why)
{
    TRY(owner_policy_fetch(g, cas, why));
    TRY(edit_policy(g, rules, why));
    return owner_policy_send(g, cas, ret, why);
}

static size_t count_unfit(const json_t *answer)
{
    return json_array_size(json_object_get(answer, "unfit"));
}

/* The CAS expels within seconds those that it can spare. The others wait for their hosts. */
static void await_expulsions(const struct cli *c, const struct cas_link *cas, struct outcome *o)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, CAS_LINK_POLL_MS};
    const uint64_t deadline_ms =
        clock_now_ms() + (c->timeout_ms == 0 ? EXPEL_WAIT_MS : (uint64_t)c->timeout_ms);

    if (!c->json) {
        cli_print("Policy %" PRId64 " is in force.\n", field_number(o->answer, "policy"));
        roster_print(o->answer, ROSTER_UNFIT, ROSTER_FIRMWARE_EXCUSED);
        (void)fflush(stdout);
    }
    o->health = json_incref(o->answer);
    do {
        struct explain why; /* An expelled leader interrupts the CAS for a moment. */
        json_t *health = NULL;

        (void)usleep(EXPEL_POLL_US);
        if (cas_link_call(cas, &ask, &health, &why) == OK) {
            json_decref(o->health);
            o->health = health;
        }
    } while (count_unfit(o->health) > 0 && clock_now_ms() < deadline_ms);
}

static void print_outcome(const struct outcome *o)
{
    const json_t *entry;
    size_t i;

    if (json_object_get(o->health, "unfit") == NULL) {
        cli_print("The CAS does not say which programs run; see 'avocado status'.\n");
    } else if (count_unfit(o->answer) > 0 && count_unfit(o->health) == 0) {
        cli_print("All of them have lost their access.\n");
    }
    json_array_foreach(json_object_get(o->health, "unfit"), i, entry)
    {
        cli_print("Still has access: %s\n", field_text(entry, "name"));
    }
    roster_print(o->health, ROSTER_KEYS_EXPOSED, ROSTER_KEYS_EXPOSED);
}

static enum err send_rules(const struct cli *c, const struct owner_command *k, struct owner_home *g,
                           const struct owner_rules *rules, struct outcome *o, struct explain *why)
{
    struct cas_link cas;
    struct explain flaw = {{0}};
    enum err err;

    TRY(owner_home_link(g, &cas, why));
    cas.retry_ms = k->retry_ms;
    err = update_cas(g, &cas, rules, &o->answer, &flaw);
    if (err == OK) {
        await_expulsions(c, &cas, o);
    }
    cas_link_close(&cas);
    explain(why, "%s%s", flaw.text,
            err == ERR_UNAVAILABLE ? "; to prepare 'avocado recover', add --offline" : "");
    return err;
}

static enum err accept_rules(const struct cli *c, const struct owner_command *k,
                             const struct owner_rules *rules, struct owner_home *g,
                             struct outcome *o, struct explain *why)
{
    char file[OWNER_PATH_MAX];
    const bool is_founded = access(owner_home_path(k->dir, "ca.crt", file), F_OK) == 0;
    const bool sends = is_founded && !k->is_offline;

    TRY(owner_home_set_address(g, k->via, why));
    if (sends) {
        TRY(send_rules(c, k, g, rules, o, why));
    } else {
        TRY(edit_policy(g, rules, why));
        TRY(owner_policy_store(g, why));
    }
    owner_warn(g->policy);
    if (c->json) {
        cli_json_print(json_pack("{s:s,s:I,s:b,s:O*,s:O*,s:O*}", "status", "OK", "policy",
                                 (json_int_t)g->policy->version, "in_force", sends, "unfit",
                                 json_object_get(o->answer, "unfit"), "remaining",
                                 json_object_get(o->health, "unfit"), "firmware",
                                 json_object_get(o->health, "firmware")));
    } else if (sends) {
        print_outcome(o);
    } else {
        cli_print("%s has the new rules. %s\n", owner_home_path(k->dir, "policy.yaml", file),
                  is_founded ? "After 'avocado recover', repeat this without --offline."
                             : "'avocado owner bootstrap' puts them in force.");
    }
    return OK;
}

int owner_accept(const struct cli *c, const struct owner_command *k, const char *const *paths,
                 size_t n)
{
    struct owner_rules rules = {0};
    struct owner_home g = {0};
    struct outcome o = {0};
    struct explain why = {{0}};
    enum err err = owner_home_open(&g, k->dir, &why);

    if (err == OK) {
        err = g.cloud != NULL ? owner_read_cloud_lists(paths, n, &rules.guests, &why)
                              : owner_read_rules(paths, n, &rules, &why);
    }
    if (err == OK) {
        err = accept_rules(c, k, &rules, &g, &o, &why);
    }
    if (err == OK && g.cloud != NULL) {
        diagnosis_keep_lists(k->dir, paths, n);
    }
    json_decref(o.answer);
    json_decref(o.health);
    free(rules.text);
    cloud_list_free(&rules.guests);
    owner_home_close(&g);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
