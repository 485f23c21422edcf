// SPDX-License-Identifier: Apache-2.0
/* FT.CURSOR. A cursor is the rest of a finished result, and exists only at this gateway. */
#include "common/arithmetic.h"
#include "gateway/commands/search/indexes.h"

enum { CURSORS_MAX = 128, USUAL_COUNT = 1000, IDLE_MS_MAX = 300000 };

struct search_cursor {
    LIST_ENTRY(search_cursor) link;
    struct index *index;
    struct search_result *result;
    uint64_t id, count, idle_ms, end_ms;
    bool is_read; /* A command has taken records, and has not been answered yet. */
};

static void free_cursor(struct user_indexes *all, struct search_cursor *cursor)
{
    LIST_REMOVE(cursor, link);
    all->cursors_n--;
    cursor->index->references--;
    search_result_free(cursor->result);
    memory_give(&all->cursor_memory, cursor, sizeof(*cursor));
}

uint64_t cursors_expire(struct user_indexes *all, uint64_t now_ms)
{
    uint64_t due_ms = UINT64_MAX;

    for (struct search_cursor *cursor = LIST_FIRST(&all->cursors), *next; cursor != nullptr;
         cursor = next) {
        next = LIST_NEXT(cursor, link);
        if (cursor->end_ms <= now_ms) {
            free_cursor(all, cursor);
        } else {
            due_ms = lesser(due_ms, cursor->end_ms);
        }
    }
    return due_ms;
}

static struct search_cursor *find_cursor(const struct user_indexes *all, uint64_t id)
{
    struct search_cursor *cursor = all == nullptr ? nullptr : LIST_FIRST(&all->cursors);

    while (cursor != nullptr && cursor->id != id) {
        cursor = LIST_NEXT(cursor, link);
    }
    return cursor;
}

static void on_answered(struct call *step, struct bytes id)
{
    struct search_cursor *cursor =
        find_cursor(step->session->user->indexes, get_u64(&(struct reader){.rest = id}));

    if (cursor != nullptr) {
        cursor->is_read = false;
    }
}

/* If the step fails after this, its records are gone. The cursor then stays unusable, so that the
 * client learns of the gap. */
static void reply_records(struct call *c, struct search_cursor *cursor)
{
    struct user_indexes *all = c->session->user->indexes;
    struct work work = work_of_call(c, UINT64_MAX);
    uint8_t id[sizeof(cursor->id)];

    cursor->is_read = true;
    cursor->end_ms = UINT64_MAX;
    reply_array(&c->reply, 2);
    if (search_result_reply(cursor->result, cursor->count, &work, &c->reply) == 0) {
        reply_integer(&c->reply, 0);
        free_cursor(all, cursor);
        return;
    }
    reply_integer(&c->reply, (int64_t)cursor->id);
    cursor->end_ms = c->session->engine->now_ms + cursor->idle_ms;
    indexes_wake_at(all, cursor->end_ms);
    put_u64(&(struct writer){.to = {id, sizeof(id)}}, cursor->id);
    call_defer(c, on_answered, &(struct bytes){id, sizeof(id)}, 1);
}

void cursor_begin(struct call *c, struct index *index, struct search_result *result,
                  struct search_cursor_options options)
{
    struct user_indexes *all = c->session->user->indexes;
    struct search_cursor *cursor = result == nullptr || all->cursors_n == CURSORS_MAX
                                       ? nullptr
                                       : memory_take(&all->cursor_memory, sizeof(*cursor));

    if (cursor == nullptr) {
        all->cursor_memory.failed = false;
        search_result_free(result);
        reply_error(&c->reply,
                    "OOM a user has at most %d cursors, whose results take at most %zu MiB, a 16th "
                    "of the gateway's --memory; end some with FT.CURSOR DEL, or raise that setting",
                    CURSORS_MAX, all->cursor_memory.limit >> 20);
        return;
    }
    *cursor = (struct search_cursor){
        .index = index,
        .result = result,
        .id = 1 + (prng_u64(&c->session->engine->prng) >> 12), /* JavaScript can hold it. */
        .count = options.count != 0 ? options.count : USUAL_COUNT,
        .idle_ms =
            options.max_idle_ms != 0 ? lesser(options.max_idle_ms, IDLE_MS_MAX) : IDLE_MS_MAX};
    index->references++;
    all->cursors_n++;
    LIST_INSERT_HEAD(&all->cursors, cursor, link);
    reply_records(c, cursor);
}

/* NULL: it has replied. */
static struct search_cursor *open_cursor(struct call *c)
{
    struct search_cursor *cursor;
    int64_t id;

    if (!call_integer(c, c->argv[3], &id)) {
        return nullptr;
    }
    cursor = find_cursor(c->session->user->indexes, (uint64_t)id);
    if (cursor == nullptr || cursor->is_read || !index_allows(cursor->index, c->session, 0)) {
        reply_error(&c->reply,
                    "Cursor not found, id: %lld. It has ended, or belongs to another gateway; "
                    "send FT.AGGREGATE again",
                    (long long)id);
        return nullptr;
    }
    return cursor;
}

void cmd_ft_cursor_read(struct call *c)
{
    struct search_cursor *cursor;
    int64_t count = 0;

    if (c->argc != 4 && (c->argc != 6 || !word_is(c->argv[4], "count") ||
                         !word_to_integer(c->argv[5], &count) || count < 0)) {
        call_fail_syntax(c);
    } else if ((cursor = open_cursor(c)) != nullptr) {
        cursor->count = count != 0 ? (uint64_t)count : cursor->count;
        reply_records(c, cursor);
    }
}

void cmd_ft_cursor_del(struct call *c)
{
    struct search_cursor *cursor = open_cursor(c);

    if (cursor != nullptr) {
        free_cursor(c->session->user->indexes, cursor);
        reply_ok(&c->reply);
    }
}
