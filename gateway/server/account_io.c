// SPDX-License-Identifier: Apache-2.0
/* How the client of an account waits, sends and receives (client/tenant.h). */
#include "gateway/server/account.h"

#include "gateway/server/directory.h"

enum { IN_FLIGHT_MAX = 2048, ROOT_CACHE_BASE = 16 << 20 };

static struct account *account_of(struct tenant *t)
{
    return (void *)((char *)t - offsetof(struct account, tenant));
}

static void on_socket(evutil_socket_t fd, short what, void *arg)
{
    struct account *a = arg;

    (void)what;
    gateway_awake(a->gateway);
    a->driver.is_due = true;
    for (uint32_t i = 0; a->tenant.watch != NULL && i < TENANT_SOCKETS; i++) {
        if (a->sockets[i] != NULL && event_get_fd(a->sockets[i]) == fd) {
            client_note_ready(a->driver.client, i);
        }
    }
}

/* Without memory a connection stays unwatched, until the client times out and dials again. */
static void watch_socket(struct tenant *t, uint32_t socket, int fd, bool wants_write)
{
    struct account *a = account_of(t);
    struct event **e = &a->sockets[socket];

    if (*e != NULL) {
        event_free(*e);
    }
    *e = fd < 0 ? NULL
                : event_new(a->gateway->base, fd,
                            (short)(EV_READ | EV_PERSIST | (wants_write ? EV_WRITE : 0)), on_socket,
                            a);
    if (*e != NULL && event_add(*e, NULL) != 0) {
        event_free(*e);
        *e = NULL;
    }
}

static void send_datagram(struct tenant *t, const struct abi_addr *to, struct bytes datagram)
{
    const struct account *a = account_of(t);

    ring_port_send(a->gateway->rings, &a->port, to, datagram);
}

static void exchange_datagrams(struct tenant *t)
{
    rings_exchange(account_of(t)->gateway->rings);
}

static void on_datagram(struct ring_port *port, const struct abi_addr *from, struct bytes datagram)
{
    struct account *a = (void *)((char *)port - offsetof(struct account, port));

    if (a->driver.client != NULL) {
        client_deliver(a->driver.client, from, datagram);
        a->driver.is_due = true;
    }
}

static enum avo_status open_client(struct account *a, const struct grant *grant,
                                   struct avo_client **ret, struct explain *why)
{
    const struct account *original = (const struct account *)a->driver.user.original;
    struct avo_options options = {.timeout_ms = a->description.habits.timeout_ms,
                                  .in_flight_max = IN_FLIGHT_MAX};

    if (grant == NULL) {
        a->tenant.cached_max /= ENGINE_EXTRA_CACHE_SHARE;
        return client_open_twin(&a->tenant, original->driver.client, ret, why);
    }
    options.no_wait = 1;
    return client_open_tenant(&a->tenant, grant->path, &grant->papers, &options, ret, why);
}

enum err account_connect(struct account *a, const struct grant *grant, struct explain *why)
{
    struct gateway *g = a->gateway;
    struct explain line = {0};
    struct avo_client *client;
    enum avo_status status;

    a->tenant = (struct tenant){.receive_buffer = g->receive_buffer,
                                .cached_bytes = &g->cached_bytes,
                                .cached_max = ROOT_CACHE_BASE +
                                              g->options.memory_max / ENGINE_ROOT_CACHE_SHARE,
                                .borrows_files = grant == NULL || grant->is_borrowed,
                                .watch = g->watches_clients ? watch_socket : NULL};
    directory_declare(a);
    if (g->rings != NULL) {
        a->tenant.send = send_datagram;
        a->tenant.exchange = exchange_datagrams;
        a->port.received = on_datagram;
        ring_port_open(g->rings, &a->port);
    }
    status = open_client(a, grant, &client, &line);
    if (status != AVO_OK) {
        explain(why, "user %s: %s", a->driver.user.name, line.text);
        return status == AVO_REFUSED ? ERR_POLICY : ERR_USAGE;
    }
    driver_set_client(&a->driver, client);
    if (!g->watches_clients) {
        watch_socket(&a->tenant, TENANT_SOCKETS - 1, avo_fd(client), false);
    }
    if (a->sockets[TENANT_SOCKETS - 1] == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    return OK;
}

/* The client itself gives up the sockets of its connections. */
void account_disconnect(struct account *a)
{
    watch_socket(&a->tenant, TENANT_SOCKETS - 1, -1, false);
    avo_close(a->driver.client);
    if (a->gateway->rings != NULL) {
        ring_port_close(a->gateway->rings, &a->port);
    }
}

uint64_t accounts_mark_due(struct gateway *g)
{
    uint64_t first_ns = UINT64_MAX;
    struct account *a;

    if (g->watches_clients) {
        TAILQ_FOREACH (a, &g->accounts, link) {
            a->driver.is_due |= a->tenant.due_ns / 1000 <= g->engine.now_us;
            first_ns = a->tenant.due_ns < first_ns ? a->tenant.due_ns : first_ns;
        }
    }
    return first_ns;
}
