// SPDX-License-Identifier: Apache-2.0
#include "cli/owner/owner_home.h"

#include "admin/owner_key.h"
#include "admin/policy_edit.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/utf.h"
#include "cli/owner/cloud.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum { TEXT_MAX = 64 << 10 };

const char *owner_home_path(const char *dir, const char *name, char to[static OWNER_PATH_MAX])
{
    return snprintf(to, OWNER_PATH_MAX, "%s/%s", dir, name) < OWNER_PATH_MAX ? to : "";
}

enum err owner_read_text(const char *path, char **ret, struct explain *why)
{
    size_t n = 0;
    enum slurp_result got = slurp_at(AT_FDCWD, path, TEXT_MAX, (uint8_t **)ret, &n);
    struct explain flaw;

    explain(&flaw, "%s", strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
    if (got != SLURP_OK || utf_decode((uint8_t **)ret, &n, &flaw) != OK) {
        explain(why, "%s: %s", path, flaw.text);
        return ERR_USAGE;
    }
    return OK;
}

static enum err read_policy(struct owner_home *g, struct explain *why)
{
    struct explain flaw = {"the role cas has no `addresses`; list those of its members"};
    char path[OWNER_PATH_MAX];
    size_t n = 0;
    enum slurp_result got = slurp_at(AT_FDCWD, owner_home_path(g->dir, "policy.yaml", path),
                                     CAS_POLICY_TEXT_MAX, (uint8_t **)&g->policy_text, &n);

    if (got != SLURP_OK) {
        explain(&flaw, "%s", strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
    } else if (cas_policy_parse(g->policy_text, n, &g->policy, &flaw) == OK &&
               g->policy->guests_n > 0) {
        return OK;
    }
    explain(why, "%s: %s", path, flaw.text);
    return ERR_USAGE;
}

enum err owner_home_open(struct owner_home *g, const char *dir, struct explain *why)
{
    char path[OWNER_PATH_MAX];
    const json_t *cloud;

    g->dir = dir;
    if (!machine_is_of_guests(dir)) {
        explain(why, "%s is no folder of 'avocado owner init'; name that with --dir", dir);
        return ERR_USAGE;
    }
    TRY(read_policy(g, why));
    g->settings = json_load_file(owner_home_path(dir, "machine.json", path), 0, NULL);
    cloud = json_object_get(g->settings, "cloud");
    g->cloud = cloud_platform_find(field_text(cloud, "name"), field_text(cloud, "evidence"));
    TRY(cloud_tofu_adopt_zones(g, why));
    (void)slurp_into(AT_FDCWD, owner_home_path(dir, "cas/address", path), g->address,
                     sizeof(g->address));
    g->address[strcspn(g->address, "\r\n")] = '\0';
    if (!field_flag(g->settings, "via")) { /* The owner may have edited the addresses. */
        (void)snprintf(g->address, sizeof(g->address), "%s", g->policy->guest[0]);
    }
    TRY(owner_key_load(AT_FDCWD, owner_home_path(dir, "owner.key", path), &g->cas.key, why));
    return https_show_key(g->cas.key, &g->cas.cert, why);
}

enum err owner_home_set_address(struct owner_home *g, const char *address, struct explain *why)
{
    char path[OWNER_PATH_MAX], *settings;
    bool is_written;

    if (address == NULL) {
        return OK;
    }
    TRY(https_peer_parse(address, &(struct https_peer){0}, why));
    (void)snprintf(g->address, sizeof(g->address), "%s", address);
    (void)json_object_set_new(g->settings, "via", json_true());
    settings = json_dumps(g->settings, JSON_INDENT(2));
    is_written = settings != NULL &&
                 replace_file(AT_FDCWD, owner_home_path(g->dir, "cas/address", path), 0644, address,
                              strlen(address)) &&
                 replace_file(AT_FDCWD, owner_home_path(g->dir, "machine.json", path), 0644,
                              settings, strlen(settings));
    explain(why, "cannot store --via in %s: %s", g->dir, strerror(errno));
    free(settings);
    return is_written ? OK : ERR_IO;
}

enum err owner_home_link(const struct owner_home *g, struct cas_link *ret, struct explain *why)
{
    char ca[OWNER_PATH_MAX], key[OWNER_PATH_MAX];
    const struct cas_link_files files = {g->address, owner_home_path(g->dir, "ca.crt", ca),
                                         owner_home_path(g->dir, "owner.key", key)};

