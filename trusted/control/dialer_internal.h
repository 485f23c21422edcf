// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONTROL_DIALER_INTERNAL_H
#define TRUSTED_CONTROL_DIALER_INTERNAL_H

/* The state that dialer.c and dialer_client.c share. */

#include "trusted/control/dialer.h"
#include "trusted/control/frames.h"

enum phase {
    PHASE_HANDSHAKE = 1, /* TLS is under way */
    PHASE_HELLO,         /* HELLO is sent */
    PHASE_READY,         /* WELCOME has come */
};

struct dialer {
    uint64_t mark;
    struct acl_floor floor;
    struct dialer_config c;
    struct tls *tls;
    struct frames frames;
    enum phase phase;
    enum err over; /* OK while the connection lives */
    struct control_message welcome;
    bool is_asked;    /* a report is due */
    bool is_reported; /* `report` has not been handed out yet */
    char *report;     /* heap, zero-terminated */
    size_t report_n;
    bool awaits_date, has_date; /* The latter: `date_ms` has not been handed out yet. */
    uint64_t date_ms;
    /* Takes a report or a date. It is set when one is asked for. */
    enum err (*on_answer)(struct dialer *d, const struct control_message *m, struct explain *why);
    bool has_config; /* `config` has not been handed out yet */
    uint8_t *config; /* heap: signature, then text */
    size_t config_n, config_sig_n;
};

#endif
