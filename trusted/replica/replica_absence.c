// SPDX-License-Identifier: Apache-2.0
/* Gives other members this node's key for proofs of absence, and takes theirs (TXN-19). */
#include "trusted/replica/replica_internal.h"

void replica_absence_init(struct replica *r, const uint8_t key[static SIPHASH_KEY_LEN])
{
    static const uint8_t none[SIPHASH_KEY_LEN];

    if (memcmp(key, none, sizeof(none)) != 0) {
        memcpy(r->absence.keys[TXN_ABSENCE_OWN], key, SIPHASH_KEY_LEN);
        r->absence.known = UINT64_C(1) << TXN_ABSENCE_OWN;
        r->abd_config.absence = &r->absence;
    }
}

void replica_absence_owe(struct replica *r, uint8_t shard, uint8_t member)
{
    if (r->abd_config.absence != NULL) {
        r->shards.peers[shard].absence_owed |= UINT32_C(1) << member;
        r->owes_absence = true;
    }
}

/* A member that is down is owed the key again when it comes up. */
static void tell_peers(struct replica *r, uint8_t shard)
{
    struct replica_peers *peers = &r->shards.peers[shard];
    uint32_t owed = peers->absence_owed;

    for (peers->absence_owed = 0; owed != 0; owed &= owed - 1) {
        const uint8_t member = (uint8_t)__builtin_ctz(owed);
        struct replica_errand *e = peers->member_up[member]
                                       ? replica_errand_new(r, shard, member, 1 + SIPHASH_KEY_LEN)
                                       : NULL;

        if (e != NULL) {
            e->body[0] = TXN_ABSENCE_MARK;
            memcpy(e->body + 1, r->absence.keys[TXN_ABSENCE_OWN], SIPHASH_KEY_LEN);
            e->len = 1 + SIPHASH_KEY_LEN;
            replica_errand_send(r, e);
        } else if (peers->member_up[member]) {
            replica_absence_owe(r, shard, member);
        }
    }
}

void replica_absence_tell(struct replica *r)
{
    r->owes_absence = false;
    for (uint8_t shard = 0; shard < r->shards.peers_n; shard++) {
        tell_peers(r, shard);
    }
}

/* The key of a former member in that place was just as trustworthy, so it has stayed until now. */
void replica_absence_hear(struct replica *r, const struct rpc_event *e)
{
    const struct replica_asker to = {.request = e->request, .user = e->user};
    const uint8_t member = replica_member_of(e->user);

    memcpy(r->absence.keys[member], e->body.p + 1, SIPHASH_KEY_LEN);
    r->absence.known |= UINT64_C(1) << member;
    replica_answer(r, &to, &(struct peer_answer){.kind = PEER_APPLIED});
}
