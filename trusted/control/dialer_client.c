// SPDX-License-Identifier: Apache-2.0
/* What only clients and tools do on a connection. Replicas do not link it. */
#include "common/level.h"
#include "trusted/config/explain.h"
#include "trusted/control/dialer_internal.h"

#include <stdlib.h>

bool dialer_met_other_node(const struct dialer *d)
{
    const struct identity_name *peer = tls_ready(d->tls) ? tls_peer(d->tls) : NULL;

    return peer != NULL && memcmp(peer->cluster, d->c.cluster, sizeof(peer->cluster)) == 0 &&
           peer->role == ROLE_REPLICA && peer->node != d->c.node;
}

static enum err on_report(struct dialer *d, struct bytes text, struct explain *why)
{
    char *report = malloc(text.n + 1);

    if (report == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    if (text.n > 0) {
        memcpy(report, text.p, text.n);
    }
    report[text.n] = '\0';
    free(d->report);
    d->report = report;
    d->report_n = text.n;
    d->is_asked = false;
    d->is_reported = true;
    return OK;
}

static enum err on_answer(struct dialer *d, const struct control_message *m, struct explain *why)
{
    if (m->kind == CONTROL_REPORT) {
        return on_report(d, m->text, why);
    }
    d->awaits_date = false;
    d->has_date = true;
    d->date_ms = m->date_ms;
    return OK;
}

bool dialer_ask_date(struct dialer *d, uint64_t clock_error_ms)
{
    const struct control_message m = {.kind = CONTROL_GET_DATE,
                                      .clock_error_ms = clock_error_ms < CONTROL_DATE_MS_MAX
                                                            ? clock_error_ms
                                                            : CONTROL_DATE_MS_MAX};

    if (!dialer_ready(d) || d->awaits_date) {
        return false;
    }
    d->on_answer = on_answer;
    d->awaits_date = frames_send(d->tls, &m) == OK;
    return d->awaits_date;
}

bool dialer_take_date(struct dialer *d, uint64_t *ret_ms)
{
    const bool has_date = d->has_date;

    d->has_date = false;
    *ret_ms = d->date_ms;
    return has_date;
}

enum err dialer_ask_report(struct dialer *d, bool with_keys)
{
    if (!dialer_ready(d)) {
        return ERR_CLOSED;
    }
    if (d->is_asked) {
        return OK;
    }
    TRY(frames_send(d->tls, &(struct control_message){.kind = with_keys ? CONTROL_STATUS_KEYS
                                                                        : CONTROL_STATUS}));
    d->on_answer = on_answer;
    d->is_asked = true;
    return OK;
}

const char *dialer_report(struct dialer *d, size_t *ret_n)
{
    if (!d->is_reported) {
        return NULL;
    }
    d->is_reported = false;
    *ret_n = d->report_n;
    return d->report;
}
