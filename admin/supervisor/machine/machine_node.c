// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/machine.h"

#include "admin/durable.h"
#include "admin/status_health.h"
#include "admin/supervisor/enclave.h"
#include "os/address.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/net/probe.h"
#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"
#include "trusted/https/capsule_files.h"

#include <stdlib.h>
#include <unistd.h>

enum { RETRY_MS = 400, CHECK_MS = 5000 };

/* ---- the address ---- */

/* Ours on the way to the CAS. Connecting a datagram socket sends nothing. */
static bool find_route(const char *cas, char to[static HOST_MAX_LEN + 1])
{
    struct address_list list;
    struct address own;
    bool found;
    int fd;

    if (address_resolve(cas, 9, &list) != NULL) {
        return false;
    }
    fd = socket(list.at[0].any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    found = fd >= 0 && connect(fd, &list.at[0].any, list.at[0].len) == 0 &&
            address_of_socket(fd, &own) && address_ip_text(&own, to, HOST_MAX_LEN + 1);
    if (fd >= 0) {
        (void)close(fd);
    }
    return found;
}

/* Of several addresses of a name the present one stays: a move costs a copy of all data. Loopback
 * is passed over because many systems map their own name to it. */
static enum err resolve(const struct machine *m, const char *route,
                        char to[static HOST_MAX_LEN + 1], struct explain *why)
{
    const char *name = machine_text(m, "address");
    struct address_list list;
    const char *failure = address_resolve(name, 0, &list);
    struct address own;
    bool is_local = address_parse(route, 0, &own) && address_is_loopback(&own);

    if (failure != NULL) {
        explain(why, "--address %s: %s", name, failure);
        return ERR_UNAVAILABLE;
    }
    to[0] = '\0';
    for (size_t i = 0; i < list.n; i++) {
        char one[HOST_MAX_LEN + 1];

        if (address_ip_text(&list.at[i], one, sizeof(one)) &&
            (is_local || !address_is_loopback(&list.at[i])) &&
            (to[0] == '\0' || strcmp(one, m->address) == 0)) {
            memcpy(to, one, sizeof(one));
        }
    }
    explain(why, "--address %s is loopback here, where no other machine reaches this one", name);
    return to[0] == '\0' ? ERR_USAGE : OK;
}

/* The name of the member that we joined at may be gone with its machine. */
static bool find_any_route(const struct https_peer *cas, char to[static HOST_MAX_LEN + 1])
{
    char list[HTTPS_MEMBERS_MAX], *rest = list, *word;
    bool found = find_route(cas->host, to);
    struct https_peer other;
    struct explain why;

    memcpy(list, cas->members, sizeof(list));
    while (!found && (word = strsep(&rest, ",")) != NULL) {
        found = https_peer_parse(word, &other, &why) == OK && find_route(other.host, to);
    }
    return found;
}

enum err machine_find_address(const struct machine *m, const struct https_peer *cas,
                              char to[static HOST_MAX_LEN + 1], struct explain *why)
{
    char route[HOST_MAX_LEN + 1];

    if (!find_any_route(cas, route)) {
        explain(why, "the name %s of the CAS has no address, or no route leads there", cas->host);
        return ERR_UNAVAILABLE;
    }
    if (!field_flag(m->settings, "enrolled") && machine_is_loopback_alias(cas->host) &&
        (machine_text(m, "address") == NULL ||
         machine_is_loopback_alias(machine_text(m, "address")))) {
        explain(why,
                "%s is loopback here (see /etc/hosts), where no other machine would reach this "
                "one; give this machine's IP address with --address",
                cas->host);
        return ERR_USAGE;
    }
    if (machine_text(m, "address") != NULL) {
        return resolve(m, route, to, why);
    }
    /* Routes and temporary addresses change; that is no reason to leave one that we still have. */
    if (m->replica_runs && m->address[0] != '\0' &&
        probe_ports(&(struct probe){.address = m->address}, why->text, sizeof(why->text))) {
        memcpy(route, m->address, sizeof(route));
    }
    memcpy(to, route, sizeof(route));
    return OK;
}

/* ---- enrolment ---- */

/* A node that has journals comes back, however full its disk is. So does a pod in a cluster that is
 * complete, because nobody watches that repair. Nobody can give a guest an option, and `owner init`
 * has sized its disk. */
enum err machine_check_disk(const struct machine *m, const json_t *health, struct explain *why)
{
    const bool is_repair = durable_has_disks(m->fd) || (machine_text(m, "pod") != nullptr &&
                                                        field_number(health, "vacancies") == 0);

    if (!field_flag(health, "durable") || field_flag(m->settings, "allow-small-disk") ||
        is_repair || machine_is_guest(m)) {
        return OK;
    }
    return durable_check_space(m->fd, m->path, DURABLE_JOURNALS,
                               field_unsigned(health, "host_memory"), why);
}

enum err machine_write_platform(const struct machine *m, json_t *files, struct explain *why)
{
    enum err err = ERR_POLICY;
    const char *name;
    json_t *text;

    explain(why, "the CAS has no software evidence for this machine; give --evidence, for a "
                 "member of the CAS also software:DIR with a copy of the first one's sw/platform");
    json_object_foreach(files, name, text)
    {
        char path[128];
        size_t n = 0;
        uint8_t *p = json_is_string(text)
                         ? evidence_unbase64(json_string_value(text), json_string_length(text), &n)
                         : NULL;

        (void)snprintf(path, sizeof(path), "sw/platform/%s", name);
        err = p == NULL || strchr(name, '/') != NULL ? ERR_MALFORMED
                                                     : machine_write(m, path, p, n, why);
        free(p);
        TRY(err);
    }
    return err;
}

static enum err take_answer(struct machine *m, json_t *answer, struct explain *why)
{
    const char *ca = field_text(answer, "ca");

    m->is_removed = field_flag(answer, "removed");
    if (m->is_removed) {
        return OK;
    }
    (void)machine_learn_workers(m, answer);
    if (m->is_of_up) {
        return OK;
    }
    TRY(machine_write(m, "ca/ca.crt", ca, strlen(ca), why)); /* CAS-41 */
    https_members_write(field_text(answer, "cas_addresses"), m->fd, "ca/ca.crt");
    if (machine_text(m, "evidence") == NULL) {
        TRY(machine_write_platform(m, json_object_get(answer, "platform"), why));
    }
    (void)json_object_set(m->settings, "node", json_object_get(answer, "node"));
    (void)json_object_set_new(m->settings, "enrolled", json_true());
    return machine_save(m, why);
}

/* Free ports also show that no former replica runs here, whatever became of its record. A replica
 * that runs is given up only for an address that this machine has. With DPDK the kernel may not
 * have the address before the replica runs. */
static enum err check_ports(const struct machine *m, const char *address, struct explain *why)
{
    const char *listen_at = machine_text(m, "listen");
    struct probe p = {.address = listen_at != NULL ? listen_at : address};

    if (field_is(m->settings, "io", "dpdk")) {
        p.address = strchr(address, ':') == NULL ? "0.0.0.0" : "::";
    }
    if (!m->replica_runs) {
        p.tcp = p.udp = machine_listen_port(m);
        p.udp_n = 1; /* A replica that needs more ports holds them before it joins. */
    }
    return probe_ports(&p, why->text, sizeof(why->text)) ? OK : ERR_IO;
}

/* QRM-17, QRM-27: while no replica runs, the machine speaks for the node's disk. */
static enum err call_with_disk(const struct machine *m, struct cas_link *cas,
                               const struct cas_link_ask *ask, json_t **ret, struct explain *why)
{
    bool is_occupied = false;
    char folder[32];
    enum err err;

    (void)snprintf(folder, sizeof(folder), "disk/node-%u", machine_number(m));
    capsule_files_show(m->fd, folder, ask->body);
    cas->at.ret_is_occupied = &is_occupied;
    err = cas_link_call(cas, ask, ret, why);
    cas->at.ret_is_occupied = NULL;
    if (is_occupied) {
        (void)capsule_files_testify(m->fd, folder, &cas->at);
    }
    return err;
}

enum err machine_enroll(struct machine *m, const char *invite, bool *ret_may_start,
                        struct explain *why)
{
    const char *evidence = machine_text(m, "evidence");
    uint16_t port = (uint16_t)field_number(m->settings, "port");
    bool runs = m->replica_runs;
    char address[HOST_MAX_LEN + 1];
    struct cas_link_ask ask = {"POST", "/v1/enroll", NULL, MACHINE_ANSWER_MS};
    struct cas_link cas;
    json_t *answer = NULL;
    enum err err;

    /* This may arrive twice, because no new replica starts before the answer. */
    TRY(machine_link_kept(m, &cas, why));
    err = machine_find_address(m, &cas.at, address, why);
    err = err == OK ? check_ports(m, address, why) : err;
    if (err == OK) {
        ask.body = json_pack("{s:s*,s:I,s:s,s:i,s:i,s:b}", "invite", invite, "node",
                             (json_int_t)machine_number(m), "address", address, "control_port",
                             (int)port, "data_port", (int)port, "runs", runs);
        (void)json_object_set_new(ask.body, "zone", machine_new_zone(m));
        machine_copy_describe(m, ask.body);
        if (invite != NULL) {
            machine_describe_size(m, ask.body);
        }
        if (evidence != NULL) {
            (void)json_object_set_new(ask.body, "evidence",
                                      json_stringn(evidence, strcspn(evidence, "+:")));
        }
        if (m->replica != NULL) {
            (void)json_object_set_new(ask.body, "ended", service_end_json(m->replica));
        }
        err = runs ? cas_link_call(&cas, &ask, &answer, why)
                   : call_with_disk(m, &cas, &ask, &answer, why);
    }
    m->is_copy = err == OK && field_flag(answer, "copy");
    if (err == OK && !m->is_copy) {
        memcpy(m->address, address, sizeof(address));
        *ret_may_start = field_flag(answer, "may_start");
        err = take_answer(m, answer, why);
    }
    json_decref(answer);
    cas_link_close(&cas);
    return err;
}

/* ---- the processes ---- */

/* A LAS would save the only replica of a machine nothing where that has evidence of its own. */
static bool needs_las(const struct machine *m)
{
    return machine_text(m, "evidence") == NULL && machine_text(m, "las") == NULL &&
           !field_flag(m->settings, "in-enclave");
}

enum err machine_keep_las(struct supervision *v, const struct machine *m, struct explain *why)
{
    struct node_words w = {.start = {.dir = m->fd}};
    char name[32] = "las.local";
    struct service *las;

    TRY(supervision_service(v, NODE_LAS, &las, why));
    if (!m->is_of_up) {
        (void)snprintf(name, sizeof(name), "las.node-%u", machine_number(m));
    }
    if (needs_las(m) && service_is_due(las)) {
        node_words_las(las->program, machine_text(m, "cas"), name, &w);
        service_start(las, &w);
    }
    return OK;
}

/* Only a CAS that hears a majority is believed: one with an outdated state hears none. Returns NULL
 * if no such CAS answers. */
static json_t *fetch_serving_health(struct machine *m)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, MACHINE_ANSWER_MS};
    struct explain unused; /* the enrolment reports a CAS that is away */
    struct cas_link cas = {0};
    json_t *health = NULL;

    if (machine_link_kept(m, &cas, &unused) != OK ||
        cas_link_call(&cas, &ask, &health, &unused) != OK || !status_health_serves(health)) {
        json_decref(health);
        health = NULL;
    }
    cas_link_close(&cas);
    return health;
}

