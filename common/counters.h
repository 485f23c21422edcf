// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_COUNTERS_H
#define COMMON_COUNTERS_H

/* The kinds of counters; common/counters.def explains them and lists the counters. */
enum counter_kind {
    COUNTER_SUM,
    COUNTER_MOST,
    COUNTER_NOW,
    COUNTER_TIMES,
};

#endif
