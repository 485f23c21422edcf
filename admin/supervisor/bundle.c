// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/bundle.h"

#include "admin/cli.h"
#include "admin/supervisor/capture.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/slurp.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ID_DIGITS = 30, FILE_PATH_MAX = PATH_MAX + 32 };
enum { SIGSTRUCT_LEN = 1808, SIGSTRUCT_MRENCLAVE_AT = 960 };

const char *const bundle_programs[BUNDLE_PROGRAMS] = {"avocadod", "avocado-cas", "avocado-gateway",
                                                      "avocado-backup"};

void bundle_id(const struct bundle_measurements *m, char ret[static RELEASE_ID_MAX])
{
    _Static_assert(BUNDLE_PROGRAMS * ID_DIGITS < RELEASE_ID_MAX, "the id must fit");

    for (size_t i = 0; i < BUNDLE_PROGRAMS; i++) {
        (void)snprintf(ret + i * ID_DIGITS, ID_DIGITS + 1, "%.*s", ID_DIGITS, m->hex[i]);
    }
}

static bool measure(const char *folder, const char *program, bool is_sgx,
                    char ret[static 2 * MEASUREMENT_LEN + 1])
{
    char path[FILE_PATH_MAX];
    uint8_t *signature = NULL;
    struct explain unused;
    struct stat st;
    size_t n = 0;
    bool is_signed;

    (void)snprintf(path, sizeof(path), is_sgx ? "%s/%s.sig" : "%s/bin/%s", folder, program);
    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode)) {
        return false;
    }
    if (!is_sgx) {
        return measure_program_at(path, ret, &unused) == OK;
    }
    is_signed =
        slurp_at(AT_FDCWD, path, SIGSTRUCT_LEN, &signature, &n) == SLURP_OK && n == SIGSTRUCT_LEN;
    if (is_signed) {
        (void)hex_encode(signature + SIGSTRUCT_MRENCLAVE_AT, MEASUREMENT_LEN, ret);
    }
    free(signature);
    return is_signed;
}

bool bundle_identify(const char *folder, bool is_sgx, char ret[static RELEASE_ID_MAX])
{
    struct bundle_measurements m;

    for (size_t i = 0; i < BUNDLE_PROGRAMS; i++) {
        if (!measure(folder, bundle_programs[i], is_sgx, m.hex[i])) {
            return false;
        }
    }
    bundle_id(&m, ret);
    return true;
}

static bool has_id(const char *folder, bool is_sgx, const char *id)
{
    char found[RELEASE_ID_MAX];

    return bundle_identify(folder, is_sgx, found) && strcmp(found, id) == 0;
}

/* The parent folder may be shared, like /tmp. Only the machine's administrator offers bundles. */
static bool is_as_private(const char *folder, const char *present)
{
    struct stat next, now = {0};

    (void)stat(present, &now);
    return stat(folder, &next) == 0 &&
           (next.st_uid == 0 || next.st_uid == geteuid() || next.st_uid == now.st_uid) &&
           (next.st_mode & ~now.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

enum err bundle_find(const char *present, bool is_sgx, const char *id, char ret[static PATH_MAX],
                     struct explain *why)
{
    char parent[FILE_PATH_MAX], path[FILE_PATH_MAX + NAME_MAX + 1];
    const char *slash = strrchr(present, '/');
    const struct dirent *entry;
    enum err err = ERR_POLICY;
    DIR *d;

    if (has_id(present, is_sgx, id) && realpath(present, ret) != NULL) {
        return OK;
    }
    (void)snprintf(parent, sizeof(parent), "%.*s/", slash == NULL ? 0 : (int)(slash - present),
                   present);
    explain(why,
            "no readable%s bundle in %.200s has these measurements; put the new one there, beside "
            "the present one",
            is_sgx ? ", signed" : "", parent);
    d = opendir(parent);
    if (d == NULL) {
        return ERR_POLICY;
    }
    while (err != OK && (entry = readdir(d)) != NULL) {
        (void)snprintf(path, sizeof(path), "%s%s", parent, entry->d_name);
        if (entry->d_name[0] == '.' || realpath(path, ret) == NULL || !has_id(ret, is_sgx, id)) {
            continue;
        }
        if (is_as_private(ret, present)) {
            err = OK;
        } else {
            explain(why,
                    "other users can change %.200s; give it the owner and the permissions of the "
                    "present bundle",
                    ret);
        }
    }
    (void)closedir(d);
    return err;
}

/* The host may lack the replica's libraries. In that case only the CAS checks the level. */
static enum err check_level(int dir, const char *folder, uint32_t level, struct explain *why)
{
    char replica[FILE_PATH_MAX], said[CAPTURE_LINE_MAX];
    const char *const argv[] = {replica, "--levels", NULL};

    (void)snprintf(replica, sizeof(replica), "%s/bin/avocadod", folder);
    if (capture_last_line(dir, argv, "", said) && decimal_is_digit(said[0]) &&
        (level < decimal_after(said, "") || level > decimal_after(said, " "))) {
        explain(why,
                "the release in %.200s does not know format level %u of this cluster, and a level "
                "is never lowered; choose another release",
                folder, level);
        return ERR_POLICY;
    }
    return OK;
}

enum err bundle_check(int dir, const char *folder, uint32_t level, struct explain *why)
{
    char launcher[PATH_MAX], said[CAPTURE_LINE_MAX] = "avocado-enclave is not installed";
    const char *const argv[] = {launcher, "check", folder, NULL};

    if (!cli_find_program("avocado-enclave", launcher) || !capture_last_line(dir, argv, "", said)) {
        explain(why, "%s", said);
        return ERR_POLICY;
    }
    return check_level(dir, folder, level, why);
}
