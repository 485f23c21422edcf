// SPDX-License-Identifier: Apache-2.0
/* A client's beginning and its end. */
#include "client/calls.h"
#include "client/embed.h"
#include "client/life.h"
#include "client/memory.h"
#include "client/relay.h"
#include "client/status.h"
#include "client/tenant.h"
#include "os/clock.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/crypto/entropy.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum {
    TIMEOUT_MS_DEFAULT = 5000,
    IN_FLIGHT_DEFAULT = 1024,
    CONNECT_MS_MAX = 600000,
};

static enum avo_status check_options(const struct avo_options *o, struct avo_options *ret,
                                     struct explain *why)
{
    struct avo_options k = o == NULL ? (struct avo_options){0} : *o;

    /* The first reserved words have become reports_only and no_wait. */
    for (size_t i = 2; i < countof(k.reserved); i++) {
        if (k.reserved[i] != 0) {
            explain(why, "options: reserved[%zu] is not zero; start from an all-zero struct", i);
            return AVO_USAGE;
        }
    }
    if (k.reports_only > 1) {
        explain(why, "options: reports_only is %u; it is 0 or 1", k.reports_only);
        return AVO_USAGE;
    }
    if (k.no_wait > 1) {
        explain(why, "options: no_wait is %u; it is 0 or 1", k.no_wait);
        return AVO_USAGE;
    }
    if (k.timeout_ms > CLIENT_TIMEOUT_MS_MAX) {
        explain(why, "options: timeout_ms is %u; the most is %u", k.timeout_ms,
                (unsigned)CLIENT_TIMEOUT_MS_MAX);
        return AVO_USAGE;
    }
    if (k.connect_ms > CONNECT_MS_MAX) {
        explain(why, "options: connect_ms is %u; the most is %u", k.connect_ms,
                (unsigned)CONNECT_MS_MAX);
        return AVO_USAGE;
    }
    if (k.in_flight_max > CORE_IN_FLIGHT_MAX) {
        explain(why, "options: in_flight_max is %u; the most is %u", k.in_flight_max,
                (unsigned)CORE_IN_FLIGHT_MAX);
        return AVO_USAGE;
    }
    k.timeout_ms = k.timeout_ms == 0 ? TIMEOUT_MS_DEFAULT : k.timeout_ms;
    k.connect_ms = k.connect_ms == 0 ? TIMEOUT_MS_DEFAULT : k.connect_ms;
    k.in_flight_max = k.in_flight_max == 0 ? IN_FLIGHT_DEFAULT : k.in_flight_max;
    *ret = k;
    return AVO_OK;
}

static enum avo_status open_files(struct avo_client *c, const char *path, struct explain *why)
{
    enum err err = profile_load(path, &c->profile, why);

    if (err == OK) {
        err = client_load_identity(c, why);
        if (err != OK && (c->env.tenant == NULL || !c->env.tenant->borrows_files)) {
            renewer_catch_up(&c->profile);
            err = client_load_identity(c, why);
        }
    }
    if (err == OK) {
        err = client_read_ca(c, why);
    }
    if (err != OK) {
        return status_of(err);
    }
    profile_anchor(&c->profile);
    if (c->options.coordinator > c->profile.members_n) {
        explain(why, "options: coordinator is %u, but %s names %u members", c->options.coordinator,
                path, c->profile.members_n);
        return AVO_USAGE;
    }
    client_recall_nodes(c);
    return AVO_OK;
}

static bool add_event(int epoll, int fd, uint32_t who)
{
    struct epoll_event e = {.events = EPOLLIN, .data.u32 = who};

    return epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &e) == 0;
}

