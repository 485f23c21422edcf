// SPDX-License-Identifier: Apache-2.0
#include "client/channels/channels_internal.h"
#include "common/check.h"

static uint32_t bit(uint32_t place)
{
    return place == NOWHERE ? 0 : UINT32_C(1) << place;
}

static bool is_majority(uint32_t places, uint32_t voters)
{
    return 2 * __builtin_popcount(places & voters) > __builtin_popcount(voters);
}

bool channels_has_majority(const struct channels *c)
{
    return is_majority(c->view.able, c->view.voters);
}

static void drop(struct channels *c, struct mbytes *block)
{
    heap_free(c->heap, block->p, block->n);
    *block = (struct mbytes){0};
}

/* Copies `from` to a new block, behind `gap` bytes. */
static bool keep(struct channels *c, struct mbytes *block, size_t gap, struct bytes from)
{
    drop(c, block);
    if (from.n == 0) {
        return true;
    }
    block->p = heap_alloc(c->heap, gap + from.n);
    if (block->p == NULL) {
        return false;
    }
    block->n = gap + from.n;
    bytes_copy(block->p + gap, from);
    return true;
}

static void cancel_calls(struct channels *c, uint32_t places)
{
    for (uint32_t left = c->called & places; left != 0; left &= left - 1) {
        c->port.cancel(c->port.arg, (uint32_t)__builtin_ctz(left));
    }
    c->called &= ~places;
}

struct channels *channels_new(struct heap *heap, const struct channels_port *port, uint64_t gateway,
                              uint64_t seed)
{
    struct channels *c = heap_zalloc(heap, sizeof(*c));

    if (c != NULL) {
        c->heap = c->retained.heap = c->inbox.heap = heap;
        c->port = *port;
        c->gateway = gateway;
        c->prng.state = seed;
        c->id = prng_u64(&c->prng) | 1;
        c->refusing = NOWHERE;
        c->patience_ms = SILENCE_MS;
    }
    return c;
}

void channels_set_patience(struct channels *c, uint32_t ms)
{
    c->patience_ms = ms > SILENCE_MS ? ms : SILENCE_MS;
}

void channels_free(struct channels *c)
{
    if (c != NULL) {
        cancel_calls(c, UINT32_MAX);
        drop(c, &c->list);
        drop(c, &c->results);
        retained_forget(&c->retained);
        inbox_clear(&c->inbox);
        heap_free(c->heap, c, sizeof(*c));
    }
}

#ifdef AVOCADO_PLANTS
void channels_plant(struct channels *c, unsigned plants)
{
    c->plants = plants;
}
#endif

/* ---- terms ---- */

static void take_term(struct channels *c, struct channel_term term)
{
    c->term = term;
    c->term_began_ns = c->now_ns;
    c->is_term_checked = false;
    c->absent_ns = 0;
    c->refusing = NOWHERE;
    c->told = 0;
    if (!planted(c->plants, CHANNELS_PLANT_NO_REPEAT)) {
        retained_begin_term(&c->retained);
    }
    if (c->listening != LISTENS_NOT) {
        channels_start_over(c);
    }
}

static uint32_t broker_place(const struct channels *c)
{
    for (uint32_t left = c->view.voters; left != 0; left &= left - 1) {
        if (c->view.nodes[__builtin_ctz(left)] == c->term.node) {
            return (uint32_t)__builtin_ctz(left);
        }
    }
    return NOWHERE;
}

/* PUB-1: the broker stays if it can. Else the node with the lowest number takes over. */
static void depose(struct channels *c)
{
    uint32_t able = c->view.able & ~bit(c->refusing), node = UINT32_MAX;

    if ((able & bit(broker_place(c))) != 0) {
        node = c->term.node;
    } else {
        for (able = able == 0 ? c->view.able : able; able != 0; able &= able - 1) {
            const uint32_t other = c->view.nodes[__builtin_ctz(able)];

            node = other < node ? other : node;
        }
    }
    take_term(c, (struct channel_term){c->term.round + 1, (uint32_t)prng_u64(&c->prng), node});
}

