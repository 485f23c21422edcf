// SPDX-License-Identifier: Apache-2.0
#include "client/login/login.h"

#include "client/avocado.h"
#include "client/discovery/cas_ask.h"
#include "client/identity/renew.h"
#include "client/login/client_yaml.h"
#include "client/status.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "trusted/config/file.h"
#include "trusted/crypto/entropy.h"
#include "trusted/https/cas_call.h"
#include "trusted/pki/pki_cert.h"

#include <openssl/err.h>

#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { ANSWER_MS = 10000, PEM_MAX = 64 << 10 };

static const char *beside(const struct login *l, const char *name, char to[static PROFILE_PATH_MAX])
{
    const char *slash = strrchr(l->path, '/');

    (void)snprintf(to, PROFILE_PATH_MAX, "%.*s%s", slash == NULL ? 0 : (int)(slash - l->path + 1),
                   l->path, name);
    return to;
}

static enum err write_beside(const struct login *l, const char *name, mode_t mode, const char *text,
                             struct explain *why)
{
    char path[PROFILE_PATH_MAX];

    return renew_replace(beside(l, name, path), mode, text, why);
}

/* ---- a login that is there ---- */

/* Its certificate may have ended. */
static enum err read_identity(struct login *l, const struct profile *p, const char *ca,
                              struct identity **ret, struct explain *why)
{
    const uint64_t until_s = renew_dates_of(p).until_s, now_s = (uint64_t)time(NULL);
    char *cert = NULL, *key = NULL;
    size_t cert_n = 0, key_n = 0;
    enum err err = file_read(p->cert_file, FILE_PUBLIC, PEM_MAX, &cert, &cert_n, why);

    err = err == OK ? file_read(p->key_file, FILE_SECRET, PEM_MAX, &key, &key_n, why) : err;
    if (err == OK) {
        err = identity_from_pem(ca, cert, key, until_s > now_s ? now_s : until_s - 1, ret, why);
    }
    if (err == OK) {
        memcpy(l->name, identity_self(*ret)->client, sizeof(l->name));
    }
    if (err == OK && l->client != NULL && strcmp(l->client, l->name) != 0) {
        explain(why, "it is of client %s", l->name);
        err = ERR_USAGE;
    }
    file_free(cert, cert_n);
    file_free(key, key_n);
    return err;
}

/* POLICY: the CAS says that this certificate has ended or is revoked. */
static enum err ask_standing(const struct login *l, const char *ca, const struct identity *id,
                             struct explain *why)
{
    const struct cas_ask ask = {.method = "GET",
                                .path = "/v1/config",
                                .cert = identity_certificate(id),
                                .key = SSL_CTX_get0_privatekey(identity_ssl_ctx(id)),
                                .timeout_ms = l->timeout_ms,
                                .refused = ""};
    struct https_peer cas;
    json_t *answer = NULL;
    enum err err;

    TRY(https_peer_parse(l->cas, &cas, why));
    cas.ca_pem = ca;
    err = cas_call(&cas, &ask, &answer, why);
    json_decref(answer);
    return err;
}

/* CAS-45: a login from before a rotation of the CA first gets a certificate of the present one.
 * Only the CAS of its own cluster passes under the CA in its files. */
static enum err read_current(struct login *l, struct profile *p, const char *ca,
                             struct identity **ret, struct explain *why)
{
    struct renew_order order = {.timeout_ms = l->timeout_ms, .only_if_ca_changed = true};
    enum err err = read_identity(l, p, ca, ret, why);
    struct explain unused;

    if (err != ERR_AUTH) {
        return err;
    }
    (void)snprintf(p->cas, sizeof(p->cas), "%s", l->cas);
    err = renew_files(p, &order, &unused);
    if (err == ERR_POLICY && l->invite != NULL) {
        order.invite = l->invite->secret;
        err = renew_files(p, &order, &unused);
    }
    return err == OK ? read_identity(l, p, ca, ret, why) : ERR_AUTH;
}