static enum avo_status open_system(struct avo_client *c, struct explain *why)
{
    struct tenant *t = c->env.tenant;
    bool is_v6 = false;

    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        is_v6 = is_v6 || c->profile.members[i].host.family == 6;
        link_init(&c->links[i], i);
    }
    entropy_fill(&c->env.prng.state, sizeof(c->env.prng.state));
    entropy_fill(c->env.boot, sizeof(c->env.boot));
    c->env.identity = c->identity;
    c->env.profile = &c->profile;
    c->env.reports_only = c->options.reports_only != 0;
    c->timer_at_ns = UINT64_MAX;
    c->watch = calloc(1, sizeof(*c->watch));
    c->aead = aead_open_impl(aead_best());
    c->courtesy.gap_ns = COURTESY_GAP_MAX_NS;
    courtesy_follow_environment();
    c->epoll = epoll_create1(EPOLL_CLOEXEC);
    c->env.epoll = c->epoll;
    if (c->watch == NULL || c->aead == NULL) {
        explain(why, "this process is out of memory");
        return AVO_NO_MEMORY;
    }
    c->timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (c->timer < 0 && errno == ENOSYS) {
        c->watch->needs_relay = true;
        c->timer = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    }
    if (c->epoll < 0 || c->timer < 0 ||
        net_open(is_v6, t == NULL ? NULL : t->receive_buffer, &c->net) != OK ||
        !net_watch(c->net, c->epoll, CLIENT_EVENT_NET) ||
        !add_event(c->epoll, c->timer, CLIENT_EVENT_TIMER)) {
        explain(why, "this process cannot open its sockets: %s", strerror(errno));
        return AVO_NO_MEMORY;
    }
    if (t != NULL && t->watch != NULL) {
        c->net->refuses_links = true;
        t->watch(t, CLIENT_EVENT_NET, c->net->fd, false);
    }
    if (c->profile.cas[0] != '\0' && (t == NULL || !t->borrows_files) &&
        (c->renewer = renewer_start(&c->profile, client_stack_bytes(c))) == NULL) {
        explain(why, "this process has no memory or thread to renew its certificate");
        return AVO_NO_MEMORY;
    }
    return AVO_OK;
}

/* `status` is how loading its identity went. */
static enum avo_status start(struct avo_client *c, enum avo_status status, struct explain *why)
{
    if (status == AVO_OK) {
        status = open_system(c, why);
    }
    if (status != AVO_OK) {
        return client_lacks_descriptors(why) ? AVO_NO_MEMORY : status;
    }
    if (c->options.no_wait != 0) {
        client_serve(c, clock_now_ns());
        return AVO_OK;
    }
    return client_connect(c, c->options.connect_ms, why);
}

static struct avo_client *new_client(void)
{
    struct avo_client *c = calloc(1, sizeof(*c));

    if (c == NULL) {
        return NULL;
    }
    c->life = life_now();
    c->epoll = -1;
    c->timer = -1;
    c->follow.at_ns = UINT64_MAX;
    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        link_init(&c->links[i], i);
    }
    return c;
}

enum avo_status client_open_tenant(struct tenant *t, const char *path,
                                   const struct client_papers *papers,
                                   const struct avo_options *options, struct avo_client **ret,
                                   struct explain *why)
{
    struct avo_client *c = new_client();
    enum avo_status status = AVO_NO_MEMORY;

    explain(why, "this process is out of memory");
    if (c == NULL) {
        identity_free(papers->identity);
    } else if (path != NULL || client_take_papers(c, papers)) {
        c->env.tenant = t;
        status = check_options(options, &c->options, why);
        status =
            start(c, status == AVO_OK && path != NULL ? open_files(c, path, why) : status, why);
    }
    if (status != AVO_OK) {
        avo_close(c);
    }
    *ret = status == AVO_OK ? c : NULL;
    return status;
}

bool client_update_twin(struct avo_client *twin, const struct avo_client *original)
{
    struct identity *id;
    char *ca_pem;

    if (twin->identity != NULL && twin->env.tenant->twin_serial == original->env.identity_serial) {
        return true;
    }
    id = identity_copy(original->identity);
    ca_pem = strdup(original->ca_pem);
    if (id == NULL || ca_pem == NULL) {
        identity_free(id);
        free(ca_pem);
        return false;
    }
    client_set_identity(twin, id);
    file_free(twin->ca_pem, twin->ca_pem_len);
    twin->ca_pem = ca_pem;
    twin->ca_pem_len = strlen(ca_pem);
    twin->stamp = original->stamp;
    twin->env.tenant->twin_serial = original->env.identity_serial;
    return true;
}

