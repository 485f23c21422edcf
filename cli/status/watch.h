// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_WATCH_H
#define CLI_STATUS_WATCH_H

/* The live state of a cluster, for `avocado top` and `avocado console`: the view of `avocado
 * status`, with rates from the difference between two surveys. avocado-top(1) describes it. */

#include "cli/status/gateway_reports.h"

struct watch {
    const char *dir;
    uint64_t interval_ms;
    bool with_keys;

    struct source source;
    struct survey now, before;
    struct gateway_reports gateways;
};

/* --dir, --interval, --keys */
enum { WATCH_OPTIONS = 3 };
void watch_options(struct watch *w, struct option_spec to[static WATCH_OPTIONS]);
/* Takes a first survey. Returns an exit code, after cli_fail unless it is CLI_OK. A cluster that
 * does not answer is no failure. watch_close in any case. */
int watch_open(const struct cli *c, struct watch *w);
void watch_look(struct watch *w);
void watch_close(struct watch *w);

/* The same process in the survey before; NULL if it did not answer both times. */
const struct survey_node *watch_before(const struct watch *w, const struct survey_node *n);
json_t *watch_view(const struct watch *w);

#endif
