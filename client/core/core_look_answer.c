// SPDX-License-Identifier: Apache-2.0
/* Decodes one replica's answer to a look, and compares it with those that have come before. */
#include "client/core/core_internal.h"

/* TXN-3: a replica that an intent on an absent key has not reached yet shows that the key is
 * absent. Only an intent of the asker keeps its state (core_look_at_intent). */
static bool is_intent_beside_absence(unsigned a, unsigned b)
{
    return (a == LOOK_INTENT && b == LOOK_ABSENT) || (a == LOOK_ABSENT && b == LOOK_INTENT);
}

/* One more says what it holds of the operation's key. */
static void merge(struct core *c, struct look *l, struct op *o, struct look_item *m, uint8_t place)
{
    const bool one = planted(c->plants, CORE_PLANT_LOOK_ONE) && l->calls_n > 1;

    if (m->state == LOOK_INTENT) {
        core_look_at_intent(o, m);
    }
    if (m->state == LOOK_ASK) { /* it will say why, and mend what is to be mended */
        o->look_state = LOOK_ASK;
        o->start = place;
    } else if (l->answered_n == 1) {
        o->look_state = (uint8_t)m->state;
        o->tag = m->tag;
        o->kind = m->kind;
        o->start = place;
    } else if (o->look_state != m->state && is_intent_beside_absence(o->look_state, m->state)) {
        o->tag = m->state == LOOK_INTENT ? m->tag : o->tag;
        o->look_state = LOOK_INTENT;
    } else if (o->look_state != LOOK_ASK &&
               (o->look_state != m->state || tag_compare(o->tag, m->tag) != 0)) {
        /* A replica in the client's zone is asked even if it was behind, or else the newest. */
        if (!core_route_near(c, o) && tag_compare(o->tag, m->tag) < 0) {
            o->start = place;
        }
        if (!one) {
            o->look_state = LOOK_ASK;
        } else if (l->calls[0].place == place) {
            o->look_state = (uint8_t)m->state;
            o->tag = m->tag;
        }
    }
}

/* EXP-10: the time left is the longest of a majority of timers that agree. A coordinator asks the
 * other voters if they do not. */
static NOINLINE void merge_times(struct core *c, struct look *l, struct bytes times)
{
    const uint64_t trip_ns = c->speed.near[l->group].majority_ns;
    struct reader r = {.rest = times};

    for (uint32_t i = 0; i < l->keys_n; i++) {
        const uint64_t left_ms = get_u64(&r);
        struct op *o = l->ops[i];

        if (o == NULL || (o->terms.flags & CLIENT_RETURN_TTL) == 0 ||
            (l->answered_n > 1 && planted(c->plants, CORE_PLANT_LOOK_ONE_TIMER))) {
            continue;
        }
        if (left_ms > TTL_MS_MAX ||
            (l->answered_n > 1 && !time_left_agrees(o->ttl_ms, left_ms, trip_ns))) {
            o->look_state = LOOK_ASK;
        }
        o->ttl_ms = left_ms > o->ttl_ms ? left_ms : o->ttl_ms;
    }
}

static bool agree(const struct core *c, const struct look_witness *a, const struct look_witness *b)
{
    if (planted(c->plants, CORE_PLANT_LOOK_EPOCHS)) {
        return true;
    }
    if (planted(c->plants, CORE_PLANT_LOOK_STRANGERS)) {
        return a->epoch == b->epoch && a->place != b->place;
    }
    if (planted(c->plants, CORE_PLANT_LOOK_LIVES)) {
        struct look_witness other = *b;

        other.gc = a->gc;
        return look_witnesses_agree(a, &other);
    }
    return look_witnesses_agree(a, b);
}

void core_look_take_witness(const struct core *c, struct look *l)
{
    for (uint32_t i = 0; i < l->answered_n; i++) {
        l->torn = l->torn || !agree(c, &l->witnesses[l->answered_n], &l->witnesses[i]);
    }
    l->answered_n++;
}

static void note_time(struct core *c, const struct look *l, uint8_t place)
{
    core_speed_note_look(c, l, place);
    hedge_window(&c->looks.hedge, c->now_ns);
}

/* ABD-28: takes each key's gc epoch from the front of *shown. Returns false if they are cut off. */
static NOINLINE bool take_gc_epochs(const struct core *c, struct look *l, struct bytes *shown)
{
    struct reader r = {.rest = *shown};

    for (uint32_t i = 0; i < l->keys_n; i++) {
        const uint32_t gc = get_u32(&r);

        if (l->answered_n > 0 && gc != l->gc_epochs[i] && l->ops[i] != NULL &&
            !planted(c->plants, CORE_PLANT_LOOK_LIVES)) {
            l->ops[i]->look_state = LOOK_ASK;
        }
        l->gc_epochs[i] = gc;
    }
    *shown = r.rest;
    return !r.failed;
}

/* False: it is none. */
static bool take_shown(struct core *c, struct look *l, uint32_t call, struct bytes shown)
{
    const size_t times_len = l->wants_times ? l->keys_n * LOOK_TIME_LEN : 0;
    bool values = call == 0 && l->wants_values;

    if (look_witness_decode(&shown, &l->witnesses[l->answered_n]) != OK ||
        (l->spans_groups && !take_gc_epochs(c, l, &shown)) || shown.n < times_len ||
        look_items_decode((struct bytes){shown.p, shown.n - times_len}, values, l->keys_n,
                          c->looks.items) != OK) {
        c->counters.answers_malformed++;
        return false;
    }
    core_look_take_witness(c, l);
    if (shown.n <= LOOK_BODY_MAX) { /* or its time is that of the transfer */
        note_time(c, l, l->calls[call].place);
    }
    if (values) {
        core_look_lend_values(c, l, shown);
    }
    for (uint32_t i = 0; i < l->keys_n; i++) {
        if (l->ops[i] != NULL) {
            merge(c, l, l->ops[i], &c->looks.items[i], l->calls[call].place);
        }
    }
    if (l->wants_times) {
        merge_times(c, l, (struct bytes){shown.p + shown.n - times_len, times_len});
    }
    return true;
}

bool core_look_take_answer(struct core *c, struct look *l, uint32_t call, struct bytes body)
{
    struct session *s = core_session(c, l->calls[call].place, l->shard);
    struct client_response m;

    if (client_response_decode(body, &m) != OK) {
        c->counters.answers_malformed++;
        return false;
    }
    if (m.status != OK) {
        s->leaving = s->leaving || m.status == ERR_CLOSED;
        c->counters.busy += m.status == ERR_BUSY;
        return false;
    }
    if (l->check == NULL) {
        return take_shown(c, l, call, m.value);
    }
    if (m.value.n <= LOOK_BODY_MAX) {
        note_time(c, l, l->calls[call].place);
    }
    return core_check_take_answer(c, l, call, m.value);
}
