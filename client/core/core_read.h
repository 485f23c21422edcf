// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CORE_CORE_READ_H
#define CLIENT_CORE_CORE_READ_H

/*
 * The client's side of an atomic read (ATR-4). The read is one operation, CLIENT_READ, whose value
 * lists all keys. It ends with OK and the RESULTS of read_wire.h, or with CONFLICT if a replica has
 * declined it. Otherwise it fails like a get.
 */

#include "client/core/core.h"
#include "trusted/wire/read_wire.h"

struct core_read {
    const struct bytes *keys;
    uint32_t n; /* 1..READ_KEYS_MAX, all of one part */
    bool values, times;
};

/* The longest body that this read can have. */
size_t core_read_body_max(const struct core_read *read);
/* Fills in the operation, the part and the body of `q`. Returns the time for core_read_next. */
uint64_t core_read_prepare(struct core *c, const struct core_read *read, struct mbytes body,
                           struct core_request *q);
/* Takes the result of `key` from the front of `results`, and adds its value if that is cached. The
 * value is valid until the core is called again. False: there is no such result. */
bool core_read_next(struct core *c, const struct core_read *read, uint64_t began_ns,
                    struct bytes key, struct reader *results, struct read_result *ret);

#endif
