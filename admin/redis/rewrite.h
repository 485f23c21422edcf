// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_REWRITE_H
#define ADMIN_REDIS_REWRITE_H

/* Redis sends its replicas some forms of commands that it refuses from clients. Pure. */

#include "gateway/resp/word.h"

bool word_is_one_of(struct bytes word, const char *const *names);
#define IS_ONE_OF(word, ...) word_is_one_of(word, (const char *const[]){__VA_ARGS__, NULL})

/* Turns a replicated command into one that the gateway takes. It never adds an argument. */
void rewrite_command(struct bytes *argv, size_t *argc);

#endif