static void follow_cas(struct machine *m, struct service *replica)
{
    json_t *health = fetch_serving_health(m);

    if (health != NULL) {
        const json_t *node = machine_in_health(m, health);
        enum incarnation_state state =
            incarnation_observe(&m->incarnation, node, machine_is_listed(m));

        if (!m->is_of_up) {
            machine_save_admission(m, health);
        }
        if (state == INCARNATION_FORMER || (state == INCARNATION_CURRENT && machine_restarts(m))) {
            service_retire(replica, state == INCARNATION_FORMER ? NULL : node);
        }
    }
    json_decref(health);
}

/* The regular check comes too late to see a replica serve between two quick ends. */
static void check_recovery(struct machine *m, struct service *replica)
{
    if (service_is_backing_off(replica) && clock_now_ms() >= m->asked_at_ms + RETRY_MS) {
        json_t *health = fetch_serving_health(m);

        service_note_health(replica, machine_in_health(m, health));
        json_decref(health);
    }
}

static enum err await_place(struct machine *m, struct explain *why)
{
    const uint64_t began_ms = clock_now_ms();
    enum err err = OK;

    if (began_ms >= m->find_at_ms) {
        err = machine_find_place(m, why);
        m->find_at_ms = machine_next_poll_ms(began_ms);
    }
    return err;
}

