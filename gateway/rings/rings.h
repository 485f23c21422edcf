// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RINGS_RINGS_H
#define GATEWAY_RINGS_RINGS_H

/*
 * The gateway's end of the rings to avocado-hostd (boundary/socket_ring.h). The host has the
 * sockets of Redis clients and those to the replicas, so a busy gateway does not leave its enclave.
 * The host can do with them only what the network can. Each thread has its own `rings`,
 * which is one lane, and touches another lane only while that lane's thread is paused.
 */

#include "boundary/socket_ring.h"
#include "common/bytes.h"
#include "common/hash_table.h"
#include "host/net/handover.h"
#include "os/address.h"

#include <event2/event.h>

struct rings;
struct ring_socket;

/* Takes the handover over, and returns the first lane. NULL: out of memory. */
struct rings *rings_open(const struct handover *h, struct event_base *base);
/* After all sockets, listeners and ports are closed. NULL is allowed. */
void rings_close(struct rings *r);
/* Takes the place of event_base_loop. It serves the rings and the events of `base` until *has_news
 * or `until_ns`, and may return earlier. */
void rings_wait(struct rings *r, const bool *has_news, uint64_t until_ns);
/* Takes what has arrived, but calls no socket's handler. */
void rings_exchange(struct rings *r);
/* Then all connections are broken, and nothing more will arrive. */
bool rings_is_host_gone(const struct rings *r);
/* Any thread may make rings_wait return. True: it sleeps, so an event of its `base` must follow. */
bool rings_call(struct rings *r);

/* ---- further lanes, RING-16 ---- */

/* `index` is below the handover's shards. NULL: out of memory. */
struct rings *rings_open_lane(struct rings *first, uint32_t index, struct event_base *base);
/* When it has no sockets and ports. NULL is allowed. */
void rings_close_lane(struct rings *r);
/* The lane's thread calls this first. */
void rings_enter(const struct rings *r);
/* The socket works as before until rings_move_sockets. */
void ring_socket_plan_move(struct ring_socket *s, struct rings *to);
/* While all other threads are paused. It waits for the host. */
void rings_move_sockets(struct rings *first);

/* ---- datagrams ---- */

struct ring_port {
    struct hash_node node;
    void (*received)(struct ring_port *p, const struct abi_addr *from, struct bytes datagram);
};

void ring_port_open(struct rings *r, struct ring_port *p);
void ring_port_send(struct rings *r, const struct ring_port *p, const struct abi_addr *to,
                    struct bytes datagram);
void ring_port_close(struct rings *r, struct ring_port *p);

/* ---- listeners ---- */

struct ring_listener {
    struct hash_node node;
    /* Takes the socket over. NULL: connections are refused. */
    void (*accepted)(struct ring_listener *l, struct ring_socket *s, const struct address *peer);
};

/* These wait for the host. Binding sets the port of *at. False: errno says why. */
bool ring_listener_bind(struct rings *r, struct ring_listener *l, struct address *at,
                        bool is_shared);
bool ring_listener_listen(struct rings *r, const struct ring_listener *l);
/* Clients that wait are still accepted. */
void ring_listener_close(struct rings *r, struct ring_listener *l);

/* ---- connections ---- */

/* As recv (with 0 or MSG_PEEK) and send on a socket that does not block. */
ssize_t ring_socket_receive(struct ring_socket *s, struct mbytes to, int flags);
ssize_t ring_socket_send(struct ring_socket *s, struct bytes from);
/* As a persistent event of libevent for EV_READ or EV_WRITE. The handler must not close `s`. */
void ring_socket_set_handler(struct ring_socket *s, event_callback_fn handler, void *arg);
void ring_socket_watch(struct ring_socket *s, short what, bool on);
/* Reports it as readable once, as event_active does. */
void ring_socket_activate(struct ring_socket *s);
struct address ring_socket_address(const struct ring_socket *s);
void ring_socket_cork(struct ring_socket *s, bool on);
void ring_socket_keep_alive(struct ring_socket *s, uint32_t seconds);
void ring_socket_probe_peer(struct ring_socket *s);
bool ring_socket_has_peer_left(const struct ring_socket *s);
void ring_socket_shutdown(struct ring_socket *s);
void ring_socket_close(struct ring_socket *s);

#endif
