// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_WRITE_H
#define TRUSTED_STORE_STORE_WRITE_H

#include "trusted/wire/tag.h"
#include "trusted/wire/value_head.h"

/* A write passes through several layers, and one pointer is cheaper to hand on than its parts. */
struct store_write {
    struct tag tag;
    struct bytes key, value;
    enum value_form form;
    bool applied; /* The store sets this: the tag was greater than what it held. */
};

#endif
