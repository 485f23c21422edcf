// SPDX-License-Identifier: Apache-2.0
/*
 * avocado verify checks that an address is the CAS of a cluster that runs the expected code. It
 * asks for evidence over a fresh nonce, which must be bound to the key of the TLS channel (CAS-2).
 * All further answers come from the holder of that key: the cluster's CA and, with --accept, what
 * its policy admits (CAS-14). Files are written only after every check has passed.
 */
#include "admin/accept.h"
#include "admin/role_rules.h"
#include "cli/attest/firmware_check.h"
#include "cli/attest/verify.h"
#include "cli/commands.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/output_file.h"
#include "os/replace.h"
#include "trusted/attest/attest.h"
#include "trusted/attest/attest_quote.h"
#include "trusted/attest/attest_x509.h"
#include "trusted/control/ca_kind.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TIMEOUT_MS = 10000, RETRY_MS = 250 };

/* ---- the options ---- */

static int read_accept(struct verify *v)
{
    struct explain why = {{0}};
    char *selected = NULL;
    enum err err = accept_read("--accept", v->accept, "cas", &v->accepted, &why);

    if (v->accepted.is_cloud_list) {
        err = cloud_list_parse(v->accepted.rules, &v->images, &why);
    } else if (err == OK) {
        err = role_rules_select(v->accepted.rules, "cas", &selected, &v->proof.policy, &why);
    }
    free(selected);
    if (err != OK) {
        return cli_fail(v->cli, CLI_USAGE, "POLICY", "%s", why.text);
    }
    if (v->accept_firmware != NULL && !v->accepted.is_cloud_list) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE",
                        "--accept-firmware needs a list of guest images");
    }
    if (!admission_names_programs(&v->proof.policy, &why)) {
        return cli_fail(v->cli, CLI_USAGE, "POLICY", "--accept %s: %s", v->accept, why.text);
    }
    return cas_trust_read_root(v->cli, v->trust.software, &v->proof);
}

static bool wants_evidence(const struct verify *v)
{
    return v->accept != NULL || v->trust.measurement != NULL || v->trust.policy != NULL;
}

static int read_options(struct verify *v)
{
    struct explain why = {{0}};

    if (firmware_option_check(v->accept_firmware, &why) != OK ||
        https_peer_parse(v->address, &v->session.peer, &why) != OK ||
        (v->ca != NULL && (verify_files_read(v->ca, &v->ca_pem, &why) != OK ||
                           ca_kind_refuse_redis(v->ca_pem, v->ca, &why) != OK))) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE", "%s", why.text);
    }
    if (v->accept != NULL) {
        return read_accept(v);
    }
    return wants_evidence(v) ? cas_trust_read(v->cli, &v->trust, &v->proof) : CLI_OK;
}

/* ---- asking ---- */

static enum err use_own_collateral(struct verify *v, struct explain *why)
{
    struct attest_input *in = &v->proof.in;

    if (attest_files_collateral(v->collateral, &v->collateral_files, &in->collateral, why) != OK) {
        return ERR_IO;
    }
    if (in->collateral.auxblob.n == 0) { /* a VLEK is nowhere else */
        in->collateral.auxblob = v->proof.evidence.collateral.auxblob;
    }
    collateral_find(v->collateral, in, &v->collateral_files.sets);
    in->collateral = v->collateral_files.sets.preferred;
    return OK;
}

/* Software evidence proves nothing under any root, so rules that accept it need not name one. */
static void trust_root_of_evidence(struct attest_input *in)
{
    struct explain ignored; /* The verdict says what is wrong with such evidence. */
    struct attest_chain chain = {0};
    struct attest_quote quote;

    if (attest_quote_parse(attest_hardware_part(in->evidence), &quote, &ignored) == OK &&
        attest_chain_load(quote.cert, &chain, &ignored) == OK && chain.n > 0 &&
        attest_cert_pin(chain.cert[chain.n - 1], in->roots.pin[0]) == OK) {
        in->roots.n = 1;
    }
    attest_chain_free(&chain);
}

