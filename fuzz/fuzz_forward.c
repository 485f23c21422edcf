// SPDX-License-Identifier: Apache-2.0
/*
 * A gateway as sender and as executor, whose peer sends any records: nothing hangs or leaks, every
 * command of its own client ends, and nothing outside the user's rules reaches the store.
 *
 * The first byte limits the memory. Then come steps of a kind u8, a length u8 and so many bytes.
 */
#include "common/check.h"
#include "fuzz/fakes/gateway_rig.h"
#include "gateway/engine/contention.h"
#include "gateway/forward/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CALLS_MAX = 64, INCOMING_ID = 7, OTHER_ID = 9, NODE = 1, STEP_MAX = 512 };

static struct world {
    struct rig *rig;
    size_t calls_n;
    struct pending {
        struct relay_call *call;
        struct tunnel_request request;
    } calls[CALLS_MAX];
    enum err status;     /* of the relay's answers */
    uint64_t ids[2];     /* of the tunnel to it, and of the last one that it has opened */
    uint64_t offsets[2]; /* of the streams to it */
} w;

/* ---- the relay ---- */

static void view(struct user *u, struct relay_view *ret)
{
    (void)u;
    *ret = (struct relay_view){.able = 1, .near = 1, .nodes = {NODE}};
}

static enum err call(struct user *u, uint32_t place, struct bytes request, struct relay_call *owner)
{
    (void)u;
    CHECK(place == 0);
    if (w.calls_n == CALLS_MAX) {
        return ERR_BUSY;
    }
    CHECK(tunnel_request_decode(request, &w.calls[w.calls_n].request) == OK);
    w.calls[w.calls_n++].call = owner;
    return OK;
}

static void cancel(struct user *u, struct relay_call *owner)
{
    size_t i = 0;

    (void)u;
    while (w.calls[i].call != owner) {
        CHECK(++i < w.calls_n);
    }
    w.calls[i] = w.calls[--w.calls_n];
}

static struct relay_driver driver = {.view = view, .call = call, .cancel = cancel};

static void push(const struct tunnel_request *m)
{
    uint8_t room[TUNNEL_HEAD_MAX + 2 * STEP_MAX];
    struct writer to = {.to = {room, sizeof(room)}};

    tunnel_request_encode(&to, m);
    forwarding_receive(&w.rig->user, 0, (struct bytes){room, to.len});
}

/* The first byte of `record` is its kind. Without one it is a heartbeat. */
static void send_record(size_t which, struct bytes record)
{
    uint8_t room[STEP_MAX];
    struct writer to = {.to = {room, sizeof(room)}};

    put_u64(&to, w.offsets[which]);
    put_u64(&to, 0);
    if (record.n > 0) {
        put_u8(&to, record.p[0]);
        put_u32(&to, (uint32_t)record.n - 1);
        put_bytes(&to, (struct bytes){record.p + 1, record.n - 1});
    }
    w.offsets[which] += to.len - 2 * sizeof(uint64_t);
    push(&(struct tunnel_request){
        .op = TUNNEL_SEND, .tunnel = w.ids[which], .message = {room, to.len}});
}

static void answer_calls(void)
{
    while (w.calls_n > 0) {
        const struct pending p = w.calls[--w.calls_n];
        uint8_t room[TUNNEL_ANSWER_MAX];
        struct writer answer = {.to = {room, sizeof(room)}};

        if (p.request.op == TUNNEL_FIND) {
            pool_member_put(&answer, (struct pool_member){OTHER_ID, 1, NODE});
            put_u8(&answer, 0);
        } else if (p.request.op == TUNNEL_CLOSE) {
            put_u64(&answer, 2);
        } else if (p.request.op == TUNNEL_OPEN) {
            w.ids[1] = p.request.tunnel;
            w.offsets[1] = 0;
            send_record(1, (struct bytes){0});
        }
        relay_call_end(p.call, w.status, (struct bytes){room, answer.len});
    }
    rig_advance(w.rig);
}

/* ---- the input ---- */

