// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_PROGRESS_H
#define CLIENT_CORE_CORE_PROGRESS_H

/* Deadlines that leave time for long values (CLI-1, RPC-30), if core_config.extends_timeouts. */

#include "client/core/core_ops.h"

/* A new operation whose key and value are not inline. */
void core_progress_begin(struct core *c, struct op *o);
/* A write has reached its coordinator too late (ONCE-2), and is sent again. */
void core_progress_retry(const struct core *c, struct op *o);
/* CLI-53: a coordinator has had too little time to write back a get's value of this length. */
void core_progress_write_back(const struct core *c, struct op *o, size_t bytes);
/* Moves the deadline after progress. Returns until when no other node is to be asked. */
uint64_t core_progress_alarm(const struct core *c, struct op *o);
/* TXN-21: an operation of a transaction takes over the deadline that progress has moved. */
void core_progress_follow(struct op *o);
/* TXN-22: the transaction for which the operation waits has made progress. */
void core_progress_heartbeat(const struct core *c, struct op *o);

#endif
