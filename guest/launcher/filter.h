// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_LAUNCHER_FILTER_H
#define GUEST_LAUNCHER_FILTER_H

/* The seccomp filters of the guest's processes. */

enum filter {
    /* These deny the system calls that only an attacker would need. */
    FILTER_ROLE,
    FILTER_SUPERVISOR, /* It leaves what avocado-launcher needs to start a role. */
    /* These allow only what their programs use. */
    FILTER_FILES,
    FILTER_NETWORK,
    FILTER_DHCP,
};

/* All but FILTER_SUPERVISOR, which only root can load, set no_new_privs. Returns 0 or an errno. */
int filter_load(enum filter filter);

#endif
