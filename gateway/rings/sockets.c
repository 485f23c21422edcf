// SPDX-License-Identifier: Apache-2.0
/* RING-14: connections over the rings. Each end sends only what the other has given credit for, so
 * a slow connection holds up no other. */
#include "gateway/rings/internal.h"

#include <errno.h>

struct ring_socket {
    struct hash_node node; /* first, so that the node leads back to the socket */
    TAILQ_ENTRY(ring_socket) ready_link;
    LIST_ENTRY(ring_socket) leaving_link;
    struct rings *rings;
    struct rings *destination; /* NULL: it stays. */
    struct abi_addr local;
    event_callback_fn handler;
    void *arg;
    uint8_t *input; /* NULL while all is read */
    size_t input_at, input_n;
    uint32_t consumed; /* bytes for which the host has no new credit yet */
    uint32_t credit;   /* bytes that the host still takes */
    bool wants_read, wants_write, is_listed, is_activated, has_input_ended, is_broken;
    bool is_released;
};

static void tell_host(const struct ring_socket *s, enum socket_record kind, const void *payload,
                      size_t n)
{
    rings_send(
        s->rings,
        (struct ring_record){.kind = kind, .stream = (uint32_t)s->node.hash, .len = (uint32_t)n},
        payload);
}

/* ---- events ---- */

static bool is_readable(const struct ring_socket *s)
{
    return s->wants_read &&
           (s->input_n > 0 || s->has_input_ended || s->is_broken || s->is_activated);
}

static bool is_writable(const struct ring_socket *s)
{
    return s->wants_write && (s->credit > 0 || s->is_broken);
}

static void list_if_ready(struct ring_socket *s)
{
    if (!s->is_listed && (is_readable(s) || is_writable(s))) {
        TAILQ_INSERT_TAIL(&s->rings->ready, s, ready_link);
        s->rings->ready_n++;
        s->is_listed = true;
    }
}

static void unlist(struct ring_socket *s)
{
    if (s->is_listed) {
        TAILQ_REMOVE(&s->rings->ready, s, ready_link);
        s->rings->ready_n--;
        s->is_listed = false;
    }
}

void ring_sockets_dispatch(struct rings *r)
{
    struct ring_socket *s;

    for (size_t n = r->ready_n; n > 0 && (s = TAILQ_FIRST(&r->ready)) != NULL; n--) {
        unlist(s);
        if (is_readable(s)) {
            s->is_activated = false;
            s->handler(-1, EV_READ, s->arg);
        }
        if (is_writable(s)) {
            s->handler(-1, EV_WRITE, s->arg);
        }
        list_if_ready(s);
    }
}

void ring_socket_set_handler(struct ring_socket *s, event_callback_fn handler, void *arg)
{
    s->handler = handler;
    s->arg = arg;
}

void ring_socket_watch(struct ring_socket *s, short what, bool on)
{
    *(what == EV_READ ? &s->wants_read : &s->wants_write) = on;
    list_if_ready(s);
}

void ring_socket_activate(struct ring_socket *s)
{
    s->is_activated = true;
    list_if_ready(s);
}

/* ---- from the host ---- */

static bool is_ip(const struct abi_addr *a)
{
    return a->family == 4 || a->family == 6;
}

static void take_accepted(struct rings *r, const struct ring_record *record, struct bytes payload)
{
    const struct address peer = address_from_ring(&record->addr);
    struct ring_listener *l = NULL;
    struct socket_accepted accepted;
    struct ring_socket *s;

    if (payload.n == sizeof(accepted)) {
        memcpy(&accepted, payload.p, sizeof(accepted));
        l = (struct ring_listener *)hash_table_find(&r->listeners, accepted.listener);
    }
    if (l == NULL || l->accepted == NULL || !is_ip(&record->addr) || !is_ip(&accepted.local) ||
        (s = malloc(sizeof(*s))) == NULL) {
        rings_send(r, (struct ring_record){.kind = SOCKET_CLOSE, .stream = record->stream}, NULL);
        return;
    }
    *s = (struct ring_socket){.node.hash = record->stream,
                              .rings = r,
                              .local = accepted.local,
                              .credit = SOCKET_OUTPUT_WINDOW};
    hash_table_add(&r->sockets, malloc_buckets(), &s->node);
    l->accepted(l, s, &peer);
}

static bool take_data(struct ring_socket *s, struct bytes data)
{
    uint8_t *input;

    if (data.n == 0 || s->has_input_ended ||
        s->consumed + s->input_n + data.n > SOCKET_INPUT_WINDOW) {
        return false;
    }
    if (s->input_at > 0) {
        memmove(s->input, s->input + s->input_at, s->input_n);
        s->input_at = 0;
    }
    input = realloc(s->input, s->input_n + data.n);
    if (input == NULL) {
        return false;
    }
    bytes_copy(input + s->input_n, data);
    s->input = input;
    s->input_n += data.n;
    return true;
}

static bool take_credit(struct ring_socket *s, struct bytes payload)
{
    uint32_t n = UINT32_MAX;

    if (payload.n == sizeof(n)) {
        memcpy(&n, payload.p, sizeof(n));
    }
    if (n > SOCKET_OUTPUT_WINDOW - s->credit) {
        return false;
    }
    s->credit += n;
    return true;
}

