// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_CLOUD_TOFU_H
#define CLI_CLOUD_TOFU_H

/* Runs OpenTofu or Terraform in the folder of a root configuration, and reads its main.tf. */

#include "common/result.h"
#include "trusted/config/explain.h"

#include <jansson.h>
#include <limits.h>

enum { TOFU_WORDS = 4 };

/* Finds the tool that has initialized the folder. USAGE */
enum err tofu_find(const char *dir, char program[static PATH_MAX], struct explain *why);
/* The last of `words` may be NULL. The tool's standard output goes to the descriptor `output`.
 * UNAVAILABLE: it has failed. */
enum err tofu_run(const char *program, const char *dir, const char *const words[static TOFU_WORDS],
                  int output, struct explain *why);
/* The same for a command that prints JSON. *ret is NULL if it has printed anything else. Also IO */
enum err tofu_run_json(const char *program, const char *dir,
                       const char *const words[static TOFU_WORDS], json_t **ret,
                       struct explain *why);
/* Runs any program in that way. Returns whether it has succeeded. */
bool tofu_spawn(const char *const *argv, int output);

/* The text of main.tf, on the heap. NULL if it cannot be read. */
char *tofu_read_main(const char *dir);
/* What follows the first `name =` at the start of a line, or NULL. */
const char *tofu_find_argument(const char *text, const char *name);

#endif
