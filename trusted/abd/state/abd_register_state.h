// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STATE_ABD_REGISTER_STATE_H
#define TRUSTED_ABD_STATE_ABD_REGISTER_STATE_H

/* The state of the register. */

#include "trusted/abd/abd.h"

enum { ABD_REPAIRS_MAX = 4 };

struct abd_register_state {
    uint64_t created_ts;     /* the greatest of the tags with TAG_CREATED that were kept */
    uint64_t tight_until_ns; /* there was no room here: writes come here first until then */
    bool has_news;           /* since anti-entropy's last page: a write, or a peer that came up */
    uint16_t repairs_n;
    uint16_t repairs[ABD_REPAIRS_MAX];
};

#endif
