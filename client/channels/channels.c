// SPDX-License-Identifier: Apache-2.0
#include "client/channels/channels.h"

#include "common/check.h"
#include "common/plant.h"

static const uint64_t MS = UINT64_C(1000000);

enum {
    HEARTBEAT_MS = 1000,
    /* A client that renews its session with the broker is back within this time. */
    GRACE_MS = 250,
    EXCHANGE_MS = 5000, /* the longest that a message is on its way to the broker */
    SILENCE_MS = 5000,
    PAUSE_MAX_MS = 64,
    NOWHERE = CLUSTER_MAX,
};

enum listening {
    LISTENS_NOT,
    LISTENS_SOON,   /* The broker does not know this generation yet. */
    LISTENS_PARTLY, /* Subscriptions are still being sent again. */
    LISTENS_ENTIRELY,
};

/* PUB-2: one request to every voter. Only that to the broker has items. */
struct exchange {
    bool is_open, is_owners, has_items;
    unsigned about;
    struct channel_term term;
    uint64_t began_ns;
    uint32_t broker;           /* NOWHERE: it only asks for the term */
    uint32_t voters, agreeing; /* places */
    enum { BROKER_SILENT, BROKER_ANSWERED, BROKER_REFUSED, BROKER_GONE } outcome;
    uint8_t flags; /* of the broker's answer */
    uint32_t quiet_ms, generation;
};

struct channels {
    struct heap *heap;
    struct channels_port port;
    struct channels_view view;
    struct prng prng;
    uint64_t gateway, id, now_ns;

    struct channel_term term;
    bool is_term_checked; /* A majority has confirmed it since its broker went away. */
    bool must_depose;
    unsigned doubted;   /* CHANNELS_PUBLISHES if that is why */
    uint32_t refusing;  /* the place of a broker that has refused since `absent_ns` */
    uint64_t absent_ns; /* since when the broker has not served; 0: it does */
    uint64_t pause_ends_ns, pause_ms;

    struct exchange exchange;
    uint32_t called; /* places */
    struct mbytes items, results, inbox;
    bool is_inbox_taken;

    enum listening listening;
    uint32_t generation;
    uint64_t pushed;      /* the number of the last push */
    uint64_t answered_ns; /* when the last exchange began that found the listener */
    uint64_t complete_ns; /* All messages from before this have arrived. 0: none are owed. */

    struct channels_event end; /* kind 0: none */
    bool has_forgotten, has_lost;
    unsigned plants;
};

static uint32_t bit(uint32_t place)
{
    return place == NOWHERE ? 0 : UINT32_C(1) << place;
}

static bool is_majority(uint32_t places, uint32_t voters)
{
    return 2 * __builtin_popcount(places & voters) > __builtin_popcount(voters);
}

static void drop(struct channels *c, struct mbytes *block)
{
    heap_free(c->heap, block->p, block->n);
    *block = (struct mbytes){0};
}

static bool keep(struct channels *c, struct mbytes *block, struct bytes from)
{
    drop(c, block);
    if (from.n > 0 && (block->p = heap_alloc(c->heap, from.n)) == NULL) {
        return false;
    }
    block->n = from.n;
    bytes_copy(block->p, from);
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
        c->heap = heap;
        c->port = *port;
        c->gateway = gateway;
        c->prng.state = seed;
        c->id = prng_u64(&c->prng) | 1;
        c->refusing = NOWHERE;
    }
    return c;
}

void channels_free(struct channels *c)
{
    if (c != NULL) {
        cancel_calls(c, UINT32_MAX);
        drop(c, &c->items);
        drop(c, &c->results);
        drop(c, &c->inbox);
        heap_free(c->heap, c, sizeof(*c));
    }
}

#ifdef AVOCADO_PLANTS
void channels_plant(struct channels *c, unsigned plants)
{
    c->plants = plants;
}
#endif

/* ---- the listener ---- */

