// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_COMMIT_WIRE_H
#define TRUSTED_WIRE_COMMIT_WIRE_H

/*
 * The body of a staged commit. docs/internals/protocol/stage.md
 *
 *   item   flags u8 | form u8 | key_len u16 | value_len u32 | [base 16] | [ttl_ms u64]
 *          | [left_ms u64] | key | value
 *          The low bits of `form` are the kind of the value.
 *          The highest bit of ttl_ms says that sent_date_ms u64 follows (EXP-15).
 *
 * A client sends one or more items as the value of a CLIENT_RMW_COMMIT, with a commit key.
 * An inquiry has none. Between replicas and in a journal, the name of the commit comes first:
 *
 *   name   lane u64 | end_ms u64 | number u16        all zero if the commit only reads
 *
 * The items and the results of a link begin with its ancestors (STG-60):
 *
 *   ancestors   0 u8 | n u8 | n names, the parent first
 *
 * A hint (STG-17) lists the commits that a partner has accepted, each as
 * [group u8] | tag 16 | name. The group is there if the cluster has several.
 */

#include "common/result.h"
#include "trusted/wire/key_slot.h"
#include "trusted/wire/tag.h"
#include "trusted/wire/value_head.h"
#include "trusted/wire/write_name.h"

enum commit_flag {
    COMMIT_WRITES = 1,
    COMMIT_DELETES = 2,
    /* A client names a version as the base. Replicas name the tag that is stored. */
    COMMIT_IF_VERSION = 4,
    /* The base is the tombstone that the client has found, or zero. Both flags
     * together also require that the home has that tombstone or a later one (STG-61). */
    COMMIT_IF_ABSENT = 8,
    COMMIT_KEEPS_TTL = 16,
    COMMIT_IS_PATCH = 32, /* The value is a patch against the base (PCH-1). */
    COMMIT_SETS_TTL = 64,
    COMMIT_CHECKS_TTL = 128, /* The key must have about left_ms left (EXP-11). */
    COMMIT_HAS_BASE = COMMIT_IF_VERSION | COMMIT_IF_ABSENT | COMMIT_KEEPS_TTL,
};

/* Further bits of `form`. Only replicas set the first two. */
enum commit_form {
    COMMIT_IS_RESULT = 0x10, /* The value is what is to be stored. */
    COMMIT_HAS_HEAD = 0x20,  /* That result begins with a head (value_head.h). */
    COMMIT_IS_PLAIN = 0x40,  /* A read or blind write that needs no flush. */
    COMMIT_IS_SHARED = 0x80, /* Several gateways write this key through the sender (CHK-11). */
    COMMIT_KEPT_FORM = COMMIT_IS_PLAIN | COMMIT_IS_SHARED, /* A result has these of its item. */
};

enum {
    COMMIT_KEYS_MAX = 4096,
    COMMIT_BYTES_MAX = 1 << 20, /* of a body; it must not exceed the cluster's value_max either */
    COMMIT_NAME_LEN = 8 + 8 + 2,
    COMMIT_ITEM_HEAD_LEN = 1 + 1 + 2 + 4,
    COMMIT_ANCESTORS_HEAD_LEN = 1 + 1,
    COMMIT_ANCESTORS_MAX = 15,
};

/* The answer to a commit that has done nothing, and that intents may still carry out. The answer
 * MISMATCH means a conflict. */
static const enum err COMMIT_DECLINED = ERR_OVERFLOW;
/* The answer to an inquiry about a commit that has not happened, and never will. */
static const enum err COMMIT_ABORTED = ERR_NOT_FOUND;

struct commit_item {
    uint8_t flags, form;
    struct tag base;
    uint64_t ttl_ms, sent_date_ms, left_ms;
    struct bytes key, value;
};

/* STG-32: each part has a commit key, which the deduplication records of its commits name.
 * The key ends with the first slot of the part. No other request may use such a key. */
#define COMMIT_KEY_PREFIX TXN_RECORD_PREFIX "commit"

enum {
    COMMIT_KEY_SLOT_AT = sizeof(COMMIT_KEY_PREFIX) - 1,
    COMMIT_SLOT_ALL = 's' | '.' << 8, /* in place of the slot, if the part has all slots */
    /* GROW-25: with this bit there are two slots of six bits each, the shard's above the group's.
     * They count in steps, of which every shard and every group has at least one. */
    COMMIT_SLOT_PAIR = 1 << 15,
    COMMIT_SLOT_STEPS = 64,
    COMMIT_SLOT_STEP = SLOTS_N / COMMIT_SLOT_STEPS,
};

_Static_assert((int)GROUPS_MAX <= (int)COMMIT_SLOT_STEPS &&
                   (int)SHARDS_MAX <= (int)COMMIT_SLOT_STEPS,
               "every run of slots has a step");

