// SPDX-License-Identifier: Apache-2.0
/* The copy of an index: the rows of its mirrored documents, and the memory that copies share. */
#include "common/arithmetic.h"
#include "gateway/commands/search/indexes.h"
#include "gateway/engine/batch.h"

enum {
    KEPT_MS = 3600 * 1000,
    /* A copy outlasts its name, because some frameworks drop and create their index at each start.
     * Within this time it also gives way only to smaller copies. */
    IN_USE_MS = 60 * 1000,
    FREED_PER_SLICE = 1024,
};

static const uint64_t NO_ROW = UINT64_MAX; /* The entry's document is unfit. */

/* ---- memory ---- */

/* Frees a slice of a copy, and the copy itself with the last. */
static void shrink(struct index *index)
{
    struct copy_of_index *copy = index->copy;

    copy->is_dropped = true;
    if (mirror_shrink(&copy->mirror, FREED_PER_SLICE) &&
        (copy->rows == nullptr || rows_free_part(copy->rows))) {
        CHECK(copy->memory.used == 0);
        memory_give(&copy->mirror.engine->memory, copy, sizeof(*copy));
        index->copy = nullptr;
    }
}

void copy_free(struct index *index)
{
    while (index->copy != nullptr) {
        shrink(index);
    }
}

static bool is_idle(const struct copy_of_index *copy)
{
    return copy->commands_n == 0 && copy->mirror.state != MIRROR_PASSING;
}

uint64_t copy_tick(struct index *index)
{
    const struct copy_of_index *copy = index->copy;
    const uint64_t now_ms = copy->mirror.engine->now_ms;
    const uint64_t end_ms = copy->used_ms + (index->names_n > 0 ? KEPT_MS : IN_USE_MS);

    if (!copy->is_dropped && (now_ms < end_ms || !is_idle(copy))) {
        return greater(end_ms, now_ms + IN_USE_MS);
    }
    shrink(index);
    return now_ms;
}

/* Returns what all copies take, and the one that should give way to `needy`, or NULL. */
static size_t survey(const struct copy_of_index *needy, struct index **ret_victim)
{
    const struct engine *e = needy->mirror.engine;
    const struct user *u;
    uint64_t least_ms = UINT64_MAX;
    size_t used = 0;

    *ret_victim = nullptr;
    LIST_FOREACH (u, &e->users, link) {
        for (struct index *index = u->indexes == nullptr ? nullptr
                                                         : LIST_FIRST(&u->indexes->indexes);
             index != nullptr; index = LIST_NEXT(index, link)) {
            const struct copy_of_index *copy = index->copy;

            if (copy == nullptr) {
                continue;
            }
            const uint64_t used_ms = copy->is_dropped || index->names_n == 0 ? 0 : copy->used_ms;

            used += sizeof(*copy) + copy->memory.used;
            if (is_idle(copy) && used_ms < least_ms &&
                (used_ms == 0 || used_ms + IN_USE_MS <= e->now_ms ||
                 copy->memory.used > needy->memory.used)) {
                least_ms = used_ms;
                *ret_victim = index;
            }
        }
    }
    return used;
}

void copy_refuse_memory(struct call *c, struct copy_of_index *copy)
{
    const struct mirror *m = &copy->mirror;
    const size_t loaded_n = m->entries.n - m->open_n;
    const size_t wanted =
        loaded_n == 0 ? copy->memory.used : copy->memory.used / loaded_n * m->entries.n;

    copy->memory.failed = false;
    reply_error(
        &c->reply,
        "OOM this index needs at least %zu MiB, and all indexes in use share %zu MiB, which "
        "is half of the gateway's --memory; raise that setting. No document is lost",
        (wanted >> 20) + 1, copies_memory_max(m->engine) >> 20);
}

/* Lets the copy take all that the others leave. */
static void renew_limit(struct mirror *m)
{
    struct copy_of_index *copy = (struct copy_of_index *)m;
    const size_t most = copies_memory_max(m->engine);

    copy->memory.limit = copy->memory.used + most - lesser(survey(copy, &(struct index *){}), most);
}

