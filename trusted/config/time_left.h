// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONFIG_TIME_LEFT_H
#define TRUSTED_CONFIG_TIME_LEFT_H

#include <stdint.h>
#include <stdio.h>

enum { TIME_LEFT_TEXT = 24 };

/* Returns " (3 min left)", to follow a percentage, or "" for 0 seconds. */
static inline const char *time_left_text(uint64_t seconds, char to[static TIME_LEFT_TEXT])
{
    if (seconds == 0) {
        return "";
    }
    if (seconds < 120) {
        (void)snprintf(to, TIME_LEFT_TEXT, " (%u s left)", (unsigned)seconds);
    } else {
        (void)snprintf(to, TIME_LEFT_TEXT, " (%u min left)", (unsigned)(seconds / 60));
    }
    return to;
}

#endif