enum avo_status client_open_twin(struct tenant *t, const struct avo_client *original,
                                 struct avo_client **ret, struct explain *why)
{
    struct avo_client *c = new_client();
    enum avo_status status = AVO_NO_MEMORY;

    explain(why, "this process is out of memory");
    if (c != NULL) {
        c->env.tenant = t;
        c->options = original->options;
        c->profile = original->profile;
        c->follow.is_cached = true;
        status = client_update_twin(c, original) ? start(c, AVO_OK, why) : AVO_NO_MEMORY;
    }
    if (status != AVO_OK) {
        avo_close(c);
    }
    *ret = status == AVO_OK ? c : NULL;
    return status;
}

enum avo_status client_open_with(const struct client_papers *papers,
                                 const struct avo_options *options, struct avo_client **ret,
                                 struct explain *why)
{
    return client_open_tenant(NULL, NULL, papers, options, ret, why);
}

AVO_API enum avo_status avo_open(const char *path, const struct avo_options *options,
                                 struct avo_client **ret_client, char *why, size_t why_size)
{
    struct explain line = {0};
    struct avo_client *c = NULL;
    enum avo_status status = AVO_USAGE;

    if (ret_client == NULL) {
        explain(&line, "ret_client is NULL");
        goto out;
    }
    *ret_client = NULL;
    if (path == NULL) {
        explain(&line, "the path of client.yaml is NULL");
        goto out;
    }
    c = new_client();
    if (c == NULL) {
        explain(&line, "this process is out of memory");
        status = AVO_NO_MEMORY;
        goto out;
    }
    c->extends_timeouts = options == NULL || options->timeout_ms == 0;
    status = check_options(options, &c->options, &line);
    if (status == AVO_OK) {
        status = start(c, open_files(c, path, &line), &line);
    }
out:
    if (why != NULL && why_size > 0) {
        (void)snprintf(why, why_size, "%s", line.text);
    }
    if (status != AVO_OK) {
        avo_close(c);
        return status;
    }
    *ret_client = c;
    return AVO_OK;
}

static void say_goodbye(struct avo_client *c)
{
    for (uint32_t i = 0; c->core != NULL && i < c->profile.members_n; i++) {
        core_node_down(c->core, clock_now_ns(), i, true);
        client_transmit(c, clock_now_ns());
    }
    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        link_leave(&c->links[i], &c->env, OK, "the client closes");
    }
}

static void close_descriptors(struct avo_client *c)
{
    if (c->epoll >= 0) {
        (void)close(c->epoll);
    }
    if (c->timer >= 0) {
        (void)close(c->timer);
    }
    net_close(c->net);
    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        if (c->links[i].fd >= 0) {
            (void)close(c->links[i].fd);
            c->links[i].fd = -1;
        }
    }
}

AVO_API void avo_close(struct avo_client *c)
{
    if (c == NULL) {
        return;
    }
    if (life_goes_on(c->life)) {
        client_end_txns(c);
        say_goodbye(c);
    }
    client_untie_all(c);
    relay_stop(c->watch == NULL ? NULL : c->watch->relay, !life_goes_on(c->life));
    renewer_stop(c->renewer, !life_goes_on(c->life));
    finder_free(c->follow.finder, !life_goes_on(c->life));
    close_descriptors(c); /* of which a child has copies: the parent keeps its own */
    if (life_goes_on(c->life) || life_was_alone()) {
        for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
            link_fini(&c->links[i]);
        }
        txns_fini(c->txns);
        core_fini(c->core);
        client_calls_fini(c);
        aead_close_impl(c->aead);
        identity_free(c->identity);
        file_free(c->ca_pem, c->ca_pem_len);
    } /* else another thread may have been at work in there, or hold a lock of OpenSSL for ever */
    client_memory_close(c->memory);
    free(c->watch);
    free(c);
}
