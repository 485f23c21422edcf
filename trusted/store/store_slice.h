// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_SLICE_H
#define TRUSTED_STORE_STORE_SLICE_H

/*
 * Slices: the keys of some slots within a store or part, so that a group can be split without
 * moving a key (GROW-8). A slice is used like a part, but only with keys of its slots. Its
 * statistics of keys are its share of those of its base, rounded up.
 */

#include "trusted/store/store.h"
#include "trusted/wire/key_slot.h"

/* A slice of `of`, or of its base if that is a slice itself. A base that is a part may be given to
 * store_fini before its slices. ENCLAVE_MEMORY */
enum err store_open_slice(struct store *of, const struct slot_range *slots, struct store **ret);
/* What a slice is a slice of; any other store is its own base. */
struct store *store_base(struct store *s);
bool store_has_slices(const struct store *s);

#endif
