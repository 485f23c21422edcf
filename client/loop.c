// SPDX-License-Identifier: Apache-2.0
#include "client/client.h"
#include "client/core/core_intent.h"
#include "client/memory.h"
#include "client/relay.h"
#include "client/tenant.h"
#include "client/watch/watch.h"
#include "common/arithmetic.h"
#include "common/check.h"
#include "os/clock.h"
#include "os/patience.h"

#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static const uint64_t MS = UINT64_C(1000000);
static const uint64_t SECOND = UINT64_C(1000000000);

enum {
    RECEIVE_ROUNDS = 8,  /* bursts taken before we look at the clock and at completions again */
    CLOGGED_WAIT_MS = 1, /* when the kernel takes no more datagrams */
    PASSED_OVER_MAX = 64,
    EMPTY_TURNS_MAX = 3,
    REMIND_MS = 10,
    BUSY_OPS = 8, /* that have ended between two rings of the timer */
    BUSY_GRAIN_MS = 4,
    BUSY_GRAIN_MAX_MS = 32,
    BUSY_GRAIN_RTTS = 4,
    INNER_MAX = 2 * TXN_STEPS_MAX,
    REGION_BASE = 64 << 20,
    REGION_VALUES = 32, /* values of the largest size, both ways, beyond the base */
};

static uint64_t day_offset_ns(void)
{
    return clock_wall_ns() - clock_now_ns();
}

static bool is_watched_by_loop(const struct avo_client *c)
{
    return c->env.tenant != NULL && c->env.tenant->watch != NULL;
}

static bool sends_through_loop(const struct avo_client *c)
{
    return c->env.tenant != NULL && c->env.tenant->send != NULL;
}

/* ---- nodes ---- */

/* CLI-4: the first WELCOME decides the sizes. */
static enum err start_core(struct avo_client *c, const struct control_message *welcome)
{
    struct core_config k = {
        .all_cached_bytes = c->env.tenant != NULL ? c->env.tenant->cached_bytes : NULL,
        .all_cached_max = c->env.tenant != NULL ? c->env.tenant->cached_max : 0,
        .aead = c->aead,
        .nodes_n = CLUSTER_MAX,
        .first_n = c->profile.members_n,
        .shards_n = welcome->shards_n,
        .datagram_bytes = welcome->datagram_bytes,
        .value_max = welcome->value_max,
        .in_flight_max = c->options.in_flight_max,
        .extends_timeouts = c->extends_timeouts,
        .inner_max = INNER_MAX,
        .day_offset_ns = day_offset_ns(),
        .prefer = c->options.coordinator,
        .probes = true,
        .looks = true,
        .seed = prng_u64(&c->env.prng),
    };
    size_t values = k.in_flight_max < REGION_VALUES ? k.in_flight_max : REGION_VALUES;
    enum err err;

    memcpy(k.cluster, c->profile.cluster, sizeof(k.cluster));
    c->memory = client_memory_open(REGION_BASE + k.all_cached_max +
                                       (size_t)k.in_flight_max * (2 * KEY_MAX + 512) +
                                       2 * values * ((size_t)k.value_max + KEY_MAX),
                                   c->env.tenant != NULL, &k.heap);
    err = c->memory == NULL ? ERR_ENCLAVE_MEMORY : core_init(&k, &c->core);
    c->lacks_memory = err != OK;
    if (err != OK) {
        client_memory_close(c->memory);
        c->memory = NULL;
        return err;
    }
    if (c->env.tenant != NULL) {
        core_avoid_silent_replicas(c->core);
    }
    c->heap = k.heap;
    c->datagram_bytes = k.datagram_bytes;
    return OK;
}

