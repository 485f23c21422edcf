// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/local/supervisor.h"

#include "admin/cli.h"
#include "admin/durable.h"
#include "admin/supervisor/backup_schedule.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/io_kind.h"
#include "admin/supervisor/local/up_gateway.h"
#include "admin/supervisor/supervisor_call.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "trusted/membership/keeping.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    TICK_MS = 15, /* while something changes */
    TAKE_BACK_MS = 1000,
};

int supervisor_place(const struct supervisor *s, const struct supervised *m)
{
    return keeping_place(&s->cas.cluster, m->incarnation);
}

/* Returns how many. */
static uint32_t processes(const struct supervisor *s, struct keeping_process ret[SUPERVISED_MAX])
{
    for (uint32_t i = 0; i < s->n; i++) {
        const struct supervised *m = &s->members[i];

        ret[i] = (struct keeping_process){m->node, m->incarnation, m->runs};
    }
    return s->n;
}

/* It has a place in the configuration, or a member that we still keep. */
static bool is_in_use(const struct supervisor *s, uint32_t node)
{
    bool is = false;

    for (uint32_t i = 0; i < s->cas.cluster.members_n; i++) {
        is = is || s->cas.cluster.members[i].node == node;
    }
    for (uint32_t i = 0; i < s->n; i++) {
        is = is || s->members[i].node == node;
    }
    return is;
}

static void forget(struct supervisor *s, struct supervised *m)
{
    struct service *service = m->service;

    node_link_close(&m->link);
    node_report_free(&m->report);
    *m = s->members[--s->n];
    s->members[s->n] = (struct supervised){0};
    if (!is_in_use(s, service->number)) {
        service_close(service);
    }
}

/* ---- processes ---- */

static void keep(struct supervisor *s, struct service *service, uint32_t incarnation)
{
    s->members[s->n++] = (struct supervised){.node = service->number,
                                             .incarnation = incarnation,
                                             .service = service,
                                             .runs = service_runs(service),
                                             .pid = service->process.pid,
                                             .heard_at_ms = s->now_ms,
                                             .link = {.fd = -1}};
}

/* Members of the configuration that is handed out and have no process: they begin now. */
static enum err start_new(struct supervisor *s, struct explain *why)
{
    const json_t *members = json_object_get(s->cas.standing, "members");
    struct keeping_process known[SUPERVISED_MAX];
    const struct cluster_member *m;

    while (s->n < SUPERVISED_MAX &&
           (m = keeping_to_start(&s->cas.cluster, known, processes(s, known))) != NULL) {
        struct node_words w = {.start = {.dir = s->folder.fd}};
        struct service *service;

        TRY(supervision_service(s->supervision, m->node, &service, why));
        if (service_runs(service)) {
            service_kill(service, "it is a former member that an earlier supervisor left behind");
            break;
        }
        s->wishes.shards = s->cas.cluster.shards;
        enclave_fit_replica(s->folder.fd, s->cas.cluster.enclave_memory, s->cas.cluster.shards);
        node_words_member(&s->wishes, m, &w);
        /* A return from disks ends with incarnations that are lost without ever running. */
        if (!field_flag(json_array_get(members, (size_t)(m - s->cas.cluster.members)), "lost")) {
            service_start(service, &w);
        }
        keep(s, service, m->incarnation);
    }
    return OK;
}

static void note_ends(struct supervisor *s)
{
    for (uint32_t i = 0; i < s->n; i++) {
        struct supervised *m = &s->members[i];

        if (m->runs && !service_runs(m->service)) {
            m->runs = false;
            node_link_close(&m->link);
        }
    }
}

/* What the CAS said last of a member that runs; NULL: nothing, or it does not run. */
static const json_t *entry_of(const struct supervisor *s, const struct supervised *m)
{
    const json_t *members = json_object_get(s->cas.standing, "members");
    int place = supervisor_place(s, m);
    const json_t *entry = place < 0 ? NULL : json_array_get(members, (size_t)place);

    return m->runs && field_number(entry, "incarnation") == m->incarnation ? entry : NULL;
}

void supervisor_kill_lost(struct supervisor *s)
{
    for (uint32_t i = 0; i < s->n; i++) {
        if (field_flag(entry_of(s, &s->members[i]), "lost")) {
            service_kill(s->members[i].service, "it was declared lost");
        }
    }
}

