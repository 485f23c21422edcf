// SPDX-License-Identifier: Apache-2.0
#include "trusted/shard/shard.h"

#include "common/check.h"
#include "common/copy_in.h"
#include "trusted/crypto/entropy.h"
#include "trusted/mem/heap_pieces.h"
#include "trusted/replica/clocks/replica_clocks.h"
#include "trusted/replica/replica_access.h"
#include "trusted/shard/shard_internal.h"
#include "trusted/wire/rpc_wire.h"

enum {
    TIDY_URGENT_STEPS = 16,
    NS_PER_MS = 1000000,
    TASK_ROUNDS = 8, /* in one poll */
};

static void note_unopened(struct shard *s, uint32_t index, bool has_failed)
{
    const uint32_t slot = index % (1U << RPC_INDEX_SLOT_BITS) % RPC_SESSIONS_MAX;

    s->unopened.places[slot / 64] &= ~(UINT64_C(1) << slot % 64);
    s->unopened.places[slot / 64] |= (uint64_t)has_failed << slot % 64;
}

static void run_command(struct shard *s, struct shard_command *c)
{
    const struct replica_peer peer = {c->peer, c->member, &c->access, c->shard, c->connection};
    enum err err;

    switch (c->kind) {
    case SHARD_SESSION_OPEN:
        err = replica_session_open(s->replica, s->now_ns, &peer, &c->params);
        if (err == OK) {
            replica_session_set_log_access(s->replica, c->params.index, c->log_access);
        }
        s->host.bad_descriptors += err == ERR_BOUNDARY;
        note_unopened(s, c->params.index, err == ERR_ENCLAVE_MEMORY);
        wipe(&c->params, sizeof(c->params));
        break;
    case SHARD_SESSION_CLOSE:
        replica_session_close(s->replica, s->now_ns, c->index);
        note_unopened(s, c->index, false);
        break;
    case SHARD_SESSION_RULES:
        replica_session_set_log_access(s->replica, c->index, c->log_access);
        if (replica_session_set_rules(s->replica, c->index, &c->access) != OK) {
            replica_session_close(s->replica, s->now_ns, c->index);
            note_unopened(s, c->index, true);
        }
        break;
    case SHARD_RECONFIGURE:
        replica_reconfigure(s->replica, s->now_ns, &s->members);
        atomic_store_explicit(&s->members_wait, false, memory_order_release);
        break;
    case SHARD_LEAVE:
        replica_leave(s->replica);
        break;
    case SHARD_REPORT:
        shard_limit_reserve_for_log(&s->limit, replica_store(s->replica), c->log_size);
        replica_report_with_pinned(s->replica, s->now_ns, &s->pinned_walk, &s->report);
        hot_keys_take(replica_hot_keys(s->replica), s->now_ns, c->hot);
        s->report_host = s->host;
        s->report_unopened = s->unopened;
        s->unopened = (struct rpc_heard){0};
        atomic_fetch_add_explicit(&s->report_done, 1, memory_order_release);
        s->notify = true;
        break;
    }
}

static void run_commands(struct shard *s)
{
    uint64_t consumed = atomic_load_explicit(&s->consumed, memory_order_relaxed);
    uint64_t produced = atomic_load_explicit(&s->produced, memory_order_acquire);

    while (consumed != produced) {
        run_command(s, &s->commands[consumed & (COMMANDS_N - 1)]);
        consumed++;
        atomic_store_explicit(&s->consumed, consumed, memory_order_release);
    }
}

/* Times may be added to without wrapping: 2^62 ns are 146 years. */
static const uint64_t TIME_MAX_NS = UINT64_C(1) << 62;
/* More than this at once is believed only so far: whatever the host says, when it comes to its
 * senses our time goes on from where it is. */
static const uint64_t TIME_STEP_MAX_NS = UINT64_C(10000000000);