/* NULL: it fits what we were built for. */
static const char *misfit(const struct avo_client *c, const struct control_message *welcome)
{
    if (welcome->shards_n == 0 || welcome->shards_n > SHARDS_MAX ||
        welcome->datagram_bytes < DATAGRAM_MIN || welcome->datagram_bytes > DATAGRAM_MAX ||
        welcome->value_max == 0 || welcome->value_max > VALUE_MAX) {
        return "its WELCOME names sizes that no configuration permits";
    }
    if (welcome->epoch < c->epoch) {
        return "it serves an older configuration epoch than another node";
    }
    if (c->core != NULL && welcome->datagram_bytes < c->datagram_bytes) {
        return "it takes smaller datagrams than this client was opened with; open it anew";
    }
    if (c->core == NULL || welcome->shards_n == core_shards(c->core)) {
        return NULL;
    }
    return core_sessions_up(c->core) == 0 ? NULL
                                          : "it has another number of shards than the other nodes";
}

static enum err open_sessions(struct avo_client *c, struct link *l, uint64_t now_ns)
{
    for (uint32_t shard = 0; shard < core_shards(c->core); shard++) {
        struct rpc_session_params p;
        enum err err = dialer_session(l->dialer, shard, c->profile.members[l->place].host, &p);

        if (err == OK) {
            p.slots = (uint32_t)lesser(p.slots, greater(c->slots_max, RPC_SLOTS_CLIENT));
            err = core_session_up(c->core, now_ns, l->place, shard, &p);
        }
        secret_wipe(&p.send);
        secret_wipe(&p.recv);
        TRY(err);
    }
    return OK;
}

static void on_up(struct avo_client *c, struct link *l, uint64_t now_ns)
{
    const struct control_message *welcome = dialer_welcome(l->dialer);
    const char *why = misfit(c, welcome);
    enum err err;

    if (why != NULL) {
        link_drop(l, &c->env, now_ns, ERR_EPOCH, why);
        return;
    }
    if (c->core == NULL) {
        err = start_core(c, welcome);
        if (err != OK) {
            link_drop(l, &c->env, now_ns, ERR_HOST_MEMORY, "this process is out of memory");
            return;
        }
    }
    if (welcome->shards_n != core_shards(c->core)) {
        for (uint32_t place = 0; place < c->profile.members_n; place++) {
            core_node_down(c->core, now_ns, place, false);
        }
        core_set_shards(c->core, welcome->shards_n);
    }
    c->epoch = welcome->epoch;
    l->awaits_config = !c->env.reports_only;
}

/* CLI-32: a node of a newer epoch is asked nothing before its configuration has come, or an answer
 * of a cluster that was founded again could overtake the news of that. */
static void use_node(struct avo_client *c, struct link *l, uint64_t now_ns)
{
    bool has_come = client_take_config(c, l, now_ns);
    const struct control_message *welcome = l->awaits_config ? dialer_welcome(l->dialer) : NULL;
    enum err err;

    if (welcome == NULL || (!has_come && welcome->epoch > c->map_epoch)) {
        return;
    }
    l->awaits_config = false;
    err = welcome->shards_n == core_shards(c->core) ? open_sessions(c, l, now_ns) : ERR_EPOCH;
    c->lacks_memory = err == ERR_ENCLAVE_MEMORY;
    if (err != OK) {
        core_node_down(c->core, now_ns, l->place, true);
        link_drop(l, &c->env, now_ns, err, err_text(err));
    }
}

/* What epoll named: places of links (bits). A timer that rang is put back to sleep. */
static uint32_t sort_events(struct avo_client *c, const struct epoll_event *events, int n)
{
    uint32_t ready = 0;
    uint64_t rings;

    for (int i = 0; i < n; i++) {
        uint32_t who = events[i].data.u32;

        if (who < CLUSTER_MAX) {
            ready |= UINT32_C(1) << who;
        } else if (who == CLIENT_EVENT_TIMER && read(c->timer, &rings, sizeof(rings)) > 0) {
            c->timer_at_ns = UINT64_MAX;
        }
    }
    return ready;
}

