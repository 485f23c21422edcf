// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_ROOT_ID_H
#define GATEWAY_OBJECTS_ROOT_ID_H

/* The id that ties a root to its pages (OBJ-1). Tools need no more of the format. */

#include "common/codec.h"

enum { ROOT_HAS_PAGES = 0x40, ROOT_ID_AT = 1, ROOT_ID_END = ROOT_ID_AT + 8 };

/* The id with which the names of a root's pages begin. 0: it has no pages, or is no root. */
static inline uint64_t object_root_id(struct bytes root)
{
    struct reader r = {.rest = root};

    return (get_u8(&r) & ROOT_HAS_PAGES) != 0 ? get_u64(&r) : 0;
}

/* The root must have an id. */
static inline void object_root_set_id(struct mbytes root, uint64_t id)
{
    put_u64(&(struct writer){.to = {root.p + ROOT_ID_AT, root.n - ROOT_ID_AT}}, id);
}

/* Whether two roots differ in their ids at most. */
static inline bool object_roots_match(struct bytes a, struct bytes b)
{
    if (object_root_id(a) == 0 || object_root_id(b) == 0) {
        return bytes_equal(a, b);
    }
    return a.n == b.n && a.p[0] == b.p[0] &&
           memcmp(a.p + ROOT_ID_END, b.p + ROOT_ID_END, a.n - ROOT_ID_END) == 0;
}

#endif
