// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/rmw/abd_rmw.h"

/* What became of read-modify-writes: the last one of each place in work of each owner (RMW-13). */

/* Of one place in work of one owner. */
struct memory {
    uint64_t number; /* 0: none */
    uint32_t writer;
    bool helped, committed;
};

enum { CHUNK = 64, CHUNKS_N = OPS_MAX / CHUNK };

struct abd_memory {
    struct memory *chunks[NODES_MAX][CHUNKS_N]; /* as places come into use */
};

enum err abd_memory_init(struct abd *a)
{
    if (a->rmw.memory == NULL) {
        a->rmw.memory = heap_zalloc(a->heap, sizeof(*a->rmw.memory));
    }
    return a->rmw.memory == NULL ? ERR_ENCLAVE_MEMORY : OK;
}

void abd_memory_fini(struct abd *a)
{
    for (size_t i = 0; a->rmw.memory != NULL && i < (size_t)NODES_MAX * CHUNKS_N; i++) {
        heap_free(a->heap, a->rmw.memory->chunks[i / CHUNKS_N][i % CHUNKS_N],
                  CHUNK * sizeof(struct memory));
    }
    if (a->rmw.memory != NULL) {
        heap_free(a->heap, a->rmw.memory, sizeof(*a->rmw.memory));
    }
}

void abd_memory_clear(struct abd *a)
{
    for (size_t i = 0; a->rmw.memory != NULL && i < (size_t)NODES_MAX * CHUNKS_N; i++) {
        struct memory *chunk = a->rmw.memory->chunks[i / CHUNKS_N][i % CHUNKS_N];

        if (chunk != NULL) {
            memset(chunk, 0, CHUNK * sizeof(*chunk));
        }
    }
}

struct rmw_id abd_new_rmw_id(struct abd *a, const struct abd_op *op)
{
    /* RMW-19: the number has a timestamp in it, for 142 years at a million writes a second. */
    bool creates = !abd_has_plant(a, ABD_PLANT_SAME_LIVES);
    uint64_t count = creates ? ++a->greatest_ts : ++a->generation;

    return (struct rmw_id){.number = count * OPS_MAX + abd_place(a, op),
                           .writer = a->config.incarnation | (creates ? TAG_CREATED : 0),
                           .owner = a->config.self};
}

bool abd_is_rmw_id(const struct abd *a, struct rmw_id op)
{
    return (op.owner < a->config.members_n || op.owner == RMW_ORPHAN) && op.writer != 0 &&
           op.number >= ((op.writer & TAG_CREATED) != 0 ? OPS_MAX : 1);
}

/* NULL: nothing was ever remembered for this place. */
static struct memory *memory_at(const struct abd *a, struct rmw_id op)
{
    uint32_t place = (uint32_t)(op.number % OPS_MAX);
    struct memory *chunk = a->rmw.memory->chunks[op.owner][place / CHUNK];

    return chunk == NULL ? NULL : &chunk[place % CHUNK];
}

enum err abd_memory_need(struct abd *a, struct rmw_id op)
{
    struct memory **chunk;

    if (op.owner == RMW_ORPHAN) {
        return OK; /* nobody will ask */
    }
    chunk = &a->rmw.memory->chunks[op.owner][op.number % OPS_MAX / CHUNK];
    if (*chunk == NULL) {
        *chunk = heap_zalloc(a->heap, CHUNK * sizeof(struct memory));
    }
    return *chunk == NULL ? ERR_ENCLAVE_MEMORY : OK;
}

/* Who has an older number is over: its owner took the place for another operation, or began anew
 * under another name (RMW-12). */
void abd_remember(const struct abd *a, struct rmw_id op, bool helped, bool committed)
{
    struct memory *m = op.owner == RMW_ORPHAN ? NULL : memory_at(a, op);

    if (m == NULL) {
        return;
    }
    if (m->writer > op.writer || (m->writer == op.writer && m->number > op.number)) {
        return;
    }
    if (m->writer != op.writer || m->number != op.number) {
        *m = (struct memory){.number = op.number, .writer = op.writer};
    }
    m->helped = m->helped || helped;
    m->committed = m->committed || committed;
}

/* Returns NULL unless this very attempt is remembered. */
static struct memory *memory_of(const struct abd *a, struct rmw_id op)
{
    struct memory *m = op.owner == RMW_ORPHAN ? NULL : memory_at(a, op);

    return m != NULL && m->number == op.number && m->writer == op.writer ? m : NULL;
}

void abd_remember_superseded(const struct abd *a, struct rmw_id op)
{
    struct memory *m = memory_of(a, op);

    if (m != NULL) {
        m->helped = false;
    }
}

void abd_recall(const struct abd *a, struct rmw_id op, struct peer_answer *ret)
{
    const struct memory *m = memory_of(a, op);

    if (m != NULL) {
        ret->helped = m->helped;
        ret->committed = m->committed;
    }
}
