// SPDX-License-Identifier: Apache-2.0
#include "sim/txn/txn_snapshots.h"

#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/reach/points.h"

#include <inttypes.h>
#include <stdcountof.h>

enum { MS = 1000000 };

static void forget(struct taken_snapshot *t)
{
    for (uint32_t key = 0; key < SERIAL_SEARCH_KEYS; key++) {
        free((void *)(uintptr_t)t->reads[key].list);
    }
    *t = (struct taken_snapshot){0};
}

/* ---- taking ---- */

static bool submit(void *taker, const struct core_request *q, uint32_t which)
{
    struct snapshot_taker *t = taker;
    struct core_request copy = *q;

    if (q->value.p[0] == VIEW_OPEN) {
        t->taken.confirmed_ns = 0;
    } else if (q->value.p[0] == VIEW_CONFIRM && t->taken.confirmed_ns == 0) {
        t->taken.confirmed_ns = t->run->world.now_ns;
    }
    copy.user = which;
    if (q->value.p[0] == VIEW_OPEN && q->group != 0 && t->run->world.now_ns < t->stalls_until_ns &&
        t->held_n < countof(t->held)) {
        struct held_open *h = &t->held[t->held_n++];

        CHECK(q->value.n <= sizeof(h->body));
        h->request = copy;
        h->request.value.p = memcpy(h->body, q->value.p, q->value.n);
        return true;
    }
    return core_submit(t->client->core, t->run->world.now_ns, &copy) == OK;
}

void txn_snapshots_begin(struct run *r, struct txn_snapshots *s, uint32_t taker,
                         struct txn_client *client)
{
    struct snapshot_taker *t = &s->takers[taker];
    struct snapshot_reader_config k = {.core = client->core,
                                       .owner = t,
                                       .submit = submit,
                                       .low = {t->low.b, SIM_KEY_LEN},
                                       .high = {t->high.b, SIM_KEY_LEN},
                                       .plants = r->client_plants};

    if (t->reader != NULL) {
        return;
    }
    *t = (struct snapshot_taker){
        .run = r, .client = client, .low = job_key(0), .high = job_key(r->swarm.txn.keys_n)};
    k.flags = (uint8_t)PICK(&s->prng, VIEW_VALUES, VIEW_VALUES | VIEW_DOWN);
    k.id = prng_u64(&s->prng);
    k.page_bytes = (uint32_t)PICK(&s->prng, 1, 1, 1, 200);
    k.patience_ms = (uint32_t)PICK(&s->prng, 1, 5);
    k.timeout_ms = r->healed ? HEALED_TIMEOUT_MS : r->swarm.timeout_ms_max;
    t->stalls_until_ns = r->healed ? 0 : r->world.now_ns + PICK(&s->prng, 0, 0, 0, 40, 450) * MS;
    t->reader = snapshot_reader_new(&k, r->world.now_ns);
    CHECK(t->reader != NULL);
    for (uint32_t key = 0; key < SERIAL_SEARCH_KEYS; key++) {
        t->taken.reads[key] = (struct serial_step){.kind = SERIAL_READ, .key = key};
    }
    trace_event(&r->trace, r->world.now_ns, "snapshot", client->end, 0, 0);
}

static void take_key(struct snapshot_taker *t, const struct snapshot_key *k)
{
    struct serial_step *read;
    int64_t *list = zeroed(k->value.n / sizeof(*list) + 1, sizeof(*list));

    CHECK(k->key.n == SIM_KEY_LEN && k->key.p[1] < t->run->swarm.txn.keys_n);
    read = &t->taken.reads[k->key.p[1]];
    CHECK(read->list == NULL);
    if (k->value.n == 0 || k->value.n % sizeof(*list) != 0) {
        run_fault(t->run, VERDICT_WRONG, "a snapshot has bytes that nobody wrote");
    }
    bytes_copy((uint8_t *)list, k->value);
    read->list = list;
    read->list_n = k->value.n / sizeof(*list);
}

static void read_on(struct txn_snapshots *s, struct snapshot_taker *t)
{
    struct run *r = t->run;
    struct snapshot_key k;
    enum err err = snapshot_reader_next(t->reader, &k);

    if (err == OK) {
        take_key(t, &k);
        t->reads_at_ns = r->world.now_ns + 1 + prng_below(&s->prng, r->swarm.txn.snapshot_read_ns);
    } else if (err != ERR_BUSY) {
        s->failure = snapshot_reader_failure(t->reader).err;
        trace_event(&r->trace, r->world.now_ns, "snapshot ends", t->client->end, s->failure, 0);
        if (err == ERR_NOT_FOUND) {
            reach_mark("snapshot");
            s->taken = grow(s->taken, s->n, &s->cap, sizeof(*s->taken));
            s->taken[s->n++] = t->taken;
            t->taken = (struct taken_snapshot){0};
        }
        snapshot_reader_stop(t->reader);
        t->is_stopped = true;
    }
}

static void release_opens(struct snapshot_taker *t)
{
    const uint64_t now_ns = t->run->world.now_ns;

    while (t->held_n != 0 && t->stalls_until_ns <= now_ns) {
        const struct core_request *q = &t->held[--t->held_n].request;

        if (core_submit(t->client->core, now_ns, q) != OK) {
            snapshot_reader_complete(t->reader, now_ns, (uint32_t)q->user,
                                     &(struct core_completion){.status = ERR_BUSY});
        }
    }
}

