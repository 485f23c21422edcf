// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_PATH_NODES_H
#define GATEWAY_JSON_PATH_NODES_H

/* A parsed path is a tree of nodes in one array. Node 0 is its top, so 0 can end a list. */

#include "gateway/json/compare.h"
#include "gateway/json/path.h"

enum node_kind : uint8_t {
    /* Operands. The children of the first two are steps. */
    NODE_FROM_ROOT,
    NODE_FROM_CURRENT,
    NODE_LITERAL,
    /* Steps, whose children are selectors. The second one also applies to all descendants. */
    NODE_STEP,
    NODE_DESCENT,
    /* Selectors. The child of a filter is a condition. */
    NODE_NAME,
    NODE_INDEX,
    NODE_SLICE,
    NODE_WILDCARD,
    NODE_FILTER,
    /* Conditions. The children of the last two are operands. */
    NODE_ANY,
    NODE_ALL,
    NODE_NOT,
    NODE_EXISTS,
    NODE_COMPARISON,
};

/* A search remembers the value of so many operands that begin at the root. */
enum { REMEMBERED_OPERANDS = 8 };

struct node {
    enum node_kind kind;
    uint32_t child, next;
    union {
        struct {
            size_t at, n;
        } text; /* of a name or a literal: compact text within `texts` */
        struct {
            int64_t start, end, step;
        } range;         /* of a slice; an index has only a start */
        unsigned orders; /* with which a comparison holds */
        unsigned number; /* of an operand among those that begin at the root */
    };
};

struct json_path {
    struct buffer nodes, texts;
};

static inline struct node *path_node(const struct json_path *path, uint32_t i)
{
    return (struct node *)(void *)path->nodes.p + i;
}

static inline struct bytes path_text(const struct json_path *path, const struct node *node)
{
    return (struct bytes){path->texts.p + node->text.at, node->text.n};
}

#endif
