// SPDX-License-Identifier: Apache-2.0
/* avocado login: a client's key, certificate and client.yaml for an invite. */
#include "admin/invite.h"
#include "admin/nearest.h"
#include "admin/owner_files.h"
#include "admin/owner_key.h"
#include "cli/attest/cas_trust.h"
#include "cli/commands.h"
#include "client/login/login.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "os/output_file.h"
#include "os/replace.h"
#include "trusted/crypto/kdf.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static void report(const struct cli *c, const struct login *l)
{
    const char *kind = l->proof == NULL ? "none" : attest_kind_name(l->proof->verdict.kind);
    bool is_protected = l->proof != NULL && l->proof->verdict.kind != ATTEST_SOFTWARE;
    char quoted[CLI_QUOTED_MAX];
    json_t *o;

    if (c->json) {
        o = json_pack("{s:s,s:s,s:s,s:b}", "status", "OK", "client", l->name, "evidence", kind,
                      "protected", is_protected);
        cli_json_bytes(o, "client_yaml", l->path, strlen(l->path));
        cli_json_print(o);
        return;
    }
    if (l->proof != NULL) {
        cli_print("The CAS's %s evidence holds.%s\n", kind,
                  is_protected ? "" : " SOFTWARE, NOT PROTECTED.");
    }
    cli_print("Logged in as %s. Try:\n  avocado --cluster %s put greeting hello\n", l->name,
              cli_quote(l->path, quoted));
}

/* ---- an invite that was not needed ---- */

enum { INVITE_ID_BYTES = 4, OWN_INVITE_S = 600 };

/* What the CAS tells its owner about an invite. */
struct open_invite {
    char id[2 * INVITE_ID_BYTES + 1];
    char client[NAME_MAX_LEN + 1]; /* empty if the invite is for any client, or is not known */
    bool is_revoked;
};

static void find_invite(const struct cas_link *cas, struct open_invite *v)
{
    const struct cas_link_ask list = {"GET", "/v1/invite", NULL, CAS_LINK_TIMEOUT};
    json_t *answer = NULL;
    struct explain unused;
    const json_t *row;
    bool is_for_one_use = false;
    size_t i;

    if (cas_link_call(cas, &list, &answer, &unused) != OK) {
        return;
    }
    json_array_foreach(json_object_get(answer, "invites"), i, row)
    {
        if (field_is(row, "id", v->id)) {
            (void)snprintf(v->client, sizeof(v->client), "%s", field_text(row, "client"));
            is_for_one_use = field_unsigned(row, "uses") == 1;
        }
    }
    json_decref(answer);
    if (is_for_one_use && strcmp(v->client, "owner") == 0) {
        const struct cas_link_ask revoke = {"POST", "/v1/invite",
                                            json_pack("{s:s}", "revoke", v->id), CAS_LINK_TIMEOUT};

        answer = NULL;
        v->is_revoked = cas_link_call(cas, &revoke, &answer, &unused) == OK;
        json_decref(answer);
    }
}

/* USAGE if the folder has no owner's key. Call cas_link_close in any case. */
static enum err open_as_owner(const char *dir, struct cas_link *ret, struct explain *why)
{
    char key[PATH_MAX];
    struct owner_files files;

    (void)snprintf(key, sizeof(key), "%s/owner.key", dir);
    if (!owner_files_in(dir, &files) || !owner_key_is_available(key)) {
        explain(why, "an invite is needed, because the owner's key is not here; give --invite the "
                     "one that 'avocado client add' prints");
        return ERR_USAGE;
    }
    return cas_link_open_files(AT_FDCWD, &(struct cas_link_files){files.address, files.ca, key},
                               ret, why);
}

/* Only the owner's key can ask about an invite. One for the client `owner` opens all data, and was
 * made for this command, so it is revoked. */
static struct open_invite settle_invite(const struct login *l, const char *dir)
{
    const char *secret = l->invite->secret;
    struct open_invite v = {0};
    struct cas_link cas = {0};
    uint8_t hash[SHA256_LEN];
    struct explain unused;

    sha256(&(struct bytes){(const uint8_t *)secret, strlen(secret)}, 1, hash);
    (void)hex_encode(hash, INVITE_ID_BYTES, v.id);
    if (open_as_owner(dir, &cas, &unused) == OK) {
        find_invite(&cas, &v);
    }
    cas_link_close(&cas);
    return v;
}

/* Containers log in with the same invite at each start, so that alone is no error. */
static int report_unused_invite(const struct cli *c, const struct login *l, const char *dir)
{
    const struct open_invite v = settle_invite(l, dir);

    if (v.client[0] != '\0' && strcmp(v.client, l->name) != 0) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "%s is already a login of %s, and is not overwritten, so the invite for "
                        "%s %s; log in %swith --out %s/client.yaml, and give that file to commands "
                        "as --cluster or AVOCADO_CLUSTER",
                        l->path, l->name, v.client, v.is_revoked ? "was revoked" : "was not used",
                        v.is_revoked ? "with a new invite and " : "", v.client);
    }
    if (v.is_revoked) {
        cli_error("note: %s is already a login of %s, so the invite was revoked", l->path, l->name);
    } else if (l->client == NULL) {
        cli_error("note: %s is already a login of %s, so the invite was not used ('avocado invite "
                  "revoke %s' ends it); to log in as another client, add --out with a client.yaml "
                  "in another folder",
                  l->path, l->name, v.id);
    }
    report(c, l);
    return CLI_OK;
}

