// SPDX-License-Identifier: Apache-2.0
#include "trusted/config/file.h"

#include "common/bytes.h"
#include "trusted/config/explain.h"

#include <openssl/crypto.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { GROUPS_MOST = 256 };

/* Kubernetes gives the files of a Secret to root, and lets the pod's group read them. Root's own
 * group is the default of every file that root makes, and shows no such intent. */
static bool is_shared_by_root(const struct stat *st)
{
    gid_t groups[GROUPS_MOST];
    bool is_ours = st->st_gid == getegid();

    if (st->st_uid != 0 || st->st_gid == 0 || (st->st_mode & (S_IRWXG | S_IRWXO)) != S_IRGRP) {
        return false;
    }
    for (int i = getgroups(GROUPS_MOST, groups); i-- > 0;) {
        is_ours = is_ours || groups[i] == st->st_gid;
    }
    return is_ours;
}

/* Asked of the open descriptor, so that what is judged is what is read. */
static enum err judge_owner(int fd, const char *path, struct explain *why)
{
    struct stat st;

    if (fstat(fd, &st) != 0) {
        explain(why, "%s: cannot be examined: %s", path, strerror(errno));
        return ERR_IO;
    }
    if (st.st_uid != geteuid() && st.st_uid != 0) {
        explain(why,
                "%s: a secret that belongs to user %u, but this process is user %u; change the "
                "file's owner",
                path, (unsigned)st.st_uid, (unsigned)geteuid());
        return ERR_POLICY;
    }
    if ((st.st_mode & (S_IRWXG | S_IRWXO)) != 0 && !is_shared_by_root(&st)) {
        explain(
            why,
            "%s: a secret with mode %04o that others than its owner may use; permitted is 0600 "
            "or 0400: chmod 600. Root's may be 0440, with a group of this process (in Kubernetes: "
            "defaultMode and fsGroup)",
            path, (unsigned)(st.st_mode & 07777));
        return ERR_POLICY;
    }
    return OK;
}

enum err file_read_into(int fd, struct mbytes to, size_t *ret_n)
{
    size_t n = 0;

    while (n < to.n) {
        ssize_t got = read(fd, to.p + n, to.n - n);

        if (got == 0) {
            break;
        }
        if (got < 0 && errno != EINTR) {
            return ERR_IO;
        }
        n += got > 0 ? (size_t)got : 0;
    }
    *ret_n = n;
    return OK;
}

enum err file_read(const char *path, enum file_kind kind, size_t max, char **ret, size_t *ret_n,
                   struct explain *why)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    enum err err = OK;
    char *text = NULL;
    size_t n = 0;

    if (fd < 0) {
        explain(why, "%s: cannot be opened: %s", path, strerror(errno));
        return ERR_IO;
    }
    if (kind == FILE_SECRET) {
        err = judge_owner(fd, path, why);
        if (err != OK) {
            goto out;
        }
    }
    text = malloc(max + 1);
    if (text == NULL) {
        explain(why, "%s: out of memory", path);
        err = ERR_IO;
        goto out;
    }
    err = file_read_into(fd, (struct mbytes){.p = (uint8_t *)text, .n = max + 1}, &n);
    if (err != OK) {
        explain(why, "%s: cannot be read: %s", path, strerror(errno));
        goto out;
    }
    if (n > max) {
        explain(why, "%s: has more than %zu bytes; is it the right file?", path, max);
        err = ERR_TOO_BIG;
        goto out;
    }
    text[n] = '\0';
    *ret = text;
    *ret_n = n;
    text = NULL;
out:
    file_free(text, max + 1);
    (void)close(fd);
    return err;
}

void file_free(char *text, size_t n)
{
    if (text != NULL) {
        OPENSSL_cleanse(text, n);
        free(text);
    }
}