/* If only the firmware is refused, the check goes on, to learn of an emergency. */
static enum err judge_evidence(struct verify *v, struct explain *why)
{
    struct cas_proof *p = &v->proof;
    const enum err err = cas_proof_judge(p, why);
    const char *rule = p->refusal;
    struct explain other;

    if (err == OK || p->verdict.tcb_status == ATTEST_TCB_REVOKED ||
        p->verdict.tcb_status == ATTEST_TCB_NOT_SUPPORTED) {
        return err;
    }
    p->in.skipped = ATTEST_SKIP_FIRMWARE;
    if (cas_proof_judge(p, &other) == OK) {
        v->firmware_rule = rule;
        v->firmware_refusal = *why;
    }
    p->in.skipped = 0;
    p->refusal = v->firmware_rule == NULL ? rule : NULL;
    return v->firmware_rule == NULL ? err : OK;
}

/* An owner's emergency does not change what the user accepts, unless the user says so. */
static enum err check_firmware(struct verify *v, struct explain *why)
{
    const char *until = field_text(v->health, "emergency_until");

    if (v->firmware_rule == NULL || (v->allows_emergency && until[0] != '\0')) {
        return OK;
    }
    v->proof.refusal = v->firmware_rule;
    *why = v->firmware_refusal;
    if (until[0] != '\0') {
        explain(why,
                "the owner has declared an emergency until %s, which --allow-emergency accepts; "
                "without it, %s",
                until, v->firmware_refusal.text);
    }
    return ERR_AUTH;
}

static enum err check_evidence(struct verify *v, struct explain *why)
{
    struct cas_proof *p = &v->proof;

    TRY(cas_proof_ask(p, v->address, v->session.timeout_ms, why));
    if (v->collateral != NULL) {
        TRY(use_own_collateral(v, why));
    }
    if (v->accepted.is_cloud_list) {
        TRY(verify_cloud_choose(v, why));
    }
    if (v->accept != NULL && p->in.kind == ATTEST_SOFTWARE) {
        if (!p->policy.section[ATTEST_SOFTWARE].given) {
            p->refusal = attest_rule_name(ATTEST_RULE_NO_POLICY_FOR_KIND);
            explain(why,
                    "the CAS at %s runs in software mode or is emulated, so its host can read the "
                    "data; only a list with lines 'software:HEX  PROGRAM' accepts that",
                    v->address);
            return ERR_AUTH;
        }
        if (v->trust.software == NULL) {
            trust_root_of_evidence(&p->in);
        }
    }
    TRY(judge_evidence(v, why));
    if (p->ca_pem[0] == '\0') {
        explain(why,
                "the CAS at %s has no cluster yet; it waits for its owner or its other members",
                v->address);
        return ERR_UNAVAILABLE;
    }
    v->is_judged = true;
    v->session.key_hash = p->binding.key_hash;
    return OK;
}

static const char *cluster_ca(const struct verify *v)
{
    return v->is_judged ? v->proof.ca_pem : v->ca_pem;
}

/*
 * Evidence does not tell one owner's cluster from another's, but the CA does. A host can give a
 * genuine CAS a state that names any CA, so the CAS must also show a certificate of the pinned one.
 */
static enum err check_cluster(struct verify *v, struct explain *why)
{
    const char *given = v->ca_pem != NULL ? v->ca_pem : v->proof.ca_pem;
    char found[INVITE_PIN_LEN + 1];

    TRY(cas_session_get(&v->session, "/v1/issuer", given, &v->issuer, why));
    v->pinned_ca = field_text(v->issuer, "ca");
    if (v->fingerprint != NULL &&
        strcmp(verify_fingerprint(v->pinned_ca, found), v->fingerprint) != 0) {
        v->pinned_ca = invite_find_former(v->fingerprint, v->issuer);
        if (v->pinned_ca == NULL) {
            v->proof.refusal = "OTHER_CLUSTER";
            explain(why,
                    "the cluster at %s has the fingerprint %s: it is another one, or its CA was "
                    "replaced by hand; check the address, and ask the owner for the fingerprint",
                    v->address, found);
            return ERR_AUTH;
        }
    }
    return cas_session_get(&v->session, "/v1/health", v->pinned_ca, &v->health, why);
}