static void serve_links(struct avo_client *c, uint64_t now_ns)
{
    struct epoll_event events[CLIENT_EVENTS_MAX];
    const uint32_t ready =
        is_watched_by_loop(c)
            ? c->links_ready
            : sort_events(c, events, epoll_wait(c->epoll, events, CLIENT_EVENTS_MAX, 0));

    c->links_ready = 0;
    c->links_at_ns = now_ns;
    c->empty_turns_n = 0;
    for (uint32_t place = 0; place < c->profile.members_n; place++) {
        struct link *l = &c->links[place];

        if (c->profile.members[place].node == 0) {
            continue;
        }
        if (l->state == LINK_RESTING && now_ns >= l->wake_at_ns) {
            client_refresh_identity(c);
        }
        switch (link_step(l, &c->env, now_ns, (ready >> place & 1) != 0)) {
        case LINK_UP:
            on_up(c, l, now_ns);
            break;
        case LINK_DOWN:
            core_node_down(c->core, now_ns, place, false);
            break;
        case LINK_NOTHING:
        default:
            break;
        }
        use_node(c, l, now_ns);
    }
    client_follow(c, now_ns);
}

/* Sessions that ended by themselves: their connection goes too, and a new one brings new keys. */
static void renew_lost(struct avo_client *c, uint64_t now_ns)
{
    uint32_t lost = core_take_lost(c->core);

    for (uint32_t place = 0; lost != 0 && place < c->profile.members_n; place++) {
        if ((lost >> place & 1) != 0 && c->links[place].state == LINK_STANDING) {
            core_node_down(c->core, now_ns, place, true);
            link_drop(&c->links[place], &c->env, now_ns, ERR_CLOSED, "a data session ended");
        }
    }
}

static uint64_t links_deadline(const struct avo_client *c)
{
    uint64_t at = c->follow.at_ns;

    for (uint32_t place = 0; place < c->profile.members_n; place++) {
        at = c->links[place].wake_at_ns < at ? c->links[place].wake_at_ns : at;
    }
    return at;
}

/* ---- datagrams ---- */

static void receive(struct avo_client *c, uint64_t now_ns)
{
    uint32_t n = NET_BATCH;

    for (int round = 0; (round < RECEIVE_ROUNDS && n == NET_BATCH) ||
                        (c->net->shares_rx && udp_pending(&c->net->receiver));
         round++) {
        n = net_receive(c->net);
        for (uint32_t i = 0; i < n; i++) {
            struct abi_addr from;
            struct bytes datagram;

            if (net_received(c->net, i, &datagram, &from)) {
                core_receive(c->core, now_ns, datagram, from);
                c->empty_turns_n = 0;
            }
        }
    }
}

void client_transmit(struct avo_client *c, uint64_t now_ns)
{
    for (;;) {
        struct mbytes room = net_room(c->net);
        struct abi_addr to;
        size_t len;

        if (room.p == NULL || !core_transmit(c->core, now_ns, room, &to, &len)) {
            break;
        }
        c->empty_turns_n = 0;
        if (sends_through_loop(c)) {
            c->env.tenant->send(c->env.tenant, &to, (struct bytes){room.p, len});
        } else {
            net_queue(c->net, &to, len);
        }
    }
    c->clogged_at_ns = net_flush(c->net) ? 0 : now_ns;
    c->unsent = 0;
}

/* ---- the loop ---- */

static bool txns_are_due(const struct avo_client *c)
{
    return c->txns != NULL && txns_step_is_due(c->txns);
}

static void serve_txns(struct avo_client *c, uint64_t now_ns)
{
    if (txns_are_due(c)) {
        txns_step(c->txns, now_ns);
        c->unsent++;
        c->watch->has_news |= c->awaits_txn;
        c->awaits_txn = false;
    }
}

