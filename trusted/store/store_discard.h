// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_DISCARD_H
#define TRUSTED_STORE_STORE_DISCARD_H

#include "trusted/store/store.h"

/* Removes a key that is held, whatever its value, and tells no watcher. So it is only for entries
 * that nobody has seen (DUR-31). LOST */
enum err store_discard(struct store *s, struct bytes key);

#endif
