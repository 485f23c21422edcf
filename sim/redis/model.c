// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/model.h"

#include "common/check.h"
#include "common/prng.h"

#include <string.h>

enum { HEAD_BYTES = offsetof(struct model_value, elements) };

uint64_t model_digest(const uint8_t *elements, size_t n)
{
    uint64_t digest = 0;

    for (size_t i = 0; i < n; i++) {
        struct prng mixer = {.state = digest ^ elements[i]};

        digest = prng_u64(&mixer) >> 1;
    }
    return digest;
}

/* ---- values ---- */

/* These two return whether the key had existed. */
static bool clear(struct model_value *v)
{
    const bool existed = v->exists;

    memset(v, 0, HEAD_BYTES);
    return existed;
}

static bool move_value(struct model_value *to, struct model_value *from)
{
    *to = *from;
    return clear(from);
}

/* Returns v->n if the element is absent. */
static size_t find(const struct model_value *v, uint8_t element)
{
    const uint8_t *found = memchr(v->elements, element, v->n);

    return found == NULL ? v->n : (size_t)(found - v->elements);
}

static void insert(struct model_value *v, size_t at, uint8_t element)
{
    CHECK(v->n < MODEL_ELEMENTS_MAX);
    memmove(v->elements + at + 1, v->elements + at, v->n - at);
    v->elements[at] = element;
    v->n++;
    v->exists = true;
}

static void insert_sorted(struct model_value *v, uint8_t element)
{
    size_t at = 0;

    while (at < v->n && v->elements[at] < element) {
        at++;
    }
    insert(v, at, element);
}

/* Returns whether the element is new. */
static bool add(struct model_value *v, enum model_type type, uint8_t element)
{
    if (type == TYPE_STRING || type == TYPE_LIST || type == TYPE_STREAM) {
        insert(v, v->n, element);
        return true;
    }
    if (find(v, element) < v->n) {
        return false;
    }
    insert_sorted(v, element);
    return true;
}

/* Removes up to n elements, and returns their digest. Only a stream exists while it is empty. */
static uint64_t take(struct model_value *v, enum model_type type, size_t at, size_t n)
{
    uint64_t digest;

    n = n < v->n - at ? n : v->n - at;
    digest = model_digest(v->elements + at, n);
    memmove(v->elements + at, v->elements + at + n, v->n - at - n);
    v->n -= (uint8_t)n;
    v->delivered_n -= n < v->delivered_n ? (uint8_t)n : v->delivered_n;
    if (v->n == 0 && type != TYPE_STREAM) {
        (void)clear(v);
    }
    return digest;
}

/* ---- commands that read ---- */

static uint64_t keys_of(const struct model_value *database)
{
    uint64_t keys = 0;

    for (unsigned key = 0; key < MODEL_KEYS; key++) {
        keys |= (uint64_t)database[key].exists << key;
    }
    return keys;
}

static uint64_t read_sorted(const struct model_value *v)
{
    struct model_value sorted = {0};

    for (size_t i = 0; i < v->n; i++) {
        insert_sorted(&sorted, v->elements[i]);
    }
    return model_digest(sorted.elements, sorted.n);
}

static uint64_t read_both(const struct model_value *v, const struct model_value *partner)
{
    uint8_t both[2 * MODEL_ELEMENTS_MAX];

    memcpy(both, v->elements, v->n);
    memcpy(both + v->n, partner->elements, partner->n);
    return model_digest(both, (size_t)v->n + partner->n);
}

static uint64_t follow(const struct model_value *database, const struct model_value *v)
{
    uint64_t n = 0;

    for (size_t i = 0; i < v->n; i++) {
        n += database[v->elements[i] % MODEL_KEYS].exists;
    }
    return n;
}

