// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/abd_disk.h"
#include "trusted/abd/dispatch/abd_dispatch.h"

/* The floor rises by this part of the jump that peers accept (ABD-17). */
enum { FLOOR_STEPS = 1024 };

void abd_disk_watch(struct abd *a, const struct abd_disk_calls *calls, void *ctx)
{
    a->disk = calls;
    a->disk_ctx = ctx;
}

bool abd_disk_has_timers(const struct abd *a)
{
    const struct abd_reaper *r = &a->expiry.reaper;

    return r->walking || r->soonest_ms != ABD_NEVER ||
           abd_timer_now(a) < a->expiry.intents_end_ms ||
           (a->expiry.wheel.n | r->keys_n | r->checks_n) != 0;
}

struct abd_gc_summary abd_disk_gc_summary(const struct abd *a)
{
    return (struct abd_gc_summary){a->gc.floor,    a->gc.outcome.accepted.ballot,
                                   a->gc.gc,       a->flight.stamp,
                                   a->gc.listed_n, a->gc.sealed};
}

static enum err replay_accepted(struct abd *a, const struct copy_entry *e)
{
    struct abd_rmw_item item = {.base = e->tag,
                                .op = e->op,
                                .ballot = e->ballot,
                                .tombstone = e->tombstone,
                                .headed = e->headed,
                                .key = e->key,
                                .value = e->value};
    enum err err;

    item.op.owner = RMW_ORPHAN; /* RMW-17 */
    abd_note_ts(a, e->tag.ts);
    err = abd_rmw_import(a, &item);
    /* Without its base, the snapshot has not reached the key yet, and will bring both. */
    return err == ERR_MISMATCH ? OK : err;
}

enum err abd_disk_replay(struct abd *a, const struct copy_entry *e)
{
    const struct abd_copied m = {.tag = e->tag,
                                 .tombstone = e->tombstone,
                                 .headed = e->headed,
                                 .key = e->key,
                                 .value = e->value};
    bool applied = false;

    if (e->accepted) {
        return replay_accepted(a, e);
    }
    TRY(abd_copy_in(a, &m, &applied));
    if (applied) {
        abd_acceptor_forget(a, e->key, e->tag); /* RMW-3: its instance is closed */
    }
    return OK;
}

/* The reaper's plans were made for another time. The wheel is cleared at both times, so that the
 * walk takes over every timer that was in it. */
static void move_timers(struct abd *a, uint64_t ahead_ms)
{
    const bool has_timers = abd_disk_has_timers(a);

    if (has_timers) {
        abd_wheel_clear(a);
    }
    a->expiry.ahead_ms = ahead_ms;
    if (has_timers) {
        abd_reaper_restart(a);
    }
}

void abd_disk_replay_time(struct abd *a, uint64_t ms)
{
    CHECK(a->expiry.skipped_ms == 0);
    if (ms + 1 < a->expiry.ahead_ms) { /* They go back by more than the rounding. */
        move_timers(a, ms);
    } else {
        a->expiry.ahead_ms = ms;
    }
}

void abd_set_skipped(struct abd *a, uint64_t now_ns, uint64_t skipped_ms)
{
    struct abd_expiry_state *e = &a->expiry;

    if (skipped_ms == e->skipped_ms) {
        return;
    }
    CHECK(e->ahead_ms >= e->skipped_ms);
    abd_set_time(a, now_ns);
    move_timers(a, e->ahead_ms - e->skipped_ms + skipped_ms);
    e->skipped_ms = skipped_ms;
}

enum err abd_disk_replay_timer(struct abd *a, const struct copy_entry *e)
{
    if (!e->headed || e->accepted) {
        return OK;
    }
    if (e->value.n < VALUE_HEAD_LEN) {
        return ERR_MALFORMED;
    }
    abd_shorten_timer(a, e->key, e->tag, e->value.p);
    return OK;
}

enum err abd_disk_replay_drop(struct abd *a, struct bytes key, struct tag tag)
{
    abd_acceptor_forget(a, key, tag);
    return store_remove(a->store, key, tag, &(bool){false});
}

enum err abd_disk_resume(struct abd *a, struct bytes gc, bool is_sealed, struct abd_out *scratch)
{
    uint64_t step = a->limits.ts_jump / FLOOR_STEPS + 1;

    TRY(gc.n == 0 ? OK : abd_gc_import(a, gc));
    a->gc.sealed = is_sealed;
    abd_gc_reconfigure(a, scratch);
    /* A write that only another disk has kept must not overrule a later one. The floor is rounded
     * so that members agree on it and take each other's offers. */
    a->gc.floor = a->counters.floor = (a->greatest_ts / step + 2) * step;
    abd_note_ts(a, a->gc.floor);
    return OK;
}
