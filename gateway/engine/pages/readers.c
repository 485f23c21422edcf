// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/pages/readers.h"

#include "common/codec.h"

/* A gateway counts its serial numbers up from a random start, and stays within this distance of a
 * birth while a lease lasts. Those of large leaves have one more bit set (OBJ-12). */
static const uint64_t SERIALS_OF_GATEWAY = UINT64_C(1) << 36, LARGE_LEAF_BIT = UINT64_C(1) << 62;

static const struct listed_reader ANONYMOUS = {READER_ANONYMOUS, UINT64_MAX, UINT32_MAX};

void readers_decode(struct bytes value, struct readers *ret)
{
    struct reader r = {.rest = value};

    ret->clock = get_u64(&r);
    ret->n = get_u8(&r);
    ret->births_n = get_u8(&r);
    r.failed |= ret->n == 0 || ret->n > READERS_MAX || ret->births_n > READERS_BIRTHS_MAX;
    for (size_t i = 0; i < ret->n && !r.failed; i++) {
        ret->at[i].joined = get_u64(&r);
        ret->at[i].rooted = get_u64(&r);
        ret->at[i].left_ms = get_u32(&r);
    }
    for (size_t i = 0; i < ret->births_n && !r.failed; i++) {
        ret->births[i].first_serial = get_u64(&r);
        ret->births[i].time = get_u64(&r);
    }
    if (!reader_done(&r)) {
        ret->clock = ret->births_n = 0;
        ret->n = 1;
        ret->at[0] = ANONYMOUS;
    }
}

struct bytes readers_encode(const struct readers *r, uint8_t to[static READERS_BYTES_MAX])
{
    struct writer w = {.to.n = READERS_BYTES_MAX};

    w.to.p = to;
    put_u64(&w, r->clock);
    put_u8(&w, (uint8_t)r->n);
    put_u8(&w, (uint8_t)r->births_n);
    for (size_t i = 0; i < r->n; i++) {
        put_u64(&w, r->at[i].joined);
        put_u64(&w, r->at[i].rooted);
        put_u32(&w, r->at[i].left_ms);
    }
    for (size_t i = 0; i < r->births_n; i++) {
        put_u64(&w, r->births[i].first_serial);
        put_u64(&w, r->births[i].time);
    }
    return (struct bytes){to, w.len};
}

/* ---- for readers ---- */

uint32_t readers_ttl_ms(const struct readers *r)
{
    uint32_t ms = 0;

    for (size_t i = 0; i < r->n; i++) {
        ms = r->at[i].left_ms > ms ? r->at[i].left_ms : ms;
    }
    return ms;
}

void readers_remove(struct readers *r, struct listed_reader *reader)
{
    r->n--;
    memmove(reader, reader + 1, (size_t)(r->at + r->n - reader) * sizeof(*reader));
}

/* The store's timer tells how much time has passed, so no two gateways compare their clocks. */
void readers_age(struct readers *r, uint64_t left_ms)
{
    const uint32_t ttl_ms = readers_ttl_ms(r);
    const uint32_t passed_ms = ttl_ms > left_ms ? ttl_ms - (uint32_t)left_ms : 0;

    for (size_t i = r->n; i-- > 0;) {
        if (r->at[i].left_ms <= passed_ms) {
            readers_remove(r, &r->at[i]);
        } else {
            r->at[i].left_ms -= passed_ms;
        }
    }
}

struct listed_reader *readers_find(struct readers *r, uint64_t joined)
{
    for (size_t i = 0; i < r->n; i++) {
        if (r->at[i].joined == joined) {
            return &r->at[i];
        }
    }
    return NULL;
}

struct listed_reader *readers_join(struct readers *r, uint64_t random)
{
    if (r->n == READERS_MAX) {
        r->at[0] = ANONYMOUS;
        return &r->at[0];
    }
    /* The markers of an earlier lease must not seem to be of this one. */
    r->clock = (r->clock == 0 ? random >> 1 : r->clock) + 1;
    r->at[r->n] = (struct listed_reader){.joined = r->clock, .rooted = UINT64_MAX};
    return &r->at[r->n++];
}

/* ---- for writers and the sweep ---- */

/* 0: the page may be older than any reader. */
static uint64_t birth_of(const struct readers *r, uint64_t serial)
{
    for (size_t i = r->births_n; i-- > 0;) {
        if ((serial & ~LARGE_LEAF_BIT) - r->births[i].first_serial < SERIALS_OF_GATEWAY) {
            return r->births[i].time;
        }
    }
    return 0;
}

bool readers_note_birth(struct readers *r, uint64_t first_serial)
{
    const uint64_t known = birth_of(r, first_serial);
    bool is_news = false;

    for (size_t i = 0; i < r->n; i++) {
        is_news |= known < r->at[i].rooted && r->at[i].rooted <= r->clock;
    }
    if (!is_news) {
        return false;
    }
    if (r->births_n == READERS_BIRTHS_MAX) {
        memmove(r->births, r->births + 1, --r->births_n * sizeof(r->births[0]));
    }
    r->births[r->births_n++] = (struct page_birth){first_serial, r->clock};
    return true;
}

const struct listed_reader *readers_reaching(const struct readers *r, uint64_t serial)
{
    const uint64_t birth = birth_of(r, serial);

    for (size_t i = 0; i < r->n; i++) {
        if (birth < r->at[i].rooted) {
            return &r->at[i];
        }
    }
    return NULL;
}

bool readers_need(const struct readers *r, struct bytes marker)
{
    struct reader head = {.rest = marker};
    const uint64_t oldest = get_u64(&head), newest = get_u64(&head);

    for (size_t i = 0; i < r->n; i++) {
        if (r->at[i].joined == READER_ANONYMOUS ||
            (r->at[i].joined >= oldest && r->at[i].joined <= newest)) {
            return true;
        }
    }
    return false;
}
