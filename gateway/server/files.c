// SPDX-License-Identifier: Apache-2.0
/* Users and certificates from files, which are all read again when one of them changes. */
#include "client/avocado.h"
#include "client/profile.h"
#include "gateway/server/account.h"
#include "gateway/server/sources.h"
#include "gateway/server/stream.h"
#include "os/log.h"
#include "os/stamp.h"
#include "trusted/config/file.h"
#include "trusted/pki/pki_cert.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <stdlib.h>

enum {
    WATCHED_MAX = 4 + 3 * (GATEWAY_USERS_MAX + 1),
    PEM_MAX = 64 << 10,
    RETRY_MS = 10000,
    RENEWAL_CHECK_MS = 3600 * 1000,
};

struct files {
    struct gateway *gateway;
    struct gateway_users users, parsed; /* the last that were good, and scratch */
    struct profile profile;             /* of the last user whose files were good */
    struct explain complaint;           /* empty if all was well */
    uint64_t loaded_ms, check_at_ms;
    size_t watched_n;
    struct {
        char path[PROFILE_PATH_MAX];
        struct file_stamp stamp;
        bool is_profile;
    } watched[WATCHED_MAX];
};

struct text {
    char *p;
    size_t n;
};

/* Called before the file is read, so that a change in between is seen. */
static void watch(struct files *f, const char *path)
{
    (void)snprintf(f->watched[f->watched_n].path, PROFILE_PATH_MAX, "%s", path);
    f->watched[f->watched_n].is_profile = false;
    (void)file_stamp(path, &f->watched[f->watched_n++].stamp);
}

static enum err read_text(struct files *f, const char *path, enum file_kind kind, struct text *ret,
                          struct explain *why)
{
    watch(f, path);
    return file_read(path, kind, PEM_MAX, &ret->p, &ret->n, why);
}

static enum err read_users(struct files *f, struct explain *why)
{
    const char *path = f->gateway->options.users;
    struct explain inner;
    struct text text;
    enum err err;

    TRY(read_text(f, path, FILE_SECRET, &text, why));
    err = gateway_users_parse(text.p, text.n, GATEWAY_FROM_FILE, &f->parsed, &inner);
    file_free(text.p, text.n);
    if (err != OK) {
        explain(why, "%s: %s", path, inner.text);
        return err;
    }
    f->users = f->parsed;
    return OK;
}

static enum err read_name(struct files *f, const char *path, struct identity_name *ret,
                          struct explain *why)
{
    struct profile profile;
    struct text pem;
    X509 *cert;
    BIO *bio;
    bool good;

    watch(f, path);
    f->watched[f->watched_n - 1].is_profile = true;
    TRY(profile_load(path, &profile, why));
    watch(f, profile.key_file);
    TRY(read_text(f, profile.cert_file, FILE_PUBLIC, &pem, why));
    bio = BIO_new_mem_buf(pem.p, -1);
    cert = bio == NULL ? NULL : PEM_read_bio_X509(bio, NULL, pem_no_passphrase, NULL);
    good = cert != NULL && identity_name_of(cert, ret) == OK && ret->role == ROLE_CLIENT;
    X509_free(cert);
    BIO_free(bio);
    ERR_clear_error();
    file_free(pem.p, pem.n);
    if (!good) {
        explain(why, "%s is no certificate of a client; 'avocado login' makes one",
                profile.cert_file);
        return ERR_USAGE;
    }
    /* Another cluster's CA could certify anybody under the names of ours. */
    if (f->profile.members_n > 0 &&
        memcmp(profile.cluster, f->profile.cluster, CLUSTER_ID_LEN) != 0) {
        explain(why, "%s is of another cluster than this gateway serves; start one for each", path);
        return ERR_USAGE;
    }
    f->profile = profile;
    return OK;
}

/* A user whose files are unreadable for a moment keeps its account. */
static enum err grant_user(struct files *f, const struct gateway_user *user, const char *path,
                           struct explain *why)
{
    struct identity_name name;
    enum err err = read_name(f, path, &name, why);
    const struct grant grant = {
        .description = user, .name = err == OK ? &name : NULL, .path = path};

    TRY(accounts_grant(f->gateway, &grant, why));
    return err;
}

static enum err worse(enum err earlier, enum err later)
{
    return later != OK ? later : earlier;
}

