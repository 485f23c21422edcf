// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/tunnel_wire.h"

void pool_list_add(struct pool_list *list, struct pool_member m)
{
    struct pool_member *youngest = list->members;

    for (struct pool_member *other = list->members; other < list->members + list->n; other++) {
        if (other->id == m.id) {
            *other = m;
            return;
        }
        if (pool_member_is_older(*youngest, *other)) {
            youngest = other;
        }
    }
    if (list->n < POOL_LIST_MAX) {
        list->members[list->n++] = m;
    } else if (pool_member_is_older(m, *youngest)) {
        *youngest = m;
    }
}

void pool_member_put(struct writer *w, struct pool_member m)
{
    put_u64(w, m.id);
    put_u64(w, m.joined);
    put_u32(w, m.node);
}

struct pool_member pool_member_get(struct reader *r)
{
    struct pool_member m = {.id = get_u64(r)};

    m.joined = get_u64(r);
    m.node = get_u32(r);
    return m;
}

enum err tunnel_request_decode(struct bytes from, struct tunnel_request *ret)
{
    struct reader r = {.rest = from};
    const uint8_t op = get_u8(&r);

    if (op < TUNNEL_FIND || op > TUNNEL_CLOSE) {
        return ERR_MALFORMED;
    }
    *ret = (struct tunnel_request){.op = (enum tunnel_op)op};
    if (op != TUNNEL_FIND) {
        ret->tunnel = get_u64(&r);
    }
    if (op <= TUNNEL_OPEN) {
        ret->label.words[0] = get_u64(&r);
        ret->label.words[1] = get_u64(&r);
    }
    if (op == TUNNEL_FIND) {
        ret->member = pool_member_get(&r);
        ret->silent = pool_member_get(&r);
        ret->takes_tags = get_u8(&r) != 0;
        ret->mixed_tags = get_u64(&r);
    } else if (op == TUNNEL_OPEN) {
        ret->member.id = get_u64(&r);
    } else if (op == TUNNEL_SEND) {
        ret->message = get_rest(&r);
    }
    return reader_done(&r) && ret->message.n <= TUNNEL_MESSAGE_MAX ? OK : ERR_MALFORMED;
}
