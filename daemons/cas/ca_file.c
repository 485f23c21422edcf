// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/ca_file.h"

#include "os/replace.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* These two return 0 or an errno. */
static int write_in_place(const char *path, const char *pem)
{
    FILE *f = fopen(path, "we");
    bool good = f != NULL && fputs(pem, f) >= 0 && fflush(f) == 0;

    /* A device or a pipe cannot be flushed. */
    good = good && (fsync(fileno(f)) == 0 || errno == EINVAL) && flush_folder_of(AT_FDCWD, path);
    good = f != NULL && fclose(f) == 0 && good;
    return good ? 0 : errno;
}

/* Whoever could read the former file can read the new one. */
static int exchange(const char *path, const struct stat *former, const char *pem)
{
    unsigned how = (former->st_mode & ACCESSPERMS) | REPLACE_EXACT_MODE | REPLACE_CONCURRENT;
    struct replacement r;
    struct stat made;
    int failure = 0;

    if (!replace_begin(&r, AT_FDCWD, path, how)) {
        return errno;
    }
    if (fstat(r.fd, &made) != 0 || made.st_uid != former->st_uid || made.st_gid != former->st_gid) {
        failure = EPERM; /* The unit's filter of system calls ends a CAS that calls chown. */
    } else if (!write_fully(r.fd, pem, strlen(pem)) || !replace_commit(&r)) {
        failure = errno;
    }
    replace_end(&r);
    return failure;
}

enum err ca_file_write(const char *path, const char *pem, struct explain *why)
{
    char real[PATH_MAX];
    struct stat former;
    int failure = ENOENT;

    if (realpath(path, real) != NULL && stat(real, &former) == 0 && S_ISREG(former.st_mode)) {
        failure = file_holds(real, pem) ? 0 : exchange(real, &former, pem);
    }
    /* On a full or failing disk a write in place would leave the file empty. */
    if (failure != 0 && failure != ENOSPC && failure != EDQUOT && failure != EIO) {
        failure = write_in_place(path, pem);
    }
    if (failure != 0) {
        explain(why, "%s cannot be written: %s", path, strerror(failure));
    }
    return failure == 0 ? OK : ERR_IO;
}
