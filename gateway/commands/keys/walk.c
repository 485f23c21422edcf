// SPDX-License-Identifier: Apache-2.0
/* Scans of the store for a command that runs on copies. */
#include "common/arithmetic.h"
#include "gateway/commands/keys/cursor.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/batch.h"

enum { PAGE_KEYS = 4096, PAGE_KEYS_MIN = 8, STALL_MS = 10000 };

/* It lies on the fiber of its command. */
struct walk_pause {
    LIST_ENTRY(walk_pause) link;
    struct batch *batch;
    uint64_t until_ms;
};

void walk_pause_until(struct call *c, uint64_t ms)
{
    struct engine *e = c->session->engine;
    struct walk_pause pause = {.batch = c->batch, .until_ms = ms};

    if (ms > e->now_ms) {
        LIST_INSERT_HEAD(&e->walk_pauses, &pause, link);
        engine_wake_at(e, ms);
        batch_expect_answer(c->batch);
        (void)evaluation_wait(c->batch);
        LIST_REMOVE(&pause, link);
    }
}

void walks_tick(struct engine *e)
{
    struct walk_pause *pause;

    LIST_FOREACH (pause, &e->walk_pauses, link) {
        if (pause->until_ms <= e->now_ms) {
            pause->until_ms = UINT64_MAX;
            batch_note_answer(pause->batch, AVO_OK);
        }
        engine_wake_at(e, pause->until_ms);
    }
}

void walk_note_progress(const struct call *c, struct walk_progress *progress)
{
    *progress = (struct walk_progress){true, c->session->engine->now_ms};
}

/* A store that is silent from the start fails the command at once, as it does any other. */
bool walk_may_retry(const struct call *c, const struct walk_progress *progress,
                    enum avo_status status)
{
    const struct session *s = c->session;

    /* A delete that was ended before its deadline could take effect after the reply. */
    if (s->last_words != NULL || s->user->quorum_lost_ms > c->began_us / 1000 ||
        s->engine->now_ms - progress->advanced_ms > STALL_MS + s->user->habits.timeout_ms) {
        return false;
    }
    return status_is_full_store(status) ||
           (progress->has_advanced && failure_kind_of(status) == FAILURE_STORE);
}

/* Takes the failure of a scan back if that scan should be repeated. */
static bool forgive_scan(struct call *c, const struct walk_progress *progress)
{
    struct failure failure = {.error.buffer.memory = batch_memory(c->batch)};

    batch_swap_failure(c->batch, &failure);
    if (call_scans_atomically(c) || !walk_may_retry(c, progress, failure.status)) {
        batch_swap_failure(c->batch, &failure);
        return false;
    }
    buffer_clear(&failure.error.buffer);
    walk_pause_until(c, c->session->engine->now_ms + WALK_PAUSE_MS);
    return true;
}

static void add_to_list(void *list, struct bytes key, enum avo_kind kind)
{
    (void)kind;
    key_list_add(list, key);
}

bool list_keys(struct call *c, struct key_scan range, struct buffer *to)
{
    range.found = add_to_list;
    range.arg = to;
    return call_scan(c, &range);
}

/* A scan that fails has still found its keys in order. The next one asks for fewer, because the
 * replicas may lack the memory for a page. */
static bool walk_prefix(struct call *c, struct key_scan range, struct walk_progress *progress,
                        key_visitor *visit, void *arg)
{
    struct buffer found = {.memory = &c->session->memory};
    struct position last;
    bool goes_on = true;

    for (bool has_more = true; goes_on && has_more; buffer_clear(&found)) {
        const bool is_complete = list_keys(c, range, &found);
        struct bytes list = buffer_bytes(&found), key = {0};
        size_t n = 0;

        while (key_list_next(&list, &key)) {
            n++;
        }
        if (n > 0) {
            walk_note_progress(c, progress);
            position_set(&last, key);
            range.start = position_bytes(&last);
            range.skips_start = true;
        }
        goes_on = (is_complete || forgive_scan(c, progress)) &&
                  visit(c, range.database, buffer_bytes(&found), arg);
        has_more = !is_complete || n == range.limit;
        range.limit = is_complete ? lesser(2 * range.limit, PAGE_KEYS) : PAGE_KEYS_MIN;
    }
    return goes_on;
}

bool walk_keys_with(struct call *c, struct key_scan range, struct walk_progress *progress,
                    key_visitor *visit, void *arg)
{
    const struct bytes wanted = range.prefix;
    struct position prefix = {0};
    bool goes_on = true;

    range.limit = PAGE_KEYS;
    for (bool beyond = false;
         goes_on && next_prefix(c->session, wanted, position_bytes(&prefix), beyond, &range.prefix);
         beyond = true) {
        position_set(&prefix, range.prefix); /* The rules may change while the scan runs. */
        range.prefix = position_bytes(&prefix);
        goes_on = walk_prefix(c, range, progress, visit, arg);
    }
    return goes_on;
}

bool walk_keys(struct call *c, unsigned database, struct bytes wanted, key_visitor *visit,
               void *arg)
{
    struct walk_progress progress = {.advanced_ms = c->session->engine->now_ms};

    return walk_keys_with(c, (struct key_scan){.database = database, .prefix = wanted}, &progress,
                          visit, arg);
}