static uint64_t run_read(const struct model_value *database, const struct model_command *c)
{
    const struct model_value *v = &database[c->key];

    switch ((int)c->verb) {
    case VERB_READ:
        return model_digest(v->elements, v->n);
    case VERB_READ_SORTED:
        return read_sorted(v);
    case VERB_READ_BOTH:
        return read_both(v, &database[model_partner(c->key)]);
    case VERB_COUNT:
        return v->n;
    case VERB_HAS:
        return find(v, c->element) < v->n;
    case VERB_EXISTS:
        return v->exists;
    case VERB_WRONG_TYPE:
        return v->exists ? MODEL_ERROR : 0;
    case VERB_FOLLOW:
        return follow(database, v);
    case VERB_LIST_KEYS:
        return keys_of(database);
    case VERB_COUNT_KEYS:
        return (uint64_t)__builtin_popcountll(keys_of(database));
    case VERB_ANY_KEY: /* Any key that exists is right. */
        return c->result == 0 ? keys_of(database) : c->result & keys_of(database);
    default:
        return 0;
    }
}

/* ---- commands that change elements ---- */

static uint64_t add_fresh(struct model_value *v, const struct model_command *c)
{
    uint64_t added = 0;

    for (uint8_t element = c->fresh; element < c->fresh + c->count; element++) {
        if (c->verb == VERB_PREPEND) {
            insert(v, 0, element);
        } else {
            added += add(v, c->type, element);
        }
    }
    return c->type == TYPE_LIST ? v->n : added;
}

/* LINSERT answers -1 without its pivot, which the client counts as 0. */
static uint64_t insert_fresh(struct model_value *v, const struct model_command *c)
{
    const size_t at = find(v, c->element);

    if (at == v->n) {
        return 0;
    }
    insert(v, at, c->fresh);
    return v->n;
}

static uint64_t remove_all(struct model_value *v, const struct model_command *c)
{
    uint64_t removed = 0;

    for (size_t at; (at = find(v, c->element)) < v->n; removed++) {
        (void)take(v, c->type, at, 1);
    }
    return removed;
}

static uint64_t keep_last(struct model_value *v, const struct model_command *c)
{
    const size_t n = v->n > c->count ? (size_t)v->n - c->count : 0;

    (void)take(v, c->type, 0, n);
    return n;
}

static uint64_t move_element(struct model_value *v, struct model_value *to,
                             const struct model_command *c)
{
    const size_t at = c->verb == VERB_MOVE_FIRST ? 0 : find(v, c->element);
    uint64_t digest;

    if (at == v->n) {
        return 0;
    }
    (void)add(to, c->type, v->elements[at]);
    digest = take(v, c->type, at, 1);
    return c->verb == VERB_MOVE_FIRST ? digest : 1;
}

static uint64_t unite(struct model_value *v, const struct model_value *with, enum model_type type)
{
    for (size_t i = 0; i < with->n; i++) {
        (void)add(v, type, with->elements[i]);
    }
    v->expires = false;
    return v->n;
}

static uint64_t run_group(struct model_value *v, const struct model_command *c)
{
    if (v->has_group == (c->verb == VERB_CREATE_GROUP)) {
        return MODEL_ERROR;
    }
    v->exists = v->has_group = true;
    return c->verb == VERB_READ_GROUP && v->delivered_n < v->n
               ? model_digest(v->elements + v->delivered_n++, 1)
               : 0;
}

static uint64_t run_on_elements(struct model_value *database, const struct model_command *c)
{
    struct model_value *v = &database[c->key], *partner = &database[model_partner(c->key)];

    switch ((int)c->verb) {
    case VERB_REPLACE_BOTH:
        (void)clear(partner);
        (void)add_fresh(partner, c);
        (void)clear(v);
        return add_fresh(v, c);
    case VERB_REPLACE:
        (void)clear(v);
        return add_fresh(v, c);
    case VERB_INSERT:
        return insert_fresh(v, c);
    case VERB_REMOVE:
        return remove_all(v, c);
    case VERB_POP:
        return take(v, c->type, 0, c->count);
    case VERB_POP_LAST:
        return v->n == 0 ? 0 : take(v, c->type, v->n - 1U, 1);
    case VERB_POP_EITHER:
        return take(v->exists ? v : partner, c->type, 0, c->count);
    case VERB_POP_ALL:
        return take(v, c->type, 0, v->n);
    case VERB_KEEP_LAST:
        return keep_last(v, c);
    case VERB_MOVE_FIRST:
    case VERB_MOVE_ELEMENT:
        return move_element(v, partner, c);
    case VERB_UNION:
        return unite(v, partner, c->type);
    case VERB_CREATE_GROUP:
    case VERB_READ_GROUP:
        return run_group(v, c);
    default:
        return add_fresh(v, c);
    }
}