void client_serve(struct avo_client *c, uint64_t now_ns)
{
    uint64_t unseen_ns = now_ns - c->links_at_ns;
    bool expects;

    /* An event loop that calls again and again without a datagram was probably woken by a link.
     * It would spin, because avo_fd stays readable until that link is served. */
    c->empty_turns_n += c->watch->external;
    if ((unseen_ns >= CLIENT_LINKS_EVERY_MS * MS && unseen_ns >= c->timer_grain_ns) ||
        c->empty_turns_n > EMPTY_TURNS_MAX || links_deadline(c) <= now_ns) {
        serve_links(c, now_ns);
    }
    if (c->core == NULL) {
        return;
    }
    /* If all that is in flight leaves only now, no answer can have come. */
    expects = c->unsent != core_in_flight(c->core) || core_inner_in_flight(c->core) != 0;
    serve_txns(c, now_ns);
    expects = expects || c->unsent == 0;
    if (c->unsent > 0) {
        client_transmit(c, now_ns);
    }
    if (expects && !sends_through_loop(c)) {
        receive(c, now_ns);
    }
    if (core_deadline(c->core) <= now_ns) {
        core_tick(c->core, now_ns);
    }
    renew_lost(c, now_ns);
    client_rotate(c, now_ns);
    serve_txns(c, now_ns);
    client_transmit(c, now_ns);
}

uint64_t client_deadline(const struct avo_client *c)
{
    uint64_t links = links_deadline(c), rotate = client_rotate_at(c);
    uint64_t core = c->core == NULL ? UINT64_MAX : core_deadline(c->core);
    uint64_t net = c->clogged_at_ns == 0 ? UINT64_MAX : c->clogged_at_ns + CLOGGED_WAIT_MS * MS;

    core = links < core ? links : core;
    core = rotate < core ? rotate : core;
    core = net_pending(c->net) || txns_are_due(c) ? 0 : core;
    return net < core ? net : core;
}

uint64_t client_due(const struct avo_client *c, uint64_t now_ns)
{
    uint64_t at = client_deadline(c), remind = now_ns + REMIND_MS * MS;

    if (c->core == NULL) {
        return at;
    }
    if (c->unsent > 0 || core_done_batches(c->core) > 0) {
        return now_ns;
    }
    if (!client_has_results(c) && !watch_has_event(c->core)) {
        return at;
    }
    /* A loop that waits for a batch or a scan, and leaves results for later, must not spin. */
    if (c->passed_over < PASSED_OVER_MAX) {
        return now_ns;
    }
    return remind < at ? remind : at;
}

void client_wait(struct avo_client *c, uint64_t now_ns, uint64_t until_ns)
{
    static atomic_bool is_coarse; /* Valgrind warns of each call that it does not know. */
    struct epoll_event events[CLIENT_EVENTS_MAX];
    uint64_t at = client_deadline(c);
    uint64_t left;
    int n;

    at = until_ns < at ? until_ns : at;
    left = at > now_ns ? at - now_ns : 0;
    left = left > 3600 * SECOND ? 3600 * SECOND : left;
    if (sends_through_loop(c)) {
        c->env.tenant->exchange(c->env.tenant);
        left = left < MS ? left : MS;
    }
    if (net_poll_links(c->net, &c->courtesy, left)) {
        courtesy_waited(&c->courtesy, clock_now_ns() - now_ns);
        return;
    }
    n = courtesy_poll(&c->courtesy, c->epoll, events, CLIENT_EVENTS_MAX, left);
    if (n == 0) {
        n = patience_wait_noting(&is_coarse, c->epoll, events, CLIENT_EVENTS_MAX, left);
    }
    courtesy_waited(&c->courtesy, clock_now_ns() - now_ns);
    c->links_ready |= sort_events(c, events, n);
    if (c->links_ready != 0) {
        c->links_at_ns = 0; /* look at them in the next round */
    }
}

/* The timer is relative, because tools that shift a process's time of day, such as libfaketime,
 * shift absolute timers too, even those of the monotonic clock. */