static bool has_broker(const struct channels *c)
{
    const uint32_t place = broker_place(c);

    return (c->view.able & bit(place)) != 0 &&
           (c->refusing != place || c->now_ns - c->absent_ns < GRACE_MS * MS);
}

/* ---- exchanges ---- */

static void pause_exchanges(struct channels *c)
{
    c->pause_ms = c->pause_ms == 0 ? 1 : c->pause_ms < PAUSE_MAX_MS ? 2 * c->pause_ms : c->pause_ms;
    c->pause_ends_ns = c->now_ns + c->pause_ms * MS / 2 + prng_below(&c->prng, c->pause_ms * MS);
}

static void succeed(struct channels *c, const struct exchange *x, uint64_t accepted)
{
    struct retained *r = &c->retained;

    /* A late answer may have named a newer term. */
    if (channel_term_compare(c->term, x->request.term) != 0) {
        return;
    }
    c->is_term_checked = x->broker == NOWHERE;
    if (x->broker == NOWHERE) {
        return;
    }
    c->absent_ns = 0;
    c->refusing = NOWHERE;
    c->served_ns = c->now_ns;
    c->told = x->request.settled;
    r->accepted = accepted > r->accepted ? accepted : r->accepted;
    retained_settle(r, x->answer.unsettled, x->answer.epoch);
    if (c->listening != LISTENS_NOT && x->request.generation == c->generation) {
        channels_note_listening(c, x);
    }
    if (x->has_items && c->results.n == 0) { /* PUB-5, PUB-12: messages have to wait. */
        c->pause_ms = 0;
        pause_exchanges(c);
    }
    c->pause_ms = 0;
}

/* PUB-2. Returns the serial up to which the broker has this exchange's messages, or 0. */
static uint64_t hold_messages(struct channels *c, enum channels_event_kind kind)
{
    const struct exchange *x = &c->exchange;
    const size_t done = kind == CHANNELS_DONE ? c->results.n / CHANNEL_RESULT_LEN : 0;
    const bool is_doubted =
        kind == CHANNELS_IN_DOUBT && !planted(c->plants, CHANNELS_PLANT_DOUBT_STAYS);

    if (!x->has_items) {
        return x->forgotten;
    }
    if (!x->is_owners) {
        return x->request.serial + done - 1;
    }
    return retained_hold(&c->retained, x->request.serial,
                         (struct bytes){c->list.p + HEAD_LEN, c->list.n - HEAD_LEN},
                         is_doubted ? SIZE_MAX : done);
}

static void end_exchange(struct channels *c, enum channels_event_kind kind)
{
    struct exchange *x = &c->exchange;
    const uint64_t accepted = hold_messages(c, kind);

    x->is_open = false;
    cancel_calls(c, bit(x->broker));
    drop(c, &c->list);
    if (kind == CHANNELS_DONE) {
        succeed(c, x, accepted);
    } else {
        pause_exchanges(c);
    }
    if (x->is_owners && kind == CHANNELS_DONE) {
        c->retained.promised = c->retained.held;
    }
    if (x->is_owners) {
        c->end = (struct channels_event){
            .kind = kind,
            .bytes = {c->results.p, kind == CHANNELS_DONE ? c->results.n : 0},
            .is_listening = (x->answer.flags & CHANNEL_LISTENS) != 0 && !c->has_forgotten};
    }
}

void channels_confess(struct channels *c)
{
    c->retained.held = c->retained.forgotten = ++c->retained.issued;
}

void channels_give_up_doubts(struct channels *c)
{
    retained_give_up_doubts(&c->retained);
}