/* Ours follows the host's by differences. */
static void advance_clock(struct shard *s, uint64_t host_now_ns)
{
    uint64_t step;

    if (host_now_ns > TIME_MAX_NS) {
        s->host.clock_lies++;
        return;
    }
    if (host_now_ns < s->host_ns) {
        s->host.clock_lies++;
        s->host_ns = host_now_ns;
        return;
    }
    /* Keys that were loaded began their time to live at 0, so the first poll must not age them. */
    step = s->has_disk && s->host_ns == 0 ? 1 : host_now_ns - s->host_ns;
    s->host_ns = host_now_ns;
    if (s->now_ns < TIME_MAX_NS) {
        s->now_ns += lesser(step, TIME_STEP_MAX_NS);
    }
}

void shard_set_clocks(struct shard *s, struct clock_offsets clocks)
{
    if (clocks.uptime_ms != s->clocks.uptime_ms || clocks.date_ms != s->clocks.date_ms) {
        s->clocks = clocks;
        s->are_clocks_told = false;
    }
}

static bool is_possible_offset(int64_t ms)
{
    const int64_t most_ms = (int64_t)(TIME_MAX_NS / NS_PER_MS);

    return ms >= -most_ms && ms <= most_ms;
}

/* EXP-12: times to live also count the time that our own clock has left out. */
static NOINLINE void tell_clocks(struct shard *s)
{
    struct clock_offsets own = s->clocks;

    s->behind_ns = (int64_t)(s->host_ns - s->now_ns);
    s->are_clocks_told = true;
    if (!is_possible_offset(own.uptime_ms) || !is_possible_offset(own.date_ms)) {
        s->host.clock_lies++;
        return;
    }
    own.uptime_ms += s->behind_ns / NS_PER_MS;
    if (own.date_ms != 0) {
        own.date_ms += s->behind_ns / NS_PER_MS;
    }
    replica_set_clocks(s->replica, s->now_ns, own);
}

static void follow_clocks(struct shard *s)
{
    if (!s->are_clocks_told || (int64_t)(s->host_ns - s->now_ns) != s->behind_ns) {
        tell_clocks(s);
    }
}

/* Another shard's tasks may have told a time that is a little later than this one. */
static void take_poll_time(struct shard *s, uint64_t host_now_ns)
{
    const bool is_overtaken = host_now_ns >= s->polled_ns && host_now_ns < s->host_ns &&
                              s->host_ns - host_now_ns < TIME_STEP_MAX_NS;

    s->polled_ns = host_now_ns;
    if (!is_overtaken) {
        advance_clock(s, host_now_ns);
    }
    follow_clocks(s);
}

/* A time of ours as the host knows it. */
static uint64_t to_host_time(const struct shard *s, uint64_t at_ns)
{
    if (at_ns == UINT64_MAX) {
        return UINT64_MAX;
    }
    return s->host_ns + (at_ns > s->now_ns ? at_ns - s->now_ns : 0);
}

/* The tasks were sent at that time of the host, which this shard may not have heard of yet. */
static NOINLINE void run_tasks(struct shard *s)
{
    uint64_t sent_ns;
    struct shard_task *first = s->exchange.take(s->exchange.ctx, &sent_ns);

    if (sent_ns > s->host_ns && s->host_ns != 0) {
        advance_clock(s, sent_ns);
        follow_clocks(s);
    }
    replica_run_tasks(s->replica, s->now_ns, first);
}

static bool has_tasks(const struct shard *s)
{
    return s->exchange.has_tasks != NULL && atomic_load(s->exchange.has_tasks);
}

/* One descriptor, already copied. Subtraction cannot wrap. */
static void take_packet(struct shard *s, const struct abi_packet *p)
{
    if (p->len > DATAGRAM_MAX || p->off > s->regions.rx_bytes ||
        p->len > s->regions.rx_bytes - p->off) {
        s->host.bad_descriptors++;
        return;
    }
    copy_in(s->rx_private, s->regions.rx + p->off, p->len);
    /* JOB-3. This follows the copy, because the host can change the packet until then. */
    if (has_tasks(s)) {
        run_tasks(s);
    }
    replica_receive(s->replica, s->now_ns, (struct bytes){s->rx_private, p->len}, p->addr);
}

