// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_SEARCH_H
#define GATEWAY_SEARCH_SEARCH_H

/*
 * FT.SEARCH and FT.AGGREGATE on the rows of an index. They run on the caller's fiber, and read the
 * documents that they need through the caller. A document that has changed since its row was made
 * replaces that row for this search alone (SRCH-5). Pure.
 */

#include "gateway/search/rows.h"

enum { SEARCH_FETCH_MAX = 1024 };

struct search_host {
    struct memory *memory; /* for the search's own use */
    const struct search_limits *limits;
    struct work *work;
    void *context;
    /* Reads up to SEARCH_FETCH_MAX keys, and waits for that. Of a hash it reads the named fields,
     * or all if `fields` is NULL. ret[i] is NULL unless the key is a document of the index's type,
     * and the search frees it. False: the search has failed, and all of `ret` is NULL. */
    bool (*fetch)(void *context, const struct bytes *keys, size_t keys_n,
                  const struct bytes *fields, size_t fields_n, struct document **ret);
    /* For the access log: the answer has this key, or something of its document alone. */
    void (*reveals)(void *context, struct bytes key);
};

struct search_request;
struct search_result;

/* `words` follow the name of the index, and outlast the request. It reads no row, so a bad request
 * is refused before the index is loaded. NULL: it has replied, or the memory has failed. */
struct search_request *search_parse(const struct search_host *host, const struct schema *schema,
                                    bool is_aggregation, const struct bytes *words, size_t n,
                                    struct reply *error);
void search_request_free(struct search_request *q); /* NULL is allowed. */

struct search_cursor_options {
    uint64_t count, max_idle_ms; /* 0: the request does not say */
};
/* Whether it has WITHCURSOR. */
bool search_wants_cursor(const struct search_request *q, struct search_cursor_options *ret);

/* The result lies in `memory`, and refers to nothing else. NULL: it has replied, or `fetch`, `work`
 * or a memory has failed. */
struct search_result *search_run(const struct search_host *host, struct rows *rows,
                                 const struct search_request *q, struct memory *memory,
                                 struct reply *error);
/* Replies with up to n further records, as the command does. Returns how many are left. If `work`
 * stops, the reply is incomplete and must be dropped. */
size_t search_result_reply(struct search_result *result, size_t n, struct work *work,
                           struct reply *r);
void search_result_free(struct search_result *result); /* NULL is allowed. */

#endif
