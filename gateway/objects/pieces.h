// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_PIECES_H
#define GATEWAY_OBJECTS_PIECES_H

/*
 * A piece table (OBJ-3): a sequence of entries, and of runs of consecutive entries of a B-tree. It
 * is an AVL tree that counts entries, so that one command can add a million of them.
 * root_format.h says how pieces are stored.
 *
 * A packed piece stands for consecutive pieces of the root that are still in their stored form. It
 * is a run whose ranks count in the stored table, and whose key is the bytes of those pieces.
 */

#include "common/check.h"
#include "common/varint_put.h"
#include "trusted/wire/root_format.h"

/* An AVL tree of 2^32 nodes is lower than this. */
enum { PIECES_HEIGHT_MAX = 48 };

struct piece {
    struct piece *child[2];
    const uint8_t *key, *value; /* of an entry */
    uint32_t key_len, value_len;
    uint32_t from;   /* of a run: the rank of its first entry in the B-tree */
    uint32_t n;      /* 1 for an entry */
    uint32_t weight; /* the sum of n here and below */
    uint8_t height;
    bool is_run;
    uint16_t value_spare; /* zero bytes behind the value, into which tree_edit_at may extend it */
};

static inline struct bytes piece_key(const struct piece *p)
{
    return (struct bytes){p->key, p->key_len};
}

static inline struct bytes piece_value(const struct piece *p)
{
    return (struct bytes){p->value, p->value_len};
}

static inline bool piece_is_packed(const struct piece *p)
{
    return p->is_run && p->key != NULL;
}

/* This and put_piece are not for packed pieces. */
static inline size_t piece_size(const struct piece *p)
{
    return p->is_run ? PIECE_RUN_BYTES
                     : varint_size(p->key_len + 1) + varint_size(p->value_len) + p->key_len +
                           p->value_len;
}

static ALWAYS_INLINE void get_piece(struct reader *r, struct piece *p)
{
    const uint32_t tag = get_varint(r);

    if (tag == 0) {
        *p = (struct piece){.is_run = true, .from = get_u32(r)};
        p->n = get_u32(r);
    } else {
        *p = (struct piece){.key_len = tag - 1, .value_len = get_varint(r), .n = 1};
        p->key = get_bytes(r, p->key_len).p;
        p->value = get_bytes(r, p->value_len).p;
    }
}

static inline void put_piece(struct writer *w, const struct piece *p)
{
    if (p->is_run) {
        put_u8(w, 0);
        put_u32(w, p->from);
        put_u32(w, p->n);
    } else {
        put_varint(w, p->key_len + 1);
        put_varint(w, p->value_len);
        put_bytes(w, piece_key(p));
        put_bytes(w, piece_value(p));
    }
}

/* How many entries of a run come before the entry of this rank in the B-tree. */
static inline uint32_t piece_below(const struct piece *run, uint32_t rank)
{
    return rank < run->from ? 0 : rank - run->from < run->n ? rank - run->from : run->n;
}

static inline uint32_t pieces_weight(const struct piece *top)
{
    return top == NULL ? 0 : top->weight;
}

/* Links an array, and returns the top. */
struct piece *pieces_link(struct piece *array, size_t n);
/* The piece that holds a rank below the weight, and the offset in it. */
struct piece *pieces_at(struct piece *top, uint32_t rank, uint32_t *ret_offset);
/* For these two, `rank` is where a piece begins, or the weight for an insertion at the end. */
void pieces_insert(struct piece **top, uint32_t rank, struct piece *p);
struct piece *pieces_remove(struct piece **top, uint32_t rank);
/* Gives the piece `p`, which begins at `rank`, the content of one with no more entries. */
void pieces_shrink(struct piece *top, struct piece *p, uint32_t rank, const struct piece *like);

struct pieces_walk {
    const struct piece *stack[PIECES_HEIGHT_MAX];
    size_t depth;
};

static inline void pieces_walk_descend(struct pieces_walk *w, const struct piece *p)
{
    for (; p != NULL; p = p->child[0]) {
        w->stack[w->depth++] = p;
    }
}

static inline void pieces_walk_begin(struct pieces_walk *w, const struct piece *top)
{
    w->depth = 0;
    pieces_walk_descend(w, top);
}

/* In order; NULL at the end. */
static inline const struct piece *pieces_walk_next(struct pieces_walk *w)
{
    const struct piece *p = w->depth == 0 ? NULL : w->stack[--w->depth];

    if (p != NULL) {
        pieces_walk_descend(w, p->child[1]);
    }
    return p;
}

#endif
