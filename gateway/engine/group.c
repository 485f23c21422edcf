// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/group.h"

#include "common/arithmetic.h"
#include "common/codec.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"

/* Smaller changes of an engine's memory are not published, which spares the others' caches. */
enum { MEMORY_GRAIN_SHARE = 1024 };
/* GW-72: one engine is kept for so long after the last sign of a busy key. */
enum { BUSY_KEY_MS = 5000 };
/* GW-78: the notices that wait may take this part of memory_max. */
enum { NOTICES_SHARE = 64 };

/* ---- notices, GW-78 ---- */

/* It passes between threads, so it lies outside the engines' allocators. */
struct queued_notice {
    struct queued_notice *next;
    size_t size;
    struct notice notice;
    struct bytes words[]; /* Their bytes follow, and then the text. */
};

static struct bytes put_copy(struct writer *w, struct bytes from)
{
    const struct bytes copy = {w->to.p + w->len, from.n};

    put_bytes(w, from);
    return copy;
}

static struct queued_notice *copy_notice(const struct engine *e, const struct notice *n)
{
    const size_t head = sizeof(struct queued_notice) + n->words_n * sizeof(struct bytes);
    size_t size = head + n->text.n;

    for (size_t i = 0; i < n->words_n; i++) {
        size += n->words[i].n;
    }
    struct queued_notice *copy = e->allocator.take(size);

    if (copy == nullptr) {
        return nullptr;
    }
    struct writer w = {.to = {(uint8_t *)copy + head, size - head}};

    *copy = (struct queued_notice){.size = size, .notice = *n};
    for (size_t i = 0; i < n->words_n; i++) {
        copy->words[i] = put_copy(&w, n->words[i]);
    }
    copy->notice.words = copy->words;
    copy->notice.text = put_copy(&w, n->text);
    copy->notice.user = n->user == nullptr ? nullptr : n->user->original;
    return copy;
}

bool group_send_notice(struct engine *e, struct notice *n)
{
    n->ms = e->now_ms;
    if (!engine_is_extra(e)) {
        n->take(e, n);
        return true;
    }
    if (planted(e->plants, GATEWAY_PLANT_EXTRA_UNOBSERVED)) {
        return true;
    }
    struct notice_queue *q = &e->group->notices;
    struct queued_notice *copy = copy_notice(e, n), *newest = atomic_load(&q->newest);

    if (copy == nullptr) {
        return false;
    }
    atomic_fetch_add(&q->sent_bytes, copy->size);
    do {
        copy->next = newest;
    } while (!atomic_compare_exchange_weak(&q->newest, &newest, copy));
    e->has_first_notice |= newest == nullptr;
    return true;
}

bool group_take_notices(struct engine *e)
{
    if (!engine_has_company(e) || engine_is_extra(e)) {
        return false;
    }
    struct notice_queue *q = &e->group->notices;
    struct queued_notice *oldest = nullptr, *next;
    uint64_t bytes = 0;

    for (struct queued_notice *n = atomic_exchange(&q->newest, nullptr); n != nullptr; n = next) {
        next = n->next;
        n->next = oldest;
        oldest = n;
    }
    for (struct queued_notice *n = oldest; n != nullptr; n = next) {
        next = n->next;
        n->notice.ms = q->taken_ms = lesser(greater(n->notice.ms, q->taken_ms), e->now_ms);
        n->notice.take(e, &n->notice);
        bytes += n->size;
        e->allocator.give(n);
    }
    q->taken_ms = e->now_ms;
    atomic_fetch_add(&q->taken_bytes, bytes);
    return bytes > 0;
}

static size_t waiting_bytes(const struct notice_queue *q)
{
    const uint64_t taken = atomic_load(&q->taken_bytes); /* It is read first, as it is smaller. */

    return atomic_load(&q->sent_bytes) - taken;
}

