// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_ACTIVITY_H
#define ADMIN_SUPERVISOR_ACTIVITY_H

/* Tells a busy process from one that hangs. Neither answers in time, but a restart helps only the
 * second, and makes all clients of the first log in again. */

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* The last sample; it begins zeroed. */
struct activity {
    uint64_t at_ms, cpu_ms;
};

/* Whether the process has worked since the last sample, or waits for a processor or for paging. */
bool activity_is_busy(struct activity *last, pid_t pid);

#endif
