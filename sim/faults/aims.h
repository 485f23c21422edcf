// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_AIMS_H
#define SIM_FAULTS_AIMS_H

/*
 * An aim draws the options of a run so that one rare thing happens all the time, and makes the
 * limits small that production meets after years. It overrides part of an ordinary draw; the rest
 * stays as the seed made it.
 */

#include "sim/reach/tally.h"
#include "sim/run.h"

struct aim {
    const char *name;
    const char *text;
    bool needs_replicas; /* It cannot be drawn at level protocol. */
    void (*draw)(struct swarm *s, struct prng *p, enum level level); /* NULL for the aim "none". */
    struct subject subjects[SUBJECTS_MAX]; /* Many seeds of it fail if they seldom reach these. */
};

extern const struct aim aims[];
extern const size_t aims_n;
/* Of the runs that ask for no aim. */
extern const struct subject default_subjects[SUBJECTS_MAX];

/* Returns NULL if there is no such aim. */
const struct aim *aim_find(const char *name);
/* Applies the aim that the run asks for. Of the runs at level replica that ask for nothing, three
 * quarters get "deployed", and an eighth any other. Returns whether the run has an aim. */
bool aim_draw(struct swarm *s, struct prng *p, const struct run_spec *spec);

#endif
