// SPDX-License-Identifier: Apache-2.0
/* avocado status: what every node says of itself, and of those that say nothing why. */
#include "admin/certificates.h"
#include "admin/cli.h"
#include "admin/cluster_dir.h"
#include "admin/durable.h"
#include "admin/node_report.h"
#include "admin/protection.h"
#include "admin/quorum.h"
#include "admin/status_health.h"
#include "admin/status_services.h"
#include "admin/status_troubles.h"
#include "admin/supervisor/backup_schedule.h"
#include "admin/supervisor/folder_space.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/supervisor/node_process.h"
#include "cli/status/status_connections.h"
#include "cli/status/status_memory.h"
#include "cli/status/status_udp.h"
#include "client/profile.h"
#include "common/decimal.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/net/metrics.h"
#include "trusted/config/condition.h"

#include <grp.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum {
    TIMEOUT_MS = 5000,
    ASK_MS_MAX = 1000,
};

struct row {
    char node[16], address[HOST_MAX_LEN + 8];
    enum node_state process;
    bool process_is_known;
    struct node_report report;
};

struct view {
    bool connections, metrics;
};

struct status {
    const struct cli *cli;
    bool connections;
    uint32_t n;
    struct row rows[CLUSTER_MAX];
    char why[512]; /* why nobody could be asked */
    struct status_services services;
    bool misses_cas;    /* client.yaml names one, and it does not answer */
    const char *folder; /* of the cluster on this machine; NULL: there is none */
    bool is_folder_full;
    json_t *health; /* of the CAS; NULL: not known */
    json_t *udp;    /* status_udp.h */
    struct certificates certificates;
    uint64_t now_s; /* by this machine's clock, as their dates */
};

/* What the cluster's folder on this machine knows. */
static void add_folder(struct status *s, const struct cluster_dir *d)
{
    s->n = d->cluster.members_n;
    s->folder = d->path;
    s->is_folder_full = folder_space_is_full(d->fd);
    for (uint32_t i = 0; i < s->n; i++) {
        const struct cluster_member *m = &d->cluster.members[i];
        struct node_process p = node_process_find(d->fd, m->node);
        struct row *r = &s->rows[i];

        (void)snprintf(r->node, sizeof(r->node), "%u", m->node);
        (void)snprintf(r->address, sizeof(r->address), "%s:%u", m->address, (unsigned)m->data_port);
        r->process = p.state;
        r->process_is_known = true;
        node_process_close(&p);
    }
}

/* The row of a node, which is added if the folder did not name it. NULL if there is no room. */
static struct row *row_of(struct status *s, uint32_t node)
{
    char name[sizeof(s->rows[0].node)] = {0};

    (void)snprintf(name, sizeof(name), "%u", node);
    for (uint32_t i = 0; i < s->n; i++) {
        if (strcmp(s->rows[i].node, name) == 0) {
            return &s->rows[i];
        }
    }
    if (s->n == CLUSTER_MAX) {
        return NULL;
    }
    memcpy(s->rows[s->n].node, name, sizeof(name));
    return &s->rows[s->n++];
}

static void set_address(struct row *r, const struct profile_member *m)
{
    if (r != NULL && r->address[0] == '\0') {
        (void)snprintf(r->address, sizeof(r->address), m->host.family == 6 ? "[%.60s]:%u" : "%s:%u",
                       m->address, (unsigned)m->control_port);
    }
}

/* Only the CAS can tell nodes that are out of reach from nodes that have lost their memory. */
static void add_profile(struct status *s, const char *path, bool needs_rows)
{
    struct explain why;
    struct profile p;

    if (profile_load(path, &p, &why) != OK || p.cas[0] == '\0') {
        return;
    }
    s->health = status_health_ask(&p, ASK_MS_MAX);
    s->misses_cas = s->health == NULL;
    for (uint32_t i = 0; needs_rows && i < p.members_n; i++) {
        set_address(row_of(s, p.members[i].node), &p.members[i]);
    }
}

static void ask_all(struct status *s, struct avo_client *client, uint64_t until_ms)
{
    for (size_t i = 0; i < avo_nodes(client); i++) {
        uint32_t node = client_node_at(client, i);
        struct row *r = node == 0 ? NULL : row_of(s, node);
        uint64_t now = clock_now_ms(), left = now < until_ms ? until_ms - now : 1;

        set_address(r, client_member_at(client, i));
        if (r != NULL && !r->report.is_up) {
            node_report_ask(client, i, (int)(left > ASK_MS_MAX ? ASK_MS_MAX : left), &r->report);
            certificates_add(&s->certificates, &r->report, s->now_s);
        }
    }
}

