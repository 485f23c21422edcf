// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/string/hyperloglog.h"

#include "common/codec.h"

enum {
    INDEX_BITS = 14,
    RANK_MAX = 64 - INDEX_BITS + 1,
    HEADER_LEN = 16,
    AT_ENCODING = 4,
    AT_COUNT = 8,
    DENSE_LEN = HEADER_LEN + HLL_REGISTERS * 6 / 8,
    SPARSE_LEN_MAX = 3000, /* Redis' default */
    SPARSE_VALUE_MAX = 32,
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

static bool raise_register(struct hll *h, size_t i, unsigned value)
{
    const bool is_higher = value > h->registers[i];

    h->registers[i] = is_higher ? (uint8_t)value : h->registers[i];
    return is_higher;
}

static bool merge_sparse(struct hll *h, struct reader in)
{
    size_t at = 0;

    while (in.rest.n > 0) {
        const unsigned first = get_u8(&in);
        size_t run = first >= 0x80 ? first & 3 : first & 0x3f;

        run = 1 + (first >> 6 == 1 ? run << 8 | get_u8(&in) : run);
        if (run > HLL_REGISTERS - at) {
            return false;
        }
        for (size_t i = 0; first >= 0x80 && i < run; i++) {
            (void)raise_register(h, at + i, (first >> 2 & 0x1f) + 1);
        }
        at += run;
    }
    return !in.failed && at == HLL_REGISTERS;
}

bool hll_merge(struct hll *h, struct bytes value)
{
    const uint8_t *p = value.p + HEADER_LEN;

    if (value.p[AT_ENCODING] == SPARSE) {
        return merge_sparse(h, (struct reader){.rest = {p, value.n - HEADER_LEN}});
    }
    h->is_dense = true;
    for (size_t i = 0; i < HLL_REGISTERS; i += 4, p += 3) {
        const uint32_t four = p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16;

        for (size_t k = 0; k < 4; k++) {
            (void)raise_register(h, i + k, four >> (6 * k) & 0x3f);
        }
    }
    return true;
}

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

bool hll_add(struct hll *h, struct bytes element)
{
    const uint64_t hash = murmur(element);
    const int zeros = __builtin_ctzll(hash >> INDEX_BITS | UINT64_C(1) << (RANK_MAX - 1));

    return raise_register(h, hash % HLL_REGISTERS, (unsigned)zeros + 1);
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

int64_t hll_count(const struct hll *h)
{
    const double m = HLL_REGISTERS, alpha = 0.721347520444481703680; /* 1 / (2 ln 2) */
    unsigned histogram[64] = {0};
    double sum;

    for (size_t i = 0; i < HLL_REGISTERS; i++) {
        histogram[h->registers[i]]++;
    }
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

/* ---- encoding ---- */

/* False: it needs the dense form. */
static bool encode_sparse(const struct hll *h, struct writer *out)
{
    for (size_t at = 0, run; at < HLL_REGISTERS && !out->failed; at += run) {
        const unsigned value = h->registers[at];

        run = 1;
        while (at + run < HLL_REGISTERS && h->registers[at + run] == value &&
               (value == 0 || run < 4)) {
            run++;
        }
        if (value > SPARSE_VALUE_MAX) {
            return false;
        }
        if (value == 0 && run > 64) {
            put_u8(out, (uint8_t)(0x40 | (run - 1) >> 8));
        }
        put_u8(out, (uint8_t)(value == 0 ? run - 1 : 0x80 | (value - 1) << 2 | (run - 1)));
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
