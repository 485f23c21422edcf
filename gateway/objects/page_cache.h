// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_PAGE_CACHE_H
#define GATEWAY_OBJECTS_PAGE_CACHE_H

/*
 * Stored pages by their keys. A page never changes, so nothing is invalidated (OBJ-5). Pages that
 * no batch has pinned are evicted beyond the limit, the least recently used first.
 */

#include "common/siphash.h"
#include "gateway/objects/storage.h"
#include "gateway/resp/memory_buckets.h"

#include <sys/queue.h>

struct cached_page {
    struct hash_node node; /* first, so that the node leads back to the page */
    TAILQ_ENTRY(cached_page) idle_link;
    struct bytes key, bytes;
    struct table_place *marks; /* NULL until page_cache_marks is asked */
    uint64_t pinned_by;        /* for the caller, to pin a page once */
    size_t pins;
    bool is_listed;
};

struct page_cache {
    struct memory *memory;
    const uint8_t *secret;   /* SIPHASH_KEY_LEN bytes; users choose the keys */
    size_t bytes, bytes_max; /* of listed pages */
    TAILQ_HEAD(, cached_page) idle;
    struct hash_table table;
};

/* NULL: out of memory. */
struct page_cache *page_cache_new(struct memory *m, const uint8_t *secret, size_t bytes_max);
void page_cache_free(struct page_cache *c); /* No page is pinned. NULL is allowed. */

/* The page stays until the next change of the cache, or as long as it is pinned. */
struct cached_page *page_cache_find(const struct page_cache *c, struct bytes key);
/* A pinned copy that page_cache_find does not return yet. NULL: out of memory. */
struct cached_page *page_cache_copy(struct page_cache *c, struct bytes key, struct bytes bytes);
/* Lists a pinned page, which the store is known to have held. */
void page_cache_list(struct page_cache *c, struct cached_page *p);
/* Forgets all pages. Pinned ones stay valid for their holders. */
void page_cache_clear(struct page_cache *c);
void page_cache_forget(struct page_cache *c, struct bytes key);
/* For `marks_of` of a page source, if the page's bytes are those of a cached_page. */
const struct table_place *page_cache_marks(struct page_cache *c, const struct page *inner);
void page_cache_pin(struct page_cache *c, struct cached_page *p);
void page_cache_unpin(struct page_cache *c, struct cached_page *p);

#endif
