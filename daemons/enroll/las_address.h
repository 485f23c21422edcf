// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_ENROLL_LAS_ADDRESS_H
#define DAEMONS_ENROLL_LAS_ADDRESS_H

/*
 * Where a LAS is: a Unix socket of whole packets, whose sender the kernel names (LAS-4); or, for
 * SGX enclaves, an address and a TCP port. Gramine has Unix sockets among the processes of one
 * enclave only, and a local report needs nobody to say who sent it (LAS-5).
 */

#include "os/address.h"
#include "trusted/las/las_wire.h"

struct las_address {
    struct address name;
    bool is_tcp;
};

/* `in_enclave`: who asks, or serves, is in an SGX enclave. USAGE, and *why says what is permitted.
 */
enum err las_address_parse(const char *text, bool in_enclave, struct las_address *ret,
                           struct explain *why);
/* As socket(); `flags`: SOCK_NONBLOCK or 0. */
int las_address_socket(const struct las_address *a, int flags);

#endif
