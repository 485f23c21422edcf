// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/vector.h"

#include "gateway/json/text.h"

#include <float.h>
#include <math.h>

#ifdef __x86_64__
#include <immintrin.h>
#endif

static constexpr double CODE_MAX = 127 * 256;
enum { BLOCK = 512 }; /* So many products of a byte and a code fit into 32 bits. */

/* Between these limits of its squared length, no step in double overflows or loses a vector. A
 * longer one is refused, and a shorter one is zero. Only FLOAT64 reaches them. */
static constexpr double SQUARE_MIN = 0x1p-400;
static constexpr double SQUARE_MAX = 0x1p400;

static const struct {
    size_t size;
    int fraction_bits, exponent_min; /* of a floating-point type */
    double min, max;
} types[] = {
    [FLOAT32] = {4, 23, -126, -0x1.fffffep127, 0x1.fffffep127},
    [FLOAT64] = {8, 52, -1022, -DBL_MAX, DBL_MAX},
    [FLOAT16] = {2, 10, -14, -65504, 65504},
    [BFLOAT16] = {2, 7, -126, -0x1.fep127, 0x1.fep127},
    [INT8] = {1, 0, 0, -128, 127},
    [UINT8] = {1, 0, 0, 0, 255},
};

size_t vector_size(const struct field *f)
{
    return f->dimensions * types[f->vector_type].size;
}

static inline double float_of_bits(uint32_t bits)
{
    float number;

    memcpy(&number, &bits, sizeof(number));
    return (double)number;
}

static inline double number_from_binary(enum vector_type type, const uint8_t *p)
{
    uint32_t bits;
    double number;

    switch (type) {
    case FLOAT32:
        memcpy(&bits, p, sizeof(bits));
        return float_of_bits(bits);
    case FLOAT64:
        memcpy(&number, p, sizeof(number));
        return number;
    case FLOAT16: /* Its exponent's bias is less than a float's by 112. */
        number = float_of_bits((p[1] & 0x80U) << 24 | (p[1] & 0x7fU) << 21 | (uint32_t)p[0] << 13);
        return (p[1] & 0x7c) == 0x7c ? (double)NAN : number * 0x1p112;
    case BFLOAT16:
        return float_of_bits((uint32_t)p[1] << 24 | (uint32_t)p[0] << 16);
    case INT8:
        return (int8_t)*p;
    case UINT8:
        break;
    }
    return *p;
}

/* Rounds to the type, so that an array and its binary form are one vector. NaN: it does not fit. */
static double number_from_json(enum vector_type type, struct bytes text)
{
    double x = json_type_of(text) == JSON_NUMBER ? json_to_double(text) : (double)NAN;

    if (type == FLOAT32) {
        x = (double)(float)x;
    } else if (types[type].size == 2 && isnormal(x)) {
        const int exponent = ilogb(fmax(fabs(x), ldexp(1, types[type].exponent_min)));
        const double unit = ldexp(1, exponent - types[type].fraction_bits);

        x = rint(x / unit) * unit;
    } else if (types[type].size == 1 && x != rint(x)) {
        return (double)NAN;
    }
    return x >= types[type].min && x <= types[type].max ? x : (double)NAN;
}

static double product_of(const double *x, const double *y, size_t n)
{
    double even = 0, odd = 0; /* Two sums do not wait for each other. */

    for (size_t i = 0; i + 1 < n; i += 2) {
        even += x[i] * y[i];
        odd += x[i + 1] * y[i + 1];
    }
    return even + odd + (n % 2 == 1 ? x[n - 1] * y[n - 1] : 0);
}

double *vector_read(struct job *job, const struct field *f, span_array values, bool is_json)
{
    const enum vector_type type = f->vector_type;
    const size_t n = f->dimensions;
    const bool fits = is_json ? values.n == n : values.n == 1 && values.items->n == vector_size(f);
    double *x = fits ? job_take(job, n, sizeof(*x)) : nullptr;

    if (x == nullptr) {
        return nullptr;
    }
    for (size_t i = 0; is_json && i < n && job_spend(job, 50); i++) {
        x[i] = number_from_json(type, values.items[i]);
    }
    for (size_t i = 0; !is_json && i < n; i++) {
        x[i] = number_from_binary(type, values.items->p + i * types[type].size);
    }
    const double square = product_of(x, x, n);

    if (square < SQUARE_MIN) {
        memset(x, 0, n * sizeof(*x));
    }
    return job_spend(job, 6 * n) && square <= SQUARE_MAX ? x : nullptr;
}

double vector_length(const struct field *f, const double *x)
{
    return sqrt(product_of(x, x, f->dimensions));
}

