// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/budget.h"

#include "gateway/engine/fiber/fiber.h"
#include "os/enclave.h"
#include "os/log.h"

#include <malloc.h>
#include <stdlib.h>
#include <sys/resource.h>

enum {
    SPACE_MIN = 256 << 20,
    /* Of the space, --memory gets a quarter, and its caches and margin about as much. Connections
     * and the stacks of scripts get an eighth each. The rest is for the program and the users. */
    MEMORY_SHARE = 4,
    CONNECTIONS_SHARE = 8,
    FIBERS_SHARE = 8,
    THREAD_BYTES = 256 << 20,    /* of the space, for each thread's arena, stack and clients */
    CONNECTION_BYTES = 16 << 10, /* an idle one with TLS */
};

/* UINT64_MAX: no limit. */
static uint64_t address_space(void)
{
    const uint64_t enclave = enclave_size() != 0 ? enclave_size() : UINT64_MAX;
    struct rlimit limit;

    return getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur < enclave ? limit.rlim_cur : enclave;
}

/* glibc returns free memory above 128 KiB to the kernel, so each turn with large replies would
 * fault its pages in again. Freeing a mapped block raises that limit to twice the block's size.
 * Unlike mallopt, this lets glibc raise it further for larger values. */
static void keep_freed_memory(void)
{
    void *volatile block = malloc(4 << 20);

    free(block);
}

enum err budget_fit(struct gateway_options *o, struct explain *why)
{
    const uint64_t space = address_space();
    const uint64_t connections = space / CONNECTIONS_SHARE / CONNECTION_BYTES;

    if (space >= SPACE_MIN && o->threads > space / THREAD_BYTES) {
        o->threads = (uint32_t)(space / THREAD_BYTES);
        node_log("info",
                 "--threads is lowered to %u; for more, raise the enclave's --size, or ulimit -v",
                 o->threads);
    }
    /* glibc maps 64 MiB for each arena, and would give one to each user's renewal thread. */
    (void)mallopt(M_ARENA_MAX, (int)o->threads + (space == UINT64_MAX));
    keep_freed_memory();
    if (space == UINT64_MAX) {
        return OK;
    }
    if (space < SPACE_MIN) {
        explain(why,
                "a gateway needs %d MiB of memory, and may map only %llu; raise the "
                "enclave's --size, or ulimit -v",
                SPACE_MIN >> 20, (unsigned long long)space >> 20);
        return ERR_UNAVAILABLE;
    }
    o->fibers_max = space / FIBERS_SHARE / FIBER_STACK_BYTES;
    o->connections_max =
        connections < o->connections_max ? (uint32_t)connections : o->connections_max;
    if (o->memory_max > space / MEMORY_SHARE) {
        node_log(o->memory_max == ENGINE_MEMORY_DEFAULT ? "info" : "warning",
                 "--memory is lowered to %llu MiB, because the gateway may map only %llu; "
                 "for more, raise the enclave's --size, or ulimit -v",
                 (unsigned long long)space / MEMORY_SHARE >> 20, (unsigned long long)space >> 20);
        o->memory_max = space / MEMORY_SHARE;
    }
    return OK;
}
