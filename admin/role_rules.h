// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_ROLE_RULES_H
#define ADMIN_ROLE_RULES_H

/*
 * Turns the file of --accept into the `evidence` block of one role. The file is such a block with
 * two additions, which apply to lists that are written on one line:
 *
 *   rtmr1@cas: [a]    counts only for the role cas
 *   mrtd: [a]         a key may be repeated, and its lists are joined
 *   mrtd: [b]
 *
 * The CAS sees neither, so they need no format level.
 */

#include "trusted/cas/policy/cas_amd_fixes.h"
#include "trusted/cas/policy/cas_policy.h"

/* Resolves both additions, and parses the result. Free *ret_text in any case. USAGE */
enum err role_rules_select(const char *rules, const char *role, char **ret_text,
                           struct attest_policy *ret, struct explain *why);
/* The same for a policy: a section `snp` that names no products gets `products`, a set of bits. If
 * it names no minimum either, it gets the default ones, and requires the alias check. */
enum err role_rules_make(const char *rules, const char *role, uint32_t products, char **ret_text,
                         struct explain *why);
/* The products for rules that replace or join those of this role: its own, or else the default. */
uint32_t role_rules_products(const struct cas_role *role);
/* Adds `entry` to this section of *text, which is on the heap and is replaced. USAGE */
enum err role_rules_insert(char **text, enum attest_kind section, const char *entry,
                           struct explain *why);

#endif
