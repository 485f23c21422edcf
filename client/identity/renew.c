// SPDX-License-Identifier: Apache-2.0
#include "client/identity/renew.h"

#include "client/discovery/cas_ask.h"
#include "os/replace.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_link.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { SPKI_MAX = 192, BESIDE_MAX = PROFILE_PATH_MAX + 16 };

struct renew {
    const struct profile *p;
    char next_file[BESIDE_MAX];
    X509 *cert;
    EVP_PKEY *key, *next;
};

static EVP_PKEY *read_key(const char *path)
{
    BIO *bio = BIO_new_file(path, "re");
    EVP_PKEY *key =
        bio == NULL ? NULL : PEM_read_bio_PrivateKey(bio, NULL, pem_no_passphrase, NULL);

    BIO_free(bio);
    return key;
}

static X509 *read_cert(const char *path)
{
    BIO *bio = BIO_new_file(path, "re");
    X509 *cert = bio == NULL ? NULL : PEM_read_bio_X509(bio, NULL, pem_no_passphrase, NULL);

    BIO_free(bio);
    return cert;
}

struct renew_dates renew_dates_of(const struct profile *p)
{
    X509 *cert = read_cert(p->cert_file);
    struct renew_dates dates = {0};
    struct identity_dates d;
    struct stat st;

    if (cert != NULL && identity_dates_of(cert, &d) && stat(p->cert_file, &st) == 0) {
        uint64_t from_s = st.st_mtime > (time_t)d.issued_s ? (uint64_t)st.st_mtime : d.issued_s;

        dates = (struct renew_dates){(from_s + d.until_s) / 2, d.until_s};
    }
    X509_free(cert);
    ERR_clear_error();
    return dates;
}

bool renew_is_client_only(const struct profile *p)
{
    X509 *cert = read_cert(p->cert_file);
    struct identity_name name;
    const bool is = cert != NULL && identity_name_of(cert, &name) == OK && name.is_client_only;

    X509_free(cert);
    ERR_clear_error();
    return is;
}

