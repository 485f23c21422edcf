// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_internal.h"

/*
 * Sessions with members get new keys by new sessions (CTL-17), and nothing that is under way ends
 * with the former ones: they stay open for their answers until whoever drives us closes them.
 *
 *     dialer:    opens the next session last, asks over it at once, and greets
 *     acceptor:  opens it first, and asks over it once something came: the dialer has it, too
 */

static void take(struct replica *r, uint8_t shard, uint8_t member, uint32_t index, uint64_t bond)
{
    struct replica_peers *peers = &r->shards.peers[shard];

    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        struct replica_group *g = r->groups[i];

        if (g != NULL && g->shard == shard && g->place_of[member] != REPLICA_NOWHERE) {
            abd_session_began(g->abd, g->place_of[member], peers->member_session[member] != 0);
        }
    }
    peers->follow[member].former = peers->member_session[member];
    peers->member_session[member] = index;
    peers->member_bond[member] = bond;
    replica_set_member_up(r, shard, member, true);
}

static void forget_next(struct replica *r, struct replica_follow *f)
{
    CHECK(f->next != 0 && r->following_n > 0);
    f->next = 0;
    r->following_n--;
}

static void take_next(struct replica *r, uint8_t shard, uint8_t member)
{
    struct replica_follow *f = &r->shards.peers[shard].follow[member];
    uint32_t next = f->next;

    forget_next(r, f);
    take(r, shard, member, next, f->next_bond);
}

void replica_follow_open(struct replica *r, uint8_t shard, uint8_t member, uint32_t index,
                         uint64_t bond)
{
    struct replica_peers *peers = &r->shards.peers[shard];
    struct replica_follow *f = &peers->follow[member];

    if (peers->member_session[member] == 0) {
        take(r, shard, member, index, bond);
    } else if (r->members.self < member) { /* CTL-3: we dialed */
        take(r, shard, member, index, bond);
        rpc_session_greet(r->rpc, index);
    } else {
        r->following_n += f->next == 0;
        f->next = index;
        f->next_bond = bond;
    }
}

void replica_follow_heard(struct replica *r)
{
    for (uint8_t shard = 0; shard < r->shards.peers_n; shard++) {
        for (uint8_t member = 0; member < r->members.members_n; member++) {
            const uint32_t next = r->shards.peers[shard].follow[member].next;

            if (next != 0 && rpc_session_was_heard(r->rpc, next)) {
                take_next(r, shard, member);
            }
        }
    }
}

bool replica_follow_ended(struct replica *r, uint8_t shard, uint8_t member, uint32_t index)
{
    struct replica_peers *peers = &r->shards.peers[shard];
    struct replica_follow *f = &peers->follow[member];

    if (f->former == index) {
        f->former = 0;
    } else if (f->next == index) {
        forget_next(r, f);
    } else if (peers->member_session[member] == index && f->next != 0) {
        take_next(r, shard, member);
        f->former = 0;
    } else {
        return peers->member_session[member] == index;
    }
    return false;
}

void replica_follow_close(struct replica *r, uint8_t shard, uint8_t member)
{
    const struct replica_follow f = r->shards.peers[shard].follow[member];

    if (f.former != 0) {
        replica_session_close(r, r->now_ns, f.former);
    }
    if (f.next != 0) {
        replica_session_close(r, r->now_ns, f.next);
    }
}
