// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_ADMISSION_H
#define DAEMONS_REPLICA_ADMISSION_H

/* Which evidence the CAS accepted for this process (CAS-80). Without a CAS it is software. */

#include <jansson.h>
#include <stdbool.h>

/* From the answer to the join, before any thread starts. */
void admission_take(const json_t *answer);
const char *admission_tee(void);
bool admission_is_protected(void);
void admission_log(void);

#endif
