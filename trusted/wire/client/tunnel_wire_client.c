// SPDX-License-Identifier: Apache-2.0
/* The client's half of tunnel_wire.h, which replicas do not link. */
#include "trusted/wire/tunnel_wire.h"

void tunnel_request_encode(struct writer *w, const struct tunnel_request *m)
{
    put_u8(w, (uint8_t)m->op);
    if (m->op != TUNNEL_FIND) {
        put_u64(w, m->tunnel);
    }
    if (m->op <= TUNNEL_OPEN) {
        put_u64(w, m->label.words[0]);
        put_u64(w, m->label.words[1]);
    }
    if (m->op == TUNNEL_FIND) {
        pool_member_put(w, m->member);
        pool_member_put(w, m->silent);
        put_u8(w, m->takes_tags);
        put_u64(w, m->mixed_tags);
    } else if (m->op == TUNNEL_OPEN) {
        put_u64(w, m->member.id);
    }
    put_bytes(w, m->message);
}
