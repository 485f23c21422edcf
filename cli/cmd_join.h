// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_CMD_JOIN_H
#define CLI_CMD_JOIN_H

/* `avocado join` without its command line, for `avocado init --or-join` and `avocado host`. */

#include "admin/supervisor/machine/machine.h"

struct join {
    const char *cas, *dir, *invite, *owner, *address, *listen, *pod, *guest;
    const char *poll, *cpus, *arena_dir, *memory;
    const char *io, *dpdk_ports, *dpdk_eal, *evidence, *collateral, *enclave, *las;
    const struct invite *known_invite; /* in place of `invite`, which may be standard input */
    struct machine_enclave in_enclave;
    struct machine_zone zone;
    const char *for_cas[MACHINE_CAS_OPTIONS];
    const char *gateway_options;
    uint64_t node, port, listen_port, gateway_port;
    bool is_only_node, allows_small_disk;
};

/* Checks the options and prepares the folder, for machine_start. machine_close in any case. */
enum err join_prepare(struct machine *m, const struct join *o, struct explain *why);
/* Both steps. Returns the exit code. machine_close in any case. */
int join_run(struct machine *m, const struct join *o);

#endif
