// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_NET_HANDOVER_H
#define HOST_NET_HANDOVER_H

/*
 * Split mode, at start (RING-5). The host makes a file with the rings, and writes into its first
 * page where it listens. The replica maps the file, and connects one doorbell (bell.h) for each of
 * its threads. An ordinary process inherits the file. No descriptor enters an enclave, which finds
 * the file by its name, and the files of its arenas beside it.
 */

#include "boundary/ring.h"
#include "common/result.h"

#include <limits.h>

enum { HANDOVER_WHY = 384, HANDOVER_NAME = 32 };

/* Either end. */
struct handover {
    uint8_t *memory;
    uint32_t shards;
    bool is_enclave; /* the replica avoids system calls, and the host does more for it */
    int bell_streams;
    int bell_shard[SHARDS_MAX];
    int arena[SHARDS_MAX]; /* files; -1 unless is_enclave */
};

/* The first bytes on a doorbell. */
struct handover_hello {
    uint8_t secret[RING_SECRET_LEN];
    uint32_t bell; /* a shard; the number of shards for the streams */
};

/* ---- the replica ---- */

/* By a descriptor, which is closed, or by a name in a folder. IO or BOUNDARY: `why` says what. */
enum err handover_take(int fd, struct handover *ret, char why[static HANDOVER_WHY]);
enum err handover_take_file(const char *dir, const char *name, struct handover *ret,
                            char why[static HANDOVER_WHY]);
/* Asks the kernel. For the time before anybody waits on the doorbells. */
bool handover_is_host_gone(const struct handover *h);
/* The replica has got a SIGINT that could not enter its enclave (RING-12). */
bool handover_is_interrupted(const struct handover *h);

/* ---- both ---- */

/* Without memory and descriptors. */
struct handover handover_none(void);
/* The path of a shard's arena beside the rings of that name. False: too long. */
bool handover_arena_path(const char *dir, const char *name, uint32_t shard,
                         char to[static PATH_MAX]);
void handover_close(struct handover *h);

/* The doorbell of a gateway's lane (boundary/socket_ring.h). */
static inline int handover_lane_bell(const struct handover *h, uint32_t lane)
{
    return lane == 0 ? h->bell_streams : h->bell_shard[lane];
}

#endif
