// SPDX-License-Identifier: Apache-2.0
/* Reads pages beside the transaction, for they never change (OBJ-5). */
#include "client/near.h"
#include "common/level.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/chain.h"
#include "gateway/engine/group.h"
#include "gateway/engine/pages/pages.h"
#include "gateway/engine/zone_reads.h"
#include "trusted/wire/page_keys.h"

/* Parts of the gateway's memory_max: for the caches of pages and roots together, and for what one
 * batch may pin. */
enum { CACHE_SHARE = 8, PINNED_SHARE = 2 };
/* A flush that reads this many times the engine's large_bytes will not fit a transaction. */
enum { FLUSH_READ_UNITS = 12 };

struct fetch {
    struct side_ask ask; /* first */
    const struct page_owner *owner;
    struct cached_page *page; /* what has come */
};

static struct engine_objects *state_of(struct engine *e)
{
    if (e->objects == NULL && (e->objects = memory_take(&e->memory, sizeof(*e->objects))) != NULL) {
        *e->objects = (struct engine_objects){
            .next_serial = page_serial_start(siphash(e->secret, word_of("page serials")))};
    }
    return e->objects;
}

/* NULL: out of memory. */
static struct page_cache *cache_of(struct engine *e)
{
    struct engine_objects *state = state_of(e);

    if (state != NULL && state->cache == NULL) {
        const size_t bytes = e->memory_max / CACHE_SHARE - e->memory_max / ENGINE_ROOT_CACHE_SHARE;

        state->cache = page_cache_new(
            &e->memory, e->secret, engine_is_extra(e) ? bytes / ENGINE_EXTRA_CACHE_SHARE : bytes);
    }
    return state == NULL ? NULL : state->cache;
}

void pages_clear_cache(struct engine *e)
{
    if (e->objects != NULL && e->objects->cache != NULL) {
        page_cache_clear(e->objects->cache);
    }
}

void pages_fini(struct engine *e)
{
    if (e->objects != NULL) {
        page_cache_free(e->objects->cache);
        memory_give(&e->memory, e->objects, sizeof(*e->objects));
        e->objects = NULL;
    }
}

struct bytes page_key(struct bytes owner, const struct page_name *name, uint8_t *to)
{
    const struct bytes both = {name->bytes, sizeof(name->bytes)};

    return owned_key(KEY_SPACE_PAGES, owner, owned_key_id(both), owned_key_number(both), to);
}

/* ---- reading ---- */

/* False: out of memory. */
static bool pin(const struct page_owner *owner, struct cached_page *p)
{
    struct engine_objects *state = owner->batch->engine->objects;
    struct page_pins *pins = owner->pins;
    uint8_t *to;

    pins->attempt = pins->attempt == 0 ? ++state->attempts : pins->attempt;
    if (p->pinned_by == pins->attempt) {
        return true;
    }
    to = buffer_extend(&pins->pages, sizeof(void *));
    if (to != NULL) {
        memcpy(to, &p, sizeof(void *));
        p->pinned_by = pins->attempt;
        page_cache_pin(state->cache, p);
        pins->bytes += p->bytes.n;
        pins->passed += p->bytes.n;
    }
    if (pins->bytes > FLUSH_READ_UNITS * owner->batch->engine->large_bytes) {
        object_write_overflow(owner->batch);
    }
    owner->batch->attempt.bytes_pinned = pins->bytes;
    (void)attempt_may_allocate(owner->batch, 0);
    return to != NULL;
}

static enum avo_status on_fetched(struct side_ask *a, const struct avo_result *result)
{
    const struct engine *e = a->batch->engine;
    const struct bytes key = {a->ask.request.key, a->ask.request.key_len};
    struct page_cache *cache = e->objects->cache;
    struct cached_page *p;
    bool is_pinned;