static void check_udp(struct status *s, const struct avo_client *client, const char *path,
                      uint32_t timeout_ms)
{
    uint32_t places = 0;

    for (size_t i = 0; i < avo_nodes(client); i++) {
        const struct row *r =
            client_node_at(client, i) == 0 ? NULL : row_of(s, client_node_at(client, i));

        places |= r != NULL && r->report.is_up ? UINT32_C(1) << i : 0;
    }
    (void)status_udp_try(path, places, timeout_ms, s->udp);
    for (uint32_t i = 0; i < s->n; i++) {
        for (uint32_t k = 0; k < s->n; k++) {
            status_udp_among(&s->rows[i].report, &s->rows[k].report, s->udp);
        }
    }
}

static unsigned voting(const struct status *s)
{
    unsigned n = 0;

    for (uint32_t i = 0; i < s->n; i++) {
        n += s->rows[i].report.may_vote;
    }
    return n;
}

/* Slots without a majority, as whoever sees the most of the cluster says. */
static uint64_t unserved(const struct status *s)
{
    uint64_t least = SLOTS_N;

    for (uint32_t i = 0; i < s->n; i++) {
        const struct node_report *p = &s->rows[i].report;

        least = p->is_up && p->slots_unserved < least ? p->slots_unserved : least;
    }
    return least;
}

/* MEM-18, by what the nodes say and by whom this client reaches. */
static enum condition condition(const struct status *s)
{
    bool is_whole = true, all_ended = s->n > 0;

    for (uint32_t i = 0; i < s->n; i++) {
        const struct node_report *p = &s->rows[i].report;
        const char *seen = field_text(p->json, "cluster_state"); /* release 0.1 does not say */

        all_ended &= s->rows[i].process_is_known && s->rows[i].process != NODE_ALIVE;
        if (p->may_vote) {
            is_whole &=
                voting(s) >= field_number(p->json, "voters") &&
                (seen[0] == '\0' ? p->members_up == p->members : strcmp(seen, "whole") == 0);
        }
    }
    if (unserved(s) != 0) {
        return all_ended || field_is(s->health, "state", "lost") ? CONDITION_LOST
                                                                 : CONDITION_NO_MAJORITY;
    }
    return is_whole && voting(s) > 0 ? CONDITION_WHOLE : CONDITION_DEGRADED;
}

/* The CAS knows more, such as whether there is a standby; but it may be some seconds behind. */
static const char *advice(const struct status *s)
{
    enum condition k = condition(s);

    if (k != CONDITION_WHOLE && s->is_folder_full) {
        return "the disk of this folder is full; make space, and leave the running nodes alone";
    }
    if (k == CONDITION_LOST && s->health == NULL) {
        return "no replica runs, and their data has ended with them; see 'avocado up --help'";
    }
    return field_is(s->health, "state", condition_name(k)) ? field_text(s->health, "advice")
                                                           : condition_advice(k);
}

static void print_condition(const struct status *s)
{
    cli_print("%s: %s\n", condition_name(condition(s)), advice(s));
    if (s->misses_cas) {
        (void)puts("The CAS does not answer: until it does, no node starts or is replaced, "
                   "and no certificate is renewed.");
    }
}

static const char *state_of(const struct row *r)
{
    if (r->report.is_up) {
        return r->report.state;
    }
    if (!r->process_is_known) {
        return "no answer";
    }
    switch (r->process) {
    case NODE_NONE:
        return "stopped";
    case NODE_DEAD:
        return "lost";
    case NODE_ALIVE:
        break;
    }
    return "no answer";
}

static const char *size_text(uint64_t bytes, char to[static 16])
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    double v = (double)bytes;
    unsigned unit = 0;

    for (; v >= 1024 && unit < 4; unit++) {
        v /= 1024;
    }
    (void)snprintf(to, 16, unit == 0 ? "%.0f %s" : "%.1f %s", v, units[unit]);
    return to;
}

static void print_swappable(const struct status *s)
{
    char nodes[256];
    size_t at = 0;

    for (uint32_t i = 0; i < s->n && at < sizeof(nodes); i++) {
        if (node_report_is_swappable(&s->rows[i].report)) {
            at += (size_t)snprintf(nodes + at, sizeof(nodes) - at, "%s%s", at == 0 ? "" : ", ",
                                   s->rows[i].node);
        }
    }
    if (at > 0) {
        (void)printf("SWAPPABLE: enclave memory of node %s may be written to a disk; 'avocado "
                     "doctor' there says what helps (locked-memory).\n",
                     nodes);
    }
}

