// SPDX-License-Identifier: Apache-2.0
/* Gives writes their names, and repeats those whose outcome is unknown.
 * docs/internals/protocol/once.md */
#include "client/core/core_internal.h"
#include "client/core/core_progress.h"
#include "common/check.h"
#include "trusted/wire/batch_wire.h"

static const uint64_t MS = UINT64_C(1000000);
static const uint64_t READING_LASTS_NS = UINT64_C(600000000000);

enum { LIST_HEAD = 2 }; /* The items of a list follow their number. */

/* The least majority of a group that is at least `n` voters, or 0. */
static uint32_t least_majority(const struct core *c, uint32_t n)
{
    return c->majorities >> n == 0 ? 0 : n + (uint32_t)__builtin_ctz(c->majorities >> n);
}

bool core_stages_commits(const struct core *c)
{
    return least_majority(c, 2) != 0 && !c->config.avoids_stages;
}

/* Direct proposals need a majority of two (RMW-20), and Paxos takes several round trips. */
bool core_stages_single_keys(const struct core *c)
{
    return (c->is_durable || least_majority(c, 1) > 2) && core_stages_commits(c);
}

bool core_stages_puts(const struct core *c)
{
    return c->is_synchronous && core_stages_single_keys(c);
}

bool core_has_plain_commits(const struct core *c)
{
    return c->is_durable && !c->is_synchronous && core_stages_single_keys(c);
}

bool core_steps_end(const struct core *c)
{
    return !planted(c->plants, CORE_PLANT_TXN_ENDLESS);
}

static struct part_names *names_of(struct core *c, const struct op *o)
{
    return &c->names[core_part_at(c, o->shard, o->group)];
}

void core_forget_clocks(struct core *c)
{
    for (uint32_t part = 0; part < PARTS_MAX; part++) {
        c->names[part].good_until_ns = 0;
    }
}

/* ---- lanes (ONCE-1) ---- */

/* The lane that was used last comes first, so that replicas keep few notes. */
static bool take_lane(struct core *c, struct op *o)
{
    struct lanes *l = core_lanes_of(c, o);

    o->lane = l->free;
    if (o->lane == NULL) {
        return core_lane_new(c, o);
    }
    l->free = o->lane->next;
    return true;
}

static void give_lane(struct core *c, struct op *o)
{
    struct lanes *l = core_lanes_of(c, o);

    if (o->lane == NULL || o->is_unknown) {
        core_lane_drop(c, o);
    } else if ((l->probe_at_ns | l->waiting.n) != 0) {
        core_lane_pass_on(c, o);
    } else {
        o->lane->next = l->free;
        l->free = o->lane;
        o->lane = NULL;
    }
}

static struct write_name next_name(struct core *c, struct lane *lane,
                                   const struct part_names *names, uint64_t deadline_at_ns)
{
    if (lane->id == 0 || lane->number == UINT16_MAX) {
        *lane = (struct lane){.id = prng_u64(&c->prng) | 1};
    }
    return (struct write_name){.lane = lane->id,
                               .number = ++lane->number,
                               .end_ms = names->clock_ms + deadline_at_ns / MS -
                                         names->read_at_ns / MS + WRITE_GRACE_MS};
}

/* ---- the items of a multi-put (ONCE-14) ---- */

/* While it repeats or is split, its value is the list of statuses that it will end with. */
static uint8_t *statuses(const struct op *o)
{
    return (uint8_t *)o->value_block + LIST_HEAD;
}

static struct batch_item item_of(const struct op *o)
{
    struct batch_list list = {.fields = BATCH_MPUT,
                              .rest.rest = {o->block + o->item_at, o->value_len - o->item_at}};
    struct batch_item item;

    CHECK(batch_list_next(&list, &item));
    return item;
}

/* `answer` is empty if there was none. Returns false without memory. */
static bool keep_statuses(struct core *c, struct op *o, struct bytes answer)
{
    struct batch_list list;

    if (batch_list_decode((struct bytes){o->block, o->value_len}, BATCH_MPUT, BATCH_TOMBSTONE + 1,
                          &list) != OK) {
        return false;
    }
    o->value_block_n = (size_t)LIST_HEAD + list.n;
    o->value_block = heap_alloc(c->config.heap, o->value_block_n);
    if (o->value_block == NULL) {
        return false;
    }
    memcpy(o->value_block, o->block, LIST_HEAD);
    memset(statuses(o), ERR_INDETERMINATE, list.n);
    if (answer.n > LIST_HEAD && answer.n == o->value_block_n) {
        memcpy(statuses(o), answer.p + LIST_HEAD, list.n);
    }
    o->value = (struct bytes){o->value_block, o->value_block_n};
    o->item_at = LIST_HEAD;
    return true;
}