static enum err grant_users(struct files *f, struct explain *why)
{
    static const struct gateway_user own = {
        .name = "default", .uid = GATEWAY_UID_OWN, .habits.timeout_ms = GATEWAY_TIMEOUT_MS};
    const struct gateway_options *o = &f->gateway->options;
    const char *slash = o->users == NULL ? NULL : strrchr(o->users, '/');
    bool has_default = false;
    enum err err = OK;

    for (const struct gateway_user *u = f->users.users; u < f->users.users + f->users.users_n;
         u++) {
        int folder_n = slash == NULL || u->client[0] == '/' ? 0 : (int)(slash + 1 - o->users);
        char path[PROFILE_PATH_MAX];

        (void)snprintf(path, sizeof(path), "%.*s%s", folder_n, slash == NULL ? "" : o->users,
                       u->client);
        err = worse(err, grant_user(f, u, path, why));
        has_default = has_default || strcmp(u->name, own.name) == 0 || u->uid == own.uid;
    }
    if (o->cluster != NULL && !has_default) {
        err = worse(err, grant_user(f, &own, o->cluster, why));
    }
    accounts_retire_others(f->gateway);
    return err;
}

static enum err load_tls(struct files *f, struct explain *why)
{
    const struct gateway_options *o = &f->gateway->options;
    struct text ca = {0}, chain = {0}, key = {0};
    enum err err = read_text(f, f->profile.ca_file, FILE_PUBLIC, &ca, why);

    err = err == OK ? read_text(f, o->tls_cert, FILE_PUBLIC, &chain, why) : err;
    err = err == OK ? read_text(f, o->tls_key, FILE_SECRET, &key, why) : err;
    if (err == OK) {
        const struct stream_credentials c = {ca.p, chain.p, key.p, o->certificates_optional,
                                             o->allows_tls12};

        err = stream_make_context(&c, &f->gateway->tls, why);
    }
    file_free(ca.p, ca.n);
    file_free(chain.p, chain.n);
    file_free(key.p, key.n);
    return err;
}

/* What is wrong in one file does not keep the others from being taken. */
static enum err load(struct files *f, struct explain *why)
{
    const struct gateway_options *o = &f->gateway->options;
    enum err err;

    f->watched_n = 0;
    f->loaded_ms = f->gateway->engine.now_ms;
    err = o->users == NULL ? OK : read_users(f, why);
    err = worse(err, grant_users(f, why));
    if (f->profile.members_n == 0 && err == OK) {
        explain(why, "--users names no user; add one, or give --cluster");
        return ERR_USAGE;
    }
    return o->has_tls && f->profile.members_n > 0 ? worse(err, load_tls(f, why)) : err;
}

enum err files_start(struct gateway *g, struct explain *why)
{
    g->files = calloc(1, sizeof(*g->files));
    if (g->files == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    g->files->gateway = g;
    return load(g->files, why);
}

static bool is_stale(const struct files *f)
{
    for (size_t i = 0; i < f->watched_n; i++) {
        struct file_stamp now;

        (void)file_stamp(f->watched[i].path, &now);
        if (memcmp(&now, &f->watched[i].stamp, sizeof(now)) != 0) {
            return true;
        }
    }
    return f->complaint.text[0] != '\0' && f->gateway->engine.now_ms - f->loaded_ms > RETRY_MS;
}

static void check_renewals(struct files *f)
{
    struct explain why;

    f->check_at_ms = f->gateway->engine.now_ms + RENEWAL_CHECK_MS;
    for (size_t i = 0; i < f->watched_n; i++) {
        if (f->watched[i].is_profile &&
            avo_renewal_warning(f->watched[i].path, why.text, sizeof(why.text)) != 0) {
            node_log("warning", "%s", why.text);
        }
    }
}

void files_tick(struct files *f)
{
    struct explain why = {0};

    if (f->gateway->engine.now_ms >= f->check_at_ms) {
        check_renewals(f);
    }
    if (!is_stale(f)) {
        return;
    }
    if (load(f, &why) == OK) {
        node_log("info", "users and certificates were read again");
        f->complaint.text[0] = '\0';
    } else if (strcmp(why.text, f->complaint.text) != 0) {
        node_log("warning", "%s; meanwhile the gateway goes on with what it has", why.text);
        f->complaint = why;
    }
}

void files_stop(struct files *f)
{
    free(f);
}
