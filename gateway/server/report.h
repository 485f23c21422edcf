// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_REPORT_H
#define GATEWAY_SERVER_REPORT_H

/*
 * What the gateway tells about itself: its metrics, and the same figures with the slow log as a
 * report for the console. The report goes to the CAS, and only while somebody watches (CAS-91).
 */

#include "gateway/server/gateway.h"
#include "os/net/metrics.h"

#define REPORT_PATH "/v1/gateway-reports"

/* The host can read these, so they contain no key and no argument. */
void report_write_metrics(struct gateway *g, const struct metrics *m);

/* HOST:PORT. It tells the gateways apart, and need not be an address that clients can use. */
json_t *report_name(const struct gateway *g);

enum report_demand { REPORT_NONE, REPORT_FIGURES, REPORT_WITH_KEYS };

/* Reads the answer to GET /v1/gateway, and removes the demand from it. Any thread. */
enum report_demand report_take_demand(json_t *answer);
/* The body of a POST to REPORT_PATH. A gateway that cannot write the access log reports without a
 * demand (LOG-11). NULL: there is nothing to report, or no memory. */
json_t *report_request(struct gateway *g, enum report_demand demand);

/* CAS-95: the requests by which the CAS knows that this process runs, or has ended on purpose. */
struct report_pulse {
    char poll_path[64], goodbye_path[64], introduction_path[64];
    json_t *introduction; /* the body of a POST; its owner frees it */
    uint64_t introduce_at_ms;
};

enum { REPORT_GOODBYE_MS = 1000 };

/* The listeners must be open. */
void report_pulse_init(struct report_pulse *p, const struct gateway *g);
/* Whether to send the introduction now. It removes that demand from the answer to a poll. */
bool report_pulse_take_demand(struct report_pulse *p, json_t *answer);

#endif