/* Moves on to the next item whose outcome is unknown. Returns false if there is none. */
static bool find_unknown(struct op *o)
{
    while (o->item_at < o->value_len && statuses(o)[o->item] != ERR_INDETERMINATE) {
        const struct batch_item item = item_of(o);

        o->item_at += (uint32_t)batch_item_len(BATCH_MPUT, &item);
        o->item++;
    }
    return o->item_at < o->value_len;
}

static bool has_unknown(struct bytes answer)
{
    for (size_t i = LIST_HEAD; i < answer.n; i++) {
        if (answer.p[i] == ERR_INDETERMINATE) {
            return true;
        }
    }
    return false;
}

/* Its lanes would take too much memory at the replicas, so its keys go through a single one. */
static NOINLINE bool split(struct core *c, struct op *o)
{
    if (o->op != CLIENT_MPUT || o->is_split || core_lanes_of(c, o)->n != 0 ||
        !keep_statuses(c, o, (struct bytes){0})) {
        return false;
    }
    o->is_split = true;
    return take_lane(c, o);
}

static NOINLINE void ask_for_item(const struct op *o, struct client_request *m)
{
    const struct batch_item item = item_of(o);

    m->op = item.state == BATCH_TOMBSTONE ? CLIENT_DELETE : CLIENT_PUT;
    m->key = item.key;
    m->value = m->op == CLIENT_PUT ? item.value : (struct bytes){0};
    m->group = 0;
}

/* ---- requests ---- */

void core_name_begin(const struct core *c, struct op *o, const struct write_name *kept)
{
    if (kept != NULL) {
        o->name = *kept;
        o->naming = OP_REPEATS;
    } else if (o->rmw == CLIENT_RMW_TXN) { /* TXN-20 */
        if (core_steps_end(c) && txn_step_has_end(o->block[o->key_len + o->value_len - 1])) {
            o->naming = OP_ASKS_CLOCK;
            o->is_read = false; /* A lane has one call at a time. */
        }
    } else if (o->op == CLIENT_CLOCK || !op_is_read(o)) {
        o->naming = OP_ASKS_CLOCK;
    }
}

static NOINLINE void repetition(const struct op *o, struct client_request *m)
{
    m->name = o->is_split ? o->name : name_of_item(o->name, o->item);
    m->name.claim = 1;
    if (o->rmw == CLIENT_RMW_COMMIT) {
        m->value.n = 0; /* STG-7: it only asks for the verdict. */
    }
    if (o->op == CLIENT_MPUT) {
        ask_for_item(o, m);
    }
    if (o->is_withdrawn) {
        core_make_inquiry(m);
    }
}

bool core_link_choose_home(const struct op *o, uint32_t place)
{
    struct core_link *link = o->inner->link;

    if (link != NULL && !link->is_link && o->naming != OP_REPEATS) {
        link->home = (uint8_t)place;
    }
    return link == NULL || o->naming == OP_REPEATS || link->home == place;
}

bool core_name_request(struct core *c, struct op *o, struct client_request *m)
{
    const struct part_names *names = names_of(c, o);

    if (o->naming == OP_REPEATS) {
        repetition(o, m);
        return true;
    }
    if (o->op == CLIENT_CLOCK || c->now_ns >= names->good_until_ns) {
        o->naming = OP_ASKS_CLOCK;
        *m = (struct client_request){.op = CLIENT_CLOCK, .timeout_ms = 1, .group = o->group};
        return true;
    }
    o->naming = OP_FIRST;
    if (o->lane == NULL && !take_lane(c, o) && !split(c, o)) {
        return false;
    }
    if (o->is_split) {
        ask_for_item(o, m);
    }
    /* Every first attempt has a name of its own: the one before is known to have done nothing. */
    o->name = next_name(c, o->lane, names, o->deadline_at_ns);
    if (o->inner != NULL && o->inner->link != NULL) {
        struct core_link *link = o->inner->link;

        o->name.end_ms = link->is_link ? link->name.end_ms : o->name.end_ms;
        link->name = o->name;
    }
    m->name = o->name;
    return true;
}

