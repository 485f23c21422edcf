// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_VECTOR_H
#define GATEWAY_SEARCH_VECTOR_H

/*
 * Vectors: their exact distances, and codes of 16 bits from which a scan bounds those distances.
 *
 * Embeddings often share a large common part, which would use up the precision of the codes. So a
 * field has an axis u, the direction of its first vector, and a vector is coded as
 *
 *     x = along * u + scale * (codes + d),   where |d[i]| <= 1/2 and codes + d is orthogonal to u.
 *
 * For COSINE, x is the vector scaled to length 1. The axis affects speed, and never an answer.
 */

#include "gateway/search/field.h"

enum { CODES_STEP = 64 }; /* Codes are padded with zeros to a multiple of this. */

/* In a row, this precedes the high bytes of the codes. */
struct vector_summary {
    double along, scale;
    double length;                  /* of x; negative if the row has no vector */
    float codes_length, low_length; /* upper bounds, for all codes and for their low bytes */
};

static inline size_t vector_codes_n(const struct field *f)
{
    return (f->dimensions + CODES_STEP - 1) / CODES_STEP * CODES_STEP;
}

size_t vector_size(const struct field *f); /* in a hash or a parameter */
/* Reads the numbers of a JSON array, or else one binary value. Returns NULL if they are no vector
 * for this field, or if the job has failed. */
double *vector_read(struct job *job, const struct field *f, span_array values, bool is_json);
double vector_distance(const struct field *f, const double *x, const double *y);
double vector_length(const struct field *f, const double *x);

/* `axis` has length 1. It may be NULL while all vectors of the field have been zero. */
struct vector_summary vector_encode(const struct field *f, const double *x, const double *axis,
                                    int16_t *codes);
/* Splits each code into 256 * high + low, and completes the summary. */
void vector_split(const struct field *f, const int16_t *codes, struct vector_summary *summary,
                  int8_t *high, int8_t *low);

/* The exact product of n bytes and n codes. It prefetches as many bytes at `next`. */
typedef int64_t codes_product(const int8_t *bytes, const int16_t *codes, size_t n,
                              const void *next);
codes_product codes_product_portable;
codes_product *codes_product_fastest(void);

#endif
