// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/acl_poll.h"

#include "client/profile.h"
#include "gateway/server/directory.h"
#include "gateway/server/gateway.h"
#include "gateway/server/log_keeper.h"
#include "gateway/server/passwords.h"
#include "gateway/server/post_quantum.h"
#include "gateway/server/report.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/net/worker.h"
#include "os/slurp.h"
#include "trusted/config/file.h"
#include "trusted/https/cas_call.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    CA_MAX = 64 << 10,
    TIMEOUT_MS = 2000,
    /* Gateways without users of the CAS may be many, and the replicas judge for them meanwhile. */
    POLL_WITH_USERS_MS = 1000,
    POLL_MS = 2000, /* well within the time that ACL-17 gives a gateway */
    RETRY_MS = 10000,
};

struct asker {
    char path[PROFILE_PATH_MAX];
    struct gateway_habits habits;
};

struct askers {
    char cas[PROFILE_CAS_MAX], ca_file[PROFILE_PATH_MAX];
    char address_file[PROFILE_PATH_MAX]; /* names the CAS if `cas` is empty */
    uint8_t cluster[CLUSTER_ID_LEN];
    size_t n;
    struct asker asker[GATEWAY_USERS_MAX + 1];
};

struct acl_poll {
    struct gateway *gateway;
    struct worker worker;
    struct asker own; /* the client that the CAS gives its users to */
    bool has_users, has_told;
    bool is_heard;       /* The CAS answered last time. */
    json_t *edition;     /* of the list in force; NULL: fetch it in any case */
    uint64_t fresh_ms;   /* when the last question that was answered was asked */
    uint64_t refetch_ms; /* 0: the list is complete */
    bool askers_are_new;
    bool is_watched;       /* The CAS has asked for a report last time. */
    uint64_t report_at_ms; /* No further report is made before this. */
    /* The job. */
    struct askers asking;
    struct https_line *line;
    struct profile profile;
    json_t *entries; /* of our own clients, as last told */
    uint64_t began_ms;
    enum err err;
    struct explain why;
    json_t *news, *list; /* list NULL: nothing has changed */
    const struct asker *served;
    bool is_partial, is_paused;
    bool is_classical_refused;
    enum report_demand demand; /* of the last poll */
    json_t *report;            /* NULL: there is none to send */
    size_t reporter;           /* chooses the asker that sends it */
    struct report_pulse pulse;
    bool is_leaving; /* The job only says goodbye. */
};

/* ---- on the worker's thread ---- */

/* Asks with the certificate of the client at `path`. `body` is borrowed, and makes it a POST. */
static enum err ask_as(struct acl_poll *p, const struct https_peer *cas, const char *path,
                       const char *route, json_t *body, json_t **ret)
{
    struct cas_ask ask = {.method = body == NULL ? "GET" : "POST",
                          .path = route,
                          .timeout_ms = TIMEOUT_MS,
                          .refused = ""};
    const struct profile *f = &p->profile;
    struct identity *id = NULL;
    enum err err;

    TRY(profile_load(path, &p->profile, &p->why));
    TRY(identity_from_files(f->ca_file, f->cert_file, f->key_file, clock_wall_ns() / 1000000000,
                            &id, &p->why));
    ask.cert = identity_certificate(id);
    ask.key = SSL_CTX_get0_privatekey(identity_ssl_ctx(id));
    ask.body = json_incref(body);
    err = cas_call(cas, &ask, ret, &p->why);
    identity_free(id);
    return err;
}

/* Each client gets its own entry, and a gateway the whole list. What cannot be fetched, as while
 * files are renewed, stays as it was. */
static enum err fetch_list(struct acl_poll *p, const struct https_peer *cas)
{
    int64_t version = field_number(p->news, "acl");
    enum err err = OK;

    for (size_t i = 0; i < p->asking.n && p->list == NULL && err != ERR_UNAVAILABLE; i++) {
        json_t *answer = NULL;

        err = ask_as(p, cas, p->asking.asker[i].path, "/v1/acl?deny=1&log=1", NULL, &answer);
        if (err != OK && p->has_users && strcmp(p->asking.asker[i].path, p->own.path) == 0) {
            return err;
        }
        p->is_partial |= err != OK;
        if (json_object_get(answer, "users") != NULL) {
            p->list = json_incref(answer);
            p->served = &p->asking.asker[i];
            p->is_partial = false;
        } else if (answer != NULL) {
            p->is_paused = field_flag(answer, "paused");
            p->is_partial |=
                json_object_update(p->entries, json_object_get(answer, "clients")) != 0;
        }
        json_decref(answer);
    }
    if (p->list == NULL && err != ERR_UNAVAILABLE && json_object_size(p->entries) > 0) {
        /* The loop keeps a copy, since this thread changes the entries at its next job. */
        p->list = json_pack("{s:I,s:b,s:o}", "version", (json_int_t)version, "paused", p->is_paused,
                            "clients", json_deep_copy(p->entries));
    }
    return p->list == NULL ? ERR_UNAVAILABLE : OK;
}

