// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_FIELD_H
#define GATEWAY_SEARCH_FIELD_H

/* The inside of a schema, and how its fields are read from a document. */

#include "gateway/geo/geohash.h"
#include "gateway/json/path.h"
#include "gateway/search/arguments.h"
#include "gateway/search/document.h"
#include "gateway/search/schema.h"

enum field_type { FIELD_TAG, FIELD_TEXT, FIELD_NUMERIC, FIELD_GEO, FIELD_VECTOR };
extern const char *const field_type_names[];

enum {
    FIELD_CASE_SENSITIVE = 1 << 0,
    FIELD_SORTABLE = 1 << 1,
    FIELD_NOT_NORMALIZED = 1 << 2,
    FIELD_NO_STEM = 1 << 3,
    FIELD_NO_INDEX = 1 << 4,
};

enum vector_type { FLOAT32, FLOAT64, FLOAT16, BFLOAT16, INT8, UINT8 };
enum vector_metric { METRIC_L2, METRIC_IP, METRIC_COSINE };

struct field {
    uint32_t index;
    struct bytes identifier, name; /* in a document, and in a query */
    struct json_path *path;
    enum field_type type;
    unsigned flags;
    struct bytes separator; /* of tags: one byte, or none */
    double weight;
    enum vector_type vector_type;
    enum vector_metric metric;
    size_t dimensions;
    bool is_hnsw;
    uint64_t graph_options[3]; /* only for FT.INFO */
};

struct schema {
    struct job job;
    bool is_json;
    span_array prefixes, options, hash_fields;
    const char *language;
    double score;
    struct names *stop_words, *fields_by_name, *fields_by_identifier;
    ARRAY(struct field *) fields;
};

/* Takes the name of a language, and returns it as the stemmer spells it. */
const char *read_language(struct arguments *a);

static inline bool field_has_words(const struct field *f)
{
    return f->type == FIELD_TAG || f->type == FIELD_TEXT;
}

/* Whether sorting and grouping see the field's value with its case folded. */
static inline bool field_is_normalized(const struct field *f)
{
    const unsigned relevant = FIELD_SORTABLE | FIELD_NOT_NORMALIZED | FIELD_CASE_SENSITIVE;

    return field_has_words(f) && (f->flags & relevant) == FIELD_SORTABLE;
}

/* Returns the matches of a path in JSON. Without a path, returns the named field of a hash. */
span_array document_find(struct job *job, const struct document *d, struct bytes name,
                         const struct json_path *path);
/* Replaces each JSON array by its elements, and leaves out nulls. */
span_array json_flatten(struct job *job, span_array matches);
/* Returns the characters of a JSON string, which may lie in the string or in the job's memory. */
struct bytes json_characters(struct job *job, struct bytes string);
/* Reads "longitude,latitude", or the same with a blank. */
bool point_from_text(struct job *job, struct bytes text, struct point *ret);

#endif