static bool provide(struct mirror *m, struct call *c)
{
    struct copy_of_index *copy = (struct copy_of_index *)m;
    const size_t former_limit = copy->memory.limit;
    struct index *victim = nullptr;

    if (copy->memory.failed) {
        (void)survey(copy, &victim);
    }
    if (victim != nullptr) {
        indexes_wake_at(victim->copy->mirror.user->indexes, m->engine->now_ms);
        shrink(victim);
        (void)call_pause(c);
    }
    renew_limit(m);
    if (copy->memory.failed && victim == nullptr && copy->memory.limit <= former_limit) {
        copy_refuse_memory(c, copy);
        return false;
    }
    copy->memory.failed = false;
    return !call_has_failed(c);
}

/* ---- the copy as the owner of a mirror ---- */

static void drop_row(struct mirror *m, struct mirror_entry *entry)
{
    struct copy_of_index *copy = (struct copy_of_index *)m;

    if (entry->number == NO_ROW) {
        copy->unfit_n--;
    } else if (!copy->is_dropped) {
        rows_remove(copy->rows, (uint32_t)entry->number);
    }
}

static bool take_row(struct mirror *m, struct mirror_entry *entry, const struct document *d,
                     struct call *c)
{
    struct copy_of_index *copy = (struct copy_of_index *)m;
    struct work work = work_of_call(c, UINT64_MAX);
    uint32_t row = 0;
    const enum row_outcome outcome = rows_add(copy->rows, d, &work, &row, &copy->last_unfit_reason);

    if (outcome == ROW_FAILED) {
        return false;
    }
    if (entry->has_document) { /* No search may begin between the new row and this. */
        drop_row(m, entry);
    }
    entry->number = outcome == ROW_ADDED ? row : NO_ROW;
    copy->unfit_n += outcome == ROW_UNFIT;
    (void)call_poll_long(c);
    return true;
}

/* ---- commands ---- */

static bool make_copy(struct call *c, struct index *index)
{
    static const struct mirror_owner owner = {renew_limit, take_row, drop_row, provide};
    struct engine *e = c->session->engine;
    struct copy_of_index *copy = memory_take(&e->memory, sizeof(*copy));
    struct document_query query = {.type = schema_is_json(index->schema) ? DOCUMENT_JSON
                                                                         : DOCUMENT_HASH};
    size_t prefixes_n;
    const struct bytes *prefixes = schema_prefixes(index->schema, &prefixes_n);

    if (copy == nullptr) {
        return false;
    }
    query.fields = schema_hash_fields(index->schema, &query.fields_n);
    memset(copy, 0, sizeof(*copy));
    copy->memory = (struct memory){.allocator = &e->allocator, .limit = SIZE_MAX};
    mirror_init(&copy->mirror, &owner, c, &copy->memory, query);
    copy->rows = rows_new(&copy->memory, index->schema, e->secret);
    index->copy = copy;
    if (copy->rows == nullptr || !mirror_set_prefixes(&copy->mirror, prefixes, prefixes_n)) {
        copy_free(index);
        return false;
    }
    return true;
}

void copy_hold(struct open_index *o)
{
    struct copy_of_index *copy = o->index->copy;

    if (copy != nullptr && !copy->is_dropped) {
        copy->commands_n++;
        o->holds_copy = true;
        o->pass = mirror_demand(&copy->mirror);
    }
}

bool copy_refresh(struct call *c, struct open_index *o)
{
    struct index *index = o->index;

    while (index->copy != nullptr && index->copy->is_dropped) {
        shrink(index);
        (void)call_pause(c);
    }
    if (index->copy == nullptr && !make_copy(c, index)) {
        batch_fail(c->batch, AVO_NO_MEMORY);
        return false;
    }
    if (!o->holds_copy) {
        copy_hold(o);
    }
    return mirror_await(&index->copy->mirror, c, o->pass);
}

void copy_release(struct user_indexes *all, struct open_index *o)
{
    struct copy_of_index *copy = o->index->copy;

    copy->commands_n--;
    copy->used_ms = copy->mirror.engine->now_ms;
    indexes_wake_at(all, copy->used_ms + IN_USE_MS);
    o->holds_copy = false;
}
