// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/release.h"

#include "admin/cli.h"
#include "admin/supervisor/enclave.h"
#include "common/decimal.h"
#include "os/spawn.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { LINE_LEN = 200, ANSWER_MS = 10000, ID_DIGITS = 24, PROGRAM_PATH = PATH_MAX + 32 };

/* The first line that a program prints when it is given this option. IO */
static enum err first_line(const char *path, const char *option, char ret[static LINE_LEN],
                           struct explain *why)
{
    int ends[2];
    ssize_t n = 0;
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        explain(why, "cannot run %s: %s", path, strerror(errno));
        return ERR_IO;
    }
    pid = spawn(&(struct spawn){.argv = (const char *[]){path, option, NULL}, .output = ends[1]});
    (void)close(ends[1]);
    if (pid > 0) {
        if (poll(&(struct pollfd){.fd = ends[0], .events = POLLIN}, 1, ANSWER_MS) == 1) {
            n = read(ends[0], ret, LINE_LEN - 1);
        }
        (void)kill(pid, SIGKILL);
        (void)waitpid(pid, NULL, 0);
    }
    (void)close(ends[0]);
    if (n <= 0) {
        explain(why, "%s does not answer %s; is it a program of Avocado?", path, option);
        return ERR_IO;
    }
    ret[n] = '\0';
    ret[strcspn(ret, "\n")] = '\0';
    return OK;
}

static enum err inspect_program(struct release *r, const char *name,
                                char ret_measurement[static 2 * MEASUREMENT_LEN + 1],
                                struct explain *why)
{
    char path[PROGRAM_PATH], line[LINE_LEN] = "";
    const char *version = line + strlen(name) + 1;
    size_t id_len = strlen(r->id);

    (void)snprintf(path, sizeof(path), "%s/%s", r->folder, name);
    TRY(first_line(path, "--version", line, why));
    if (strncmp(line, name, strlen(name)) != 0 || line[strlen(name)] != ' ') {
        explain(why, "%s does not run here (%s); give a folder with all programs of a release",
                path, line);
        return ERR_USAGE;
    }
    if (r->version[0] != '\0' && strcmp(r->version, version) != 0) {
        explain(why,
                "%s is of release %s and avocado beside it of %s; give a folder with one release",
                path, version, r->version);
        return ERR_USAGE;
    }
    (void)snprintf(r->version, sizeof(r->version), "%.63s", version);
    TRY(measure_program_at(path, ret_measurement, why));
    (void)snprintf(r->id + id_len, sizeof(r->id) - id_len, "%.*s", ID_DIGITS, ret_measurement);
    return OK;
}

/* A program that does not know the option gets the levels 0 to 0, and is refused for that. */
static enum err ask_levels(struct release *r, struct explain *why)
{
    char path[PROGRAM_PATH], line[LINE_LEN];

    (void)snprintf(path, sizeof(path), "%s/avocadod", r->folder);
    TRY(first_line(path, "--levels", line, why));
    r->levels.oldest = (uint32_t)decimal_after(line, "");
    r->levels.newest = decimal_is_digit(line[0]) ? (uint32_t)decimal_after(line, " ") : 0;
    return OK;
}

enum err release_inspect(const char *folder, bool with_hostd, struct release *ret,
                         struct explain *why)
{
    char path[PROGRAM_PATH], real[PATH_MAX], unused[2 * MEASUREMENT_LEN + 1];

    *ret = (struct release){0};
    (void)snprintf(path, sizeof(path), "%s/avocado", folder);
    if (realpath(path, real) == NULL) {
        explain(why, "%s: %s; give the folder with avocado, avocadod, avocado-cas and avocado-las",
                path, strerror(errno));
        return ERR_USAGE;
    }
    (void)snprintf(ret->folder, sizeof(ret->folder), "%s", dirname(real));
    TRY(inspect_program(ret, "avocado", unused, why));
    TRY(inspect_program(ret, "avocadod", ret->measured.avocadod, why));
    TRY(inspect_program(ret, "avocado-las", ret->measured.las, why));
    TRY(inspect_program(ret, "avocado-cas", unused, why));
    if (with_hostd) {
        TRY(inspect_program(ret, "avocado-hostd", unused, why));
    }
    /* Only a cluster with gateways of its own needs this one, so it is no part of the id. */
    (void)snprintf(path, sizeof(path), "%s/avocado-gateway", ret->folder);
    TRY(access(path, F_OK) == 0 ? measure_program_at(path, ret->measured.gateway, why) : OK);
    return ask_levels(ret, why);
}

enum err release_use_enclave(struct release *r, struct explain *why)
{
    char path[PROGRAM_PATH];

    (void)snprintf(path, sizeof(path), "%s/%s", r->folder, ENCLAVE_REPLICA);
    if (access(path, F_OK) != 0) {
        explain(why, "the cluster runs in enclaves, and %s has no %s; give a release that has",
                r->folder, ENCLAVE_REPLICA);
        return ERR_USAGE;
    }
    return measure_program_at(path, r->measured.avocadod, why);
}

/* ---- for programs that somebody else has named ---- */

static const char *const identified[] = {"avocado", "avocadod", "avocado-las", "avocado-cas"};

enum err release_identify(const char *folder, char ret_id[static RELEASE_ID_MAX],
                          struct explain *why)
{
    char path[PROGRAM_PATH], hex[2 * MEASUREMENT_LEN + 1];

    for (size_t i = 0; i < countof(identified); i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", folder, identified[i]);
        TRY(measure_program_at(path, hex, why));
        (void)snprintf(ret_id + i * ID_DIGITS, ID_DIGITS + 1, "%.*s", ID_DIGITS, hex);
    }
    return OK;
}

/* A symbolic link has all permissions, and so is refused, too. In a sticky folder further up,
 * others cannot touch what is ours. */
static enum err check_owner(const char *path, bool may_be_sticky, struct explain *why)
{
    struct stat st;

    if (lstat(path, &st) != 0) {
        explain(why, "%s: %s", path, strerror(errno));
        return ERR_IO;
    }
    if ((st.st_uid != 0 && st.st_uid != geteuid()) ||
        ((st.st_mode & (S_IWGRP | S_IWOTH)) != 0 &&
         !(may_be_sticky && (st.st_mode & S_ISVTX) != 0))) {
        explain(why, "%s is a link, or others than root and user %u can change it", path,
                (unsigned)geteuid());
        return ERR_POLICY;
    }
    return OK;
}

enum err release_check_owners(const char *folder, struct explain *why)
{
    char path[PROGRAM_PATH];

    TRY(check_owner(folder, false, why));
    for (size_t i = 0; i < countof(identified); i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", folder, identified[i]);
        TRY(check_owner(path, false, why));
    }
    (void)snprintf(path, sizeof(path), "%s/avocado-gateway", folder);
    TRY(access(path, F_OK) == 0 ? check_owner(path, false, why) : OK);
    for (char *slash; (slash = strrchr(path, '/')) != NULL && slash != path;) {
        *slash = '\0';
        TRY(check_owner(path, true, why));
    }
    return OK;
}

bool release_own_folder(char to[static PATH_MAX])
{
    char *slash = cli_find_program("avocado", to) ? strrchr(to, '/') : NULL;

    if (slash != NULL) {
        *slash = '\0';
    }
    return slash != NULL;
}
