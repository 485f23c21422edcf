// SPDX-License-Identifier: Apache-2.0
/*
 * One flush runs at a time, and the next one covers all that was recorded meanwhile. The transport
 * holds each message under a ticket. A ticket stays open until the end of a poll at which all
 * required records are flushed or being flushed, so a message may be created before its record.
 */
#include "trusted/replica/replica_flush.h"

#include "common/check.h"
#include "trusted/replica/replica_disk_internal.h"

enum { TICKET_STEP = 2 }; /* Tickets are odd, so none is 0 when they wrap. */
/* DUR-25. After ABD_RETRY_NS the home would make its partner flush instead. Each answer that waits
 * keeps a stage open there, and a slot of the session. */
enum { POSTPONED_NS_MAX = 4000000, POSTPONED_ANSWERS_MAX = 32 };

/* ---- the filters ---- */

/* Every put pays for this hash. It needs no secret, for keys that collide only cause a flush. */
static uint16_t key_hash(struct bytes key)
{
    uint64_t hash = key.n;

    for (size_t at = 0; at < key.n; at += sizeof(hash)) {
        uint64_t word = 0;

        if (key.n - at >= sizeof(word)) {
            memcpy(&word, key.p + at, sizeof(word));
        } else {
            for (size_t i = at; i < key.n; i++) {
                word = word << 8 | key.p[i];
            }
        }
        hash = (hash ^ hash >> 32 ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    }
    return (uint16_t)(hash >> (64 - FLUSH_FILTER_LOG));
}

static uint16_t name_hash(const struct write_name *name)
{
    const uint64_t words[] = {name->lane, name->number};

    return key_hash((struct bytes){(const uint8_t *)words, sizeof(words)});
}

static bool filter_has(const uint8_t *filter, uint16_t hash)
{
    return (filter[hash / 8] >> hash % 8 & 1) != 0;
}

static void filter_add(uint8_t *filter, uint16_t hash)
{
    filter[hash / 8] |= (uint8_t)(1U << hash % 8);
}

static void add_required(struct flush_batch *b, uint16_t hash)
{
    filter_add(b->required, hash);
    flush_batch_require(b);
}

void replica_flush_add_key(struct replica_flush *f, struct bytes key, bool is_required)
{
    if (is_required) {
        add_required(f->next, key_hash(key));
    } else {
        filter_add(f->next->optional, key_hash(key));
        f->next->has_optional = true;
    }
}

void replica_flush_add_commit(struct replica_flush *f, struct bytes name, struct bytes results)
{
    const struct write_name decoded = commit_name_get(&(struct reader){.rest = name});
    struct reader items = {.rest = results};

    flush_batch_require(f->next);
    if (is_named(&decoded)) {
        add_required(f->next, name_hash(&decoded));
    }
    for (struct commit_item item; commit_item_next(&items, &item);) {
        add_required(f->next, key_hash(item.key));
    }
}

void replica_flush_add_results(struct replica_flush *f, struct bytes name, struct bytes results)
{
    const struct write_name decoded = commit_name_get(&(struct reader){.rest = name});
    const uint16_t hash = name_hash(&decoded);
    struct flush_batch *b = filter_has(f->next->required, hash) ? f->next : f->running;
    struct reader items = {.rest = results};

    if (!is_named(&decoded) || !filter_has(b->required, hash)) {
        return;
    }
    for (struct commit_item item; commit_item_next(&items, &item);) {
        add_required(b, key_hash(item.key));
    }
}

static void require(struct flush_batch *b, struct bytes key)
{
    if (b->has_optional && key.n == 0) {
        flush_batch_require(b);
    } else if (b->has_optional && filter_has(b->optional, key_hash(key))) {
        add_required(b, key_hash(key));
    }
}

void replica_flush_require(void *group, struct bytes key)
{
    const struct replica_flush *f = &((struct replica_group *)group)->replica->disk->flush;

    require(f->running, key);
    require(f->next, key);
}

void replica_flush_barrier(struct replica *r)
{
    flush_batch_require(r->disk->flush.next);
    r->disk->flush.next->concerns_all_keys = true;
}

/* ---- messages that wait for less (DUR-23) ---- */

struct dependency {
    bool on_running, on_next;
};

static void depend_on(const struct replica_flush *f, uint16_t hash, struct dependency *d)
{
    d->on_running |= filter_has(f->running->required, hash);
    d->on_next |= filter_has(f->next->required, hash);
}

static void depend_on_collection(struct replica *r, struct dependency *d)
{
    replica_disk_put_gc_changes(r);
    d->on_running |= r->disk->flush.running->has_collection;
    d->on_next |= r->disk->flush.next->has_collection;
}

static void hold_for(struct replica *r, struct dependency d)
{
    const struct replica_flush *f = &r->disk->flush;

    if (d.on_next || f->next->concerns_all_keys) {
        CHECK(f->next->has_required);
        rpc_hold(r->rpc, f->next_ticket);
    } else if (d.on_running || f->running->concerns_all_keys) {
        CHECK(f->running->has_required && f->running_number != 0);
        rpc_hold(r->rpc, f->running_ticket);
    } else {
        rpc_hold(r->rpc, 0);
    }
}

void replica_hold_for_nothing(struct replica *r)
{
    rpc_hold(r->rpc, 0);
}

void replica_hold_for_look(struct replica *r, bool is_plain)
{
    struct dependency d = {0};

    for (uint32_t i = 0; i < r->look_ask.n; i++) {
        depend_on(&r->disk->flush, key_hash(r->look_ask.keys[i]), &d);
    }
    if (!is_plain) {
        depend_on_collection(r, &d);
    }
    hold_for(r, planted(r->plants, REPLICA_PLANT_LOOK_UNFLUSHED) ? (struct dependency){0} : d);
}

void replica_hold_for_range(struct replica_group *g, bool needs_flush)
{
    const struct replica_flush *f = &g->replica->disk->flush;

    if (needs_flush) {
        replica_flush_require(g, (struct bytes){0});
    }
    hold_for(g->replica, (struct dependency){.on_next = f->next->has_required,
                                             .on_running = f->running->has_required});
}

/* Whether the question reads one key, or belongs to a plain write of one (DUR-20). */
static bool concerns_one_key(const struct peer_ask *ask)
{
    return ask->kind == PEER_READ ||
           (!ask->needs_flush && (ask->kind == PEER_QUERY || peer_ask_is_write(ask->kind)));
}

static void hold_for_hash(struct replica *r, uint16_t hash)
{
    struct dependency d = {0};

    if (!planted(r->plants, REPLICA_PLANT_COMMIT_UNFLUSHED)) {
        depend_on(&r->disk->flush, hash, &d);
    }
    hold_for(r, d);
}

static void hold_for_key_and_collection(struct replica *r, uint16_t hash)
{
    struct dependency d = {0};

    if (!planted(r->plants, REPLICA_PLANT_LOOK_UNFLUSHED)) {
        depend_on(&r->disk->flush, hash, &d);
    }
    depend_on_collection(r, &d);
    hold_for(r, d);
}

void replica_hold_for_commit(struct replica *r, const struct write_name *name, struct bytes items)
{
    struct reader body = {.rest = items};
    struct dependency d = {0};

    if (is_named(name) && !planted(r->plants, REPLICA_PLANT_ANSWERS_WITH_HINT)) {
        depend_on(&r->disk->flush, name_hash(name), &d);
    }
    for (struct commit_item item; commit_item_next(&body, &item);) {
        depend_on(&r->disk->flush, key_hash(item.key), &d);
    }
    if (items.n != 0) {
        depend_on_collection(r, &d);
    }
    hold_for(r, d);
}

void replica_hold_for_question(struct replica *r, const struct peer_ask *ask)
{
    if (concerns_one_key(ask)) {
        hold_for_key_and_collection(r, key_hash(ask->key));
    } else if (peer_ask_is_stage(ask->kind)) {
        struct reader body = {.rest = ask->value};
        const struct write_name name = commit_name_get(&body);

        replica_hold_for_commit(r, &name, body.rest);
    } else if ((ask->kind == PEER_SPREAD || ask->kind == PEER_SPREAD_SHARDS) && ask->decides) {
        const struct write_name name = commit_name_get(&(struct reader){.rest = ask->value});

        hold_for_hash(r, name_hash(&name));
    }
}

void replica_hold_for_answer(struct replica *r, const struct peer_ask *ask,
                             const struct peer_answer *answer)
{
    if (concerns_one_key(ask) || (peer_ask_is_stage(ask->kind) && answer->kind == PEER_TAG)) {
        replica_hold_for_question(r, ask);
    }
}

void replica_hold_for_bundle(struct replica *r, struct bytes bundle)
{
    const struct replica_flush *f = &r->disk->flush;
    struct reader items = {.rest = {bundle.p + 1, bundle.n - 1}};
    struct dependency d = {0};
    struct peer_ask ask;
    struct bytes body;

    if (!f->running->has_required && !f->next->has_required) {
        return; /* It will hardly wait, so it is not worth decoding. */
    }
    for (uint8_t group; bundle_next(&items, &group, &body);) {
        if (peer_ask_decode(body, &ask) != OK || !concerns_one_key(&ask)) {
            return;
        }
        depend_on(f, key_hash(ask.key), &d);
    }
    depend_on_collection(r, &d);
    hold_for(r, d);
}

void replica_flush_note_request(const struct client_request *m, struct replica_pending *to)
{
    if (is_named(&m->name) && m->name.claim != 0) {
        return; /* The answer to a repetition may rest on a verdict. */
    }
    if (m->rmw == CLIENT_RMW_COMMIT) {
        to->has_flush_hash = true;
        to->flush_hash = name_hash(is_named(&m->name) ? &m->name : &(struct write_name){0});
    } else if (m->op == CLIENT_GET ||
               (!m->needs_flush && (m->op == CLIENT_PUT || m->op == CLIENT_DELETE))) {
        to->has_flush_hash = true;
        to->flush_hash = key_hash(m->key);
    }
}

void replica_hold_for_response(struct replica *r, const struct replica_pending *p, enum err status)
{
    CHECK(p->has_flush_hash);
    if (p->is_read && (status == OK || status == ERR_NOT_FOUND)) {
        hold_for_key_and_collection(r, p->flush_hash);
    } else if (status == OK) {
        hold_for_hash(r, p->flush_hash);
    }
}

void replica_hold_for_all(struct replica *r)
{
    if (r->disk != NULL) {
        rpc_hold(r->rpc, r->disk->flush.next_ticket);
    }
}

void replica_check_hold(const struct replica *r)
{
    CHECK(rpc_hold_ticket(r->rpc) == r->disk->flush.next_ticket);
}

/* ---- flushes that no client waits for (DUR-25) ---- */

static bool has_new_held_messages(const struct replica *r)
{
    return r->disk->flush.holds_seen != rpc_count_holds(r->rpc);
}

uint64_t replica_flush_slack(const struct replica *r, const struct peer_ask *ask)
{
    const struct flush_batch *b = r->disk->flush.next;
    const uint64_t reserve_ns = 2 * r->disk->flush.took_ns[0];

    if (ask->kind != PEER_SPREAD || !ask->decides || ask->value.n <= COMMIT_NAME_LEN ||
        has_new_held_messages(r) || b->postponed_n == POSTPONED_ANSWERS_MAX ||
        reserve_ns >= POSTPONED_NS_MAX) {
        return 0;
    }
    return b->has_required ? b->postponed_until_ns : r->now_ns + POSTPONED_NS_MAX - reserve_ns;
}

void replica_flush_postpone(struct replica *r, uint64_t until_ns)
{
    struct replica_flush *f = &r->disk->flush;

    CHECK(until_ns <= r->now_ns + POSTPONED_NS_MAX);
    if (f->next->has_required) {
        f->next->postponed_until_ns = until_ns;
        f->next->postponed_n++;
        f->holds_seen = rpc_count_holds(r->rpc);
    }
}

uint64_t replica_flush_deadline(const struct replica *r)
{
    const struct replica_flush *f = &r->disk->flush;

    return f->running_number == 0 && f->next->postponed_until_ns != 0
               ? greater(f->next->postponed_until_ns, r->now_ns)
               : UINT64_MAX;
}

static bool is_flush_due(struct replica *r)
{
    struct replica_flush *f = &r->disk->flush;

    if (has_new_held_messages(r)) {
        f->next->postponed_until_ns = 0;
        f->holds_seen = rpc_count_holds(r->rpc);
    }
    return f->running_number == 0 &&
           (f->next->is_wanted ||
            (f->next->has_required && r->now_ns >= f->next->postponed_until_ns));
}

/* ---- flushes ---- */

static void begin_flush(struct replica *r)
{
    struct replica_flush *f = &r->disk->flush;
    struct flush_batch *empty = f->running;

    CHECK(f->running_number == 0 && !empty->has_required && !empty->has_optional);
    replica_disk_flush(r);
    f->running_number = r->disk->journal.begun.flushes;
    f->began_ns = r->now_ns;
    f->running = f->next;
    f->running->mark = r->disk->journal.next.mark;
    f->next = empty;
}

static void end_flush_if_complete(struct replica *r)
{
    struct replica_flush *f = &r->disk->flush;

    if (f->running_number == 0 ||
        journal_completed(&r->disk->journal).flushes < f->running_number) {
        return;
    }
    f->running_number = 0;
    f->took_ns[1] = f->took_ns[0];
    f->took_ns[0] = r->now_ns - f->began_ns;
    f->flushed_mark = f->running->mark;
    memset(f->running, 0, sizeof(*f->running));
    rpc_release(r->rpc, r->now_ns,
                planted(r->plants, REPLICA_PLANT_FLUSH_RELEASES_ALL) ? f->next_ticket
                                                                     : f->running_ticket);
}

void replica_disk_poll(struct replica *r, uint64_t now_ns)
{
    struct replica_flush *f = &r->disk->flush;

    CHECK(now_ns >= r->now_ns);
    replica_check_hold(r);
    r->now_ns = now_ns;
    replica_bundles_send(r);
    replica_disk_put_gc_changes(r);
    end_flush_if_complete(r);
    replica_jobs_follow_disk(r);
    if (is_flush_due(r)) {
        begin_flush(r);
        end_flush_if_complete(r);
        replica_jobs_follow_disk(r);
    }
    if (!f->next->has_required) {
        f->running_ticket = f->next_ticket;
        f->next_ticket += TICKET_STEP;
        if (!f->running->has_required) {
            rpc_release(r->rpc, now_ns, f->running_ticket);
        }
    }
    replica_hold_for_all(r);
    /* Otherwise nothing would cause the poll that releases them. */
    CHECK(!rpc_has_held(r->rpc) || f->running_number != 0 || f->next->postponed_until_ns > now_ns);
}

struct abd_disk_speed replica_flush_speed(const void *group)
{
    const struct replica *r = ((const struct replica_group *)group)->replica;
    const struct replica_flush *f = &r->disk->flush;
    const uint64_t running_ns = f->running_number == 0 ? 0 : r->now_ns - f->began_ns;

    return (struct abd_disk_speed){.usual_ns = lesser(f->took_ns[0], f->took_ns[1]),
                                   .latest_ns = greater(f->took_ns[0], running_ns)};
}

uint64_t replica_disk_flushed_mark(const struct replica *r)
{
    return r->disk->flush.flushed_mark;
}

void replica_flush_init(struct replica *r)
{
    struct replica_flush *f = &r->disk->flush;

    f->next = &f->batches[0];
    f->running = &f->batches[1];
    f->running_ticket = 1;
    f->next_ticket = 1 + TICKET_STEP;
    f->flushed_mark = r->disk->journal.next.mark;
    replica_hold_for_all(r);
}
