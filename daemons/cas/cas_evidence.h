// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CAS_EVIDENCE_H
#define DAEMONS_CAS_CAS_EVIDENCE_H

/* CAS-2: the queue of requests for the CAS's own evidence. Hardware can take a second for each, and
 * anybody may ask. So a thread makes the evidence, one at a time, while the event loop serves. */

#include "trusted/evidence/evidence.h"

struct cas_evidence;
struct event_base;
struct evhttp_request;

struct cas_evidence_answer {
    struct evhttp_request *request;
    const struct evidence_binding *binding;
    enum err err;                    /* BUSY: the caller may ask again */
    const struct evidence *evidence; /* with OK */
    const char *why;                 /* otherwise */
};
/* Called on the event loop, exactly once for each request. */
typedef void (*cas_evidence_reply)(void *context, const struct cas_evidence_answer *answer);

/* NULL: out of memory or descriptors. */
struct cas_evidence *cas_evidence_open(struct event_base *base,
                                       const struct evidence_source *source,
                                       cas_evidence_reply reply, void *context);
void cas_evidence_ask(struct cas_evidence *q, struct evhttp_request *request,
                      const struct evidence_binding *binding);
/* Waits for the thread, and refuses the requests that still wait. NULL is allowed. */
void cas_evidence_close(struct cas_evidence *q);

#endif