static bool says_software(const struct status *s)
{
    bool does = false;

    for (uint32_t i = 0; i < s->n; i++) {
        does |= strcmp(s->rows[i].report.tee, "software") == 0;
    }
    return does;
}

static void print_divergences(const struct status *s)
{
    for (uint32_t i = 0; i < s->n; i++) {
        const struct node_report *p = &s->rows[i].report;

        if (p->is_up && p->divergences != 0) {
            (void)printf("DIVERGENCE: node %s has met %" PRIu64
                         " keys with other values under equal "
                         "tags at node %s: replace the node that differs from the others.\n",
                         s->rows[i].node, p->divergences, p->diverged_from);
        }
    }
}

static void print_table(const struct status *s)
{
    const struct node_report *any = NULL;

    (void)printf("%-5s %-22s %-12s %-7s %11s %10s %22s %22s %12s\n", "NODE", "ADDRESS", "STATE",
                 "MEMBERS", "SLOTS", "KEYS", "ENCLAVE MEMORY", "HOST MEMORY", "OPERATIONS");
    for (uint32_t i = 0; i < s->n; i++) {
        const struct row *r = &s->rows[i];
        const struct node_report *p = &r->report;
        char used[16], limit[16], memory[40], host[40], members[48], slots[48];

        if (!p->is_up) {
            (void)printf("%-5s %-22s %-12s %s\n", r->node, r->address, state_of(r), p->why);
            continue;
        }
        any = p;
        (void)snprintf(memory, sizeof(memory), "%s of %s", size_text(p->enclave_used, used),
                       size_text(p->enclave_limit, limit));
        (void)snprintf(host, sizeof(host), "%s of %s", size_text(p->host_used, used),
                       size_text(p->host_limit, limit));
        (void)snprintf(members, sizeof(members), "%" PRIu64 "/%" PRIu64, p->members_up, p->members);
        (void)snprintf(slots, sizeof(slots), "%" PRIu64, p->slots);
        if (p->slots_joining != 0 &&
            !node_report_stands_by(p)) { /* copied now, and voted on after */
            (void)snprintf(slots, sizeof(slots), "%" PRIu64 " + %" PRIu64, p->slots,
                           p->slots_joining);
        }
        (void)printf("%-5s %-22s %-12s %-7s %11s %10" PRIu64 " %22s %22s %12" PRIu64 "\n", r->node,
                     r->address, node_report_stands_by(p) ? "standby" : p->state, members, slots,
                     p->keys, memory, host, p->ops);
    }
    (void)printf("%u of %u nodes may vote: ", voting(s), s->n);
    if (unserved(s) == 0 || unserved(s) == SLOTS_N) {
        (void)puts(unserved(s) == 0 ? "a majority, the cluster serves"
                                    : "no majority, the cluster cannot serve");
    } else {
        (void)printf("%" PRIu64 " of %d slots have no majority and are not served\n", unserved(s),
                     SLOTS_N);
    }
    print_condition(s);
    status_udp_print(s->udp);
    status_services_print(&s->services, any != NULL);
    durable_print(s->health);
    status_troubles_print_ends(s->health);
    quorum_print(s->health);
    status_health_zones(s->health);
    backup_print_age(s->health);
    status_services_emergency(s->health);
    status_services_collateral(s->health);
    print_divergences(s);
    if (any != NULL) {
        status_health_protection(s->health, says_software(s));
    }
    for (uint32_t i = 0; i < s->n; i++) {
        status_memory_print(s->rows[i].node, &s->rows[i].report);
        status_troubles_print_disk(s->rows[i].node,
                                   json_object_get(s->rows[i].report.json, "disk"));
    }
    if (s->folder != NULL) {
        status_troubles_print_folder(s->folder);
    }
    print_swappable(s);
    certificates_print(&s->certificates, s->now_s);
    if (s->connections) {
        status_connections_head();
        for (uint32_t i = 0; i < s->n; i++) {
            status_connections(&s->rows[i].report);
        }
    }
}

