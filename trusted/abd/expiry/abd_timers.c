// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/expiry/abd_timers.h"

enum {
    TICK_MS = 64,
    SHORT_TTL_MS = 5000,
    GRACE_MS = 20, /* The other timers have started a little later. */
    TURNS_MAX = 2,
    WHEEL_SHARE = 32, /* of the heap */
    CHUNK_BYTES = 1024,
    ENTRY_HEAD = 4 + 2, /* timestamp and length of the key */
    REST_MS = 100,      /* between two passes of the walk */
    /* A shard notices a sleep of its machine only when it is polled (EXP-12). */
    SLEEP_MS_MAX = 5000,
};

_Static_assert(SHORT_TTL_MS + GRACE_MS + TURNS_MAX * ABD_TURN_MS < ABD_WHEEL_SLOTS * TICK_MS,
               "the wheel reaches to the last turn");

struct abd_wheel_chunk {
    struct abd_wheel_chunk *next;
    uint16_t size, read, written; /* the last two count from `bytes` */
    uint8_t bytes[];
};

static bool is_off(const struct abd *a)
{
    return a->config.reap_ns == 0 || abd_has_plant(a, ABD_PLANT_NO_REAPER);
}

static uint64_t ns_of(const struct abd *a, uint64_t ms)
{
    return ms > a->expiry.ahead_ms ? (ms - a->expiry.ahead_ms) * ABD_MS : 0;
}

/* The voters that are up take turns in an order that the tag picks, so that they do not outbid each
 * other. Each coordinator counts its timestamps up, so they are mixed first. */
uint64_t abd_turn_ms(const struct abd *a, struct tag tag, const struct value_head *h)
{
    uint8_t able = (a->quorum.voters & a->up) | a->self_bit;
    uint32_t mixed = (uint32_t)(tag.ts * UINT64_C(0x9e3779b97f4a7c15) >> 40);
    uint32_t turn = (mixed + abd_set_n(able & (uint8_t)(a->self_bit - 1))) % abd_set_n(able);

    return h->watch.ends_ms + GRACE_MS + lesser(turn, TURNS_MAX) * ABD_TURN_MS;
}

/* ---- timers that are left to the walk ---- */

uint64_t abd_walk_next_ns(const struct abd *a)
{
    uint64_t now_ms = abd_timer_now(a), at_ms = a->expiry.reaper.soonest_ms;

    if (at_ms == ABD_NEVER || is_off(a)) {
        return ABD_NEVER;
    }
    at_ms = at_ms > now_ms + REST_MS ? at_ms : now_ms + REST_MS;
    return ns_of(a, lesser(at_ms, now_ms + SLEEP_MS_MAX));
}

static void add_to(struct abd_ttl_class *classes, uint64_t ttl_ms, uint64_t at_ms, uint32_t size)
{
    struct abd_ttl_class *c =
        &classes[lesser(63U - (unsigned)__builtin_clzll(ttl_ms | 1), ABD_TTL_CLASSES - 1)];

    c->first_ms = c->n == 0 || at_ms < c->first_ms ? at_ms : c->first_ms;
    c->last_ms = at_ms > c->last_ms ? at_ms : c->last_ms;
    c->n++;
    c->bytes += size;
}

static void count_for_next_pass(struct abd *a, uint64_t ttl_ms, uint64_t ends_ms, uint64_t at_ms,
                                uint32_t size)
{
    struct abd_reaper *r = &a->expiry.reaper;

    add_to(r->recount, ttl_ms, ends_ms, size);
    if (at_ms < r->soonest_ms) {
        r->soonest_ms = at_ms;
        if (!r->walking && abd_walk_next_ns(a) < r->step_ns) {
            r->step_ns = abd_walk_next_ns(a);
            abd_expiry_wake(a, r->step_ns);
        }
    }
}

void abd_timer_retry(struct abd *a, uint64_t at_ms, uint32_t size)
{
    add_to(a->expiry.reaper.classes, 0, abd_timer_now(a), size);
    count_for_next_pass(a, 0, abd_timer_now(a), at_ms, size);
}

