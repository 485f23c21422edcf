// SPDX-License-Identifier: Apache-2.0
#include "trusted/membership/default_workers.h"

#include "common/arithmetic.h"

enum {
    CORES_FOR_WORKER = 2, /* The others are for the gateway and the kernel. */
    HOST_FOR_WORKER = 8 * VALUE_MAX,
};

static uint64_t enclave_for(const struct cluster *c, uint32_t workers)
{
    return c->enclave_memory == ENCLAVE_MEMORY_DEFAULT ? workers * ENCLAVE_MEMORY_DEFAULT
                                                       : c->enclave_memory;
}

static bool has_memory_for(const struct cluster *c, uint32_t workers, uint64_t machine_memory)
{
    const uint64_t enclave = enclave_for(c, workers);

    return enclave / workers >= ENCLAVE_MEMORY_DEFAULT &&
           c->host_memory / workers >= HOST_FOR_WORKER &&
           (enclave == c->enclave_memory || enclave + c->host_memory <= machine_memory);
}

/* A node that lacks some groups must still use at least half of its workers (STORE-36). */
static bool suits_groups(const struct cluster *c, uint32_t workers)
{
    return c->groups_n == 1 || (c->groups_n % workers == 0 &&
                                2 * c->groups_n * c->replication_factor >= workers * c->members_n);
}

bool default_workers_may_rise(const struct cluster *c)
{
    return !c->uses_hash_tags && c->shards < DEFAULT_WORKERS_MAX &&
           suits_groups(c, 2 * c->shards) && has_memory_for(c, 2 * c->shards, UINT64_MAX);
}

void default_workers_apply(struct cluster *c, struct machine_size machine, uint32_t most)
{
    uint32_t workers = c->shards;

    if (!default_workers_may_rise(c)) {
        return;
    }
    most = (uint32_t)lesser(lesser(most, DEFAULT_WORKERS_MAX), machine.cores / CORES_FOR_WORKER);
    while (2 * workers <= most && suits_groups(c, 2 * workers) &&
           has_memory_for(c, 2 * workers, machine.memory)) {
        workers *= 2;
    }
    if (workers != c->shards) {
        c->enclave_memory = enclave_for(c, workers);
        c->shards = workers;
    }
}
