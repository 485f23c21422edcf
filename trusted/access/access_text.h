// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ACCESS_ACCESS_TEXT_H
#define TRUSTED_ACCESS_ACCESS_TEXT_H

/* What reading and writing rules as text have in common. */

#include "trusted/access/access.h"

enum { RIGHTS_N = 5 };
static const char *const names[RIGHTS_N] = {"read", "write", "scan", "status",
                                            "audit"}; /* by bit */

static inline bool is_plain(char c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           (c != '\0' && strchr("._~-/", c) != NULL);
}

static inline bool is_literal(char c, const char *also)
{
    return is_plain(c) || (c != '\0' && strchr(also, c) != NULL);
}

#endif
