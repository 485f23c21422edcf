// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/dates.h"

enum {
    DATES = 1 << 16,
    WAYS = 4,
    /* Timers and dates are rounded to milliseconds. */
    ROUNDING_MS = 3,
    /* A replica outside the write's majority may start its timer so much later (EXP-2). */
    LAG_MS = 50,
};

struct date {
    uint64_t hash;
    int64_t date_ms;
    uint64_t late_ms; /* The key ends at most so long after the date. 0: unused. */
};

static struct date *set_of(const struct engine *e, uint64_t hash)
{
    return &e->dates[hash % (DATES / WAYS) * WAYS];
}

void dates_keep(struct engine *e, uint64_t hash, int64_t date_ms, uint64_t asked_ms)
{
    struct date *set;
    size_t i = 0;

    if (e->dates == NULL) {
        e->dates = memory_take(&e->memory, DATES * sizeof(struct date));
        if (e->dates == NULL) {
            return;
        }
        memset(e->dates, 0, DATES * sizeof(struct date));
    }
    set = set_of(e, hash);
    while (i < WAYS - 1 && set[i].hash != hash) {
        i++;
    }
    memmove(set + 1, set, i * sizeof(*set));
    /* A transaction's timers start after its answer, within about the time that it took (TXN-7). */
    set[0] = (struct date){hash, date_ms, 2 * (e->now_ms - asked_ms) + LAG_MS};
}

int64_t dates_find(const struct engine *e, uint64_t hash, uint64_t ttl_ms, uint64_t asked_ms)
{
    const struct date *set = e->dates == NULL ? NULL : set_of(e, hash);
    int64_t end_ms, late_ms;

    if (__builtin_add_overflow(dates_now_ms(e), ttl_ms, &end_ms)) {
        return INT64_MAX;
    }
    for (size_t i = 0; set != NULL && i < WAYS; i++) {
        if (set[i].hash == hash && !__builtin_sub_overflow(end_ms, set[i].date_ms, &late_ms) &&
            late_ms >= -ROUNDING_MS &&
            late_ms <= (int64_t)(set[i].late_ms + e->now_ms - asked_ms)) {
            return set[i].date_ms;
        }
    }
    return end_ms;
}

void dates_fini(struct engine *e)
{
    memory_give(&e->memory, e->dates, DATES * sizeof(struct date));
}
