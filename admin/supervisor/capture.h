// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_CAPTURE_H
#define ADMIN_SUPERVISOR_CAPTURE_H

/* Runs a helper program to its end. */

#include <stdbool.h>

enum { CAPTURE_LINE_MAX = 480 };

/* Runs argv, which is looked for in PATH, in the folder `dir`, with `input` of less than 4 KiB.
 * True if it exits with 0. `ret` has the last line of its output and errors, or why it did not
 * run. */
bool capture_last_line(int dir, const char *const argv[], const char *input,
                       char ret[static CAPTURE_LINE_MAX]);

#endif
