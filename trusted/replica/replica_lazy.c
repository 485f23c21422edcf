// SPDX-License-Identifier: Apache-2.0
/* ABD-25: copies of writes that a majority holds already. They gather for a moment, and leave as a
 * bundle whose answers nobody reads. */
#include "common/check.h"
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"

_Static_assert(1 + BUNDLE_ITEM_HEAD + PEER_ASK_HEAD_MAX + ABD_LAZY_MAX <=
                   DATAGRAM_MIN - REPLICA_HEADERS,
               "one copy fits any bundle");

static void send(struct replica *r, uint8_t member)
{
    struct replica_errand *b = r->lazy.filling[member];

    if (r->disk != NULL) {
        replica_hold_for_bundle(r, (struct bytes){b->body, b->len});
    }
    replica_errand_send(r, b);
    replica_hold_for_all(r);
    r->lazy.filling[member] = NULL;
    if (--r->lazy.filling_n == 0) {
        r->lazy.due_ns = UINT64_MAX;
    }
}

/* Sends what has gathered for the member, and begins its next bundle. NULL: there is no memory. */
static NOINLINE struct replica_errand *begin(struct replica *r, uint8_t shard, uint8_t member)
{
    struct replica_errand *b;

    if (r->lazy.filling[member] != NULL) {
        send(r, member);
    }
    b = replica_errand_new(r, shard, member, replica_bundle_room(r));
    if (b == NULL) {
        return NULL;
    }
    b->body[b->len++] = BUNDLE_MARK;
    r->lazy.filling[member] = b;
    if (r->lazy.filling_n++ == 0) {
        r->lazy.due_ns = r->now_ns + r->lazy.delay_ns;
    }
    return b;
}

void replica_lazy_add(struct replica_group *g, const struct abd_lazy *copy)
{
    struct replica *r = g->replica;
    size_t n = (size_t)BUNDLE_ITEM_HEAD + copy->len;

    for (unsigned left = copy->peers; left != 0; left &= left - 1) {
        uint8_t member = g->member_at[__builtin_ctz(left)];
        struct replica_errand *b = r->lazy.filling[member];

        if (b == NULL || b->shard != g->shard || b->n == BUNDLE_MAX ||
            b->len + n > replica_bundle_room(r)) {
            b = begin(r, g->shard, member);
        }
        if (b != NULL) {
            memcpy(bundle_begin_item(b->body + b->len, g->cluster_number, copy->len), copy->bytes,
                   copy->len);
            b->len += (uint32_t)n;
            b->n++;
        }
    }
}

void replica_lazy_send(struct replica *r)
{
    for (uint8_t member = 0; r->lazy.filling_n > 0; member++) {
        if (r->lazy.filling[member] != NULL) {
            send(r, member);
        }
    }
}