    if (result->status == AVO_NOT_FOUND && client_result_is_near(result)) {
        a->ask.request.flags = AVO_ANY_KIND; /* Only a majority can say that it is missing. */
        evaluation_send(a->batch, a);
    }
    if (result->status == AVO_BUSY && a->batch->has_effects) { /* It cannot begin again (GW-54). */
        batch_restart_timeout(a->batch);
        evaluation_send(a->batch, a);
        return AVO_OK;
    }
    if (result->status != AVO_OK) {
        return result->status == AVO_NOT_FOUND ? AVO_OK : result->status;
    }
    if (batch_has_failed(a->batch)) {
        return AVO_OK;
    }
    if (((struct fetch *)a)->owner->pins->bytes > e->memory_max / PINNED_SHARE ||
        (p = page_cache_copy(cache, key, result_value(result))) == NULL) {
        return AVO_NO_MEMORY;
    }
    page_cache_list(cache, p);
    is_pinned = pin(((struct fetch *)a)->owner, p);
    page_cache_unpin(cache, p);
    ((struct fetch *)a)->page = is_pinned ? p : NULL;
    return is_pinned ? AVO_OK : AVO_NO_MEMORY;
}

/* OBJ-5: a page that an ancestor of the batch writes stays out of the cache until that has
 * committed. The ancestor's copy keeps it pinned. NULL: there is no such page in either place. */
static struct cached_page *find_page(struct batch *b, struct bytes key)
{
    struct page_cache *cache = b->engine->objects->cache;
    struct copy *k = b->chain.parent == NULL ? NULL : chain_find_copy(b, key);

    if (k == NULL || !k->cell.has_new_value || !k->cell.exists) {
        return page_cache_find(cache, key);
    }
    if (k->page == NULL) {
        k->page = page_cache_copy(cache, key, buffer_bytes(&k->cell.value));
    }
    return k->page;
}

/* Reads and pins the pages that the cache lacks. Returns the last one if it was read. */
static struct cached_page *fetch(const struct page_owner *owner, const struct page_name *names,
                                 size_t n)
{
    struct batch *b = owner->batch;
    const size_t key_len = owned_key_len(owner->key), size = n * (sizeof(struct fetch) + key_len);
    struct fetch *fetches = !batch_has_failed(b) ? memory_take(&b->memory, size) : NULL;
    struct cached_page *last;

    if (fetches == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < n; i++) {
        const struct bytes key =
            page_key(owner->key, &names[i], (uint8_t *)(fetches + n) + i * key_len);

        fetches[i].page = NULL;
        if (find_page(b, key) == NULL) {
            fetches[i].owner = owner;
            fetches[i].ask.done = on_fetched;
            fetches[i].ask.ask.request =
                (struct avo_request){.op = AVO_GET,
                                     .flags = AVO_ANY_KIND | CLIENT_READ_NEAR,
                                     .key = key.p,
                                     .key_len = key.n};
            evaluation_send(b, &fetches[i].ask);
            b->engine->counters.pages_read++;
        }
    }
    last = evaluation_wait(b) ? fetches[n - 1].page : NULL;
    memory_give(&b->memory, fetches, size);
    return last;
}

static void prefetch(void *context, const struct page_name *names, size_t n)
{
    if (n > 0 && cache_of(((const struct page_owner *)context)->batch->engine) != NULL) {
        (void)fetch(context, names, n);
    }
}

/* OBJ-5: a page goes only after its root has changed. Attempts that may hold keys cannot check
 * that, but a page is also lost if a root that was read afterwards still reaches it. */
static void note_missing(struct batch *b, const struct page_name *name)
{
    const uint64_t previous = b->objects->missing_page;

    if (zone_reads_fall_back(b)) {
        return;
    }
    b->objects->missing_page =
        siphash(b->engine->secret, (struct bytes){name->bytes, sizeof(name->bytes)});
    if ((b->history.conflicts > 0 || !plan_is_optimistic(&b->plan) || b->attempt.is_validated) &&
        b->objects->missing_page != previous) {
        batch_fail(b, AVO_CONFLICT);
        return;
    }
    reads_check_versions(b);
    if (evaluation_wait(b)) {
        batch_refuse(b, "ERR A page of this key's value is missing; nothing was done. If a restore "
                        "or an import is under way, wait for it; else delete or restore the key");
    }
}