/* ---- the command ---- */

struct invite_source {
    const char *word; /* the invite or its file; may be nullptr */
    bool is_local;    /* The CAS is that of the folder. */
    const char *dir;
};

/* Makes the invite with the owner's key. An existing login needs it only if its key is refused, so
 * an unused one is revoked. */
static enum err log_in_as_owner(struct login *l, const char *dir, struct explain *why)
{
    struct cas_link cas = {0};
    struct invite invite;
    json_t *made = nullptr, *left = nullptr;
    enum err err = open_as_owner(dir, &cas, why);

    if (err == OK) {
        err = invite_make(&cas,
                          json_pack("{s:b,s:s,s:i,s:i}", "clients", true, "client",
                                    l->client == nullptr ? "owner" : l->client, "uses", 1,
                                    "valid_s", OWN_INVITE_S),
                          &made, why);
    }
    err = err == OK ? invite_read(field_text(made, "invite"), &invite, why) : err;
    l->invite = &invite;
    err = err == OK ? login_run(l, why) : err;
    l->invite = nullptr;
    if (made != nullptr && (err != OK || l->was_there)) {
        const struct cas_link_ask revoke = {"POST", "/v1/invite",
                                            json_pack("{s:s}", "revoke", field_text(made, "id")),
                                            CAS_LINK_TIMEOUT};

        (void)cas_link_call(&cas, &revoke, &left, &(struct explain){{0}});
    }
    json_decref(left);
    json_decref(made);
    cas_link_close(&cas);
    return err;
}

static int log_in(const struct cli *c, struct login l, const struct invite_source *from)
{
    struct explain why = {{0}};
    struct invite invite;
    enum err err = OK;

    if (from->word == nullptr && from->is_local &&
        (l.proof == nullptr || access(l.path, F_OK) != 0)) {
        err = log_in_as_owner(&l, from->dir, &why);
    } else {
        if (from->word != NULL || l.proof == NULL) {
            err = invite_read(from->word, &invite, &why);
            l.invite = &invite;
        }
        err = err == OK ? login_run(&l, &why) : err;
    }
    if (l.proof != NULL && l.proof->refusal != NULL) {
        return cli_fail(c, CLI_REFUSED, l.proof->refusal, "%s", why.text);
    }
    if (err != OK) {
        return cli_fail_err(c, err, why.text);
    }
    if (l.was_there && from->word != nullptr) {
        return report_unused_invite(c, &l, from->dir);
    }
    report(c, &l);
    return CLI_OK;
}

static int log_in_trusting(struct cli *c, struct login l, const struct cas_trust *trust,
                           const struct invite_source *from)
{
    int code;

    if (trust->measurement == NULL && trust->policy == NULL && trust->software == NULL) {
        return log_in(c, l, from);
    }
    l.proof = calloc(1, sizeof(*l.proof));
    if (l.proof == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    code = cas_trust_read(c, trust, l.proof);
    code = code == CLI_OK ? log_in(c, l, from) : code;
    cas_proof_end(l.proof);
    free(l.proof);
    return code;
}

int cmd_login(struct cli *c, int argc, char **argv)
{
    struct login l = {0};
    struct cas_trust trust = {0};
    const char *word = NULL, *dir = NULL;
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &dir,
                    "folder of 'init' or 'join', from which the address of the CAS is read, and "
                    "into which client.yaml is written"),
        INVITE_OPTION(
            &word, "the file with the invite of 'avocado client add' or 'avocado invite', or - for "
                   "standard input"),
        OUTPUT_OPTION("out", &l.path,
                      "where to write (default client.yaml); CA, key and certificate go beside it"),
        TEXT_OPTION("client", "NAME", &l.client,
                    "the client's name (default: that of the invite; without one, owner)"),
        TEXT_OPTION("measurement", "HEX", &trust.measurement,
                    "the expected measurement of the CAS (avocado measure avocado-cas)"),
        TEXT_OPTION("policy", "FILE", &trust.policy,
                    "attestation rules that the CAS must meet, instead of --measurement "
                    "(docs/reference/policy.md)"),
        TEXT_OPTION("software", "FILE", &trust.software,
                    "accept software evidence under this root: not protected"),
        FLAG_OPTION("client-only", &l.renews_if_for_servers,
                    "also renew an existing certificate that could be used as a server's"),
        {0},
    };
    char yaml[PATH_MAX] = "client.yaml";
    struct owner_files here;
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"login", specs, 0, 1}, argc, argv, &rest, &code)) {
        return code;
    }
    if (dir != NULL && !owner_files_in(dir, &here)) {
        return cli_no_cluster(c, dir, "give the folder of 'avocado init' or 'join', or use --out");
    }
    if (dir != NULL) {
        (void)snprintf(yaml, sizeof(yaml), "%s/client.yaml", dir);
    } else {
        dir = cli_nearest_dir();
    }
    l.path = l.path != NULL ? l.path : yaml;
    if (rest == argc && !owner_files_in(dir, &here)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "give the HOST:PORT of the CAS; no folder of 'avocado init' or 'join' is "
                        "here to name it");
    }
    l.cas = rest == argc ? here.published : argv[rest];
    replace_act_for_owner_of(l.path); /* After a rotation the application keeps its files. */
    l.timeout_ms = (uint32_t)c->timeout_ms;
    return log_in_trusting(c, l, &trust, &(struct invite_source){word, rest == argc, dir});
}
