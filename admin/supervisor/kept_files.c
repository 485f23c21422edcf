// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/kept_files.h"

#include "os/file_identity.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <openssl/crypto.h>

#include <stdlib.h>

enum { FILE_MAX = 1 << 20 };

/* The keys of the owner and of a recovery are not here, because people move those away. */
static const struct {
    const char *folder, *path;
    bool is_of_cas;
} files[KEPT_FILES] = {
    {".", "machine.json", false}, {".", "machine.key", false},  {"ca", "ca/ca.crt", false},
    {"cas", "cas/address", true}, {"cas", "cas/founded", true}, {"cas", "cas/joined", true},
};

static void forget(struct kept_file *f)
{
    if (f->bytes != NULL) {
        OPENSSL_cleanse(f->bytes, f->n);
    }
    free(f->bytes);
    *f = (struct kept_file){0};
}

static void remember(struct kept_file *f, int dir, const char *path, const struct stat *now)
{
    struct kept_file next = {.stamp = *now};

    if (f->bytes != NULL && file_is_same(&f->stamp, now) &&
        f->stamp.st_mtim.tv_sec == now->st_mtim.tv_sec &&
        f->stamp.st_mtim.tv_nsec == now->st_mtim.tv_nsec) {
        return;
    }
    if (slurp_at(dir, path, FILE_MAX, &next.bytes, &next.n) == SLURP_OK) {
        forget(f);
        *f = next;
    }
}

void kept_files_tend(struct kept_files *k, int dir, bool has_cas, bool has_replica)
{
    for (size_t i = 0; i < KEPT_FILES; i++) {
        struct kept_file *f = &k->at[i];
        struct stat now;

        if (fstatat(dir, files[i].path, &now, 0) == 0) {
            remember(f, dir, files[i].path, &now);
        } else if (!has_cas && (files[i].is_of_cas || !has_replica)) {
            forget(f);
        } else if (f->bytes != NULL && errno == ENOENT) {
            (void)mkdir_flushed(dir, files[i].folder, 0700);
            if (replace_file(dir, files[i].path, f->stamp.st_mode & 0777, f->bytes, f->n)) {
                node_log("warning", "%s was deleted, and is written again", files[i].path);
            }
        }
    }
}

void kept_files_free(struct kept_files *k)
{
    for (size_t i = 0; i < KEPT_FILES; i++) {
        forget(&k->at[i]);
    }
}