void supervisor_heal(struct supervisor *s)
{
    for (uint32_t i = 0; s->restarts && i < s->n; i++) {
        const json_t *entry = entry_of(s, &s->members[i]);

        if (entry != NULL) {
            service_note_health(s->members[i].service, entry);
            service_retire(s->members[i].service, entry);
        }
    }
}

void supervisor_tell_lost(struct supervisor *s, bool all)
{
    struct explain why = {{0}};

    for (uint32_t i = 0; i < s->n; i++) {
        struct supervised *m = &s->members[i];

        /* The CAS also hears of a former member's end: it may wait for that member's report. */
        if (!m->runs && !m->is_told &&
            (all || supervisor_place(s, m) < 0 || (s->restarts && service_is_due(m->service)))) {
            m->is_told = supervisor_cas_order(s,
                                              json_pack("{s:s,s:I,s:o*}", "do", "lost",
                                                        "incarnation", (json_int_t)m->incarnation,
                                                        "ended", service_end_json(m->service)),
                                              NULL, &why) == OK;
        }
    }
}

/* Ends former members, and forgets them once the CAS knows of their end. */
static void dismiss(struct supervisor *s)
{
    for (uint32_t i = s->n; i-- > 0;) {
        struct supervised *m = &s->members[i];

        if (supervisor_place(s, m) < 0 && m->runs) {
            service_retire(m->service, NULL);
        } else if (supervisor_place(s, m) < 0 && m->is_told) {
            forget(s, m);
        }
    }
}

/* Takes over the members that run. keeping_adopt judges those that have joined: the CAS is told of
 * the ones that it finds lost. The others hold nothing yet, and start_new starts them. */
static enum err adopt(struct supervisor *s, struct explain *why)
{
    struct config_register joined = {.phase = REGISTER_ACTIVE};
    struct keeping_process known[SUPERVISED_MAX];
    const struct cluster *c = &s->cas.cluster;
    struct service *services[CLUSTER_MAX];

    for (uint32_t i = 0; i < c->members_n; i++) {
        const struct cluster_member *m = &c->members[i];

        TRY(supervision_service(s->supervision, m->node, &services[i], why));
        known[i] = (struct keeping_process){m->node, m->incarnation, service_runs(services[i])};
        if (field_flag(json_array_get(json_object_get(s->cas.standing, "members"), i), "joined")) {
            joined.current.members[joined.current.members_n++] = *m;
        }
    }
    keeping_adopt(&joined, known, c->members_n);
    for (uint32_t i = 0; i < c->members_n; i++) {
        if (known[i].runs || register_is_lost(&joined, known[i].incarnation)) {
            keep(s, services[i], known[i].incarnation);
        }
    }
    s->adopted = true;
    return OK;
}

/* CAS-65: once the process of an evicted node is gone, the node comes back, as a machine would. */
static enum err take_back(struct supervisor *s, struct explain *why)
{
    json_int_t node =
        json_integer_value(json_array_get(json_object_get(s->cas.standing, "absent"), 0));

    if (node == 0 || !s->restarts || s->now_ms < s->take_back_at_ms ||
        is_in_use(s, (uint32_t)node)) {
        return OK;
    }
    s->take_back_at_ms = s->now_ms + TAKE_BACK_MS;
    return supervisor_cas_order(s, json_pack("{s:s,s:I}", "do", "add", "node", node), NULL, why);
}

enum err supervisor_progress(struct supervisor *s, struct explain *why)
{
    if (s->cas.cluster.epoch == 0) {
        return OK; /* the CAS has not said anything yet */
    }
    if (!s->adopted) {
        if (!s->is_new) {
            supervisor_service_measure(s);
        }
        TRY(adopt(s, why));
        supervisor_tell_lost(s, durable_has_disks(s->folder.fd)); /* also with --restart no */
    }
    if (s->cas.is_up) {
        supervisor_tell_lost(s, false);
    }
    dismiss(s);
    TRY(start_new(s, why));
    return s->cas.is_up ? take_back(s, why) : OK;
}

/* ---- one turn ---- */

