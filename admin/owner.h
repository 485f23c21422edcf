// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_OWNER_H
#define ADMIN_OWNER_H

/* The owner's way to the CAS of any cluster: by a folder, or by options from any machine. */

#include "admin/cas_link.h"
#include "admin/cli.h"

struct owner {
    const char *dir; /* NULL: the default */
    struct cas_link_files files;
};

/* --dir, --cas, --ca, --owner-key */
enum { OWNER_OPTIONS = 4 };
void owner_options(struct owner *o, struct option_spec to[static OWNER_OPTIONS]);
/* NULL if the options name the CAS without a folder. */
const char *owner_folder(const struct owner *o);
/* An order must not reach the cluster in `dir` when --cluster names another. An exit code. */
int owner_check_cluster(const struct cli *c, const char *dir);
/* Returns an exit code, after cli_fail unless it is CLI_OK. */
int owner_open(const struct cli *c, const struct owner *o, struct cas_link *ret);

#endif
