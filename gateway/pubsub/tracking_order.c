// SPDX-License-Identifier: Apache-2.0
/* PUB-10: the invalidation that a connection's own command causes follows that command's reply, and
 * precedes the next. The commands of a pipeline commit together, so it waits for its place. */
#include "gateway/engine/call.h"
#include "gateway/pubsub/events.h"
#include "gateway/pubsub/tracking.h"

struct own_invalidation {
    TAILQ_ENTRY(own_invalidation) link;
    uint64_t ends_at; /* of the command whose reply it follows */
    struct buffer bytes;
};

static void drop(struct tracking *t, struct own_invalidation *x)
{
    TAILQ_REMOVE(&t->own, x, link);
    buffer_clear(&x->bytes);
    memory_give(&t->session->memory, x, sizeof(*x));
}

/* Without memory the session ends, and its client's cache with it. */
void tracking_order_add(struct tracking *t, struct buffer *invalidation)
{
    struct own_invalidation *before = TAILQ_LAST(&t->own, own_invalidations);
    struct own_invalidation *x = memory_take(&t->session->memory, sizeof(*x));

    if (x == NULL) {
        buffer_clear(invalidation);
        return;
    }
    *x = (struct own_invalidation){.ends_at = t->cause->ends_at, .bytes = *invalidation};
    while (before != NULL && before->ends_at > x->ends_at) {
        before = TAILQ_PREV(before, own_invalidations, link);
    }
    if (before == NULL) {
        TAILQ_INSERT_HEAD(&t->own, x, link);
    } else {
        TAILQ_INSERT_AFTER(&t->own, before, x, link);
    }
}

void tracking_note_reply(const struct call *c)
{
    struct session *s = c->session;
    const struct call *next = STAILQ_FIRST(&s->calls);
    struct own_invalidation *x;

    if (next != NULL && next->is_spliced) { /* The reply of an EXEC goes on. */
        return;
    }
    while ((x = TAILQ_FIRST(&s->tracking->own)) != NULL && x->ends_at <= c->ends_at) {
        buffer_move(&s->output, &x->bytes);
        s->is_output_due = true; /* The command may have had no reply (CLIENT REPLY). */
        drop(s->tracking, x);
    }
}

void tracking_order_clear(struct tracking *t)
{
    while (!TAILQ_EMPTY(&t->own)) {
        drop(t, TAILQ_FIRST(&t->own));
    }
}
