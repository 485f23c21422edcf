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

/* Whether the first line that is no comment has that form. */
bool measurement_list_detect(const char *text);
/* Returns rules on the heap that admit each program in its own role only (role_rules.h). A program
 * may have several lines, as during an upgrade. USAGE */
RESULT measurement_list_to_rules(const char *text, char **ret, struct explain *why);

#endif
