// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_BALANCE_H
#define GATEWAY_SERVER_BALANCE_H

/* Distributes the busy connections evenly among the engines and the I/O threads that are in use,
 * and takes all connections from the other threads. */

#include "gateway/server/threads.h"

/* While all threads are paused, and no mail is under way. Returns false if work is left, because
 * a pause must stay short or a twin has yet to connect. */
bool balance_connections(struct threads *all);

#endif
