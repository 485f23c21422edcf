// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_ACCEPT_H
#define ADMIN_ACCEPT_H

/* What a policy accepts of a program: the option --accept, and the hashes of software mode. */

#include "trusted/cas/policy/cas_policy.h"

struct accepted {
    char *rules;         /* of evidence; heap, to be freed in any case */
    bool is_list;        /* They come from a list of measurements. */
    bool is_cloud_list;  /* The file is refused, and `rules` has its text for cloud_list.h. */
    bool has_bare_snp;   /* They accept SEV-SNP without a vTPM. */
    bool names_programs; /* They name single programs (SGX, software), not only whole guests. */
};

/* `value` is a measurement of SGX or SNP, or a file with rules of evidence (role_rules.h) or a list
 * of measurements (measurement_list.h). The rules are checked for this role, and returned for all
 * roles. USAGE */
enum err accept_read(const char *option, const char *value, const char *role, struct accepted *ret,
                     struct explain *why);
/* The n-th program that a role may run in software mode. If there is none, `to` stays. */
bool accept_nth_program(const struct cas_role *role, uint32_t n,
                        char to[static 2 * MEASUREMENT_LEN + 1]);

#endif
