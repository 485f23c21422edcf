// SPDX-License-Identifier: Apache-2.0
#include "common/level.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/claims.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal_call.h"
#include "gateway/engine/tables/write_kinds.h"
#include "gateway/objects/key_cache.h"

#include <stdckdint.h>

const struct gateway_options gateway_defaults = {
#define SETTING(type, member, initial) .member = (initial),
#include "gateway/engine/settings.def"
    .sentinel_name = "mymaster"};

void engine_init(struct engine *e, const struct command_set *commands)
{
    e->commands = commands;
    e->options = e->options == NULL ? &gateway_defaults : e->options;
    e->memory = (struct memory){.allocator = &e->allocator, .limit = SIZE_MAX};
    e->began_ms = e->now_ms;
    e->counters.engines = 1;
    e->copied.tcp_keepalive_s = e->options->tcp_keepalive_s;
#define USER_SETTING(name, member, initial, details) e->copied.default_numbers.member = (initial);
#include "gateway/engine/settings.def"
    e->sha1((struct bytes){e->secret, sizeof(e->secret)}, e->run_id);
    e->prng.state = siphash(e->secret, word_of("prng"));
    e->due_ms = e->sweep_ms == 0 ? UINT64_MAX : e->now_ms;
    command_table_init(&e->table, commands->families);
    write_kinds_init(e);
    e->shared = &e->own_shared;
    memcpy(e->shared->secret, e->secret, sizeof(e->secret));
    TAILQ_INIT(&e->leftovers.sessions);
    e->leftovers.due_ms = UINT64_MAX;
    STAILQ_INIT(&e->logins);
    TAILQ_INIT(&e->woken);
    TAILQ_INIT(&e->woken_internal);
    TAILQ_INIT(&e->awaiting_pieces);
    TAILQ_INIT(&e->batches);
    TAILQ_INIT(&e->running);
    e->locks.memory = &e->memory;
    e->memory_max = e->memory_max == 0 ? ENGINE_MEMORY_DEFAULT : e->memory_max;
    e->large_bytes = e->large_bytes == 0 ? ENGINE_LARGE_BYTES_DEFAULT : e->large_bytes;
    e->lease_ms = e->lease_ms == 0 ? ENGINE_LEASE_MS_DEFAULT : e->lease_ms;
}

void engine_fini(struct engine *e)
{
    CHECK(LIST_EMPTY(&e->sessions));
    while (!LIST_EMPTY(&e->users)) {
        engine_remove_user(e, LIST_FIRST(&e->users));
    }
    for (const struct family *const *f = e->commands->families; *f != NULL; f++) {
        if ((*f)->end_engine != NULL) {
            (*f)->end_engine(e);
        }
    }
    evaluator_fini(e);
    locks_fini(&e->locks);
    key_cache_free(&e->memory, e->own_shared.dates);
    contention_fini(e);
}

void engine_add_user(struct engine *e, struct user *u)
{
    u->id = ++e->users_made;
    u->copied.numbers = e->copied.default_numbers;
    for (size_t i = 0; i < RESOURCES_N; i++) {
        TAILQ_INIT(&u->queues[i].waits);
    }
    u->slots_free = SIZE_MAX;
    u->notes.buffer.memory = &e->memory;
    STAILQ_INIT(&u->asks);
    TAILQ_INIT(&u->scans);
    LIST_INSERT_HEAD(&e->users, u, link);
}

void engine_set_epoch(struct engine *e, struct user *u, uint64_t epoch)
{
    if (u->epoch != epoch && u->epoch != 0) {
        pager_of(e)->clear_cache(e);
    }
    u->epoch = epoch;
}

void engine_remove_user(struct engine *e, struct user *u)
{
    for (const struct family *const *f = e->commands->families; *f != NULL; f++) {
        if ((*f)->end_user != NULL) {
            (*f)->end_user(e, u);
        }
    }
    buffer_clear(&u->notes.buffer);
    LIST_REMOVE(u, link);
}

void engine_wake_at(struct engine *e, uint64_t ms)
{
    e->due_ms = ms < e->due_ms ? ms : e->due_ms;
}

