// SPDX-License-Identifier: Apache-2.0
/* Asks the voters to delay the writes that keep a transaction from finishing: briefly for a reader
 * (TXN-23), and while it works for one that holds its keys (TXN-32). Nobody waits for the answers,
 * for a voter may be dead, and a fence that fails only costs another attempt. */
#include "client/txn/txn_internal.h"
#include "common/reached.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/look_wire.h"

static const uint64_t US = UINT64_C(1000), MS = UINT64_C(1000000);

/* Writes that were admitted before the fence end, and then one attempt must fit. */
enum { FENCE_TRIPS = 12, FENCE_MS_MIN = 3, KEY_US = 10, FENCE_MS_MAX = 1000 };

/* A voter keeps a transaction's own fence for five times the first. The second is the time
 * that its requests get on top, so that they can be repeated. */
enum { RENEWAL_MS = 100, DELIVERY_MS = 20 };
enum { OWN_HEAD_LEN = 8 + 1, PREFIXES_BYTES = 2 + KEY_MAX };

/* A transaction's own fence, which passes from one life to the next. */
struct own_fence {
    struct own_fence *next;
    struct txn *txn;
    struct txn_key **unfenced; /* The keys from here on have not been sent. */
    uint64_t id, renewed_at_ns;
    uint32_t renewals_n; /* under way */
    bool has_part[PARTS_MAX];
    size_t prefixes_len;
    uint8_t prefixes[PREFIXES_BYTES]; /* as on the wire */
};

/* Some keys of one part, on their way to each of its voters. */
struct fence {
    struct fence *next, **at;
    uint32_t part, ms, keys_n, calls_n;
    uint64_t renewed_id; /* of the own fence that it only renews, or 0 */
    size_t len;
    struct fence_call {
        struct job job;
        struct fence *fence;
        uint32_t place;
    } calls[NODES_MAX];
    uint8_t body[LOOK_ASK_HEAD_LEN + 2 + KEY_MAX + OWN_HEAD_LEN];
};

/* Renewals go ahead of the transaction's steps. So the pause between two counts from the end of the
 * first, or they could take nearly all room for requests. */
