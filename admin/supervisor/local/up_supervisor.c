// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/local/up_supervisor.h"

#include "admin/durable.h"
#include "admin/status_health.h"
#include "admin/supervisor/backup_schedule.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/local/up_gateway.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <unistd.h>

enum {
    MACHINES_MAX = 2 * CLUSTER_MAX, /* Those of removed nodes stay until their replicas end. */
    STARTING_MS = 3000,             /* For so long a CAS that does not answer is only late. */
    SOON_MS = 10,
    CHANGING_MS = 400,
    CALM_MS = 5000,
};

struct up_supervisor {
    struct machine cas; /* Its settings are those of all nodes too. */
    struct up_owner owner;
    int watch;        /* inotify, on the folder with the CAS's state */
    json_t *standing; /* the last answer of /v1/members; NULL while the CAS is silent */
    uint64_t ask_at_ms;
    size_t nodes_n;
    struct machine *nodes[MACHINES_MAX];
};

/* ---- the machines of the nodes ---- */

static bool has_machine(const struct up_supervisor *s, int64_t node)
{
    for (size_t i = 0; i < s->nodes_n; i++) {
        if (machine_number(s->nodes[i]) == node) {
            return true;
        }
    }
    return false;
}

static void drop_machine(struct up_supervisor *s, size_t place)
{
    machine_close(s->nodes[place]);
    free(s->nodes[place]);
    s->nodes[place] = s->nodes[--s->nodes_n];
}

/* Appends its node and the hash of its new key to `keys`. */
static enum err add_machine(struct up_supervisor *s, const json_t *member, json_t *keys,
                            struct explain *why)
{
    struct machine *m = s->nodes_n < MACHINES_MAX ? malloc(sizeof(*m)) : NULL;
    uint8_t hash[HTTPS_KEY_HASH_LEN];
    char hex[2 * HTTPS_KEY_HASH_LEN + 1];

    if (m == NULL) {
        explain(why, "there is no room for a further node");
        return ERR_FULL;
    }
    /* The CAS runs in this folder too, so no copy of the folder can run this node for it. */
    *m = (struct machine){.cli = s->cas.cli,
                          .fd = fcntl(s->cas.fd, F_DUPFD_CLOEXEC, 0),
                          .settings = json_copy(s->cas.settings),
                          .is_of_up = true,
                          .has_had_replica = true};
    s->nodes[s->nodes_n++] = m;
    memcpy(m->path, s->cas.path, sizeof(m->path));
    (void)json_object_del(m->settings, "listen");
    (void)json_object_update_new(
        m->settings, json_pack("{s:I,s:I,s:b}", "node", field_number(member, "node"), "port",
                               field_number(member, "control_port"), "enrolled", true));
    TRY(https_new_key(&m->key, &m->cert, why));
    TRY(https_key_hash(m->cert, hash));
    (void)hex_encode(hash, sizeof(hash), hex);
    (void)json_array_append_new(
        keys, json_pack("{s:I,s:s}", "node", field_number(member, "node"), "key", hex));
    return OK;
}

/* Replicas that start would slow the handshakes of the later machines, and then pause for longer
 * and longer before they dial the replicas of those again. */
static void enroll_together(struct up_supervisor *s, size_t first)
{
    for (size_t i = first; i < s->nodes_n; i++) {
        if (!field_flag(status_health_member(s->standing, machine_number(s->nodes[i])), "joined") &&
            machine_enroll(s->nodes[i], NULL, &(bool){false}, &(struct explain){{0}}) != OK) {
            return;
        }
    }
}

/* CAS-54. The keys are only in our memory, because the next supervisor can name others. */
static enum err add_machines(struct supervision *v, struct up_supervisor *s, struct explain *why)
{
    const size_t former_n = s->nodes_n;
    json_t *keys = json_array();
    struct service *cas;
    const json_t *member;
    enum err err = OK;
    size_t i;

