// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_CONSOLE_FILES_H
#define CLI_STATUS_CONSOLE_FILES_H

/* The files of the console's page, which are compiled into the program. */

#include <stddef.h>

struct console_file {
    const char *path; /* NULL ends the list */
    const char *type;
    const unsigned char *bytes;
    size_t n;
};

extern const struct console_file console_files[];

#endif