enum err machine_node_step(struct supervision *v, void *machine, struct explain *why)
{
    struct machine *m = machine;
    struct service *las = NULL, *replica;
    bool is_due, las_is_due, may_start = false;
    enum err err;

    if (machine_is_listed(m) && !field_flag(m->settings, "enrolled")) { /* It has no number yet. */
        return await_place(m, why);
    }
    TRY(supervision_service(v, machine_number(m), &replica, why));
    TRY(machine_is_guest(m) ? OK : supervision_service(v, NODE_LAS, &las, why));
    m->replica = replica;
    m->replica_runs = service_runs(replica);
    if (m->replica_runs) {
        m->has_had_replica = true;
        m->last_incarnation = m->incarnation.own;
    } else {
        m->incarnation = (struct incarnation){0};
    }
    if (m->is_copy) {
        return machine_copy_step(v, m, why);
    }
    check_recovery(m, replica);
    is_due = service_is_due(replica);
    las_is_due = las != NULL && needs_las(m) && service_is_due(las);
    if (clock_now_ms() < m->asked_at_ms + (is_due || las_is_due ? RETRY_MS : CHECK_MS)) {
        return OK;
    }
    if (machine_is_listed(m)) {
        err = machine_find_place(m, why);
        may_start = true;
    } else {
        m->is_copy = machine_copy_finds_original(m);
        err = m->is_copy ? OK : machine_enroll(m, NULL, &may_start, why);
    }
    if (m->is_copy) {
        m->asked_at_ms = 0;
        return machine_copy_step(v, m, why);
    }
    m->asked_at_ms = clock_now_ms();
    TRY(err);
    if (m->replica_runs) {
        follow_cas(m, replica);
    }
    if (m->is_removed) {
        m->is_removed = !m->replica_runs; /* others may still copy from it */
        return OK;
    }
    TRY(las_is_due ? machine_keep_las(v, m, why) : OK);
    if (!is_due || !may_start) {
        return OK;
    }
    m->has_had_replica = true; /* It may end before the next turn. */
    m->last_incarnation = 0;
    return machine_start_replica(m, replica, why);
}