    TRY(cas_link_open_files(AT_FDCWD, &files, ret, why));
    return cas_link_refuse_rollbacks(ret, g->dir, why);
}

/* The i-th of `--zones` is that of node i and of the i-th member of the CAS. It is set once, so
 * that a repetition does not undo `avocado member zone`. */
enum err owner_home_set_zones(const struct owner_home *g, const struct cas_link *cas,
                              const json_t *health, struct explain *why)
{
    const json_t *zones = json_object_get(g->settings, "zones");
    const size_t n = json_array_size(zones);
    json_t *members, *answer = NULL;

    if (n == 0 || json_array_size(json_object_get(health, "zones")) > 0) {
        return OK;
    }
    members = json_object();
    for (uint32_t i = 0; i < g->policy->cluster.members_n; i++) {
        char node[16];

        (void)snprintf(node, sizeof(node), "%u", g->policy->cluster.members[i].node);
        (void)json_object_set(members, node, json_array_get(zones, i % n));
    }
    for (uint32_t i = 0; i < g->policy->guests_n; i++) {
        (void)json_object_set(members, g->policy->guest[i], json_array_get(zones, i % n));
    }
    TRY(cas_link_call(cas,
                      &(struct cas_link_ask){"POST", "/v1/member",
                                             json_pack("{s:s,s:o}", "do", "zone", "zones", members),
                                             CAS_LINK_TIMEOUT},
                      &answer, why));
    json_decref(answer);
    return OK;
}

bool owner_home_is_bootstrapped(const char *dir)
{
    char path[OWNER_PATH_MAX];

    return access(owner_home_path(dir, "ca.crt", path), F_OK) == 0 ||
           access(owner_home_path(dir, "ca/ca.crt", path), F_OK) == 0;
}

bool owner_home_is_emulated(const struct owner_home *g)
{
    return g->policy->role[CAS_ROLE_CAS].evidence.section[ATTEST_SOFTWARE].given;
}

bool owner_rules_bind_roles(const struct attest_policy *rules)
{
    bool binds = false;

    for (enum attest_kind kind = ATTEST_SGX; kind < ATTEST_KINDS_N; kind++) {
        binds |= rules->section[kind].requires_role_binding;
    }
    return binds;
}

bool owner_home_has_host_guests(const struct owner_home *g)
{
    return field_is(g->settings, "platform", "machines") &&
           owner_rules_bind_roles(&g->policy->role[CAS_ROLE_CAS].evidence);
}

enum err owner_fingerprint(X509 *cert, char to[static OWNER_FINGERPRINT_SIZE], struct explain *why)
{
    uint8_t hash[HTTPS_KEY_HASH_LEN];

    explain(why, "the owner's key cannot be hashed");
    TRY(https_key_hash(cert, hash));
    (void)hex_encode(hash, sizeof(hash), to);
    return OK;
}

/* ---- the policy ---- */

enum err owner_policy_parse(struct owner_home *g, struct explain *why)
{
    struct cas_policy *parsed = NULL;

    if (cas_policy_parse(g->policy_text, strlen(g->policy_text), &parsed, why) != OK) {
        return ERR_USAGE;
    }
    cas_policy_free(g->policy);
    g->policy = parsed;
    return OK;
}

enum err owner_policy_store(const struct owner_home *g, struct explain *why)
{
    char file[OWNER_PATH_MAX];

