// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_COLLATERAL_VENDOR_HTTP_H
#define TRUSTED_COLLATERAL_VENDOR_HTTP_H

/* One blocking GET from a vendor's service. libcurl is loaded by the first vendor_http_open, so a
 * program that fetches nothing has none of it (docs/internals/adr/0132-collateral-folder.md). */

#include "common/bytes.h"
#include "trusted/config/explain.h"

#include <stdatomic.h>

struct vendor_http;

struct vendor_http_options {
    const char *ca_file;     /* NULL: the system's */
    uint32_t timeout_ms;     /* of each request; 0: 30 s */
    const atomic_bool *stop; /* ends a request within a second; may be NULL */
};

struct vendor_answer {
    unsigned status;        /* 0: no complete answer came */
    uint32_t retry_after_s; /* 0: not given */
    struct bytes body;      /* lasts until the next request */
};

/* UNAVAILABLE: there is no libcurl. */
enum err vendor_http_open(const struct vendor_http_options *o, struct vendor_http **ret,
                          struct explain *why);
void vendor_http_close(struct vendor_http *h); /* NULL is allowed */
/* UNAVAILABLE unless the status is 200; *ret is filled either way. Follows no redirect. */
enum err vendor_http_get(struct vendor_http *h, const char *url, struct vendor_answer *ret,
                         struct explain *why);
/* A header of the last answer, URL-decoded; n == 0 if there is none. Lasts until the next call. */
struct bytes vendor_http_header(struct vendor_http *h, const char *name);

#endif
