// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_PEER_UID_H
#define GATEWAY_SERVER_PEER_UID_H

#include <stdbool.h>
#include <stdint.h>

/* The Unix user at the other end of a Unix socket or of a TCP connection within this machine.
 * False if the kernel does not say. */
bool peer_uid(int fd, uint32_t *ret);

#endif
