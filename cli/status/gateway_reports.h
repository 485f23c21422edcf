// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_GATEWAY_REPORTS_H
#define CLI_STATUS_GATEWAY_REPORTS_H

/*
 * The reports of the gateways, which the CAS passes on (CAS-91). Any client can send one, so their
 * contents may be anything. gateway/server/report.c writes the genuine ones.
 */

#include "cli/status/source.h"
#include "os/net/metrics.h"

struct gateway_reports {
    /* One member for each process: "reporter", "tee" and "age_s" from the CAS, and the parsed
     * "report", its "keys", and the report "before" it. NULL: the CAS has given none. */
    json_t *all;
    bool has_more;      /* The CAS had no memory for all of them. */
    bool is_starting;   /* Some gateways may not know yet that they are to report. */
    struct explain why; /* It is empty unless the last request has failed. */
    uint64_t retry_ms;
};

/* Asks the CAS, with the owner's key or else as the client. */
void gateway_reports_refresh(struct gateway_reports *r, const struct source *s, bool with_keys);
void gateway_reports_clear(struct gateway_reports *r);
/* Writes the labels of the metrics of a member of `all`. Returns false if they are not valid. */
bool gateway_reports_labels(const json_t *row, char to[static METRICS_LABELS_MAX]);

/* gateway_view.c: adds "redis" to a view, and extends its "load", "alarms" and "not_shown". */
void gateway_view_add(const struct gateway_reports *r, json_t *view);
/* Returns whether a gateway's rates will be known only after a further report. */
bool gateway_view_is_warming_up(const struct gateway_reports *r, bool with_keys);
/* A row for each index and user with a copy: "index", "user", "documents", "bytes", "copies". */
json_t *gateway_view_indexes(const struct gateway_reports *r);
/* The commands per second on the gateways' hot keys, by the stored key in lower-case hex. */
json_t *gateway_view_hot_keys(const struct gateway_reports *r);

#endif
