// SPDX-License-Identifier: Apache-2.0
/*
 * A node of two shards gets commits, reads and scans that span them, from a client and from a
 * member who both may say anything. Each message is built correctly and then damaged, so that it
 * gets far. Nothing may crash, and all memory must come back.
 *
 * After a first byte FIVE the group has five members, so that the node is the middle of the
 * member's paths, and a second member answers it.
 */
#include "fuzz/fakes/commits.h"
#include "fuzz/fakes/two_shards.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/peer_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { FIVE = 0xfe };

static const struct replica_members FIVE_MEMBERS = {
    .epoch = 1, .level = LEVEL_NEWEST, .members_n = 5, .groups_n = 1, .groups = {{.voters = 31}}};

/* ---- building messages ---- */

static void put_question(struct world *w, enum peer_ask_kind kind, struct writer *to)
{
    static const uint8_t stamps[4 * SHARDS];
    struct peer_ask m = {.kind = kind,
                         .value = {stamps, 1}}; /* The caller appends the real body. */

    if (kind != PEER_RANGE) {
        m.tag = draw_tag(&w->in);
        m.key = (struct bytes){stamps, sizeof(stamps)};
        m.decides = kind == PEER_SPREAD_SHARDS && get_u8(&w->in) % 2 == 0;
    }
    if (kind == PEER_STAGE_SHARDS && w->members == &FIVE_MEMBERS && get_u8(&w->in) % 2 == 0) {
        m.kind = PEER_STAGE_ON;
        m.home = 2;
        m.path = 1 << 2 | 1 << 1;
    }
    put_u8(to, 0); /* the group */
    to->len += peer_ask_encode_head(&m, to->to.p + to->len);
    put_bytes(to, m.key);
}

static void put_stage(struct world *w, enum peer_ask_kind kind, struct writer *to)
{
    const struct write_name name = draw_name(&w->in, end_of_write_ms(w));

    put_question(w, kind, to);
    commit_name_put(to, &name);
    put_items(&w->in, end_of_write_ms(w), to);
}

static void put_request(struct client_request m, struct writer *to)
{
    m.timeout_ms = 100;
    to->len += client_request_encode_head(&m, to->to.p + to->len);
    put_bytes(to, m.key);
    put_bytes(to, m.value);
}

static void put_commit(struct world *w, uint32_t shard, struct writer *to)
{
    uint8_t key[TXN_RECORD_KEY_LEN], items[MESSAGE_BYTES / 2];
    struct writer body = {.to = {items, sizeof(items)}};

    put_items(&w->in, end_of_write_ms(w), &body);
    put_request((struct client_request){.op = CLIENT_RMW,
                                        .rmw = CLIENT_RMW_COMMIT,
                                        .name = draw_name(&w->in, end_of_write_ms(w)),
                                        .key = commit_key_write(slot_first(shard, SHARDS), key),
                                        .value = {items, body.len}},
                to);
}

static void put_check(struct world *w, struct writer *to)
{
    const uint16_t n = 2 + get_u8(&w->in) % 4;
    uint8_t keys[MESSAGE_BYTES / 2];
    struct writer body = {.to = {keys, sizeof(keys)}};

    put_u8(&body, LOOK_FLAG_GROUPS | (get_u8(&w->in) & LOOK_FLAG_VALUES));
    put_u16(&body, n | LOOK_IS_CHECK);
    for (uint16_t i = 0; i < n; i++) {
        put_u16(&body, 1);
        put_bytes(&body, draw_key(&w->in));
    }
    for (uint16_t i = 0; i < n; i++) {
        put_u32(&body, get_u8(&w->in) % 3 | (get_u8(&w->in) % 4 == 0 ? CHECK_OMITS_VALUE : 0));
    }
    for (uint8_t runs_n = 1 + get_u8(&w->in) % 3; runs_n > 0; runs_n--) {
        put_u8(&body, get_u8(&w->in) % 2);
        put_u64(&body, get_u16(&w->in));
    }
    put_request((struct client_request){.op = CLIENT_LOOK, .value = {keys, body.len}}, to);
}

