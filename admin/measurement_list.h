// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_MEASUREMENT_LIST_H
#define ADMIN_MEASUREMENT_LIST_H

/*
 * A release's list of measurements, as `avocado-enclave measure` prints it. Each line has the
 * MRENCLAVE of one program, and its name:
 *
 *   4c2e...4e67  avocadod
 *   software:2f74...303e  avocado-cas
 *
 * The prefix `software:` marks the hash of an emulated enclave. This file is the only place that
 * turns that choice into rules of evidence.
 */

#include "common/result.h"
#include "trusted/config/explain.h"

#include <stdbool.h>

/* Reads the lines of such a list, or of one for guests (cloud_list.h). Set only `rest` at first. */
struct measurement_line {
    const char *rest;
    unsigned number;
    bool is_valid, is_emulated; /* A valid line has hex digits and a name. */
    char hex[129], name[65];
};
/* Skips empty lines and comments. Returns false at the end. */
bool measurement_list_next(struct measurement_line *line);

/* Whether the first line that is no comment has that form. */
bool measurement_list_detect(const char *text);
/* Returns rules on the heap that admit each program in its own role only (role_rules.h). A program
 * may have several lines, as during an upgrade. USAGE */
enum err measurement_list_to_rules(const char *text, char **ret, struct explain *why);

#endif
