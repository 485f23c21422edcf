// SPDX-License-Identifier: Apache-2.0
/* Answers to clients, and room for them. ABD-10: what was done is never called refused, so room for
 * what a write answers is there before anything is done. */
#include "common/check.h"
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/batch_wire.h"

enum {
    OLD_VALUE_ROOM = 110, /* an old value may have grown since it was looked at */
    LONG_VALUE = 16 << 10,
    BLOCKING_MS = 100,
    WATCH_MS = 300,
};

_Static_assert((int)CLIENT_RESPONSE_HEAD_LEN + (int)CLIENT_NUMBER_MAX <= (int)RPC_SMALL_REPLY,
               "there is always room for a number");

/* STORE-30: long values may not fit the part that is set aside, but their memory comes back. */
static NOINLINE enum err shortage(const struct replica *r)
{
    return r->pending_n != 0 || rpc_has_bulk(r->rpc) ? ERR_BUSY : heap_shortage(r->heap);
}

/* Room for an answer. */
static inline enum err begin(struct replica *r, struct rpc_request to, size_t n, struct mbytes *ret)
{
    enum err err = rpc_reply_begin(r->rpc, to, n, ret);

    return __builtin_expect(err == ERR_ENCLAVE_MEMORY, 0) ? shortage(r) : err;
}

static enum err reserve(struct replica *r, const struct rpc_event *e, size_t n)
{
    struct mbytes room;
    enum err err = begin(r, e->request, CLIENT_RESPONSE_HEAD_LEN + n, &room);

    if (err == OK) {
        rpc_reply_reserve(r->rpc, e->request);
    }
    return err;
}

enum err replica_room_take(struct replica_group *g, const struct rpc_event *e,
                           struct client_request *m)
{
    struct replica *r = g->replica;
    struct store_entry held = {0};
    struct reader body = {.rest = m->value};

    if (planted(r->plants, REPLICA_PLANT_ANSWERS_LATE)) {
        return OK;
    }
    if (m->op == CLIENT_MPUT) {
        uint16_t n = get_u16(&body);

        return reserve(r, e, 2U + (n < BATCH_KEYS_MAX ? n : BATCH_KEYS_MAX));
    }
    if (m->op == CLIENT_RMW && rmw_rule_of(m->rmw, &m->terms).result == RMW_RESULT_OLD_VALUE) {
        if (store_find(g->store, m->key, &held) != OK || held.value_len < OLD_VALUE_ROOM) {
            held.value_len = OLD_VALUE_ROOM;
        }
        m->old_max = held.value_len;
        return reserve(r, e, held.value_len + CLIENT_TTL_LEN);
    }
    if (m->op == CLIENT_RMW && (m->terms.flags & CLIENT_RETURN_TTL) != 0) {
        return reserve(r, e, CLIENT_NUMBER_MAX + CLIENT_TTL_LEN);
    }
    /* A get holds its value while it asks the others, so long ones count against the session's
     * share from the start (CLI-29). Most of the time there is room for any. */
    if (m->op != CLIENT_GET || (m->terms.flags & CLIENT_NO_VALUE) != 0 ||
        rpc_reply_share(r->rpc, e->session) >=
            ((size_t)r->pending_n + 1) * message_max_for(r->value_max) ||
        store_find(g->store, m->key, &held) != OK ||
        held.value_len > r->value_max + VALUE_HEAD_LEN) {
        return OK;
    }
    if (CLIENT_RESPONSE_HEAD_LEN + held.value_len > rpc_reply_share(r->rpc, e->session)) {
        return ERR_BUSY;
    }
    return held.value_len > LONG_VALUE ? reserve(r, e, held.value_len + CLIENT_TTL_LEN) : OK;
}

/* STORE-29: a write is admitted before it is stored, and the other coordinators may have as much
 * under way. Deletes of one key and the steps that end transactions are short, and never wait. */
enum err replica_room_admit(const struct replica_group *g, const struct client_request *m)
{
    struct store_entry held;

    if (m->value.n <= TXN_PLACE_LEN ||
        g->replica->pending_bytes * g->members_n <= store_headroom(g->store)) {
        return OK;
    }
    return m->op == CLIENT_PUT && store_find(g->store, m->key, &held) == OK &&
                   held.value_len >= m->value.n
               ? OK
               : ERR_BUSY;
}

static void count_no_room(struct replica *r, enum err status)
{
    r->requests_no_room += status == ERR_HOST_MEMORY || status == ERR_ENCLAVE_MEMORY;
}

/* A status and nothing else: that always fits. Apart, for it is rare and answers are not. */
static __attribute__((noinline)) void respond_status(struct replica *r, struct rpc_request to,
                                                     enum err status)
{
    const struct client_response m = {.status = status};
    struct mbytes room;