void abd_timer_recount(struct abd *a, const struct value_head *h, uint64_t at_ms, uint32_t size)
{
    if (h->ttl_ms > SHORT_TTL_MS || h->watch.ends_ms <= a->expiry.wheel.complete_ms ||
        h->watch.ends_ms <= abd_timer_now(a)) {
        count_for_next_pass(a, h->ttl_ms, h->watch.ends_ms, at_ms, size);
    }
}

struct abd_overdue abd_walk_overdue(const struct abd *a)
{
    enum { WHOLE = 1 << 16 };
    const struct abd_reaper *r = &a->expiry.reaper;
    uint64_t now_ms = abd_timer_now(a);
    struct abd_overdue o = {0};

    for (unsigned i = 0; i < ABD_TTL_CLASSES; i++) {
        const struct abd_ttl_class *c = &r->classes[i];

        if (c->n != 0 && c->first_ms <= now_ms) {
            uint64_t part = now_ms >= c->last_ms
                                ? WHOLE
                                : (now_ms - c->first_ms) * WHOLE / (c->last_ms - c->first_ms);

            o.n += c->n * part / WHOLE;
            o.bytes += c->bytes / WHOLE * part + c->bytes % WHOLE * part / WHOLE;
        }
    }
    o.n -= lesser(o.n, r->found_n);
    o.bytes -= lesser(o.bytes, r->found_bytes);
    return o;
}

/* ---- the wheel ---- */

/* The wheel only saves walking, so it takes no memory that others are short of. */
static struct abd_wheel_chunk *add_chunk(struct abd *a, size_t slot, size_t len)
{
    struct abd_wheel *w = &a->expiry.wheel;
    size_t size = sizeof(struct abd_wheel_chunk) + len;
    struct abd_wheel_chunk *c = NULL;

    size = size > CHUNK_BYTES ? size : CHUNK_BYTES;
    if (w->bytes + size <= abd_heap_share(a) / WHEEL_SHARE && abd_heap_has_spare(a)) {
        c = heap_alloc(a->heap, size);
    }
    if (c != NULL) {
        *c = (struct abd_wheel_chunk){.next = w->slots[slot], .size = (uint16_t)size};
        w->slots[slot] = c;
        w->bytes += size;
    }
    return c;
}

static bool enqueue(struct abd *a, struct bytes key, struct tag tag, uint64_t at_ms)
{
    struct abd_wheel *w = &a->expiry.wheel;
    uint64_t tick = (at_ms + TICK_MS - 1) / TICK_MS;
    const uint32_t ts = (uint32_t)tag.ts;
    const uint16_t key_len = (uint16_t)key.n;
    struct abd_wheel_chunk *c;
    uint8_t *to;

    w->tick = w->n == 0 ? abd_timer_now(a) / TICK_MS : w->tick;
    tick = tick > w->tick ? tick : w->tick;
    if (tick - w->tick >= ABD_WHEEL_SLOTS) {
        return false;
    }
    c = w->slots[tick % ABD_WHEEL_SLOTS];
    if (c == NULL || sizeof(*c) + c->written + ENTRY_HEAD + key.n > c->size) {
        c = add_chunk(a, tick % ABD_WHEEL_SLOTS, ENTRY_HEAD + key.n);
        if (c == NULL) {
            return false;
        }
        abd_expiry_wake(a, ns_of(a, tick * TICK_MS));
    }
    to = c->bytes + c->written;
    memcpy(to, &ts, sizeof(ts));
    memcpy(to + sizeof(ts), &key_len, sizeof(key_len));
    bytes_copy(to + ENTRY_HEAD, key);
    c->written = (uint16_t)(c->written + ENTRY_HEAD + key.n);
    w->counts[tick % ABD_WHEEL_SLOTS]++;
    w->n++;
    return true;
}

static NOINLINE void add_with_turn(struct abd *a, struct bytes key, struct tag tag,
                                   const struct value_head *h, uint32_t size)
{
    struct abd_wheel *w = &a->expiry.wheel;
    const uint64_t at_ms = abd_turn_ms(a, tag, h);

    if (h->ttl_ms <= SHORT_TTL_MS) {
        w->key_size = size;
        if (!is_off(a) && enqueue(a, key, tag, at_ms)) {
            return;
        }
        w->complete_ms = h->watch.ends_ms > w->complete_ms ? h->watch.ends_ms : w->complete_ms;
    }
    add_to(a->expiry.reaper.classes, h->ttl_ms, h->watch.ends_ms, size);
    count_for_next_pass(a, h->ttl_ms, h->watch.ends_ms, at_ms, size);
}

