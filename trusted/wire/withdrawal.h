// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_WITHDRAWAL_H
#define TRUSTED_WIRE_WITHDRAWAL_H

/*
 * ONCE-22: a withdrawal is the repetition of a named write with the condition that its key has the
 * version below. No key ever has it, so every release refuses the write unless it has happened.
 * The replica also stops its own work on that write.
 */

#include "trusted/wire/client_wire.h"

/* The greatest timestamp, and the writer 2. */
static const uint8_t withdrawal_version[TAG_WIRE_LEN] = {0xff, 0xff, 0xff, 0xff, 0xff,
                                                         0xff, 0xff, 0xff, 2};

static inline bool client_request_is_withdrawal(const struct client_request *m)
{
    return m->name.claim != 0 && m->terms.when == CLIENT_IF_VERSION &&
           bytes_equal(m->value, (struct bytes){withdrawal_version, sizeof(withdrawal_version)});
}

#endif