    json_array_foreach(json_object_get(s->standing, "members"), i, member)
    {
        if (err == OK && !field_flag(member, "leaving") &&
            !has_machine(s, field_number(member, "node"))) {
            err = add_machine(s, member, keys, why);
        }
    }
    if (err == OK && s->nodes_n > former_n) {
        err = up_owner_ask(&s->owner, "/v1/member",
                           json_pack("{s:s,s:O}", "do", "machines", "machines", keys), NULL, why);
    }
    json_decref(keys);
    while (err != OK && s->nodes_n > former_n) {
        drop_machine(s, s->nodes_n - 1);
    }
    enroll_together(s, former_n);
    /* A CAS of release 0.8, which an earlier supervisor has left running, lacks this order. */
    if (err == ERR_USAGE && supervision_service(v, NODE_CAS, &cas, why) == OK &&
        cas->started_at_ms == 0) {
        cas->is_leaving = true;
        service_signal(cas, SIGTERM);
    }
    return err;
}

/* CAS-65: a machine brings its evicted node back, but this one was evicted before our start. */
static enum err take_back(struct up_supervisor *s, struct explain *why)
{
    const json_t *node;
    size_t i;

    json_array_foreach(json_object_get(s->standing, "absent"), i, node)
    {
        const json_int_t number = json_integer_value(node);

        if (!has_machine(s, number) && status_health_member(s->standing, number) == NULL) {
            node_process_stop(s->cas.fd, (uint32_t)number, 0);
            TRY(up_owner_ask(&s->owner, "/v1/member",
                             json_pack("{s:s,s:I}", "do", "add", "node", number), NULL, why));
        }
    }
    return OK;
}

/* With --restart no, the CAS does not hear of an end, except when the nodes return from their
 * disks. A member that has not joined holds nothing yet, and is started in any case. */
static bool stays_ended(const struct up_supervisor *s, const struct machine *m)
{
    const json_t *member = status_health_member(s->standing, machine_number(m));
    const bool returns = m->address[0] == '\0' && durable_has_disks(m->fd);

    return !machine_restarts(m) && (member == NULL || (field_flag(member, "joined") && !returns));
}

static enum err step_machine(struct supervision *v, struct up_supervisor *s, size_t place,
                             struct explain *why)
{
    struct machine *m = s->nodes[place];
    struct service *replica;

    TRY(supervision_service(v, machine_number(m), &replica, why));
    if (!service_runs(replica) && stays_ended(s, m)) {
        return OK;
    }
    TRY(machine_node_step(v, m, why));
    if (m->is_removed) {
        node_process_stop(m->fd, machine_number(m), 0); /* Its record would pass for a crash. */
        service_close(replica);
        drop_machine(s, place);
        return OK;
    }
    return machine_restarts(m) ? machine_programs_step(v, m, why) : OK;
}

static enum err step_machines(struct supervision *v, void *supervisor, struct explain *why)
{
    struct up_supervisor *s = supervisor;
    enum err first = OK;

    for (size_t i = 0; i < s->nodes_n && s->standing != NULL; i++) {
        struct explain later;
        const enum err err = step_machine(v, s, i, first == OK ? why : &later);

        first = first == OK ? err : first;
        if (err == ERR_UNAVAILABLE) { /* Each further machine would wait for the CAS as long. */
            s->ask_at_ms = 0;
            break;
        }
    }
    return first;
}

/* ---- following the CAS ---- */

/* The CAS stores each change, so its folder tells us of one at once, whoever has ordered it. A
 * rolling restart touches that folder when it has left an order. */
static void hear_changes(struct up_supervisor *s)
{
    _Alignas(struct inotify_event) char events[4096];
    ssize_t n;

    while ((n = read(s->watch, events, sizeof(events))) > 0) {
        bool has_order = false;

        for (const char *at = events; at < events + n;) {
            const struct inotify_event *e = (const struct inotify_event *)(const void *)at;

            has_order |= (e->mask & IN_ATTRIB) != 0 && e->len == 0;
            at += sizeof(*e) + e->len;
        }
        s->ask_at_ms = 0;
        for (size_t i = 0; i < s->nodes_n; i++) {
            struct machine *m = s->nodes[i];

            m->asked_at_ms = m->replica_runs ? m->asked_at_ms : 0;
            m->programs.ask_at_ms = has_order ? clock_now_ms() : m->programs.ask_at_ms;
        }
    }
}

/* This is repeated, because the folder may have been deleted and written again. */
static bool watch_cas(const struct up_supervisor *s)
{
    char path[64];

    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d/cas", s->cas.fd);
    return inotify_add_watch(s->watch, path, IN_MODIFY | IN_ATTRIB) >= 0;
}

