// SPDX-License-Identifier: Apache-2.0
/* The keys that wait for a time, in a binary heap. */
#include "client/watch/watch_internal.h"

static uint64_t due_of(const struct watch_key *k)
{
    return watch_sooner(watch_sooner(k->probe_ns, k->expiry_ns), k->retry_ns);
}

static void set_timer_at(struct watches *s, uint32_t i, struct watch_key *k)
{
    s->timers[i] = k;
    k->timer = i + 1;
}

static void sift(struct watches *s, uint32_t i, struct watch_key *k)
{
    for (; i > 0 && due_of(s->timers[(i - 1) / 2]) > due_of(k); i = (i - 1) / 2) {
        set_timer_at(s, i, s->timers[(i - 1) / 2]);
    }
    for (uint32_t child; (child = 2 * i + 1) < s->timers_n; i = child) {
        child += child + 1 < s->timers_n && due_of(s->timers[child + 1]) < due_of(s->timers[child]);
        if (due_of(s->timers[child]) >= due_of(k)) {
            break;
        }
        set_timer_at(s, i, s->timers[child]);
    }
    set_timer_at(s, i, k);
}

void watch_timer_update(struct watch_key *k)
{
    struct watches *s = k->watcher->watches;

    if (due_of(k) != UINT64_MAX) {
        sift(s, k->timer != 0 ? k->timer - 1 : s->timers_n++, k);
        watch_due(s, due_of(k));
    } else if (k->timer != 0) {
        struct watch_key *last = s->timers[--s->timers_n];

        if (last != k) {
            sift(s, k->timer - 1, last);
        }
        k->timer = 0;
    }
}

void watch_timers_free(struct watches *s)
{
    heap_free(s->heap, s->timers, s->timers_max * sizeof(struct watch_key *));
}

bool watch_timer_reserve(struct watches *s)
{
    const uint32_t n = 2 * s->timers_max + 16;
    struct watch_key **timers;

    if (s->keys_n < s->timers_max) {
        return true;
    }
    timers = heap_alloc(s->heap, n * sizeof(struct watch_key *));
    if (timers == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < s->timers_n; i++) {
        timers[i] = s->timers[i];
    }
    watch_timers_free(s);
    s->timers = timers;
    s->timers_max = n;
    return true;
}

uint64_t watch_timers_due(const struct watches *s)
{
    return s->timers_n == 0 ? UINT64_MAX : due_of(s->timers[0]);
}
