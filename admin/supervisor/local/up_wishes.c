// SPDX-License-Identifier: Apache-2.0
/* Checks the options of `avocado up`, and that its programs are there. */
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/io_kind.h"
#include "admin/supervisor/local/up.h"
#include "os/cpus.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <unistd.h>

static int find_programs(struct up *u)
{
    static const char *const needed[] = {"avocadod", "avocado-cas", "avocado-las", "avocado-hostd",
                                         "avocado"};

    for (size_t i = 0; i < countof(needed); i++) {
        if ((u->is_split || strcmp(needed[i], "avocado-hostd") != 0) &&
            !cli_find_program(needed[i], u->program)) {
            return cli_fail(u->cli, CLI_UNAVAILABLE, "NO_PROGRAM",
                            "%s is neither beside this program nor in PATH; install or build it",
                            needed[i]);
        }
    }
    return 0; /* the last one was ours */
}

static int check_cpus(const struct up *u)
{
    struct cpus cpus;
    uint16_t bad;

    if (!up_has_cpus(u)) {
        return 0;
    }
    if (!cpus_parse(u->cpus, &cpus)) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE",
                        "--cpus %s: must be auto, any, or a list such as 0-3,8", u->cpus);
    }
    if (!cpus_allowed(&cpus, &bad)) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE",
                        "--cpus %s: processes started from here may not run on processor %u; "
                        "`taskset -pc $$` shows where they may",
                        u->cpus, bad);
    }
    return 0;
}

/* A folder that has run in enclaves keeps to them. */
static int check_enclave(struct up *u)
{
    int dir = open(u->dir, O_DIRECTORY | O_CLOEXEC);
    struct explain why = {{0}};

    if (dir >= 0) {
        u->in_enclave = u->in_enclave || enclave_is_chosen(dir);
        (void)close(dir);
    }
    if (!u->in_enclave) {
        return 0;
    }
    if (u->io != NULL && strcmp(u->io, "udp") != 0 && !io_is_split(u->io)) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE",
                        "--io %s: in enclaves it must be ring (the default), ring+shm or udp",
                        u->io);
    }
    return enclave_check_programs(&why) == OK
               ? 0
               : cli_fail(u->cli, CLI_UNAVAILABLE, "NO_PROGRAM", "%s", why.text);
}

int up_check_wishes(struct up *u)
{
    const struct found_wishes *w = &u->wishes;
    uint64_t nodes = w->nodes == 0 ? 3 : w->nodes;
    int code = check_enclave(u);

    if (code != 0) {
        return code;
    }
    if (u->cli->cluster != NULL) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE", "up takes --dir, not --cluster");
    }
    if (w->factor % 2 == 0 && w->factor != 0) {
        return cli_fail(
            u->cli, CLI_USAGE, "USAGE",
            "--rf %u: must be 1, 3, 5 or 7: an even number survives no more losses than "
            "one fewer",
            (unsigned)w->factor);
    }
    if (w->factor > nodes) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE",
                        "--rf %u: %u nodes cannot keep each key %u times; give more --nodes or a "
                        "lower --rf",
                        (unsigned)w->factor, (unsigned)nodes, (unsigned)w->factor);
    }
    if (w->enclave_memory > (w->workers == 0 ? 1 : w->workers) * ENCLAVE_MEMORY_SHARD_MAX) {
        return cli_fail(
            u->cli, CLI_USAGE, "USAGE",
            "--enclave-memory: %u workers can use %u GiB at most; give less, or more "
            "--workers",
            (unsigned)(w->workers == 0 ? 1 : w->workers),
            (unsigned)((w->workers == 0 ? 1 : w->workers) * (ENCLAVE_MEMORY_SHARD_MAX >> 30)));
    }
    u->is_split = u->io == NULL ? u->in_enclave : io_is_split(u->io);
    if (u->io != NULL && strcmp(u->io, "udp") != 0 && strcmp(u->io, "shm") != 0 &&
        strcmp(u->io, "dpdk") != 0 && !u->is_split) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE",
                        "--io %s: must be udp, shm, ring, ring+shm or dpdk", u->io);
    }
    if (u->poll != NULL && strcmp(u->poll, "adaptive") != 0 && strcmp(u->poll, "busy") != 0 &&
        strcmp(u->poll, "never") != 0) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE", "--poll %s: must be adaptive, busy or never",
                        u->poll);
    }
    if (u->memory != NULL && strcmp(u->memory, "auto") != 0 && strcmp(u->memory, "secret") != 0 &&
        strcmp(u->memory, "huge") != 0) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE", "--memory %s: must be auto, secret or huge",
                        u->memory);
    }
    if (u->restart != NULL && strcmp(u->restart, "yes") != 0 && strcmp(u->restart, "no") != 0) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE", "--restart %s: must be yes or no", u->restart);
    }
    if (check_cpus(u) != 0) {
        return CLI_USAGE;
    }
    return find_programs(u);
}
