// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_SHM_SHM_INTERNAL_H
#define HOST_SHM_SHM_INTERNAL_H

/* shm_meet.c makes the links that shm.c uses and ends. */

#include "boundary/ring.h"
#include "common/index_shard.h"
#include "host/shm/shm.h"

enum {
    SHM_RING_SIZE = 1 << 17,
    SHM_MEMORY_BYTES = 2 * (RING_PAGE + SHM_RING_SIZE),
    SHM_INVITATIONS = 128,
    SHM_INVITE_AFTER = 8, /* datagrams within SHM_PATIENCE_NS */
};

static const uint64_t SHM_PATIENCE_NS = UINT64_C(1000000000);
static const uint64_t SHM_LIFE_NS = UINT64_C(60000000000);

enum shm_state {
    SHM_AWAITS_TOKEN,  /* The inviter has accepted a connection. */
    SHM_AWAITS_MEMORY, /* The guest has sent its token. */
    SHM_AWAITS_USE,    /* The inviter has given the memory, and the guest may yet refuse it. */
    SHM_OPEN,
    SHM_HUNG_UP, /* What the other end has left in the ring is still delivered. */
    SHM_ENDED,
};

struct shm_link {
    struct abi_addr addr; /* of the other end's UDP socket */
    uint8_t receiver;     /* which shard behind that address, as index_receiver says; 0: any */
    enum shm_state state;
    int socket;
    uint64_t began_ns;
    uint32_t unanswered; /* datagrams sent since the last that came */
    bool was_silent, has_unpublished;
    uint8_t *memory;
    struct ring in, out;
};

struct shm_invitation {
    struct abi_addr addr;
    uint64_t until_ns;
    uint64_t name, token; /* token 0: none yet, or used up */
    uint32_t datagrams;
};

struct shm {
    int epoll, udp, listener;
    uint64_t name; /* of the listener; 0: this end invites nobody */
    uint64_t sweep_at_ns;
    bool dozes, has_ended_links, listener_rests;
    uint32_t links_n, turn;
    struct shm_counters counters;
    struct shm_link links[SHM_LINKS_MAX];
    struct shm_invitation given[SHM_INVITATIONS], taken[SHM_INVITATIONS];
};

static inline bool shm_same_addr(const struct abi_addr *a, const struct abi_addr *b)
{
    return a->port == b->port && memcmp(a, b, sizeof(*a)) == 0;
}

bool shm_watch(const struct shm *s, int fd);
/* Connects to this receiver at `to` if it has invited us. */
void shm_follow(struct shm *s, uint64_t now_ns, const struct abi_addr *to, uint8_t receiver);
void shm_accept(struct shm *s, uint64_t now_ns);
/* Goes on with a link that has no memory yet, and whose socket is readable. False: it failed. */
bool shm_greet(struct shm *s, uint64_t now_ns, struct shm_link *l);

#endif
