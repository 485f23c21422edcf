// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_MEASURE_PROGRAM_H
#define ADMIN_MEASURE_PROGRAM_H

/* The SHA-256 of a program's file, by which a policy names it under software evidence. */

#include "trusted/evidence/measure.h"

/* Of one program, in hex. IO */
enum err measure_program_at(const char *path, char to[static 2 * MEASUREMENT_LEN + 1],
                            struct explain *why);
/* The same of the program with this name beside this one. IO */
enum err measure_program(const char *program, char to[static 2 * MEASUREMENT_LEN + 1],
                         struct explain *why);

#endif
