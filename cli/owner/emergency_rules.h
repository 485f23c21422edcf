// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_EMERGENCY_RULES_H
#define CLI_OWNER_EMERGENCY_RULES_H

#include "trusted/cas/policy/cas_policy.h"

/*
 * The keys ROLE_evidence of an emergency that admits the firmware of the cluster's machines
 * (CAS-13). `firmware` is that list of the CAS's health, or NULL if nothing is known of the
 * machines. The result is empty if there is nothing to relax.
 */
json_t *emergency_rules(const struct cas_policy *policy, const json_t *firmware);

struct emergency_block {
    const char *until, *reason;
    json_t *rules; /* NULL removes the emergency. */
};
/* Replaces *policy, which is on the heap, by one with this emergency. USAGE */
enum err emergency_write(char **policy, const struct emergency_block *block, struct explain *why);

/* What verified evidence says about a machine, as an entry of the list `firmware`. */
json_t *emergency_describe_machine(const struct attest_verdict *verdict);
/* Asks each member of the CAS for its evidence, and returns a list like that of the CAS's health.
 * `via` is one more address, or "". Returns NULL if no member shows genuine evidence. *why is
 * set to the last failure, if there is any. */
json_t *emergency_ask_machines(const struct cas_policy *policy, const char *via,
                               struct explain *why);

/* Whether these rules admit firmware with any advisory. */
bool emergency_rules_are_unlimited(const json_t *rules);
/* Prints a line for each distinct rule. */
void emergency_rules_print(const json_t *rules);

#endif