/* Logging in again, as at each start of a container, uses the invite only to replace a key that the
 * CAS refuses. After evidence, the client trusts exactly the CAs that were attested. */
static enum err resume(struct login *l, const char *ca, struct explain *why)
{
    struct renew_order order = {.timeout_ms = l->timeout_ms};
    struct identity *id = NULL;
    struct explain flaw;
    struct profile p;
    bool is_refused;

    if (profile_load(l->path, &p, &flaw) != OK || read_current(l, &p, ca, &id, &flaw) != OK) {
        explain(why,
                "%s is there already and is not overwritten, but is no such login (%.200s); "
                "name a client.yaml in another folder",
                l->path, flaw.text);
        identity_free(id);
        return ERR_USAGE;
    }
    is_refused = identity_until(id) < (uint64_t)time(NULL);
    explain(why, "the certificate of %s has ended; log in with an invite", l->path);
    is_refused = is_refused || ask_standing(l, ca, id, why) == ERR_POLICY;
    identity_free(id);
    if (l->proof != NULL && !file_holds(p.ca_file, ca)) {
        TRY(renew_replace(p.ca_file, 0644, ca, why));
    }
    if (is_refused && l->invite == NULL) {
        return ERR_POLICY;
    }
    l->was_there = !is_refused;
    if (is_refused) {
        order.invite = l->invite->secret;
    } else if (!l->renews_if_for_servers || renew_is_client_only(&p)) {
        return OK;
    }
    (void)snprintf(p.cas, sizeof(p.cas), "%s", l->cas);
    return renew_files(&p, &order, why);
}

/* ---- a new login ---- */

/* The files have fixed names beside client.yaml, and none that is there is overwritten. */
static enum err check_folder(const struct login *l, const char *ca, struct explain *why)
{
    static const char *const names[] = {"client.key", "client.crt", "ca.crt"};
    char path[PROFILE_PATH_MAX];

    for (size_t i = 0; i < countof(names); i++) {
        if (strcmp(beside(l, names[i], path), l->path) == 0 ||
            (access(path, F_OK) == 0 && !file_holds(path, ca))) {
            explain(
                why,
                "%s is there already and is not overwritten; name a client.yaml in another folder",
                path);
            return ERR_USAGE;
        }
    }
    return OK;
}

static enum err order(const struct login *l, const char *ca, EVP_PKEY *key, json_t **ret,
                      struct explain *why)
{
    struct cas_ask ask = {
        .method = "POST", .path = "/v1/client", .timeout_ms = l->timeout_ms, .refused = ""};
    struct https_peer cas;
    unsigned char *der = NULL;
    char *spki;
    int n;

    TRY(https_peer_parse(l->cas, &cas, why));
    cas.ca_pem = ca;
    n = i2d_PUBKEY(key, &der);
    spki = n <= 0 ? NULL : evidence_base64((struct bytes){der, (size_t)n});
    ask.body = json_pack("{s:s,s:s,s:s,s:b,s:b}", "name", l->name, "key", spki, "invite",
                         l->invite->secret, "any_name", l->client == NULL, "client_only", true);
    OPENSSL_free(der);
    free(spki);
    return cas_call(&cas, &ask, ret, why);
}

/* client.yaml comes last, so that a login is whole wherever it is found. */
static enum err write_answer(const struct login *l, const char *ca, const char *key, json_t *answer,
                             struct explain *why)
{
    const char *cert, *text, *signature;
    struct cluster c = {0};
    size_t n = 0;
    uint8_t *bytes;
    char *yaml, path[PROFILE_PATH_MAX];
    enum err err;

