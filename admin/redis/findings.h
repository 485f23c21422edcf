// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_FINDINGS_H
#define ADMIN_REDIS_FINDINGS_H

/* The keys that an import or check names. They are printed as they are found, or collected for
 * --json. */

#include "admin/redis/key_set.h"

#include <jansson.h>

enum finding { FOUND_UNSUPPORTED, FOUND_MISSING, FOUND_DIFFERENT, FOUND_EXTRA, FINDINGS };

/* In place of a database, it says that the key is the name of a search index. */
constexpr uint64_t FINDING_OF_INDEX = INT64_MAX;

struct findings {
    struct outcome *outcome;
    bool skips_unsupported, has_unsupported_index;
    json_t *list; /* NULL: print them */
    uint64_t counts[FINDINGS];
    struct key_set unsupported;
    char first_unsupported[640];
};

const char *finding_name(enum finding kind);
/* Names every unsupported key once, and the first 20 keys of each other kind. */
void findings_add(struct findings *f, enum finding kind, uint64_t database, struct bytes key,
                  const char *reason);

#endif
