// SPDX-License-Identifier: Apache-2.0
#include "client/link.h"

#include "client/tenant.h"
#include "common/index_shard.h"
#include "os/clock.h"
#include "os/net/tcp_mss.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static const uint64_t MS = UINT64_C(1000000);
/* CTL-17, and as members do. */
static const uint64_t RENEW_MS = 40 * UINT64_C(60000), RENEW_SPREAD_MS = 15 * UINT64_C(60000);

enum {
    PATIENCE_MS = 5000, /* to connect and shake hands */
    PAUSE_MIN_MS = 50,
    PAUSE_DOUBLINGS = 6, /* up to 3.2 s */
    PULL_ROUNDS = 16,
    SILENCE_MS = 10000, /* of a standing connection whose bytes nobody acknowledges */
};

void link_init(struct link *l, uint32_t place)
{
    *l = (struct link){.place = place, .fd = -1};
}

void link_fini(struct link *l)
{
    dialer_close(l->dialer);
    if (l->watcher != NULL) {
        l->watcher->watch(l->watcher, l->place, -1, false);
        l->watcher = NULL;
    }
    if (l->fd >= 0) {
        (void)close(l->fd);
    }
    l->dialer = NULL;
    l->fd = -1;
}

static const struct profile_member *member_of(const struct link *l, const struct link_env *env)
{
    return &env->profile->members[l->place];
}

/* CLI-12: 50 ms at first, doubling up to 3.2 s, half of it drawn; none for one that ended because
 * its keys were old. */
static void rest(struct link *l, struct link_env *env, uint64_t now_ns)
{
    bool was_old = l->state == LINK_STANDING && now_ns >= l->renew_at_ns;
    /* A connection that the network has swallowed has loaded no node, and was a pause itself. */
    uint32_t most = l->state == LINK_CONNECTING && l->err == ERR_TIMEOUT ? 0 : PAUSE_DOUBLINGS;
    uint32_t doublings = l->failures < most ? l->failures : most;
    uint64_t full = (PAUSE_MIN_MS * MS) << doublings;

    link_fini(l);
    l->state = LINK_RESTING;
    l->awaits_config = false;
    l->wants_report = false;
    l->wants_out = false;
    l->out_n = 0;
    l->out_at = 0;
    l->wake_at_ns = was_old ? now_ns : now_ns + full / 2 + prng_below(&env->prng, full / 2 + 1);
    if (l->failures < UINT32_MAX) {
        l->failures++;
    }
}

void link_retry(struct link *l, uint64_t now_ns)
{
    if (l->state == LINK_RESTING &&
        (l->err == ERR_IO || l->err == ERR_CLOSED || l->err == ERR_TIMEOUT)) {
        l->err = OK;
        l->is_port_closed = false;
        l->failures = 0;
        l->wake_at_ns = now_ns;
    }
}

/* Notes why and closes. */
static enum link_news fail(struct link *l, struct link_env *env, uint64_t now_ns, enum err err,
                           const char *why)
{
    const struct profile_member *m = member_of(l, env);
    enum link_news news = l->state == LINK_STANDING ? LINK_DOWN : LINK_NOTHING;

    l->err = err;
    explain(&l->why, "node %u at %s port %u: %s", m->node, m->address, m->control_port, why);
    rest(l, env, now_ns);
    return news;
}

static void watch(struct link *l, const struct link_env *env, int op, bool out)
{
    struct epoll_event e = {.events = EPOLLIN | (out ? EPOLLOUT : 0U), .data.u32 = l->place};

    /* Cannot fail but for memory; then the deadline of the state ends it. */
    (void)epoll_ctl(env->epoll, op, l->fd, &e);
    if (env->tenant != NULL && env->tenant->watch != NULL) {
        l->watcher = env->tenant;
        l->watcher->watch(l->watcher, l->place, l->fd, out);
    }
}

static void tune(int fd)
{
    static const int on = 1, idle_s = 5, interval_s = 2, probes = 3;
    static const unsigned silence_ms = SILENCE_MS;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &silence_ms, sizeof(silence_ms));
    tcp_limit_mss(fd);
}

static int connect_to(int fd, const struct profile_member *m)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(m->control_port)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(m->control_port)};

    if (m->host.family == 4) {
        memcpy(&v4.sin_addr, m->host.ip, 4);
        return connect(fd, (const struct sockaddr *)&v4, sizeof(v4));
    }
    memcpy(&v6.sin6_addr, m->host.ip, 16);
    return connect(fd, (const struct sockaddr *)&v6, sizeof(v6));
}

static enum link_news dial(struct link *l, struct link_env *env, uint64_t now_ns)
{
    const struct profile_member *m = member_of(l, env);

