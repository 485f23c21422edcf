// SPDX-License-Identifier: Apache-2.0
/* CTL-19: a node tells gateways its host's time of day, and hears which of them have a wrong clock.
 * The node itself decides nothing by either number. */
#include "trusted/control/control_internal.h"

void control_set_date(struct control *c, uint64_t date_ms)
{
    c->date_ms = date_ms < CONTROL_DATE_MS_MAX ? date_ms : CONTROL_DATE_MS_MAX;
}

void control_on_get_date(struct control *c, struct stream *s, uint64_t clock_error_ms)
{
    const struct control_message m = {.kind = CONTROL_DATE, .date_ms = c->date_ms};

    s->clock_error_ms = clock_error_ms;
    if (frames_send(s->tls, &m) != OK) {
        control_end(c, s);
    }
    control_touch(c, s);
}

uint64_t control_worst_clock_ms(const struct control *c)
{
    uint64_t worst_ms = 0;

    for (uint32_t slot = 0; slot < c->streams_end; slot++) {
        const struct stream *s = c->streams[slot];

        if (s != NULL && s->phase == STREAM_LIVE && s->clock_error_ms > worst_ms) {
            worst_ms = s->clock_error_ms;
        }
    }
    return worst_ms;
}
