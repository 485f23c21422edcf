// SPDX-License-Identifier: Apache-2.0
#ifndef OS_ADDRESS_CACHE_H
#define OS_ADDRESS_CACHE_H

/*
 * The last good addresses of each name, so that processes can start while DNS is down. They are
 * files in the folder that this variable names, which a supervisor sets for itself and its
 * children. Without the variable nothing is kept. Like DNS, they are only hints: TLS proves who
 * answers.
 */

#include "os/address.h"

#define ADDRESS_CACHE_VARIABLE "AVOCADO_ADDRESS_CACHE"

void address_cache_store(const char *host, const struct address_list *list);
/* False if nothing is known of this name. */
bool address_cache_load(const char *host, uint16_t port, struct address_list *ret);

/* A resolver that does not answer takes longer than callers wait for a connection. After such a
 * failure, no process of the folder asks it for that name for a while. */
void address_cache_note_timeout(const char *host);
bool address_cache_has_timed_out(const char *host);

#endif
