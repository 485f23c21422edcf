// SPDX-License-Identifier: Apache-2.0
#include "cli/status/status_print.h"

#include "admin/durable.h"
#include "admin/protection.h"
#include "admin/quorum.h"
#include "admin/status_health.h"
#include "admin/status_troubles.h"
#include "admin/supervisor/backup_schedule.h"
#include "cli/status/status_connections.h"
#include "cli/status/status_memory.h"
#include "cli/status/status_udp.h"
#include "common/decimal.h"
#include "os/json_field.h"
#include "os/net/metrics.h"
#include "trusted/config/condition.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static unsigned voting(const struct status *s)
{
    unsigned n = 0;

    for (uint32_t i = 0; i < s->n; i++) {
        n += s->rows[i].report.may_vote;
    }
    return n;
}

uint64_t status_unserved(const struct status *s)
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
    if (status_unserved(s) != 0) {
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

static const char *state_of(const struct status_row *r)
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

void status_print_table(const struct status *s)
{
    const struct node_report *any = NULL;

    (void)printf("%-5s %-22s %-12s %-7s %11s %10s %22s %22s %12s\n", "NODE", "ADDRESS", "STATE",
                 "MEMBERS", "SLOTS", "KEYS", "ENCLAVE MEMORY", "HOST MEMORY", "OPERATIONS");
    for (uint32_t i = 0; i < s->n; i++) {
        const struct status_row *r = &s->rows[i];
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
    if (status_unserved(s) == 0 || status_unserved(s) == SLOTS_N) {
        (void)puts(status_unserved(s) == 0 ? "a majority, the cluster serves"
                                           : "no majority, the cluster cannot serve");
    } else {
        (void)printf("%" PRIu64 " of %d slots have no majority and are not served\n",
                     status_unserved(s), SLOTS_N);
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

void status_print_json(const struct status *s)
{
    json_t *object = json_object(), *nodes = json_array(), *memory = json_array();
    bool majority = status_unserved(s) == 0, is_diverged = false, is_swappable = false;

    for (uint32_t i = 0; i < s->n; i++) {
        const struct status_row *r = &s->rows[i];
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
    field_set_unsigned(object, "slots_unserved", status_unserved(s));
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

void status_print_metrics(const struct status *s)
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
