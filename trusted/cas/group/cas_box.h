// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_GROUP_CAS_BOX_H
#define TRUSTED_CAS_GROUP_CAS_BOX_H

/* JSON that only holders of a key can read or make: salt, AES-256-GCM, tag. Each box has a key of
 * its own, derived from the salt and a `purpose`, so there is no limit to their number. */

#include "common/bytes.h"
#include "os/json_field.h"
#include "trusted/crypto/key.h"

#include <jansson.h>

/* A JSON string with the box in base64. NULL: no memory, or `content` is NULL. */
json_t *cas_box_seal(const struct secret *key, const char *purpose, const json_t *content);
/* NULL: no box of this key and purpose. */
json_t *cas_box_open(const struct secret *key, const char *purpose, const json_t *box);

/* The same for a key as the content. */
json_t *cas_box_seal_key(const struct secret *key, const char *purpose, const struct secret *inner);
bool cas_box_open_key(const struct secret *key, const char *purpose, const json_t *box,
                      struct secret *ret);

/* Bytes as a JSON string in base64, and back into a heap block. NULL: malformed, or no memory. */
json_t *cas_json_bytes(struct bytes b);
uint8_t *cas_json_unbytes(const json_t *text, size_t *ret_n);
/* False unless the string has exactly so many bytes. */
bool cas_json_array(const json_t *text, uint8_t *to, size_t n);

#endif
