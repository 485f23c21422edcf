// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CAS_HTTP_H
#define DAEMONS_CAS_CAS_HTTP_H

/*
 * HTTPS around the CAS: libevent's HTTP over OpenSSL. Every client may show a certificate of
 * whatever issuer; who it proves to be is the CAS's to judge. Bodies and heads are bounded, idle
 * connections end. CAS-1, CAS-2
 */

#include "daemons/cas/cas_home.h"
#include "trusted/evidence/evidence.h"

struct cas_http;

struct cas_http_options {
    const char *address;
    uint16_t port;
    const char *name;   /* under which browsers know it; NULL: none */
    const char *ca_out; /* file that is kept up to date with the CAs; NULL: none */
    const struct evidence_source *evidence; /* NULL: the CAS has no evidence of itself */
};

/* Listens. UNAVAILABLE; *why is one line. `home` is borrowed. */
enum err cas_http_start(const struct cas_http_options *o, struct cas_home *home,
                        struct cas_http **ret, struct explain *why);
/* Serves until SIGTERM, SIGINT or the end of a recovery (OK), or as cas_group_fate says. */
enum err cas_http_serve(struct cas_http *h, struct explain *why);
void cas_http_stop(struct cas_http *h); /* NULL is allowed */

#endif
