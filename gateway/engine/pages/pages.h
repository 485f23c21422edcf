// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PAGES_PAGES_H
#define GATEWAY_ENGINE_PAGES_PAGES_H

/*
 * Objects in the store. docs/internals/protocol/objects.md
 *
 *   stored.c    the objects of a batch's cells
 *   object_write.c  how they are written (OBJ-4, OBJ-14); staging.c and lease.c for large ones
 *   page_io.c   reading pages, through the cache (OBJ-5)
 *   compaction.c  rewriting the pages that hold removed elements (OBJ-21)
 *   sweep.c     freeing the pages of objects that are gone (OBJ-6)
 */

#include "gateway/engine/evaluate.h"
#include "gateway/objects/page_cache.h"
#include "gateway/objects/storage.h"

struct engine_objects {
    struct page_cache *cache; /* NULL until a page is used */
    uint64_t attempts, ids, next_serial;
};

/* The pages that one attempt of a batch has read, and not released. */
struct page_pins {
    struct buffer pages; /* of struct cached_page * */
    size_t bytes;        /* of those pages */
    uint64_t passed;     /* bytes that were pinned during the present command */
    uint64_t attempt;    /* 0 until there is one */
};

/* Whether a batch takes memory of the store that it could do without (OBJ-14, OBJ-15). */
enum store_space {
    SPACE_UNUSED,
    SPACE_SPENT,
    SPACE_LACKING, /* The store was full, so it does without from now on. */
};

/* What a batch needs for its objects. It exists from their first use to the end of the batch. */
struct batch_objects {
    /* These belong to one evaluation. */
    LIST_HEAD(, cell_object) all;
    struct cell_object *used;
    struct page_pins pins;
    struct stage *stages;
    struct copy *written_in_place; /* whose object is being encoded, or NULL */
    size_t page_bytes_put;         /* by its transaction */

    enum store_space space;
    unsigned rewrites_n;
    uint64_t missing_page; /* a hash of the name of the last page that was not found */
};

/* The pages of one key, as a batch uses them. */
struct page_owner {
    struct batch *batch;
    struct page_pins *pins;
    struct bytes key; /* stored */
};

/* ---- page_io.c ---- */

/* `to` needs KEY_MAX bytes, or the length of the key. */
struct bytes page_key(struct bytes owner, const struct page_name *name, uint8_t *to);
/* Keeps the pointer. */
struct page_source pages_source(struct page_owner *owner);
/* The caller adds the callbacks, unless `fresh_id` is 0: then the key cannot get pages. */
struct object_sink pages_sink(const struct page_owner *owner);
/* No object of the batch may refer to a page any more. */
void pages_unpin(struct batch *b, struct page_pins *pins);
/* Updates the cache with what the batch has committed, and unpins. */
void pages_conclude(struct batch *b, struct page_pins *pins, bool has_committed);
void pages_clear_cache(struct engine *e);
void pages_fini(struct engine *e);

/* ---- stored.c ---- */

/* NULL: out of memory. */
struct batch_objects *stored_objects(struct batch *b);
/* call_release_pages for the engine. */
void stored_release_pages(struct batch *b);
/* Whether the command has passed so much of its first key's object that it should be streamed. */
bool stored_is_large_read(const struct call *c);

/* ---- object_write.c ---- */

/* Writes the pages, and makes the root the cell's value. Then the object can only be freed. */
enum object_failure object_write(struct batch *b, struct cell *cell, struct object *o,
                                 bool is_copy);
/* If an object is being written in place, ends the attempt so that the next one writes it whole. */
void object_write_overflow(struct batch *b);
/* After a full store has refused the batch: whether another attempt can do with less of it. */
bool object_write_retries_without_space(struct batch *b);

/* ---- reply_stream.c ---- */

void reply_stream_resume(struct call *c);
/* For a batch with a `stream`: after each attempt, and at its end. */
void reply_stream_conclude(struct batch *b);
void reply_stream_free(struct batch *b);

#endif