    if (!replace_file(AT_FDCWD, owner_home_path(g->dir, "policy.yaml", file), 0600, g->policy_text,
                      strlen(g->policy_text))) {
        explain(why, "cannot write %s: %s; repeat this command", file, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

/* Takes over `text`. If that is NULL, *why stays as it is. */
static enum err take_policy(struct owner_home *g, char *text, struct explain *why)
{
    if (text == NULL) {
        return ERR_USAGE;
    }
    free(g->policy_text);
    g->policy_text = text;
    return owner_policy_parse(g, why);
}

enum err owner_policy_fetch(struct owner_home *g, const struct cas_link *cas, struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/policy", NULL, CAS_LINK_TIMEOUT};
    json_t *answer = NULL;
    char *text;

    TRY(cas_link_call_retrying(cas, &ask, &answer, why));
    text = strdup(field_text(answer, "text"));
    json_decref(answer);
    explain(why, "out of memory");
    return take_policy(g, text, why);
}

enum err owner_policy_send(struct owner_home *g, const struct cas_link *cas, json_t **ret,
                           struct explain *why)
{
    struct cas_link_ask ask = {"POST", "/v1/policy", NULL, CAS_LINK_TIMEOUT};

    explain(why, "cannot raise the policy's version; use 'avocado policy edit'");
    TRY(take_policy(g, policy_edit_next(g->policy_text), why));
    ask.body = json_pack("{s:s}", "policy", g->policy_text);
    TRY(cas_link_call_retrying(cas, &ask, ret, why));
    return owner_policy_store(g, why);
}

/* ---- evidence ---- */

static void forget_proof(struct owner_home *g)
{
    if (g->proof != NULL) {
        cas_proof_end(g->proof);
    }
    free(g->proof);
    g->proof = NULL;
}

void owner_home_close(struct owner_home *g)
{
    forget_proof(g);
    cas_link_close(&g->cas);
    cas_policy_free(g->policy);
    json_decref(g->settings);
    free(g->policy_text);
}

/* A member that has just started is still fetching its collateral, so we wait for that. */
static enum err judge(struct cas_proof *proof, const struct cloud_platform *any_firmware,
                      struct explain *why)
{
    const struct attest_verdict *v = &proof->verdict;
    enum err err;

    if (any_firmware != NULL) {
        cloud_ignore_firmware(any_firmware, &proof->policy);
    }
    err = cas_proof_judge(proof, why);
    if (v->kind != ATTEST_SOFTWARE && !attest_has_failed(v, ATTEST_RULE_NO_POLICY_FOR_KIND) &&
        (attest_has_failed(v, ATTEST_RULE_INCOMPLETE) ||
         attest_has_failed(v, ATTEST_RULE_NO_VCEK) ||
         attest_has_failed(v, ATTEST_RULE_CRL_REQUIRED))) {
        explain(why,
                "the CAS at %s has not fetched its collateral yet; it needs DNS and HTTPS to %s, "
                "and its log shows any failure",
                proof->address, v->kind == ATTEST_SNP ? "AMD" : "Intel");
        return ERR_UNAVAILABLE;
    }
    return err;
}

static enum err attest(struct owner_home *g, const char *address,
                       const struct cloud_platform *any_firmware, struct explain *why)
{
    const struct attest_policy *emergency;
    enum err err;

    forget_proof(g);
    g->proof = calloc(1, sizeof(*g->proof));
    if (g->proof == NULL) {
        explain(why, "out of memory");
        return ERR_FULL;
    }
    g->proof->policy = g->policy->role[CAS_ROLE_CAS].evidence;
    g->proof->software_roots = g->policy->software_roots;
    TRY(https_peer_parse(address, &g->cas.at, why));
    g->cas.at.key_hash = g->proof->binding.key_hash;
    g->cas.at.requires_hybrid = g->policy->cluster.requires_post_quantum;
    TRY(cas_proof_ask(g->proof, address, cas_link_wait_ms(CAS_LINK_POLL_MS), why));
    err = judge(g->proof, any_firmware, why);
    emergency =
        cas_policy_emergency(g->policy, CAS_ROLE_CAS, g->proof->in.kind, g->proof->in.now_s);
    if (err == ERR_AUTH && emergency != NULL) {
        g->proof->policy = *emergency;
        return judge(g->proof, any_firmware, why);
    }
    if (err == ERR_AUTH && attest_unlisted_processor(&g->proof->verdict) != nullptr) {
        explain(why,
                "the processor of the CAS at %s is not approved; if the machine is yours, run "
                "'avocado policy approve %s --offline'",
                address, attest_unlisted_processor(&g->proof->verdict));
    }
    if (err == ERR_AUTH && g->proof->verdict.verifies &&
        attest_has_failed(&g->proof->verdict, ATTEST_RULE_TCB_STATUS)) {
        const struct explain refusal = *why;

        explain(why, "demoted firmware needs 'avocado owner emergency --offline': %s",
                refusal.text);
    }
    return err;
}

enum err owner_home_attest(struct owner_home *g, const char *address, struct explain *why)
{
    return attest(g, address, NULL, why);
}

enum err owner_home_inspect(struct owner_home *g, const char *address, struct explain *why)
{
    const enum err err = attest(g, address, g->cloud, why);

    g->cas.at = (struct https_peer){0};
    return err;
}
