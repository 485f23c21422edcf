// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REACH_TALLY_H
#define SIM_REACH_TALLY_H

/* Adds up what many runs have reached (points.h), and checks that they have reached their subjects
 * often enough. */

#include "sim/reach/points.h"

#include <jansson.h>
#include <stdio.h>

/* A point that a fault profile exists for, and the least share of its runs that must reach it. */
struct subject {
    const char *point; /* NULL ends a list. */
    unsigned percent;
};

constexpr size_t SUBJECTS_MAX = 6;

struct reach_tally {
    uint64_t runs_n;
    struct {
        uint64_t runs, times, runs_under_fault, times_under_fault;
    } of[POINTS_MAX];
};

void reach_tally_add(struct reach_tally *t, const struct reach *run);

/* Returns the first subject that too few runs have reached, or NULL. Few runs can fall short by
 * chance, so they may miss the share by two standard deviations. */
const struct subject *reach_tally_find_rare(const struct reach_tally *t,
                                            const struct subject subjects[static SUBJECTS_MAX]);

/* Prints a table of the ways to commit and to read, and then the subjects. */
void reach_tally_print(const struct reach_tally *t,
                       const struct subject subjects[static SUBJECTS_MAX], FILE *to);
/* Returns an object with the counts of every point, and the percentage of each subject. */
json_t *reach_tally_json(const struct reach_tally *t,
                         const struct subject subjects[static SUBJECTS_MAX]);

#endif