void group_allow_recording(const struct engine *e, uint64_t ms, size_t bytes)
{
    if (e->group != nullptr) {
        struct notice_queue *q = &e->group->notices;

        atomic_store(&q->log_until_ms, e->now_ms + ms);
        atomic_store(&q->log_until_bytes, atomic_load(&q->taken_bytes) + bytes);
    }
}

bool group_has_room_for_notices(const struct call *c)
{
    const struct engine *e = c->session->engine;
    const struct notice_queue *q = &e->group->notices;

    if (waiting_bytes(q) > e->memory_max / NOTICES_SHARE) {
        return false;
    }
    return !access_log_is_on(c) ||
           (e->now_ms < atomic_load(&q->log_until_ms) &&
            atomic_load(&q->sent_bytes) < atomic_load(&q->log_until_bytes)) ||
           !recorder_of(c)->touches_recorded_data(c);
}

/* ---- pausing, GW-71 ---- */

#define TAKE_SUM(to, from) ((to) += (from), (from) = 0)
#define TAKE_TIMES(to, from) latency_take(&(to), &(from))
#define TAKE_NOW(to, from) (void)0

void latency_take(struct latency *to, struct latency *from)
{
    for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
        to->buckets[i] += from->buckets[i];
    }
    to->sum_us += from->sum_us;
    *from = (struct latency){0};
}

static void gather(struct engine *e, struct engine *extra)
{
#define GATEWAY_COUNTER(name, info, kind, ...) TAKE_##kind(e->counters.name, extra->counters.name);
#include "common/counters_other.def"
    TAKE_SUM(e->counters.fields_expired, extra->counters.fields_expired);
    for (const struct family *const *f = e->commands->families; *f != NULL; f++) {
        if ((*f)->gather != NULL) {
            (*f)->gather(e, extra);
        }
    }
}

void group_pause(const struct engine *e)
{
    struct engine_group *g = e->group;

    if (!engine_has_company(e) || engine_is_extra(e) || g->is_paused) {
        return;
    }
    g->pause(g);
    g->is_paused = true;
    for (size_t i = 1; i < GATEWAY_THREADS_MAX; i++) {
        if (g->engines[i] != NULL) {
            gather(g->engines[0], g->engines[i]);
        }
    }
}

struct session *group_next_session(const struct engine *e, const struct session *after)
{
    struct session *s = after == NULL ? LIST_FIRST(&e->sessions) : LIST_NEXT(after, link);
    size_t index = after == NULL ? 0 : after->engine->index;

    group_pause(e);
    while (s == NULL && engine_has_company(e) && ++index < GATEWAY_THREADS_MAX) {
        if (e->group->engines[index] != NULL) {
            s = LIST_FIRST(&e->group->engines[index]->sessions);
        }
    }
    return s;
}

#define ADD_SUM(to, from) (void)0
#define ADD_TIMES(to, from) (void)0
#define ADD_NOW(to, from) ((to) += (from))

void group_sum_counters(const struct engine *e, struct engine_counters *ret)
{
    group_pause(e);
    *ret = e->counters;
    ret->buffer_bytes = e->allocator.used;
    for (size_t i = 1; engine_has_company(e) && i < GATEWAY_THREADS_MAX; i++) {
        const struct engine *extra = e->group->engines[i];

        if (extra != NULL) {
#define GATEWAY_COUNTER(name, info, kind, ...) ADD_##kind(ret->name, extra->counters.name);
#include "common/counters_other.def"
            ret->buffer_bytes += extra->allocator.used;
        }
    }
}

void group_note_busy_key(const struct engine *e)
{
    if (atomic_load_explicit(&e->shared->busy_key_ms, memory_order_relaxed) < e->now_ms) {
        atomic_store_explicit(&e->shared->busy_key_ms, e->now_ms, memory_order_relaxed);
    }
}

/* Tests that keep connections moving want them to meet at keys from different engines. */
static bool has_busy_key(const struct engine_group *g)
{
    const struct engine *e = g->engines[0];
    const uint64_t ms = atomic_load_explicit(&e->shared->busy_key_ms, memory_order_relaxed);

    return ms != 0 && e->now_ms < ms + BUSY_KEY_MS && !g->has_no_stays;
}

