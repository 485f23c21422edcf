// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_SPANS_H
#define SIM_CHECK_SPANS_H

/*
 * Checks the rules that keep a commit across shards whole on one node's disks (STG-45, STG-47). A
 * client notices a breach only if the power fails at that moment and another node's disk is lost
 * too. So these checks compare the node with its simulated disks at every opportunity instead.
 */

#include "sim/run.h"
#include "trusted/wire/write_name.h"

enum { SPANS_FLUSHED_MAX = 64 };

/* The spans that a journal's last flush has found recorded. */
struct flushed_spans {
    uint32_t n;
    bool has_overflowed;
    struct write_name names[SPANS_FLUSHED_MAX];
};

/* A flush of this shard's journal is about to complete. */
void spans_check_flush(struct run *r, uint8_t process, uint32_t shard, struct flushed_spans *seen);
/* No shard serves while another has yet to apply the commits of a return from disks. */
void spans_check_return(struct run *r, uint8_t process);

#endif