/* A record that breaks the rules breaks its connection. */
void ring_sockets_take(struct rings *r, const struct ring_record *record, struct bytes payload)
{
    struct ring_socket *s = (struct ring_socket *)hash_table_find(&r->sockets, record->stream);

    if (s == NULL && record->kind == SOCKET_ACCEPTED) {
        take_accepted(r, record, payload);
    }
    if (s == NULL || s->is_broken) {
        return;
    }
    if (record->kind == SOCKET_DATA) {
        s->is_broken = !take_data(s, payload);
    } else if (record->kind == SOCKET_CREDIT) {
        s->is_broken = !take_credit(s, payload);
    } else if (record->kind == SOCKET_END) {
        s->has_input_ended = true;
    } else {
        s->is_broken = true;
    }
    list_if_ready(s);
}

void ring_sockets_break_all(struct rings *r)
{
    for (struct hash_node *n = NULL; (n = hash_table_walk(&r->sockets, n)) != NULL;) {
        ((struct ring_socket *)n)->is_broken = true;
        list_if_ready((struct ring_socket *)n);
    }
}

/* ---- moves between lanes, RING-16 ---- */

static void end_move(struct ring_socket *s)
{
    if (s->destination != NULL) {
        LIST_REMOVE(s, leaving_link);
        s->destination = NULL;
    }
    if (s->is_released) {
        s->is_released = false;
        tell_host(s, SOCKET_ADOPT, NULL, 0);
    }
}

void ring_socket_plan_move(struct ring_socket *s, struct rings *to)
{
    end_move(s);
    if (to != s->rings) {
        s->destination = to;
        LIST_INSERT_HEAD(&s->rings->leaving, s, leaving_link);
    }
}

void ring_sockets_release(struct rings *r)
{
    struct ring_socket *s;

    LIST_FOREACH (s, &r->leaving, leaving_link) {
        s->is_released = true;
        tell_host(s, SOCKET_RELEASE, NULL, 0);
    }
}

void ring_sockets_hand_over(struct rings *r)
{
    for (struct ring_socket *s = LIST_FIRST(&r->leaving), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, leaving_link);
        unlist(s);
        hash_table_remove(&r->sockets, &s->node);
        s->rings = s->destination;
        s->is_broken |= s->rings->is_host_gone;
        hash_table_add(&s->rings->sockets, malloc_buckets(), &s->node);
        list_if_ready(s);
        end_move(s);
    }
}

/* ---- the calls of a socket ---- */

ssize_t ring_socket_receive(struct ring_socket *s, struct mbytes to, int flags)
{
    const size_t n = to.n < s->input_n ? to.n : s->input_n;

    if (s->input_n == 0) {
        errno = s->is_broken ? ECONNRESET : EAGAIN;
        return s->has_input_ended && !s->is_broken ? 0 : -1;
    }
    memcpy(to.p, s->input + s->input_at, n);
    if (flags == MSG_PEEK) {
        return (ssize_t)n;
    }
    s->input_at += n;
    s->input_n -= n;
    if (s->input_n == 0) {
        free(s->input);
        s->input = NULL;
        s->input_at = 0;
    }
    s->consumed += (uint32_t)n;
    if (s->consumed >= SOCKET_INPUT_WINDOW / 4) {
        tell_host(s, SOCKET_CREDIT, &s->consumed, sizeof(s->consumed));
        s->consumed = 0;
    }
    return (ssize_t)n;
}

ssize_t ring_socket_send(struct ring_socket *s, struct bytes from)
{
    const size_t room = s->credit < RING_PAYLOAD_MAX ? s->credit : RING_PAYLOAD_MAX;
    const size_t n = from.n < room ? from.n : room;

    if (s->is_broken || room == 0) {
        errno = s->is_broken ? EPIPE : EAGAIN;
        return -1;
    }
    s->credit -= (uint32_t)n;
    tell_host(s, SOCKET_DATA, from.p, n);
    return (ssize_t)n;
}

struct address ring_socket_address(const struct ring_socket *s)
{
    return address_from_ring(&s->local);
}

void ring_socket_cork(struct ring_socket *s, bool on)
{
    tell_host(s, on ? SOCKET_CORK : SOCKET_UNCORK, NULL, 0);
}

void ring_socket_keep_alive(struct ring_socket *s, uint32_t seconds)
{
    tell_host(s, SOCKET_KEEPALIVE, &seconds, sizeof(seconds));
}

void ring_socket_probe_peer(struct ring_socket *s)
{
    tell_host(s, SOCKET_PROBE_PEER, NULL, 0);
}

bool ring_socket_has_peer_left(const struct ring_socket *s)
{
    return s->has_input_ended || s->is_broken;
}

void ring_socket_shutdown(struct ring_socket *s)
{
    tell_host(s, SOCKET_END, NULL, 0);
}

void ring_socket_close(struct ring_socket *s)
{
    end_move(s);
    tell_host(s, SOCKET_CLOSE, NULL, 0);
    unlist(s);
    hash_table_remove(&s->rings->sockets, &s->node);
    free(s->input);
    free(s);
}
