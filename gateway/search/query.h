// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_QUERY_H
#define GATEWAY_SEARCH_QUERY_H

/* A query as a tree. */

#include "gateway/search/bits.h"
#include "gateway/search/field.h"
#include "gateway/search/scanner.h"

/* KNN or VECTOR_RANGE. */
struct vector_clause {
    const struct field *field;
    const double *vector;
    double radius;     /* infinite for KNN */
    uint64_t count;    /* of KNN */
    struct bytes name; /* of the distance; may be empty */
    struct property *distance;
};

enum node_kind {
    NODE_EVERYTHING,
    NODE_WORD, /* of a text, or a tag */
    NODE_NUMBERS,
    NODE_AREA,
    NODE_MISSING,
    NODE_RANGE,
    NODE_AND,
    NODE_OR,
    NODE_NOT,
    NODE_OPTIONAL,
};

typedef ARRAY(struct node *) node_array;

struct node {
    enum node_kind kind;
    /* Nodes are numbered after their children, so a subtree is the numbers from first to index. */
    uint32_t first, index;
    node_array children;
    double weight;
    bool is_scored;   /* It or a descendant adds to scores. */
    bool is_constant; /* It has a weight but no words, and adds that weight. */
    bool is_text;     /* It consists of words of texts, which have positions. */
    bool is_in_order;
    uint64_t slop; /* how many other words may lie among those of the children */

    const struct field *field;
    struct bits fields; /* of a word */
    struct bytes text;
    bool is_stemmed;
    struct pattern pattern; /* If it has characters, it replaces `text`. */
    double min, max;
    struct area area;
    struct vector_clause *clause;
};

struct query {
    /* The caller sets these. */
    const struct schema *schema;
    struct names *parameters; /* to struct bytes */
    struct names *stop_words;
    uint64_t dialect, slop;
    bool is_in_order, is_verbatim;
    struct arguments text_fields; /* INFIELDS */

    struct node *root;
    node_array nodes;
    struct vector_clause *knn;
    ARRAY(struct vector_clause *) clauses;
};

/* The option FILTER or GEOFILTER. `range` is what a query would have in brackets. */
struct range_option {
    struct bytes field, range;
};

void query_parse(struct query *q, struct scanner s, const struct range_option *options, size_t n);

/* What follows is shared by the parser's two files. A clause of stop words alone is NULL. */

struct query_parser {
    struct scanner s;
    struct query *query;
    struct bits text_fields; /* all that may be searched */
    struct bits fields;      /* those that the current clause searches */
};

struct node *node_new(struct query_parser *p, enum node_kind kind);
void node_add(struct query_parser *p, node_array *nodes, struct node *node);
/* Returns the AND or OR of the nodes. */
struct node *node_combine(struct query_parser *p, enum node_kind kind, node_array nodes);

/* A word, phrase or pattern in the current fields, or else one value for the field `tag`. */
struct node *parse_term(struct query_parser *p, const struct field *tag);
struct node *parse_fuzzy(struct query_parser *p);
/* What stands between brackets. */
struct node *parse_range(struct query_parser *p, const struct field *f);
struct node *parse_comparison(struct query_parser *p, const struct field *f);
/* What stands between the braces after `=>`. It is for a node, or else for the KNN. */
void parse_attributes(struct query_parser *p, struct node *node);
void parse_knn(struct query_parser *p);
const struct field *query_field(struct query_parser *p, struct bytes name);
void expect_type(struct query_parser *p, const struct field *f, enum field_type type);

#endif