double vector_distance(const struct field *f, const double *x, const double *y)
{
    const size_t n = f->dimensions;
    double sum = 0;

    if (f->metric == METRIC_IP) {
        return 1 - product_of(x, y, n);
    }
    if (f->metric == METRIC_COSINE) {
        const double lengths = sqrt(product_of(x, x, n) * product_of(y, y, n));

        return lengths == 0 ? 1 : fmax(1 - product_of(x, y, n) / lengths, 0);
    }
    for (size_t i = 0; i < n; i++) {
        sum += (x[i] - y[i]) * (x[i] - y[i]);
    }
    return sum;
}

/* The factor covers the rounding to float. */
static float length_above(int64_t square)
{
    return (float)(sqrt((double)square) * (1 + 0x1p-20));
}

struct vector_summary vector_encode(const struct field *f, const double *x, const double *axis,
                                    int16_t *codes)
{
    const size_t n = f->dimensions;
    const double length = vector_length(f, x), along = axis == nullptr ? 0 : product_of(x, axis, n);
    const double *u = axis == nullptr ? x : axis;
    const double norm = f->metric == METRIC_COSINE && length > 0 ? length : 1;
    double top = 0x1p-300; /* The product of two scales must not underflow. */
    int64_t square = 0;

    for (size_t i = 0; i < n; i++) {
        const double rest = fabs(x[i] - along * u[i]);

        top = top > rest ? top : rest;
    }
    const double factor = CODE_MAX / top;

    for (size_t i = 0; i < n; i++) {
        /* The conversion truncates, which rounds down what the offset has made positive. */
        const int64_t code = (int64_t)((x[i] - along * u[i]) * factor + 32768.5) - 32768;

        codes[i] = (int16_t)code;
        square += code * code;
    }
    return (struct vector_summary){.along = along / norm,
                                   .scale = top / CODE_MAX / norm,
                                   .length = length / norm,
                                   .codes_length = length_above(square)};
}

void vector_split(const struct field *f, const int16_t *codes, struct vector_summary *summary,
                  int8_t *high, int8_t *low)
{
    int64_t square = 0;

    for (size_t i = 0, n = vector_codes_n(f); i < n; i++) {
        const int64_t upper = (codes[i] + 128) >> 8, lower = codes[i] - 256 * upper;

        high[i] = (int8_t)upper;
        low[i] = (int8_t)lower;
        square += lower * lower;
    }
    summary->low_length = length_above(square);
}

int64_t codes_product_portable(const int8_t *bytes, const int16_t *codes, size_t n,
                               const void *next)
{
    int64_t total = 0;

    for (size_t i = 0; i < n; i += CODES_STEP) {
        int32_t sum = 0;

        __builtin_prefetch((const uint8_t *)next + i);
        for (size_t k = 0; k < CODES_STEP; k++) { /* Compilers vectorize a constant count. */
            sum += bytes[i + k] * codes[i + k];
        }
        total += sum;
    }
    return total;
}

#ifdef __x86_64__
[[gnu::target("avx2")]] static inline __m256i products_of_16(const void *bytes, const void *codes)
{
    return _mm256_madd_epi16(_mm256_cvtepi8_epi16(_mm_loadu_si128(bytes)),
                             _mm256_loadu_si256(codes));
}

[[gnu::target("avx2")]] static int64_t codes_product_avx2(const int8_t *bytes, const int16_t *codes,
                                                          size_t n, const void *next)
{
    int64_t total = 0;

    for (size_t i = 0; i < n;) {
        __m256i sums = _mm256_setzero_si256();

        for (const size_t end = lesser(i + BLOCK, n); i < end; i += CODES_STEP) {
            __builtin_prefetch((const uint8_t *)next + i);
#pragma GCC unroll 4
            for (size_t k = 0; k < CODES_STEP; k += 16) {
                sums = _mm256_add_epi32(sums, products_of_16(bytes + i + k, codes + i + k));
            }
        }
        __m128i sum =
            _mm_add_epi32(_mm256_castsi256_si128(sums), _mm256_extracti128_si256(sums, 1));

        sum = _mm_add_epi32(sum, _mm_unpackhi_epi64(sum, sum));
        total += (int64_t)_mm_cvtsi128_si32(sum) + _mm_extract_epi32(sum, 1);
    }
    _mm256_zeroupper(); /* gcc leaves this out below -O2, which slows the caller's arithmetic. */
    return total;
}
#endif

codes_product *codes_product_fastest(void)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2")) {
        return codes_product_avx2;
    }
#endif
    return codes_product_portable;
}
