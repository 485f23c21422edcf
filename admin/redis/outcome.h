// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_OUTCOME_H
#define ADMIN_REDIS_OUTCOME_H

/* What the parts of one import or export share: their memory, and the first failure. */

#include "client/avocado.h"
#include "gateway/resp/buffer.h"

struct outcome {
    struct allocator allocator;
    struct memory memory;
    enum avo_status status;
    char why[1024];
};

void outcome_init(struct outcome *o);
bool outcome_is_good(struct outcome *o);
/* Only the first failure is kept. Returns false. */
__attribute__((format(printf, 3, 4))) bool outcome_fail(struct outcome *o, enum avo_status status,
                                                        const char *format, ...);

/* The beginning of a key or a reply, for a message. */
struct excerpt {
    char text[256];
};

struct excerpt excerpt_of(struct bytes b, size_t most);

#endif
