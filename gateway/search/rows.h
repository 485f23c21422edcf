// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_ROWS_H
#define GATEWAY_SEARCH_ROWS_H

/*
 * The indexed fields of all documents of one index, in columns. A row never changes. Searches pause
 * while rows are added and removed, and each sees the rows that there were when it began. Pure.
 */

#include "common/siphash.h"
#include "gateway/json/work.h"
#include "gateway/search/document.h"
#include "gateway/search/schema.h"

struct rows;

enum row_outcome {
    ROW_ADDED,
    ROW_UNFIT,  /* A field does not fit its type, so the document is no part of the index. */
    ROW_FAILED, /* for lack of memory, or because `work` has stopped; nothing has changed */
};

/* The schema outlasts the rows. `secret` keys the hashes of words. NULL: out of memory. */
struct rows *rows_new(struct memory *memory, const struct schema *schema,
                      const uint8_t secret[static SIPHASH_KEY_LEN]);
void rows_free(struct rows *rows); /* after the last search; NULL is allowed */
/* The same in parts of about a millisecond. Call it, and nothing else, until it returns true. */
bool rows_free_part(struct rows *rows);

/* Copies what it needs. `work` may pause it, and other calls may be made meanwhile. For an unfit
 * document, *ret_why is a constant text. */
enum row_outcome rows_add(struct rows *rows, const struct document *d, struct work *work,
                          uint32_t *ret_row, const char **ret_why);
/* Its memory is freed once the searches that see it have ended. That of a very large row is freed
 * by the next rows_add or search, which can pause. */
void rows_remove(struct rows *rows, uint32_t row);
size_t rows_count(const struct rows *rows);

#endif
