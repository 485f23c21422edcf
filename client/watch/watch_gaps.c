// SPDX-License-Identifier: Apache-2.0
/* WCH-14: a key that comes and goes in a gap leaves no trace once its tombstone is collected. */
#include "client/watch/watch_internal.h"

enum { GAP_MS = 2000 }; /* This is twice the time between a feed's heartbeats. */

static bool is_recent(uint64_t at_ns, uint64_t now_ns)
{
    return now_ns - at_ns <= GAP_MS * WATCH_MS;
}

void watch_note_feed_answered(struct watch_part *p, uint32_t place, uint64_t now_ns)
{
    struct watch_feed *f = &p->feeds[place];

    if (!is_recent(f->alive_ns, now_ns)) { /* Its notices may still be on their way. */
        watch_note_gap(p, place);
    }
    f->alive_ns = f->asked_ns;
    for (struct rpc_link *l = f->last_add; l != &p->adds; l = l->prev) {
        struct subscription *u = LINK_OWNER(l, struct subscription, link);

        if (u->id <= f->acked_id) {
            break;
        }
        if (!u->watcher->options.is_prefix && is_recent(u->watcher->opened_ns, now_ns)) {
            u->places |= UINT32_C(1) << place;
        }
    }
}

void watch_note_gap(struct watch_part *p, uint32_t place)
{
    for (struct rpc_link *l = p->adds.next; l != &p->adds; l = l->next) {
        struct subscription *u = LINK_OWNER(l, struct subscription, link);

        if (!u->watcher->options.is_prefix) {
            u->places &= ~(UINT32_C(1) << place);
        }
    }
}

bool watcher_is_unbroken(const struct watcher *w)
{
    const uint64_t now_ns = w->watches->core->now_ns;
    const struct subscription *u = w->subscriptions;
    uint32_t alive_n = 0;

    if (u == nullptr || is_recent(w->opened_ns, now_ns)) {
        return u != nullptr;
    }
    for (uint32_t left = u->places; left != 0; left &= left - 1) {
        const struct watch_feed *f = &u->part->feeds[__builtin_ctz(left)];

        if (is_recent(f->alive_ns, now_ns) && ++alive_n >= f->majority) {
            return true;
        }
    }
    return false;
}
