// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_PROCESSORS_H
#define CLI_OWNER_PROCESSORS_H

/*
 * Pins a policy to the owner's processors, by the keys `ppid`, `chip_id` and `csp_id` (ROS-12).
 * *policy is its text on the heap, and is replaced.
 */

#include "trusted/cas/policy/cas_policy.h"

#include <jansson.h>

/* Pins each section of evidence that has no pin to the processors in `health`, which the CAS has
 * told its owner. UNAVAILABLE: it does not know them all yet. POLICY, USAGE */
enum err processors_pin(char **policy, const json_t *health, struct explain *why);
/* Adds a `ppid` or `chip_id` to every list of that key. USAGE */
enum err processors_approve(char **policy, const char *id, struct explain *why);
/* Gives each role the pins that it had in `former`, unless its new rules have their own. USAGE */
enum err processors_keep(char **policy, const struct cas_policy *former, struct explain *why);
/* Prints each processor in `health` with the address of a process on it. */
void processors_print(const json_t *health);

#endif
