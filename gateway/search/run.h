// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_RUN_H
#define GATEWAY_SEARCH_RUN_H

/*
 * A search while it runs. It goes in rounds: a round selects rows, and fetches their documents when
 * a step needs them. If one has changed, the round fails and the next begins with a corrected view.
 */

#include "gateway/search/request.h"
#include "gateway/search/row.h"

/* A row, or a group. */
struct record {
    uint32_t row;               /* NO_ROW for a group */
    const struct value *loaded; /* NULL until its document has been fetched */
    struct value *computed;
};

typedef ARRAY(struct record) record_array;
typedef ARRAY(uint32_t) row_array;

struct run {
    const struct search_host *host;
    const struct search_request *request;
    struct rows *rows;
    struct view view;
    struct job lasting;    /* for what outlasts a round */
    struct names *fetched; /* from each fetched key to the values read from its document */
    /* So many rows beside the needed ones are fetched with them. It doubles with each round, so
     * that a search ends even if writers change every document that it reads. */
    size_t margin;

    struct round {
        struct job job;
        bool is_outdated;
        row_array margin_rows;
        double *scores; /* of each row; NULL if all are 0 */
        record_array records;
        size_t total;
        const struct step *grouping; /* the latest */
        row_array revealed;          /* by groups */
    } round;
};

/* match.c: returns the rows that match the query, apart from its KNN. */
struct bits match_query(struct run *r);

/* nearest.c */
void keep_in_range(struct run *r, const struct vector_clause *clause, struct bits set);
/* Removes rows that cannot be among the `count` nearest. Returns how many rows have the vector. */
size_t keep_nearest(struct run *r, const struct vector_clause *clause, struct bits set,
                    size_t count);

/* records.c: fetches the documents that these properties need. Returns false if the round ends. */
bool records_load(struct run *r, record_array records, property_array properties);
struct value record_value(const struct run *r, const struct record *record,
                          const struct property *p);
/* Missing values come last in both directions. Ties are decided by the keys of rows or groups. */
int records_compare(struct run *r, sort_key_array order, const struct record *a,
                    const struct record *b);

/* groups.c: replaces the records by their groups. */
void records_group(struct run *r, const struct step *step);

/* result.c: copies what the records show. Returns NULL for a failure. */
struct search_result *result_new(struct run *r, struct memory *memory);

#endif