static enum err ask_cas(struct up_supervisor *s, struct explain *why)
{
    json_t *former = s->standing;
    enum err err = up_owner_prepare(&s->owner, why);

    s->standing = NULL;
    err = err == OK ? up_owner_ask(&s->owner, "/v1/members", NULL, &s->standing, why) : err;
    if (err == OK && !field_is(former, "what", field_text(s->standing, "what"))) {
        node_log("info", "%s", field_text(s->standing, "what"));
    }
    json_decref(former);
    return err;
}

static enum err follow_cas(struct supervision *v, void *supervisor, struct explain *why)
{
    struct up_supervisor *s = supervisor;
    struct explain cause;
    struct service *cas;
    bool is_watched, is_calm;

    hear_changes(s);
    if (clock_now_ms() < s->ask_at_ms && !up_owner_is_due(&s->owner)) {
        return OK;
    }
    TRY(supervision_service(v, NODE_CAS, &cas, why));
    s->ask_at_ms = 0;
    is_watched = watch_cas(s);
    if (ask_cas(s, &cause) != OK) {
        if (service_runs(cas) && clock_now_ms() < cas->started_at_ms + STARTING_MS) {
            supervision_wake_in(v, SOON_MS);
            return OK;
        }
        explain(why, "%s; nodes that run go on serving, but none can start", cause.text);
        return ERR_UNAVAILABLE;
    }
    TRY(machine_keep_las(v, &s->cas, why)); /* It proves itself while the machines enrol. */
    TRY(add_machines(v, s, why));
    TRY(machine_restarts(&s->cas) ? take_back(s, why) : OK);
    is_calm = is_watched && !field_is(s->standing, "health", "changing");
    s->ask_at_ms = clock_now_ms() + (is_calm ? CALM_MS : CHANGING_MS);
    return OK;
}

/* This comes after the machines, so that their replicas start meanwhile. */
static enum err publish(struct supervision *, void *supervisor, struct explain *why)
{
    struct up_supervisor *s = supervisor;

    return s->standing == NULL ? OK : up_owner_publish(&s->owner, s->standing, why);
}

/* ---- life ---- */

static enum err supervise(struct up_supervisor *s, const char *dir, struct explain *why)
{
    struct backup_duty backup = {.asked_ms = clock_now_ms()};
    char address[CAS_ADDRESS_MAX];
    struct supervision *v;

    TRY(cluster_dir_look(dir, &s->owner.folder, why));
    s->cas.fd = s->owner.folder.fd;
    TRY(supervision_open(s->cas.fd, &v, why));
    memcpy(s->cas.path, s->owner.folder.path, sizeof(s->cas.path));
    cas_link_address(s->cas.fd, address);
    (void)json_object_update_new(s->cas.settings,
                                 json_pack("{s:s,s:s,s:b}", "listen", address, "cas", address,
                                           "in-enclave", enclave_is_chosen(s->cas.fd)));
    s->owner.is_prepared = machine_cas_is_new(&s->cas);
    v->watched = s->watch = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);

    supervision_add(v, machine_keep_cas, &s->cas);
    supervision_add(v, follow_cas, s);
    supervision_add(v, step_machines, s);
    supervision_add(v, publish, s);
    supervision_add(v, backup_duty, &backup);
    supervision_add(v, gateway_duty, NULL);
    (void)supervision_run(v);
    node_log("info", "stopping; the members serve on");
    supervision_close(v);
    (void)close(s->watch);
    return OK;
}

int up_supervise(struct cli *c, const char *dir, json_t *options)
{
    struct up_supervisor s = {
        .cas = {.cli = c, .fd = -1, .settings = options, .is_cas = true, .is_of_up = true}};
    struct explain why = {{0}};
    enum err err;

    node_process_choose_log();
    err = supervise(&s, dir, &why);
    while (s.nodes_n > 0) {
        drop_machine(&s, 0);
    }
    json_decref(s.standing);
    json_decref(s.owner.published);
    cas_link_close(&s.owner.link);
    https_line_close(&s.owner.line);
    machine_close(&s.cas);
    return err == OK ? CLI_OK : cli_fail(c, CLI_UNAVAILABLE, err_name(err), "%s", why.text);
}
