// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_PROBES_H
#define SIM_REDIS_PROBES_H

/*
 * A probe is a fixed request whose reply does not depend on the data. Probes run between the other
 * requests, and so share pipelines, batches and Lua interpreters with them. They need RESP2 and a
 * user with all rights.
 */

#include "common/prng.h"
#include "gateway/resp/reply.h"

struct probe;

const struct probe *probe_draw(struct prng *p);
/* Appends its commands, and returns their number. */
size_t probe_put(const struct probe *probe, struct reply *to);
/* Takes the reply to its last command. */
bool probe_accepts(const struct probe *probe, struct bytes reply);

#endif
