// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/address_check.h"

#include "gateway/server/gateway.h"
#include "os/address.h"
#include "os/log.h"
#include "os/net/worker.h"

#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    CONNECT_MS = 1000,
    ADDRESSES_MAX = 4,
    ARRIVAL_US = 200000,
    PAUSE_MS = 500,
    PAUSE_MAX_MS = 10000,
    WARN_AT = 3
};

struct address_check {
    struct gateway *gateway;
    struct worker worker;
    uint64_t began_ms, next_ms, failures;
    int fd; /* the connection that the job has made, or -1 */
};

static int connect_to(const struct address *to)
{
    struct pollfd p = {.fd =
                           socket(to->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0),
                       .events = POLLOUT};

    if (p.fd < 0) {
        return -1;
    }
    /* NOLINTNEXTLINE(bugprone-unused-return-value): poll reports the result. */
    (void)connect(p.fd, &to->any, to->len);
    if (poll(&p, 1, CONNECT_MS) != 1 || p.revents != POLLOUT) {
        (void)close(p.fd);
        return -1;
    }
    return p.fd;
}

static void dial(void *job)
{
    struct address_check *a = job;
    const struct gateway_options *o = &a->gateway->options;
    struct address_list list;

    if (address_resolve(o->announced_host, o->announced_port, &list) != NULL) {
        return;
    }
    for (size_t i = 0; i < list.n && i < ADDRESSES_MAX && a->fd < 0; i++) {
        a->fd = connect_to(&list.at[i]);
    }
    (void)usleep(ARRIVAL_US);
}

/* A NAT or proxy changes the connection's addresses, so it is known only by its age and silence. */
static bool has_arrived(const struct address_check *a, const struct engine *e)
{
    const struct session *s;

    LIST_FOREACH (s, &e->sessions, link) {
        if (s->began_ms >= a->began_ms && s->received == 0) {
            return true;
        }
    }
    return false;
}

static void on_dialed(void *job)
{
    struct address_check *a = job;
    const struct engine *e = &a->gateway->engine;
    struct gateway_node *self = &e->cluster->self;
    const uint64_t pause_ms = a->failures * PAUSE_MS;

    gateway_awake(a->gateway);
    if (a->fd >= 0) {
        self->is_confirmed = has_arrived(a, e);
        (void)close(a->fd);
        a->fd = -1;
    }
    a->next_ms = e->now_ms + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
    if (self->is_confirmed) {
        node_log("info", "this gateway is reached at %s:%u", self->host, self->port);
    } else if (++a->failures == WARN_AT) {
        node_log(
            "warning",
            "this gateway does not reach itself at %s:%u, so gateways that do reach themselves "
            "send it no clients; check --announce",
            self->host, self->port);
    }
}

void address_check_tick(struct gateway *g)
{
    struct engine_cluster *k = g->engine.cluster;
    struct address_check *a = g->address_check;

    if (k == NULL || !k->announces) {
        return;
    }
    k->is_leaving = g->is_ending;
    if (a == NULL && (a = calloc(1, sizeof(*a))) != NULL) {
        a->gateway = g;
        a->worker = (struct worker){.base = g->base, .work = dial, .done = on_dialed, .job = a};
        a->fd = -1;
        if (!worker_init(&a->worker)) {
            address_check_free(a);
            return;
        }
        g->address_check = a;
    }
    if (a != NULL && !k->self.is_confirmed && !k->is_leaving && !a->worker.is_busy &&
        g->engine.now_ms >= a->next_ms) {
        a->began_ms = g->engine.now_ms;
        (void)worker_start(&a->worker);
    }
}

void address_check_free(struct address_check *a)
{
    if (a != NULL) {
        worker_fini(&a->worker);
        if (a->fd >= 0) {
            (void)close(a->fd);
        }
        free(a);
    }
}
