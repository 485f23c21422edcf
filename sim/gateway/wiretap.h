// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_WIRETAP_H
#define SIM_GATEWAY_WIRETAP_H

/* Shows a check the plaintext of each datagram that a client or gateway sends, also of those that
 * the network then loses. It decrypts them with the sender's own keys. */

#include "common/bytes.h"

struct run;

struct wiretap {
    void (*sent)(void *context, struct bytes plaintext); /* NULL: nobody listens. */
    void *context;
};

/* The client at this endpoint has just sealed the datagram. */
void wiretap_report(struct run *r, uint8_t end, struct bytes datagram);

#endif
