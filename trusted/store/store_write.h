// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_WRITE_H
#define TRUSTED_STORE_STORE_WRITE_H

#include "trusted/wire/tag.h"
#include "trusted/wire/value_head.h"

/* STG-4: whether an access fails with HELD at a key that a staged commit holds. Only a write that
 * is already decided, or a read that does not become a vote, may bypass the hold. */
enum hold_rule : uint8_t { HOLDS_RESPECTED, HOLDS_BYPASSED };

/* A write passes through several layers, and one pointer is cheaper to hand on than its parts. */
struct store_write {
    struct tag tag;
    struct bytes key, value;
    enum value_form form;
    enum hold_rule holds;
    bool is_logged; /* The caller records it, so the guard and the watcher are not told. */
    bool applied;   /* The store sets this: the tag was greater than what it held. */
};

#endif