/* ---- outcomes ---- */

static NOINLINE void ask_same_again(struct core *c, struct op *o)
{
    o->start = o->calls[0].place;
    o->tried &= ~(UINT32_C(1) << o->start);
    o->state = OP_WAITING;
    core_dispatch(c, o);
}

static void repeat(struct core *c, struct op *o, enum err cause, struct bytes answer)
{
    bool was_first = o->naming == OP_FIRST;

    if (was_first && o->rmw == CLIENT_RMW_TXN && o->inner != NULL && o->inner->is_repeatable) {
        core_lane_drop(c, o); /* TXN-20: DECIDE is sent again as a write of its own. */
        core_try_again(c, o, cause, core_has_other(c, o));
        return;
    }
    o->is_unknown = true;
    if (o->naming == OP_UNNAMED || o->rmw == CLIENT_RMW_TXN ||
        (o->inner != NULL && o->inner->link != NULL && o->inner->link->is_void) ||
        (was_first && o->op == CLIENT_MPUT && !o->is_split &&
         !(keep_statuses(c, o, answer) && find_unknown(o)))) {
        core_finish(c, o, ERR_INDETERMINATE, cause);
        return;
    }
    c->counters.repeated += was_first;
    o->naming = OP_REPEATS;
    if (was_first && cause == ERR_INDETERMINATE && (c->is_durable || o->rmw == CLIENT_RMW_COMMIT)) {
        /* CLI-45: this coordinator works, and the next one may be its stalled or lost partner. */
        o->start = o->calls[0].place;
        o->tried = 0;
    }
    core_try_again(c, o, cause, was_first);
}

void core_unknown(struct core *c, struct op *o, enum err cause)
{
    repeat(c, o, cause, (struct bytes){0});
}

/* These do not depend on which replica is asked, or are said of a repetition only as verdicts. */
static bool is_final(const struct client_response *m)
{
    return m->is_verdict || m->status == OK || m->status == ERR_TOO_BIG;
}

/* The item of a multi-put that was sent alone has its outcome. */
static NOINLINE void end_item(struct core *c, struct op *o, enum err status)
{
    statuses(o)[o->item] = (uint8_t)status;
    if (o->is_split) {
        give_lane(c, o);
        o->is_unknown = false;
        o->no_room = 0;
        o->naming = OP_FIRST;
    }
    if (!find_unknown(o)) {
        core_finish(c, o, OK, OK);
    } else if (o->is_split && o->is_withdrawn) {
        core_finish(c, o, ERR_UNAVAILABLE, OK); /* The other items have not been sent. */
    } else {
        ask_same_again(c, o);
    }
}

static NOINLINE bool takes_repeated(struct core *c, struct op *o, const struct client_response *m)
{
    bool is_denied = m->status == ERR_POLICY || m->status == ERR_USAGE;
    bool has_ended = m->status == ERR_TIMEOUT && (o->lane == NULL || core_is_paced(c, o)) &&
                     !core_has_other(c, o);
    /* CLI-51: the refusal may be of the inquiry's condition, and says nothing about the key. */
    const bool is_prevented = o->is_withdrawn && m->status != OK;

    if (is_final(m) && o->op == CLIENT_MPUT) {
        end_item(c, o, is_prevented ? ERR_UNAVAILABLE : m->status);
    } else if (is_final(m) && is_prevented) {
        o->naming = OP_FIRST;
        core_finish(c, o, o->has_starved ? ERR_CONFLICT : ERR_UNAVAILABLE, ERR_TIMEOUT);
    } else if (is_final(m) || (is_denied && !o->is_unknown)) {
        o->naming = OP_FIRST; /* The outcome is known. */
        return false;
    } else if (is_denied || has_ended) {
        core_finish(c, o, ERR_INDETERMINATE, has_ended ? ERR_REPLAY : m->status);
    } else {
        core_unknown(c, o, m->status);
    }
    return true;
}