static void free_fence(struct txns *x, struct fence *f)
{
    for (struct own_fence *own = x->own_fences; own != NULL; own = own->next) {
        if (own->id == f->renewed_id) {
            own->renewals_n--;
            own->renewed_at_ns = x->now_ns;
        }
    }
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
    for (struct own_fence *own; (own = x->own_fences) != NULL;) {
        x->own_fences = own->next;
        heap_free(x->config.heap, own, sizeof(*own));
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

static void send_fence(struct txns *x, struct fence *f, unsigned flags)
{
    static const struct job_kind kind = {submit_call, call_ended};
    uint32_t shard, group, places = 0;

    if (core_part(x->config.core, f->part, &shard, &group)) {
        places = core_voters(x->config.core, group) & core_places_up(x->config.core);
    }
    REACHED("fenced read");
    look_ask_encode_head(flags, f->keys_n, f->body);
    for (; places != 0 && f->calls_n < NODES_MAX; places &= places - 1) {
        struct fence_call *call = &f->calls[f->calls_n++];

        call->fence = f;
        call->place = (uint32_t)__builtin_ctz(places);
        if (flags == LOOK_FLAGS_OWN_FENCE) {
            txn_job_start_first(x, &call->job, &kind);
        } else {
            txn_job_start(x, NULL, &call->job, &kind);
        }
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
    const uint64_t age_ns = now_ns > former->rank.began_ns ? now_ns - former->rank.began_ns : 0;
    const uint64_t ns = FENCE_TRIPS * core_round_trip_ns(former->txns->config.core) +
                        (uint64_t)former->keys_n * KEY_US * US + age_ns / 4;

    return ns < FENCE_MS_MAX * MS ? FENCE_MS_MIN + (uint32_t)(ns / MS) : FENCE_MS_MAX;
}

static void send_own(struct own_fence *own, struct fence *f, bool lifts, struct bytes prefixes)
{
    struct writer w = {.to = {f->body, sizeof(f->body)}, .len = f->len};

    put_u64(&w, own->id);
    put_u8(&w, lifts);
    put_bytes(&w, prefixes);
    f->len = w.len;
    f->ms += DELIVERY_MS;
    if (f->keys_n == 0 && prefixes.n == 0) {
        f->renewed_id = own->id;
        own->renewals_n++;
    }
    own->has_part[f->part] = true;
    send_fence(own->txn->txns, f, LOOK_FLAGS_OWN_FENCE);
}

/* `own` is NULL for a reader. */
static void send_keys(struct txns *x, struct own_fence *own, struct fence *f)
{
    if (own == NULL) {
        send_fence(x, f, LOOK_FLAG_FENCE);
    } else {
        send_own(own, f, false, (struct bytes){0});
    }
}

static bool has_prefix_of(const struct own_fence *own, struct bytes key)
{
    struct bytes list = {own->prefixes, own->prefixes_len}, prefix;

    while (look_prefix_next(&list, &prefix)) {
        if (prefix.n <= key.n && key_space_of(prefix) == key_space_of(key) &&
            bytes_equal(prefix, (struct bytes){key.p, prefix.n})) {
            return true;
        }
    }
    return false;
}

static void fence_keys(struct txns *x, struct own_fence *own, const struct txn_key *first,
                       uint32_t ms)
{
    struct fence *filling[PARTS_MAX] = {0};

    for (const struct txn_key *k = first; k != NULL; k = k->next) {
        const struct bytes key = k->write.key;
        const uint32_t part = core_part_of(x->config.core, key);
        struct fence *f = filling[part];

        /* Only transactions write pages and leases, and those meet its intents. */
        if (own != NULL && (key_space_of(key) >= KEY_SPACE_DATABASES || has_prefix_of(own, key))) {
            continue;
        }
        if (f != NULL &&
            (f->keys_n == LOOK_KEYS_MAX || f->len + 2 + key.n + OWN_HEAD_LEN > sizeof(f->body))) {
            send_keys(x, own, f);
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
            send_keys(x, own, filling[part]);
        }
    }
}

void txn_fence(const struct txn *former, uint64_t now_ns)
{
    fence_keys(former->txns, NULL, former->keys, length_ms(former, now_ns));
}

/* ---- transactions that hold their keys ---- */

/* Sends a request without keys to the parts that have the fence, or to all if it has prefixes. */
static void send_to_parts(struct own_fence *own, bool lifts, struct bytes prefixes, uint32_t ms)
{
    struct txns *x = own->txn->txns;

    own->renewed_at_ns = x->now_ns;
    for (uint32_t part = 0; part < core_parts(x->config.core); part++) {
        struct fence *f = own->has_part[part] || prefixes.n > 0 ? new_fence(x, part, ms) : NULL;

        if (f != NULL) {
            send_own(own, f, lifts, prefixes);
        }
    }
}

/* Prefixes that do not fit stay unfenced. */
static void add_prefixes(struct own_fence *own, const struct txn *former)
{
    const struct txn_range *range = NULL;
    struct bytes prefix;

    while (txn_ranges_next_prefix(former, &range, &prefix)) {
        struct writer w = {.to = {own->prefixes, sizeof(own->prefixes)}, .len = own->prefixes_len};

        if (!has_prefix_of(own, prefix)) {
            put_u16(&w, (uint16_t)prefix.n);
            put_bytes(&w, prefix);
            own->prefixes_len = w.failed ? own->prefixes_len : w.len;
        }
    }
}

void txn_fence_begin(struct txn *t, struct txn *former)
{
    struct txns *x = t->txns;
    struct own_fence *own = former == NULL ? NULL : former->fence;

    if (t->fence != NULL || !core_has_own_fences(x->config.core)) {
        return;
    }
    if (own != NULL) {
        former->fence = NULL;
    } else if ((own = heap_zalloc(x->config.heap, sizeof(*own))) != NULL) {
        own->id = ++x->own_fences_made;
        own->next = x->own_fences;
        x->own_fences = own;
    } else {
        return;
    }
    t->fence = own;
    own->txn = t;
    own->unfenced = &t->keys;
    if (former != NULL) {
        add_prefixes(own, former);
        send_to_parts(own, false, (struct bytes){own->prefixes, own->prefixes_len},
                      length_ms(former, x->now_ns));
    }
}

void txns_fences_extend(struct txns *x)
{
    for (struct own_fence *own = x->own_fences; own != NULL; own = own->next) {
        const struct txn *t = own->txn;

        if (*own->unfenced != NULL) {
            fence_keys(x, own, *own->unfenced, length_ms(t, x->now_ns));
            own->unfenced = t->keys_end;
        }
    }
}

void txn_fence_renew(struct txn *t)
{
    if (t->fence != NULL && t->fence->renewals_n == 0 &&
        t->txns->now_ns - t->fence->renewed_at_ns >= RENEWAL_MS * MS) {
        send_to_parts(t->fence, false, (struct bytes){0}, RENEWAL_MS);
    }
}

void txn_fence_lift(struct txn *t)
{
    struct own_fence **at = &t->txns->own_fences;

    if (t->fence == NULL) {
        return;
    }
    send_to_parts(t->fence, true, (struct bytes){0}, RENEWAL_MS);
    while (*at != t->fence) {
        at = &(*at)->next;
    }
    *at = t->fence->next;
    heap_free(t->txns->config.heap, t->fence, sizeof(*t->fence));
    t->fence = NULL;
}
