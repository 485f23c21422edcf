// SPDX-License-Identifier: Apache-2.0
/*
 * A coordinator and replica among peers that are authentic and mad: any question, any answer to any
 * call, duplicated, late, of the wrong kind. Whatever they say, no CHECK may fail, a request is
 * answered at most once, and in the end all memory is back.
 *
 * After a first byte STAGES, the replica has a clock and stages commits, and the input begins with
 * the records of its journal. Requests are then in their wire format. After FIVE the same holds for
 * one of five replicas with a disk, whose commits take long paths. In both cases some events
 * build a commit or a link, instead of decoding one.
 *
 * A request to copy a range, with its list of held keys or fingerprints, gets a page that parses.
 */
#include "trusted/abd/abd.h"

#include "common/check.h"
#include "fuzz/fakes/commits.h"
#include "trusted/abd/abd_disk.h"
#include "trusted/abd/abd_stages.h"
#include "trusted/abd/core/abd_core.h"
#include "trusted/copy/copy.h"
#include "trusted/wire/copy_wire.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

enum {
    REGION = 1 << 20,
    ARENA = 1 << 16,
    STAGES_ARENA = 1 << 19, /* for values of several sizes */
    CALLS = 16,
    REQUESTS = 256,
    STAGES = 0xff,
    FIVE = 0xfe,
    BUILDS_COMMIT = 0x88, /* These bits of an event. */
};

struct fuzz {
    struct abd *abd;
    struct copy_member member;
    bool stages;
    uint8_t peers_n;
    uint64_t now_ns;
    struct abd_call calls[CALLS]; /* the last ones made */
    uint32_t calls_n;
    uint32_t requests_n;
    bool answered[REQUESTS];
    uint32_t asks_n;
    bool is_owed[REQUESTS + 1]; /* by question; the last one stands for all further ones */
    struct abd_out out;
};

/* ---- a disk that keeps nothing ---- */

static void ignore_item(void *ctx, const struct abd_rmw_item *item)
{
    (void)ctx, (void)item;
}

static void ignore_key(void *ctx, struct bytes key)
{
    (void)ctx, (void)key;
}

static void ignore_timer(void *ctx, const struct copy_entry *e)
{
    (void)ctx, (void)e;
}

static void ignore_commit(void *ctx, enum disk_record kind, struct bytes head, struct bytes rest,
                          bool may_wait)
{
    (void)ctx, (void)kind, (void)head, (void)rest, (void)may_wait;
}

static void ignore_hint(void *ctx, uint8_t home, struct tag tag, const struct write_name *name)
{
    (void)ctx, (void)tag, (void)name;
    CHECK(home >= 1 && home <= 4);
}

static bool is_synchronous(const void *ctx)
{
    (void)ctx;
    return true;
}

static struct abd_disk_speed no_speed(const void *ctx)
{
    (void)ctx;
    return (struct abd_disk_speed){0};
}

static const struct abd_disk_calls forgetful_disk = {ignore_item,   ignore_key,  ignore_timer,
                                                     ignore_commit, ignore_hint, is_synchronous,
                                                     ignore_key,    no_speed};

/* ---- events ---- */

static void step(struct fuzz *f, struct abd_in *in)
{
    int rounds = 0;

    do {
        in->now_ns = f->now_ns;
        in->asker = &(struct abd_question_id){{f->asks_n}};
        abd_step(f->abd, in, &f->out);
        if (in->kind == ABD_IN_ASK && f->asks_n < REQUESTS) {
            f->is_owed[f->asks_n++] = !f->out.have_answer;
        }
        if (f->out.have_late_answer) { /* STG-52: the middle answers at most once. */
            const uint32_t asker = f->out.late.asker.words[0];

            CHECK(asker == REQUESTS || f->is_owed[asker]);
            f->is_owed[asker] = false;
            CHECK(peer_answer_encode(&f->out.late.answer, (struct mbytes){(uint8_t[32]){0}, 32},
                                     &(size_t){0}) == OK);
        }
        for (uint32_t i = 0; i < f->out.calls_n; i++) {
            f->calls[f->calls_n++ % CALLS] = f->out.calls[i];
        }
        if (f->out.have_reply) {
            CHECK(in->kind != ABD_IN_ASK || in->ask->kind == PEER_SPREAD); /* STG-8 */
            CHECK(f->out.reply.user < f->requests_n && !f->answered[f->out.reply.user]);
            f->answered[f->out.reply.user] = true;
        }
        *in = (struct abd_in){.kind = ABD_IN_TIMER};
        CHECK(rounds++ < 10000);
    } while (f->out.again);
}

