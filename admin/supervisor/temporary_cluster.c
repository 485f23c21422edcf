// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/temporary_cluster.h"

#include "admin/backup/interrupt.h"
#include "admin/backup/scratch.h"
#include "os/json_field.h"
#include "os/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { MIB = 1 << 20, INDEX_BYTES = 30, VALUE_OVERHEAD = 76, OPEN_FOLDERS = 8 };

/* After SIGTERM `avocado up --foreground` stops its cluster. */
static bool end_with_parent(const void *unused)
{
    (void)unused;
    return setsid() >= 0 && prctl(PR_SET_PDEATHSIG, SIGTERM) == 0;
}

/* The sizes follow docs/operate/sizing.md, with half as much again. The environment is left out,
 * because it may have the ports and the credentials of the real cluster. */
static pid_t run_up(const struct temporary_cluster *t, const struct temporary_load *l,
                    const char *program, int output)
{
    const uint64_t value_max = l->longest_value > MIB ? l->longest_value : MIB;
    const uint64_t index = (l->key_bytes + l->records * INDEX_BYTES) / 2 * 3;
    const uint64_t values = (l->value_bytes + l->records * VALUE_OVERHEAD) / 2 * 3;
    const char *search = getenv("PATH");
    char dir[PATH_MAX + 8], sizes[3][48], path[PATH_MAX];
    char *const environment[] = {search == NULL ? NULL : path, NULL};
    const char *const argv[] = {"avocado",   "up",           "--json",     "--foreground",
                                "--nodes=1", "--restart=no", dir,          sizes[0],
                                sizes[1],    sizes[2],       "--redis=no", NULL};

    (void)snprintf(path, sizeof(path), "PATH=%s", search == NULL ? "" : search);
    (void)snprintf(dir, sizeof(dir), "--dir=%s/data", t->folder);
    (void)snprintf(sizes[0], sizeof(sizes[0]), "--value-max=%" PRIu64, value_max);
    (void)snprintf(sizes[1], sizeof(sizes[1]), "--enclave-memory=%" PRIu64 "M",
                   94 + (index + 8 * (value_max - MIB)) / MIB);
    (void)snprintf(sizes[2], sizeof(sizes[2]), "--host-memory=%" PRIu64 "M",
                   64 + (values + 16 * value_max) / MIB);
    return spawn(&(struct spawn){.program = program,
                                 .argv = argv,
                                 .environment = environment,
                                 .input = SPAWN_NULL,
                                 .output = output,
                                 .closes_others = true,
                                 .prepare = end_with_parent});
}

/* `up` prints one object when the cluster serves, or when it has failed. Closes `fd`. */
static enum err await_report(int fd, struct explain *why)
{
    FILE *output = fdopen(fd, "r");
    json_t *report = NULL;
    char *line = NULL;
    size_t room = 0;
    bool is_up;

    explain(why, "the temporary cluster has ended without a message; see 'avocado doctor'");
    while (output != NULL && report == NULL && getline(&line, &room, output) > 0) {
        report = json_loads(line, 0, NULL);
        explain(why, "the temporary cluster does not start: %s",
                report == NULL ? line : field_text(report, "error"));
    }
    is_up = field_is(report, "status", "OK");
    json_decref(report);
    free(line);
    (void)(output == NULL ? close(fd) : fclose(output));
    return is_up ? OK : ERR_UNAVAILABLE;
}

enum err temporary_cluster_start(const struct temporary_load *load, struct temporary_cluster *ret,
                                 struct explain *why)
{
    char program[PATH_MAX];
    int ends[2];

    interrupt_defer();
    (void)snprintf(ret->folder, sizeof(ret->folder), "%s/avocado-XXXXXX", scratch_folder());
    if (mkdtemp(ret->folder) == NULL) {
        explain(why, "%s: %s; set TMPDIR to another folder", scratch_folder(), strerror(errno));
        ret->folder[0] = '\0';
        return ERR_IO;
    }
    (void)snprintf(ret->client_yaml, sizeof(ret->client_yaml), "%s/data/client.yaml", ret->folder);
    if (!cli_find_program("avocado", program) || pipe2(ends, O_CLOEXEC) != 0) {
        explain(why, "cannot run 'avocado up': %s", strerror(errno));
        return ERR_IO;
    }
    ret->pid = run_up(ret, load, program, ends[1]);
    (void)close(ends[1]);
    return await_report(ends[0], why);
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st, (void)kind, (void)at;
    return remove(path);
}

void temporary_cluster_stop(struct temporary_cluster *t)
{
    if (t->pid > 0) {
        (void)kill(t->pid, SIGTERM);
        (void)TEMP_FAILURE_RETRY(waitpid(t->pid, NULL, 0));
    }
    if (t->folder[0] != '\0' &&
        nftw(t->folder, remove_entry, OPEN_FOLDERS, FTW_DEPTH | FTW_PHYS) != 0) {
        cli_error("cannot remove %s: %s; it has no data", t->folder, strerror(errno));
    }
    *t = (struct temporary_cluster){0};
    interrupt_resume();
}
