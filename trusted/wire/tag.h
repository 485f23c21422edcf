// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_TAG_H
#define TRUSTED_WIRE_TAG_H

#include "common/codec.h"

/*
 * The tag of a write (carstamp of Gryff, NSDI'20): orders all values a key ever had. `writer` is
 * the incarnation that minted it, never a host or node number, so that no two writes share a tag.
 * All zero means "absent, never written". Clauses ABD-1 and ABD-2.
 */
struct tag {
    uint64_t ts;
    uint32_t writer;
    uint32_t rmwc; /* read-modify-writes since the base write */
};

enum { TAG_WIRE_LEN = 16 };

/* In `writer`: a read-modify-write has created the key, and no put has followed (RMW-19). */
static const uint32_t TAG_CREATED = UINT32_C(1) << 31;
/* In the `writer` of a put, the bits from here on count how often rmwc has run over (RMW-26). */
static const uint32_t TAG_LAP = UINT32_C(1) << 24;

static inline int tag_compare_fields(struct tag a, struct tag b)
{
    if (a.ts != b.ts) {
        return a.ts < b.ts ? -1 : 1;
    }
    if (a.writer != b.writer) {
        return a.writer < b.writer ? -1 : 1;
    }
    if (a.rmwc != b.rmwc) {
        return a.rmwc < b.rmwc ? -1 : 1;
    }
    return 0;
}

/* Created tags are below those of all puts, and above those without a timestamp. The laps of a put
 * count only after its incarnation. */
static inline int tag_compare(struct tag a, struct tag b)
{
    uint32_t differ = a.writer ^ b.writer;

    if (__builtin_expect(differ >= TAG_LAP, 0) && a.ts != 0 && b.ts != 0) {
        if ((differ & TAG_CREATED) != 0) {
            return (a.writer & TAG_CREATED) != 0 ? -1 : 1;
        }
        if (a.ts == b.ts && (a.writer & TAG_CREATED) == 0 && differ % TAG_LAP != 0) {
            return a.writer % TAG_LAP < b.writer % TAG_LAP ? -1 : 1;
        }
    }
    return tag_compare_fields(a, b);
}

/* RMW-26: what a carry out of rmwc adds to `writer`. */
static inline uint32_t tag_lap(struct tag t)
{
    return (t.writer & TAG_CREATED) != 0 ? 1 : TAG_LAP;
}

static inline bool tag_can_carry(struct tag t)
{
    return t.ts != 0 && (t.writer & ~TAG_CREATED) + tag_lap(t) < TAG_CREATED;
}

/* The tag so many read-modify-writes later, and earlier. */
static inline struct tag tag_after(struct tag t, uint32_t n)
{
    t.rmwc += n;
    t.writer += t.rmwc < n ? tag_lap(t) : 0;
    return t;
}

static inline struct tag tag_before(struct tag t, uint32_t n)
{
    t.writer -= t.rmwc < n ? tag_lap(t) : 0;
    t.rmwc -= n;
    return t;
}

static inline bool tag_may_be_of_rmw(struct tag t)
{
    return t.rmwc != 0 || t.writer >= TAG_LAP;
}

static inline bool tag_is_zero(struct tag t)
{
    return t.ts == 0 && t.writer == 0 && t.rmwc == 0;
}

static inline struct tag get_tag(struct reader *r)
{
    struct tag t;

    t.ts = get_u64(r);
    t.writer = get_u32(r);
    t.rmwc = get_u32(r);
    return t;
}

static inline void put_tag(struct writer *w, struct tag t)
{
    put_u64(w, t.ts);
    put_u32(w, t.writer);
    put_u32(w, t.rmwc);
}

#endif
