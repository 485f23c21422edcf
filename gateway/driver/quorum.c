// SPDX-License-Identifier: Apache-2.0
/*
 * GW-57: decides whether a user's commands start, wait for a majority, or are refused at once. No
 * result depends on this, because an operation that is ended early reports what it would report at
 * its deadline.
 */
#include "client/quorum.h"

#include "gateway/commands/cluster/gateways.h"
#include "gateway/driver/internal.h"

enum {
    CHECK_MS = 100,
    /* Sessions are made and renewed one after the other, so a shorter silence means nothing. */
    GRACE_MS = 200,
    LEAVING_MS = 4000, /* GW-9 */
};

static void use_timeout(struct driver_user *d, uint32_t ms)
{
    d->user.habits.timeout_ms = ms;
    client_set_timeout(d->client, ms);
}

void driver_set_timeout(struct driver_user *d, uint32_t ms)
{
    d->user.has_default_timeout = ms == GATEWAY_TIMEOUT_MS;
    use_timeout(d, ms);
}

static bool has_connected(const struct driver_user *d)
{
    return d->user.replicas != 0;
}

/* Clients of Sentinel and Redis Cluster do better at another gateway than by waiting here. */
static bool is_cut_off(const struct driver_user *d, const struct quorum_view *view)
{
    return view->reaches_no_node && has_connected(d) && gateways_offer_failover(d->engine);
}

/* For how long the group may be silent before it counts as lost. */
static uint64_t patience_ms(const struct driver_user *d, const struct quorum_view *view,
                            uint64_t group_bit)
{
    if ((view->ended & group_bit) != 0 || d->readiness == AVO_REFUSED || is_cut_off(d, view)) {
        return has_connected(d) ? GRACE_MS : GATEWAY_SHORT_TIMEOUT_MS;
    }
    return d->user.is_leaving ? LEAVING_MS : GATEWAY_TIMEOUT_MS;
}

struct outage {
    uint64_t away, lost; /* groups that have been silent for GRACE_MS, and for their patience */
};

static struct outage measure_outage(struct driver_user *d, const struct quorum_view *view)
{
    const uint64_t now_ms = d->engine->now_ms;
    struct outage outage = {0};

    for (uint64_t left = view->silent; left != 0; left &= left - 1) {
        const int group = __builtin_ctzll(left);
        const uint64_t bit = UINT64_C(1) << group;
        uint64_t *since_ms = &d->quorum.silent_since_ms[group];

        if ((d->quorum.silent & bit) == 0) {
            *since_ms = now_ms;
        }
        if (now_ms - *since_ms >= GRACE_MS) {
            outage.away |= bit;
        }
        if (d->user.has_default_timeout && now_ms - *since_ms >= patience_ms(d, view, bit)) {
            outage.lost |= bit;
        }
    }
    d->quorum.silent = view->silent;
    CHECK((outage.lost & ~outage.away) == 0);
    return outage;
}

/* While some group has a majority, commands start: the queue does not know their groups. Zone reads
 * need no majority at all (GW-60). */
static enum quorum_state state_of(const struct driver_user *d, const struct quorum_view *view,
                                  const struct outage *outage)
{
    if (view->silent != view->groups || (d->user.habits.reads_in_zone && !view->reaches_no_node) ||
        planted(d->engine->plants, GATEWAY_PLANT_STARTS_WITHOUT_QUORUM)) {
        return QUORUM_PRESENT;
    }
    return outage->lost == view->groups ? QUORUM_LOST : QUORUM_AWAITED;
}

/* Replicas may answer and still complete nothing, as while they load their disks. Once a request
 * has waited for them in vain, the next ones fail soon, until one succeeds. */
static void choose_timeout(struct driver_user *d)
{
    const bool is_failing = d->user.quorum == QUORUM_LOST || d->user.is_store_silent;

    if (d->user.has_default_timeout) {
        use_timeout(d, is_failing ? GATEWAY_SHORT_TIMEOUT_MS : GATEWAY_TIMEOUT_MS);
    }
}

/* This walks all operations, so it does not run in every turn. */
static void end_hopeless_work(struct driver_user *d, const struct quorum_view *view,
                              const struct outage *outage)
{
    if (outage->lost != 0) {
        d->user.quorum_lost_ms = d->engine->now_ms;
        client_expire_groups(d->client, outage->lost);
        d->is_due |= avo_next_ms(d->client) == 0;
    }
    if (outage->away != 0 && d->readiness != AVO_REFUSED && d->user.original == NULL &&
        is_cut_off(d, view)) {
        gateways_step_down(d->engine);
    }
}

void quorum_check(struct driver_user *d)
{
    const struct quorum_view view = client_quorum_view(d->client);
    const bool has_returned = d->quorum.silent != 0 && view.silent == 0;
    const struct outage outage = measure_outage(d, &view);

    if (has_returned) { /* Earlier failures say nothing about this majority. */
        window_note_answer(d, AVO_OK);
        d->window.stalled_ms = d->engine->now_ms;
    }
    d->user.quorum = state_of(d, &view, &outage);
    choose_timeout(d);
    if (d->engine->now_ms >= d->quorum.check_ms) {
        d->quorum.check_ms = d->engine->now_ms + CHECK_MS;
        end_hopeless_work(d, &view, &outage);
        if (view.unreached != 0) {
            client_probe_groups(d->client, view.unreached);
        }
    }
    if (view.unreached != 0) {
        engine_wake_at(d->engine, d->quorum.check_ms);
    }
}
