// SPDX-License-Identifier: Apache-2.0
/* The messages of read views, and a snapshot reader whose replicas say anything: nothing fails or
 * leaks, and keys come in order. */
#include "client/snapshot/snapshot_reader.h"
#include "common/check.h"
#include "trusted/wire/count_wire.h"
#include "trusted/wire/prefix_wire.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { NODES = 3, CALLS_MAX = 64, HEAP_BYTES = 4 << 20 };

static void decode(struct bytes in)
{
    uint8_t *out = malloc(VIEW_REQUEST_MAX + VIEW_EXTENDED_ITEM_LEN + in.n);
    struct view_item item, again;
    struct view_request m;
    struct count_answer counts;
    struct bytes rest = in;

    CHECK(out != NULL);
    if (view_request_decode(in, &m) == OK) {
        CHECK(bytes_equal((struct bytes){out, view_request_encode(&m, out)}, in));
    }
    if (view_item_decode(&rest, &item) == OK) {
        rest = (struct bytes){out, view_item_encode(&item, out)};
        CHECK(view_item_decode(&rest, &again) == OK && rest.n == 0);
        CHECK(bytes_equal(item.key, again.key) && bytes_equal(item.held.value, again.held.value));
        CHECK(item.held.life_ms == again.held.life_ms && item.ticket == again.ticket);
    }
    if (count_answer_decode(in, &counts) == OK) {
        struct writer w = {.to = {out, COUNT_ANSWER_MAX}};

        count_answer_encode(&counts, &w);
        CHECK(!w.failed && w.len <= in.n);
    }
    free(out);
}

static void decode_prefix_check(struct bytes in)
{
    static uint8_t out[PREFIX_REQUEST_MAX];
    struct prefix_request request;
    struct look_witness witness;
    struct prefix_page page;
    struct look_item item;
    struct bytes key;

    if (prefix_request_decode(in, &request) == OK) {
        CHECK(bytes_equal((struct bytes){out, prefix_request_encode(&request, out)}, in));
    }
    if (prefix_page_decode(in, &witness, &page) == OK) {
        while (prefix_item_next(&page.items, &key, &item)) {
            CHECK(key.n >= 1 && key.n <= KEY_MAX && item.state < LOOK_STATES_N);
        }
        CHECK(page.items.n == 0);
    }
}

struct calls {
    uint32_t n;
    struct {
        uint32_t which;
        uint8_t step, place;
    } at[CALLS_MAX];
};

static bool submit(void *owner, const struct core_request *q, uint32_t which)
{
    struct calls *c = owner;
    struct view_request m;

    CHECK(view_request_decode(q->value, &m) == OK);
    if (c->n == CALLS_MAX) {
        return false;
    }
    c->at[c->n].which = which;
    c->at[c->n].step = m.step;
    c->at[c->n++].place = (uint8_t)q->place;
    return true;
}

/* The reader only asks it who is connected. */
static const struct core *connected_core(void)
{
    static _Alignas(64) uint8_t region[HEAP_BYTES];
    static struct core *core;
    struct core_config k = {.nodes_n = NODES,
                            .shards_n = 1,
                            .datagram_bytes = DATAGRAM_DEFAULT,
                            .value_max = 1024,
                            .in_flight_max = 1};

    if (core == NULL) {
        static struct aead *aead;

        k.aead = aead = aead_open_impl(aead_best());
        CHECK(heap_init(region, sizeof(region), &k.heap) == OK && core_init(&k, &core) == OK);
        for (uint32_t i = 0; i < NODES; i++) {
            const struct rpc_session_params p = {.index = core_index(i, 0, 1),
                                                 .send = {{1}},
                                                 .slots = RPC_SLOTS_CLIENT,
                                                 .replay_bits = REPLAY_BITS_CLIENT};

            CHECK(core_session_up(core, 1, i, 0, &p) == OK);
        }
    }
    return core;
}

/* An answer is: which call, its length, its bytes. Without any, a sound witness answers. */
static void answer(struct snapshot_reader *s, uint64_t now_ns, struct calls *c, struct reader *in)
{
    const uint8_t choice = get_u8(in);
    const uint32_t i = choice % c->n, which = c->at[i].which;
    struct core_completion done = {.status = choice >= 0xf0 ? ERR_UNAVAILABLE : OK};
    uint8_t sound[1 + LOOK_WITNESS_MAX] = {OK};

    done.value = get_bytes(in, get_u8(in));
    if (done.value.n == 0 && c->at[i].step <= VIEW_CONFIRM) {
        const struct look_witness w = {.epoch = 1,
                                       .majority = 2,
                                       .place = c->at[i].place,
                                       .members_n = NODES,
                                       .bonds = {1, 1, 1}};

        done.value = (struct bytes){sound, 1 + look_witness_encode(&w, sound + 1)};
    }
    c->at[i] = c->at[--c->n];
    snapshot_reader_complete(s, now_ns, which, &done);
}

static void read_snapshot(struct reader in)
{
    struct calls calls = {0};
    const struct snapshot_reader_config k = {.core = connected_core(),
                                             .owner = &calls,
                                             .submit = submit,
                                             .flags = get_u8(&in) & (VIEW_VALUES | VIEW_DOWN),
                                             .timeout_ms = 200,
                                             .patience_ms = 20};
    struct snapshot_reader *s = snapshot_reader_new(&k, 0);
    uint8_t last[KEY_MAX];
    struct view_position before = {VIEW_KEYS, {last, 0}};
    struct snapshot_key key;

    CHECK(s != NULL);
    for (uint64_t now_ns = 0; !in.failed && now_ns < UINT64_C(2000000000); now_ns += 2000000) {
        (void)snapshot_reader_tick(s, now_ns);
        if (calls.n != 0) {
            answer(s, now_ns, &calls, &in);
        }
        while (snapshot_reader_next(s, &key) == OK) {
            CHECK(view_position_compare(before, (struct view_position){VIEW_KEYS, key.key},
                                        (k.flags & VIEW_DOWN) != 0) < 0);
            bytes_copy(last, key.key);
            before.key.n = key.key.n;
        }
    }
    snapshot_reader_stop(s);
    snapshot_reader_free(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    decode((struct bytes){data, size});
    decode_prefix_check((struct bytes){data, size});
    read_snapshot((struct reader){.rest = {data, size}});
    return 0;
}