static bool read_page(void *context, const struct page_name *name, struct bytes *ret)
{
    const struct page_owner *owner = context;
    struct batch *b = owner->batch;
    struct page_cache *cache = cache_of(b->engine);
    struct cached_page *p;
    uint8_t room[KEY_MAX];

    if (cache == NULL || batch_has_failed(b)) {
        return false;
    }
    p = find_page(b, page_key(owner->key, name, room));
    if (p == NULL && (p = fetch(owner, name, 1)) == NULL) {
        if (!batch_has_failed(b) && !b->memory.failed) {
            note_missing(b, name);
        }
        return false;
    }
    *ret = p->bytes;
    return pin(owner, p);
}

static void poll(void *context)
{
    evaluation_poll(((const struct page_owner *)context)->batch);
}

static void release(void *context)
{
    const struct page_owner *owner = context;

    pages_unpin(owner->batch, owner->pins);
}

static const struct table_place *marks_of(void *context, const struct page *inner)
{
    return page_cache_marks(((const struct page_owner *)context)->batch->engine->objects->cache,
                            inner);
}

struct page_source pages_source(struct page_owner *owner)
{
    return (struct page_source){read_page, prefetch, poll, owner, release, marks_of};
}

/* ---- writing ---- */

struct object_sink pages_sink(const struct page_owner *owner)
{
    struct engine *e = owner->batch->engine;
    struct object_sink sink = {.value_max = owner->batch->user->value_max,
                               .page_bytes = e->page_bytes};

    if (planted(e->plants, GATEWAY_PLANT_HIDES_ALL)) {
        sink.plants = OBJECT_PLANT_HIDES_ALL;
    } else if (planted(e->plants, GATEWAY_PLANT_COPIES_HIDDEN)) {
        sink.plants = OBJECT_PLANT_COPIES_HIDDEN;
    } else if (planted(e->plants, GATEWAY_PLANT_COMPACTS_TOP)) {
        sink.plants = OBJECT_PLANT_COMPACTS_TOP;
    }
    if (state_of(e) != NULL) {
        const uint64_t seed[] = {++e->objects->ids, e->objects->next_serial};

        sink.fresh_id = siphash(e->secret, (struct bytes){(const uint8_t *)seed, sizeof(seed)}) | 1;
        sink.next_serial = &e->objects->next_serial;
    }
    return sink;
}

/* Only a commit makes a name stand for these bytes: a rival may have used the same one. */
static void note_written(struct engine *e, const struct copy *k)
{
    struct page_cache *cache = cache_of(e);
    struct cached_page *p;

    e->counters.pages_written += k->cell.exists;
    if (cache != NULL && !k->cell.exists) {
        page_cache_forget(cache, k->lock->key);
    } else if (cache != NULL &&
               (p = page_cache_copy(cache, k->lock->key, buffer_bytes(&k->cell.value))) != NULL) {
        page_cache_list(cache, p);
        page_cache_unpin(cache, p);
    }
}

void pages_unpin(struct batch *b, struct page_pins *pins)
{
    const struct bytes all = buffer_bytes(&pins->pages);

    for (size_t at = 0; at < all.n; at += sizeof(void *)) {
        struct cached_page *p;

        memcpy(&p, all.p + at, sizeof(void *));
        page_cache_unpin(b->engine->objects->cache, p);
    }
    buffer_clear(&pins->pages);
    pins->bytes = b->attempt.bytes_pinned = 0;
    pins->attempt = 0;
}

void pages_conclude(struct batch *b, struct page_pins *pins, bool has_committed)
{
    pages_unpin(b, pins);
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        if (k->page != NULL) {
            page_cache_unpin(b->engine->objects->cache, k->page);
            k->page = NULL;
        }
        if (has_committed && k->origin == COPY_SCRATCH && k->cell.has_new_value &&
            key_space_has_pages(key_space_of(k->lock->key)) &&
            (!k->cell.exists || owned_key_number(k->lock->key) != PAGE_SERIAL_LEASE)) {
            note_written(b->engine, k);
        }
    }
}
