// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_TROUBLES_H
#define TRUSTED_CAS_CAS_TROUBLES_H

/* What nodes say of their disks, and supervisors of why a node has ended. It is not stored, and is
 * only shown: no decision depends on it. */

#include "common/limits.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

enum { CAS_END_TEXT = 96 };

struct cas_trouble {
    uint32_t node;    /* 0: vacant */
    const char *disk; /* static; NULL: it has not said */
    uint64_t ended_s; /* by clock.steady_s, plus a day so that it may lie before our start */
    bool ended_of_disk;
    char why[CAS_END_TEXT]; /* empty: no end is known */
};

struct cas;
struct reach;

/* From a replica's report, or a supervisor's request, which may say nothing of it. */
void cas_troubles_hear_disk(struct cas *c, uint32_t incarnation, const json_t *report);
void cas_troubles_hear_end(struct cas *c, uint32_t node, const json_t *request);
void cas_troubles_describe_member(struct cas *c, uint32_t node, json_t *to);
/* Adds "ends". If a disk keeps a node from running, that becomes the advice. */
void cas_troubles_describe(struct cas *c, const struct reach *r, json_t *to);

#endif