bool txn_snapshots_serve(struct txn_snapshots *s, uint32_t taker, uint64_t *ret_wake_ns)
{
    struct snapshot_taker *t = &s->takers[taker];
    uint64_t now_ns, submitted, due_ns;

    *ret_wake_ns = 0;
    if (t->reader == NULL) {
        return false;
    }
    now_ns = t->run->world.now_ns;
    submitted = core_counters(t->client->core)->submitted;
    release_opens(t);
    (void)snapshot_reader_tick(t->reader, now_ns);
    if (t->taken.before_ns == 0 && snapshot_reader_is_fixed(t->reader, &t->taken.after_ns)) {
        t->taken.before_ns = now_ns;
    }
    if (!t->is_stopped && t->reads_at_ns <= now_ns) {
        read_on(s, t);
    }
    due_ns = snapshot_reader_tick(t->reader, now_ns);
    due_ns = t->reads_at_ns > now_ns && t->reads_at_ns < due_ns ? t->reads_at_ns : due_ns;
    due_ns = t->held_n != 0 && t->stalls_until_ns < due_ns ? t->stalls_until_ns : due_ns;
    if (!t->is_stopped && t->reads_at_ns <= now_ns &&
        snapshot_reader_failure(t->reader).err != OK) {
        due_ns = now_ns;
    }
    if (due_ns != UINT64_MAX && (t->wakes_at_ns <= now_ns || due_ns < t->wakes_at_ns)) {
        *ret_wake_ns = t->wakes_at_ns = due_ns > now_ns ? due_ns : now_ns + 1;
    }
    if (t->is_stopped && snapshot_reader_is_idle(t->reader)) {
        txn_snapshots_drop(s, taker);
    }
    return core_counters(t->client->core)->submitted != submitted;
}

void txn_snapshots_complete(struct txn_snapshots *s, uint32_t taker,
                            const struct core_completion *done)
{
    struct snapshot_taker *t = &s->takers[taker];

    snapshot_reader_complete(t->reader, t->run->world.now_ns, (uint32_t)done->user, done);
}

void txn_snapshots_drop(struct txn_snapshots *s, uint32_t taker)
{
    snapshot_reader_free(s->takers[taker].reader);
    s->takers[taker].reader = NULL;
    forget(&s->takers[taker].taken);
}

bool txn_snapshots_are_idle(const struct txn_snapshots *s)
{
    for (uint32_t i = 0; i < TXN_CLIENTS_MAX; i++) {
        if (s->takers[i].reader != NULL) {
            return false;
        }
    }
    return true;
}

/* ---- the verdict ---- */

/* Whether the snapshot is what a reader could have found, had all clients died at that time: what
 * had begun and not ended may or may not have happened, unless it is known to have failed. */
static bool is_state_at(const struct run *r, const struct serial_txn *all, size_t n,
                        const struct taken_snapshot *t, uint64_t at_ns)
{
    struct serial_txn *txns = zeroed(n + 1, sizeof(*txns));
    enum linear_verdict verdict;
    size_t kept = 0;

    for (size_t i = 0; i < n; i++) {
        if (all[i].call <= at_ns) {
            txns[kept] = all[i];
            if (all[i].status == SERIAL_OK && all[i].ret > at_ns) {
                txns[kept].status = SERIAL_UNKNOWN;
            }
            kept++;
        }
    }
    /* SNAP-7 trusts fewer clocks than expiry does, so with wrong ones any key may have ended. */
    at_ns += r->swarm.jump != 0 || r->swarm.stop != 0 ? UINT64_C(1) << 50 : 0;
    at_ns = at_ns > t->before_ns ? at_ns : t->before_ns;
    txns[kept++] =
        (struct serial_txn){n, SERIAL_OK, at_ns + MS, at_ns + MS, t->reads, r->swarm.txn.keys_n, 0};
    verdict = serial_search(txns, kept, LINEAR_NEVER, &(uint64_t){0});
    free(txns);
    return verdict != LINEAR_NO;
}

static bool is_of_one_instant(const struct run *r, const struct serial_txn *all, size_t n,
                              const struct taken_snapshot *t)
{
    bool is = is_state_at(r, all, n, t, t->confirmed_ns) || is_state_at(r, all, n, t, t->after_ns);

    /* Clients cannot know the instant. Only the start of an operation makes another one fit. */
    for (size_t i = 0; i < n && !is; i++) {
        is = all[i].call >= t->after_ns && all[i].call <= t->before_ns &&
             is_state_at(r, all, n, t, all[i].call);
    }
    return is;
}

static void print_snapshot(const struct run *r, const struct taken_snapshot *t)
{
    (void)printf("snapshot %.6f to %.6f:", (double)t->after_ns / 1e9, (double)t->before_ns / 1e9);
    for (uint32_t key = 0; key < r->swarm.txn.keys_n; key++) {
        (void)printf(" %c=", 'a' + (int)key);
        for (size_t i = 0; i < t->reads[key].list_n; i++) {
            (void)printf("%s%" PRId64, i == 0 ? "" : ",", t->reads[key].list[i]);
        }
    }
    (void)putchar('\n');
}

void txn_snapshots_close(struct run *r, struct txn_snapshots *s, const struct txn_log *log)
{
    struct serial_txn *all = txn_log_history(r, log);

    for (uint32_t i = 0; i < TXN_CLIENTS_MAX; i++) {
        txn_snapshots_drop(s, i);
    }
    for (size_t i = 0; i < s->n; i++) {
        struct taken_snapshot *t = &s->taken[i];

        if (r->trace.verbose) {
            print_snapshot(r, t);
        }
        if (r->verdict == VERDICT_HELD && !is_of_one_instant(r, all, log->n, t)) {
            run_fault(r, VERDICT_WRONG, "NOT OF ONE INSTANT: the snapshot that began at %.6f",
                      (double)t->after_ns / 1e9);
        }
        forget(t);
    }
    free(all);
    free(s->taken);
}
