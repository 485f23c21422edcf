// SPDX-License-Identifier: Apache-2.0
/*
 * Watches at both ends: a replica takes any orders, and a client any answers and pushes, while keys
 * are written, watches come and go, and time passes. Neither may lose memory.
 *
 *     steps of: what u8 | which u8 | n u8 | n bytes
 */
#include "client/watch/watch_internal.h"
#include "trusted/replica/replica_internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { HEAP_BYTES = 8 << 20, NODES = 3, WATCHERS = 4, SESSION = 1 << 20 };
enum step { ORDER, WRITE, ACKNOWLEDGE, PUSH, ANSWER, REOPEN, TAKE, WAIT, STEPS_N };

struct ends {
    uint64_t now_ns;
    struct replica *replica;
    struct core *core;
    struct watcher *watchers[WATCHERS];
};

static struct rpc_session_params session(uint32_t index)
{
    return (struct rpc_session_params){.index = index,
                                       .send = {{1}},
                                       .recv = {{2}},
                                       .slots = RPC_SLOTS_CLIENT,
                                       .replay_bits = REPLAY_BITS_CLIENT};
}

static void open_ends(struct ends *x, struct heap *heap, struct aead *aead)
{
    static _Alignas(64) uint8_t arena[1 << 20];
    static const struct replica_members members = {
        .level = LEVEL_NEWEST, .members_n = NODES, .groups_n = 1, .groups = {{.voters = 7}}};
    const struct replica_config r = {.heap = heap,
                                     .aead = aead,
                                     .incarnation = 1,
                                     .datagram_bytes = DATAGRAM_MIN,
                                     .value_max = 256,
                                     .sessions_max = 1,
                                     .members = &members,
                                     .shards_n = 1,
                                     .arena = arena,
                                     .arena_bytes = sizeof(arena)};
    const struct core_config c = {.heap = heap,
                                  .aead = aead,
                                  .nodes_n = NODES,
                                  .shards_n = 1,
                                  .datagram_bytes = DATAGRAM_MIN,
                                  .value_max = 256,
                                  .in_flight_max = 1};
    struct rpc_session_params p = session(SESSION);

    CHECK(replica_init(&r, &x->replica) == OK && core_init(&c, &x->core) == OK);
    CHECK(replica_session_open(x->replica, 0, &(struct replica_peer){.kind = REPLICA_PEER_CLIENT},
                               &p) == OK);
    for (uint32_t place = 0; place < NODES; place++) {
        p = session(core_index(place, 0, 1));
        CHECK(core_session_up(x->core, 0, place, 0, &p) == OK);
    }
}

static void step_replica(struct ends *x, enum step what, uint8_t which, struct bytes body)
{
    struct replica_group *g = x->replica->groups[0];
    const struct rpc_event e = {.kind = RPC_EVENT_RESPONSE,
                                .session = SESSION,
                                .cookie = REPLICA_WATCH_COOKIE | which,
                                .body = body};
    struct rpc_request unknown = {.slot = 1, .session = SESSION + 1};
    bool was_applied;

    if (what == ORDER) {
        replica_on_watch(g, &(struct rpc_event){.session = SESSION, .request = unknown},
                         &(struct client_request){.value = body});
    } else if (what == WRITE && body.n > 0) {
        (void)store_apply(g->store, body, (struct tag){.ts = which, .writer = 1}, which % 2 == 0,
                          (struct bytes){0}, &was_applied);
    } else if (what == ACKNOWLEDGE) { /* The session has no address, so rpc never reads a push. */
        replica_watches_pushed(x->replica, &e);
    }
    replica_tick(x->replica, x->now_ns);
}

static void answer(const struct ends *x, uint32_t place, struct bytes body)
{
    const struct watch_part *p = x->core->watches == NULL ? NULL : x->core->watches->parts[0];
    const struct watch_feed *f = p == NULL ? NULL : &p->feeds[place];

    if (f != NULL && f->body.p != NULL) {
        rpc_cancel(x->core->rpc, &f->call);
        watch_on_answer(x->core, &(struct rpc_event){.kind = RPC_EVENT_RESPONSE,
                                                     .session = f->session,
                                                     .cookie = (uint64_t)f->generation << 32,
                                                     .body = body});
    }
}

static void step_client(struct ends *x, enum step what, uint8_t which, struct bytes body)
{
    const struct watch_options o = {.key = body,
                                    .is_prefix = (which & 4) != 0 || body.n == 0,
                                    .is_keys_only = (which & 8) != 0,
                                    .timeout_ms = 100};
    struct watcher **w = &x->watchers[which % WATCHERS];

    if (what == PUSH) {
        watch_on_push(
            x->core, &(struct rpc_event){.session = core_index(which % NODES, 0, 1), .body = body});
    } else if (what == ANSWER) {
        answer(x, which % NODES, body);
    } else if (what == REOPEN) {
        if (*w != NULL) {
            watcher_close(*w);
        }
        CHECK(watcher_open(x->core, &o, w) == OK);
    } else if (what == TAKE) {
        (void)watch_take(x->core, &(struct watch_event){0});
    } else {
        x->now_ns += which * UINT64_C(10000000);
    }
    core_tick(x->core, x->now_ns);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static _Alignas(64) uint8_t region[HEAP_BYTES];
    struct aead *aead = aead_open_impl(aead_best());
    struct reader r = {.rest = {data, size < 4096 ? size : 4096}};
    struct ends x = {0};
    struct heap *heap;
    size_t used;

    CHECK(aead != NULL && heap_init(region, sizeof(region), &heap) == OK);
    used = heap_used(heap);
    open_ends(&x, heap, aead);
    while (!r.failed) {
        const enum step what = (enum step)(get_u8(&r) % STEPS_N);
        const uint8_t which = get_u8(&r);
        const struct bytes body = get_bytes(&r, get_u8(&r));

        (what < PUSH ? step_replica : step_client)(&x, what, which, body);
    }
    core_fini(x.core);
    replica_fini(x.replica);
    CHECK(heap_used(heap) == used);
    heap_fini(heap);
    aead_close_impl(aead);
    return 0;
}
