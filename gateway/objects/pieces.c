// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/pieces.h"

#include "common/check.h"

/* The links from the top down to a piece. */
struct path {
    struct piece **links[PIECES_HEIGHT_MAX];
    size_t depth;
};

static ALWAYS_INLINE int height_of(const struct piece *p)
{
    return p == NULL ? 0 : p->height;
}

static ALWAYS_INLINE void sum_up(struct piece *p)
{
    const int left = height_of(p->child[0]), right = height_of(p->child[1]);

    p->height = (uint8_t)(1 + (left > right ? left : right));
    p->weight = pieces_weight(p->child[0]) + p->n + pieces_weight(p->child[1]);
}

/* Lifts the child on that side into the place of p. */
static struct piece *rotate(struct piece *p, bool side)
{
    struct piece *up = p->child[side];

    CHECK(up != NULL);
    p->child[side] = up->child[!side];
    up->child[!side] = p;
    sum_up(p);
    sum_up(up);
    return up;
}

static ALWAYS_INLINE struct piece *balance(struct piece *p)
{
    const int lean = height_of(p->child[1]) - height_of(p->child[0]);
    const bool side = lean > 0;
    struct piece *high = p->child[side];

    if (high == NULL || (lean >= -1 && lean <= 1)) {
        sum_up(p);
        return p;
    }
    if (height_of(high->child[!side]) > height_of(high->child[side])) {
        p->child[side] = rotate(high, !side);
    }
    return rotate(p, side);
}

static void balance_path(struct path *path)
{
    while (path->depth > 0) {
        struct piece **link = path->links[--path->depth];

        *link = balance(*link);
    }
}

struct piece *pieces_link(struct piece *array, size_t n)
{
    struct piece *p = array + n / 2;

    p->child[0] = n > 1 ? pieces_link(array, n / 2) : NULL;
    p->child[1] = n > 2 ? pieces_link(p + 1, n - n / 2 - 1) : NULL;
    sum_up(p);
    return p;
}

struct piece *pieces_at(struct piece *top, uint32_t rank, uint32_t *ret_offset)
{
    for (struct piece *p = top;;) {
        uint32_t before;

        CHECK(p != NULL);
        before = pieces_weight(p->child[0]);
        if (rank < before) {
            p = p->child[0];
        } else if (rank - before < p->n) {
            *ret_offset = rank - before;
            return p;
        } else {
            rank -= before + p->n;
            p = p->child[1];
        }
    }
}

/* Goes one step towards `rank`, and to the left if the piece at `link` begins there. */
static ALWAYS_INLINE struct piece **descend(struct path *path, struct piece **link, uint32_t *rank)
{
    struct piece *p = *link;
    const uint32_t before = pieces_weight(p->child[0]);
    const bool side = *rank > before;

    path->links[path->depth++] = link;
    *rank -= side ? before + p->n : 0;
    return &p->child[side];
}

void pieces_insert(struct piece **top, uint32_t rank, struct piece *p)
{
    struct piece **link = top;
    struct path path;

    path.depth = 0;
    while (*link != NULL) {
        link = descend(&path, link, &rank);
    }
    p->child[0] = p->child[1] = NULL;
    sum_up(p);
    *link = p;
    balance_path(&path);
}

struct piece *pieces_remove(struct piece **top, uint32_t rank)
{
    struct piece **link = top, *p;
    struct path path;

    path.depth = 0;
    while (*link != NULL && rank != pieces_weight((*link)->child[0])) {
        link = descend(&path, link, &rank);
    }
    p = *link;
    CHECK(p != NULL);
    if (p->child[1] == NULL) {
        *link = p->child[0];
    } else {
        const size_t at = path.depth;
        struct piece **to_next = &p->child[1], *next;

        path.links[path.depth++] = link;
        for (; (*to_next)->child[0] != NULL; to_next = &(*to_next)->child[0]) {
            path.links[path.depth++] = to_next;
        }
        next = *to_next;
        *to_next = next->child[1];
        next->child[0] = p->child[0];
        next->child[1] = p->child[1];
        *link = next;
        path.links[at + 1] = &next->child[1];
    }
    balance_path(&path);
    return p;
}

void pieces_shrink(struct piece *top, struct piece *p, uint32_t rank, const struct piece *like)
{
    const uint32_t fewer = p->n - like->n;

    while (top != p) {
        const uint32_t before = pieces_weight(top->child[0]);
        const bool side = rank > before;

        rank -= side ? before + top->n : 0;
        top->weight -= fewer;
        top = top->child[side];
        CHECK(top != NULL);
    }
    p->weight -= fewer;
    p->key = like->key;
    p->value = like->value;
    p->key_len = like->key_len;
    p->value_len = like->value_len;
    p->from = like->from;
    p->n = like->n;
    p->is_run = like->is_run;
}