static void request(struct fuzz *f, struct reader *r)
{
    uint8_t op = get_u8(r);
    uint8_t timeout_ms = get_u8(r);
    struct bytes key = get_bytes(r, op >> 4);
    struct bytes value = get_bytes(r, get_u8(r));
    struct client_request m = {
        .op = (enum client_op)(op % 8), .timeout_ms = timeout_ms, .key = key, .value = value};

    if (m.op == CLIENT_RMW) {
        m.rmw = (enum client_rmw)get_u8(r);
        m.expect_len = get_u8(r);
        m.delta = (int64_t)get_u8(r) - 128;
    }
    if ((op & 8) != 0) {
        uint8_t terms = get_u8(r);

        m.terms =
            (struct client_terms){.when = terms >> 4, .flags = terms & 15, .ttl_ms = get_u8(r)};
    }

    if (!r->failed && f->requests_n < REQUESTS) {
        step(f, &(struct abd_in){.kind = ABD_IN_REQUEST, .user = f->requests_n++, .request = &m});
    }
}

static void encoded_request(struct fuzz *f, struct reader *r)
{
    struct client_request m;

    if (client_request_decode(get_bytes(r, get_u8(r)), &m) == OK && m.op <= CLIENT_RMW &&
        f->requests_n < REQUESTS) {
        step(f, &(struct abd_in){.kind = ABD_IN_REQUEST, .user = f->requests_n++, .request = &m});
    }
}

/* A client asks for the commit, or a peer stages or spreads it. */
static void build_commit(struct fuzz *f, struct reader *r, uint8_t peer, uint8_t way)
{
    const uint64_t end_ms = f->abd->once.clock.agreed + 2000;
    const struct write_name name = draw_name(r, end_ms);
    uint8_t room[256];
    struct writer w = {.to = {room, sizeof(room)}};

    commit_name_put(&w, &name);
    put_items(r, end_ms, &w);
    CHECK(!w.failed);
    if (way != 0) {
        const struct peer_ask m = {.kind = way == 1 ? PEER_STAGE : PEER_SPREAD,
                                   .decides = way == 3,
                                   .tag = draw_tag(r),
                                   .value = {room, w.len}};

        step(f, &(struct abd_in){.kind = ABD_IN_ASK, .peer = peer, .ask = &m});
    } else if (f->requests_n < REQUESTS) {
        const struct client_request m = {
            .op = CLIENT_RMW,
            .rmw = CLIENT_RMW_COMMIT,
            .timeout_ms = 100,
            .name = name,
            .key = commit_key(),
            .value = {room + COMMIT_NAME_LEN, w.len - COMMIT_NAME_LEN}};

        step(f, &(struct abd_in){.kind = ABD_IN_REQUEST, .user = f->requests_n++, .request = &m});
    }
}

/* STG-12. Any other kind of record ends the journal. */
static void replay(struct fuzz *f, struct reader *r)
{
    for (uint8_t kind; (kind = get_u8(r)) == DISK_COMMIT || kind == DISK_NOTES;) {
        const struct bytes body = get_bytes(r, get_u8(r));

        (void)(kind == DISK_NOTES ? abd_notes_import(f->abd, body, &(uint64_t){0})
                                  : abd_disk_replay_commit(f->abd, body, &f->out));
    }
}

static void copy_range(struct fuzz *f, const struct peer_ask *m)
{
    struct copy_range_page decoded;
    struct copy_page page;

    if (copy_page_make(&f->member, m, &page) == OK) {
        CHECK(copy_range_page_decode(page.entries, &decoded) == OK);
        heap_free(f->member.heap, page.block, page.block_n);
    }
}

static void ask(struct fuzz *f, struct reader *r, uint8_t peer)
{
    struct bytes body = get_bytes(r, get_u8(r));
    struct peer_ask m;
    const bool is_ask = peer_ask_decode(body, &m) == OK;

    if (is_ask && (m.kind == PEER_COPY_RANGE || m.kind == PEER_COPY_DIFF)) {
        copy_range(f, &m);
    } else if (is_ask) {
        step(f, &(struct abd_in){.kind = ABD_IN_ASK, .peer = peer, .ask = &m});
    } else if (f->stages) {
        abd_disk_on_hint(f->abd, peer, body); /* STG-17 */
    }
}

