// SPDX-License-Identifier: Apache-2.0
/* The definitions that a user may read, and how a name leads to an index. */
#include "common/arithmetic.h"
#include "gateway/commands/search/indexes.h"
#include "gateway/engine/batch.h"

enum { CATALOG_SHARE = 8 }; /* of the copies' memory, for a user's catalog and for its cursors */
enum { SEARCH_RIGHTS = ACCESS_READ | ACCESS_SCAN };

/* The item of an entry of the catalog. */
struct name {
    struct index *index; /* NULL for an alias, and for a malformed definition */
    size_t target_len;
    uint8_t target[] __attribute__((counted_by(target_len)));
};

struct search_limits search_limits_of(const struct engine *e)
{
    return (struct search_limits){e->options->nesting_depth, e->options->search_terms,
                                  e->options->search_dimensions, e->options->search_results};
}

void indexes_wake_at(struct user_indexes *all, uint64_t ms)
{
    all->due_ms = lesser(all->due_ms, ms);
    engine_wake_at(all->catalog.engine, all->due_ms);
}

/* ---- the catalog as the owner of a mirror ---- */

/* NULL: the value is malformed, or the memory has failed. */
static struct index *find_or_add_index(struct user_indexes *all, struct bytes value)
{
    /* The settings apply when an index is created, and no other gateway may lose it by them. */
    static const struct search_limits widest = {1000, 1000000, 1 << 20, INT32_MAX};
    struct reply ignored = {.buffer.memory = &all->memory};
    struct index *index;
    struct schema *schema;

    LIST_FOREACH (index, &all->indexes, link) {
        if (bytes_equal((struct bytes){index->value, index->value_len}, value)) {
            return index;
        }
    }
    schema = definition_parse(&all->memory, value, &widest, &ignored);
    buffer_clear(&ignored.buffer);
    index = schema == nullptr ? nullptr : memory_take(&all->memory, sizeof(*index) + value.n);
    if (index == nullptr) {
        schema_discard(schema);
        return nullptr;
    }
    *index = (struct index){.schema = schema, .value_len = value.n};
    bytes_copy(index->value, value);
    LIST_INSERT_HEAD(&all->indexes, index, link);
    return index;
}

static void drop_name(struct mirror *m, struct mirror_entry *entry)
{
    struct user_indexes *all = (struct user_indexes *)m;
    struct name *name = entry->item;

    if (name->index != nullptr) {
        name->index->names_n--;
        indexes_wake_at(all, m->engine->now_ms);
    }
    memory_give(&all->memory, name, sizeof(*name) + name->target_len);
}

static bool take_name(struct mirror *m, struct mirror_entry *entry, const struct document *d,
                      struct call *c)
{
    struct user_indexes *all = (struct user_indexes *)m;
    const bool is_alias =
        d->json.n > 1 && d->json.n <= 1 + INDEX_NAME_MAX && d->json.p[0] == DEFINES_ALIAS;
    const struct bytes target =
        is_alias ? (struct bytes){d->json.p + 1, d->json.n - 1} : (struct bytes){};
    struct index *index = is_alias ? nullptr : find_or_add_index(all, d->json);
    struct name *name =
        all->memory.failed ? nullptr : memory_take(&all->memory, sizeof(*name) + target.n);

    if (name == nullptr) {
        return false;
    }
    *name = (struct name){.index = index, .target_len = target.n};
    bytes_copy(name->target, target);
    if (index != nullptr) {
        index->names_n++;
    }
    if (entry->has_document) {
        drop_name(m, entry);
    }
    entry->item = name;
    call_poll(c);
    return true;
}

static size_t find_prefixes(const struct user *u, struct bytes ret[static ACCESS_RULES_MAX])
{
    const struct access *rules = &u->copied.access;
    size_t n = 0;

    for (uint32_t i = 0; i < greater(rules->rules_n, 1U); i++) {
        ret[n] = rule_prefix(rules, i);
        n += access_lacks_key(rules, SEARCH_RIGHTS, ret[n]) == 0;
    }
    return n;
}

bool user_may_search(const struct user *u)
{
    return find_prefixes(u, (struct bytes[ACCESS_RULES_MAX]){}) > 0;
}