/* A failure only leaves a gap in the console. The next client then tries, since this one may have
 * been revoked. */
static void send_report(struct acl_poll *p, const struct https_peer *cas, const char *route,
                        json_t *body)
{
    /* The CAS believes only a gateway's own client about the access log. */
    const char *path = p->has_users ? p->own.path : p->asking.asker[p->reporter % p->asking.n].path;
    json_t *answer = NULL;

    p->reporter += ask_as(p, cas, path, route, body, &answer) != OK;
    json_decref(answer);
}

static enum err ask_with(struct acl_poll *p, const char *ca_pem)
{
    const struct cas_ask ask = {.method = "GET",
                                .path = p->is_leaving ? p->pulse.goodbye_path : p->pulse.poll_path,
                                .timeout_ms = p->is_leaving ? REPORT_GOODBYE_MS : TIMEOUT_MS,
                                .refused = ""};
    char address[PROFILE_CAS_MAX] = "";
    struct https_peer cas;

    if (p->asking.cas[0] == '\0') {
        (void)slurp_into(AT_FDCWD, p->asking.address_file, address, sizeof(address));
        address[strcspn(address, "\r\n")] = '\0';
    }
    TRY(https_peer_parse(p->asking.cas[0] == '\0' ? address : p->asking.cas, &cas, &p->why));
    https_members_read(&cas, AT_FDCWD, p->asking.ca_file);
    cas.ca_pem = ca_pem;
    cas.line = &p->line;
    cas.ret_refuses_classical = &p->is_classical_refused;
    TRY(cas_call(&cas, &ask, &p->news, &p->why));
    if (p->is_leaving) {
        return OK;
    }
    cas.line = NULL;
    p->demand = report_take_demand(p->news);
    if (report_pulse_take_demand(&p->pulse, p->news) && p->asking.n > 0) {
        send_report(p, &cas, p->pulse.introduction_path, p->pulse.introduction);
    }
    if (p->report != NULL && p->asking.n > 0) {
        send_report(p, &cas, REPORT_PATH, p->report);
    }
    if (json_equal(p->news, p->edition)) {
        return OK;
    }
    return fetch_list(p, &cas);
}

static void ask_cas(void *job)
{
    struct acl_poll *p = job;
    char *ca = NULL;
    size_t n = 0;

    p->err = file_read(p->asking.ca_file, FILE_PUBLIC, CA_MAX, &ca, &n, &p->why);
    p->err = p->err == OK ? ask_with(p, ca) : p->err;
    file_free(ca, n);
}

/* ---- on the loop ---- */

static enum err lend(void *source, struct grant *to, struct explain *why)
{
    (void)why;
    to->path = ((const struct acl_poll *)source)->own.path;
    return OK;
}

static void take_list(struct acl_poll *p)
{
    struct own_identity own = {.lend = lend, .source = p};
    const bool has_users = p->served != NULL;

    if (has_users) {
        p->own = *p->served;
        own.habits = p->own.habits;
        memcpy(own.cluster, p->asking.cluster, sizeof(own.cluster));
    }
    if (!directory_take(p->gateway, p->list, has_users ? &own : NULL)) {
        return;
    }
    if (has_users != p->has_users || !p->has_told) {
        node_log("info", has_users
                             ? "the users of 'avocado client' can log in here"
                             : "the users of 'avocado client' cannot log in here, until "
                               "'avocado client grant NAME --gateway' names one of our clients");
    }
    p->has_users = has_users;
    p->has_told = true;
    json_decref(p->edition);
    p->edition = json_incref(p->news);
    p->refetch_ms = p->is_partial ? p->began_ms + RETRY_MS : 0;
}

static void on_asked(void *job)
{
    struct acl_poll *p = job;

    gateway_awake(p->gateway);
    if (p->err != OK && p->is_heard) {
        node_log("warning", "%s; changes of users and rules wait", p->why.text);
    }
    post_quantum_hear_cas(p->gateway, p->news, p->is_classical_refused);
    p->is_classical_refused = false;
    p->is_heard = p->err == OK;
    p->is_watched = p->is_heard && p->demand != REPORT_NONE;
    p->fresh_ms = p->began_ms;
    if (p->list != NULL) {
        take_list(p);
    }
    json_decref(p->news);
    json_decref(p->list);
    json_decref(p->report);
    p->news = p->list = p->report = NULL;
}

