// SPDX-License-Identifier: Apache-2.0
#include "cli/status/alarm_list.h"

#include "os/json_field.h"

#include <stdarg.h>

void alarm_add(json_t *list, const char *name, enum alarm_severity severity, json_t *nodes,
               const char *format, ...)
{
    static const char *const names[] = {"critical", "warning", "notice"};
    size_t at = 0;
    va_list args;
    json_t *text;

    va_start(args, format);
    text = json_vsprintf(format, args);
    va_end(args);
    for (; at < json_array_size(list); at++) {
        const json_t *other = json_array_get(list, at);

        if (severity != ALARM_NOTICE && !field_is(other, "severity", names[ALARM_CRITICAL]) &&
            !field_is(other, "severity", names[severity])) {
            break;
        }
    }
    (void)json_array_insert_new(list, at,
                                json_pack("{s:s,s:s,s:o,s:o}", "name", name, "severity",
                                          names[severity], "text",
                                          text == NULL ? json_string("") : text, "nodes",
                                          nodes == NULL ? json_array() : nodes));
}