void channels_start_over(struct channels *c)
{
    if (c->listening != LISTENS_NOT) {
        c->listening = LISTENS_SOON;
        c->generation++;
        c->pushed = 0;
    }
    c->has_forgotten = true;
}

static void report_loss(struct channels *c)
{
    c->has_lost = !planted(c->plants, CHANNELS_PLANT_HIDES_LOSS);
    c->complete_ns = 0;
}

/* PUB-4: between two generations, messages are lost only if another gateway has published. */
static void note_listening(struct channels *c, const struct exchange *x)
{
    if ((x->flags & CHANNEL_LISTENS) == 0) {
        if (c->listening == LISTENS_SOON) { /* The broker has no room for a listener. */
            c->listening = LISTENS_NOT;
            c->pause_ends_ns = c->now_ns + PAUSE_MAX_MS * MS;
            report_loss(c);
        } else {
            channels_start_over(c);
        }
        return;
    }
    c->answered_ns = x->began_ns;
    if (c->listening != LISTENS_ENTIRELY && (!x->is_owners || (x->about & CHANNELS_REPLAYS) != 0)) {
        c->listening = LISTENS_PARTLY;
        return;
    }
    if (c->listening != LISTENS_ENTIRELY) {
        if (c->complete_ns != 0 && x->quiet_ms <= (c->now_ns - c->complete_ns) / MS + EXCHANGE_MS) {
            report_loss(c);
        }
        c->listening = LISTENS_ENTIRELY;
        c->complete_ns = x->began_ns;
    } else if ((x->flags & CHANNEL_HAS_BACKLOG) == 0 || c->complete_ns == 0) {
        c->complete_ns = x->began_ns;
    }
}

bool channels_pushed(struct channels *c, struct bytes body)
{
    struct channel_push m;

    if (channel_push_decode(body, &m) != OK || c->listening == LISTENS_NOT ||
        m.generation != c->generation ||
        (m.number <= c->pushed && !planted(c->plants, CHANNELS_PLANT_TAKES_REPEATED))) {
        return false;
    }
    c->pushed = m.number;
    /* The inbox can still be full if a repetition of its push was acknowledged at once. */
    if (c->inbox.n > 0 && !c->is_inbox_taken) {
        report_loss(c);
    }
    c->is_inbox_taken = false;
    if (!keep(c, &c->inbox, m.items)) {
        report_loss(c);
        return false;
    }
    return true;
}

/* ---- terms ---- */

