// SPDX-License-Identifier: Apache-2.0
/* avocado guests: founds a cluster of confidential VMs from the owner's machine. */
#include "cli/owner/owner_home.h"

#include "admin/supervisor/machine/recover.h"
#include "cli/commands.h"
#include "common/hex.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

const char *owner_home_path(const char *dir, const char *name, char to[static OWNER_PATH_MAX])
{
    return snprintf(to, OWNER_PATH_MAX, "%s/%s", dir, name) < OWNER_PATH_MAX ? to : "";
}

static enum err read_policy(struct owner_home *g, struct explain *why)
{
    struct explain flaw = {"the role cas has no `addresses`; list those of its guests"};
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

RESULT owner_home_open(struct owner_home *g, const char *dir, struct explain *why)
{
    char path[OWNER_PATH_MAX];

    g->dir = dir;
    if (!machine_is_of_guests(dir)) {
        explain(why, "%s is no folder of 'avocado guests init'; name that with --dir", dir);
        return ERR_USAGE;
    }
    TRY(read_policy(g, why));
    TRY(recover_read_key(owner_home_path(dir, "owner.key", path), &g->cas.key, why));
    return https_show_key(g->cas.key, &g->cas.cert, why);
}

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
    free(g->policy_text);
}

/* A guest that has just started is still fetching its collateral, which is no reason to give up. */
static enum err judge(struct cas_proof *proof, struct explain *why)
{
    const struct attest_verdict *v = &proof->verdict;
    enum err err = cas_proof_judge(proof, why);

    if (v->kind != ATTEST_SOFTWARE && !attest_has_failed(v, ATTEST_RULE_NO_POLICY_FOR_KIND) &&
        (attest_has_failed(v, ATTEST_RULE_INCOMPLETE) ||
         attest_has_failed(v, ATTEST_RULE_NO_VCEK) ||
         attest_has_failed(v, ATTEST_RULE_CRL_REQUIRED))) {
        explain(why,
                "the guest at %s has not fetched its collateral yet; it needs DNS and HTTPS to %s, "
                "and its console shows any failure",
                proof->address, v->kind == ATTEST_SNP ? "AMD" : "Intel");
        return ERR_UNAVAILABLE;
    }
    return err;
}

RESULT owner_home_attest(struct owner_home *g, const char *address, struct explain *why)
{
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
    TRY(cas_proof_ask(g->proof, address, OWNER_ANSWER_MS, why));
    return judge(g->proof, why);
}

static void print_settings(const struct cli *c, const struct owner_home *g, const char *owner)
{
    char cas[CAS_GUESTS_MAX * (CAS_GUEST_ADDRESS_LEN + 1)], ca[OWNER_PATH_MAX];
    int n = 0;

    for (uint32_t i = 0; i < g->policy->guests_n; i++) {
        n += snprintf(cas + n, sizeof(cas) - (size_t)n, i == 0 ? "%s" : ",%s", g->policy->guest[i]);
    }
    (void)owner_home_path(g->dir, "ca.crt", ca);
    if (c->json) {
        json_t *o = json_pack("{s:s,s:s,s:s}", "status", "OK", "cas", cas, "owner", owner);

        cli_json_bytes(o, "ca_file", ca, strlen(ca));
        cli_json_print(o);
        return;
    }
    cli_print("Settings of every CAS guest; none is secret:\n"
              "  role=cas\n  cas=%s\n  owner=%s\n"
              "Replicas and gateways get the same cas=, and the CA in %s, which 'avocado guests "
              "found' writes.\n",
              cas, owner, ca);
}

int owner_print_settings(const struct cli *c, const char *dir)
{
    uint8_t hash[HTTPS_KEY_HASH_LEN];
    char owner[2 * sizeof(hash) + 1];
    struct explain why = {"the owner's key cannot be hashed"}, flaw;
    struct owner_home g = {0};
    enum err err = owner_home_open(&g, dir, &flaw);

    why = err == OK ? why : flaw;
    err = err == OK ? https_key_hash(g.cas.cert, hash) : err;
    if (err == OK) {
        (void)hex_encode(hash, sizeof(hash), owner);
        print_settings(c, &g, owner);
    }
    owner_home_close(&g);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}

int cmd_guests(struct cli *c, int argc, char **argv)
{
    const char *dir = cli_default_dir;
    bool is_offline = false;
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &dir, "the owner's folder (default ./avocado-data)"),
        FLAG_OPTION("offline", &is_offline,
                    "accept: change only the folder's policy, before a recovery"),
        {0},
    };
    int rest, code;

    if (argc > 1 && strcmp(argv[1], "init") == 0) { /* It has its own options. */
        return owner_init(c, argc - 1, argv + 1);
    }
    if (!cli_parse(c, &(struct cli_line){"guests", specs, 1, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    if (strcmp(argv[rest], "accept") == 0) {
        return argc - rest == 2 ? owner_accept(c, dir, is_offline, argv[rest + 1])
                                : cli_fail(c, CLI_USAGE, "USAGE", "accept needs the file of rules");
    }
    if (argc - rest == 2 || is_offline) {
        return cli_fail(c, CLI_USAGE, "USAGE", "only 'guests accept' takes a file and --offline");
    }
    if (strcmp(argv[rest], "found") == 0) {
        return owner_bootstrap(c, dir);
    }
    return strcmp(argv[rest], "settings") == 0
               ? owner_print_settings(c, dir)
               : cli_fail(
                     c, CLI_USAGE, "USAGE",
                     "the first word must be init, found, accept or settings; see avocado guests "
                     "--help");
}
