// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_DHCP_LEASE_H
#define GUEST_DHCP_LEASE_H

/*
 * A lease as the unprivileged DHCP client prints it: one line of words such as
 *
 *   address=10.0.0.7 bits=24 mtu=1460 router=10.0.0.1 dns=10.0.0.2 dns=10.0.0.3
 *
 * The client may have been taken over by the server, so the line may be anything.
 */

#include "common/bytes.h"

enum { LEASE_SERVERS_MAX = 3, LEASE_TEXT_MAX = 128 };

/* Addresses are in the processor's byte order. Except in `bits`, 0 means that there is none. */
struct lease {
    uint32_t address, bits, mtu, router, name_servers[LEASE_SERVERS_MAX];
};

/* Ignores unknown words and unusable values. Returns false if there is no usable address. */
bool lease_parse(struct bytes line, struct lease *ret);
/* Writes "ADDRESS BITS MTU ROUTER NAME_SERVER...", with "-" for a missing MTU or router. */
void lease_format(const struct lease *lease, char to[static LEASE_TEXT_MAX]);

#endif
