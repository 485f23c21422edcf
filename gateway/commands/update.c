// SPDX-License-Identifier: Apache-2.0
/*
 * GW-5: read the keys, evaluate on copies, write if nothing has changed, else again. One key takes
 * a conditional write, and several a transaction of the store. A user's updates with the same first
 * key take turns, for otherwise n of them would need n * n attempts.
 */
#include "gateway/commands/handlers.h"

/* A restarted transaction holds its keys, at two writes each. Readers first try without. */
enum { PLAIN_READINGS = 4 };
enum { LONG_BYTES = 16 << 10, PROGRESS_MS_MAX = 60000 };

struct update {
    STAILQ_ENTRY(update) link;
    struct updates *queue; /* NULL: it takes no turn */
    struct call *call;
    struct cells cells;
    struct update_steps steps;
    struct store_txn txn;
    uint64_t began_ms, since_ms; /* The timeout counts from the latter. */
    unsigned attempts;
    bool stands;
    /* The asks of one step are under way together. */
    size_t awaited, bytes_read;
    enum avo_status failure;
    void (*next)(struct update *u);
};

static void read_keys(struct update *u);

static bool is_transaction(const struct update *u)
{
    return u->cells.n > 1;
}

static void load(const struct update *u, struct keyed_cell *k, const struct avo_result *result)
{
    cell_fini(&k->cell);
    cell_init(&k->cell, u->cells.memory, u->call->session->user->value_max, result);
}

/* The time that long values take is no waiting, but a command still ends within a minute. */
static void note_progress(struct update *u, uint64_t at_ms)
{
    if (at_ms > u->since_ms && at_ms - u->began_ms < PROGRESS_MS_MAX) {
        u->since_ms = at_ms;
    }
}

static void on_answer(struct ask *a, const struct avo_result *result)
{
    struct update *u = a->call->update;
    enum avo_status status = result->status;

    if (!result_is_failure(result) &&
        u->bytes_read + result->value_len + a->request.value_len > LONG_BYTES) {
        note_progress(u, a->call->session->engine->now_ms);
    }
    if (!result_is_failure(result) && a->kind == ASK_REQUEST && a->request.op == AVO_GET) {
        u->bytes_read += result->value_len;
        status = u->bytes_read > SESSION_BYTES_MAX ? AVO_NO_MEMORY : AVO_OK;
        if (status == AVO_OK) {
            load(u, (struct keyed_cell *)a, result);
        }
    } else if (status == AVO_NOT_FOUND || status == AVO_MISMATCH) {
        status = AVO_CONFLICT;
    }
    u->failure = u->failure == AVO_OK ? status : u->failure;
    if (--u->awaited == 0) {
        u->next(u);
    }
}

static void send_ask(struct update *u, struct keyed_cell *k, enum ask_kind kind,
                     void (*next)(struct update *u))
{
    k->ask.request.key = k->key.p;
    k->ask.request.key_len = k->key.n;
    k->ask.done = on_answer;
    call_send(u->call, &k->ask);
    k->ask.txn = is_transaction(u) ? &u->txn : NULL;
    k->ask.kind = kind;
    k->ask.since_ms = u->since_ms; /* waiting and all attempts share one deadline */
    u->awaited++;
    u->next = next;
}

static void release(struct update *u)
{
    struct call *c = u->call;

    if (u->queue != NULL) {
        STAILQ_REMOVE_HEAD(u->queue, link);
        if (!STAILQ_EMPTY(u->queue)) {
            note_progress(STAILQ_FIRST(u->queue), u->since_ms);
            read_keys(STAILQ_FIRST(u->queue));
        }
    }
    if (u->steps.end != NULL) {
        u->steps.end(c, u->stands && u->failure == AVO_OK);
    }
    c->pending--;
    cells_fini(&u->cells);
    memory_give(&c->session->memory, u, sizeof(*u));
}

static void conclude(struct update *u)
{
    void (*next)(struct update * u) = release;
    enum ask_kind kind = ASK_END;

    if (u->failure == AVO_CONFLICT) {
        u->call->session->engine->counters.updates_repeated++;
        buffer_clear(&u->call->reply.buffer);
        kind = u->steps.may_write || ++u->attempts >= PLAIN_READINGS ? ASK_RESTART : ASK_END;
        next = read_keys;
    } else if (u->failure == AVO_TOO_BIG && is_transaction(u)) {
        call_fail_too_large(u->call);
    } else if (u->failure != AVO_OK) {
        call_fail(u->call, u->failure);
    }
    if (is_transaction(u)) {
        send_ask(u, u->cells.all, kind, next);
    } else {
        next(u);
    }
}

