// SPDX-License-Identifier: Apache-2.0
/* GW-48: asks the nodes for their time, hands it to the engine, and raises the alarm when this
 * machine's clock disagrees. Users may belong to different clusters, so each asks for itself. */
#include "gateway/engine/dates.h"
#include "gateway/server/account.h"
#include "os/log.h"

#include <stdlib.h>

enum {
    ASK_EVERY_MS = 10000,
    TOLERANCE_MS = 1000, /* A smaller error is corrected too, but raises no alarm. */
    TIEBREAK_MS = 2000, /* A new user waits so long for further nodes if the first ones disagree. */
    STEP_WAIT_MS = 1000, /* Commands wait at most so long for the nodes after a step of the date. */
};

static void follow_nodes(struct account *a, struct client_node_dates *ret)
{
    struct client_node_date dates[CLUSTER_MAX];
    struct clock_range nodes[CLUSTER_MAX];

    client_node_dates(a->driver.client, dates, ret);
    for (size_t i = 0; i < ret->dates_n; i++) {
        nodes[i] = (struct clock_range){dates[i].least_ms, dates[i].most_ms};
    }
    dates_follow_nodes(&a->driver.user, nodes, ret->dates_n, ret->nodes_n,
                       client_replication_factor(a->driver.client));
}

/* No request can succeed without a majority of replicas, so waiting for one costs a round trip. */
bool account_is_clock_checked(struct driver_user *d)
{
    struct account *a = (struct account *)d;
    const uint32_t replicas = client_replication_factor(d->client);
    const struct clock_range *range = &d->user.cluster_clock;
    struct client_node_dates nodes;

    if (replicas == 0) {
        return false;
    }
    follow_nodes(a, &nodes);
    if (nodes.dates_n <= replicas / 2) {
        return false;
    }
    return range->most_ms - range->least_ms <= TOLERANCE_MS || nodes.pending_n == 0 ||
           d->engine->now_ms - a->opened_ms > TIEBREAK_MS;
}

/* A new difference counts only at the next tick, when the nodes have been asked again. All clocks
 * may have been set together, or all machines been suspended. */
void account_check_clock(struct account *a)
{
    const struct engine *e = &a->gateway->engine;
    struct client_node_dates nodes;
    bool is_new, has_verdict = false;
    int64_t ahead_ms;

    follow_nodes(a, &nodes);
    ahead_ms = dates_now_ms(e) - dates_cluster_ms(e, &a->driver.user);
    is_new = llabs(ahead_ms - a->clock.seen_ms) > TOLERANCE_MS;
    a->clock.seen_ms = ahead_ms;
    if (!is_new) {
        const int64_t error_ms = llabs(ahead_ms) > TOLERANCE_MS ? ahead_ms : 0;

        has_verdict = (error_ms == 0) != (a->clock.error_ms == 0);
        a->clock.error_ms = error_ms;
    }
    if (is_new || has_verdict || e->now_ms - a->clock.asked_ms >= ASK_EVERY_MS) {
        a->clock.asked_ms = e->now_ms;
        client_ask_dates(a->driver.client, (uint64_t)llabs(a->clock.error_ms));
    }
}

/* Whether the nodes disagree with this machine's date, and some have yet to answer. */
static bool awaits_dates(struct account *a)
{
    const struct engine *e = &a->gateway->engine;
    struct client_node_dates nodes;

    (void)avo_collect(a->driver.client, &(struct avo_result){0}, 0, 0);
    a->driver.is_due = true; /* Results may have arrived too. */
    follow_nodes(a, &nodes);
    return nodes.pending_n != 0 &&
           llabs(dates_now_ms(e) - dates_cluster_ms(e, &a->driver.user)) > TOLERANCE_MS;
}

/* After a step, either this machine's date is wrong, or it has slept and the nodes' last answers
 * are outdated. With those, a command would show expired fields, and set deadlines in the past. */
bool accounts_await_dates(struct gateway *g)
{
    const struct engine *e = &g->engine;
    const int64_t offset_ms = dates_now_ms(e) - (int64_t)e->now_ms;
    const bool has_stepped = llabs(offset_ms - g->date_offset_ms) > TOLERANCE_MS;
    struct account *a;
    bool waits = false;

    if (has_stepped) {
        g->date_offset_ms = offset_ms;
        g->awaits_dates_until_ms = e->now_ms + STEP_WAIT_MS;
    }
    if (e->now_ms >= g->awaits_dates_until_ms) {
        return false;
    }
    TAILQ_FOREACH (a, &g->accounts, link) {
        if (a->is_retired || !a->driver.user.has_cluster_clock) {
            continue;
        }
        if (has_stepped) {
            client_ask_dates(a->driver.client, (uint64_t)llabs(a->clock.error_ms));
        }
        waits |= awaits_dates(a);
    }
    if (!waits) {
        g->awaits_dates_until_ms = 0;
    }
    return waits;
}

void accounts_report_clock(struct gateway *g)
{
    const bool was_wrong = g->engine.counters.clock_error_ms != 0;
    const struct account *a;
    int64_t worst_ms = 0;

    TAILQ_FOREACH (a, &g->accounts, link) {
        if (!a->is_retired && llabs(a->clock.error_ms) > llabs(worst_ms)) {
            worst_ms = a->clock.error_ms;
        }
    }
    g->engine.counters.clock_error_ms = (uint64_t)llabs(worst_ms);
    if (worst_ms != 0 && !was_wrong) {
        node_log(
            "warning",
            "this machine's clock is %.1f s %s the nodes' clocks. Hash fields and streams use "
            "the nodes' time, but TIME and the dates of keys are wrong; check the time service",
            (double)llabs(worst_ms) / 1000, worst_ms > 0 ? "ahead of" : "behind");
    } else if (worst_ms == 0 && was_wrong) {
        node_log("info", "this machine's clock agrees with the nodes' clocks again");
    }
}
