// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_RELEASE_H
#define ADMIN_SUPERVISOR_RELEASE_H

/* The programs of one release in a folder, as `avocado upgrade` needs to know them. */

#include "admin/supervisor/found.h"

enum { RELEASE_ID_MAX = 128 };

struct release {
    char folder[PATH_MAX]; /* where `avocado` really is: a supervisor starts what lies beside it */
    char version[64];
    struct levels levels;
    struct found_measured measured;
    char id[RELEASE_ID_MAX]; /* differs if any of the programs does */
};

/* Measures the programs and runs each for its version. `with_hostd`: avocado-hostd is needed, too.
 * USAGE: one is missing, does not run here, or is of another release than the others. IO */
enum err release_inspect(const char *folder, bool with_hostd, struct release *ret,
                         struct explain *why);

/* Makes it name the replica for enclaves in the place of avocadod. USAGE, IO */
enum err release_use_enclave(struct release *r, struct explain *why);

/* The `id` that release_inspect gives without avocado-hostd, found without running anything. IO */
enum err release_identify(const char *folder, char ret_id[static RELEASE_ID_MAX],
                          struct explain *why);
/* Nobody but root and this user can change the programs or the way to them. POLICY, IO */
enum err release_check_owners(const char *folder, struct explain *why);
/* The folder of this program. */
bool release_own_folder(char to[static PATH_MAX]);

#endif
