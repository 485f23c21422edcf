// SPDX-License-Identifier: Apache-2.0
#ifndef OS_PASSWORD_H
#define OS_PASSWORD_H

/* Hashes of passwords, by yescrypt. Inline, so that only the programs that use it link libcrypt. */

#include <crypt.h>
#include <stdbool.h>
#include <stdio.h>

enum { PASSWORD_MAX = 511 }; /* what libcrypt takes */

static inline bool password_new_setting(char ret[static CRYPT_GENSALT_OUTPUT_SIZE])
{
    return crypt_gensalt_rn("$y$", 0, NULL, 0, ret, CRYPT_GENSALT_OUTPUT_SIZE) != NULL;
}

/* With a new salt. */
static inline bool password_hash(const char *password, char *ret, size_t size)
{
    char setting[CRYPT_GENSALT_OUTPUT_SIZE];
    struct crypt_data scratch = {0};
    const char *hash = password_new_setting(setting)
                           ? crypt_rn(password, setting, &scratch, sizeof(scratch))
                           : NULL;

    return hash != NULL && (size_t)snprintf(ret, size, "%s", hash) < size;
}

#endif
