// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/backup_attested.h"

#include "admin/backup/interrupt.h"
#include "admin/supervisor/enclave.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/spawn.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* An enclave sees only the folder of the CAS, so it cannot write to the policy's folder itself. */
static const char sealed_path[] = BACKUP_WORK "/sealed", report_path[] = BACKUP_WORK "/report.json";

static enum err fail_file(const char *path, struct explain *why)
{
    explain(why, "%s: %s", path, strerror(errno));
    return ERR_IO;
}

/* Copies the lines to standard error, except the last, which says why if the program fails. */
static void relay_output(FILE *from, struct explain *ret_last)
{
    char line[sizeof(ret_last->text)];

    ret_last->text[0] = '\0';
    while (fgets(line, sizeof(line), from) != NULL) {
        if (ret_last->text[0] != '\0') {
            (void)fprintf(stderr, "%s\n", ret_last->text);
        }
        explain(ret_last, "%.*s", (int)strcspn(line, "\n"), line);
    }
}

static enum err run_to_end(const struct node_start *start, struct explain *why)
{
    int ends[2], status = 0;
    struct explain last;
    FILE *output;
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return fail_file(start->program, why);
    }
    pid = spawn(&(struct spawn){.program = start->program,
                                .argv = start->argv,
                                .input = SPAWN_NULL,
                                .output = ends[1],
                                .closes_others = true,
                                .dies_with_parent = true});
    (void)close(ends[1]);
    output = fdopen(ends[0], "r");
    if (output == NULL) {
        (void)close(ends[0]);
        return fail_file(start->program, why);
    }
    relay_output(output, &last);
    (void)fclose(output);
    if (pid < 0 || waitpid(pid, &status, 0) != pid) {
        return fail_file(start->program, why);
    }
    if (status == 0) {
        (void)fprintf(stderr, "%s%s", last.text, last.text[0] == '\0' ? "" : "\n");
        return OK;
    }
    if (WIFSIGNALED(status)) {
        explain(why, "avocado-backup was killed by signal %d; see whether memory ran out",
                WTERMSIG(status));
        return ERR_UNAVAILABLE;
    }
    *why = last;
    return WEXITSTATUS(status) == CLI_REFUSED ? ERR_POLICY : ERR_UNAVAILABLE;
}

static enum err run_here_or_in_enclave(const struct node_start *start, struct explain *why)
{
    char launcher[PATH_MAX];
    struct node_words wrapped;

    if (!enclave_is_chosen(start->dir)) {
        return run_to_end(start, why);
    }
    TRY(enclave_wrap(start, launcher, &wrapped, why));
    return run_to_end(&wrapped.start, why);
}

/* It shows the same kind of evidence as the CAS of this folder. */
static enum err run_program(const char *cas, uint64_t rate, struct explain *why)
{
    char program[PATH_MAX], rate_text[24];
    struct node_words w = {
        .start = {.dir = AT_FDCWD,
                  .program = program,
                  .node = NODE_BACKUP,
                  .argv = {"avocado-backup", "--cas", cas, "--cas-ca", "ca/ca.crt", "--out",
                           sealed_path, "--report", report_path, "--rate", rate_text, "--evidence",
                           "software:sw/platform"}}};
    json_t *settings;
    enum err err;

    if (!enclave_is_chosen(AT_FDCWD) && !cli_find_program("avocado-backup", program)) {
        explain(why, "the policy has the role `backup`, but avocado-backup is not beside this "
                     "program; install it");
        return ERR_UNAVAILABLE;
    }
    (void)snprintf(rate_text, sizeof(rate_text), "%" PRIu64, rate);
    settings = json_load_file("machine.json", 0, NULL);
    node_words_replace(&w, "--evidence",
                       node_words_evidence(
                           &w, json_string_value(json_object_get(settings, "evidence")), "backup"));
    err = run_here_or_in_enclave(&w.start, why);
    json_decref(settings);
    return err;
}

/* The file appears under its name only when it is complete and on disk. */
static enum err move_into_place(const char *path, uint64_t *ret_bytes, struct explain *why)
{
    const int fd = open(sealed_path, O_RDONLY | O_CLOEXEC);
    enum err err = OK;
    struct stat st;

    if (fd < 0) {
        return fail_file(sealed_path, why);
    }
    if (fstat(fd, &st) != 0 || fsync(fd) != 0) {
        err = fail_file(sealed_path, why);
    } else if (!rename_flushed(AT_FDCWD, sealed_path, path) &&
               (errno != EXDEV || !backup_copy(fd, path))) {
        err = fail_file(path, why);
    } else {
        *ret_bytes = (uint64_t)st.st_size;
    }
    (void)close(fd);
    return err;
}

enum err backup_attested_to_file(struct backup_job *j, const char *cas, const char *path,
                                 struct explain *why)
{
    json_t *report;

    interrupt_removes(sealed_path);
    TRY(run_program(cas, j->rate, why));
    report = json_load_file(report_path, 0, NULL);
    if (report == NULL) {
        explain(why, "avocado-backup has left no %s; is the disk full?", report_path);
        return ERR_IO;
    }
    j->records = field_unsigned(report, "records");
    j->broken.n = field_unsigned(report, "broken");
    j->is_one_instant = true;
    json_decref(report);
    if (j->broken.n != 0) {
        (void)snprintf(j->damaged_path, sizeof(j->damaged_path), "%s" BACKUP_DAMAGED, path);
        path = j->damaged_path;
    }
    return move_into_place(path, &j->bytes, why);
}
