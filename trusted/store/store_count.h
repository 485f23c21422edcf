// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_COUNT_H
#define TRUSTED_STORE_STORE_COUNT_H

#include "trusted/store/store.h"
#include "trusted/wire/count_wire.h"

/* STORE-38: the counters of the keys that begin with a prefix, valid until the next call on the
 * store. While they are incomplete, each call counts some more keys. ENCLAVE_MEMORY, LOST. */
enum err store_count(struct store *s, struct bytes prefix, const struct count_answer **ret);

#endif