void abd_timer_add(struct abd *a, struct bytes key, struct tag tag, const struct value_head *h,
                   uint32_t size)
{
    struct abd_reaper *r = &a->expiry.reaper;
    const uint64_t ttl_ms = h->ttl_ms, ends_ms = h->watch.ends_ms;

    if (ttl_ms != 0) { /* The start of a timer is rounded up. */
        a->expiry.late.newest_ms = abd_timer_now(a) + 1;
    }
    /* Most long timers end after the next pass has begun, and then their turn does not matter. */
    if (ttl_ms > SHORT_TTL_MS && ends_ms + GRACE_MS >= r->soonest_ms) {
        add_to(r->classes, ttl_ms, ends_ms, size);
        add_to(r->recount, ttl_ms, ends_ms, size);
    } else if (ttl_ms != 0) {
        add_with_turn(a, key, tag, h, size);
    }
}

bool abd_wheel_peek(struct abd *a, struct bytes *ret_key, uint32_t *ret_ts)
{
    struct abd_wheel *w = &a->expiry.wheel;
    uint64_t now = abd_timer_now(a) / TICK_MS;
    const struct abd_wheel_chunk *c;
    uint16_t key_len;

    while (w->n != 0 && w->tick < now && w->slots[w->tick % ABD_WHEEL_SLOTS] == NULL) {
        w->tick++;
    }
    c = w->slots[w->tick % ABD_WHEEL_SLOTS];
    if (c == NULL) {
        return false;
    }
    memcpy(ret_ts, c->bytes + c->read, sizeof(*ret_ts));
    memcpy(&key_len, c->bytes + c->read + sizeof(*ret_ts), sizeof(key_len));
    *ret_key = (struct bytes){c->bytes + c->read + ENTRY_HEAD, key_len};
    return true;
}

static void drop_chunk(struct abd *a, size_t slot)
{
    struct abd_wheel *w = &a->expiry.wheel;
    struct abd_wheel_chunk *c = w->slots[slot];

    w->slots[slot] = c->next;
    w->bytes -= c->size;
    heap_free(a->heap, c, c->size);
}

void abd_wheel_pop(struct abd *a)
{
    struct abd_wheel *w = &a->expiry.wheel;
    size_t slot = w->tick % ABD_WHEEL_SLOTS;
    struct abd_wheel_chunk *c = w->slots[slot];
    uint16_t key_len;

    memcpy(&key_len, c->bytes + c->read + sizeof(uint32_t), sizeof(key_len));
    c->read = (uint16_t)(c->read + ENTRY_HEAD + key_len);
    w->counts[slot]--;
    w->n--;
    if (c->read == c->written) {
        drop_chunk(a, slot);
    }
}

uint64_t abd_wheel_next_ns(const struct abd *a)
{
    const struct abd_wheel *w = &a->expiry.wheel;
    uint64_t tick = w->tick;

    if (w->n == 0) {
        return ABD_NEVER;
    }
    while (w->slots[tick % ABD_WHEEL_SLOTS] == NULL) {
        tick++;
    }
    return ns_of(a, tick * TICK_MS);
}

uint64_t abd_wheel_overdue(const struct abd *a)
{
    const struct abd_wheel *w = &a->expiry.wheel;
    uint64_t now = abd_timer_now(a) / TICK_MS, n = 0;

    for (uint64_t tick = w->tick; tick <= now && n < w->n; tick++) {
        n += w->counts[tick % ABD_WHEEL_SLOTS];
    }
    return n;
}

void abd_wheel_clear(struct abd *a)
{
    struct abd_wheel *w = &a->expiry.wheel;

    for (size_t slot = 0; slot < ABD_WHEEL_SLOTS; slot++) {
        while (w->slots[slot] != NULL) {
            drop_chunk(a, slot);
        }
        w->counts[slot] = 0;
    }
    w->n = 0;
    w->complete_ms = greater(w->complete_ms, abd_timer_now(a) + SHORT_TTL_MS + 1);
}