/* To one of the last calls, or to a call that never was. */
static void answer(struct fuzz *f, struct reader *r, uint8_t peer, bool failed)
{
    uint8_t which = get_u8(r);
    struct bytes body = get_bytes(r, failed ? 0 : get_u8(r));
    struct abd_in in = {.kind = failed ? ABD_IN_CALL_FAILED : ABD_IN_ANSWER, .peer = peer};
    struct peer_answer m;

    in.answer = &m;
    if (which < 0xf0 && f->calls_n > 0) {
        const struct abd_call *call = &f->calls[which % (f->calls_n < CALLS ? f->calls_n : CALLS)];

        in.cookie = call->cookie;
        in.peer = (which & 0x80) != 0 ? peer : call->peer;
    } else {
        in.cookie = get_u64(r);
    }
    if (failed || peer_answer_decode(body, &m) == OK) {
        step(f, &in);
    }
}

static void event(struct fuzz *f, struct reader *r)
{
    uint8_t kind = get_u8(r);
    uint8_t peer = (uint8_t)(1 + kind / 16 % f->peers_n);

    if (f->stages && (kind & BUILDS_COMMIT) == BUILDS_COMMIT) {
        build_commit(f, r, peer, kind % 4);
        return;
    }
    switch (kind % 8) {
    case 0:
        (f->stages ? encoded_request : request)(f, r);
        break;
    case 1:
        ask(f, r, peer);
        break;
    case 2:
    case 3:
        answer(f, r, peer, false);
        break;
    case 4:
        answer(f, r, peer, true);
        break;
    case 5:
        step(f, &(struct abd_in){.kind = ABD_IN_PEER_UP, .peer = peer});
        break;
    case 6:
        step(f, &(struct abd_in){.kind = ABD_IN_PEER_DOWN, .peer = peer});
        break;
    default:
        f->now_ns += (uint64_t)get_u16(r) << 16;
        step(f, &(struct abd_in){.kind = ABD_IN_TIMER});
        break;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static _Alignas(64) uint8_t region[REGION];
    static _Alignas(64) uint8_t arena[STAGES_ARENA];
    static struct aead *aead;
    const bool is_of_five = n > 0 && data[0] == FIVE;
    struct fuzz f = {.now_ns = 1,
                     .stages = is_of_five || (n > 0 && data[0] == STAGES),
                     .peers_n = is_of_five ? 4 : 2};
    struct reader r = {.rest = {.p = data + f.stages, .n = n - f.stages}};
    struct store_config sc = {.arena = arena, .arena_bytes = f.stages ? STAGES_ARENA : ARENA};
    struct abd_config ac = {.incarnation = 5,
                            .members_n = (uint8_t)(1 + f.peers_n),
                            .value_max = f.stages ? 512 : 128,
                            .ops_max = 8,
                            .level = LEVEL_NEWEST,
                            .slots.end = f.stages ? SLOTS_N : 0,
                            .clock_ns = f.stages ? ABD_CLOCK_NS : 0,
                            .notes_bytes = f.stages ? REGION / 8 : 0,
                            .hedge_ns = 1000000,
                            .sync_ns = UINT64_C(5000000000)};
    size_t used;

    memset(region, 0, sizeof(region));
    memset(arena, 0, sc.arena_bytes);
    aead = aead != NULL ? aead : aead_open_impl(aead_best());
    CHECK(heap_init(region, REGION, &sc.heap) == OK);
    used = heap_used(sc.heap);
    sc.aead = aead;
    CHECK(store_init(&sc, &ac.store) == OK);
    ac.heap = sc.heap;
    CHECK(abd_init(&ac, &f.abd) == OK);
    f.member = (struct copy_member){.heap = ac.heap, .store = ac.store, .abd = f.abd};
    if (f.stages) {
        replay(&f, &r);
    }
    if (is_of_five) {
        abd_disk_watch(f.abd, &forgetful_disk, NULL);
    }
    while (r.rest.n > 0 && !r.failed) {
        event(&f, &r);
    }
    for (uint8_t peer = 1; peer <= f.peers_n; peer++) { /* anti-entropy would go on for ever */
        step(&f, &(struct abd_in){.kind = ABD_IN_PEER_DOWN, .peer = peer});
    }
    for (int i = 0; i < 2; i++) { /* every deadline, then every tail */
        f.now_ns += UINT64_C(100000000000);
        step(&f, &(struct abd_in){.kind = ABD_IN_TIMER});
    }
    /* A stage waits for its peers for ever, and may keep its request that long (STG-8). */
    CHECK(f.stages || (abd_counters(f.abd)->ops == 0 && abd_deadline(f.abd) == UINT64_MAX));
    for (uint32_t i = 0; i < f.requests_n; i++) {
        CHECK(f.answered[i] || abd_stages_are_open(f.abd));
    }
    abd_fini(f.abd);
    store_fini(ac.store);
    CHECK(heap_used(sc.heap) == used);
    heap_fini(sc.heap);
    return 0;
}
