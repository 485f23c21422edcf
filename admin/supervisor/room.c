// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/room.h"

#include "common/arithmetic.h"
#include "os/cpus.h"
#include "trusted/config/explain.h"

#include <stdio.h>

static const uint64_t MIB = UINT64_C(1) << 20;

/* Of a worker before it holds a key: its sessions and operations (measured: 56 start with 94 MiB,
 * 58 do not), and with room for some ten thousand keys. */
static const uint64_t WORKER_LEAST = 1690 << 10, WORKER_GOOD = 4 << 20;
/* With the reserve of a full store, which is half as much again (STORE-29), this fits into
 * the 256 GiB that a worker can address. */
static const uint64_t WORKER_HOST_GOOD = UINT64_C(160) << 30;
/* Of a replica besides its enclave memory: libraries, packets, OpenSSL. */
static const uint64_t PROGRAM = 24 << 20;
static const uint64_t HOST_LEAST = 8 << 20;

const char *room_size(uint64_t bytes, char to[static ROOM_SIZE])
{
    if (bytes < 1024 * MIB) {
        (void)snprintf(to, ROOM_SIZE, "%llu MiB", (unsigned long long)(bytes / MIB));
    } else if (bytes % (1024 * MIB) == 0) {
        (void)snprintf(to, ROOM_SIZE, "%llu GiB", (unsigned long long)(bytes / MIB / 1024));
    } else {
        (void)snprintf(to, ROOM_SIZE, "%.1f GiB", (double)bytes / (double)MIB / 1024);
    }
    return to;
}

static enum err check_workers(const struct cluster *c, struct explain *why)
{
    char has[ROOM_SIZE], least[ROOM_SIZE], good[ROOM_SIZE];
    uint64_t need = c->shards * WORKER_LEAST;

    if (c->enclave_memory >= need) {
        return OK;
    }
    explain(why,
            "%u workers do not fit into %s of enclave memory: they need %s before they hold a key; "
            "raise --enclave-memory, %s are good, or lower --workers",
            c->shards, room_size(c->enclave_memory, has), room_size(need + MIB - 1, least),
            room_size(c->shards * WORKER_GOOD, good));
    return ERR_UNAVAILABLE;
}

/* Values, which come with use. */
static enum err check_host(const struct quota *q, const struct room_wishes *w, struct cluster *c,
                           uint64_t left, struct explain *note, struct explain *why)
{
    uint64_t fits = left / c->members_n / MIB * MIB;
    char wish[ROOM_SIZE], free[ROOM_SIZE], each[ROOM_SIZE];

    if (w->files || fits >= c->host_memory) {
        return OK;
    }
    (void)room_size(c->host_memory, wish);
    (void)room_size(q->memory_free, free);
    if (fits < HOST_LEAST) {
        explain(
            why,
            "%s of memory are free %s, and %u nodes leave nothing of it for values; give it more, "
            "or less --enclave-memory or fewer --nodes",
            free, q->is_limited ? "in this container" : "on this machine", c->members_n);
        return ERR_UNAVAILABLE;
    }
    if (w->host_memory) {
        explain(
            note,
            "WARNING: values may take %s in each of %u nodes, and %s of memory are free%s: when "
            "the store fills the kernel will kill replicas; --host-memory %lluM fits",
            wish, c->members_n, free, q->is_limited ? " in this container" : "",
            (unsigned long long)(fits / MIB));
        return OK;
    }
    c->host_memory = fits;
    explain(note, "Each node has %s for values instead of %s: %s of memory are free%s.",
            room_size(fits, each), wish, free, q->is_limited ? " in this container" : "");
    return OK;
}

enum err room_check(const struct quota *q, const struct room_wishes *w, struct cluster *c,
                    struct explain *note, struct explain *why)
{
    uint64_t need = c->members_n * (c->enclave_memory + PROGRAM);
    char sum[ROOM_SIZE], each[ROOM_SIZE], free[ROOM_SIZE], all[ROOM_SIZE];

    note->text[0] = '\0';
    TRY(check_workers(c, why));
    if (q->memory == 0) {
        return OK; /* nobody says what there is */
    }
    if (need > q->memory_free) {
        explain(
            why,
            "%u nodes with %s of enclave memory each need %s of memory, and %s of %s are free %s; "
            "give less --enclave-memory, fewer --nodes, or more memory",
            c->members_n, room_size(c->enclave_memory, each), room_size(need, sum),
            room_size(q->memory_free, free), room_size(q->memory, all),
            q->is_limited ? "in this container" : "on this machine");
        return ERR_UNAVAILABLE;
    }
    return check_host(q, w, c, q->memory_free - need, note, why);
}

uint64_t room_host_max(uint64_t workers, uint64_t enclave_memory)
{
    enum { HOST_PER_ENCLAVE_BYTE = 2048, WORKER_GIB_LEAST = 32, WORKER_GIB_MOST = 256 };

    return lesser(workers * WORKER_GIB_MOST << 30, greater(workers * WORKER_GIB_LEAST << 30,
                                                           enclave_memory * HOST_PER_ENCLAVE_BYTE));
}

struct machine_size room_of_replica(uint64_t memory, const char *cpus, uint32_t replicas)
{
    const uint64_t others = 1536 * MIB; /* for a gateway that is busy, and the small programs */
    uint32_t cores = quota_usable_cores();
    struct cpus list;

    if (cpus != NULL && cpus_parse(cpus, &list)) { /* Only the workers run on those. */
        cores = (uint32_t)lesser(cores, 2 * (uint64_t)list.n);
    }
    return (struct machine_size){cores / replicas, (memory - lesser(memory, others)) / replicas};
}

/* A power of two goes with any number of groups that is one (GROW-6). */
uint32_t room_workers(uint64_t enclave_memory, uint64_t host_memory)
{
    const uint64_t enclave = enclave_memory == 0 ? ENCLAVE_MEMORY_DEFAULT : enclave_memory;
    uint32_t workers = 1;

    while (workers < SHARDS_MAX && (enclave_memory > workers * ENCLAVE_MEMORY_SHARD_MAX ||
                                    host_memory > workers * WORKER_HOST_GOOD ||
                                    host_memory > room_host_max(workers, enclave))) {
        workers *= 2;
    }
    return workers;
}
