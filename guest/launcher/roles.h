// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_LAUNCHER_ROLES_H
#define GUEST_LAUNCHER_ROLES_H

/* What each role of a shared guest may be started with. packaging/guest/root/start-host has the
 * same paths and the supervisor's user. */

#include <stdbool.h>
#include <sys/types.h>

enum { SUPERVISOR_UID = 100, ROLE_OPTIONS_MAX = 16, ROLE_SHARES_MAX = 6 };

struct role_option {
    const char *name;
    const char *pattern; /* for fnmatch; NULL if the option has no value */
    bool is_required;
};

/* A folder of the guest that appears in the role's sandbox. */
struct role_share {
    const char *inside;
    const char *outside; /* NULL: the supervisor's folder at the same path, if it exists */
};

struct role {
    const char *program; /* in /bin */
    uid_t uid;           /* also its group */
    int nice;
    const char *working_dir;
    struct role_option options[ROLE_OPTIONS_MAX]; /* Both lists end with an empty entry. */
    struct role_share shares[ROLE_SHARES_MAX];
};

/* Returns NULL if no role runs this program. */
const struct role *role_find(const char *program);
/* Returns the first option that is not permitted or is missing, or NULL if there is none. */
const char *role_check_arguments(const struct role *role, char *const *arguments);

#endif