/* The user's rights may have changed since the last pass. */
static void choose_prefixes(struct mirror *m)
{
    struct bytes prefixes[ACCESS_RULES_MAX];
    const size_t n = find_prefixes(m->user, prefixes);

    if (n > 0) {
        (void)mirror_set_prefixes(m, prefixes, n);
    }
}

static bool provide_for_catalog(struct mirror *m, struct call *c)
{
    if (!m->memory->failed) {
        return true;
    }
    m->memory->failed = false;
    reply_error(&c->reply,
                "OOM the definitions of this user's indexes take over %zu MiB, which is a 16th of "
                "the gateway's --memory; raise that setting",
                m->memory->limit >> 20);
    return false;
}

/* NULL: the batch has failed. */
static struct user_indexes *indexes_of(struct call *c)
{
    static const struct mirror_owner owner = {choose_prefixes, take_name, drop_name,
                                              provide_for_catalog};
    struct engine *e = c->session->engine;
    struct user *u = c->session->user;
    struct user_indexes *all = u->indexes;

    if (all != nullptr) {
        return all;
    }
    if ((all = u->indexes = memory_take(&e->memory, sizeof(*all))) == nullptr) {
        batch_fail(c->batch, AVO_NO_MEMORY);
        return nullptr;
    }
    memset(all, 0, sizeof(*all));
    all->due_ms = UINT64_MAX;
    all->memory = all->cursor_memory =
        (struct memory){.allocator = &e->allocator, .limit = copies_memory_max(e) / CATALOG_SHARE};
    mirror_init(&all->catalog, &owner, c, &all->memory,
                (struct document_query){.type = DOCUMENT_DEFINITION});
    return all;
}

/* ---- names ---- */

bool index_allows(const struct index *index, const struct session *s, unsigned rights)
{
    size_t n;
    const struct bytes *prefixes = schema_prefixes(index->schema, &n);

    for (size_t i = 0; i < n; i++) {
        if (!session_may(s, SEARCH_RIGHTS | rights, prefixes[i])) {
            return false;
        }
    }
    return true;
}

struct index *catalog_index_of(const struct mirror_entry *entry)
{
    return ((const struct name *)entry->item)->index;
}

struct bytes catalog_target_of(const struct mirror_entry *entry)
{
    const struct name *name = entry->item;

    return (struct bytes){name->target, name->target_len};
}

/* A native client may have stored any key there. */
static bool is_visible(const struct session *s, const struct mirror_entry *entry)
{
    const struct bytes prefix = definition_prefix(mirror_key(entry));

    return entry->has_document && prefix.n <= INDEX_PREFIX_MAX &&
           entry->key_len - prefix.n <= 1 + INDEX_NAME_MAX &&
           session_may(s, SEARCH_RIGHTS, prefix) &&
           (catalog_index_of(entry) == nullptr || index_allows(catalog_index_of(entry), s, 0));
}

const struct mirror_entry *catalog_next_visible(const struct session *s,
                                                const struct mirror_entry *after)
{
    do {
        after = mirror_next(&s->user->indexes->catalog, after);
    } while (after != nullptr && !is_visible(s, after));
    return after;
}

/* Returns how many entries have the name, and with `beside` the same prefix as that. */
static size_t find_name(const struct session *s, struct bytes name,
                        const struct mirror_entry *beside, const struct mirror_entry **ret)
{
    size_t n = 0;

    for (const struct mirror_entry *entry = nullptr;
         (entry = mirror_next(&s->user->indexes->catalog, entry)) != nullptr;) {
        const struct bytes key = mirror_key(entry);

        if (bytes_equal(definition_name(key), name) && is_visible(s, entry) &&
            (beside == nullptr ||
             bytes_equal(definition_prefix(key), definition_prefix(mirror_key(beside))))) {
            *ret = entry;
            n++;
        }
    }
    return n;
}

/* Returns false if the name is ambiguous. */
static bool look_up(const struct session *s, struct bytes name, struct open_index *ret)
{
    const struct mirror_entry *entry = nullptr;
    size_t n = find_name(s, name, nullptr, &entry);

    if (n == 1 && catalog_target_of(entry).n > 0) {
        n = find_name(s, catalog_target_of(entry), entry, &entry);
    }
    *ret = (struct open_index){.exists = n == 1};
    if (ret->exists) {
        ret->key = (struct bytes){memcpy(ret->room, entry->key, entry->key_len), entry->key_len};
        ret->index = catalog_index_of(entry);
    }
    if (ret->index != nullptr) {
        ret->index->references++;
    }
    return n <= 1;
}

