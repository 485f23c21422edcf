// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONTROL_MARKS_TEXT_H
#define TRUSTED_CONTROL_MARKS_TEXT_H

/* A table of marks as hosts keep and carry it: in hex, under a MAC whose key only the CAS and the
 * attested replicas have (DUR-6). */

#include "common/marks.h"
#include "trusted/crypto/kdf.h"
#include "trusted/crypto/key.h"

enum { MARKS_TEXT_MAX = 2 * (sizeof(struct marks) + SHA256_LEN) + 1 };

void marks_to_text(const struct secret *key, const struct marks *m, char to[static MARKS_TEXT_MAX]);
/* False: `text` is NULL, or not a table under this key. */
bool marks_from_text(const struct secret *key, const char *text, struct marks *ret);

enum { DISK_KEY_ID_SIZE = 2 * 16 + 1 };

/* How a node's report names the key of its journal or of the marks (DUR-41). Returns `to`. */
const char *disk_key_id(const uint8_t key[static sizeof(struct secret)],
                        char to[static DISK_KEY_ID_SIZE]);

#endif