static void judge_exchange(struct channels *c)
{
    const struct exchange *x = &c->exchange;
    const uint32_t hoped = c->called & c->view.able;

    if (x->broker != NOWHERE && x->outcome == BROKER_SILENT && (hoped & bit(x->broker)) != 0 &&
        channel_term_compare(c->term, x->request.term) == 0 && !c->is_term_in_doubt &&
        c->now_ns - x->began_ns < EXCHANGE_MS * MS) {
        return;
    }
    if ((x->broker != NOWHERE && x->outcome != BROKER_ANSWERED) ||
        c->now_ns - x->began_ns >= EXCHANGE_MS * MS ||
        !is_majority(x->agreeing | hoped, x->voters)) {
        end_exchange(c, x->outcome == BROKER_REFUSED || !x->has_items ? CHANNELS_NOT_DONE
                                                                      : CHANNELS_IN_DOUBT);
    } else if (is_majority(x->agreeing, x->voters)) {
        end_exchange(c, CHANNELS_DONE);
    }
}

static void note_refusal(struct channels *c, uint32_t place)
{
    c->exchange.outcome = BROKER_REFUSED;
    c->refusing = place;
    c->absent_ns = c->absent_ns == 0 ? c->now_ns : c->absent_ns;
}

void channels_ended(struct channels *c, uint32_t place, enum err status, struct bytes body)
{
    struct exchange *x = &c->exchange;
    struct channel_answer m = {0};
    bool agrees;

    c->called &= ~bit(place);
    if (status == OK && channel_answer_decode(body, &m) != OK) {
        status = ERR_INDETERMINATE;
    }
    if (status == OK && channel_term_compare(m.epoch.term, c->term) > 0) {
        take_term(c, m.epoch.term);
    }
    if (!x->is_open) {
        return;
    }
    agrees = status == OK && channel_term_compare(m.epoch.term, x->request.term) == 0;
    if (agrees) {
        x->agreeing |= bit(place);
        channel_epoch_raise(&x->answer.missed, m.missed);
        x->answer.owed_ms = m.owed_ms < x->answer.owed_ms ? m.owed_ms : x->answer.owed_ms;
    }
    if (place == x->broker && agrees && (m.flags & CHANNEL_SERVES) != 0) {
        x->outcome = keep(c, &c->results, 0, m.results) ? BROKER_ANSWERED : BROKER_GONE;
        x->answer.epoch = m.epoch;
        x->answer.unsettled = m.unsettled;
        x->answer.flags = m.flags;
    } else if (place == x->broker && (agrees || (status != OK && status != ERR_INDETERMINATE))) {
        note_refusal(c, place);
    } else if (place == x->broker) {
        x->outcome = status == OK ? BROKER_REFUSED : BROKER_GONE;
    }
}

static bool call(struct channels *c, uint32_t place)
{
    const bool is_broker = place == c->exchange.broker;
    struct bytes request = {is_broker ? c->brokers_head : c->head, HEAD_LEN};

    if (is_broker && c->list.n > 0) {
        bytes_copy(c->list.p, request);
        request = (struct bytes){c->list.p, c->list.n};
    }
    if (!c->port.call(c->port.arg, place, request)) {
        return false;
    }
    c->called |= bit(place);
    return true;
}

static unsigned listener_flags(const struct channels *c)
{
    return (c->listening != LISTENS_NOT ? CHANNEL_IS_LISTENER : 0U) |
           (c->listening == LISTENS_SOON ? CHANNEL_BEGINS : 0U) |
           (c->listening == LISTENS_ENTIRELY ? CHANNEL_IS_ENTIRE : 0U);
}

/* The caller sets `broker`, `is_owners`, `forgotten`, and the request's serial and flags. */
static void begin_exchange(struct channels *c, struct exchange x)
{
    const struct retained *r = &c->retained;

    cancel_calls(c, UINT32_MAX);
    drop(c, &c->results);
    c->is_term_in_doubt = false;
    x.is_open = true;
    x.has_items = c->list.n > 0;
    x.began_ns = c->now_ns;
    x.voters = c->view.voters;
    x.answer.owed_ms = UINT32_MAX;
    x.request = (struct channel_request){.term = c->term,
                                         .gateway = c->gateway,
                                         .client = c->id,
                                         .generation = c->generation,
                                         .flags = (uint8_t)(x.request.flags | listener_flags(c)),
                                         .serial = x.request.serial,
                                         .issued = r->issued,
                                         .settled = r->settled,
                                         .latest = r->latest,
                                         .past = r->past};
    c->exchange = x;
    channel_request_encode_head(&(struct writer){.to = {c->brokers_head, HEAD_LEN}}, &x.request);
    x.request.flags &= (uint8_t)~CHANNEL_FOUNDS;
    channel_request_encode_head(&(struct writer){.to = {c->head, HEAD_LEN}}, &x.request);
    if (x.broker != NOWHERE && !call(c, x.broker)) { /* Its slots are in use. */
        end_exchange(c, CHANNELS_NOT_DONE);
        return;
    }
    for (uint32_t left = c->view.able & ~bit(x.broker); left != 0; left &= left - 1) {
        (void)call(c, (uint32_t)__builtin_ctz(left));
    }
}

