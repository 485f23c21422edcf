// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/enclave.h"

#include "admin/cli.h"
#include "admin/supervisor/capture.h"
#include "common/check.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char launcher[] = "avocado-enclave";
static const char runtime_file[] = "enclave/runtime"; /* The launcher writes it. */
static const char bundle_link[] = "enclave/chosen";
static const char software[] = "software:";

enum err enclave_check_programs(struct explain *why)
{
    static const char *const ours[] = {launcher, ENCLAVE_REPLICA};
    char path[PATH_MAX];

    if (!cli_find_program("gramine-direct", path)) {
        explain(why, "--enclave needs Gramine, and gramine-direct is not in PATH; install Gramine "
                     "1.9 (https://gramine.readthedocs.io), or leave out --enclave");
        return ERR_UNAVAILABLE;
    }
    for (size_t i = 0; i < countof(ours); i++) {
        if (!cli_find_program(ours[i], path)) {
            explain(why, "%s is neither beside this program nor in PATH; install or build it",
                    ours[i]);
            return ERR_UNAVAILABLE;
        }
    }
    return OK;
}

/* An enclave sees only the cluster's folder, so other folders are linked into it. */
static enum err link_folder(int dir, const char *target, const char *name, struct explain *why)
{
    (void)mkdirat(dir, "enclave", 0700);
    (void)unlinkat(dir, name, 0);
    if (target != NULL && symlinkat(target, dir, name) != 0) {
        explain(why, "cannot make the link %s: %s", name, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

enum err enclave_link_bundle(int dir, const char *bundle, struct explain *why)
{
    return link_folder(dir, bundle, bundle_link, why);
}

enum err enclave_choose(int dir, const char *bundle, bool needs_sgx, struct explain *why)
{
    char program[PATH_MAX], said[CAPTURE_LINE_MAX];
    const char *const argv[] = {program, "prepare", NULL};

    TRY(enclave_check_programs(why));
    TRY(enclave_link_bundle(dir, bundle, why));
    if (!cli_find_program(launcher, program) || !capture_last_line(dir, argv, "", said)) {
        explain(why, "%s", said);
        return ERR_UNAVAILABLE;
    }
    if (needs_sgx && strcmp(said, "gramine-sgx") != 0) {
        explain(why, "--evidence sgx needs gramine-sgx and access to /dev/sgx_enclave; 'avocado "
                     "doctor' says what this machine lacks");
        return ERR_UNAVAILABLE;
    }
    return OK;
}

void enclave_fit_replica(int dir, uint64_t enclave_memory, uint32_t workers)
{
    char text[64];
    const int n =
        snprintf(text, sizeof(text), "%llu %u\n", (unsigned long long)enclave_memory, workers);

    if (enclave_memory != 0 && enclave_is_chosen(dir)) {
        (void)replace_file(dir, "enclave/replica", 0600, text, (size_t)n);
    }
}

void enclave_forget(int dir)
{
    const char *const argv[] = {"rm", "-rf", "enclave", NULL};
    char said[CAPTURE_LINE_MAX];

    if (faccessat(dir, "enclave", F_OK, 0) == 0) {
        (void)capture_last_line(dir, argv, "", said);
    }
}

bool enclave_is_chosen(int dir)
{
    return faccessat(dir, runtime_file, F_OK, 0) == 0;
}

const char *enclave_runtime(int dir, char to[static ENCLAVE_RUNTIME_MAX])
{
    (void)slurp_into(dir, runtime_file, to, ENCLAVE_RUNTIME_MAX);
    to[strcspn(to, "\n")] = '\0';
    return to[0] == '\0' ? NULL : to;
}

void enclave_print(int dir)
{
    char runtime[ENCLAVE_RUNTIME_MAX];

    if (enclave_runtime(dir, runtime) != NULL) {
        cli_print("Enclaves run under %s%s\n", runtime,
                  strcmp(runtime, "gramine-sgx") == 0
                      ? "."
                      : ": Gramine's library OS without SGX, which protects nothing.");
    }
}

/* A launcher is a manifest that the operator has made. */
bool enclave_takes(const struct node_start *s)
{
    return !s->is_launcher && enclave_is_chosen(s->dir) &&
           (node_process_is_replica(s->node) || s->node == NODE_CAS || s->node == NODE_GATEWAY);
}

static bool is_for_hostd(const char *option)
{
    return strcmp(option, "--io") == 0 || strncmp(option, "--dpdk-", strlen("--dpdk-")) == 0;
}

/* `words` are the options of the daemon. */
static enum err add_options(int dir, const char *const *words, bool is_split, struct node_words *w,
                            struct explain *why)
{
    for (; *words != NULL; words++) {
        const char *option = words[0], *value = words[1] == NULL ? "" : words[1];

        if (strcmp(option, "--las") == 0) { /* Without SGX no LAS can identify an enclave. */
            node_words_add(w, "--evidence", "software:sw/platform");
        } else if (strcmp(option, "--collateral") == 0) {
            TRY(link_folder(dir, value, "enclave/collateral", why));
            node_words_add(w, option, "enclave/collateral");
        } else if (strcmp(option, "--evidence") == 0 &&
                   strncmp(value, software, strlen(software)) == 0 &&
                   value[strlen(software)] == '/') {
            TRY(link_folder(dir, value + strlen(software), "enclave/platform", why));
            node_words_add(w, option, "software:enclave/platform");
        } else if (strcmp(option, "--seal-key") != 0 && strcmp(option, "--arena-dir") != 0 &&
                   !(is_split && is_for_hostd(option))) {
            node_words_flag(w, option);
            continue;
        }
        words += words[1] != NULL;
    }
    return OK;
}

enum err enclave_wrap(const struct node_start *s, char program[static PATH_MAX],
                      struct node_words *ret, struct explain *why)
{
    const bool is_split = strcmp(s->argv[0], "avocado-hostd") == 0;
    const char *const *daemon = s->argv;

    if (!cli_find_program(launcher, program)) {
        explain(why, "%s is neither beside this program nor in PATH; install it", launcher);
        return ERR_IO;
    }
    ret->start = (struct node_start){.dir = s->dir,
                                     .program = program,
                                     .node = s->node,
                                     .argv = {launcher, "run"},
                                     .is_launcher = true,
                                     .hears_only_term = !is_split};
    for (size_t i = 1; s->argv[i] != NULL; i++) {
        node_words_add(ret, "--arena-dir",
                       strcmp(s->argv[i - 1], "--arena-dir") == 0 ? s->argv[i] : NULL);
    }
    if (is_split) {
        for (; *daemon != NULL && strcmp(*daemon, "--") != 0; daemon++) {
            node_words_flag(ret, *daemon);
        }
        CHECK(*daemon != NULL);
        for (const char *const *at = ++daemon; *at != NULL; at++) {
            node_words_add(ret, *at, is_for_hostd(*at) ? at[1] : NULL);
        }
        node_words_flag(ret, "--");
    }
    node_words_flag(ret, is_split ? node_process_program(s->node) : s->argv[0]);
    return add_options(s->dir, daemon + 1, is_split, ret, why);
}
