// SPDX-License-Identifier: Apache-2.0
/* TXN-23: asks the voters to delay the writes that keep a reader from finishing. Nobody waits for
 * the answers, for a voter may be dead, and a fence that fails only costs another attempt. */
#include "client/txn/txn_internal.h"
#include "trusted/wire/look_wire.h"

static const uint64_t US = UINT64_C(1000), MS = UINT64_C(1000000);

/* Writes that were admitted before the fence end, and then one attempt must fit. */
enum { FENCE_TRIPS = 12, FENCE_MS_MIN = 3, KEY_US = 10, FENCE_MS_MAX = 1000 };

/* Some keys of one part, on their way to each of its voters. */
struct fence {
    struct fence *next, **at;
    uint32_t part, ms, keys_n, calls_n;
    size_t len;
    struct fence_call {
        struct job job;
        struct fence *fence;
        uint32_t place;
    } calls[NODES_MAX];
    uint8_t body[LOOK_ASK_HEAD_LEN + 2 + KEY_MAX];
};

static void free_fence(struct txns *x, struct fence *f)
{
    *f->at = f->next;
    if (f->next != NULL) {
        f->next->at = f->at;
    }
    heap_free(x->config.heap, f, sizeof(*f));
}

void txns_fences_fini(struct txns *x)
{
    while (x->fences != NULL) {
        free_fence(x, x->fences);
    }
}

static enum err submit_call(struct txns *x, struct job *j)
{
    const struct fence_call *call = (struct fence_call *)j;
    const struct fence *f = call->fence;
    struct core_request q = {
        .op = CLIENT_LOOK, .timeout_ms = f->ms, .place = call->place, .value = {f->body, f->len}};

    return core_part(x->config.core, f->part, &q.shard, &q.group) ? txn_job_submit(x, j, &q)
                                                                  : ERR_EPOCH;
}

static void call_ended(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct fence *f = ((struct fence_call *)j)->fence;

    (void)done;
    if (--f->calls_n == 0) {
        free_fence(x, f);
    }
}

static void send_fence(struct txns *x, struct fence *f)
{
    static const struct job_kind kind = {submit_call, call_ended};
    uint32_t shard, group, places = 0;

    if (core_part(x->config.core, f->part, &shard, &group)) {
        places = core_voters(x->config.core, group) & core_places_up(x->config.core);
    }
    look_ask_encode_head(LOOK_FLAG_FENCE, f->keys_n, f->body);
    for (; places != 0 && f->calls_n < NODES_MAX; places &= places - 1) {
        struct fence_call *call = &f->calls[f->calls_n++];

        call->fence = f;
        call->place = (uint32_t)__builtin_ctz(places);
        txn_job_start(x, NULL, &call->job, &kind);
    }
    if (f->calls_n == 0) {
        free_fence(x, f);
    }
}

static struct fence *new_fence(struct txns *x, uint32_t part, uint32_t ms)
{
    struct fence *f = heap_zalloc(x->config.heap, sizeof(*f));

    if (f == NULL) {
        return NULL;
    }
    f->next = x->fences;
    f->at = &x->fences;
    f->part = part;
    f->ms = ms;
    f->len = LOOK_ASK_HEAD_LEN;
    if (f->next != NULL) {
        f->next->at = &f->next;
    }
    return x->fences = f;
}

/* It grows with the reader's age, until it is long enough for a slow machine, and overlaps with the
 * fences of all other voters. */
static uint32_t length_ms(const struct txn *former, uint64_t now_ns)
{
    const uint64_t ns = FENCE_TRIPS * core_round_trip_ns(former->txns->config.core) +
                        (uint64_t)former->keys_n * KEY_US * US + (now_ns - former->born_at_ns) / 4;

    return ns < FENCE_MS_MAX * MS ? FENCE_MS_MIN + (uint32_t)(ns / MS) : FENCE_MS_MAX;
}

void txn_fence(const struct txn *former, uint64_t now_ns)
{
    struct txns *x = former->txns;
    const uint32_t ms = length_ms(former, now_ns);
    struct fence *filling[PARTS_MAX] = {0};

    for (const struct txn_key *k = former->keys; k != NULL; k = k->next) {
        const struct bytes key = k->write.key;
        const uint32_t part = core_part_of(x->config.core, key);
        struct fence *f = filling[part];

        if (f != NULL && (f->keys_n == LOOK_KEYS_MAX || f->len + 2 + key.n > sizeof(f->body))) {
            send_fence(x, f);
            f = NULL;
        }
        filling[part] = f = f != NULL ? f : new_fence(x, part, ms);
        if (f != NULL) {
            struct writer w = {.to = {f->body, sizeof(f->body)}, .len = f->len};

            put_u16(&w, (uint16_t)key.n);
            put_bytes(&w, key);
            f->len = w.len;
            f->keys_n++;
        }
    }
    for (uint32_t part = 0; part < PARTS_MAX; part++) {
        if (filling[part] != NULL) {
            send_fence(x, filling[part]);
        }
    }
}