/* PUB-2: sends the next messages that the broker lacks, or tells it that they are forgotten. */
static void repeat(struct channels *c)
{
    struct exchange x = {.broker = broker_place(c)};
    const struct bytes items = retained_next(&c->retained, &x.request.serial);

    if (items.n == 0 || !keep(c, &c->list, HEAD_LEN, items)) {
        if (items.n > 0) {
            retained_forget(&c->retained);
        }
        x.forgotten = c->retained.forgotten;
        x.request.flags = CHANNEL_CONFESSES;
    }
    begin_exchange(c, x);
}

/* Messages in the inbox delay no heartbeat, since a busy listener always has some. */
static bool may_begin(const struct channels *c)
{
    return !c->exchange.is_open &&
           !channels_has_events(c, planted(c->plants, CHANNELS_PLANT_BUSY_IS_SILENT)) &&
           c->now_ns >= c->pause_ends_ns && channels_has_majority(c);
}

/* PUB-1: whether a broker that this client does not reach may still come back. */
static bool awaits_broker(const struct channels *c)
{
    const uint32_t place = broker_place(c);

    if (place == NOWHERE || (c->view.silent & bit(place)) != 0) {
        return false;
    }
    return c->now_ns - c->absent_ns < GRACE_MS * MS ||
           (c->refusing != place && c->now_ns < c->rejoins_until_ns);
}

/* The majority is asked first, so that a client that has slept does not depose a good broker. */
static void find_broker(struct channels *c)
{
    c->absent_ns = c->absent_ns == 0 ? c->now_ns : c->absent_ns;
    if (!may_begin(c)) {
        return;
    }
    if (awaits_broker(c)) { /* Another client may give up sooner. */
        if (c->is_term_in_doubt || c->now_ns - c->exchange.began_ns >= GRACE_MS * MS) {
            begin_exchange(c, (struct exchange){.broker = NOWHERE});
        }
    } else if (c->is_term_checked) {
        depose(c);
        begin_exchange(
            c, (struct exchange){.broker = broker_place(c), .request.flags = CHANNEL_FOUNDS});
    } else {
        begin_exchange(c, (struct exchange){.broker = NOWHERE});
    }
}

static bool is_heartbeat_due(const struct channels *c)
{
    const bool is_entire = c->listening == LISTENS_ENTIRELY;

    return c->is_term_in_doubt || (is_entire && c->now_ns - c->answered_ns >= HEARTBEAT_MS * MS) ||
           ((c->told < c->retained.issued || (is_entire && c->returned_ns != 0)) &&
            c->now_ns - c->exchange.began_ns >= SETTLE_MS * MS);
}

/* PUB-12: the broker takes no message until its listeners are back, so subscriptions go first. */
static bool is_repeat_due(const struct channels *c)
{
    return retained_must_repeat(&c->retained) &&
           (c->listening == LISTENS_NOT || c->listening == LISTENS_ENTIRELY);
}

/* PUB-1. A suspicion may be wrong. So it does not count in a young term, which keeps an overloaded
 * cluster from changing its broker all the time. Nor does it count for a client that was itself
 * cut off, and reaches one voter after the other again. */
