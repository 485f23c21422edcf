// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_CERTIFICATES_H
#define ADMIN_CERTIFICATES_H

/* When certificates end. */

#include "trusted/control/identity.h"

/* Less of its life is left than a renewal should wait for: a quarter, 30 days at most. */
bool certificate_ends_soon(const struct identity_dates *d, uint64_t now_s);
/* Of the client in this client.yaml; zeros if it cannot be read. */
void certificate_of_client(const char *yaml, struct identity_dates *ret);

#endif
