// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/string/hyperloglog.h"

#include "common/check.h"
#include "common/codec.h"

#include <stdcountof.h>

enum {
    INDEX_BITS = 14,
    RANK_MAX = 64 - INDEX_BITS + 1,
    HEADER_LEN = 16,
    AT_ENCODING = 4,
    AT_COUNT = 8,
    DENSE_LEN = HEADER_LEN + HLL_REGISTERS * 6 / 8,
    SPARSE_LEN_MAX = 3000, /* Redis' default */
    SPARSE_VALUE_MAX = 32,
    SPARSE_RUN_MAX = 4, /* of registers that are not zero */
    RANKS = 64,
};
enum { DENSE, SPARSE };

/* The highest bit of the count says that it is stale. */
static const uint8_t header[HEADER_LEN] = {'H', 'Y', 'L', 'L', [HEADER_LEN - 1] = 0x80};

bool hll_has_header(struct bytes value)
{
    return value.n >= HEADER_LEN && memcmp(value.p, header, AT_ENCODING) == 0 &&
           (value.p[AT_ENCODING] == SPARSE ||
            (value.p[AT_ENCODING] == DENSE && value.n == DENSE_LEN));
}

bool hll_cached_count(struct bytes value, int64_t *ret)
{
    memcpy(ret, value.p + AT_COUNT, sizeof(*ret));
    return *ret >= 0;
}

bool hll_is_dense(struct bytes value)
{
    return value.p[AT_ENCODING] == DENSE;
}

/* ---- the runs of the sparse form ---- */

struct run {
    unsigned rank, n;
};

/* Reads the run at *at, which lies within the value. A run that is cut off is too long to fit. */
static ALWAYS_INLINE struct run get_run(struct bytes value, size_t *at)
{
    const unsigned first = value.p[(*at)++];

    if (first >= 0x80) {
        return (struct run){(first >> 2 & 0x1f) + 1, (first & 3) + 1};
    }
    if (first < 0x40) {
        return (struct run){0, first + 1};
    }
    if (*at == value.n) {
        return (struct run){0, HLL_REGISTERS + 1};
    }
    return (struct run){0, ((first & 0x3f) << 8 | value.p[(*at)++]) + 1};
}

static void put_run(struct writer *out, struct run r)
{
    if (r.rank == 0 && r.n > 64) {
        put_u8(out, (uint8_t)(0x40 | (r.n - 1) >> 8));
    }
    put_u8(out, (uint8_t)(r.rank == 0 ? r.n - 1 : 0x80 | (r.rank - 1) << 2 | (r.n - 1)));
}

/* ---- merging ---- */

static bool raise_register(struct hll *h, size_t i, unsigned value)
{
    const bool is_higher = value > h->registers[i];

    h->registers[i] = is_higher ? (uint8_t)value : h->registers[i];
    return is_higher;
}

static bool merge_sparse(struct hll *h, struct bytes value)
{
    size_t index = 0;

    for (size_t at = HEADER_LEN; at < value.n;) {
        const struct run r = get_run(value, &at);

        if (r.n > HLL_REGISTERS - index) {
            return false;
        }
        for (size_t i = 0; r.rank != 0 && i < r.n; i++) {
            (void)raise_register(h, index + i, r.rank);
        }
        index += r.n;
    }
    return index == HLL_REGISTERS;
}

/* Eight dense registers, each in a byte. It also reads the two bytes before them. */
static ALWAYS_INLINE uint64_t unpack_eight(const uint8_t *p)
{
    uint64_t x;

    memcpy(&x, p - 2, sizeof(x));
    x = (x >> 16 & 0xffffff) | x >> 40 << 32;
    x = (x & UINT64_C(0x00000fff00000fff)) | (x << 4 & UINT64_C(0x0fff00000fff0000));
    return (x & UINT64_C(0x003f003f003f003f)) | (x << 2 & UINT64_C(0x3f003f003f003f00));
}

bool hll_merge(struct hll *h, struct bytes value)
{
    const uint64_t tops = UINT64_C(0x8080808080808080);
    const uint8_t *p = value.p + HEADER_LEN;

    if (!hll_is_dense(value)) {
        return merge_sparse(h, value);
    }
    h->is_dense = true;
    for (size_t i = 0; i < HLL_REGISTERS; i += 8, p += 6) {
        const uint64_t theirs = unpack_eight(p);
        uint64_t ours, keeps;

        memcpy(&ours, h->registers + i, sizeof(ours));
        keeps = ((ours | tops) - theirs) & tops; /* in each byte in which ours is not lower */
        keeps -= keeps >> 7;
        ours = (ours & keeps) | (theirs & ~keeps);
        memcpy(h->registers + i, &ours, sizeof(ours));
    }
    return true;
}

/* ---- adding ---- */