static enum err check_admission(struct verify *v, struct explain *why)
{
    const struct admission_limits limits = {
        .rules = v->accepted.rules,
        .cloud = v->cloud,
        .allows_emergency = v->allows_emergency,
        .software_roots = v->trust.software == NULL ? NULL : &v->proof.software_roots};

    TRY(cas_session_get(&v->session, "/v1/admission", v->pinned_ca, &v->admission, why));
    TRY(admission_compare(v->admission, &limits, &v->admitted, why));
    return v->cloud == NULL ? OK : verify_cloud_firmware(v, why);
}

static void end_attempt(struct verify *v)
{
    attest_files_free(&v->collateral_files);
    cas_proof_end(&v->proof);
    admission_result_end(&v->admitted);
    json_decref(v->issuer);
    json_decref(v->health);
    json_decref(v->admission);
    json_decref(v->cloud_firmware);
    v->collateral_files = (struct attest_files){0};
    v->issuer = v->health = v->admission = v->cloud_firmware = NULL;
    v->proof.refusal = NULL;
    v->session.key_hash = NULL;
    v->is_judged = false;
    v->firmware_rule = NULL;
}

static enum err attempt(struct verify *v, struct explain *why)
{
    enum err err = wants_evidence(v) ? check_evidence(v, why) : OK;

    if (err == OK) {
        err = check_cluster(v, why);
    }
    TRY(check_firmware(v, why));
    TRY(err);
    return v->accept == NULL ? OK : check_admission(v, why);
}

/* A cluster that is starting may not answer yet, or still be fetching its vendor's collateral. */
static bool may_pass_later(const struct verify *v, enum err err)
{
    const char *refusal = v->proof.refusal == NULL ? "" : v->proof.refusal;

    return err == ERR_UNAVAILABLE ||
           strcmp(refusal, attest_rule_name(ATTEST_RULE_INCOMPLETE)) == 0 ||
           strcmp(refusal, attest_rule_name(ATTEST_RULE_NO_VCEK)) == 0;
}

/* Only --accept retries. Scripts that use the other options expect a failure at once. */
static enum err check(struct verify *v, struct explain *why)
{
    const uint64_t deadline_ms = clock_now_ms() + v->timeout_ms;
    enum err err;

    v->session.timeout_ms = v->timeout_ms;
    if (v->accept != NULL && v->timeout_ms > TIMEOUT_MS) {
        v->session.timeout_ms = TIMEOUT_MS;
    }
    for (;;) {
        err = attempt(v, why);
        if (v->accept == NULL || !may_pass_later(v, err) ||
            clock_now_ms() + RETRY_MS >= deadline_ms) {
            return err;
        }
        end_attempt(v);
        (void)usleep(RETRY_MS * 1000);
    }
}

/* ---- the command ---- */

static int write_client_files(struct verify *v, struct verify_written *ret)
{
    struct explain why = {{0}};
    enum err err;

    v->session.peer.ca_pem = v->files.ca_pem = cluster_ca(v);
    v->files.cas = v->address;
    v->files.peer = &v->session.peer;
    v->files.timeout_ms = v->timeout_ms;
    err = verify_files_write(&v->files, ret, &why);
    if (err == OK) {
        return CLI_OK;
    }
    if (err == ERR_POLICY || err == ERR_AUTH) {
        return cli_fail(v->cli, CLI_REFUSED, err_name(err), "%s", why.text);
    }
    return cli_fail(v->cli, err == ERR_UNAVAILABLE ? CLI_UNAVAILABLE : CLI_USAGE, err_name(err),
                    "%s", why.text);
}

