// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_PROTECTION_H
#define CLI_STATUS_PROTECTION_H

/* What status, top and the console say about TEEs. Only the CAS, which judged the evidence, can
 * call a member protected; a node's own report can only admit that it is not. */

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct protection {
    bool is_protected;
    const char *title; /* such as "SOFTWARE, NOT PROTECTED" */
    char detail[2304]; /* the members by TEE, whom their evidence trusts, and what is open */
};

/* `health` is NULL if the CAS does not answer. */
struct protection protection_of(const json_t *health, bool a_node_says_software);
/* A new array that names, once each, whom the members' vTPMs make the cluster trust. */
json_t *protection_trusts(const json_t *health);
/* "unknown" if the CAS does not say, or speaks of another incarnation. */
const char *protection_tee(const json_t *health, uint64_t node, uint64_t incarnation);

#endif
