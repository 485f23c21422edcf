// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_OUTLIERS_H
#define COMMON_OUTLIERS_H

/*
 * The rule by which clients and replicas choose whom to ask: the nearest replicas (CLI-34) among
 * those that are not ejected for being slow (CLI-33). It is about speed only, never about what is
 * true.
 *
 * A replica's answers are compared with the mean of the one that would take its place. What they
 * take longer adds up. When that sum shows that it is no accident, the replica is ejected for many
 * times as long, and is then simply asked again. So the share of time that a slow replica can cost
 * is bounded, however slow it is.
 */

#include "common/round_trip.h"

/* Answers may take an eighth longer than that mean, and this. */
static const uint64_t OUTLIER_SLACK_NS = UINT64_C(500000);
/* The excess that ejects is this, and eight of those means. */
static const uint64_t OUTLIER_EXCESS_NS = UINT64_C(10000000);
static const uint64_t OUTLIER_EJECTION_MAX_NS = UINT64_C(30000000000);
static const uint64_t OUTLIER_PROBATION_NS = UINT64_C(5000000000);
static const uint64_t OUTLIER_STALE_NS = UINT64_C(20000000000); /* An older mean is unknown. */

/* Of one replica and one kind of request. All zero: nothing is known. */
struct answer_time {
    uint64_t mean_ns;
    uint64_t excess_ns, excess_n; /* and of how many answers it is */
    uint64_t sampled_at_ns;
};

/* What calls for an ejection. */
struct excess {
    uint64_t sum_ns;
    uint64_t took_ns; /* the mean of the answers that made it */
    unsigned kind;
};

/* Of one replica, whatever it is asked. */
struct peer_speed {
    struct round_trip round_trip;
    uint64_t until_ns, length_ns; /* of its last ejection */
    struct excess excess;         /* that it was ejected for */
};

/* The owner keeps an array of struct peer_speed beside it. Sets have a bit for each replica. */
struct outliers {
    uint32_t ejected;
    uint64_t return_at_ns; /* of the first of these */
};

/* Requests of one kind, each of which goes to `need` of the replicas `able`. */
struct comparison {
    struct answer_time *times; /* by replica */
    unsigned kind;
    uint32_t able, need;
    uint64_t now_ns;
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

/* Returns the need-th least of the times of `set`, or UINT64_MAX if it has fewer members. */
static inline uint64_t outliers_nth(const uint64_t *ns, uint32_t set, uint32_t need)
{
    uint64_t least_ns = UINT64_MAX;

    for (; need > 0; need--) {
        uint32_t least = 0;

        least_ns = UINT64_MAX;
        for (uint32_t left = set; left != 0; left &= left - 1) {
            if (ns[__builtin_ctz(left)] < least_ns) {
                least_ns = ns[__builtin_ctz(left)];
                least = left & ~(left - 1);
            }
        }
        set &= ~least;
    }
    return least_ns;
}

/* The longest that an answer of replica `i` may take: a little more than is expected of the one
 * that would take its place. UINT64_MAX: there is none. A replica without a mean is expected to
 * take its round trip and the shortest service time of the rest, or none, so that it is tried. */
static inline uint64_t outliers_allowance(const struct peer_speed *all, const struct comparison *k,
                                          uint32_t i)
{
    const uint32_t others = k->able & ~(UINT32_C(1) << i);
    uint64_t ns[32], service_ns = UINT64_MAX, best_ns;

    for (uint32_t left = others; left != 0; left &= left - 1) {
        const uint32_t j = (uint32_t)__builtin_ctz(left);
        const uint64_t trip_ns = all[j].round_trip.ns;

        ns[j] = k->now_ns - k->times[j].sampled_at_ns > OUTLIER_STALE_NS ? 0 : k->times[j].mean_ns;
        if (ns[j] != 0 && all[j].until_ns <= k->now_ns) {
            const uint64_t own_ns = ns[j] > trip_ns ? ns[j] - trip_ns : 0;

            service_ns = own_ns < service_ns ? own_ns : service_ns;
        }
    }
    for (uint32_t left = others; left != 0; left &= left - 1) {
        const uint32_t j = (uint32_t)__builtin_ctz(left);
        const uint64_t trip_ns = all[j].round_trip.ns;

        if (ns[j] < trip_ns || ns[j] == 0) {
            ns[j] = trip_ns + (service_ns == UINT64_MAX ? 0 : service_ns);
        }
        if (all[j].until_ns > k->now_ns && all[j].excess.took_ns > ns[j]) {
            ns[j] = all[j].excess.took_ns;
        }
    }
    best_ns = outliers_nth(ns, others, k->need);
    return best_ns == UINT64_MAX ? best_ns : best_ns + best_ns / 8 + OUTLIER_SLACK_NS;
}

/* Readmits those whose time is over. */
static inline void outliers_advance(struct outliers *o, const struct peer_speed *all,
                                    uint64_t now_ns)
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
static inline void outliers_eject(struct outliers *o, struct peer_speed *all, uint32_t i,
                                  struct excess excess, uint64_t now_ns)
{
    enum { TIMES_EXCESS = 32 };
    struct peer_speed *e = &all[i];
    uint64_t length_ns = TIMES_EXCESS * excess.sum_ns;

