// SPDX-License-Identifier: Apache-2.0
/* Members tell each other how far their journals have come (DUR-6). */
#include "trusted/control/control_internal.h"

void control_on_mark(struct control *c, const struct stream *s, uint64_t mark)
{
    if (s->member != NO_MEMBER) {
        (void)marks_raise(&c->marks, c->cluster.members[s->member].node, mark);
    }
}

const struct marks *control_marks(const struct control *c)
{
    return &c->marks;
}

void control_tell_mark(struct control *c, uint64_t mark)
{
    const struct control_message m = {.kind = CONTROL_MARK, .mark = mark};

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        struct stream *s = control_stream(c, c->members[i].live);

        if (s == NULL || s->phase != STREAM_LIVE || s->mark_told >= mark) {
            continue;
        }
        s->mark_told = mark;
        if ((s->is_dialed ? dialer_send_mark(s->dialer, mark) : frames_send(s->tls, &m)) != OK) {
            control_end(c, s);
        }
        control_touch(c, s);
    }
}
