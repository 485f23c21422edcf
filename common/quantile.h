// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_QUANTILE_H
#define COMMON_QUANTILE_H

/* Percentiles of the histograms of latency.h, so that INFO and the console estimate them alike. */

#include "common/latency.h"

/* Interpolates within a bucket, as Prometheus does. Returns NAN for an empty histogram. */
static inline double quantile_us(const double buckets[static LATENCY_BUCKETS], double q)
{
    double rank = 0;

    for (int i = 0; i < LATENCY_BUCKETS; i++) {
        rank += buckets[i] * q;
    }
    for (int i = 0; i < LATENCY_BUCKETS; i++) {
        if (buckets[i] > 0 && rank <= buckets[i]) {
            return (1 + rank / buckets[i]) * (double)(UINT32_C(1) << i);
        }
        rank -= buckets[i];
    }
    return __builtin_nan("");
}

#endif