/* Austin Appleby's MurmurHash64A, with Redis' seed. */
static uint64_t murmur(struct bytes element)
{
    const uint64_t factor = 0xc6a4a7935bd1e995U;
    struct reader in = {.rest = element};
    uint64_t hash = 0xadc83b19U ^ (element.n * factor), tail = 0;

    while (in.rest.n >= sizeof(hash)) {
        const uint64_t word = get_u64(&in) * factor;

        hash = (hash ^ ((word ^ word >> 47) * factor)) * factor;
    }
    if (in.rest.n > 0) {
        memcpy(&tail, in.rest.p, in.rest.n);
        hash = (hash ^ tail) * factor;
    }
    hash = (hash ^ hash >> 47) * factor;
    return hash ^ hash >> 47;
}

struct hll_update hll_update_for(struct bytes element)
{
    const uint64_t hash = murmur(element);
    const int zeros = __builtin_ctzll(hash >> INDEX_BITS | UINT64_C(1) << (RANK_MAX - 1));

    return (struct hll_update){hash % HLL_REGISTERS, (unsigned)zeros + 1};
}

bool hll_add(struct hll *h, struct hll_update u)
{
    return raise_register(h, u.index, u.rank);
}

static enum hll_effect edit_dense(struct bytes value, struct hll_update u, struct hll_edit *ret)
{
    const size_t at = HEADER_LEN + (size_t)u.index / 4 * 3; /* Four registers fill three bytes. */
    const unsigned shift = u.index % 4 * 6;
    uint32_t four = 0;

    memcpy(&four, value.p + at, 3);
    if ((four >> shift & 0x3f) >= u.rank) {
        return HLL_UNCHANGED;
    }
    four = (four & ~(0x3fU << shift)) | u.rank << shift;
    *ret = (struct hll_edit){.at = at, .old_n = 3, .n = 3};
    memcpy(ret->bytes, &four, 3);
    return HLL_EDITED;
}

/* Encodes runs, of which some may be empty, and joins equal neighbours that fit into one. */
static void put_joined_runs(struct writer *out, const struct run *runs, size_t n)
{
    struct run open = {0};

    for (size_t i = 0; i < n; i++) {
        if (runs[i].rank == open.rank && (open.rank == 0 || open.n + runs[i].n <= SPARSE_RUN_MAX)) {
            open.n += runs[i].n;
        } else if (runs[i].n > 0) {
            if (open.n > 0) {
                put_run(out, open);
            }
            open = runs[i];
        }
    }
    put_run(out, open);
}

/* Splits the run that has the register, and writes it again together with its two neighbours. */
static enum hll_effect edit_sparse(struct bytes value, struct hll_update u, struct hll_edit *ret)
{
    struct writer out = {.to = {ret->bytes, sizeof(ret->bytes)}};
    struct run previous = {0}, found = {0}, next = {0};
    size_t previous_at = HEADER_LEN, found_at = HEADER_LEN, at = HEADER_LEN, edit_end, total;
    unsigned end = 0; /* the register behind the found run */

    while (end <= u.index && at < value.n) {
        previous_at = found_at;
        found_at = at;
        found = get_run(value, &at);
        end += found.n;
    }
    if (end <= u.index || end > HLL_REGISTERS || u.rank > SPARSE_VALUE_MAX) {
        return HLL_NEEDS_DECODING;
    }
    if (previous_at < found_at) {
        previous = get_run(value, &(size_t){previous_at});
    }
    if (at < value.n) {
        next = get_run(value, &at);
    }
    edit_end = at;
    for (total = (size_t)end + next.n; at < value.n;) {
        total += get_run(value, &at).n;
    }
    if (total != HLL_REGISTERS) {
        return HLL_NEEDS_DECODING;
    }
    if (found.rank >= u.rank) {
        return HLL_UNCHANGED;
    }
    const struct run runs[] = {previous,
                               {found.rank, u.index - (end - found.n)},
                               {u.rank, 1},
                               {found.rank, end - u.index - 1},
                               next};

    put_joined_runs(&out, runs, countof(runs));
    CHECK(!out.failed);
    ret->at = previous_at;
    ret->old_n = edit_end - previous_at;
    ret->n = out.len;
    return value.n - ret->old_n + ret->n > SPARSE_LEN_MAX ? HLL_NEEDS_DECODING : HLL_EDITED;
}

enum hll_effect hll_find_edit(struct bytes value, struct hll_update u, struct hll_edit *ret)
{
    return hll_is_dense(value) ? edit_dense(value, u, ret) : edit_sparse(value, u, ret);
}

struct hll_edit hll_stale_header(struct bytes value)
{
    struct hll_edit e = {.at = AT_ENCODING, .old_n = sizeof(e.bytes), .n = sizeof(e.bytes)};

    _Static_assert(AT_ENCODING + sizeof(e.bytes) == HEADER_LEN, "it covers the header's end");
    memcpy(e.bytes, header + AT_ENCODING, e.n);
    e.bytes[0] = value.p[AT_ENCODING];
    return e;
}

