// SPDX-License-Identifier: Apache-2.0
#ifndef OS_OUTPUT_FILE_H
#define OS_OUTPUT_FILE_H

/* Keeps a mistyped name of an output file from replacing a key, of which there may be no copy. */

#include "os/options.h"

#define OUTPUT_FILE_REFUSAL                                                                        \
    "this file holds a key, or cannot be read to rule that out, and so is never replaced; "        \
    "choose another name"

/* Whether the path leads to a key in PEM or DER, a reference to one in a token, the state of a CAS,
 * or any file that is named *.key and is not empty. A file that cannot be read counts as a key. */
bool output_file_holds_key(const char *path);

/* The row of every option that names a file to write. It refuses a key while the command line is
 * read, and so before the command has any effect. Like every CALL_OPTION, it is valid only within
 * the block that defines it. */
#define OUTPUT_OPTION(name, to, help)                                                              \
    CALL_OPTION(name, "FILE", output_file_take, (const char **){to}, help)
const char *output_file_take(void *to, const char *path);

#endif