void engine_resume_at(struct engine *e, uint64_t us)
{
    if (e->resume_us == 0 || us < e->resume_us) {
        e->resume_us = us;
    }
}

uint64_t engine_due_us(const struct engine *e)
{
    uint64_t due_us;

    if (ckd_mul(&due_us, e->due_ms, 1000)) {
        due_us = UINT64_MAX;
    }
    return e->resume_us != 0 && e->resume_us < due_us ? e->resume_us : due_us;
}

void engine_start_batches(struct engine *e)
{
    if (e->now_ms >= e->leftovers.due_ms) {
        leftovers_check(e);
    }
    if (e->now_ms >= e->due_ms) {
        e->due_ms = UINT64_MAX;
        if (e->has_group_waits) {
            group_retry_waits(e);
        }
        for (const struct family *const *f = e->commands->families; *f != NULL; f++) {
            if ((*f)->tick != NULL) {
                (*f)->tick(e);
            }
        }
    }
    if (e->resume_us != 0) {
        e->are_batches_due |= e->now_us >= e->resume_us;
        e->resume_us = e->now_us >= e->resume_us ? 0 : e->resume_us;
    }
    if (!LIST_EMPTY(&e->leftovers.pollers)) {
        claims_poll(e);
    }
    if (e->leftovers.due_ms != UINT64_MAX) {
        engine_wake_at(e, e->leftovers.due_ms);
    }
    if (!TAILQ_EMPTY(&e->awaiting_pieces)) {
        pieces_run_timers(e);
    }
    evaluator_unpause(e);
    if (admission_has_waiters(e)) {
        admission_serve(e);
    }
    for (bool has_time = true; has_time && e->are_batches_due;) {
        if (e->forwardings_n > 0) {
            e->commands->forwarder->serve(e);
        }
        if (e->background_n > 0) {
            internal_calls_advance(e);
        }
        e->are_batches_due = false;
        batches_start(e);
        has_time = evaluator_run(e);
    }
    if (e->forwardings_n > 0) {
        e->commands->forwarder->flush(e);
    }
    if (e->resume_us != 0) {
        engine_wake_at(e, (e->resume_us + 999) / 1000);
    }
    e->are_batches_due |= evaluator_has_backlog(e) || !TAILQ_EMPTY(&e->woken_internal);
}

bool user_may_expect_room(const struct engine *e, const struct user *u)
{
    return e->sweep_ms != 0 && !u->are_disks_full;
}

void scan_start(struct scan *s, const struct engine *e, struct user *u)
{
    s->user = u;
    s->since_ms = e->now_ms;
    s->handle = NULL;
    s->count = NULL;
    s->pass = nullptr;
    TAILQ_INSERT_TAIL(&u->scans, s, link);
}

void scan_found(struct scan *s, const struct scan_entry *entry)
{
    s->found(s, entry);
}

bool scan_may_end(struct scan *s, struct bytes position)
{
    return s->may_end != NULL && s->may_end(s, position);
}

void scan_finish(struct scan *s, enum avo_status status)
{
    TAILQ_REMOVE(&s->user->scans, s, link);
    s->done(s, status);
}

/* Pages that batches have pinned lie in the cache too, and count once they exceed its size. */
size_t engine_used_memory(const struct engine *e)
{
    enum { CACHES_SHARE = 8, TABLES_BYTES = 8 << 20 };
    const size_t exempt = engine_is_extra(e) ? 0 : e->memory_max / CACHES_SHARE + TABLES_BYTES;

    return e->allocator.used + e->borrowed_bytes + e->memory_elsewhere -
           (e->memory.used < exempt ? e->memory.used : exempt);
}

size_t engine_free_memory(const struct engine *e)
{
    const size_t used = engine_used_memory(e);

    return used < e->memory_max ? e->memory_max - used : 0;
}

struct session *engine_next_woken(struct engine *e)
{
    struct session *s = TAILQ_FIRST(&e->woken);

    if (s != NULL) {
        TAILQ_REMOVE(&e->woken, s, woken_link);
        s->is_woken = false;
    }
    return s;
}