static void take_packets(struct shard *s, const struct abi_poll *io)
{
    uint32_t n = *(const volatile uint32_t *)&io->rx_n;

    if (n > BURST_MAX) {
        s->host.bad_descriptors++;
        n = BURST_MAX;
    }
    for (uint32_t i = 0; i < n; i++) {
        struct abi_packet p;

        copy_in(&p, &io->rx[i], sizeof(p));
        take_packet(s, &p);
    }
}

/* Sealed in private memory first: an implementation of AES-GCM may read its output back for the
 * tag, and the host must not get a tag under bytes of its choice. */
static void give_packets(struct shard *s, struct abi_poll *io)
{
    const struct mbytes to = {s->tx_private, sizeof(s->tx_private)};
    uint32_t n = 0;

    while (n < BURST_MAX) {
        struct abi_packet p = {.off = n * ABI_PACKET_STRIDE};
        size_t len;
        const bool is_hint =
            s->has_disk && replica_disk_transmit_hint(s->replica, to, &p.addr, &len);

        if (!is_hint && !replica_transmit(s->replica, s->now_ns, to, &p.addr, &len)) {
            break;
        }
        CHECK(len <= DATAGRAM_MAX);
        p.len = (uint32_t)len;
        memcpy(s->regions.tx + p.off, s->tx_private, len);
        io->tx[n++] = p;
    }
    io->tx_n = n;
    io->more = n == BURST_MAX;
}

/* Giving memory back costs the host some 50 us for each piece, moving values together us some 10 us
 * a step: at most 200 MiB/s, and a hundredth of our time; near the limit, about half of it. */
static const uint64_t TRIM_PAUSE_NS = 10000000;
static const uint64_t TIDY_PAUSE_NS = 1000000;
static const uint64_t TIDY_URGENT_PAUSE_NS = 200000;

static NOINLINE void tidy(struct shard *s, struct store *store)
{
    const bool is_urgent = store_tidy_is_urgent(store);

    for (unsigned i = 0; i < (is_urgent ? TIDY_URGENT_STEPS : 1); i++) {
        store_tidy(store);
    }
    s->tidy_ns = s->now_ns + (is_urgent ? TIDY_URGENT_PAUSE_NS : TIDY_PAUSE_NS);
}

/* Host memory that is not needed any more; returns when to be called again for more of it. */
static uint64_t give_memory(struct shard *s, struct abi_poll *io)
{
    struct store *store = replica_store(s->replica);
    uint64_t again = UINT64_MAX;

    if (s->limit.pool != NULL) {
        shard_limit_charge(&s->limit, store_charge(store));
    }
    io->idle_off = io->idle_len = 0;
    if (store_tidy_is_wanted(store)) {
        if (s->now_ns >= s->tidy_ns) {
            tidy(s, store);
        }
        again = s->tidy_ns;
    }
    if (store_has_idle(store)) {
        if (s->now_ns >= s->trim_ns) {
            (void)store_trim(store, &io->idle_off, &io->idle_len);
            s->trim_ns = s->now_ns + TRIM_PAUSE_NS;
        }
        again = again < s->trim_ns ? again : s->trim_ns;
    }
    return again;
}

static void follow_pool(struct shard *s)
{
    if (s->limit.pool != NULL && shard_limit_follow_others(&s->limit)) {
        shard_limit_apply(&s->limit, replica_store(s->replica));
    }
}

/* The tasks of a light load come back at once, so their answers leave in the same poll. */
static NOINLINE void exchange_tasks(struct shard *s)
{
    struct shard_jobs *outbox = replica_outbox(s->replica);

    for (int i = 0; i < TASK_ROUNDS && (outbox->addressees != 0 || has_tasks(s)); i++) {
        s->exchange.send(s->exchange.ctx, outbox, s->host_ns);
        if (has_tasks(s)) {
            run_tasks(s);
        }
    }
}