static inline uint32_t commit_slot_of(const struct slot_range *part)
{
    const uint32_t shard_step = (part->shard_first + COMMIT_SLOT_STEP - 1) / COMMIT_SLOT_STEP;
    const uint32_t group_step = (part->first + COMMIT_SLOT_STEP - 1) / COMMIT_SLOT_STEP;

    if (part->shard_end == 0) {
        return slot_range_is_all(part) ? COMMIT_SLOT_ALL : part->first;
    }
    if (part->end - part->first ==
        SLOTS_N) { /* One group keeps the keys that it had without tags. */
        return part->shard_first;
    }
    return COMMIT_SLOT_PAIR | shard_step * COMMIT_SLOT_STEPS | group_step;
}

static inline bool commit_slot_is_pair(uint32_t slot)
{
    return slot - COMMIT_SLOT_PAIR < COMMIT_SLOT_STEPS * COMMIT_SLOT_STEPS;
}

static inline uint32_t commit_slot_for_group(uint32_t slot)
{
    return commit_slot_is_pair(slot) ? slot % COMMIT_SLOT_STEPS * COMMIT_SLOT_STEP : slot;
}

static inline uint32_t commit_slot_for_shard(uint32_t slot)
{
    if (!commit_slot_is_pair(slot)) {
        return slot;
    }
    return slot / COMMIT_SLOT_STEPS % COMMIT_SLOT_STEPS * COMMIT_SLOT_STEP;
}

static inline struct bytes commit_key_write(uint32_t slot, uint8_t to[static TXN_RECORD_KEY_LEN])
{
    bytes_copy(to, (struct bytes){(const uint8_t *)COMMIT_KEY_PREFIX, COMMIT_KEY_SLOT_AT});
    to[COMMIT_KEY_SLOT_AT] = (uint8_t)slot;
    to[COMMIT_KEY_SLOT_AT + 1] = (uint8_t)(slot >> 8);
    return (struct bytes){to, TXN_RECORD_KEY_LEN};
}

/* The commit key of a cluster with one part. */
static inline struct bytes commit_key(void)
{
    return (struct bytes){(const uint8_t *)COMMIT_KEY_PREFIX "s.", TXN_RECORD_KEY_LEN};
}

static inline uint32_t commit_key_slot(struct bytes key)
{
    return key.p[COMMIT_KEY_SLOT_AT] | (uint32_t)key.p[COMMIT_KEY_SLOT_AT + 1] << 8;
}

static inline bool is_commit_key(struct bytes key)
{
    return key.n == TXN_RECORD_KEY_LEN &&
           memcmp(key.p, COMMIT_KEY_PREFIX, COMMIT_KEY_SLOT_AT) == 0 &&
           (commit_key_slot(key) < SLOTS_N || commit_key_slot(key) == COMMIT_SLOT_ALL ||
            commit_slot_is_pair(commit_key_slot(key)));
}

static inline bool commit_item_has(const struct commit_item *m, unsigned flags)
{
    return (m->flags & flags) != 0;
}

/* STG-3: the tag under which a result is stored. */
static inline struct tag commit_result_tag(const struct commit_item *m, struct tag commit)
{
    if (!commit_item_has(m, COMMIT_HAS_BASE)) {
        return commit;
    }
    if (tag_is_zero(m->base)) { /* RMW-19 */
        return (struct tag){.ts = commit.ts, .writer = commit.writer | TAG_CREATED, .rmwc = 1};
    }
    return tag_after(m->base, 1);
}

size_t commit_item_len(const struct commit_item *m);
/* The length of an item that commit_item_next has accepted before. */
size_t commit_item_len_at(const uint8_t *item);
/* Writes all but the value, whose m->value.n bytes must follow. */
void commit_item_put_head(struct writer *w, const struct commit_item *m);
/* Returns false at the end of the items. A malformed item also fails the reader. This passes over
 * a list of ancestors. */
bool commit_item_next(struct reader *r, struct commit_item *ret);

/* No item begins with a zero byte. */
static inline bool commit_has_ancestors(struct bytes items)
{
    return items.n != 0 && items.p[0] == 0;
}

/* Takes the list of ancestors off the items. Returns no bytes if there is none, or if it is
 * malformed, in which case commit_item_next fails too. */
struct bytes commit_ancestors_take(struct bytes *items);

/* A reader of the names in such a list. */
static inline struct reader commit_ancestors_read(struct bytes ancestors)
{
    struct reader r = {.rest = ancestors};

    (void)get_bytes(&r, COMMIT_ANCESTORS_HEAD_LEN);
    return r;
}

void commit_name_put(struct writer *w, const struct write_name *name);
struct write_name commit_name_get(struct reader *r);

#endif
