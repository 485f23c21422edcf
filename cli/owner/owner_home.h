// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_OWNER_HOME_H
#define CLI_OWNER_OWNER_HOME_H

/*
 * The owner's folder of a cluster whose CAS runs in guests (docs/operate/guests.md). It is laid out
 * like that of `avocado init`, but nothing runs there.
 *
 *   cmd_guests.c     the command, and what is read from the folder
 *   owner_init.c    makes the keys and the first policy
 *   owner_bootstrap.c   hands them to an attested guest, and stores its CA
 *   owner_accept.c  puts the rules of a file into each role
 */

#include "admin/cas_link.h"
#include "admin/cli.h"
#include "client/login/cas_proof.h"
#include "trusted/cas/policy/cas_policy.h"

enum { OWNER_ANSWER_MS = 10000, OWNER_PATH_MAX = PATH_MAX + 32 };

/* Begins zeroed. */
struct owner_home {
    const char *dir;
    char *policy_text; /* of policy.yaml */
    struct cas_policy *policy;
    struct cas_link cas;     /* with the owner's key */
    struct cas_proof *proof; /* of the last owner_home_attest */
};

/* USAGE. owner_home_close in any case. */
RESULT owner_home_open(struct owner_home *g, const char *dir, struct explain *why);
void owner_home_close(struct owner_home *g);
const char *owner_home_path(const char *dir, const char *name, char to[static OWNER_PATH_MAX]);
/* Judges the process at `address` by the policy's role `cas`. From then on g->cas reaches only that
 * process. AUTH, UNAVAILABLE */
RESULT owner_home_attest(struct owner_home *g, const char *address, struct explain *why);
/* Prints what the guests' settings must say; returns an exit code. */
int owner_print_settings(const struct cli *c, const char *dir);

/* Replaces *policy, which is on the heap, by one whose roles have the rules of this file. USAGE */
RESULT owner_apply_rules(char **policy, bool has_gateway, const char *path, struct explain *why);
/* Prints a warning for each kind of unsafe rule. */
void owner_warn(const struct cas_policy *policy);

int owner_accept(const struct cli *c, const char *dir, bool is_offline, const char *path);
int owner_init(struct cli *c, int argc, char **argv);
int owner_bootstrap(struct cli *c, const char *dir);

#endif
