// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_ADMISSION_H
#define CLI_ATTEST_ADMISSION_H

/*
 * Compares what a cluster admits, as GET /v1/admission describes it, with the rules of `avocado
 * verify --accept` (CAS-14). The cluster passes only if those rules accept everything that it does.
 */

#include "admin/cloud_list.h"
#include "trusted/attest/attest.h"

#include <jansson.h>

struct admission_limits {
    const char *rules;                         /* of all roles, from accept_read */
    const struct attest_roots *software_roots; /* NULL: any */
    bool allows_emergency;                     /* It may admit demoted firmware. */
    const struct cloud_platform *cloud;        /* NULL, or the caller checks its firmware */
};

struct admission_result {
    json_t *excess;    /* {role, rule, message} for each way in which the cluster admits more */
    json_t *unchecked; /* names of members whose program the CAS cannot vouch for */
    json_t *firmware;  /* the set of registers that is left to the caller */
};

/* End *ret in any case. MALFORMED: this release cannot read the description. FULL */
enum err admission_compare(const json_t *admission, const struct admission_limits *limits,
                           struct admission_result *ret, struct explain *why);
void admission_result_end(struct admission_result *r);

/* Whether every section of the rules restricts which program runs. If not, *why says so. */
bool admission_names_programs(const struct attest_policy *rules, struct explain *why);

void admission_print(const json_t *admission);

#endif
