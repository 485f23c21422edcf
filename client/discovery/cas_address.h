// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_DISCOVERY_CAS_ADDRESS_H
#define CLIENT_DISCOVERY_CAS_ADDRESS_H

/* Where a client.yaml finds its CAS (CLI-21, ADR 261). The writing side is in profile.h. */

#include "client/profile.h"

/* Sets p->cas from the key `cas` (NULL: absent), else from the comment in `text`, else from the
 * file beside p->cert_file. MALFORMED. */
enum err cas_address_find(struct profile *p, const char *key, const char *text,
                          struct explain *why);

#endif