void shard_poll(struct shard *s, struct abi_poll *io)
{
    take_poll_time(s, *(const volatile uint64_t *)&io->now_ns);
    store_may_grow(replica_store(s->replica), *(const volatile uint32_t *)&io->no_growth == 0);
    follow_pool(s);
    run_commands(s);
    take_packets(s, io);
    if (replica_deadline(s->replica) <= s->now_ns) {
        replica_tick(s->replica, s->now_ns);
    }
    if (s->exchange.has_tasks != NULL) {
        exchange_tasks(s);
    }
    if (s->has_disk) {
        shard_serve_disk(s);
    }
    give_packets(s, io);
    s->due_ns = lesser(give_memory(s, io), replica_deadline(s->replica));
    io->wake_at_ns = to_host_time(s, s->due_ns);
    io->more |= s->exchange.has_tasks != NULL && shard_outbox(s)->addressees != 0;
    io->notify = s->notify;
    s->notify = false;
}

/* The offsets are measured by each thread, and differ a little unless the machine has slept. */
bool shard_has_same_clocks(const struct shard *s, const struct shard *other)
{
    enum { DIFFER_MS = 50, RANGE_MS = 2 * DIFFER_MS };
    const struct clock_offsets *a = &s->clocks, *b = &other->clocks;

    return s->host_ns != 0 &&
           (uint64_t)a->uptime_ms - (uint64_t)b->uptime_ms + DIFFER_MS <= RANGE_MS &&
           (uint64_t)a->date_ms - (uint64_t)b->date_ms + DIFFER_MS <= RANGE_MS;
}

bool shard_run_tasks(struct shard *s)
{
    struct store *store = replica_store(s->replica);
    const bool was_tidy = !store_tidy_is_wanted(store) && !store_has_idle(store);

    follow_pool(s);
    run_tasks(s);
    if (s->has_disk) {
        shard_serve_disk(s);
    }
    if (s->limit.pool != NULL) {
        shard_limit_charge(&s->limit, store_charge(store));
    }
    if (s->due_ns == 0) {
        return false; /* Its thread is about to poll it. */
    }
    if (replica_has_output(s->replica) || replica_deadline(s->replica) < s->due_ns ||
        (was_tidy && (store_tidy_is_wanted(store) || store_has_idle(store)))) {
        s->due_ns = 0;
        return true;
    }
    return false;
}

struct shard_jobs *shard_outbox(struct shard *s)
{
    return replica_outbox(s->replica);
}

void shard_close_jobs(struct shard *s)
{
    if (s != NULL) {
        replica_close_jobs(s->replica);
    }
}

bool shard_post(struct shard *s, const struct shard_command *c)
{
    uint64_t produced = atomic_load_explicit(&s->produced, memory_order_relaxed);
    uint64_t consumed = atomic_load_explicit(&s->consumed, memory_order_acquire);

    if (produced - consumed >= COMMANDS_N) {
        return false;
    }
    if (c->kind == SHARD_RECONFIGURE) {
        if (atomic_load_explicit(&s->members_wait, memory_order_acquire)) {
            return false;
        }
        s->members = *c->members;
        atomic_store_explicit(&s->members_wait, true, memory_order_relaxed);
    }
    s->commands[produced & (COMMANDS_N - 1)] = *c;
    atomic_store_explicit(&s->produced, produced + 1, memory_order_release);
    return true;
}

bool shard_report(struct shard *s, struct replica_report *ret, struct shard_host_counters *ret_host)
{
    uint64_t done = atomic_load_explicit(&s->report_done, memory_order_acquire);

    if (done == s->report_seen) {
        return false;
    }
    s->report_seen = done;
    *ret = s->report;
    *ret_host = s->report_host;
    return true;
}

const struct rpc_heard *shard_unopened(const struct shard *s)
{
    return &s->report_unopened;
}

const char *shard_aead_name(const struct shard *s)
{
    return aead_name(s->aead);
}

static bool outside(const void *region, uint64_t region_bytes, const void *memory, size_t n)
{
    uintptr_t a = (uintptr_t)region;
    uintptr_t m = (uintptr_t)memory;

    if (region_bytes > UINTPTR_MAX - a) {
        return false;
    }
    return a + region_bytes <= m || (a >= m && a - m >= n);
}

