// SPDX-License-Identifier: Apache-2.0
#include "trusted/membership/sizes.h"

#include "common/arithmetic.h"
#include "trusted/config/explain.h"

enum {
    /* A coordinator holds a value as a request, in its operation, and in a message to each peer. */
    VALUES_IN_ENCLAVE = 4,
    VALUES_IN_HOST = 2,           /* the old and the new one */
    ENCLAVE_FOR_GROUP = 1 << 20,  /* of which its machine and tables take up to half */
    ENCLAVE_FOR_WORKER = 3 << 20, /* its sessions, reserves and least index */
    WORKER_HOST_GIB = 256,        /* what one worker can address */
};

static unsigned long long mib(uint64_t bytes)
{
    return (bytes + (1 << 20) - 1) >> 20;
}

uint64_t sizes_enclave_for_groups(uint32_t groups_n, uint32_t workers)
{
    return (uint64_t)workers * ENCLAVE_FOR_WORKER + greater(groups_n, workers) * ENCLAVE_FOR_GROUP;
}

uint64_t sizes_clients_while_sharing(const struct cluster *now, uint32_t workers)
{
    /* Two sessions with a member may overlap (CTL-17). */
    return RPC_SESSIONS_MAX / (workers / now->shards) - 2 * (now->members_n + 1);
}

uint64_t sizes_enclave_for_values(uint32_t value_max, uint32_t workers)
{
    return (uint64_t)value_max * workers * VALUES_IN_ENCLAVE;
}

uint64_t sizes_host_for_values(uint32_t value_max, uint32_t workers)
{
    return (uint64_t)value_max * workers * VALUES_IN_HOST;
}

enum err sizes_check(const struct cluster *now, const struct cluster *wanted, struct explain *why)
{
    const uint32_t workers = wanted->shards;
    const uint64_t for_groups =
        sizes_enclave_for_groups(cluster_parts(wanted, wanted->groups_n), workers);
    const uint64_t enclave = sizes_enclave_for_values(wanted->value_max, workers);
    const uint64_t host = sizes_host_for_values(wanted->value_max, workers);

    if (wanted->enclave_memory > workers * ENCLAVE_MEMORY_SHARD_MAX) {
        explain(why,
                "enclave_memory is at most 32 GiB for each of the %u workers; ask for less, or "
                "first add workers with 'avocado grow --workers'",
                workers);
    } else if (wanted->host_memory > now->host_memory &&
               wanted->host_memory > (uint64_t)workers * WORKER_HOST_GIB << 30) {
        explain(why,
                "host_memory is at most %d GiB for each of the %u workers; ask for less, or first "
                "add workers with 'avocado grow --workers'",
                WORKER_HOST_GIB, workers);
    } else if (wanted->groups_n > now->groups_n && wanted->enclave_memory < for_groups) {
        explain(why,
                "%u groups need %llu MiB of enclave_memory, not %llu; choose fewer, or add "
                "--enclave-memory",
                wanted->groups_n, mib(for_groups), mib(wanted->enclave_memory));
    } else if (now->shards != 0 && workers > now->shards &&
               (wanted->enclave_memory < greater(for_groups, enclave) ||
                wanted->host_memory < host)) {
        explain(why,
                "%u workers need %llu MiB of enclave_memory and %llu MiB of host_memory, not %llu "
                "and %llu; choose fewer, or add --enclave-memory or --host-memory",
                workers, mib(greater(for_groups, enclave)), mib(host), mib(wanted->enclave_memory),
                mib(wanted->host_memory));
    } else if (wanted->value_max > now->value_max &&
               (wanted->enclave_memory < enclave || wanted->host_memory < host)) {
        explain(why,
                "this value_max needs %llu MiB of enclave_memory and %llu MiB of host_memory, not "
                "%llu and %llu; add --enclave-memory or --host-memory",
                mib(enclave), mib(host), mib(wanted->enclave_memory), mib(wanted->host_memory));
    } else {
        return OK;
    }
    return ERR_POLICY;
}
