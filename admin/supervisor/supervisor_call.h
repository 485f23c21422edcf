// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_SUPERVISOR_CALL_H
#define ADMIN_SUPERVISOR_SUPERVISOR_CALL_H

#include <jansson.h>

/* One question to the supervisor of the cluster in the folder `dir` (descriptor), which takes `q`
 * over: its answer, or NULL if there is no supervisor. "status" is OK or a name, then "why". */
json_t *supervisor_call(int dir, json_t *q);
struct explain;
/* Why that has returned NULL for the folder with this path. */
void supervisor_explain_silence(int dir, const char *path, struct explain *why);
/* The supervisor's end: a listening socket, or -1 and errno. */
int supervisor_listen(int dir);

#endif
