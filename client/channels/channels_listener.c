// SPDX-License-Identifier: Apache-2.0
#include "client/channels/channels_internal.h"

void channels_start_over(struct channels *c)
{
    if (c->listening != LISTENS_NOT) {
        c->listening = LISTENS_SOON;
        c->generation++;
    }
    c->has_forgotten = true;
}

void channels_report_loss(struct channels *c)
{
    c->has_lost = !planted(c->plants, CHANNELS_PLANT_HIDES_LOSS);
    c->complete_ns = c->returned_ns = 0;
}

/* PUB-11: a listener that has returned has lost nothing if no message has passed without it, and
 * if the publishers have sent again what the last broker may not have delivered. */
static void judge_return(struct channels *c, const struct channel_answer *a)
{
    const bool is_owed = a->owed_ms <= (c->now_ns - c->complete_ns) / MS + EXCHANGE_MS;

    if (channel_epoch_compare(a->missed, c->confirmed) > 0 ||
        (is_owed && c->now_ns - c->returned_ns > OWED_MS * MS)) {
        channels_report_loss(c);
    } else if (!is_owed) {
        c->returned_ns = 0;
    }
}

void channels_note_listening(struct channels *c, const struct exchange *x)
{
    if ((x->answer.flags & CHANNEL_LISTENS) == 0) {
        if (c->listening == LISTENS_SOON) { /* The broker has no room for a listener. */
            c->listening = LISTENS_NOT;
            c->pause_ends_ns = c->now_ns + PAUSE_MAX_MS * MS;
            channels_report_loss(c);
        } else {
            channels_start_over(c);
        }
        return;
    }
    c->answered_ns = x->began_ns;
    if ((x->request.flags & CHANNEL_IS_ENTIRE) == 0) {
        c->listening = LISTENS_PARTLY;
        return;
    }
    if (c->listening != LISTENS_ENTIRELY && c->complete_ns != 0) {
        c->returned_ns = c->now_ns;
    }
    c->listening = LISTENS_ENTIRELY;
    if (c->returned_ns != 0) {
        judge_return(c, &x->answer);
    }
    if (c->returned_ns == 0) {
        c->confirmed = x->answer.epoch;
        if ((x->answer.flags & CHANNEL_HAS_BACKLOG) == 0 || c->complete_ns == 0) {
            c->complete_ns = x->began_ns;
        }
    }
}

void channels_free_taken(struct channels *c)
{
    if (c->is_inbox_taken) {
        inbox_empty(&c->inbox);
        c->is_inbox_taken = false;
    }
}

/* A deposed broker's push is taken too, since its publisher may count it as settled. */
bool channels_pushed(struct channels *c, struct bytes body)
{
    struct bytes messages;
    bool was_empty;

    if (channel_push_decode(body, &messages) != OK || c->listening == LISTENS_NOT) {
        return false;
    }
    if (messages.n == 0) { /* PUB-12 */
        c->is_term_in_doubt = c->listening == LISTENS_ENTIRELY;
        return false;
    }
    channels_free_taken(c);
    was_empty = c->inbox.n == 0;
    if (was_empty && planted(c->plants, CHANNELS_PLANT_TAKES_REPEATED)) {
        inbox_clear(&c->inbox);
    }
    if (!inbox_add(&c->inbox, messages)) {
        channels_report_loss(c);
    }
    if (!was_empty) { /* The earlier push came in another session, or from another broker. */
        c->port.acknowledge(c->port.arg);
    }
    return c->inbox.n > 0;
}