static void take_term(struct channels *c, struct channel_term term)
{
    c->term = term;
    c->is_term_checked = false;
    c->absent_ns = 0;
    c->refusing = NOWHERE;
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

static void succeed(struct channels *c, const struct exchange *x)
{
    if (channel_term_compare(c->term, x->term) != 0) { /* A late answer has named a newer one. */
        return;
    }
    c->is_term_checked = x->broker == NOWHERE && x->about == c->doubted;
    if (x->broker == NOWHERE) {
        return;
    }
    c->absent_ns = 0;
    c->refusing = NOWHERE;
    if (c->listening != LISTENS_NOT && x->generation == c->generation) {
        note_listening(c, x);
    }
    if (x->has_items && c->results.n == 0) { /* PUB-5: the log is full. */
        c->pause_ms = 0;
        pause_exchanges(c);
    }
    c->pause_ms = 0;
}

static void end_exchange(struct channels *c, enum channels_event_kind kind)
{
    struct exchange *x = &c->exchange;

    x->is_open = false;
    cancel_calls(c, bit(x->broker));
    drop(c, &c->items);
    if (kind == CHANNELS_DONE) {
        succeed(c, x);
    } else {
        pause_exchanges(c);
    }
    if (x->is_owners) {
        c->end = (struct channels_event){
            .kind = kind,
            .bytes = {c->results.p, kind == CHANNELS_DONE ? c->results.n : 0},
            .is_listening = (x->flags & CHANNEL_LISTENS) != 0 && !c->has_forgotten};
    }
}

/* A list in doubt may still reach the broker, and may have missed listeners. A new term keeps it
 * out, and tells them. */
static void give_up(struct channels *c)
{
    const struct exchange *x = &c->exchange;

    if (x->outcome == BROKER_REFUSED || !x->has_items) {
        end_exchange(c, CHANNELS_NOT_DONE);
        return;
    }
    c->must_depose = !planted(c->plants, CHANNELS_PLANT_DOUBT_STAYS);
    c->doubted |= x->about & CHANNELS_PUBLISHES;
    c->is_term_checked = false;
    end_exchange(c, CHANNELS_IN_DOUBT);
}

void channels_confess(struct channels *c)
{
    c->must_depose = true;
    c->doubted = CHANNELS_PUBLISHES;
    c->is_term_checked = false;
}

static void judge_exchange(struct channels *c)
{
    const struct exchange *x = &c->exchange;
    const uint32_t hoped = c->called & c->view.able;

    if (x->broker != NOWHERE && x->outcome == BROKER_SILENT && (hoped & bit(x->broker)) != 0 &&
        c->now_ns - x->began_ns < EXCHANGE_MS * MS) {
        return;
    }
    if ((x->broker != NOWHERE && x->outcome != BROKER_ANSWERED) ||
        c->now_ns - x->began_ns >= EXCHANGE_MS * MS ||
        !is_majority(x->agreeing | hoped, x->voters)) {
        give_up(c);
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
    if (status == OK && channel_term_compare(m.term, c->term) > 0) {
        take_term(c, m.term);
    }
    if (!x->is_open) {
        return;
    }
    agrees = status == OK && channel_term_compare(m.term, x->term) == 0;
    if (agrees) {
        x->agreeing |= bit(place);
        x->quiet_ms = m.quiet_ms < x->quiet_ms ? m.quiet_ms : x->quiet_ms;
    }
    if (place == x->broker && agrees) {
        x->outcome = keep(c, &c->results, m.results) ? BROKER_ANSWERED : BROKER_GONE;
        x->flags = m.flags;
    } else if (place == x->broker && status != OK && status != ERR_INDETERMINATE) {
        note_refusal(c, place);
    } else if (place == x->broker) {
        x->outcome = status == OK ? BROKER_REFUSED : BROKER_GONE;
    }
}

static bool call(struct channels *c, uint32_t place)
{
    const struct exchange *x = &c->exchange;
    const bool is_broker = place == x->broker, listens = is_broker && c->listening != LISTENS_NOT;
    const struct channel_request m = {
        .term = x->term,
        .gateway = c->gateway,
        .listener = listens ? c->id : 0,
        .generation = c->generation,
        .flags = ((x->about & CHANNELS_PUBLISHES) != 0 ? CHANNEL_PUBLISHES : 0) |
                 (listens && c->listening == LISTENS_SOON ? CHANNEL_BEGINS : 0)};
    uint8_t head[CHANNEL_REQUEST_HEAD_LEN];

    channel_request_encode_head(&(struct writer){.to = {head, sizeof(head)}}, &m);
    if (!c->port.call(c->port.arg, place, (struct bytes){head, sizeof(head)},
                      (struct bytes){c->items.p, is_broker ? c->items.n : 0})) {
        return false;
    }
    c->called |= bit(place);
    return true;
}

static void begin_exchange(struct channels *c, uint32_t broker, bool is_owners, unsigned about)
{
    cancel_calls(c, UINT32_MAX);
    drop(c, &c->results);
    c->exchange = (struct exchange){.is_open = true,
                                    .is_owners = is_owners,
                                    .has_items = c->items.n > 0,
                                    .about = about,
                                    .term = c->term,
                                    .began_ns = c->now_ns,
                                    .broker = broker,
                                    .voters = c->view.voters,
                                    .quiet_ms = UINT32_MAX,
                                    .generation = c->generation};
    if (broker != NOWHERE && !call(c, broker)) { /* Its slots are in use. */
        end_exchange(c, CHANNELS_NOT_DONE);
        return;
    }
    for (uint32_t left = c->view.able & ~bit(broker); left != 0; left &= left - 1) {
        (void)call(c, (uint32_t)__builtin_ctz(left));
    }
}

static bool may_begin(const struct channels *c)
{
    return !c->exchange.is_open && !channels_has_events(c) && c->now_ns >= c->pause_ends_ns &&
           is_majority(c->view.able, c->view.voters);
}

/* The majority is asked first, so that a client that has slept does not depose a good broker. */
static void find_broker(struct channels *c)
{
    c->absent_ns = c->absent_ns == 0 ? c->now_ns : c->absent_ns;
    if (!may_begin(c) || (broker_place(c) != NOWHERE && !has_broker(c) &&
                          c->now_ns - c->absent_ns < GRACE_MS * MS)) {
        return;
    }
    if (c->is_term_checked) {
        depose(c);
        c->must_depose = false;
        c->doubted = 0;
        begin_exchange(c, broker_place(c), false, 0);
    } else {
        begin_exchange(c, NOWHERE, false, c->doubted);
    }
}

void channels_update(struct channels *c, uint64_t now_ns, const struct channels_view *view)
{
    c->now_ns = now_ns;
    c->view = *view;
    c->view.able &= view->voters;
    if (c->exchange.is_open) {
        judge_exchange(c);
    }
    cancel_calls(c, ~c->view.able);
    if (c->complete_ns != 0 && now_ns - c->answered_ns > SILENCE_MS * MS) {
        report_loss(c);
    }
    if (c->must_depose || !has_broker(c)) {
        find_broker(c);
    } else if (c->listening == LISTENS_ENTIRELY && may_begin(c) &&
               now_ns - c->answered_ns >= HEARTBEAT_MS * MS) {
        begin_exchange(c, broker_place(c), false, 0);
    }
}

bool channels_is_ready(const struct channels *c)
{
    return may_begin(c) && has_broker(c) && !c->must_depose;
}

bool channels_is_waiting(const struct channels *c)
{
    return !c->exchange.is_open && is_majority(c->view.able, c->view.voters) &&
           (c->now_ns < c->pause_ends_ns || !has_broker(c) || c->must_depose);
}

void channels_send(struct channels *c, struct bytes items, unsigned about)
{
    CHECK(channels_is_ready(c));
    if (!keep(c, &c->items, items)) {
        pause_exchanges(c);
        c->end = (struct channels_event){.kind = CHANNELS_NOT_DONE};
        return;
    }
    if ((about & CHANNELS_LISTENS) != 0 && c->listening == LISTENS_NOT) {
        c->listening = LISTENS_SOON;
        c->generation++;
        c->pushed = 0;
    }
    begin_exchange(c, broker_place(c), true, about);
}

/* ---- events ---- */

/* CHANNELS_FORGOTTEN waits for the end of a list, whose items stay the first until then. */
bool channels_has_events(const struct channels *c)
{
    return c->has_lost || (c->inbox.n > 0 && !c->is_inbox_taken) || c->end.kind != 0 ||
           (c->has_forgotten && !c->exchange.is_open);
}

bool channels_take(struct channels *c, struct channels_event *ret)
{
    if (c->is_inbox_taken) {
        drop(c, &c->inbox);
    }
    if (!channels_has_events(c)) {
        return false;
    }
    if (c->has_lost) {
        c->has_lost = false;
        *ret = (struct channels_event){.kind = CHANNELS_LOST};
    } else if (c->inbox.n > 0) {
        c->is_inbox_taken = true;
        c->port.acknowledge(c->port.arg);
        *ret =
            (struct channels_event){.kind = CHANNELS_MESSAGES, .bytes = {c->inbox.p, c->inbox.n}};
    } else if (c->end.kind != 0) {
        *ret = c->end;
        c->end = (struct channels_event){0};
    } else {
        c->has_forgotten = false;
        *ret = (struct channels_event){.kind = CHANNELS_FORGOTTEN};
    }
    return true;
}
