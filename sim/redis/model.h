// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_MODEL_H
#define SIM_REDIS_MODEL_H

/*
 * A model of Redis with two databases of a few keys. Every value, of whatever type, is a sequence
 * of small numbers, the elements. Sets, hashes and sorted sets keep them in ascending order.
 *
 * Keys come in pairs that have one type in both databases, and commands of two keys stay within a
 * pair. So the model needs no rules for wrong types. It shares no code with the gateway.
 */

#include "common/bytes.h"

enum { MODEL_DATABASES = 2, MODEL_KEYS = 6, MODEL_ELEMENTS_MAX = 250, MODEL_NO_ELEMENT = 255 };

enum model_type {
    TYPE_STRING,
    TYPE_LIST,
    TYPE_SET,
    TYPE_HASH,
    TYPE_ZSET,
    TYPE_STREAM,
    MODEL_TYPES
};

/* "The partner" is the other key of the pair. */
enum model_verb {
    VERB_NOTHING,
    VERB_READ,
    VERB_READ_SORTED,
    VERB_READ_BOTH,
    VERB_COUNT,
    VERB_HAS,
    VERB_EXISTS,
    VERB_WRONG_TYPE, /* It fails if the key exists. */
    VERB_FOLLOW, /* It counts the elements whose number, modulo the keys, is a key that exists. */
    VERB_LIST_KEYS,
    VERB_COUNT_KEYS,
    VERB_ANY_KEY,
    /* Those from here on may write. */
    VERB_ADD,
    VERB_PREPEND,
    VERB_INSERT,
    VERB_REPLACE,
    VERB_REPLACE_BOTH,
    VERB_REMOVE,
    VERB_POP,
    VERB_POP_LAST,
    VERB_POP_EITHER, /* It takes from the key, or else from the partner. */
    VERB_POP_ALL,
    VERB_KEEP_LAST,
    VERB_MOVE_FIRST,
    VERB_MOVE_ELEMENT,
    VERB_UNION,
    VERB_CREATE_GROUP,
    VERB_READ_GROUP,
    VERB_DELETE,
    VERB_DELETE_BOTH,
    VERB_RENAME,
    VERB_COPY,
    VERB_MOVE_KEY,
    VERB_EXPIRE, /* The time to live is longer than any run. */
    VERB_PERSIST,
    VERB_FLUSH,
    VERB_FLUSH_ALL,
    VERB_SWAP,
};

/* A result is a number, a digest of elements, a bit set of keys, or this. */
static const uint64_t MODEL_ERROR = UINT64_MAX;

struct model_command {
    enum model_verb verb;
    enum model_type type;
    uint8_t database, key;
    uint8_t count;   /* How many elements it adds, takes or keeps. */
    uint8_t fresh;   /* The first of the consecutive elements that it adds. */
    uint8_t element; /* The one that it looks for. */
    /* Unless 0, replies have shown that the value ended with this element before the command added
     * its own. MODEL_NO_ELEMENT says that it was empty. */
    uint8_t predecessor;
    /* How much of `result` the client has seen. */
    enum { SEEN_NOTHING, SEEN_SUCCESS, SEEN_RESULT } seen;
    uint64_t result;
};

struct model_value {
    bool exists, expires, has_group;
    uint8_t delivered_n; /* The consumer group has got so many of the first elements. */
    uint8_t n;
    uint8_t elements[MODEL_ELEMENTS_MAX];
};

struct model {
    struct model_value values[MODEL_DATABASES][MODEL_KEYS];
};

struct element_set {
    uint64_t words[4];
};

static inline void element_set_add(struct element_set *s, uint8_t element)
{
    s->words[element / 64] |= UINT64_C(1) << element % 64;
}

static inline bool element_set_has(const struct element_set *s, uint8_t element)
{
    return (s->words[element / 64] >> element % 64 & 1) != 0;
}

static inline bool model_writes(enum model_verb verb)
{
    return verb >= VERB_ADD;
}

static inline uint8_t model_partner(uint8_t key)
{
    return key ^ 1U;
}

/* It is 0 if there are no elements. */
uint64_t model_digest(const uint8_t *elements, size_t n);
/* Runs the command. Returns whether what the client has seen fits. */
bool model_run(struct model *m, const struct model_command *c);
/* The elements that any key holds. */
struct element_set model_elements(const struct model *m);

/* The short form of a model takes at most sizeof(struct model) bytes, and is empty at first. */
size_t model_pack(const struct model *m, uint8_t *to);
void model_unpack(struct bytes packed, struct model *ret);

#endif
