// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_HOSTD_HOSTD_H
#define HOST_HOSTD_HOSTD_H

/*
 * avocado-hostd: the untrusted half of a replica in split mode. It has the sockets; the replica has
 * none. Nothing it does can do more harm than the network can.
 */

#include "host/net/handover.h"
#include "host/net/streamio.h"

#include <sys/types.h>

struct event_base;
struct hostd_streams;

/* Moves stream frames between the rings and TCP. IO: errno tells. */
enum err hostd_streams_open(struct event_base *base, const struct handover *h, const char *address,
                            uint16_t port, struct hostd_streams **ret);
/* Once the doorbell is connected, and before the event loop runs. IO */
enum err hostd_streams_start(struct hostd_streams *s, int bell);
void hostd_streams_close(struct hostd_streams *s);

/* From time to time: says whether there is a CPU limit, which the other half cannot read. */
void hostd_tell_cpu_limit(const struct handover *h);
/* The scheduler's time slice for this thread, and for those that it starts. */
void hostd_ask_for_slice(uint64_t ns);
/* In the process that is about to become an enclave: ignores SIGHUP and blocks SIGINT. */
void hostd_signals_shield(void);
/* In the host, from time to time: passes on a SIGINT that is pending for the enclave. */
void hostd_signals_relay(const struct handover *h, pid_t replica);

#endif