    l->fd = socket(m->host.family == 4 ? AF_INET : AF_INET6,
                   SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (l->fd < 0) {
        return fail(l, env, now_ns, ERR_IO, strerror(errno));
    }
    tune(l->fd);
    if (connect_to(l->fd, m) != 0 && errno != EINPROGRESS) {
        l->is_port_closed |= errno == ECONNREFUSED;
        return fail(l, env, now_ns, ERR_IO, strerror(errno));
    }
    l->state = LINK_CONNECTING;
    l->wants_out = true;
    l->wake_at_ns = now_ns + PATIENCE_MS * MS;
    watch(l, env, EPOLL_CTL_ADD, true);
    return LINK_NOTHING;
}

static enum err open_dialer(struct link *l, const struct link_env *env)
{
    struct dialer_config k = {
        .self = env->identity,
        .node = member_of(l, env)->node,
        .role = ROLE_CLIENT,
        .shards_n = SHARDS_MAX,
        .now_s = (uint64_t)time(NULL),
    };

    /* RPC-36. A tenant's host may be of an older release. The flag takes the lowest bit of the
     * generation. */
    const bool has_socket = env->tenant == NULL || env->tenant->send == NULL;
    const uint32_t port_bits = has_socket ? INDEX_SHARED_PORT | INDEX_PARCELS : 0;

    memcpy(k.cluster, env->profile->cluster, sizeof(k.cluster));
    memcpy(k.boot, env->boot, sizeof(k.boot));
    if (env->tenant != NULL) {
        k.gateway_list = env->tenant->acl_version;
        k.gateway_name = env->tenant->name;
    }
    l->generation++;
    l->identity = env->identity_serial;
    for (uint32_t shard = 0; shard < SHARDS_MAX && !env->reports_only; shard++) {
        k.index[shard] = core_index(l->place, shard, 2 * l->generation) | port_bits;
    }
    return dialer_open(&k, &l->dialer);
}

/* Sends what TLS has to say. False: the connection is broken, errno says why. */
static bool push(struct link *l, const struct link_env *env)
{
    for (;;) {
        ssize_t sent;

        if (l->out_at == l->out_n) {
            l->out_at = 0;
            l->out_n = dialer_output(l->dialer, (struct mbytes){l->out, sizeof(l->out)});
            if (l->out_n == 0) {
                break;
            }
        }
        sent = send(l->fd, l->out + l->out_at, l->out_n - l->out_at, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent >= 0) {
            l->out_at += (size_t)sent;
        } else if (errno == EAGAIN) {
            break;
        } else if (errno != EINTR) {
            return false;
        }
    }
    if ((l->out_at < l->out_n) != l->wants_out) {
        l->wants_out = !l->wants_out;
        watch(l, env, EPOLL_CTL_MOD, l->wants_out);
    }
    return true;
}

void link_leave(struct link *l, const struct link_env *env, enum err err, const char *why)
{
    if (l->state == LINK_STANDING) {
        dialer_bye(l->dialer, err, why);
        (void)push(l, env); /* a word more than closing; it may be lost */
    }
}

void link_drop(struct link *l, struct link_env *env, uint64_t now_ns, enum err err, const char *why)
{
    link_leave(l, env, err, why);
    (void)fail(l, env, now_ns, err, why);
}

static const char *end_text(const struct link *l, ssize_t got)
{
    if (got < 0) {
        return strerror(errno);
    }
    return l->state == LINK_STANDING
               ? "the node closed the connection"
               : "the node closed the connection during the handshake; its log says why";
}

/* Takes what came; what is more than a few rounds waits for the next step, so that nobody can keep
 * us here. False: over; *ret_err and *why say how. */
static bool pull(struct link *l, const struct link_env *env, enum err *ret_err, struct explain *why)
{
    uint8_t in[16384];

    for (int round = 0; round < PULL_ROUNDS; round++) {
        ssize_t got = recv(l->fd, in, sizeof(in), MSG_DONTWAIT);

        if (got > 0) {
            *ret_err = dialer_input(l->dialer, (struct bytes){.p = in, .n = (size_t)got}, why);
            if (*ret_err != OK) {
                (void)push(l, env); /* an alert, so that the node's log can say why */
                /* CLI-22: nodes have exchanged addresses. That is no refusal; the CAS knows. */
                if (env->profile->cas[0] != '\0' && dialer_met_other_node(l->dialer)) {
                    *ret_err = ERR_CLOSED;
                }
                return false;
            }
        } else if (got < 0 && errno == EAGAIN) {
            return true;
        } else if (got == 0 || errno != EINTR) {
            *ret_err = got == 0 ? ERR_CLOSED : ERR_IO;
            explain(why, "%s", end_text(l, got));
            return false;
        }
    }
    return true;
}

void link_tell_acl_version(struct link *l, const struct link_env *env, uint64_t now_ns)
{
    if (l->dialer != NULL) {
        dialer_set_gateway_list(l->dialer, env->tenant->acl_version);
        if (!push(l, env)) {
            l->wake_at_ns = now_ns; /* The next step meets the broken connection. */
        }
    } else if (l->state == LINK_RESTING && l->err == ERR_UNAVAILABLE) {
        l->wake_at_ns = now_ns; /* The node has refused the former version. */
    }
}

/* These read the clock anew, because the range of an answer must include the node's reading. */
void link_ask_date(struct link *l, struct link_env *env)
{
    const uint64_t now_ns = clock_now_ns();

    if (l->state == LINK_STANDING && dialer_ask_date(l->dialer, env->clock_error_ms)) {
        l->date_asked_ns = now_ns;
        if (!push(l, env)) {
            l->wake_at_ns = now_ns; /* The next step meets the broken connection. */
        }
    }
}

/* An answer that has taken long says little, so it does not replace an earlier one. */
static void take_date(struct link *l)
{
    enum { SLOW_ANSWER_MS = 1000 };
    struct link_date date = {.asked_ns = l->date_asked_ns};

    if (dialer_take_date(l->dialer, &date.date_ms)) {
        date.heard_ns = clock_now_ns();
        if (l->date.heard_ns == 0 || date.heard_ns - date.asked_ns <= SLOW_ANSWER_MS * MS) {
            l->date = date;
        }
    }
}

static enum link_news exchange(struct link *l, struct link_env *env, uint64_t now_ns)
{
    struct explain why = {0};
    enum err err = OK;

