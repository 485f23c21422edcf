// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_OLDER_MISREAD_PASSPHRASE_H
#define ADMIN_OLDER_MISREAD_PASSPHRASE_H

/* Releases up to 0.6 did not decode files, and so encrypted an owner's key under a byte-order mark
 * with some of the passphrase. */

#include "admin/passphrase.h"

#include <openssl/evp.h>

/* After passphrase_read, even one that failed: opens the key in `pem` with what they may have used,
 * and warns of that. NULL: it does not open so. */
EVP_PKEY *misread_passphrase_unlock(const struct passphrase *p, const char *pem);

#endif