static void commit(struct update *u)
{
    if (u->failure == AVO_OK && is_transaction(u)) {
        send_ask(u, u->cells.all, ASK_COMMIT, conclude);
    } else {
        conclude(u);
    }
}

static void evaluate(struct update *u)
{
    struct call *c = u->call;

    c->cells = &u->cells;
    u->stands = u->failure == AVO_OK && u->steps.evaluate(c) && !c->session->memory.failed;
    c->cells = NULL;
    if (!u->stands) {
        conclude(u);
        return;
    }
    for (struct keyed_cell *k = u->cells.all; k < u->cells.all + u->cells.n; k++) {
        if (is_transaction(u) || k->need == NEED_NOTHING
                ? cell_write_request(&k->cell, &k->ask.request)
                : cell_commit_request(&k->cell, &k->ask.request)) {
            send_ask(u, k, ASK_REQUEST, commit);
        }
    }
    if (u->awaited == 0) {
        commit(u);
    }
}

static void read_keys(struct update *u)
{
    u->failure = AVO_OK;
    u->bytes_read = 0;
    for (struct keyed_cell *k = u->cells.all; k < u->cells.all + u->cells.n; k++) {
        if (k->need == NEED_NOTHING) {
            load(u, k, &(struct avo_result){.status = AVO_OK}); /* so that a delete is written */
        } else {
            k->ask.request = (struct avo_request){
                .op = AVO_GET, .flags = k->need == NEED_TTL ? AVO_RETURN_TTL : 0};
            send_ask(u, k, ASK_REQUEST, evaluate);
        }
    }
    if (u->awaited == 0) {
        evaluate(u);
    }
}

static bool is_plain_write(const struct cells *cells)
{
    return cells->n == 1 && cells->all[0].need == NEED_NOTHING;
}

/* TXN-15: a transaction needs the right to read even the keys that it only writes. */
static bool admits(struct call *c, const struct cells *cells)
{
    if (cells->has_overflowed) {
        call_fail_too_large(c);
        return false;
    }
    for (size_t i = 0; !is_plain_write(cells) && i < cells->n; i++) {
        if (!call_may(c, ACCESS_READ, cells->all[i].key)) {
            return false;
        }
    }
    return true;
}

void update_cells(struct call *c, struct cells *cells, struct update_steps steps)
{
    struct session *s = c->session;
    struct update *u = admits(c, cells) ? memory_take(&s->memory, sizeof(*u)) : NULL;

    if (u == NULL) {
        cells_fini(cells);
        if (steps.end != NULL) {
            steps.end(c, false);
        }
        return;
    }
    *u = (struct update){.call = c, .cells = *cells, .steps = steps};
    u->began_ms = u->since_ms = s->engine->now_ms;
    c->update = u;
    c->pending++;
    if (steps.may_write && !is_plain_write(cells)) {
        u->queue =
            &s->user
                 ->updates[siphash(s->engine->secret, cells->sorted[0]->key) % USER_UPDATE_BUCKETS];
        STAILQ_INSERT_TAIL(u->queue, u, link);
    }
    if (u->queue == NULL || STAILQ_FIRST(u->queue) == u) {
        read_keys(u);
    }
}

void update_add_keys(struct cells *cells, const struct call *c)
{
    unsigned flags = c->command->flags;
    bool reads = (flags & COMMAND_READ) != 0 || (c->command->run == cmd_set && set_may_read(c));

    for (size_t i = 0; i < c->keys.n; i++) {
        cells_add(cells, call_key(c, i),
                  (flags & COMMAND_READS_TTL) != 0 ? NEED_TTL
                  : reads                          ? NEED_VALUE
                                                   : NEED_NOTHING);
    }
}

static bool run_handler(struct call *c)
{
    c->command->run(c);
    return true;
}

void update_call(struct call *c)
{
    struct update_steps steps = {.evaluate = run_handler,
                                 .may_write = (c->command->flags & COMMAND_WRITE) != 0};
    struct cells cells;

    if (cells_init(&cells, &c->session->memory, c->keys.n)) {
        update_add_keys(&cells, c);
        update_cells(c, &cells, steps);
    }
}