enum err renew_replace(const char *path, mode_t mode, const char *text, struct explain *why)
{
    if (!replace_file(AT_FDCWD, path, mode, text, strlen(text))) {
        explain(why, "%s cannot be written: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

static enum err order(const struct renew *r, const struct renew_order *o, struct cas_reply **ret,
                      struct explain *why)
{
    struct https_ask ask = {"POST", "/v1/renew", {0}, r->cert, r->key, o->timeout_ms};
    unsigned char der[SPKI_MAX], base64[2 * SPKI_MAX], *at = der;
    int n = i2d_PUBKEY(r->next, NULL);
    struct identity_name name;
    char body[4 * SPKI_MAX];

    if (n <= 0 || n > SPKI_MAX || i2d_PUBKEY(r->next, &at) != n ||
        identity_name_of(r->cert, &name) != OK) {
        explain(why, "%s is no certificate of a client, or %s no key for one", r->p->cert_file,
                r->next_file);
        return ERR_USAGE;
    }
    (void)EVP_EncodeBlock(base64, der, n);
    n = snprintf(body, sizeof(body), "{\"client_only\":true,\"key\":\"%s\",\"name\":\"%s%s%.64s\"}",
                 base64, name.client, o->invite == NULL ? "" : "\",\"invite\":\"",
                 o->invite == NULL ? "" : o->invite);
    if (o->owner_key != NULL || o->invite != NULL) {
        ask = (struct https_ask){"POST",        "/v1/client", {0},
                                 o->owner_cert, o->owner_key, o->timeout_ms};
    }
    ask.body = (struct bytes){(const uint8_t *)body, (size_t)n};
    return client_ask_cas(r->p, &ask, ret, why);
}

/* The library itself does not need this file, so a failure must not stop the renewal. */
static void refresh_redis_ca(const struct profile *p, const char *pem)
{
    const char *slash = strrchr(p->ca_file, '/');
    char path[BESIDE_MAX];

    (void)snprintf(path, sizeof(path), "%.*s" REDIS_CA_FILE,
                   slash == NULL ? 0 : (int)(slash - p->ca_file + 1), p->ca_file);
    if (pem != NULL && !file_holds(path, pem)) {
        (void)replace_file(AT_FDCWD, path, 0644, pem, strlen(pem));
    }
}

/* The CAs that are trusted now (CAS-41) come with the certificate, over a channel under one of
 * those that we have. Their file may be shared and read-only, so it is written only if it
 * changes. */
static enum err write_reply(const struct profile *p, const struct cas_reply *a, const char *key,
                            struct explain *why)
{
    struct identity *id = NULL;

    if (a->certificate == NULL || a->ca == NULL) {
        explain(why, "the CAS gives no certificate");
        return ERR_MALFORMED;
    }
    TRY(identity_from_pem(a->ca, a->certificate, key, (uint64_t)time(NULL), &id, why));
    identity_free(id);
    if (!file_holds(p->ca_file, a->ca)) {
        TRY(renew_replace(p->ca_file, 0644, a->ca, why));
    }
    refresh_redis_ca(p, a->redis_ca);
    return renew_replace(p->cert_file, 0644, a->certificate, why);
}

static enum err certify_next(struct renew *r, const struct renew_order *o, struct explain *why)
{
    struct cas_reply *reply = NULL;
    char *key;
    enum err err;

    r->next = r->next != NULL ? r->next : EVP_EC_gen("P-256");
    key = r->next == NULL ? NULL : pki_key_text(r->next);
    if (key == NULL) {
        return pki_refuse(why, "no key can be made");
    }
    err = renew_replace(r->next_file, 0600, key, why);
    err = err == OK ? order(r, o, &reply, why) : err;
    err = err == OK ? write_reply(r->p, reply, key, why) : err;
    OPENSSL_clear_free(key, strlen(key));
    cas_reply_free(reply);
    return err;
}

static enum err is_needed(const struct renew *r, const struct renew_order *o, bool *ret,
                          struct explain *why)
{
    const struct https_ask ask = {
        .method = "GET", .path = "/v1/issuer", .timeout_ms = o->timeout_ms};
    struct cas_reply *reply = NULL;

    *ret = !o->only_if_due || (uint64_t)time(NULL) >= renew_dates_of(r->p).due_s;
    if (o->only_if_ca_changed) {
        TRY(client_ask_cas(r->p, &ask, &reply, why));
        *ret = reply->ca != NULL && !pki_is_issuer(reply->ca, r->cert);
        cas_reply_free(reply);
    }
    return OK;
}

static enum err renew_locked(struct renew *r, const struct renew_order *o, struct explain *why)
{
    const struct profile *p = r->p;

    r->cert = read_cert(p->cert_file);
    r->key = read_key(p->key_file);
    r->next = o->invite != NULL ? NULL : read_key(r->next_file); /* It may have leaked, too. */
    if (r->cert == NULL || r->key == NULL) {
        explain(why, "%s cannot be read, or is no %s in PEM",
                r->cert == NULL ? p->cert_file : p->key_file,
                r->cert == NULL ? "certificate" : "private key");
        return ERR_USAGE;
    }
    /* A call may have ended between the two files: then the key has only to move. */
    if (r->next == NULL || X509_check_private_key(r->cert, r->next) != 1) {
        bool needed;

        TRY(is_needed(r, o, &needed, why));
        if (!needed) {
            return OK;
        }
        TRY(certify_next(r, o, why));
    }
    if (!rename_flushed(AT_FDCWD, r->next_file, p->key_file)) {
        explain(why, "%s cannot be renamed to %s: %s; try again", r->next_file, p->key_file,
                strerror(errno));
        return ERR_IO;
    }
    return OK;
}

enum err renew_files(const struct profile *p, const struct renew_order *o, struct explain *why)
{
    struct renew r = {.p = p};
    char lock_file[BESIDE_MAX];
    enum err err = ERR_BUSY;
    struct stat key;
    int lock;

    /* A lock file of root would keep the key's own user from ever renewing. */
    if (geteuid() == 0 && stat(p->key_file, &key) == 0 && key.st_uid != 0) {
        explain(why, "%s belongs to user %u; run this as that user", p->key_file,
                (unsigned)key.st_uid);
        return ERR_USAGE;
    }
    (void)snprintf(r.next_file, sizeof(r.next_file), "%s.next", p->key_file);
    (void)snprintf(lock_file, sizeof(lock_file), "%s.lock", p->key_file);
    lock = open(lock_file, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (lock < 0) {
        explain(why, "%s cannot be written: %s", lock_file, strerror(errno));
        return ERR_IO;
    }
    explain(why, "another process is renewing %s just now", p->cert_file);
    if (flock(lock, LOCK_EX | LOCK_NB) == 0 || errno == ENOSYS) { /* Gramine has no flock. */
        err = renew_locked(&r, o, why);
        (void)flock(lock, LOCK_UN); /* a child that was forked meanwhile would keep it */
    }
    (void)close(lock);
    X509_free(r.cert);
    EVP_PKEY_free(r.key);
    EVP_PKEY_free(r.next);
    ERR_clear_error();
    return err;
}
