// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/kept_files.h"

#include "admin/supervisor/enclave.h"
#include "os/file_identity.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <openssl/crypto.h>

#include <stdcountof.h>
#include <stdlib.h>
#include <time.h>

enum { FILE_MAX = 1 << 20 };
/* A shell empties a file some time before its command writes to it. */
enum { EMPTY_S = 3 };

enum { KEPT_NEVER = 0, KEPT_FOR_DATA = KEPT_FOR_CAS | KEPT_FOR_REPLICA };

/* Which folders cannot start without a file. */
enum {
    OPTIONAL = 0,
    OF_UP = 1 << 0,
    OF_CAS = 1 << 1,      /* of `up`, or with a CAS that has its state */
    OF_SEAL_KEY = 1 << 2, /* the same, unless an enclave derives that key */
    OF_NODE = 1 << 3,     /* of a node that has joined with an invite */
    OF_SOFTWARE = 1 << 4, /* with software evidence */
};

static const struct {
    const char *path;
    unsigned kept_for, needed_by;
} files[] = {
    {"machine.json", KEPT_FOR_DATA, OPTIONAL}, /* Without it, the folder counts as one of `up`. */
    {"machine.key", KEPT_FOR_DATA, OF_NODE},
    {"ca/ca.crt", KEPT_FOR_DATA, OF_CAS | OF_NODE},
    {"ca/redis-ca.crt", KEPT_FOR_DATA, OPTIONAL},
    {"cas/address", KEPT_FOR_CAS, OF_CAS},
    {"cas/founded", KEPT_FOR_CAS, OPTIONAL},
    {"cas/joined", KEPT_FOR_CAS, OPTIONAL},
    {"cluster.yaml", KEPT_FOR_DATA, OF_UP},
    {"cluster.yaml.sig", KEPT_FOR_DATA, OF_UP},
    {"client.yaml", KEPT_FOR_DATA, OPTIONAL},
    {"client.crt", KEPT_FOR_DATA, OPTIONAL},
    {"client.key", KEPT_FOR_DATA, OPTIONAL},
    {"policy.yaml", KEPT_FOR_DATA, OF_UP},
    {"measured", KEPT_FOR_DATA, OPTIONAL},
    {"owner.pub", KEPT_FOR_DATA, OPTIONAL},
    {"recovery.pub", KEPT_FOR_DATA, OPTIONAL},
    {"gateway.yaml", KEPT_FOR_DATA, OPTIONAL},
    {"gateway.port", KEPT_FOR_DATA, OPTIONAL},
    {"gateway.options", KEPT_FOR_DATA, OPTIONAL},
    {"enclave/runtime", KEPT_FOR_DATA, OPTIONAL},
    {"sw/root/root_ca.pem", KEPT_FOR_DATA, OPTIONAL},
    {"sw/platform/pck_chain.pem", KEPT_FOR_DATA, OF_SOFTWARE},
    {"sw/platform/pck_key.pem", KEPT_FOR_DATA, OF_SOFTWARE},
    {"sw/platform/pck_crl.der", KEPT_FOR_DATA, OF_SOFTWARE},
    {"sw/platform/root_ca_crl.der", KEPT_FOR_DATA, OF_SOFTWARE},
    {"sw/platform/qe_identity.json", KEPT_FOR_DATA, OF_SOFTWARE},
    {"sw/platform/tcb_info.json", KEPT_FOR_DATA, OF_SOFTWARE},
    {"sw/platform/tcb_signing_chain.pem", KEPT_FOR_DATA, OF_SOFTWARE},
    {"run/foreground", KEPT_FOR_DATA, OPTIONAL},
    {"run/keeps-member", KEPT_FOR_DATA, OPTIONAL},
    /* Not gateway.address, by which a new gateway says that it listens. */
    {"run/gateway.listen", KEPT_FOR_GATEWAY, OPTIONAL},
    /* The CAS writes these again by itself. */
    {"cas/cas.db", KEPT_NEVER, OF_CAS},
    {"cas/seal.key", KEPT_NEVER, OF_SEAL_KEY},
    /* People move this key away on purpose, like the recovery key. */
    {"owner.key", KEPT_NEVER, OF_UP},
};
enum { FILES = countof(files) };
_Static_assert((int)FILES <= (int)KEPT_FILES_MAX, "every file has a slot");

static void forget(struct kept_file *f)
{
    if (f->bytes != NULL) {
        OPENSSL_cleanse(f->bytes, f->n);
    }
    free(f->bytes);
    *f = (struct kept_file){0};
}

