// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_OUTLIERS_H
#define COMMON_OUTLIERS_H

/*
 * Outlier ejection: the rule by which clients and replicas leave a replica that is slow, for
 * whatever reason (CLI-33). It is about speed only, never about what is true.
 *
 * A replica's answers are compared with the mean of the one that would take its place. What they
 * take longer adds up. When that sum shows that it is no accident, the replica is ejected for many
 * times as long, and is then simply asked again. So the share of time that a slow replica can cost
 * is bounded, however slow it is, and no probes are needed.
 */

#include <stdbool.h>
#include <stdint.h>

/* Answers may take an eighth longer than that mean, and this. */
static const uint64_t OUTLIER_SLACK_NS = UINT64_C(500000);
/* The excess that ejects is this, and eight of those means. */
static const uint64_t OUTLIER_EXCESS_NS = UINT64_C(10000000);
static const uint64_t OUTLIER_EJECTION_MAX_NS = UINT64_C(30000000000);
static const uint64_t OUTLIER_PROBATION_NS = UINT64_C(5000000000);
/* An older mean counts as zero, so that the replica is tried if others take noticeable time. */
static const uint64_t OUTLIER_STALE_NS = UINT64_C(20000000000);

/* Of one replica and one kind of request. All zero: nothing is known. */
struct answer_time {
    uint64_t mean_ns;
    uint64_t excess_ns, excess_n; /* and of how many answers it is */
    uint64_t sampled_at_ns;
};

struct ejection {
    uint64_t until_ns, length_ns;
    uint64_t delay_ns; /* as in struct excess */
};

struct excess {
    uint64_t sum_ns;   /* 0: it calls for no ejection */
    uint64_t delay_ns; /* of one answer; 0 if the other replica was not known */
};

/* The owner keeps an array of ejections beside it. Sets have a bit for each replica. */
struct outliers {
    uint32_t ejected;
    uint64_t return_at_ns; /* of the first of these */
};

/* One request at a time is timed, so a stall counts once however many have waited for it. Returns
 * whether the answer is to be judged. */
static inline bool answer_time_add(struct answer_time *t, uint64_t took_ns, uint64_t now_ns)
{
    enum { SMOOTH = 8, OUTLYING = 4 };
    const uint64_t since_ns = now_ns - t->sampled_at_ns;
    const uint64_t most_ns = OUTLYING * t->mean_ns + OUTLIER_SLACK_NS;

    if (took_ns > since_ns) {
        return false;
    }
    t->sampled_at_ns = now_ns;
    if (t->mean_ns == 0 || since_ns > OUTLIER_STALE_NS) {
        t->mean_ns = took_ns;
        t->excess_ns = 0;
    } else {
        t->mean_ns = ((SMOOTH - 1) * t->mean_ns + (took_ns < most_ns ? took_ns : most_ns)) / SMOOTH;
    }
    return took_ns > OUTLIER_SLACK_NS || t->excess_ns != 0;
}

/* Returns the mean of the replica that would take over where `need` are asked: the need-th fastest
 * of `others`. An ejected one counts with its delay. UINT64_MAX: there is none. */
static inline uint64_t answer_time_best(const struct answer_time *times, const struct ejection *all,
                                        uint32_t others, uint32_t need, uint64_t now_ns)
{
    uint64_t best_ns = UINT64_MAX;

    for (; need > 0; need--) {
        uint32_t fastest = 0;

        best_ns = UINT64_MAX;
        for (uint32_t left = others; left != 0; left &= left - 1) {
            const uint32_t i = (uint32_t)__builtin_ctz(left);
            uint64_t ns = now_ns - times[i].sampled_at_ns > OUTLIER_STALE_NS ? 0 : times[i].mean_ns;

            ns += all[i].until_ns > now_ns ? all[i].delay_ns : 0;
            if (ns < best_ns) {
                best_ns = ns;
                fastest = UINT32_C(1) << i;
            }
        }
        others &= ~fastest;
    }
    return best_ns;
}