static bool all_outside(const struct abi_regions *r, const void *memory, size_t n)
{
    return outside(r->rx, r->rx_bytes, memory, n) && outside(r->tx, r->tx_bytes, memory, n) &&
           outside(r->arena, r->arena_bytes, memory, n);
}

static bool regions_good(const struct shard_config *c)
{
    const struct abi_regions *r = &c->regions;
    uint64_t packets = (uint64_t)ABI_PACKET_STRIDE * ABI_REGION_PACKETS;

    for (size_t i = 0; i < c->pieces_n; i++) {
        if (!all_outside(r, c->pieces[i].p, c->pieces[i].n)) {
            return false;
        }
    }
    return r->rx_bytes >= packets && r->tx_bytes >= packets && (uintptr_t)r->rx % 64 == 0 &&
           (uintptr_t)r->tx % 64 == 0 && (uintptr_t)r->arena % 64 == 0 &&
           all_outside(r, c->memory, c->memory_bytes);
}

static enum err init_replica(struct shard *s, const struct shard_config *c)
{
    struct replica_config r = {.heap = s->heap,
                               .aead = s->aead,
                               .shard = c->shard,
                               .incarnation = c->incarnation,
                               .members = c->members,
                               .shards_n = c->shards_n,
                               .datagram_bytes = c->datagram_bytes,
                               .value_max = c->value_max,
                               .sessions_max = c->sessions_max,
                               .hedge_ns = c->hedge_ns,
                               .sync_ns = c->sync_ns,
                               .collect_ns = c->collect_ns,
                               .collect_again_ns = c->collect_again_ns,
                               .clock_ns = ABD_CLOCK_NS,
                               .lazy_ns = REPLICA_LAZY_NS,
                               .limits = &s->limits,
                               .arena = c->regions.arena,
                               .arena_bytes = c->regions.arena_bytes};
    enum err err;

    s->limits = ABD_LIMITS;
    memcpy(r.cluster_id, c->cluster_id, sizeof(r.cluster_id));
    if (c->absence_key != NULL) {
        memcpy(r.absence_key, c->absence_key, sizeof(r.absence_key));
    }
    entropy_fill(&r.store_master, sizeof(r.store_master));
    entropy_fill(&r.seed, sizeof(r.seed));
    err = replica_init(&r, &s->replica);
    wipe(&r, sizeof(r));
    if (err == OK && c->pool != NULL) {
        shard_limit_init(&s->limit, c, replica_store(s->replica));
    }
    if (err == OK && c->reserve != NULL) {
        store_reserve_with(replica_store(s->replica), c->reserve, c->host);
    }
    return err;
}

enum err shard_open(const struct shard_config *c, struct shard **ret)
{
    struct heap *heap;
    struct shard *s;
    enum err err;

    if (!regions_good(c)) {
        return ERR_BOUNDARY;
    }
    if (c->pieces_n > 0) {
        heap = heap_init_in_pieces(c->memory, c->pieces, c->pieces_n);
    } else {
        TRY(heap_init(c->memory, c->memory_bytes, &heap));
    }
    /* Blocks are 16-byte aligned and a shard wants 64: round up inside a larger block. */
    uint8_t *block = heap_zalloc(heap, sizeof(*s) + 64);
    if (block == NULL) {
        heap_fini(heap);
        return ERR_ENCLAVE_MEMORY;
    }
    s = (struct shard *)(void *)(block + (64 - (uintptr_t)block % 64) % 64);
    s->heap = heap;
    s->regions = c->regions;
    s->exchange = c->exchange;
    s->aead = aead_open_impl(aead_best());
    err = s->aead == NULL ? ERR_ENCLAVE_MEMORY : init_replica(s, c);
    if (err != OK) {
        aead_close_impl(s->aead);
        heap_fini(heap);
        return err;
    }
    *ret = s;
    return OK;
}

void shard_close(struct shard *s)
{
    struct heap *heap;

    if (s != NULL) {
        heap = s->heap;
        shard_disk_close(s);
        replica_fini(s->replica);
        aead_close_impl(s->aead);
        wipe(s, sizeof(*s));
        heap_fini(heap);
    }
}