bool group_needs_one_engine(const struct engine_group *g)
{
    const struct engine *e = g->engines[0];

    return memory_is_short(e) || admission_lacks_memory(e) || has_busy_key(g);
}

static void share_user(const struct engine *e, struct user *twin, bool needs_one_engine)
{
    if (twin->connections_n == 0 || !planted(e->plants, GATEWAY_PLANT_TWIN_RIGHTS_STALE)) {
        twin->copied = twin->original->copied;
    }
    twin->takes_connections &= !needs_one_engine && !twin->original->has_message_backlog;
}

static void share(struct engine *e, struct engine *extra)
{
    const bool needs_one_engine = group_needs_one_engine(e->group);
    bool recalls = false;
    struct session *s;
    struct user *u;

    extra->copied = e->copied;
    LIST_FOREACH (u, &extra->users, link) {
        share_user(e, u, needs_one_engine);
        recalls |= !u->takes_connections && u->connections_n > 0;
    }
    for (s = recalls ? LIST_FIRST(&extra->sessions) : NULL; s != NULL; s = LIST_NEXT(s, link)) {
        if (!s->user->takes_connections) {
            session_plan_move(s, e);
        }
    }
    for (const struct family *const *f = e->commands->families; *f != NULL; f++) {
        if ((*f)->share != NULL) {
            (*f)->share(e, extra);
        }
    }
}

void group_resume(struct engine_group *g)
{
    for (size_t i = 1; g->is_paused && i < GATEWAY_THREADS_MAX; i++) {
        if (g->engines[i] != NULL) {
            share(g->engines[0], g->engines[i]);
        }
    }
    g->is_paused = false;
}

/* ---- members and their memory ---- */

void group_note_memory(struct engine *e)
{
    struct engine_group *g = e->group;
    const size_t grain = e->memory_max / MEMORY_GRAIN_SHARE + 1;
    const size_t own = (engine_used_memory(e) - e->memory_elsewhere) / grain * grain;

    if (own != atomic_load_explicit(&g->memory_used[e->index], memory_order_relaxed)) {
        atomic_store_explicit(&g->memory_used[e->index], own, memory_order_relaxed);
    }
    e->memory_elsewhere = waiting_bytes(&g->notices);
    for (size_t i = 0; i < GATEWAY_THREADS_MAX; i++) {
        if (i != e->index) {
            e->memory_elsewhere += atomic_load_explicit(&g->memory_used[i], memory_order_relaxed);
        }
    }
    e->allocator.limit = greater(
        e->allocator.used, g->allocator_limit - lesser(g->allocator_limit, e->memory_elsewhere));
}

void group_add(struct engine_group *g, struct engine *e, unsigned index)
{
    CHECK(index < GATEWAY_THREADS_MAX && g->engines[index] == NULL);
    g->engines[index] = e;
    e->group = g;
    e->index = index;
    if (index == 0) {
        g->allocator_limit = e->allocator.limit;
        return;
    }
    CHECK(g->is_paused || g->extras_n == 0);
    CHECK(g->engines[0]->shared->dates != nullptr);
    e->shared = g->engines[0]->shared;
    g->extras_n++;
    g->is_paused = true;
    e->counters.engines = 0; /* The main engine counts those that are in use. */
}

void group_remove(struct engine *e)
{
    struct engine_group *g = e->group;

    CHECK(g->is_paused && LIST_EMPTY(&e->users) && LIST_EMPTY(&e->sessions));
    gather(g->engines[0], e);
    (void)group_take_notices(g->engines[0]);
    group_cancel_moves_to(e);
    g->engines[e->index] = NULL;
    g->extras_n--;
    atomic_store(&g->memory_used[e->index], 0);
    group_note_memory(g->engines[0]);
}