/* ONCE-2 */
static void note_reading(struct core *c, const struct op *o, const struct client_response *m)
{
    struct part_names *names = names_of(c, o);

    c->is_durable = m->tag.writer == 1;
    c->is_synchronous = (m->tag.rmwc & 1) != 0;
    names->clock_ms = m->tag.ts;
    names->read_at_ns = c->now_ns;
    names->good_until_ns = c->now_ns + READING_LASTS_NS;
}

static NOINLINE void take_reading(struct core *c, struct op *o, const struct client_response *m)
{
    note_reading(c, o, m);
    if (m->status != OK) {
        core_progress_retry(c, o);
    }
    if (m->status == OK || o->cause != ERR_TIMEOUT) {
        o->cause = m->status == OK ? o->cause : ERR_TIMEOUT;
        ask_same_again(c, o);
    } else { /* Its readings do not last, so another one is asked. */
        core_try_again(c, o, ERR_UNAVAILABLE, false);
    }
}

/* ONCE-18 */
static NOINLINE void take_full(struct core *c, struct op *o)
{
    const uint32_t place = UINT32_C(1) << o->calls[0].place;

    if (!o->is_split && planted(c->plants, CORE_PLANT_DROPS_NAME)) {
        give_lane(c, o);
        o->naming = OP_UNNAMED;
        ask_same_again(c, o);
    } else if (o->naming == OP_ASKS_CLOCK) {
        core_try_again(c, o, ERR_BUSY, false); /* It keeps no clock. */
    } else if ((o->no_room & place) == 0 && core_has_other(c, o)) {
        o->no_room |= place;
        core_try_again(c, o, ERR_FULL, true);
    } else { /* Every coordinator has refused the lane, or has failed in another way. */
        core_lane_refused(c, o);
        o->tried = o->no_room = 0;
        core_try_again(c, o, ERR_FULL, true);
    }
}

static bool is_outcome_of_put(enum err status)
{
    return status == OK || status == ERR_TOO_BIG || status == ERR_ENCLAVE_MEMORY ||
           status == ERR_HOST_MEMORY || status == ERR_INTEGRITY;
}

bool core_name_takes(struct core *c, struct op *o, const struct client_response *m)
{
    if (o->op == CLIENT_CLOCK && m->status == OK) {
        note_reading(c, o, m);
    }
    if (m->status == ERR_INTENT && o->naming == OP_FIRST && !o->is_unknown) {
        give_lane(c, o); /* The intent may be of a transaction that waits for this lane. */
    }
    if (o->op == CLIENT_CLOCK || m->status == ERR_INTENT) {
        return false;
    }
    if (o->naming == OP_REPEATS) {
        return takes_repeated(c, o, m);
    }
    if (m->status == (o->naming == OP_ASKS_CLOCK ? OK : ERR_TIMEOUT)) {
        take_reading(c, o, m);
    } else if (m->status == ERR_CONFLICT && o->patch.p != NULL) { /* PCH-3: nothing was done. */
        ask_same_again(c, o);
    } else if (m->status == ERR_FULL) {
        take_full(c, o);
    } else if (o->is_split && is_outcome_of_put(m->status)) {
        end_item(c, o, m->status);
    } else if (o->op == CLIENT_MPUT && has_unknown(m->value)) {
        repeat(c, o, ERR_INDETERMINATE, m->value);
    } else {
        return false;
    }
    return true;
}

/* Only the item that is under way can have an unknown outcome. The rest were not sent. */
static NOINLINE void end_split(struct op *o, enum err status)
{
    const size_t n = o->value_block_n - LIST_HEAD;

    o->is_unknown = o->is_unknown || status == ERR_INDETERMINATE;
    for (size_t i = (size_t)o->item + o->is_unknown; i < n; i++) {
        statuses(o)[i] = (uint8_t)(status == ERR_INDETERMINATE ? ERR_UNAVAILABLE : status);
    }
}

enum err core_name_end(struct core *c, struct op *o, enum err status)
{
    if (o->is_split) {
        end_split(o, status);
        status = OK;
    } else if (o->naming == OP_REPEATS) {
        status = o->op == CLIENT_MPUT ? OK : ERR_INDETERMINATE;
    }
    o->is_unknown = o->is_unknown || status == ERR_INDETERMINATE;
    give_lane(c, o);
    return status;
}
