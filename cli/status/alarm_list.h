// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_ALARM_LIST_H
#define CLI_STATUS_ALARM_LIST_H

/* The JSON list of alarms that status shows, with the most severe ones first. */

#include <jansson.h>

enum alarm_severity { ALARM_CRITICAL, ALARM_WARNING, ALARM_NOTICE };

/* Adds an alarm behind those of the same severity. Takes ownership of `nodes`, the numbers of the
 * nodes that it concerns, which may be NULL. */
__attribute__((format(printf, 5, 6))) void alarm_add(json_t *list, const char *name,
                                                     enum alarm_severity severity, json_t *nodes,
                                                     const char *format, ...);

#endif
