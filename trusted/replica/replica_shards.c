// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_shards.h"

#include "common/check.h"
#include "trusted/replica/replica_internal.h"

static uint32_t shards_of(const struct replica *r, const struct replica_members *m)
{
    return m->shards_n == 0 ? r->shards_n : m->shards_n;
}

/* GROW-5, GROW-19: groups and shards are only ever split. */
bool replica_shards_can_follow(const struct replica *r, const struct replica_members *m)
{
    const uint32_t shards_n = shards_of(r, m);

    return m->groups_n % r->shards.cluster_groups == 0 &&
           shards_n % r->shards.cluster_shards == 0 &&
           (shards_n == r->shards_n || shards_n % m->groups_n == 0 || m->groups_n % shards_n == 0);
}

void replica_shards_follow(struct replica *r, const struct replica_members *m,
                           struct replica_members *ret)
{
    struct replica_shards *s = &r->shards;

    s->cluster_shards = shards_of(r, m);
    s->cluster_groups = m->groups_n;
    s->n = s->cluster_shards / r->shards_n;
    CHECK(s->n * r->shards_n == s->cluster_shards);
    if (s->peers == NULL) {
        s->peers = &s->only_peers;
        s->peers_n = 1;
    }
    *ret = *m;
    if (s->n == 1) {
        return;
    }
    /* One number divides the other, so the parts are equal runs of slots, as groups are. */
    ret->groups_n = (uint32_t)greater(m->groups_n, s->cluster_shards);
    CHECK(ret->groups_n % m->groups_n == 0 && ret->groups_n % s->cluster_shards == 0);
    if (ret->groups_first == 0) {
        ret->groups_first = m->groups_n; /* GROW-11: the journal has begun with so many. */
    }
    ret->returning.groups = 0;
    for (uint32_t i = 0; i < ret->groups_n; i++) {
        const uint32_t group = i * m->groups_n / ret->groups_n;

        ret->groups[i] = m->groups[group];
        ret->returning.groups |= (m->returning.groups >> group & 1) << i;
    }
}

void replica_shards_fini(struct replica *r)
{
    struct replica_shards *s = &r->shards;

    if (s->peers != &s->only_peers) {
        heap_free(r->heap, s->peers, s->peers_n * sizeof(*s->peers));
    }
}

enum err replica_shards_reserve(struct replica *r)
{
    struct replica_shards *s = &r->shards;
    struct replica_peers *peers;

    if (s->peers_n == s->n) {
        return OK;
    }
    CHECK(r->hosted_n == 0 && r->errands.sent == NULL); /* Nothing refers to the former peers. */
    peers = heap_zalloc(r->heap, s->n * sizeof(*peers));
    if (peers == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    replica_shards_fini(r);
    s->peers = peers;
    s->peers_n = (uint8_t)s->n;
    return OK;
}

uint8_t replica_cluster_group(const struct replica *r, uint32_t local_group)
{
    return (uint8_t)(local_group * r->shards.cluster_groups / r->members.groups_n);
}

uint8_t replica_shard_of_group(const struct replica *r, uint32_t local_group)
{
    return (uint8_t)(local_group * r->shards.cluster_shards / r->members.groups_n % r->shards.n);
}

uint8_t replica_find_local_group(const struct replica *r, uint64_t user, uint32_t cluster_group)
{
    const struct replica_shards *s = &r->shards;
    const uint32_t parts_n = r->members.groups_n;
    const uint32_t shard = r->shard * s->n + replica_shard_of(user);
    const uint32_t part = (uint32_t)greater(shard * parts_n / s->cluster_shards,
                                            cluster_group * parts_n / s->cluster_groups);

    if (part * s->cluster_shards / parts_n != shard ||
        replica_cluster_group(r, part) != cluster_group) {
        return GROUPS_MAX;
    }
    return (uint8_t)part;
}

uint32_t replica_members_up(const struct replica *r)
{
    uint32_t up = 0;

    for (uint8_t member = 0; member < r->members.members_n; member++) {
        uint32_t i = 0;

        while (i < r->shards.peers_n && r->shards.peers[i].member_up[member]) {
            i++;
        }
        up |= (uint32_t)(i == r->shards.peers_n) << member;
    }
    return up;
}