    if (json_unpack(answer, "{s:s,s:s,s:s}", "certificate", &cert, "cluster", &text, "signature",
                    &signature) != 0) {
        explain(why, "the CAS gives no certificate");
        return ERR_MALFORMED;
    }
    bytes = evidence_unbase64(signature, strlen(signature), &n);
    err =
        cluster_check((struct bytes){(const uint8_t *)text, strlen(text)}, (struct bytes){bytes, n},
                      (struct bytes){(const uint8_t *)ca, strlen(ca)}, &c, why);
    free(bytes);
    TRY(err);
    yaml = client_yaml_format(&c, "ca.crt", l->cas);
    if (yaml == NULL) {
        explain(why, "out of memory");
        return ERR_FULL;
    }
    https_members_write(json_string_value(json_object_get(answer, "cas_addresses")), AT_FDCWD,
                        beside(l, "ca.crt", path));
    err = write_beside(l, "client.key", 0600, key, why);
    if (err == OK && strstr(field_text(answer, "ca"), ca) != NULL) { /* with a second CA, CAS-41 */
        err = write_beside(l, "ca.crt", 0644, field_text(answer, "ca"), why);
    }
    if (err == OK && json_is_string(json_object_get(answer, "redis_ca"))) {
        err = write_beside(l, REDIS_CA_FILE, 0644, field_text(answer, "redis_ca"), why);
    }
    err = err == OK ? write_beside(l, "client.crt", 0644, cert, why) : err;
    err = err == OK ? profile_keep_cas(beside(l, "client.crt", path), l->cas, why) : err;
    err = err == OK ? renew_replace(l->path, 0644, yaml, why) : err;
    if (err != OK) { /* they are ours, and would only stop the next attempt */
        (void)unlink(beside(l, "client.key", path));
        (void)unlink(beside(l, "client.crt", path));
        (void)unlink(beside(l, "client.crt.cas", path));
    }
    free(yaml);
    return err;
}

static enum err enroll(struct login *l, const char *ca, struct explain *why)
{
    json_t *answer = NULL;
    EVP_PKEY *key;
    uint32_t number;
    char *key_pem;
    enum err err;

    TRY(check_folder(l, ca, why));
    TRY(write_beside(l, "ca.crt", 0644, ca, why)); /* a folder that is read-only costs no invite */
    if (l->client != NULL) {
        (void)snprintf(l->name, sizeof(l->name), "%s", l->client);
    } else {
        entropy_fill(&number, sizeof(number));
        (void)snprintf(l->name, sizeof(l->name), "client-%08x", number);
    }
    key = EVP_EC_gen("P-256");
    key_pem = key == NULL ? NULL : pki_key_text(key);
    if (key_pem == NULL) {
        EVP_PKEY_free(key);
        return pki_refuse(why, "no key can be made");
    }
    err = order(l, ca, key, &answer, why);
    err = err == OK ? write_answer(l, ca, key_pem, answer, why) : err;
    if (json_is_string(json_object_get(answer, "name"))) { /* that of the invite */
        (void)snprintf(l->name, sizeof(l->name), "%s", field_text(answer, "name"));
    }
    OPENSSL_clear_free(key_pem, strlen(key_pem));
    EVP_PKEY_free(key);
    json_decref(answer);
    return err;
}

/* Workers of one application may log in at the same moment: the first enrolls, the others find its
 * files. */
static enum err enroll_once(struct login *l, const char *ca, struct explain *why)
{
    char path[PROFILE_PATH_MAX];
    enum err err;
    int folder;

    /* If it cannot be made, the first write says so. */
    (void)mkdir_flushed(AT_FDCWD, beside(l, "", path), 0700);
    folder = open(beside(l, ".", path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder >= 0) {
        (void)flock(folder, LOCK_EX);
    }
    err = access(l->path, F_OK) == 0 ? resume(l, ca, why) : enroll(l, ca, why);
    if (folder >= 0) {
        (void)flock(folder, LOCK_UN); /* a child that was forked meanwhile would keep it */
        (void)close(folder);
    }
    return err;
}

enum err login_run(struct login *l, struct explain *why)
{
    char *ca = NULL;
    enum err err = ERR_AUTH;