static void set_timer(struct avo_client *c, uint64_t at_ns)
{
    struct itimerspec t = {0};

    if (at_ns == c->timer_at_ns) {
        return;
    }
    if (at_ns != UINT64_MAX) {
        const uint64_t now_ns = clock_now_ns(), in_ns = at_ns > now_ns ? at_ns - now_ns : 1;

        t.it_value.tv_sec = (time_t)(in_ns / SECOND);
        t.it_value.tv_nsec = (long)(in_ns % SECOND);
    }
    if (c->watch->relay == NULL) {
        (void)timerfd_settime(c->timer, 0, &t, NULL);
    }
    c->timer_at_ns = at_ns;
}

/* A busy client is woken by answers, and its deadlines pass unused, so its timer is coarse. A ring
 * costs as many system calls as a burst does, so it comes only once in several round trips. */
static void choose_grain(struct avo_client *c)
{
    uint64_t completed = c->core == NULL ? 0 : core_counters(c->core)->completed;
    uint64_t grain_ns = MS;

    if (completed - c->timer_completed >= BUSY_OPS) {
        grain_ns = BUSY_GRAIN_MS * MS;
        while (grain_ns < BUSY_GRAIN_MAX_MS * MS &&
               grain_ns < BUSY_GRAIN_RTTS * core_rtt_ns(c->core)) {
            grain_ns *= 2;
        }
    }
    c->timer_grain_ns = grain_ns;
    c->timer_completed = completed;
}

static void plan_timer(struct avo_client *c, uint64_t now_ns)
{
    uint64_t at = client_due(c, now_ns), grain;

    if (at <= now_ns) {
        set_timer(c, 1);
        return;
    }
    /* Ringing early is harmless, so a timer that rings before the deadline stays as it is; one that
     * has rung is set anew, which also takes it off the list of the readable. */
    if (c->timer_at_ns <= now_ns || c->timer_at_ns == UINT64_MAX) {
        choose_grain(c);
    } else if (c->timer_at_ns - c->timer_grain_ns <= at) {
        return;
    }
    grain = c->timer_grain_ns;
    at = grain > MS ? now_ns + 1 : at; /* The next operation would call it forward anyway. */
    /* At whole multiples the timers of all clients share one interrupt. */
    set_timer(c, at == UINT64_MAX ? at : (at + grain - 1) / grain * grain);
}

void client_arm(struct avo_client *c, uint64_t now_ns)
{
    if (is_watched_by_loop(c)) {
        c->env.tenant->due_ns = client_due(c, now_ns);
    }
    if (!c->watch->external) {
        return;
    }
    plan_timer(c, now_ns);
    if (c->watch->relay != NULL) {
        relay_arm(c->watch->relay, c->timer_at_ns);
    }
}

AVO_API int avo_fd(const struct avo_client *c)
{
    if (c == NULL || !life_goes_on(c->life)) {
        return -1;
    }
    if (c->watch->needs_relay && c->watch->relay == NULL &&
        (c->watch->relay = relay_start(c->epoll, c->timer)) == NULL) {
        return -1;
    }
    c->watch->external = true;
    return c->watch->relay == NULL ? c->epoll : relay_fd(c->watch->relay);
}

/* ---- tenant.h ---- */

void client_note_ready(struct avo_client *c, uint32_t socket)
{
    if (socket < CLUSTER_MAX) {
        c->links_ready |= UINT32_C(1) << socket;
        c->links_at_ns = 0;
    }
}

void client_deliver(struct avo_client *c, const struct abi_addr *from, struct bytes datagram)
{
    if (c->core != NULL && datagram.n <= DATAGRAM_MAX) {
        core_receive(c->core, clock_now_ns(), datagram, *from);
    }
}

void client_trim(struct avo_client *c)
{
    if (c->core != NULL) {
        const uint64_t completed = core_counters(c->core)->completed;

        if (completed - c->trim_completed < BUSY_OPS) {
            core_trim(c->core);
        }
        c->trim_completed = completed;
    }
}
