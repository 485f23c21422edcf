// SPDX-License-Identifier: Apache-2.0
#include "admin/verify_files.h"

#include "admin/cas_link.h"
#include "admin/cli.h"
#include "admin/owner_key.h"
#include "client/login/client_yaml.h"
#include "client/profile.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_pem.h"

#include <openssl/pem.h>

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PEM_MAX = 1 << 16 };

enum err verify_files_read(const char *path, char **ret, struct explain *why)
{
    size_t n = 0;

    if (slurp_at(AT_FDCWD, path, PEM_MAX, (uint8_t **)ret, &n) != SLURP_OK) {
        explain(why, "%s: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

static bool may_order(const struct verify_wishes *w)
{
    return w->owner_key != nullptr || w->pass != nullptr;
}

/* Beside client.yaml. */
static void place(const struct verify_wishes *w, const char *name, char to[static 4096])
{
    const char *slash = strrchr(w->out, '/');

    (void)snprintf(to, 4096, "%.*s%s", slash == NULL ? 0 : (int)(slash - w->out + 1), w->out, name);
}

static enum err write_text(const char *path, mode_t mode, const char *text, struct explain *why)
{
    /* A key that is there must not be lost for a mistake. */
    if (!replace_file(AT_FDCWD, path, mode | (mode == 0600 ? REPLACE_NEVER : 0U), text,
                      strlen(text))) {
        if (errno == EEXIST) {
            explain(
                why,
                "%s is there already, and a key is never overwritten: 'avocado renew' gets that "
                "client its next certificate; for another client name another folder with --out",
                path);
            return ERR_USAGE;
        }
        explain(why, "%s cannot be written: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

/* ---- the client's key ---- */

/* PKCS #10, so that every tool can show what it asks for. */
static char *make_request(EVP_PKEY *key, const char *client)
{
    X509_REQ *r = X509_REQ_new();
    BIO *bio = BIO_new(BIO_s_mem());
    X509_NAME *name = r == NULL ? NULL : X509_REQ_get_subject_name(r);
    bool good = name != NULL && bio != NULL &&
                X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8, (const unsigned char *)client,
                                           -1, -1, 0) == 1 &&
                X509_REQ_set_pubkey(r, key) == 1 && X509_REQ_sign(r, key, EVP_sha256()) > 0 &&
                PEM_write_bio_X509_REQ(bio, r) == 1;
    char *text = good ? pki_take_text(bio) : NULL;

    if (!good) {
        BIO_free(bio);
    }
    X509_REQ_free(r);
    return text;
}

static enum err new_key(const struct verify_wishes *w, struct verify_written *to, EVP_PKEY **ret,
                        struct explain *why)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    char *text = key == NULL ? NULL : pki_key_text(key), *request = NULL;
    enum err err = ERR_IO;

    if (text == NULL) {
        explain(why, "no key can be made");
    } else {
        place(w, "client.key", to->key);
        err = write_text(to->key, 0600, text, why);
        OPENSSL_clear_free(text, strlen(text));
    }
    if (err == OK && !may_order(w)) {
        request = make_request(key, w->client);
        place(w, "client.csr", to->request);
        err = request == NULL ? ERR_IO : write_text(to->request, 0644, request, why);
    }
    free(request);
    if (err != OK) {
        EVP_PKEY_free(key);
        return err;
    }
    *ret = key;
    return OK;
}

/* The key in a request whose owner signed it. */
static enum err requested_key(const char *path, EVP_PKEY **ret, struct explain *why)
{
    BIO *bio = BIO_new_file(path, "r");
    X509_REQ *r = bio == NULL ? NULL : PEM_read_bio_X509_REQ(bio, NULL, pem_no_passphrase, NULL);
    EVP_PKEY *key = r == NULL ? NULL : X509_REQ_get_pubkey(r);

    if (key == NULL || X509_REQ_verify(r, key) != 1) {
        explain(why, "%s is no certificate request, or was not signed by its own key", path);
        EVP_PKEY_free(key);
        key = NULL;
    }
    X509_REQ_free(r);
    BIO_free(bio);
    *ret = key;
    return key == NULL ? ERR_USAGE : OK;
}

/* ---- the certificate ---- */

static enum err order(const struct verify_wishes *w, const struct cas_link *link, EVP_PKEY *client,
                      json_t **ret, struct explain *why)
{
    unsigned char *der = NULL;
    int n = i2d_PUBKEY(client, &der);
    char *text = n <= 0 ? NULL : evidence_base64((struct bytes){der, (size_t)n});
    const struct cas_link_ask ask = {"POST", "/v1/client",
                                     text == NULL
                                         ? NULL
                                         : json_pack("{s:s,s:s,s:b,s:s*}", "name", w->client, "key",
                                                     text, "client_only", true, "pass", w->pass),
                                     w->timeout_ms};

    OPENSSL_free(der);
    free(text);
    return cas_link_call(link, &ask, ret, why);
}

static enum err write_answer(const struct verify_wishes *w, const json_t *answer,
                             struct verify_written *to, struct explain *why)
{
    const char *cert = json_string_value(json_object_get(answer, "certificate"));
    const char *text = json_string_value(json_object_get(answer, "cluster"));
    const char *signature = json_string_value(json_object_get(answer, "signature"));
    struct cluster c = {0};
    struct bytes sig = {0};
    uint8_t *bytes = NULL;
    char *yaml = NULL;
    enum err err = ERR_MALFORMED;

    if (cert == NULL || text == NULL || signature == NULL) {
        explain(why, "the CAS gives no certificate");
        return err;
    }
    bytes = evidence_unbase64(signature, strlen(signature), &sig.n);
    sig.p = bytes;
    err = cluster_check((struct bytes){(const uint8_t *)text, strlen(text)}, sig,
                        (struct bytes){(const uint8_t *)w->ca_pem, strlen(w->ca_pem)}, &c, why);
    if (err == OK) {
        place(w, "client.crt", to->cert);
        err = write_text(to->cert, 0644, cert, why);
        err = err == OK && w->cas != NULL ? profile_keep_cas(to->cert, w->cas, why) : err;
    }
    if (err == OK) {
        yaml = client_yaml_format(&c, "ca.crt", w->cas);
        (void)snprintf(to->yaml, sizeof(to->yaml), "%s", w->out);
        err = yaml == NULL ? ERR_IO : write_text(w->out, 0644, yaml, why);
    }
    free(yaml);
    free(bytes);
    return err;
}

static enum err write_files(const struct verify_wishes *w, const struct cas_link *link,
                            struct verify_written *ret, struct explain *why)
{
    EVP_PKEY *key = NULL;
    json_t *answer = NULL;
    enum err err;

    place(w, "ca.crt", ret->ca);
    TRY(write_text(ret->ca, 0644, w->ca_pem, why));
    err = w->request != NULL ? requested_key(w->request, &key, why) : new_key(w, ret, &key, why);
    if (err == OK && may_order(w)) {
        err = order(w, link, key, &answer, why);
        if (err == OK) {
            err = write_answer(w, answer, ret, why);
            https_members_write(json_string_value(json_object_get(answer, "cas_addresses")),
                                AT_FDCWD, ret->ca);
            json_decref(answer);
        }
        if (err != OK && ret->key[0] != '\0') {
            (void)unlink(ret->key); /* ours, and of no use: it would only stop the next attempt */
        }
    }
    EVP_PKEY_free(key);
    return err;
}

/* The owner's key comes first, so that a wrong passphrase leaves no files behind. */
enum err verify_files_write(const struct verify_wishes *w, struct verify_written *ret,
                            struct explain *why)
{
    struct cas_link link = {0};
    enum err err = OK;

    if (may_order(w)) {
        link.at = *w->peer;
    }
    if (w->owner_key != NULL) {
        TRY(owner_key_load(AT_FDCWD, w->owner_key, &link.key, why));
        err = https_show_key(link.key, &link.cert, why);
    }
    if (err == OK) {
        err = write_files(w, &link, ret, why);
    }
    cas_link_close(&link);
    return err;
}

void verify_files_print(const struct verify_written *w)
{
    const char *const paths[] = {w->ca, w->key, w->request, w->cert, w->yaml};

    for (size_t i = 0; i < countof(paths); i++) {
        if (paths[i][0] != '\0') {
            (void)printf("  %s\n", paths[i]);
        }
    }
    if (w->request[0] != '\0') {
        (void)printf("Give %s to the owner, who runs 'avocado verify ... --owner-key KEY --request "
                     "FILE --client NAME --out client.yaml'\nand gives back client.crt and "
                     "client.yaml; they belong beside the key.\n",
                     w->request);
    }
}

void verify_files_json(const struct verify_written *w, json_t *to)
{
    const struct {
        const char *name, *path;
    } all[] = {{"ca_file", w->ca},
               {"key_file", w->key},
               {"request_file", w->request},
               {"cert_file", w->cert},
               {"client_yaml", w->yaml}};

    for (size_t i = 0; i < countof(all); i++) {
        if (all[i].path[0] != '\0') {
            cli_json_bytes(to, all[i].name, all[i].path, strlen(all[i].path));
        }
    }
}

const char *verify_fingerprint(const char *ca_pem, char to[static INVITE_PIN_LEN + 1])
{
    static const char end_mark[] = "-----END CERTIFICATE-----\n";
    const char *end = strstr(ca_pem, end_mark);
    const size_t n = end == NULL ? strlen(ca_pem) : (size_t)(end - ca_pem) + strlen(end_mark);
    char first[4096];

    (void)snprintf(first, sizeof(first), "%.*s", (int)n, ca_pem);
    return invite_pin_of(first, to);
}