static inline struct excess answer_time_judge(struct answer_time *t, uint64_t took_ns,
                                              uint64_t best_ns)
{
    enum { ANSWERS = 8 };
    uint64_t allowed_ns, sum_ns = t->excess_ns + took_ns;

    if (best_ns == UINT64_MAX) {
        return (struct excess){0};
    }
    allowed_ns = best_ns + best_ns / 8 + OUTLIER_SLACK_NS;
    t->excess_n = t->excess_ns == 0 ? 1 : t->excess_n + 1;
    t->excess_ns = sum_ns = sum_ns > allowed_ns ? sum_ns - allowed_ns : 0;
    if (sum_ns < OUTLIER_EXCESS_NS + ANSWERS * best_ns) {
        return (struct excess){0};
    }
    t->excess_ns = 0;
    return (struct excess){sum_ns, best_ns == 0 ? 0 : sum_ns / t->excess_n};
}

/* Readmits those whose time is over. */
static inline void outliers_advance(struct outliers *o, const struct ejection *all, uint64_t now_ns)
{
    if (o->ejected == 0 || now_ns < o->return_at_ns) {
        return;
    }
    o->return_at_ns = UINT64_MAX;
    for (uint32_t left = o->ejected; left != 0; left &= left - 1) {
        const uint32_t i = (uint32_t)__builtin_ctz(left);

        if (all[i].until_ns <= now_ns) {
            o->ejected &= ~(UINT32_C(1) << i);
        } else if (all[i].until_ns < o->return_at_ns) {
            o->return_at_ns = all[i].until_ns;
        }
    }
}

/* An ejection that soon follows another is at least twice as long as that. */
static inline void outliers_eject(struct outliers *o, struct ejection *all, uint32_t i,
                                  struct excess excess, uint64_t now_ns)
{
    enum { TIMES_EXCESS = 32 };
    struct ejection *e = &all[i];
    uint64_t length_ns = TIMES_EXCESS * excess.sum_ns;

    if (now_ns < e->until_ns) { /* It was asked for lack of others, or before it was ejected. */
        excess.delay_ns = excess.delay_ns > e->delay_ns ? excess.delay_ns : e->delay_ns;
        length_ns = length_ns > e->until_ns - now_ns ? length_ns : e->until_ns - now_ns;
    } else if (now_ns - e->until_ns < OUTLIER_PROBATION_NS + e->length_ns) {
        length_ns = length_ns > 2 * e->length_ns ? length_ns : 2 * e->length_ns;
    }
    length_ns = length_ns < OUTLIER_EJECTION_MAX_NS ? length_ns : OUTLIER_EJECTION_MAX_NS;
    *e = (struct ejection){now_ns + length_ns, length_ns, excess.delay_ns};
    o->ejected |= UINT32_C(1) << i;
    o->return_at_ns = now_ns;
}

/* Returns those of `set` that are not ejected. While they are fewer than `need`, it adds those
 * whose delay was about the least. */
static inline uint32_t outliers_prefer(const struct outliers *o, const struct ejection *all,
                                       uint32_t set, uint32_t need)
{
    uint32_t chosen = set & ~o->ejected;

    while (chosen != set && (uint32_t)__builtin_popcount(chosen) < need) {
        uint64_t least_ns = UINT64_MAX;

        for (uint32_t left = set & ~chosen; left != 0; left &= left - 1) {
            uint64_t delay_ns = all[__builtin_ctz(left)].delay_ns;

            least_ns = delay_ns < least_ns ? delay_ns : least_ns;
        }
        for (uint32_t left = set & ~chosen; left != 0; left &= left - 1) {
            chosen |= all[__builtin_ctz(left)].delay_ns / 2 <= least_ns ? left & ~(left - 1) : 0;
        }
    }
    return chosen;
}

#endif