/* The key `a` is shared, and a tunnel is open in each direction. */
static void begin(void)
{
    struct rig *r = rig_new();

    w = (struct world){.rig = r, .ids = {INCOMING_ID}};
    rig_add_ledgers(&driver);
    r->engine.relay_driver = &driver;
    r->user.may_forward = true;
    CHECK(access_add(&r->user.copied.access, "read,write,scan:a") == OK &&
          access_add(&r->user.copied.access, "read:b") == OK);
    session_vouch(&r->sessions[0], &r->user, &r->user.copied.access);
    rig_pass_time(r, 1000);
    contention_note_key(&r->engine, &r->user, word_of("a"));
    for (int i = 0; i < 3; i++) {
        answer_calls();
    }
    CHECK(LIST_FIRST(&r->user.forwarding->current)->state == OUTGOING_OPEN);
    push(&(struct tunnel_request){.op = TUNNEL_OPEN,
                                  .tunnel = INCOMING_ID,
                                  .label = r->user.forwarding->pool.label,
                                  .member = r->user.forwarding->pool.self});
}

static void pass_time(unsigned steps)
{
    for (unsigned i = 0; i < steps; i++) {
        rig_pass_time(w.rig, 10);
    }
}

/* Stores these entries in the first slot, as an executor would. */
static void write_slot(const struct lease_ledger *l, struct bytes entries)
{
    struct buffer value = {.memory = &w.rig->store_memory};
    uint8_t room[LEDGER_KEY_MAX];
    struct bytes key;

    if (l == NULL || ledger_slots_n(&l->ledger) == 0) {
        return;
    }
    key = ledger_slot_key(&l->ledger, ledger_slot(&l->ledger, 0)->serial, room);
    ledger_seal_slot(l->forwarding, &l->ledger, (struct slot_use){0, 1}, entries, &value);
    rig_put_value(w.rig, key, buffer_bytes(&value));
    buffer_clear(&value);
}

static void take_step(uint8_t kind, struct bytes body)
{
    struct rig *r = w.rig;

    if (kind == 'c' && session_room(&r->sessions[0]) > 0) {
        session_receive(&r->sessions[0], body);
    } else if (kind == 'e' || kind == 's') { /* a record to it as executor, or as sender */
        send_record(kind == 's', body);
    } else if (kind == 'm' || kind == 'n') {
        push(&(struct tunnel_request){
            .op = TUNNEL_SEND, .tunnel = w.ids[kind == 'n'], .message = body});
    } else if (kind == 'r') {
        w.status = body.n == 0 ? OK : body.n == 1 ? ERR_BUSY : ERR_NOT_FOUND;
        answer_calls();
    } else if (kind == 't') {
        pass_time(body.n % 8);
    } else if (kind == '.' && rig_asks(r) > 0) {
        rig_answer(r, body.n == 0 ? AVO_OK : (enum avo_status)(AVO_USAGE + body.n % 10));
    } else if (kind == '=') {
        rig_answer_all(r);
    } else if (kind == 'v' && LIST_FIRST(&r->user.forwarding->current) != NULL) {
        write_slot(LIST_FIRST(&LIST_FIRST(&r->user.forwarding->current)->ledgers), body);
    } else if (kind == 'x') {
        session_end_input(&r->sessions[0]);
    }
    rig_advance(r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader input = {.rest = {data, size}};
    const uint8_t limit = get_u8(&input);

    begin();
    if (limit >= 128) {
        w.rig->engine.allocator.limit = w.rig->engine.allocator.used + (size_t)(limit - 127) * 48;
    }
    while (input.rest.n > 0 && !input.failed) {
        const uint8_t kind = get_u8(&input);

        take_step(kind, get_bytes(&input, get_u8(&input)));
    }
    w.status = ERR_NOT_FOUND;
    w.rig->user.may_forward = false;
    session_stop(&w.rig->sessions[0]);
    for (int i = 0; w.rig->sessions[0].calls_n > 0 || w.rig->user.references > 2; i++) {
        CHECK(i < 100);
        session_wake(&w.rig->sessions[0]);
        answer_calls();
        pass_time(5);
        rig_answer_all(w.rig);
    }
    rig_free(w.rig);
    return 0;
}
