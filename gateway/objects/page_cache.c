// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/page_cache.h"

#include "common/check.h"
#include "gateway/objects/page.h"

/* A page lies in one block: the struct, the key, the struct's address, and the bytes. */
static size_t size_of(const struct cached_page *p)
{
    return sizeof(*p) + p->key.n + sizeof(void *) + p->bytes.n;
}

static size_t marks_bytes(const struct cached_page *p)
{
    return (p->bytes.n / TABLE_MARK_BYTES + 1) * sizeof(*p->marks);
}

static void free_page(struct page_cache *c, struct cached_page *p)
{
    memory_give(c->memory, p->marks, marks_bytes(p));
    memory_give(c->memory, p, size_of(p));
}

struct page_cache *page_cache_new(struct memory *m, const uint8_t *secret, size_t bytes_max)
{
    struct page_cache *c = memory_take(m, sizeof(*c));

    if (c != NULL) {
        memset(c, 0, sizeof(*c));
        c->memory = m;
        c->secret = secret;
        c->bytes_max = bytes_max;
        TAILQ_INIT(&c->idle);
    }
    return c;
}

static void unlist(struct page_cache *c, struct cached_page *p)
{
    hash_table_remove(&c->table, &p->node);
    p->is_listed = false;
    c->bytes -= size_of(p) + (p->marks == NULL ? 0 : marks_bytes(p));
    if (p->pins == 0) {
        TAILQ_REMOVE(&c->idle, p, idle_link);
        free_page(c, p);
    }
}

static void evict(struct page_cache *c)
{
    while (c->bytes > c->bytes_max && !TAILQ_EMPTY(&c->idle)) {
        unlist(c, TAILQ_FIRST(&c->idle));
    }
}

void page_cache_clear(struct page_cache *c)
{
    for (struct hash_node *node = hash_table_walk(&c->table, NULL), *next; node != NULL;
         node = next) {
        next = hash_table_walk(&c->table, node);
        unlist(c, (struct cached_page *)node);
    }
}

void page_cache_free(struct page_cache *c)
{
    if (c != NULL) {
        c->bytes_max = 0;
        evict(c);
        CHECK(c->bytes == 0);
        hash_table_trim(&c->table, memory_buckets(c->memory));
        memory_give(c->memory, c, sizeof(*c));
    }
}

struct cached_page *page_cache_find(const struct page_cache *c, struct bytes key)
{
    struct hash_node *node = hash_table_find(&c->table, siphash(c->secret, key));

    while (node != NULL && !bytes_equal(((struct cached_page *)node)->key, key)) {
        node = hash_node_next(node);
    }
    return (struct cached_page *)node;
}

struct cached_page *page_cache_copy(struct page_cache *c, struct bytes key, struct bytes bytes)
{
    struct cached_page *p = memory_take(c->memory, sizeof(*p) + key.n + sizeof(void *) + bytes.n);

    if (p != NULL) {
        uint8_t *rest = (uint8_t *)(p + 1);

        *p = (struct cached_page){.key = {rest, key.n},
                                  .bytes = {rest + key.n + sizeof(void *), bytes.n},
                                  .node.hash = siphash(c->secret, key),
                                  .pins = 1};
        bytes_copy(rest, key);
        memcpy(rest + key.n, &p, sizeof(void *));
        bytes_copy(rest + key.n + sizeof(void *), bytes);
    }
    return p;
}

void page_cache_forget(struct page_cache *c, struct bytes key)
{
    struct cached_page *p = page_cache_find(c, key);

    if (p != NULL) {
        unlist(c, p);
    }
}

void page_cache_list(struct page_cache *c, struct cached_page *p)
{
    CHECK(p->pins > 0 && !p->is_listed && p->marks == NULL);
    page_cache_forget(c, p->key);
    hash_table_add(&c->table, memory_buckets(c->memory), &p->node);
    p->is_listed = true;
    c->bytes += size_of(p);
    evict(c);
}

const struct table_place *page_cache_marks(struct page_cache *c, const struct page *inner)
{
    struct cached_page *p;

    memcpy(&p, inner->bytes.p - sizeof(void *), sizeof(void *));
    if (p->marks != NULL || (p->marks = memory_take(c->memory, marks_bytes(p))) == NULL) {
        return p->marks;
    }
    if (!page_mark_tables(inner, p->marks)) {
        memory_give(c->memory, p->marks, marks_bytes(p));
        p->marks = NULL;
    } else if (p->is_listed) {
        c->bytes += marks_bytes(p);
    }
    return p->marks;
}

void page_cache_pin(struct page_cache *c, struct cached_page *p)
{
    if (p->pins++ == 0) {
        TAILQ_REMOVE(&c->idle, p, idle_link);
    }
}

void page_cache_unpin(struct page_cache *c, struct cached_page *p)
{
    if (--p->pins > 0) {
        return;
    }
    if (p->is_listed) {
        TAILQ_INSERT_TAIL(&c->idle, p, idle_link);
        evict(c);
    } else {
        free_page(c, p);
    }
}