bool index_open(struct call *c, struct bytes name, bool wants_copy, struct open_index *ret)
{
    struct user_indexes *all = indexes_of(c);
    struct open_index guess;
    bool is_good;

    *ret = (struct open_index){};
    if (all == nullptr) {
        return false;
    }
    /* The reads of a refresh would wait for the locks that a later attempt has. Its first attempt
     * has had a refresh, and its transaction validates what it relies on. */
    const bool is_repeated = batch_has_met_conflict(c->batch) || call_copies_n(c) > 0;
    const uint64_t pass = is_repeated ? 0 : mirror_demand(&all->catalog);

    /* Nor may a batch that those reads wait for be waiting for this one. */
    if (!is_repeated && batch_writes(c->batch)) {
        call_share_keys(c);
    }
    (void)look_up(c->session, name, &guess);
    if (wants_copy && guess.index != nullptr) {
        copy_hold(&guess);
    }
    is_good = mirror_await(&all->catalog, c, pass);
    if (is_good && !look_up(c->session, name, ret)) {
        reply_error(&c->reply,
                    "ERR several indexes with different prefixes are called '%.*s'; log in as a "
                    "user who may read only one of them",
                    WORD_QUOTE(name));
        is_good = false;
    }
    if (ret->index == guess.index) {
        ret->pass = guess.pass;
        ret->holds_copy = guess.holds_copy;
        guess.holds_copy = false;
    }
    index_close(c, &guess);
    batch_restart_timeout(c->batch);
    return is_good;
}

bool index_is_usable(struct call *c, const struct open_index *o, const char *missing)
{
    if (!o->exists && missing == nullptr) {
        reply_error(&c->reply, "%.*s: no such index", WORD_QUOTE(c->argv[1]));
    } else if (!o->exists) {
        reply_error(&c->reply, "%s", missing);
    } else if (o->index == nullptr) {
        reply_error(&c->reply, "ERR the stored definition of this index is malformed; drop the "
                               "index and create it again");
    }
    return o->index != nullptr;
}

void index_close(struct call *c, struct open_index *o)
{
    struct user_indexes *all = c->session->user->indexes;

    if (o->holds_copy) {
        copy_release(all, o);
    }
    if (o->index != nullptr && --o->index->references == 0 && o->index->names_n == 0) {
        indexes_wake_at(all, c->session->engine->now_ms);
    }
}

/* ---- the end of what is unused ---- */

static uint64_t free_unused(struct user_indexes *all, uint64_t now_ms)
{
    uint64_t due_ms = cursors_expire(all, now_ms);

    for (struct index *index = LIST_FIRST(&all->indexes), *next; index != nullptr; index = next) {
        next = LIST_NEXT(index, link);
        if (index->copy != nullptr) {
            due_ms = lesser(due_ms, copy_tick(index));
        }
        if (index->copy == nullptr && index->names_n == 0 && index->references == 0) {
            LIST_REMOVE(index, link);
            schema_discard(index->schema);
            memory_give(&all->memory, index, sizeof(*index) + index->value_len);
        }
    }
    return due_ms;
}

void indexes_tick(struct engine *e)
{
    struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        if (u->indexes != nullptr && u->indexes->due_ms <= e->now_ms) {
            u->indexes->due_ms = free_unused(u->indexes, e->now_ms);
        }
        if (u->indexes != nullptr) {
            engine_wake_at(e, u->indexes->due_ms);
        }
    }
}

void indexes_end_user(struct engine *e, struct user *u)
{
    struct user_indexes *all = u->indexes;
    struct index *index;

    if (all == nullptr) {
        return;
    }
    (void)mirror_shrink(&all->catalog, SIZE_MAX);
    LIST_FOREACH (index, &all->indexes, link) {
        copy_free(index);
    }
    (void)free_unused(all, UINT64_MAX);
    CHECK(LIST_EMPTY(&all->indexes) && all->memory.used == 0);
    memory_give(&e->memory, all, sizeof(*all));
    u->indexes = nullptr;
}