static bool is_quiet(const struct supervisor *s)
{
    return supervisor_cas_is_quiet(s) && service_runs(s->cas_service) &&
           (!s->has_las || service_runs(s->las_service));
}

static void restore_socket(struct supervisor *s)
{
    int fd;

    if (faccessat(s->folder.fd, "run/supervisor.sock", F_OK, 0) == 0) {
        return;
    }
    fd = supervisor_listen(s->folder.fd);
    if (fd >= 0) {
        node_log("warning", "run/supervisor.sock was deleted, and is created again");
        (void)close(s->socket);
        s->socket = fd;
    }
}

static enum err step(struct supervision *v, void *supervisor, struct explain *why)
{
    struct supervisor *s = supervisor;
    bool urgent = !is_quiet(s);
    enum err err;

    s->now_ms = clock_now_ms();
    restore_socket(s);
    note_ends(s);
    for (uint32_t i = 0; i < s->n; i++) {
        supervisor_link_step(s, &s->members[i], supervision_woke_on(v, s->members[i].link.fd),
                             urgent);
    }
    supervisor_service_step(s);
    supervisor_cas_step(s);
    err = supervisor_progress(s, why);
    if (supervision_woke_on(v, s->socket)) {
        supervisor_answer(s);
    }
    for (uint32_t i = 0; i < s->n; i++) { /* hand out at once what was just decided */
        supervisor_link_step(s, &s->members[i], false, urgent);
        supervision_wake_on(v, s->members[i].link.fd, node_link_events(&s->members[i].link));
    }
    supervision_wake_on(v, s->socket, POLLIN);
    if (!is_quiet(s)) {
        supervision_wake_in(v, TICK_MS);
    }
    return err;
}

/* ---- life ---- */

static enum err open_all(struct supervisor *s, const char *dir, struct explain *why)
{
    TRY(cluster_dir_look(dir, &s->folder, why));
    TRY(supervision_open(s->folder.fd, &s->supervision, why));
    TRY(supervisor_service_open(s, why));
    s->socket = supervisor_listen(s->folder.fd);
    if (s->socket < 0) {
        (void)snprintf(why->text, sizeof(why->text), "cannot open sockets: %s", strerror(errno));
        return ERR_IO;
    }
    return OK;
}

/* Programs and address, and then to work. */
static int serve(struct supervisor *s, const struct cli *c, bool is_split)
{
    char address[CAS_ADDRESS_MAX];

    if (!cli_find_program("avocadod", s->program) ||
        (is_split && !cli_find_program("avocado-hostd", s->hostd))) {
        return cli_fail(c, CLI_UNAVAILABLE, "NO_PROGRAM",
                        "avocadod or avocado-hostd is not beside this program");
    }
    cas_link_address(s->folder.fd, address);
    s->wishes.cas = address;
    s->wishes.program = s->program;
    s->wishes.hostd = is_split ? s->hostd : NULL;
    s->now_ms = s->began_at_ms = clock_now_ms();
    supervision_add(s->supervision, step, s);
    supervision_add(s->supervision, backup_duty, &(struct backup_duty){.asked_ms = clock_now_ms()});
    supervision_add(s->supervision, gateway_duty, NULL);
    (void)supervision_run(s->supervision);
    node_log("info", "stopping; the members serve on");
    (void)unlinkat(s->folder.fd, "run/supervisor.sock", 0);
    return CLI_OK;
}

int supervisor_run(struct supervisor *s, const struct cli *c, const char *dir, const char *io)
{
    struct explain why = {{0}};
    enum err err;
    int code;

    s->folder.fd = s->socket = -1;
    s->is_new = s->founds;
    node_process_choose_log();
    s->wishes.is_shm = io_has_shm(io);
    s->wishes.is_dpdk = strcmp(io, "dpdk") == 0;
    err = open_all(s, dir, &why);
    code = err == OK ? serve(s, c, io_is_split(io))
                     : cli_fail(c, CLI_UNAVAILABLE, err_name(err), "%s", why.text);
    while (s->n > 0) {
        forget(s, &s->members[0]);
    }
    supervision_close(s->supervision);
    supervisor_cas_close(s);
    identity_free(s->owner);
    cluster_dir_close(&s->folder);
    return code;
}
