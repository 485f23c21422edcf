// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_IMAGE_EVENT_LOG_H
#define CLI_IMAGE_EVENT_LOG_H

/*
 * Reads the log in which firmware records each extension of a register. A TPM's log and that of TDX
 * (CCEL) both have the crypto-agile format of the TCG's PC Client Platform Firmware Profile. Nobody
 * signs a log, so its digests count only if they reproduce a quoted register.
 */

#include "common/codec.h"

enum { EVENT_LOG_ALGORITHMS_MAX = 8, EVENT_LOG_TEXT_SIZE = 128 };

struct event_log {
    struct reader rest;
    uint32_t index;     /* of the register, as the log numbers it */
    uint16_t algorithm; /* of the register */
    size_t digest_len, algorithms_n;
    struct {
        uint16_t id, len;
    } algorithms[EVENT_LOG_ALGORITHMS_MAX];
};

struct logged_event {
    uint32_t type;
    struct bytes digest, data; /* borrowed from the log */
};

/* Selects the events of a register such as "pcr4" or "rtmr1". Returns false if the bytes are no
 * event log, or have no digests for that register. */
bool event_log_open(struct event_log *log, struct bytes bytes, const char *name);
/* Returns false at the end, at padding, and at a malformed event. */
bool event_log_next(struct event_log *log, struct logged_event *ret);
/* Whether the remaining events extend a register from zero to this value. */
bool event_log_reproduces(const struct event_log *log, struct bytes value);
/* The event's type and the text in its data, in printable ASCII. No digest covers these. */
const char *event_log_describe(const struct logged_event *e, char to[static EVENT_LOG_TEXT_SIZE]);

#endif
