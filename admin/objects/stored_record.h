// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_OBJECTS_STORED_RECORD_H
#define ADMIN_OBJECTS_STORED_RECORD_H

/* A key and its value as the cluster stores them, and what they say about objects. */

#include "client/avocado.h"
#include "common/bytes.h"

struct stored_record {
    struct bytes key, value;
    uint64_t expires_ms; /* On a clock that the spool's user chooses; 0: never. */
    enum avo_kind kind;
};

/* The first byte of a value in KEY_SPACE_INDEXES, unless that is an alias (SRCH-1). */
constexpr uint8_t STORED_INDEX = 1;

/* Is told the root of an object that is broken. */
typedef void broken_object_fn(void *context, const struct stored_record *root);

struct stored_record stored_record_of(struct bytes key, const struct avo_result *result);
/* Whether the record is a page, a lease or a garbage marker. */
bool stored_is_page(const struct stored_record *r);
/* The id of the pages that the record names, or 0. */
uint64_t stored_id(const struct stored_record *r);
/* Whether the record is a root that cannot be parsed. */
bool stored_is_malformed(const struct stored_record *r);
/* Whether a record can be judged only by stored_object_verify: a page, a root with pages, or a
 * malformed root. */
bool stored_needs_spool(const struct stored_record *r);
/* Whether `found` is still the broken object that had this id, which is 0 if it had no pages. */
bool stored_is_same_damage(const struct stored_record *found, uint64_t id);

/* Whether it is a JSON document or the definition of an index, which need LEVEL_0_9. */
bool stored_needs_level_8(const struct stored_record *r);
#define STORED_LEVEL_REFUSAL                                                                       \
    "it has JSON documents or search indexes, which need format level 8; finish the upgrade of "   \
    "this cluster first"

/* The key, kind and value as a Redis client has given them. The key lacks its database. The kind
 * is KIND_ALIASED only if the value of a long key is malformed. */
struct stored_record stored_user_view(const struct stored_record *r);

#endif