static int write_redis_ca(const struct verify *v)
{
    const char *pem = field_text(v->issuer, "redis_ca");

    if (pem[0] == '\0') {
        return cli_fail(v->cli, CLI_UNAVAILABLE, "UNAVAILABLE",
                        "the CAS has not made the CA for Redis clients yet; try again");
    }
    if (!replace_file(AT_FDCWD, v->ca_out, 0644, pem, strlen(pem))) {
        return cli_fail(v->cli, CLI_USAGE, "IO",
                        "--ca-out %s: %s; name a file in a folder that you may write", v->ca_out,
                        strerror(errno));
    }
    return CLI_OK;
}

static int fail_check(const struct verify *v, enum err err, const struct explain *why)
{
    if (err == ERR_AUTH) {
        return cli_fail(v->cli, CLI_REFUSED, v->proof.refusal != NULL ? v->proof.refusal : "FORGED",
                        "%s", why->text);
    }
    return cli_fail(v->cli, err == ERR_USAGE || err == ERR_IO ? CLI_USAGE : CLI_UNAVAILABLE,
                    err_name(err), "%s", why->text);
}

static int run(struct verify *v)
{
    struct verify_written written = {0};
    struct explain why = {{0}};
    enum err err = check(v, &why);
    int code = CLI_OK;

    if (err != OK) {
        return fail_check(v, err, &why);
    }
    if (verify_admits_more(v)) {
        return verify_report_excess(v);
    }
    if (v->files.out != NULL) {
        code = write_client_files(v, &written);
    }
    if (code == CLI_OK && v->ca_out != NULL) {
        code = write_redis_ca(v);
    }
    if (code == CLI_OK) {
        verify_report(v, &written);
    }
    return code;
}

static bool is_input(const struct verify *v, const char *path)
{
    const char *const inputs[] = {
        v->accept, v->ca, v->trust.policy, v->trust.software, v->files.owner_key, v->files.request};
    struct stat out, in;

    for (size_t i = 0; i < countof(inputs); i++) {
        if (inputs[i] != NULL && stat(path, &out) == 0 && stat(inputs[i], &in) == 0 &&
            out.st_dev == in.st_dev && out.st_ino == in.st_ino) {
            return true;
        }
    }
    return false;
}

/* client.yaml replaces what is there: that must not be a file which this command reads, or writes
 * beside it. */
static int check_out(const struct verify *v)
{
    const struct verify_wishes *f = &v->files;
    static const char *const beside[] = {"ca.crt", "client.crt", "client.key", "client.csr"};
    const char *slash = strrchr(f->out, '/'), *name = slash == NULL ? f->out : slash + 1;
    bool is_bad = is_input(v, f->out);

    for (size_t i = 0; i < countof(beside); i++) {
        is_bad = is_bad || strcmp(name, beside[i]) == 0;
    }
    if (!is_bad && output_file_holds_key(f->out)) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE", "--out %s: " OUTPUT_FILE_REFUSAL, f->out);
    }
    return !is_bad ? CLI_OK
                   : cli_fail(v->cli, CLI_USAGE, "USAGE",
                              "--out %s: this is where client.yaml goes, and it would overwrite "
                              "another file that is needed; name it client.yaml",
                              f->out);
}

