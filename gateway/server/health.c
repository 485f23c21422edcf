// SPDX-License-Identifier: Apache-2.0
/*
 * Commands wait while their gateway lacks a majority. That is right if the whole cluster stalls,
 * and wrong if only this gateway is cut off. A balancer can tell the two apart by comparing the
 * gateways, provided that all of them notice a stall at about the same time. So a gateway with a
 * health port probes the nodes even while it is idle.
 *
 * Some balancers never close a connection. Behind them the gateway has to decide alone, and it asks
 * the nodes' kernels: these answer a TCP connection attempt even if their node is stalled or gone.
 */
#include "gateway/server/health.h"

#include "client/quorum.h"
#include "gateway/engine/group.h"
#include "gateway/server/account.h"
#include "gateway/server/gateway.h"
#include "os/address.h"
#include "os/clock.h"
#include "os/log.h"
#include "os/net/worker.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    CONNECT_MS = 1200, /* Linux repeats a lost SYN after a second. */
    /* Each attempt stays in the accept queue of a stalled node, so they must not be frequent. */
    RETRY_MS = 5000,
};

/* While the worker is busy, its thread owns `nodes`, `nodes_n` and `silent_n`. */
struct health {
    struct gateway *gateway;
    struct worker worker;
    struct address nodes[CLUSTER_MAX];
    size_t nodes_n, silent_n;
    uint64_t next_check_ms;
    bool is_cut_off;
};

static bool has_majority(const struct account *a)
{
    return !a->is_retired && a->driver.readiness == AVO_OK &&
           client_quorum_view(a->driver.client).unreached == 0;
}

static bool any_user_has_majority(const struct gateway *g)
{
    const struct account *a;

    TAILQ_FOREACH (a, &g->accounts, link) {
        if (has_majority(a)) {
            return true;
        }
    }
    return false;
}

bool health_is_ready(const struct gateway *g)
{
    return !g->is_ending && !g->engine.lacks_users && any_user_has_majority(g);
}

/* ---- on the worker's thread ---- */

static bool is_unreachable(int error)
{
    return error == EHOSTUNREACH || error == ENETUNREACH || error == ETIMEDOUT;
}

static bool stays_silent(int fd, uint64_t deadline_ms)
{
    const uint64_t now_ms = clock_now_ms();
    struct pollfd p = {.fd = fd, .events = POLLOUT};
    const int ready_n = poll(&p, 1, now_ms < deadline_ms ? (int)(deadline_ms - now_ms) : 0);
    int error = 0;

    if (ready_n == 1) {
        (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)});
    }
    return ready_n == 0 || is_unreachable(error);
}

/* A local failure, such as a lack of descriptors, does not count as silence. */
static void count_silent_machines(void *job)
{
    struct health *h = job;
    int pending[CLUSTER_MAX];
    size_t pending_n = 0;
    uint64_t deadline_ms;

    h->silent_n = 0;
    for (size_t i = 0; i < h->nodes_n; i++) {
        const struct address *to = &h->nodes[i];
        const int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

        if (fd < 0) {
            continue;
        }
        if (connect(fd, &to->any, to->len) == 0 || errno == EINPROGRESS) {
            pending[pending_n++] = fd;
        } else {
            h->silent_n += is_unreachable(errno);
            (void)close(fd);
        }
    }
    deadline_ms = clock_now_ms() + CONNECT_MS;
    for (size_t i = 0; i < pending_n; i++) {
        h->silent_n += stays_silent(pending[i], deadline_ms);
        (void)close(pending[i]);
    }
}

/* ---- on the event loop ---- */

/* Connections without a login stay, so that the supervisor's probes get their answers. */
static void close_connections(struct gateway *g)
{
    struct session *s = NULL;

    while ((s = group_next_session(&g->engine, s)) != NULL) {
        if (s->user != NULL && !s->is_killed) {
            g->engine.counters.connections_dropped++;
            s->is_killed = true;
            session_stop(s);
            session_wake(s);
        }
    }
}

static void on_counted(void *job)
{
    struct health *h = job;
    struct gateway *g = h->gateway;
    const bool was_cut_off = h->is_cut_off;

    gateway_awake(h->gateway);
    h->is_cut_off = 2 * h->silent_n >= h->nodes_n && !any_user_has_majority(g);
    if (!h->is_cut_off) {
        h->next_check_ms = g->engine.now_ms + RETRY_MS;
        return;
    }
    if (!was_cut_off) {
        node_log("warning",
                 "the machines of %zu of %zu nodes do not answer, so this gateway closes its "
                 "clients' connections until they do; check the network",
                 h->silent_n, h->nodes_n);
    }
    close_connections(g);
}

static void list_nodes(struct health *h, const struct avo_client *client)
{
    h->nodes_n = 0;
    for (size_t place = 0; place < avo_nodes(client); place++) {
        const struct profile_member *m = client_member_at(client, place);

        if (m->node != 0 && address_parse(m->address, m->control_port, &h->nodes[h->nodes_n])) {
            h->nodes_n++;
        }
    }
}

static void start_check(struct health *h)
{
    const struct account *a;

    TAILQ_FOREACH (a, &h->gateway->accounts, link) {
        if (account_is_open(a)) {
            list_nodes(h, a->driver.client);
            if (h->nodes_n > 0) {
                (void)worker_start(&h->worker);
                return;
            }
        }
    }
}

static struct health *health_new(struct gateway *g)
{
    struct health *h = calloc(1, sizeof(*h));

    if (h == NULL) {
        return NULL;
    }
    h->gateway = g;
    h->worker = (struct worker){
        .base = g->base, .work = count_silent_machines, .done = on_counted, .job = h};
    if (!worker_init(&h->worker)) {
        health_free(h);
        return NULL;
    }
    return h;
}

static void close_if_cut_off(struct gateway *g)
{
    struct health *h = g->health;

    if (any_user_has_majority(g)) {
        h->is_cut_off = false;
        h->next_check_ms = 0;
        return;
    }
    if (h->is_cut_off) { /* The balancer sends new ones until its next probe. */
        close_connections(g);
    }
    if (!h->worker.is_busy && g->engine.now_ms >= h->next_check_ms) {
        start_check(h);
    }
}

void health_tick(struct gateway *g)
{
    struct account *a;

    if (g->options.health_listen == NULL && !g->options.closes_when_cut_off) {
        return;
    }
    TAILQ_FOREACH (a, &g->accounts, link) {
        if (has_majority(a)) {
            client_probe_groups(a->driver.client, UINT64_MAX);
            a->driver.is_due = true;
        }
    }
    if (g->options.closes_when_cut_off && g->health == NULL) {
        g->health = health_new(g);
    }
    if (g->health != NULL) {
        close_if_cut_off(g);
    }
}

void health_free(struct health *h)
{
    if (h != NULL) {
        worker_fini(&h->worker);
        free(h);
    }
}
