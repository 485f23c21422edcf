// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_OWNER_IDENTITY_H
#define ADMIN_OWNER_IDENTITY_H

#include "admin/cas_link.h"
#include "trusted/control/identity.h"
#include "trusted/pki/pki.h"

/* Has the CAS certify a new key as the client "owner"; `cas` shows the owner's key. Errors as for
 * cas_call. pki_pair_free in any case. */
enum err owner_identity(const struct cas_link *cas, struct pki_pair *ret_pair,
                        struct identity **ret, struct explain *why);

#endif
