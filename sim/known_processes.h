// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_KNOWN_PROCESSES_H
#define SIM_KNOWN_PROCESSES_H

/* The simulator's keeper also stands for the supervisors: it starts processes and sees them end. */

#include "trusted/membership/keeping.h"

/* A process that the keeper knows: it was started under that incarnation, by this keeper or by the
 * one before. It stays known until its member has left the configuration and it has ended. */
struct keeping_process {
    uint32_t node, incarnation;
    bool runs;
};

/* A keeper begins where another one ended. Of a member without a process it cannot be known whether
 * it ever ran: its memory counts as lost. */
void keeping_adopt(struct config_register *r, const struct keeping_process *p, uint32_t n);

/* The next member of what is handed out that has no process and whose node is free; NULL: none.
 * Every incarnation is started once at most (MEM-3). */
const struct cluster_member *keeping_to_start(const struct cluster *latest,
                                              const struct keeping_process *p, uint32_t n);

#endif