    if (!pull(l, env, &err, &why)) {
        if (env->tenant != NULL && dialer_floor(l->dialer).list > env->tenant->acl_needed) {
            env->tenant->acl_needed = dialer_floor(l->dialer).list;
        }
        return fail(l, env, now_ns, err, why.text[0] == '\0' ? err_text(err) : why.text);
    }
    if (!push(l, env)) {
        return fail(l, env, now_ns, ERR_IO, strerror(errno));
    }
    take_date(l);
    if (l->state == LINK_SHAKING && dialer_ready(l->dialer)) {
        l->state = LINK_STANDING;
        l->is_port_closed = false;
        l->wake_at_ns = UINT64_MAX;
        l->renew_at_ns = now_ns + (RENEW_MS + prng_below(&env->prng, RENEW_SPREAD_MS)) * MS;
        l->failures = 0;
        if (env->wants_dates) {
            link_ask_date(l, env);
        }
        return LINK_UP;
    }
    return LINK_NOTHING;
}

static enum link_news connected(struct link *l, struct link_env *env, uint64_t now_ns)
{
    int error = 0;
    socklen_t n = sizeof(error);

    if (getsockopt(l->fd, SOL_SOCKET, SO_ERROR, &error, &n) != 0) {
        error = errno;
    }
    if (error != 0) {
        l->is_port_closed |= error == ECONNREFUSED;
        return fail(l, env, now_ns, ERR_IO, strerror(error));
    }
    if (open_dialer(l, env) != OK) {
        return fail(l, env, now_ns, ERR_IO, "out of memory for a TLS connection");
    }
    l->state = LINK_SHAKING;
    return exchange(l, env, now_ns);
}

enum link_news link_step(struct link *l, struct link_env *env, uint64_t now_ns, bool ready)
{
    if (l->state == LINK_RESTING) {
        return now_ns >= l->wake_at_ns ? dial(l, env, now_ns) : LINK_NOTHING;
    }
    if (ready) {
        return l->state == LINK_CONNECTING ? connected(l, env, now_ns) : exchange(l, env, now_ns);
    }
    if (now_ns >= l->wake_at_ns) {
        return fail(l, env, now_ns, ERR_TIMEOUT,
                    l->state == LINK_CONNECTING ? "no answer to a connection attempt"
                                                : "no answer in the handshake");
    }
    return LINK_NOTHING;
}

enum err link_ask_report(struct link *l, struct link_env *env, uint64_t now_ns)
{
    if (l->state != LINK_STANDING) {
        return ERR_CLOSED;
    }
    TRY(dialer_ask_report(l->dialer, l->wants_hot_keys));
    l->wants_report = true;
    if (!push(l, env)) {
        /* The next step meets the broken connection and reports it. */
        l->wake_at_ns = now_ns;
    }
    return OK;
}

const char *link_report(struct link *l, size_t *ret_n)
{
    const char *text;

    if (l->state != LINK_STANDING || !l->wants_report) {
        return NULL;
    }
    text = dialer_report(l->dialer, ret_n);
    if (text != NULL) {
        l->wants_report = false;
    }
    return text;
}