    if (now_ns < e->until_ns) { /* It was asked for lack of others, or before it was ejected. */
        excess = excess.took_ns > e->excess.took_ns ? excess : e->excess;
        length_ns = length_ns > e->until_ns - now_ns ? length_ns : e->until_ns - now_ns;
    } else if (now_ns - e->until_ns < OUTLIER_PROBATION_NS + e->length_ns) {
        length_ns = length_ns > 2 * e->length_ns ? length_ns : 2 * e->length_ns;
    }
    e->length_ns = length_ns < OUTLIER_EJECTION_MAX_NS ? length_ns : OUTLIER_EJECTION_MAX_NS;
    e->until_ns = now_ns + e->length_ns;
    e->excess = excess;
    o->ejected |= UINT32_C(1) << i;
    o->return_at_ns = now_ns;
}

/* Replica `i` has answered in `took_ns`, which answer_time_add has counted. Ejects it if that is
 * due, and readmits those whose replacements have turned out to be no faster. */
static inline void outliers_judge(struct outliers *o, struct peer_speed *all,
                                  const struct comparison *k, uint32_t i, uint64_t took_ns)
{
    enum { ANSWERS = 7 }; /* allowances, which are about eight means */
    struct answer_time *t = &k->times[i];
    const uint64_t allowed_ns = outliers_allowance(all, k, i);

    if (allowed_ns != UINT64_MAX) {
        const uint64_t sum_ns = t->excess_ns + took_ns;

        t->excess_n = t->excess_ns == 0 ? 1 : t->excess_n + 1;
        t->excess_ns = sum_ns > allowed_ns ? sum_ns - allowed_ns : 0;
        if (t->excess_ns >= OUTLIER_EXCESS_NS + ANSWERS * (allowed_ns - OUTLIER_SLACK_NS)) {
            const struct excess e = {t->excess_ns, allowed_ns + t->excess_ns / t->excess_n,
                                     k->kind};

            outliers_eject(o, all, i, e, k->now_ns);
            t->excess_ns = 0;
        }
    }
    for (uint32_t left = o->ejected & k->able & ~(UINT32_C(1) << i); left != 0; left &= left - 1) {
        const uint32_t j = (uint32_t)__builtin_ctz(left);

        if (all[j].excess.kind == k->kind &&
            all[j].excess.took_ns <= outliers_allowance(all, k, j)) {
            all[j].until_ns = all[j].length_ns = 0;
            o->ejected &= ~(UINT32_C(1) << j);
        }
    }
}

/* The round trip within which `need` of the set answer; 0: too few of them are known. */
static inline uint64_t outliers_round_trip(const struct peer_speed *all, uint32_t set,
                                           uint32_t need)
{
    uint64_t ns[32], nth_ns;

    for (uint32_t left = set; left != 0; left &= left - 1) {
        const uint32_t i = (uint32_t)__builtin_ctz(left);

        ns[i] = all[i].round_trip.ns == 0 ? UINT64_MAX : all[i].round_trip.ns;
    }
    nth_ns = outliers_nth(ns, set, need);
    return nth_ns == UINT64_MAX ? 0 : nth_ns;
}

/* The longest round trip of the set. */
static inline uint64_t outliers_farthest(const struct peer_speed *all, uint32_t set)
{
    uint64_t most_ns = 0;

    for (; set != 0; set &= set - 1) {
        const uint64_t ns = all[__builtin_ctz(set)].round_trip.ns;

        most_ns = ns > most_ns ? ns : most_ns;
    }
    return most_ns;
}

/* Returns the set without those that are far beside the nearest `need` of it. */
static inline uint32_t outliers_near(const struct peer_speed *all, uint32_t set, uint32_t need)
{
    const uint64_t near_ns = outliers_round_trip(all, set, need);

    for (uint32_t left = near_ns == 0 ? 0 : set; left != 0; left &= left - 1) {
        if (round_trip_is_far(all[__builtin_ctz(left)].round_trip.ns, near_ns)) {
            set &= ~(left & ~(left - 1));
        }
    }
    return set;
}

/* Returns the near ones of `set` that are not ejected. While those are fewer than `need`, it adds
 * the ejected ones that were about the fastest. */
static inline uint32_t outliers_prefer(const struct outliers *o, const struct peer_speed *all,
                                       uint32_t set, uint32_t need)
{
    uint32_t chosen = set & ~o->ejected;

    while (chosen != set && (uint32_t)__builtin_popcount(chosen) < need) {
        uint64_t least_ns = UINT64_MAX;

        for (uint32_t left = set & ~chosen; left != 0; left &= left - 1) {
            uint64_t took_ns = all[__builtin_ctz(left)].excess.took_ns;

            least_ns = took_ns < least_ns ? took_ns : least_ns;
        }
        for (uint32_t left = set & ~chosen; left != 0; left &= left - 1) {
            chosen |=
                all[__builtin_ctz(left)].excess.took_ns / 2 <= least_ns ? left & ~(left - 1) : 0;
        }
    }
    return outliers_near(all, chosen, need);
}

#endif