/* ---- Otmar Ertl's estimator, which Redis uses too ---- */

/* Both series have converged to a double's precision by then. */
enum { TERMS = 64 };

/* Newton's method, for 0 < x <= 1. */
static double square_root(double x)
{
    double root = 1;

    for (int i = 0; i < TERMS; i++) {
        root = (root + x / root) / 2;
    }
    return root;
}

/* Corrects for the share x < 1 of registers that are empty. */
static double sigma(double x)
{
    double sum = x, weight = 1;

    for (int i = 0; i < TERMS; i++) {
        x *= x;
        sum += x * weight;
        weight *= 2;
    }
    return sum;
}

/* Corrects for the share 1 - x of registers that are full. */
static double tau(double x)
{
    double sum = 1 - x, weight = 1;

    if (x <= 0 || x >= 1) {
        return 0;
    }
    for (int i = 0; i < TERMS; i++) {
        x = square_root(x);
        weight /= 2;
        sum -= (1 - x) * (1 - x) * weight;
    }
    return sum / 3;
}

static int64_t estimate(const unsigned histogram[static RANKS])
{
    const double m = HLL_REGISTERS, alpha = 0.721347520444481703680; /* 1 / (2 ln 2) */
    double sum;

    if (histogram[0] == HLL_REGISTERS) {
        return 0;
    }
    sum = m * tau((m - histogram[RANK_MAX]) / m);
    for (size_t rank = RANK_MAX - 1; rank > 0; rank--) {
        sum = (sum + histogram[rank]) / 2;
    }
    sum += m * sigma(histogram[0] / m);
    return alpha * m * m < sum * 0x1p62 ? (int64_t)(alpha * m * m / sum + 0.5) : INT64_MAX;
}

static ALWAYS_INLINE void count_eight(unsigned histogram[static RANKS], uint64_t ranks)
{
#pragma GCC unroll 8
    for (unsigned i = 0; i < 8; i++) {
        histogram[ranks >> (8 * i) & (RANKS - 1)]++;
    }
}

int64_t hll_count(const struct hll *h)
{
    unsigned histogram[RANKS] = {0};

    for (size_t i = 0; i < HLL_REGISTERS; i += 8) {
        uint64_t ranks;

        memcpy(&ranks, h->registers + i, sizeof(ranks));
        if (ranks == 0) {
            histogram[0] += 8;
        } else {
            count_eight(histogram, ranks);
        }
    }
    return estimate(histogram);
}

bool hll_count_stored(struct bytes value, int64_t *ret)
{
    unsigned histogram[RANKS] = {0};
    size_t total = 0;

    if (hll_is_dense(value)) {
        for (size_t at = HEADER_LEN; at < DENSE_LEN; at += 6, total += 8) {
            count_eight(histogram, unpack_eight(value.p + at));
        }
    } else {
        for (size_t at = HEADER_LEN; at < value.n && total <= HLL_REGISTERS;) {
            const struct run r = get_run(value, &at);

            histogram[r.rank] += r.n;
            total += r.n;
        }
    }
    if (total == HLL_REGISTERS) {
        *ret = estimate(histogram);
    }
    return total == HLL_REGISTERS;
}

/* ---- encoding ---- */

/* False: it needs the dense form. */
static bool encode_sparse(const struct hll *h, struct writer *out)
{
    for (size_t at = 0, run; at < HLL_REGISTERS && !out->failed; at += run) {
        const unsigned value = h->registers[at];

        run = 1;
        while (value == 0 && at + run + 8 <= HLL_REGISTERS &&
               memcmp(h->registers + at + run, &(uint64_t){0}, 8) == 0) {
            run += 8;
        }
        while (at + run < HLL_REGISTERS && h->registers[at + run] == value &&
               (value == 0 || run < SPARSE_RUN_MAX)) {
            run++;
        }
        if (value > SPARSE_VALUE_MAX) {
            return false;
        }
        put_run(out, (struct run){value, (unsigned)run});
    }
    return !out->failed;
}

void hll_encode(const struct hll *h, struct buffer *to)
{
    uint8_t *p = buffer_extend(to, DENSE_LEN);
    struct writer sparse = {.to = {p, SPARSE_LEN_MAX}, .len = HEADER_LEN};

    if (p == NULL) {
        return;
    }
    memcpy(p, header, HEADER_LEN);
    if (!h->is_dense && encode_sparse(h, &sparse)) {
        p[AT_ENCODING] = SPARSE;
        to->end -= DENSE_LEN - sparse.len;
        return;
    }
    p += HEADER_LEN;
    for (const uint8_t *r = h->registers; r < h->registers + HLL_REGISTERS; r += 4, p += 3) {
        const uint32_t four =
            r[0] | (uint32_t)r[1] << 6 | (uint32_t)r[2] << 12 | (uint32_t)r[3] << 18;

        memcpy(p, &four, 3);
    }
}
