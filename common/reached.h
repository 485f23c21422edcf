// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_REACHED_H
#define COMMON_REACHED_H

/*
 * Tells the simulator that a way to commit or to read has just run, so that it can show what its
 * runs have covered. sim/reach/points.c lists the names. Like injected bugs (plant.h), these marks
 * exist only in objects compiled with AVOCADO_PLANTS, and the product does not evaluate them.
 */

#ifdef AVOCADO_PLANTS
/* Weak, because unit tests link the same objects without the simulator. */
[[gnu::weak]] void reach_mark(const char *point);
#define REACHED_IF(condition, point)                                                               \
    (reach_mark != nullptr && (condition) ? reach_mark(point) : (void)0)
#else
#define REACHED_IF(condition, point) ((void)0)
#endif
#define REACHED(point) REACHED_IF(true, point)

#endif