static bool is_current(const struct kept_file *f, const struct stat *now)
{
    return f->bytes != NULL && file_is_same(&f->stamp, now) && f->stamp.st_size == now->st_size &&
           f->stamp.st_mtim.tv_sec == now->st_mtim.tv_sec &&
           f->stamp.st_mtim.tv_nsec == now->st_mtim.tv_nsec;
}

void kept_files_remember(struct kept_files *k, int dir)
{
    for (size_t i = 0; i < FILES; i++) {
        struct kept_file *f = &k->at[i], next = {0};

        if (files[i].kept_for == KEPT_NEVER || fstatat(dir, files[i].path, &next.stamp, 0) != 0 ||
            !S_ISREG(next.stamp.st_mode) || is_current(f, &next.stamp) ||
            slurp_at(dir, files[i].path, FILE_MAX, &next.bytes, &next.n) != SLURP_OK) {
            continue;
        }
        if (next.n == 0 && f->n > 0) {
            forget(&next);
        } else {
            forget(f);
            *f = next;
        }
    }
}

static bool is_lost(const struct kept_file *f, int dir, const char *path)
{
    struct stat now;

    if (fstatat(dir, path, &now, 0) != 0) {
        return errno == ENOENT;
    }
    return f->n > 0 && S_ISREG(now.st_mode) && now.st_size == 0 &&
           llabs((long long)(time(NULL) - now.st_mtim.tv_sec)) >= EMPTY_S;
}

static void make_folders_of(int dir, const char *path)
{
    for (const char *slash = strchr(path, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        char folder[32];

        (void)snprintf(folder, sizeof(folder), "%.*s", (int)(slash - path), path);
        (void)mkdir_flushed(dir, folder, 0700);
    }
}

void kept_files_restore(struct kept_files *k, int dir, unsigned running)
{
    for (size_t i = 0; i < FILES; i++) {
        struct kept_file *f = &k->at[i];

        if (f->bytes == NULL || !is_lost(f, dir, files[i].path)) {
            continue;
        }
        if ((files[i].kept_for & running) == 0) {
            forget(f);
            continue;
        }
        make_folders_of(dir, files[i].path);
        if (replace_file(dir, files[i].path, f->stamp.st_mode & 0777, f->bytes, f->n)) {
            node_log("warning", "%s was deleted, and is written again", files[i].path);
        }
    }
}

void kept_files_free(struct kept_files *k)
{
    for (size_t i = 0; i < FILES; i++) {
        forget(&k->at[i]);
    }
}

/* ---- what a start needs ---- */

static bool exists(int dir, const char *path)
{
    return faccessat(dir, path, F_OK, 0) == 0;
}

static unsigned needs_of_machine(int dir, const json_t *settings)
{
    const bool has_evidence =
        json_object_get(settings, "evidence") != NULL || json_object_get(settings, "las") != NULL;
    const unsigned software = has_evidence ? 0 : OF_SOFTWARE;

    /* A machine that its owner does not trust gets everything from its command line and the CAS. */
    if (json_object_get(settings, "owner") != NULL) {
        return 0;
    }
    if (field_is(settings, "command", "join")) {
        return field_flag(settings, "enrolled") ? OF_NODE | software : 0;
    }
    if (!exists(dir, "cas/founded") || exists(dir, "cas/cas.db.recover")) {
        return 0;
    }
    return has_evidence ? OF_CAS : OF_CAS | OF_SEAL_KEY | OF_SOFTWARE;
}

const char *kept_files_find_missing(int dir)
{
    unsigned needs = OF_UP | OF_CAS | OF_SEAL_KEY | OF_SOFTWARE;
    uint8_t *text = NULL;
    size_t n = 0;

    if (slurp_at(dir, "machine.json", FILE_MAX, &text, &n) == SLURP_OK) {
        json_t *settings = json_loadb((const char *)text, n, 0, NULL);
        const bool is_valid = json_is_object(settings);

        needs = needs_of_machine(dir, settings);
        json_decref(settings);
        free(text);
        if (!is_valid) {
            return "machine.json";
        }
    } else if (exists(dir, "machine.key") || exists(dir, "cas/founded")) {
        return "machine.json";
    }
    if (enclave_is_chosen(dir)) {
        needs &= ~(unsigned)OF_SEAL_KEY;
    }
    for (size_t i = 0; i < FILES; i++) {
        struct stat st;

        if ((files[i].needed_by & needs) != 0 &&
            (fstatat(dir, files[i].path, &st, 0) != 0 || st.st_size == 0)) {
            return files[i].path;
        }
    }
    return NULL;
}