static void print_json(const struct status *s)
{
    json_t *object = json_object(), *nodes = json_array(), *memory = json_array();
    bool majority = unserved(s) == 0, is_diverged = false, is_swappable = false;

    for (uint32_t i = 0; i < s->n; i++) {
        const struct row *r = &s->rows[i];
        json_t *node = json_object();

        field_set_unsigned(node, "node", decimal_after(r->node, ""));
        if (r->address[0] != '\0') {
            (void)json_object_set_new(node, "address", json_string(r->address));
        }
        (void)json_object_set_new(node, "up", json_boolean(r->report.is_up));
        (void)json_object_set_new(node, "live", json_boolean(r->report.is_up));
        (void)json_object_set_new(node, "ready", json_boolean(r->report.may_vote));
        (void)json_object_set_new(node, "standby", json_boolean(node_report_stands_by(&r->report)));
        (void)json_object_set_new(node, "state", json_string(state_of(r)));
        if (r->report.json != NULL) {
            (void)json_object_set(node, "report", r->report.json);
        } else {
            cli_json_bytes(node, "error", r->report.why, strlen(r->report.why));
        }
        status_memory_json(&r->report, memory);
        is_diverged = is_diverged || r->report.divergences != 0;
        (void)json_object_set_new(node, "tee",
                                  json_string(protection_tee(s->health, decimal_after(r->node, ""),
                                                             r->report.incarnation)));
        is_swappable = is_swappable || node_report_is_swappable(&r->report);
        (void)json_array_append_new(nodes, node);
    }
    (void)json_object_set_new(object, "status", json_string(majority ? "OK" : "UNAVAILABLE"));
    (void)json_object_set_new(object, "state", json_string(condition_name(condition(s))));
    (void)json_object_set_new(object, "advice", json_string(advice(s)));
    field_set_unsigned(object, "members", s->n);
    field_set_unsigned(object, "voting", voting(s));
    (void)json_object_set_new(object, "majority", json_boolean(majority));
    field_set_unsigned(object, "slots_unserved", unserved(s));
    (void)json_object_set_new(object, "diverged", json_boolean(is_diverged));
    (void)json_object_set_new(object, "protected",
                              json_boolean(field_flag(s->health, "protected")));
    (void)json_object_set_new(object, "swappable", json_boolean(is_swappable));
    (void)json_object_set_new(object, "memory", memory); /* empty: there is room everywhere */
    (void)json_object_set(object, "udp_blocked", s->udp);
    (void)json_object_set_new(object, "nodes", nodes);
    status_health_zones_json(s->health, object);
    status_services_json(&s->services, object);
    certificates_json(&s->certificates, s->now_s, object);
    if (s->why[0] != '\0') {
        cli_json_bytes(object, "error", s->why, strlen(s->why));
    }
    cli_json_print(object);
}

static void print_metrics(const struct status *s)
{
    struct metrics_node nodes[CLUSTER_MAX] = {0};

    (void)puts("# HELP avocado_up 1 if the node answered.\n# TYPE avocado_up gauge");
    for (uint32_t i = 0; i < s->n; i++) {
        nodes[i] = (struct metrics_node){s->rows[i].node, s->rows[i].report.json};
        (void)printf("avocado_up{node=\"%s\"} %d\n", nodes[i].node, nodes[i].report != NULL);
    }
    metrics_nodes(&(struct metrics){.to = stdout}, nodes, s->n);
    status_services_metrics(s->health);
    metrics_protection(&(struct metrics){.to = stdout}, s->health);
    metrics_zones(&(struct metrics){.to = stdout}, s->health);
}

static int show(struct cli *c, const char *path, const struct cluster_dir *d, struct view view)
{
    struct status s = {.cli = c, .connections = view.connections, .now_s = (uint64_t)time(NULL)};
    struct avo_client *client = NULL;
    uint32_t timeout_ms = c->timeout_ms == 0 ? TIMEOUT_MS : (uint32_t)c->timeout_ms;
    uint64_t until_ms = clock_now_ms() + timeout_ms;
    struct avo_options options = {.connect_ms = timeout_ms > ASK_MS_MAX ? ASK_MS_MAX : timeout_ms,
                                  .reports_only = 1};
    enum avo_status status;
    bool majority;

    if (d != NULL) {
        add_folder(&s, d);
        status_services_ask(d->fd, (uint32_t)options.connect_ms, &s.services);
    }
    certificates_own(&s.certificates, path);
    status = avo_open(path, &options, &client, s.why, sizeof(s.why));
    if (d != NULL) {
        s.health = json_incref(s.services.health);
    } else {
        add_profile(&s, path, status == AVO_UNAVAILABLE);
    }
    if (status == AVO_OK) {
        s.why[0] = '\0';
        ask_all(&s, client, until_ms);
    } else if (s.n == 0 || status != AVO_UNAVAILABLE) {
        status_services_free(&s.services);
        json_decref(s.health);
        return cli_fail_status(c, status, s.why);
    }
    s.udp = json_array();
    if (status == AVO_OK && !view.metrics) {
        check_udp(&s, client, path, options.connect_ms);
    }
    if (c->json) {
        print_json(&s);
    } else if (view.metrics) {
        print_metrics(&s);
    } else {
        print_table(&s);
    }
    majority = unserved(&s) == 0;
    for (uint32_t i = 0; i < s.n; i++) {
        node_report_free(&s.rows[i].report);
    }
    status_services_free(&s.services);
    json_decref(s.health);
    json_decref(s.udp);
    avo_close(client);
    return majority ? CLI_OK : CLI_UNAVAILABLE;
}

