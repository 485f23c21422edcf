// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_POLICY_EDIT_H
#define ADMIN_POLICY_EDIT_H

/*
 * Changes to the text of a policy that leave the rest as its owner wrote it, comments included.
 * Measurements are found as items of YAML lists in either style, `[a, b]` or `- a`, quoted or not,
 * in either case. The CAS judges the result like any other policy.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The value of the key `policy`, or 0 if there is none. */
uint64_t policy_edit_number(const char *policy);
/* The same policy with the next version; heap. NULL: it has no version, or out of memory. */
char *policy_edit_next(const char *policy);
/* A copy whose block `configuration` has this size under `key`; heap. NULL: that is not written as
 * a block, or out of memory. */
char *policy_edit_size(const char *policy, const char *key, uint64_t bytes);
/* The same for any scalar, which is written as it is given. */
char *policy_edit_setting(const char *policy, const char *key, const char *value);
/* The same in the block `gateway`. */
char *policy_edit_gateway(const char *policy, const char *key, const char *value);
/* A copy with one more role; heap. NULL: `roles` is not written as a block, or out of memory. */
char *policy_edit_add_role(const char *policy, const char *role, const char *evidence);
/* A copy in which this role has other evidence; heap. NULL: there is no such role,
 * its evidence is no block, or out of memory. */
char *policy_edit_evidence(const char *policy, const char *role, const char *evidence);
/* The same, but only the list `mrenclave: [...]` is taken from `evidence`. NULL also if either has
 * none, or the role has several. */
char *policy_edit_programs(const char *policy, const char *role, const char *evidence);
struct policy_rule {
    const char *role, *section, *key;
};
/* A copy in which this rule of evidence has another value; heap. NULL: the policy lacks the rule,
 * or out of memory. */
char *policy_edit_rule(const char *policy, const struct policy_rule *rule, const char *value);
/* The same, but it adds a rule that the section lacks. */
char *policy_edit_put_rule(const char *policy, const struct policy_rule *rule, const char *value);
/* A copy with this value, of one line, for a top-level key; NULL removes the key. */
char *policy_edit_top(const char *policy, const char *key, const char *value);
/* A setting that is turned off loses its other parts, so a comment "# LABEL: VALUE" keeps them
 * until it is turned on again. Returns a copy with that comment, or without it if `value` is empty;
 * heap. Returns nullptr without memory. */
char *policy_edit_note(const char *policy, const char *label, const char *value);
/* Writes that comment's value, or an empty text. */
void policy_edit_read_note(const char *policy, const char *label, char *to, size_t size);
bool policy_edit_names(const char *policy, const char *measurement);
/* A copy in which `added` follows `beside` in every list that has it; heap. NULL: out of memory. */
char *policy_edit_add(const char *policy, const char *beside, const char *added);
/* Takes the measurement out of every list, in place. */
void policy_edit_remove(char *policy, const char *measurement);

/* Whether a role of this policy admits Milan. With `only_unnamed`, only rules without `products`
 * count. Returns false for an invalid policy. */
bool policy_admits_milan(const char *text, bool only_unnamed);
/* Prints a warning if this policy accepts Milan, or SEV-SNP hosts without AMD's newest fixes. */
void policy_warn_of_firmware(const char *text);

#endif