static void put_look(struct world *w, struct writer *to)
{
    const uint16_t n = 2 + get_u8(&w->in) % 4;
    const uint8_t flags =
        get_u8(&w->in) & (LOOK_FLAG_VALUES | LOOK_FLAG_TIMES | LOOK_FLAG_PROOFS | LOOK_FLAG_KNOWN);
    uint8_t keys[MESSAGE_BYTES / 2];
    struct writer body = {.to = {keys, sizeof(keys)}};

    put_u8(&body, flags | LOOK_FLAG_GROUPS);
    put_u16(&body, n);
    for (uint16_t i = 0; i < n; i++) {
        put_u16(&body, 1);
        put_bytes(&body, draw_key(&w->in));
    }
    for (uint16_t i = 0; i < n && (flags & LOOK_FLAG_PROOFS) != 0; i++) {
        put_u64(&body, get_u8(&w->in));
    }
    for (uint16_t i = 0; i < n && (flags & LOOK_FLAG_KNOWN) != 0; i++) {
        put_tag(&body, draw_tag(&w->in));
    }
    put_request((struct client_request){.op = CLIENT_LOOK, .value = {keys, body.len}}, to);
}

static void put_scan(struct world *w, uint32_t role, struct writer *to)
{
    const uint8_t choice = get_u8(&w->in);
    const struct scan_ask ask = {.down = (choice & 1) != 0,
                                 .values = role == CLIENT && (choice & 2) != 0,
                                 .spans_shards = true,
                                 .keys_max = 1 + choice / 4,
                                 .bytes_max = get_u8(&w->in),
                                 .low = draw_key(&w->in)};
    uint8_t room[RANGE_ASK_MAX];
    const struct bytes body = {
        room, scan_ask_encode(&ask, role == MEMBER, (struct mbytes){room, sizeof(room)})};

    if (role == CLIENT) {
        put_request((struct client_request){.op = CLIENT_SCAN, .value = body}, to);
    } else {
        put_question(w, PEER_RANGE, to);
        put_bytes(to, body);
    }
}

static void damage(struct world *w, struct writer *message)
{
    const uint8_t choice = get_u8(&w->in);

    for (uint32_t n = choice % 8 < 4 ? 0 : choice % 4U; n > 0; n--) {
        const size_t at = get_u8(&w->in) % message->len;

        message->to.p[at] = get_u8(&w->in);
    }
    if (choice >= 0xf0) {
        message->len = 1 + get_u8(&w->in) % message->len;
    }
}

static void send_message(struct world *w, uint32_t shard, uint32_t role, uint32_t kind)
{
    struct writer to = {.to = {w->messages[w->messages_n++], MESSAGE_BYTES}};
    struct rpc_call call;

    if (kind == 0) {
        put_check(w, &to);
    } else if (kind == 1) {
        put_scan(w, role, &to);
    } else if (kind == 5) {
        put_look(w, &to);
    } else if (role == CLIENT) {
        put_commit(w, shard, &to);
    } else {
        put_stage(w, kind == 2 ? PEER_STAGE_SHARDS : PEER_SPREAD_SHARDS, &to);
    }
    CHECK(!to.failed);
    damage(w, &to);
    CHECK(rpc_call(w->other, w->now_ns, index_of(shard, role),
                   &(struct rpc_question){.value = {to.to.p, to.len}}, &call) == OK);
}

static void step(struct world *w)
{
    const uint8_t choice = get_u8(&w->in);
    const uint32_t shard = choice & 1, kind = choice >> 2 & 7;

    if ((kind < 4 || kind == 5) && w->messages_n < MESSAGES_MAX) {
        send_message(w, shard, choice >> 1 & 1, kind);
    } else if (kind == 4) {
        w->now_ns += (uint64_t)MS << (choice >> 5);
        replica_tick(w->shards[shard], w->now_ns);
    } else {
        run_tasks(w, shard);
    }
    exchange(w);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct world w;

    if (size > 0 && data[0] == FIVE) {
        open_world(&w, (struct bytes){data + 1, size - 1}, &FIVE_MEMBERS);
    } else {
        open_world(&w, (struct bytes){data, size}, &FIRST_MEMBERS);
    }
    while (w.in.rest.n > 0 && !w.in.failed) {
        step(&w);
    }
    close_world(&w);
    return 0;
}