static void take_view(struct channels *c, const struct channels_view *view)
{
    c->view = *view;
    c->view.able &= view->voters;
    if (!channels_has_majority(c) && c->term.node != 0) {
        c->rejoins_until_ns = c->now_ns + REJOIN_MS * MS;
    }
    if (c->now_ns < c->rejoins_until_ns ||
        (c->term.round > 1 && c->now_ns - c->term_began_ns < YOUNG_TERM_MS * MS) ||
        !is_majority(c->view.able & ~view->silent, view->voters)) {
        c->view.silent = 0;
    }
    c->view.able &= ~c->view.silent;
}

void channels_update(struct channels *c, uint64_t now_ns, const struct channels_view *view)
{
    c->now_ns = now_ns;
    take_view(c, view);
    if (c->exchange.is_open) {
        judge_exchange(c);
    }
    cancel_calls(c, ~c->view.able);
    if (c->complete_ns != 0 && now_ns - c->answered_ns > c->patience_ms * MS) {
        channels_report_loss(c);
    }
    if (c->retained.first == NULL) {
        c->served_ns = now_ns;
    } else if (now_ns - c->served_ns > c->patience_ms * MS) { /* They would surprise listeners. */
        retained_forget(&c->retained);
    }
    if (!has_broker(c)) {
        find_broker(c);
    } else if (may_begin(c) && is_repeat_due(c)) {
        repeat(c);
    } else if (may_begin(c) && is_heartbeat_due(c)) {
        begin_exchange(c, (struct exchange){.broker = broker_place(c)});
    }
}

bool channels_is_ready(const struct channels *c)
{
    return may_begin(c) && has_broker(c);
}

bool channels_is_waiting(const struct channels *c)
{
    return !c->exchange.is_open && channels_has_majority(c) &&
           (c->now_ns < c->pause_ends_ns || !has_broker(c) || is_repeat_due(c));
}

void channels_send(struct channels *c, struct bytes items, unsigned about)
{
    struct exchange x = {.broker = broker_place(c), .is_owners = true};

    CHECK(channels_is_ready(c));
    if ((about & CHANNELS_PUBLISHES) != 0 && retained_must_repeat(&c->retained)) {
        c->end = (struct channels_event){.kind = CHANNELS_NOT_DONE};
        repeat(c);
        return;
    }
    if (!keep(c, &c->list, HEAD_LEN, items)) {
        pause_exchanges(c);
        c->end = (struct channels_event){.kind = CHANNELS_NOT_DONE};
        return;
    }
    if ((about & CHANNELS_LISTENS) != 0 && c->listening == LISTENS_NOT) {
        c->listening = LISTENS_SOON;
        c->generation++;
    }
    x.request.serial = retained_issue(&c->retained, items);
    x.request.flags = (about & CHANNELS_REPLAYS) == 0 ? CHANNEL_IS_ENTIRE : 0;
    begin_exchange(c, x);
}

/* ---- events ---- */

/* CHANNELS_FORGOTTEN waits for the end of a list, whose items stay the first until then. */
bool channels_has_events(const struct channels *c, bool wants_messages)
{
    return c->has_lost || (wants_messages && c->inbox.n > 0 && !c->is_inbox_taken) ||
           c->end.kind != 0 || (c->has_forgotten && !c->exchange.is_open);
}

bool channels_take(struct channels *c, bool wants_messages, struct channels_event *ret)
{
    channels_free_taken(c);
    if (!channels_has_events(c, wants_messages)) {
        return false;
    }
    if (c->has_lost) {
        c->has_lost = false;
        *ret = (struct channels_event){.kind = CHANNELS_LOST};
    } else if (wants_messages && c->inbox.n > 0) {
        c->is_inbox_taken = true;
        c->port.acknowledge(c->port.arg);
        *ret = (struct channels_event){.kind = CHANNELS_MESSAGES,
                                       .bytes = {c->inbox.room.p, c->inbox.n}};
    } else if (c->end.kind != 0) {
        *ret = c->end;
        c->end = (struct channels_event){0};
    } else {
        c->has_forgotten = false;
        *ret = (struct channels_event){.kind = CHANNELS_FORGOTTEN};
    }
    return true;
}
