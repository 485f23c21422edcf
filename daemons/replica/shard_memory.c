// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/shard_memory.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "os/enclave.h"
#include "trusted/mem/heap_pieces.h"
#include "trusted/port/port.h"

#include <errno.h>
#include <string.h>

enum { PAGE = 4096, STEP_BYTES = 16 << 20 };
static const uint64_t SPAN_MAX = UINT64_C(32) << 30; /* as far as the store's references reach */

/* Returns false if there are too many runs. */
static bool add_run(struct shard_memory *m, struct mbytes next)
{
    size_t i = 0;

    while (i < m->runs_n && (uintptr_t)m->runs[i].p < (uintptr_t)next.p) {
        i++;
    }
    if (i < m->runs_n && next.p + next.n == m->runs[i].p) {
        m->runs[i] = (struct mbytes){next.p, next.n + m->runs[i].n};
    } else if (i > 0 && m->runs[i - 1].p + m->runs[i - 1].n == next.p) {
        m->runs[i - 1].n += next.n;
    } else if (m->runs_n < SHARD_MEMORY_RUNS_MAX) {
        memmove(&m->runs[i + 1], &m->runs[i], (m->runs_n - i) * sizeof(next));
        m->runs[i] = next;
        m->runs_n++;
    } else {
        return false;
    }
    return true;
}

/* Gives each shard its pieces. Going by address keeps the gaps between them small. Returns false if
 * those of one shard are too far apart. */
static bool divide(struct shard_memory *m)
{
    const struct mbytes *run = m->runs;
    struct mbytes *piece = m->pieces;
    size_t used = 0;

    for (struct shard_share *s = m->shards; s < m->shards + m->shards_n; s++) {
        s->pieces = piece;
        for (size_t left = m->share; left > 0; piece++) {
            if (used == run->n) {
                run++;
                used = 0;
            }
            CHECK(run < m->runs + m->runs_n);
            *piece = (struct mbytes){run->p + used, lesser(left, run->n - used)};
            used += piece->n;
            left -= piece->n;
        }
        s->pieces_n = (size_t)(piece - s->pieces);
        if (s->pieces_n > 1 && (uintptr_t)run->p + used - (uintptr_t)s->pieces[0].p > SPAN_MAX) {
            return false;
        }
    }
    return true;
}

/* In an enclave the steps are equal, because a short last one could land in a distant gap. If a
 * shard spans too much, further steps fill the free space between its pieces. */
static bool map_runs(struct shard_memory *m)
{
    const size_t total = m->share * m->shards_n, steps = total / STEP_BYTES + 1;
    const size_t step = enclave_runs_us() ? (total / steps / PAGE + 1) * PAGE : m->share;
    size_t mapped = 0;

    for (; mapped < total || !divide(m); mapped += step) {
        void *p = port_memory_map(step);

        if (p == NULL) {
            return false;
        }
        if (!add_run(m, (struct mbytes){p, step})) {
            port_memory_unmap(p, step);
            errno = ENOMEM;
            return false;
        }
    }
    while (mapped > total) {
        struct mbytes *last = &m->runs[m->runs_n - 1];
        const size_t surplus = lesser(mapped - total, last->n);

        last->n -= surplus;
        mapped -= surplus;
        port_memory_unmap(last->p + last->n, surplus);
        m->runs_n -= last->n == 0;
    }
    return true;
}

static bool map_tables(struct shard_memory *m)
{
    for (struct shard_share *s = m->shards; s < m->shards + m->shards_n; s++) {
        if (s->pieces_n == 1) { /* An ordinary heap has its tables inside. */
            *s = (struct shard_share){.memory = s->pieces[0]};
            continue;
        }
        s->memory.n = (heap_table_bytes(s->pieces, s->pieces_n) / PAGE + 1) * PAGE;
        s->memory.p = port_memory_map(s->memory.n);
        if (s->memory.p == NULL) {
            return false;
        }
    }
    return true;
}

enum err shard_memory_map(struct shard_memory *m, uint64_t bytes, uint32_t shards_n,
                          struct explain *why)
{
    /* Programs, libraries and Gramine take 128 MiB, and the stack and buffers of a worker 4. */
    const uint64_t least = bytes + ((128 + UINT64_C(4) * shards_n) << 20);
    size_t share;

    if (shards_n < 1 || shards_n > SHARDS_MAX || bytes / shards_n < PAGE) {
        explain(why, "`enclave_memory` cannot be divided among %u workers", shards_n);
        return ERR_ENCLAVE_MEMORY;
    }
    share = bytes / shards_n / PAGE * PAGE;
    if (m->share == share && m->shards_n == shards_n) {
        return OK;
    }
    shard_memory_unmap(m);
    if (enclave_size() != 0 && least > enclave_size()) {
        explain(why,
                "this replica needs at least %llu MiB of memory, and its enclave has %llu; lower "
                "`enclave_memory`, or build the bundle with a larger --enclave-memory",
                (unsigned long long)least >> 20, (unsigned long long)enclave_size() >> 20);
        return ERR_ENCLAVE_MEMORY;
    }
    m->share = share;
    m->shards_n = shards_n;
    if (!map_runs(m) || !map_tables(m)) {
        explain(why, "cannot map %zu bytes of enclave memory: %s; lower `enclave_memory`%s%s",
                share * shards_n, strerror(errno), port_memory_why() == NULL ? "" : "; ",
                port_memory_why() == NULL ? "" : port_memory_why());
        shard_memory_unmap(m);
        return ERR_ENCLAVE_MEMORY;
    }
    return OK;
}

void shard_memory_unmap(struct shard_memory *m)
{
    for (const struct shard_share *s = m->shards; s < m->shards + m->shards_n; s++) {
        if (s->pieces_n > 0 && s->memory.p != NULL) {
            port_memory_unmap(s->memory.p, s->memory.n);
        }
    }
    for (size_t i = 0; i < m->runs_n; i++) {
        port_memory_unmap(m->runs[i].p, m->runs[i].n);
    }
    memset(m, 0, sizeof(*m));
}
