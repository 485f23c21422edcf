// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/outcome.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum { MEMORY_MAX = 512 << 20 };

void outcome_init(struct outcome *o)
{
    *o = (struct outcome){.allocator = {malloc, free, .limit = MEMORY_MAX},
                          .memory = {&o->allocator, .limit = MEMORY_MAX}};
}

bool outcome_is_good(struct outcome *o)
{
    if (o->memory.failed) {
        return outcome_fail(o, AVO_NO_MEMORY, "a value or a command needs more than %d MiB",
                            MEMORY_MAX >> 20);
    }
    return o->status == AVO_OK;
}

bool outcome_fail(struct outcome *o, enum avo_status status, const char *format, ...)
{
    va_list args;

    if (o->status == AVO_OK) {
        o->status = status;
        va_start(args, format);
        (void)vsnprintf(o->why, sizeof(o->why), format, args);
        va_end(args);
    }
    return false;
}

struct excerpt excerpt_of(struct bytes b, size_t most)
{
    struct excerpt e = {""};
    size_t i = 0, n = 0;

    for (; i < b.n && n < most && n + sizeof("\\xff...") <= sizeof(e.text); i++) {
        if (b.p[i] >= ' ' && b.p[i] <= '~') {
            e.text[n++] = (char)b.p[i];
        } else {
            n += (size_t)snprintf(e.text + n, sizeof(e.text) - n, "\\x%02x", b.p[i]);
        }
    }
    (void)snprintf(e.text + n, sizeof(e.text) - n, "%s", i < b.n ? "..." : "");
    return e;
}
