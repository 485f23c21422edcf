// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_SHARED_TALLY_H
#define SIM_SHARED_TALLY_H

/*
 * Checks that each write of a workload has taken effect exactly once. Every element that was added
 * is taken once, no counter returns a number twice, and the counters add up. A request with an
 * unknown outcome may have had its effect or not.
 */

#include "common/bytes.h"

enum { TALLY_ELEMENT_BYTES = 100, TALLY_COUNTERS = 1000 };

enum tally_outcome { TALLY_DONE, TALLY_FAILED, TALLY_UNKNOWN };

/* What a request does if it succeeds. */
struct tally_effect {
    uint32_t adds;   /* An element from tally_new_element, or 0. */
    bool takes;      /* It removes the elements that its reply shows. */
    uint32_t amount; /* It adds so much to the sum of all counters. */
    bool counts;     /* The first integer of its reply is the new value of `counter`. */
    uint32_t counter;
};

struct tally {
    struct tally_element {
        enum tally_outcome added;
        bool is_taken;
    } *elements;
    size_t elements_n, elements_cap;
    uint64_t *counts; /* Each has a counter in its upper half, and a value in its lower half. */
    size_t counts_n, counts_cap;
    uint64_t sum, unknown_sum;
    uint32_t unknown_takes_n;
    const char *violation; /* The first one, or NULL. */
};

/* Returns the number of a new element, and writes its text. */
uint32_t tally_new_element(struct tally *tally, char ret[static TALLY_ELEMENT_BYTES + 1]);
bool tally_is_element(struct bytes text);
/* `reply` is in RESP, and is needed only with TALLY_DONE. */
void tally_record(struct tally *tally, const struct tally_effect *effect,
                  enum tally_outcome outcome, struct bytes reply);
/* `audit` shows the elements that are left, and integers whose sum is that of all counters. Frees
 * the tally, and returns the first violation or NULL. */
const char *tally_close(struct tally *tally, struct bytes audit);

#endif