/* ---- commands that change keys ---- */

static void run_on_databases(struct model *m, const struct model_command *c)
{
    for (size_t key = 0; key < MODEL_KEYS; key++) {
        struct model_value *own = &m->values[c->database][key];
        struct model_value *other = &m->values[1 - c->database][key];
        const struct model_value former = *own;

        (void)clear(own);
        if (c->verb == VERB_SWAP) {
            *own = *other;
            *other = former;
        } else if (c->verb == VERB_FLUSH_ALL) {
            (void)clear(other);
        }
    }
}

static uint64_t run_on_keys(struct model *m, const struct model_command *c)
{
    struct model_value *v = &m->values[c->database][c->key];
    struct model_value *partner = &m->values[c->database][model_partner(c->key)];
    struct model_value *twin = &m->values[1 - c->database][c->key];
    const bool did_expire = v->expires;

    switch ((int)c->verb) {
    case VERB_DELETE:
        return clear(v);
    case VERB_DELETE_BOTH:
        return (uint64_t)clear(v) + clear(partner);
    case VERB_RENAME:
        return v->exists ? move_value(partner, v) : MODEL_ERROR;
    case VERB_COPY:
        *partner = v->exists ? *v : *partner;
        return v->exists;
    case VERB_MOVE_KEY:
        return v->exists && !twin->exists && move_value(twin, v);
    case VERB_EXPIRE:
        v->expires = v->exists;
        return v->exists;
    case VERB_PERSIST:
        v->expires = false;
        return did_expire;
    default:
        run_on_databases(m, c);
        return 0;
    }
}

bool model_run(struct model *m, const struct model_command *c)
{
    const struct model_value *v = &m->values[c->database][c->key];
    const uint8_t last = v->n == 0 ? MODEL_NO_ELEMENT : v->elements[v->n - 1];
    const uint64_t result = !model_writes(c->verb)  ? run_read(m->values[c->database], c)
                            : c->verb < VERB_DELETE ? run_on_elements(m->values[c->database], c)
                                                    : run_on_keys(m, c);

    if (c->predecessor != 0 && c->predecessor != last) {
        return false;
    }
    return c->seen == SEEN_NOTHING ||
           (c->seen == SEEN_SUCCESS ? result != MODEL_ERROR : result == c->result);
}

struct element_set model_elements(const struct model *m)
{
    struct element_set all = {0};

    for (size_t i = 0; i < (size_t)MODEL_DATABASES * MODEL_KEYS; i++) {
        const struct model_value *v = &m->values[i / MODEL_KEYS][i % MODEL_KEYS];

        for (size_t j = 0; j < v->n; j++) {
            element_set_add(&all, v->elements[j]);
        }
    }
    return all;
}

/* ---- the short form: the index, head and elements of each key that exists ---- */

size_t model_pack(const struct model *m, uint8_t *to)
{
    size_t n = 0;

    for (size_t i = 0; i < (size_t)MODEL_DATABASES * MODEL_KEYS; i++) {
        const struct model_value *v = &m->values[i / MODEL_KEYS][i % MODEL_KEYS];

        if (v->exists) {
            memcpy(to + n, v, HEAD_BYTES + (size_t)v->n);
            to[n] = (uint8_t)i; /* The index takes the place of `exists`. */
            n += HEAD_BYTES + (size_t)v->n;
        }
    }
    return n;
}

void model_unpack(struct bytes packed, struct model *ret)
{
    for (size_t i = 0; i < (size_t)MODEL_DATABASES * MODEL_KEYS; i++) {
        memset(&ret->values[i / MODEL_KEYS][i % MODEL_KEYS], 0, HEAD_BYTES);
    }
    for (size_t at = 0; at < packed.n;) {
        const uint8_t *p = packed.p + at;
        const size_t size = HEAD_BYTES + (size_t)p[offsetof(struct model_value, n)];
        struct model_value *v = &ret->values[p[0] / MODEL_KEYS][p[0] % MODEL_KEYS];

        memcpy((uint8_t *)v + 1, p + 1, size - 1);
        v->exists = true;
        at += size;
    }
}