static void print_node(const struct machine *m, const json_t *health, const char *does)
{
    if (m->cli->json) {
        cli_json_print(json_pack(
            "{s:s,s:I,s:b,s:s,s:I}", "status", "OK", "node", (json_int_t)machine_number(m), "ready",
            field_flag(machine_in_health(m, health), "ready"), "state", field_text(health, "state"),
            "vacancies", (json_int_t)field_number(health, "vacancies")));
    } else {
        cli_print("Node %u %s: %s.\n", machine_number(m), does, field_text(health, "advice"));
        enclave_print(m->fd);
    }
}

enum err machine_node_announce(const struct machine *m, struct explain *why)
{
    /* Looked at first: until our replica is started, the CAS may speak of the one before. */
    bool runs = node_process_peek(m->fd, machine_number(m)).state == NODE_ALIVE;
    json_t *health = NULL;
    const json_t *node;
    enum err err = OK;
    char last[256];

    TRY(machine_copy_check(m, why));
    TRY(machine_health(m, &health, why));
    node = machine_replica_in_health(m, health);
    if (field_number(health, "vacancies") > 0) {
        print_node(m, health, "is registered, and will start automatically");
    } else if (runs && field_flag(node, "live") && !field_flag(node, "copying") &&
               field_flag(node, "ready") == field_is(node, "role", "voter")) {
        machine_save_admission(m, health);
        print_node(m, health, field_flag(node, "ready") ? "votes" : "stands by");
    } else if (field_is(health, "state", "lost")) {
        explain(why, "%s", field_text(health, "advice"));
        err = ERR_LOST;
    } else {
        node_process_last_words(m->fd, runs ? machine_number(m) : NODE_SUPERVISOR, last,
                                sizeof(last));
        explain(why, "node %u %s; the cluster is %s, and the log ends with: %s", machine_number(m),
                field_flag(node, "live")
                    ? "is still copying, or does not reach the others by TCP and UDP"
                    : "has not joined yet",
                field_text(health, "state"), last);
        err = ERR_UNAVAILABLE;
    }
    json_decref(health);
    return err;
}
