// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_LATE_DATES_H
#define GATEWAY_ENGINE_LATE_DATES_H

/* Corrects the end of a key that was given a date by a slow write (GW-66). */

#include "gateway/engine/engine.h"

struct batch;
struct call;

/* Whether a request that took so long may have moved a date by more than is tolerated. */
bool late_dates_is_slow(const struct user *u, uint64_t took_ms);

/* For a write of a date that a call has sent by itself, and that has succeeded. The call does not
 * end before the correction. */
void late_dates_correct_request(struct call *c, const struct ask *write, struct avo_tag version);

/* For a batch whose commit has ended. Returns true if the batch now awaits corrections. */
bool late_dates_correct_batch(struct batch *b);

#endif
