// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REACH_POINTS_H
#define SIM_REACH_POINTS_H

/*
 * Counts what a run has reached: the ways to commit and to read, the faults that have struck, and
 * the events that fault profiles exist for. Each is a point with a name. A run that holds says
 * something only about the points that it has reached.
 *
 * The product marks its ways with REACHED (common/reached.h), and the simulator its own events with
 * reach_mark. What the product counts anyway is taken from its counters when a process ends.
 */

#include <stddef.h>
#include <stdint.h>

struct abd_counters;
struct core_counters;
struct engine_counters;
struct replica_report;
struct run;

enum point_kind { POINT_COMMIT, POINT_READ, POINT_FAULT, POINT_OTHER };

struct point {
    const char *name;
    enum point_kind kind;
};

constexpr size_t POINTS_MAX = 96;
/* What happens within so much virtual time after a fault has struck runs under that fault. */
constexpr unsigned FAULT_WINDOW_MS = 20;

extern const struct point points[];
extern const size_t points_n;

/* Both arrays are indexed like `points`. */
struct reach {
    uint32_t times[POINTS_MAX], times_under_fault[POINTS_MAX];
};

/* The point must exist. */
size_t point_index(const char *name);

/* Starts counting anew for this run, and notes what its cluster consists of. */
void reach_begin(const struct run *r);
/* Later marks are ignored. The counts stay until the next run begins. */
void reach_end(void);
const struct reach *reach_counts(void);

void reach_mark(const char *point);
void reach_add_abd(const struct abd_counters *c);
void reach_add_shard(const struct replica_report *report);
void reach_add_client(const struct core_counters *c);
void reach_add_gateway(const struct engine_counters *c);

#endif
