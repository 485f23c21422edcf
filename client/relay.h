// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_RELAY_H
#define CLIENT_RELAY_H

/*
 * avo_fd under Gramine, which has no timerfd and cannot poll an epoll descriptor. A thread waits
 * for the client's sockets and for its deadline, and makes an eventfd readable. The thread reads
 * no socket and touches nothing of the client.
 */

#include <stdbool.h>
#include <stdint.h>

struct relay;

/* `interrupt` is an eventfd in `epoll`, registered as CLIENT_EVENT_TIMER. Both are borrowed.
 * NULL: no memory, descriptor or thread. */
struct relay *relay_start(int epoll, int interrupt);
/* Level-triggered like the epoll descriptor; only relay_arm resets it. */
int relay_fd(const struct relay *r);
/* The client has done its work, and is due again at this time (UINT64_MAX: never). */
void relay_arm(struct relay *r, uint64_t at_ns);
/* NULL is allowed. A forked child has no thread to stop. */
void relay_stop(struct relay *r, bool is_forked);

#endif