static void add_asker(struct acl_poll *p, const struct account *a)
{
    const char *slash = strrchr(a->path, '/');
    struct askers *all = &p->asking;
    char beside[PROFILE_PATH_MAX];

    for (size_t i = 0; i < all->n; i++) {
        if (strcmp(all->asker[i].path, a->path) == 0) {
            return;
        }
    }
    /* The client.yaml in a cluster's own folder does not name the CAS. */
    (void)snprintf(beside, sizeof(beside), "%.*scas/address",
                   slash == NULL ? 0 : (int)(slash + 1 - a->path), a->path);
    if (profile_load(a->path, &p->profile, &p->why) == OK &&
        (p->profile.cas[0] != '\0' || access(beside, R_OK) == 0)) {
        memcpy(all->address_file, beside, sizeof(beside));
        memcpy(all->cas, p->profile.cas, sizeof(all->cas));
        memcpy(all->ca_file, p->profile.ca_file, sizeof(all->ca_file));
        memcpy(all->cluster, p->profile.cluster, sizeof(all->cluster));
    }
    memcpy(all->asker[all->n].path, a->path, PROFILE_PATH_MAX);
    all->asker[all->n++].habits = a->description.habits;
}

static void find_askers(struct acl_poll *p)
{
    const struct account *a;

    p->asking.n = 0;
    TAILQ_FOREACH (a, &p->gateway->accounts, link) {
        if (!a->is_guest && !a->is_retired && p->asking.n <= GATEWAY_USERS_MAX) {
            add_asker(p, a);
        }
    }
}

/* False: there is no CAS to ask. */
static bool prepare(struct acl_poll *p)
{
    p->began_ms = p->gateway->engine.now_ms;
    if (p->askers_are_new) {
        find_askers(p);
    }
    if (p->askers_are_new || (p->refetch_ms != 0 && p->began_ms >= p->refetch_ms)) {
        json_decref(p->edition);
        p->edition = NULL;
    }
    p->askers_are_new = p->is_partial = false;
    p->served = NULL;
    return p->asking.cas[0] != '\0' || p->asking.address_file[0] != '\0';
}

/* Logins can cause many polls a second, and not each of them needs a report. */
static void prepare_report(struct acl_poll *p)
{
    if ((p->is_watched || log_keeper_is_stalled(p->gateway)) && p->report == NULL &&
        p->began_ms >= p->report_at_ms) {
        p->report = report_request(p->gateway, p->demand);
        p->report_at_ms = p->began_ms + POLL_WITH_USERS_MS;
    }
}

static void start(struct acl_poll *p)
{
    if (!p->worker.is_busy && !p->gateway->is_ending && prepare(p)) {
        prepare_report(p);
        (void)worker_start(&p->worker);
    }
}

static uint64_t interval_ms(const struct acl_poll *p)
{
    return p->has_users || !p->has_told || p->is_watched || p->gateway->engine.copied.is_paused
               ? POLL_WITH_USERS_MS
               : POLL_MS;
}

void acl_poll_tick(struct acl_poll *p)
{
    if (p != NULL &&
        (p->askers_are_new || p->gateway->engine.now_ms - p->began_ms >= interval_ms(p))) {
        start(p);
    }
}

bool acl_poll_is_fresh(struct acl_poll *p, uint64_t since_ms)
{
    if (p == NULL || !p->has_users || !p->is_heard || p->fresh_ms >= since_ms ||
        p->gateway->engine.now_ms - since_ms > LOGIN_WAIT_MS) {
        return true;
    }
    start(p);
    return !p->worker.is_busy;
}

void acl_poll_refresh(struct acl_poll *p)
{
    if (p != NULL) {
        p->askers_are_new = true;
    }
}

enum err acl_poll_start(struct gateway *g, struct explain *why)
{
    struct acl_poll *p = g->acl_poll = calloc(1, sizeof(*p));

    if (p != NULL) {
        p->gateway = g;
        p->worker = (struct worker){.base = g->base, .work = ask_cas, .done = on_asked, .job = p};
        p->entries = json_object();
        report_pulse_init(&p->pulse, g);
        p->askers_are_new = p->is_heard = true;
    }
    if (p == NULL || p->entries == NULL || !worker_init(&p->worker)) {
        explain(why, "out of memory or descriptors");
        return ERR_UNAVAILABLE;
    }
    if (prepare(p)) {
        g->engine.lacks_users = true;
        ask_cas(p);
        on_asked(p);
        if (g->engine.lacks_users) {
            node_log("warning",
                     "not ready until the CAS answers: only the users of this gateway's own files "
                     "can log in");
        }
    } else {
        node_log("info", "no client.yaml names the CAS, so 'avocado client' does not reach this "
                         "gateway; see 'avocado renew --auto'");
    }
    return OK;
}

static void say_goodbye(struct acl_poll *p)
{
    if (p->asking.ca_file[0] != '\0') {
        json_decref(p->news);
        p->news = NULL;
        p->is_leaving = true;
        ask_cas(p);
    }
}

void acl_poll_free(struct acl_poll *p)
{
    if (p != NULL) {
        worker_fini(&p->worker);
        say_goodbye(p);
        json_decref(p->pulse.introduction);
        https_line_close(&p->line);
        json_decref(p->edition);
        json_decref(p->entries);
        json_decref(p->news);
        json_decref(p->list);
        json_decref(p->report);
        free(p);
    }
}