    _Static_assert((int)CLIENT_RESPONSE_HEAD_LEN <= (int)RPC_SMALL_REPLY, "always fits");
    if (begin(r, to, CLIENT_RESPONSE_HEAD_LEN, &room) == OK) {
        count_no_room(r, status);
        client_response_encode_head(&m, room.p);
        rpc_reply_send(r->rpc, to, CLIENT_RESPONSE_HEAD_LEN);
    }
}

static NOINLINE void respond(struct replica *r, struct rpc_request to,
                             const struct client_response *m, bool wrote)
{
    struct mbytes room;
    size_t len = CLIENT_RESPONSE_HEAD_LEN + m->value.n + (m->ttl_ms != 0 ? CLIENT_TTL_LEN : 0);
    enum err err = begin(r, to, len, &room);

    if (err != OK) {
        if (err != ERR_CLOSED) { /* or the client has gone, or gave the request up */
            respond_status(r, to, wrote ? ERR_INDETERMINATE : err);
        }
        return;
    }
    count_no_room(r, m->status);
    client_response_encode_head(m, room.p);
    if (m->value.n != 0) {
        memcpy(room.p + CLIENT_RESPONSE_HEAD_LEN, m->value.p, m->value.n);
    }
    if (m->ttl_ms != 0) {
        put_u64(&(struct writer){.to = room, .len = len - CLIENT_TTL_LEN}, m->ttl_ms);
    }
    rpc_reply_send(r->rpc, to, len);
}

void replica_respond(struct replica *r, struct rpc_request to, const struct client_response *m)
{
    respond(r, to, m, false);
}

void replica_respond_no_space(struct replica_group *g, struct rpc_request to,
                              struct client_response m)
{
    m.tag = replica_space_is_to_blame(g) ? CLIENT_TAG_DISK_FULL : (struct tag){0};
    respond(g->replica, to, &m, false);
}

/* Counts what calls for the caretaker. One intent at a time is watched. */
void replica_note_blocking(struct replica *r, uint64_t ticket)
{
    uint64_t watched_ms = (r->now_ns - r->blocking_since_ns) / 1000000;

    if (ticket == r->blocking_ticket) {
        r->intents_blocking += watched_ms >= BLOCKING_MS;
    } else if (watched_ms >= WATCH_MS) {
        r->blocking_ticket = ticket;
        r->blocking_since_ns = r->now_ns;
    }
}

static NOINLINE void respond_pending(struct replica *r, const struct abd_out *out,
                                     struct rpc_request to, uint8_t group)
{
    const struct client_response *m = &out->reply.response;
    const struct replica_pending *p = &r->pending[out->reply.user];
    bool wrote = m->status == OK && !p->is_read && !planted(r->plants, REPLICA_PLANT_ANSWERS_LATE);

    r->requests_no_room += out->reply.has_item_without_room;
    if (m->status == ERR_ENCLAVE_MEMORY && out->starved) {
        respond_status(r, to, shortage(r));
    } else if (m->status == ERR_HOST_MEMORY && r->groups[group] != NULL) {
        replica_respond_no_space(r->groups[group], to, *m);
    } else if (m->status == ERR_NOT_FOUND && p->is_read && tag_is_zero(m->tag)) {
        const struct tag gc = {.ts = abd_gc_epoch(r->groups[group]->abd)}; /* TXN-8 */

        respond(r, to, &(struct client_response){.status = ERR_NOT_FOUND, .tag = gc}, false);
    } else if (m->status == OK && p->omits_value) { /* CLI-41 */
        respond(r, to,
                &(struct client_response){.kind = m->kind, .tag = m->tag, .ttl_ms = m->ttl_ms},
                false);
    } else {
        respond(r, to, m, wrote);
    }
}

void replica_respond_pending(struct replica *r, const struct abd_out *out)
{
    const struct client_response *m = &out->reply.response;
    const uint8_t group = r->pending[out->reply.user].group;
    const struct rpc_request to = replica_pending_give(r, out->reply.user);
    bool is_bare = m->status == OK && (m->value.n | m->ttl_ms | m->kind) == 0;
    uint8_t *head = is_bare ? rpc_reply_small(r->rpc, to, CLIENT_RESPONSE_HEAD_LEN) : NULL;

    if (head != NULL) {
        client_response_encode_head(m, head);
    } else if (r->pending[out->reply.user].has_flush_hash) {
        replica_hold_for_response(r, &r->pending[out->reply.user], m->status);
        respond_pending(r, out, to, group);
        replica_hold_for_all(r);
    } else {
        respond_pending(r, out, to, group);
    }
}