/* Root acts as the folder's owner: it must not trust another user's files, and needs no more
 * rights than the owner has. */
static void become_owner(const char *dir)
{
    struct stat st;

    if (geteuid() == 0 && stat(dir, &st) == 0 && st.st_uid != 0) {
        (void)(setgroups(0, NULL) == 0 && setresgid(st.st_gid, st.st_gid, st.st_gid) == 0 &&
               setresuid(st.st_uid, st.st_uid, st.st_uid) == 0);
    }
}

/* The folder of a local cluster knows more than its client.yaml: addresses and processes. */
static int show_folder(struct cli *c, const char *dir, struct view view)
{
    char path[PATH_MAX + 32];
    struct explain why = {{0}};
    struct cluster_dir d;
    enum err err;
    int code;

    become_owner(dir);
    err = cluster_dir_look(dir, &d, &why);

    if (err != OK) {
        return cli_fail(c, err == ERR_AUTH ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err), "%s",
                        why.text);
    }
    (void)snprintf(path, sizeof(path), "%s/client.yaml", d.path);
    code = show(c, path, &d, view);
    cluster_dir_close(&d);
    return code;
}

static int show_cluster(struct cli *c, const char *path, struct view view)
{
    const char *slash = strrchr(path, '/');
    char dir[PATH_MAX] = ".";

    if (slash != NULL) {
        (void)snprintf(dir, sizeof(dir), "%.*s", (int)(slash - path + 1), path);
    }
    if (strcmp(slash == NULL ? path : slash + 1, "client.yaml") == 0 &&
        cluster_dir_probe(dir) == CLUSTER_DIR_PRESENT && !machine_is_folder(dir)) {
        return show_folder(c, dir, view);
    }
    return show(c, path, NULL, view);
}

static int needs_client(const struct cli *c)
{
    return cli_fail(c, CLI_USAGE, "USAGE",
                    "nodes tell that only to a client: give --cluster FILE, from 'avocado login'");
}

static int show_machine(struct cli *c, const char *dir)
{
    int code = machine_command(c, dir, machine_status, NULL);

    if (!c->json) {
        status_troubles_print_folder(dir);
    }
    return code;
}

int cmd_status(struct cli *c, int argc, char **argv)
{
    struct owner owner = {0};
    const char *dir;
    struct view view = {0};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = FLAG_OPTION("connections", &view.connections,
                                      "show every data session, too: round trips, losses"),
        FLAG_OPTION("metrics", &view.metrics,
                    "print all counters in the text format of Prometheus"),
        {0},
    };
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"status", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    if (view.metrics && (c->json || view.connections)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give --metrics without --json and --connections");
    }
    if (owner_folder(&owner) == NULL) {
        return view.metrics || view.connections ? needs_client(c)
                                                : status_health_for_owner(c, &owner);
    }
    dir = owner.dir;
    if (dir != NULL && c->cluster != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give --dir or --cluster, not both");
    }
    if (dir == NULL && (c->cluster != NULL || getenv("AVOCADO_CLUSTER") != NULL)) {
        return show_cluster(c, cli_cluster_path(c), view);
    }
    dir = dir == NULL ? cli_default_dir : dir;
    if (machine_is_folder(dir)) {
        become_owner(dir);
        return view.metrics || view.connections ? needs_client(c) : show_machine(c, dir);
    }
    if (cluster_dir_probe(dir) != CLUSTER_DIR_PRESENT) {
        return cli_no_cluster(c, dir, "found one with 'avocado up', or give --dir or --cluster");
    }
    return show_folder(c, dir, view);
}
