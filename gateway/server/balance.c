// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/balance.h"

#include "gateway/server/connection.h"
#include "gateway/server/twins.h"

enum { MOVES_MAX = 512 };

/* The threads of one kind. Those in use have the indexes from `first` to below `end`. */
struct side {
    size_t first, end;
    uint64_t loads[GATEWAY_THREADS_MAX], total;
};

struct balance {
    struct threads *all;
    struct side engines, io;
    uint32_t period, moves_n;
    bool has_work_left;
};

static size_t engine_of(const struct session *s)
{
    return (s->placement.destination != NULL ? s->placement.destination : s->engine)->index;
}

static void add_load(struct side *side, size_t index, uint64_t weight)
{
    side->loads[index] += weight;
    side->total += weight;
}

/* Returns the thread on which a connection should be. Loads vary by chance, so it stays unless its
 * thread is clearly above the mean. */
static size_t choose(struct balance *b, const struct side *side, size_t present, uint64_t weight)
{
    struct gateway *g = b->all->main;
    const size_t n = side->end - side->first;
    size_t least = side->first;

    if (g->options.scaling == SCALING_SHUFFLE && weight > 0) {
        return side->first + prng_below(&g->engine.prng, n);
    }
    for (size_t i = side->first; i < side->end; i++) {
        least = side->loads[i] < side->loads[least] ? i : least;
    }
    if (present < side->first || present >= side->end) {
        return least;
    }
    if (weight > 0 && side->loads[present] * n > side->total + side->total / 16 &&
        side->loads[least] + weight + weight / 2 < side->loads[present]) {
        return least;
    }
    return present;
}

static bool may_move(struct balance *b)
{
    b->has_work_left |= b->moves_n == MOVES_MAX;
    return b->moves_n < MOVES_MAX;
}

static void note_move(struct balance *b, struct side *side, size_t from, size_t to, uint64_t weight)
{
    side->loads[from] -= weight;
    side->loads[to] += weight;
    b->moves_n++;
}

static void place_socket(struct balance *b, struct session *s, uint64_t weight)
{
    struct io_socket *socket = connection_movable_socket(s);
    const size_t from = socket == NULL ? 0 : io_thread_index(socket);
    const size_t to = socket == NULL ? 0 : choose(b, &b->io, from, weight);

    if (to != from && may_move(b)) {
        io_move(socket, b->all->slots[to]->io);
        note_move(b, &b->io, from, to, weight);
    }
}

/* Returns false if the connection cannot go there now. */
static bool send_out(struct balance *b, struct session *s, struct gateway *to)
{
    enum twin_state twin;

    if (!connection_may_leave(s)) {
        return false;
    }
    twin = twins_provide(to, s->user);
    b->has_work_left |= twin == TWIN_CONNECTING;
    if (twin == TWIN_READY) {
        session_plan_move(s, &to->engine);
    }
    return twin == TWIN_READY;
}

/* The way from one extra engine to another leads through the main one. Engines that are not in use
 * send their connections back by themselves. */
static void place_session(struct balance *b, struct session *s, uint64_t weight)
{
    const size_t from = s->engine->index;
    size_t to;

    if (s->placement.destination != NULL || from >= b->engines.end) {
        return;
    }
    to = choose(b, &b->engines, from, weight);
    if (to == from || !may_move(b)) {
        return;
    }
    if (from != 0) {
        session_plan_move(s, &b->all->main->engine);
        b->has_work_left |= to != 0;
    } else if (!send_out(b, s, b->all->slots[to]->gateway)) {
        return;
    }
    note_move(b, &b->engines, from, to, weight);
}

bool balance_connections(struct threads *all)
{
    const struct engine *e = &all->main->engine;
    const size_t threads_n = all->main->options.threads;
    struct balance b = {.all = all, .period = atomic_load(&all->period), .io.end = 1};
    struct session *s = NULL;

    b.engines.end = group_needs_one_engine(&all->group) ? 1 : all->engines_n;
    if (all->io_n > 0) {
        b.io.first = threads_n - all->io_n;
        b.io.end = threads_n;
    }
    while ((s = group_next_session(e, s)) != NULL) {
        const uint64_t weight = connection_weight(s, b.period);
        const struct io_socket *socket = connection_movable_socket(s);

        add_load(&b.engines, engine_of(s), weight);
        if (socket != NULL) {
            add_load(&b.io, io_thread_index(socket), weight);
        }
    }
    while ((s = group_next_session(e, s)) != NULL) {
        const uint64_t weight = connection_weight(s, b.period);

        place_socket(&b, s, weight);
        place_session(&b, s, weight);
    }
    return !b.has_work_left;
}