    if (strlen(l->path) >= PROFILE_PATH_MAX - sizeof("client.key")) {
        explain(why, "the path is too long");
        return ERR_USAGE;
    }
    if (l->client != NULL && !identity_is_name(l->client)) {
        explain(why, "'%.80s' is no name of a client: " IDENTITY_NAME_RULE, l->client);
        return ERR_USAGE;
    }
    l->timeout_ms = l->timeout_ms == 0 ? ANSWER_MS : l->timeout_ms;
    if (l->proof != NULL) {
        TRY(cas_proof_ask(l->proof, l->cas, l->timeout_ms, why));
        TRY(cas_proof_judge(l->proof, why));
        if (access(l->path, F_OK) == 0) {
            return resume(l, l->proof->ca_pem, why);
        }
    }
    if (l->invite == NULL) {
        explain(why, "an invite is needed, unless a policy is given and %s is there", l->path);
        return ERR_USAGE;
    }
    /* Evidence tells which program answers, and the invite whose cluster it serves. */
    TRY(invite_fetch_ca(l->invite, l->cas, l->timeout_ms, &ca, why));
    if (l->proof != NULL && strstr(l->proof->ca_pem, ca) == NULL) {
        explain(why, "forged CAS: the evidence from %s is of another cluster than the invite",
                l->cas);
    } else {
        err = enroll_once(l, ca, why);
    }
    free(ca);
    return err;
}

/* ---- avo_login ---- */

static enum err read_trust(const struct avo_login_options *o, struct cas_proof *to,
                           struct explain *why)
{
    const char *root = o->software_root;
    struct explain flaw;

    if (attest_policy_parse(o->policy, strlen(o->policy), &to->policy, &flaw) != OK) {
        explain(why, "policy: %s", flaw.text);
        return ERR_USAGE;
    }
    if (root != NULL && attest_roots_add(&to->software_roots, (struct bytes){(const uint8_t *)root,
                                                                             strlen(root)}) != OK) {
        explain(why, "software_root is not the text of one certificate in PEM");
        return ERR_USAGE;
    }
    return OK;
}

static enum err log_in(const char *path, const struct avo_login_options *o, struct explain *why)
{
    static const struct avo_login_options zero;
    struct invite invite;
    struct login l;
    enum err err;

    if (path == NULL || path[0] == '\0' || o == NULL || o->cas == NULL ||
        (o->software_root != NULL && o->policy == NULL) || o->client_only > 1 ||
        memcmp(o->reserved + 1, zero.reserved, sizeof(zero.reserved) - sizeof(o->client_only)) !=
            0) {
        explain(why, "avo_login needs a path, the address of the CAS, a policy with any "
                     "software_root, 0 or 1 in client_only, and zeros in reserved");
        return ERR_USAGE;
    }
    if (o->invite != NULL && !invite_parse(o->invite, &invite)) {
        explain(why, "invite is not the whole line \"avocado1-...\" that 'avocado invite' printed");
        return ERR_USAGE;
    }
    l = (struct login){.path = path,
                       .cas = o->cas,
                       .client = o->client,
                       .invite = o->invite == NULL ? NULL : &invite,
                       .timeout_ms = o->timeout_ms,
                       .renews_if_for_servers = o->client_only == 1};
    if (o->policy == NULL) {
        return login_run(&l, why);
    }
    l.proof = calloc(1, sizeof(*l.proof));
    if (l.proof == NULL) {
        explain(why, "out of memory");
        return ERR_FULL;
    }
    err = read_trust(o, l.proof, why);
    err = err == OK ? login_run(&l, why) : err;
    cas_proof_end(l.proof);
    free(l.proof);
    return err;
}

enum avo_status avo_login(const char *path, const struct avo_login_options *options, char *why,
                          size_t why_size)
{
    struct explain text = {{0}};
    sigset_t before;
    enum err err;

    client_hold_sigpipe(&before);
    err = log_in(path, options, &text);
    client_release_sigpipe(&before);
    ERR_clear_error();
    if (why != NULL && why_size > 0) {
        (void)snprintf(why, why_size, "%s", err == OK ? "" : text.text);
    }
    return status_of(err);
}
