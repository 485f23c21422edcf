// SPDX-License-Identifier: Apache-2.0
#ifndef OS_QUOTA_H
#define OS_QUOTA_H

/*
 * What this process may have of its machine: memory and processors, as the machine has them and as
 * control groups (containers, units of systemd) limit them. Versions 1 and 2, from the group of the
 * process up to the root, for the tightest limit holds. The kernel kills who takes more memory.
 */

#include <stdbool.h>
#include <stdint.h>

struct quota {
    uint64_t memory, memory_free; /* bytes; 0: unknown */
    bool is_limited;              /* by a control group, and not by what the machine has */
    uint32_t cpu_milli;           /* thousandths of a processor; 0: no limit */
};

/* `root`: an open folder below which proc/ and sys/ lie: "/", or an imitation. */
void quota_read(int root, struct quota *ret);
/* The same of "/". */
void quota_of_process(struct quota *ret);
/* Whether this process has a CPU limit that is lower than the machine's number of processors. */
bool quota_can_throttle(void);
/* How many processors this process can keep busy: those of its affinity, but no more than its CPU
 * limit, rounded down. It is at least 1. A number in $AVOCADO_CORES takes its place. */
uint32_t quota_usable_cores(void);

#endif
