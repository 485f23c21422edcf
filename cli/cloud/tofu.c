// SPDX-License-Identifier: Apache-2.0
#include "cli/cloud/tofu.h"

#include "admin/cli.h"
#include "admin/yaml_edit.h"
#include "os/slurp.h"
#include "os/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum { TEXT_MAX = 1 << 20 };

static char *read_file(const char *dir, const char *name)
{
    char path[PATH_MAX];
    uint8_t *text = NULL;
    size_t n = 0;

    if (dir[0] == '\0' || snprintf(path, sizeof(path), "%s/%s", dir, name) >= PATH_MAX ||
        slurp_at(AT_FDCWD, path, TEXT_MAX, &text, &n) != SLURP_OK) {
        return NULL;
    }
    return (char *)text;
}

/* The tools name different registries in the lock file, which tells who has used the folder. */
enum err tofu_find(const char *dir, char program[static PATH_MAX], struct explain *why)
{
    char *lock = read_file(dir, ".terraform.lock.hcl");
    const char *name;

    if (lock == NULL) {
        explain(why, "'tofu init' has not run in %s", dir);
        return ERR_USAGE;
    }
    name = strstr(lock, "opentofu") == NULL ? "terraform" : "tofu";
    free(lock);
    if (!cli_find_program(name, program)) {
        explain(why, "%s is not in PATH", name);
        return ERR_USAGE;
    }
    return OK;
}

/* Standard error stays ours, so that warnings cannot end up in the JSON. */
static bool redirect_output(const void *output)
{
    return dup2(*(const int *)output, STDOUT_FILENO) >= 0;
}

bool tofu_spawn(const char *const *argv, int output)
{
    int status = 0;
    pid_t child;

    (void)fflush(stdout);
    child = spawn(&(struct spawn){.argv = argv, .prepare = redirect_output, .arg = &output});
    while (child > 0 && waitpid(child, &status, 0) < 0) {
        if (errno != EINTR) {
            return false;
        }
    }
    return child > 0 && WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

enum err tofu_run(const char *program, const char *dir, const char *const words[static TOFU_WORDS],
                  int output, struct explain *why)
{
    char folder[PATH_MAX + 32];
    const char *const argv[] = {program, folder, words[0], words[1], words[2], words[3], NULL};

    (void)snprintf(folder, sizeof(folder), "-chdir=%s", dir);
    if (!tofu_spawn(argv, output)) {
        explain(why, "'%s %s' has failed in %s; see its output", program, words[0], dir);
        return ERR_UNAVAILABLE;
    }
    return OK;
}

enum err tofu_run_json(const char *program, const char *dir,
                       const char *const words[static TOFU_WORDS], json_t **ret,
                       struct explain *why)
{
    const int output = memfd_create("tofu", MFD_CLOEXEC);
    FILE *f = output < 0 ? NULL : fdopen(output, "r");
    enum err err;

    if (f == NULL) {
        explain(why, "cannot create a temporary file: %s", strerror(errno));
        return ERR_IO;
    }
    err = tofu_run(program, dir, words, output, why);
    if (err == OK) {
        *ret = fseek(f, 0, SEEK_SET) == 0 ? json_loadf(f, 0, NULL) : NULL;
    }
    (void)fclose(f);
    return err;
}

char *tofu_read_main(const char *dir)
{
    return read_file(dir, "main.tf");
}

const char *tofu_find_argument(const char *text, const char *name)
{
    const size_t n = strlen(name);

    for (const char *line = text; *line != '\0'; line = yaml_next_line(line)) {
        const char *at = line + strspn(line, " \t");

        if (strncmp(at, name, n) == 0) {
            at += n + strspn(at + n, " \t");
            if (*at == '=') {
                return at + 1 + strspn(at + 1, " \t");
            }
        }
    }
    return NULL;
}
