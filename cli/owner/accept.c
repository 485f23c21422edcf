// SPDX-License-Identifier: Apache-2.0
/* avocado guests accept: gives every role of the policy the rules of one file. */
#include "cli/owner/owner_home.h"

#include "admin/accept.h"
#include "admin/policy_edit.h"
#include "admin/role_rules.h"
#include "cli/image/boot.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

/* The image tells its vTPM which of the three programs it has started. */
static enum err add_role_pcr(char **text, size_t role, struct attest_policy *parsed,
                             struct explain *why)
{
    struct boot_registers roles[BOOT_ROLES_N];
    char hex[2 * BOOT_DIGEST_MAX + 1], entry[sizeof(hex) + 16];
    bool has_section = false;

    explain(why, "out of memory");
    TRY(boot_replay_roles(roles));
    TRY(attest_policy_parse(*text, strlen(*text), parsed, why));
    (void)snprintf(entry, sizeof(entry), "pcr15: [%s]",
                   hex_encode(roles[role].at[0].values[0].b, roles[role].digest_len, hex));
    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        has_section |= parsed->section[kind].given;
        if (attest_section_names(&parsed->section[kind], "pcr15")) {
            explain(why, "each role gets its own pcr15 here; leave that key out");
            return ERR_USAGE;
        }
        if (parsed->section[kind].vtpm != ATTEST_VTPM_NONE) {
            TRY(role_rules_insert(text, kind, entry, why));
        }
    }
    explain(why, "they would refuse every guest; add a section such as snp or tdx");
    return has_section ? OK : ERR_USAGE;
}

static enum err set_role(char **policy, size_t role, const char *rules, struct explain *why)
{
    struct attest_policy *parsed = calloc(1, sizeof(*parsed));
    char *text = NULL, *edited = NULL;
    enum err err;

    explain(why, "out of memory");
    err = parsed == NULL ? ERR_FULL : role_rules_make(rules, boot_roles[role], &text, why);
    err = err == OK ? add_role_pcr(&text, role, parsed, why) : err;
    if (err == OK) {
        edited = policy_edit_evidence(*policy, boot_roles[role], text);
        explain(why,
                "the policy has no line `- role: %s` with a block `evidence: |` below it; use "
                "'avocado policy edit'",
                boot_roles[role]);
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

RESULT owner_apply_rules(char **policy, bool has_gateway, const char *path, struct explain *why)
{
    struct accepted file = {0};
    struct explain flaw;
    enum err err = accept_read("the rules", path, "cas", &file, why);

    for (size_t i = 0; err == OK && i < BOOT_ROLES_N; i++) {
        if (has_gateway || strcmp(boot_roles[i], "gateway") != 0) {
            err = set_role(policy, i, file.rules, &flaw);
            explain(why, "the rules %s: %s", path, flaw.text);
        }
    }
    free(file.rules);
    return err;
}

void owner_warn(const struct cas_policy *policy)
{
    struct explain risk;

    if (cas_policy_accepts_old_firmware(policy, &risk)) {
        cli_error("warning: %s", risk.text);
    }
    if (cas_policy_mixes_roles(policy, &risk)) {
        cli_error("warning: %s", risk.text);
    }
}

/* Brings g->policy up to date with g->policy_text. */
static enum err parse_again(struct owner_home *g, struct explain *why)
{
    struct cas_policy *parsed = NULL;

    if (cas_policy_parse(g->policy_text, strlen(g->policy_text), &parsed, why) != OK) {
        return ERR_USAGE;
    }
    cas_policy_free(g->policy);
    g->policy = parsed;
    return OK;
}

static enum err edit_policy(struct owner_home *g, const char *path, struct explain *why)
{
    TRY(owner_apply_rules(&g->policy_text, g->policy->role[CAS_ROLE_GATEWAY].given, path, why));
    return parse_again(g, why);
}

/* Starts from the CAS's policy, because the folder's may lack changes that were made elsewhere. */
static enum err update_cas(const struct cli *c, struct owner_home *g, const struct cas_link *cas,
                           const char *path, struct explain *why)
{
    struct cas_link_ask ask = {"GET", "/v1/policy", NULL,
                               c->timeout_ms == 0 ? OWNER_ANSWER_MS : (uint32_t)c->timeout_ms};
    json_t *answer = NULL;
    char *next;

    TRY(cas_link_call(cas, &ask, &answer, why));
    next = policy_edit_next(field_text(answer, "text"));
    json_decref(answer);
    if (next == NULL) {
        explain(why, "cannot raise the policy's version; use 'avocado policy edit'");
        return ERR_USAGE;
    }
    free(g->policy_text);
    g->policy_text = next;
    TRY(parse_again(g, why));
    TRY(edit_policy(g, path, why));
    ask.method = "POST";
    ask.body = json_pack("{s:s}", "policy", g->policy_text);
    TRY(cas_link_call(cas, &ask, &answer, why));
    json_decref(answer);
    return OK;
}

static enum err send_rules(const struct cli *c, struct owner_home *g, const char *path,
                           struct explain *why)
{
    char ca[OWNER_PATH_MAX], key[OWNER_PATH_MAX];
    const struct cas_link_files files = {g->policy->guest[0], owner_home_path(g->dir, "ca.crt", ca),
                                         owner_home_path(g->dir, "owner.key", key)};
    struct cas_link cas;
    struct explain flaw = {{0}};
    enum err err;

    TRY(cas_link_open_files(AT_FDCWD, &files, &cas, why));
    err = update_cas(c, g, &cas, path, &flaw);
    cas_link_close(&cas);
    explain(why, "%s%s", flaw.text,
            err == ERR_UNAVAILABLE ? "; to prepare 'avocado recover', add --offline" : "");
    return err;
}

int owner_accept(const struct cli *c, const char *dir, bool is_offline, const char *path)
{
    char file[OWNER_PATH_MAX];
    const bool is_founded = access(owner_home_path(dir, "ca.crt", file), F_OK) == 0;
    const bool sends = is_founded && !is_offline;
    struct owner_home g = {0};
    struct explain why = {{0}};
    enum err err = owner_home_open(&g, dir, &why);

    if (err == OK) {
        err = sends ? send_rules(c, &g, path, &why) : edit_policy(&g, path, &why);
    }
    if (err == OK && !replace_file(AT_FDCWD, owner_home_path(dir, "policy.yaml", file), 0600,
                                   g.policy_text, strlen(g.policy_text))) {
        explain(&why, "cannot write %s: %s; repeat this command", file, strerror(errno));
        err = ERR_IO;
    }
    if (err == OK) {
        owner_warn(g.policy);
        if (c->json) {
            cli_json_print(json_pack("{s:s,s:I,s:b}", "status", "OK", "policy",
                                     (json_int_t)g.policy->version, "in_force", sends));
        } else if (sends) {
            cli_print("Policy %" PRIu64 " is in force. Guests are checked when they next start.\n",
                      g.policy->version);
        } else {
            cli_print("%s has the new rules. %s\n", file,
                      is_founded ? "After 'avocado recover', repeat this without --offline."
                                 : "'avocado guests found' puts them in force.");
        }
    }
    owner_home_close(&g);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