static int check_line(struct verify *v)
{
    const struct verify_wishes *f = &v->files;

    if (!wants_evidence(v) && v->ca == NULL) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE",
                        "give --accept, --measurement, --policy or --ca to say whom to trust; "
                        "see avocado verify --help");
    }
    if (v->accept != NULL && (v->trust.measurement != NULL || v->trust.policy != NULL)) {
        return cli_fail(
            v->cli, CLI_USAGE, "USAGE",
            "--accept also names the CAS's program; leave out --measurement and --policy");
    }
    if (v->accept_firmware != NULL && v->accept == NULL) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE", "--accept-firmware needs --accept");
    }
    if (firmware_option_has_versions(v->accept_firmware)) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE",
                        "only the owner's commands take versions in --accept-firmware; here "
                        "--allow-emergency accepts old firmware");
    }
    if (v->allows_emergency && v->accept == NULL) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE", "--allow-emergency needs --accept");
    }
    if (v->fingerprint != NULL && (strlen(v->fingerprint) != INVITE_PIN_LEN ||
                                   hex_span(v->fingerprint, HEX_LOWER) != INVITE_PIN_LEN)) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE",
                        "--fingerprint takes the %d lower-case hex digits that the cluster's owner "
                        "gave you",
                        INVITE_PIN_LEN);
    }
    if (v->ca_out != NULL && is_input(v, v->ca_out)) {
        return cli_fail(
            v->cli, CLI_USAGE, "USAGE",
            "--ca-out %s would overwrite a file that this command reads; choose another "
            "name",
            v->ca_out);
    }
    if ((f->owner_key != NULL || f->request != NULL) && f->out == NULL) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE", "--owner-key and --request need --out");
    }
    if (f->request != NULL && f->owner_key == NULL) {
        return cli_fail(v->cli, CLI_USAGE, "USAGE", "--request needs --owner-key");
    }
    return f->out == NULL ? CLI_OK : check_out(v);
}

int cmd_verify(struct cli *c, int argc, char **argv)
{
    struct verify *v = calloc(1, sizeof(*v));
    int rest, code;

    if (v == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    v->cli = c;
    v->files.client = "client";
    const struct option_spec specs[] = {
        TEXT_OPTION(
            "accept", "FILE", &v->accept,
            "a release's list of measurements, or a file of attestation rules; the cluster must "
            "admit nothing else"),
        ACCEPT_FIRMWARE_OPTION(&v->accept_firmware),
        TEXT_OPTION("fingerprint", "HEX", &v->fingerprint,
                    "the cluster's fingerprint, from its owner"),
        FLAG_OPTION("allow-emergency", &v->allows_emergency,
                    "accept outdated firmware while the owner has declared an emergency"),
        OUTPUT_OPTION("ca-out", &v->ca_out, "write the CA file for Redis clients there"),
        TEXT_OPTION("measurement", "HEX", &v->trust.measurement,
                    "check only that the CAS has this measurement (see 'avocado measure')"),
        TEXT_OPTION("policy", "FILE", &v->trust.policy,
                    "check only that the CAS meets these attestation rules "
                    "(docs/reference/policy.md)"),
        TEXT_OPTION("software", "FILE", &v->trust.software,
                    "accept software evidence under this root: not protected"),
        TEXT_OPTION("ca", "FILE", &v->ca,
                    "trust this CA certificate, which you already have, instead of checking "
                    "evidence"),
        TEXT_OPTION("collateral", "DIR", &v->collateral,
                    "folder with the vendor's certificates, if the CAS sends none"),
        TEXT_OPTION("out", "FILE", &v->files.out,
                    "write a client.yaml there, and CA, key and certificate beside it"),
        TEXT_OPTION("client", "NAME", &v->files.client, "the client's name (default client)"),
        TEXT_OPTION("owner-key", "FILE", &v->files.owner_key,
                    "the owner's key, to get the certificate immediately; without it, a request "
                    "is written for the owner to sign"),
        TEXT_OPTION("request", "FILE", &v->files.request,
                    "certify this request instead of a new key"),
        {0},
    };

    if (cli_parse(c, &(struct cli_line){"verify", specs, 1, 1}, argc, argv, &rest, &code)) {
        v->address = argv[rest];
        v->timeout_ms = c->timeout_ms == 0 ? TIMEOUT_MS : (uint32_t)c->timeout_ms;
        code = check_line(v);
        if (code == CLI_OK) {
            code = read_options(v);
        }
        if (code == CLI_OK) {
            code = run(v);
        }
    }
    end_attempt(v);
    free(v->accepted.rules);
    cloud_list_free(&v->images);
    free(v->ca_pem);
    free(v);
    return code;
}
