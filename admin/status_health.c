// SPDX-License-Identifier: Apache-2.0
#include "admin/status_health.h"

#include "admin/cas_link.h"
#include "admin/durable.h"
#include "admin/protection.h"
#include "admin/quorum.h"
#include "admin/status_services.h"
#include "admin/status_troubles.h"
#include "admin/supervisor/backup_schedule.h"
#include "common/slots.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <fcntl.h>

enum { ANSWER_MS = 5000 };

static const char too_old[] = "this CAS is of release 0.1 and does not know who is up; 'avocado "
                              "status --cluster FILE' asks the nodes";

json_t *status_health_ask(const struct profile *p, uint32_t timeout_ms)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, timeout_ms};
    const struct cas_link_files files = {p->cas, p->ca_file, NULL};
    struct cas_link cas;
    struct explain why;
    json_t *health = NULL;

    if (cas_link_open_files(AT_FDCWD, &files, &cas, &why) == OK) {
        (void)!cas_link_call(&cas, &ask, &health, &why);
        https_members_write(field_text(health, "cas_addresses"), AT_FDCWD, p->ca_file);
        cas_link_close(&cas);
    }
    return health;
}

bool status_health_serves(const json_t *health)
{
    return !field_is(health, "state", "no_majority") && !field_is(health, "state", "lost");
}

void status_health_print(const json_t *health)
{
    const json_t *node;
    size_t i;

    if (json_object_get(health, "state") == NULL) {
        cli_print("%s\n", too_old);
        return;
    }
    json_array_foreach(json_object_get(health, "absent"), i, node)
    {
        cli_print("node %lld %s\n", (long long)json_integer_value(node),
                  field_number(health, "vacancies") > 0
                      ? "waits for the founding"
                      : "was silent and is replaced; it joins again when its machine is back");
    }
    cli_print("%s: %s\n", field_text(health, "state"), field_text(health, "advice"));
}

static void print_zone_members(const json_t *zone)
{
    const json_t *nodes = json_object_get(zone, "nodes"), *member;
    size_t i;

    json_array_foreach(nodes, i, member)
    {
        cli_print("%s %lld",
                  i > 0                        ? ","
                  : json_array_size(nodes) > 1 ? " nodes"
                                               : " node",
                  (long long)json_integer_value(member));
    }
    json_array_foreach(json_object_get(zone, "cas_members"), i, member)
    {
        cli_print("%s CAS %s", i + json_array_size(nodes) > 0 ? "," : "",
                  json_is_string(member) ? json_string_value(member) : "?");
    }
}

void status_health_zones(const json_t *health)
{
    const json_t *none = json_object_get(health, "without_zone"), *each;
    size_t i;

    json_array_foreach(json_object_get(health, "zones"), i, each)
    {
        long long slots = field_number(each, "slots_at_risk");
        bool stops_cas = field_flag(each, "cas_at_risk");

        cli_print("zone %s:", field_text(each, "zone"));
        print_zone_members(each);
        if (slots != 0) {
            cli_print("; ITS LOSS WOULD STOP %lld of %d slots%s\n", slots, SLOTS_N,
                      stops_cas ? " and the CAS" : "");
        } else {
            cli_print("; its loss would stop %s\n", stops_cas ? "the CAS, but no slot" : "nothing");
        }
    }
    if (json_array_size(json_object_get(none, "nodes")) != 0 ||
        json_array_size(json_object_get(none, "cas_members")) != 0) {
        cli_print("without a zone:");
        print_zone_members(none);
        cli_print("\n");
    }
    json_array_foreach(json_object_get(health, "zone_advice"), i, each)
    {
        cli_print("zones: %s\n", json_is_string(each) ? json_string_value(each) : "?");
    }
}

void status_health_zones_json(const json_t *health, json_t *to)
{
    static const char *const keys[] = {"zones", "without_zone", "zone_advice"};
    const json_t *member;
    json_t *node;
    size_t i, k;

    for (i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        (void)json_object_set(to, keys[i], json_object_get(health, keys[i]));
    }
    json_array_foreach(json_object_get(to, "nodes"), i, node)
    {
        json_array_foreach(json_object_get(health, "nodes"), k, member)
        {
            if (field_number(member, "node") == field_number(node, "node")) {
                (void)json_object_set(node, "zone", json_object_get(member, "zone"));
            }
        }
    }
}

void status_health_protection(const json_t *health, bool a_node_says_software)
{
    const struct protection p = protection_of(health, a_node_says_software);

    cli_print("%s: %s.\n", p.title, p.detail);
}

int status_health_show(const struct cli *c, json_t *health)
{
    bool serves = status_health_serves(health);
    const json_t *node;
    size_t i;

    if (c->json) {
        (void)json_object_set_new(health, "status", json_string(serves ? "OK" : "UNAVAILABLE"));
        (void)json_object_set_new(health, "majority", json_boolean(serves));
        cli_json_print(json_incref(health));
        return serves ? CLI_OK : CLI_UNAVAILABLE;
    }
    cli_print("%-5s %-8s %-5s %s\n", "NODE", "ROLE", "LIVE", "READY");
    json_array_foreach(json_object_get(health, "nodes"), i, node)
    {
        bool stands_by = field_is(node, "role", "learner") && !field_flag(node, "copying");

        cli_print("%-5lld %-8s %-5s %s\n", (long long)field_number(node, "node"),
                  stands_by ? "standby" : field_text(node, "role"),
                  field_flag(node, "live") ? "yes" : "no",
                  field_flag(node, "ready") ? "yes" : "no");
    }
    status_health_print(health);
    durable_print(health);
    status_troubles_print_disks(health);
    status_troubles_print_ends(health);
    quorum_print(health);
    status_health_zones(health);
    backup_print_age(health);
    status_services_emergency(health);
    status_services_collateral(health);
    status_health_protection(health, false);
    return serves ? CLI_OK : CLI_UNAVAILABLE;
}

int status_health_for_owner(const struct cli *c, const struct owner *o)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL,
                                     c->timeout_ms == 0 ? ANSWER_MS : (uint32_t)c->timeout_ms};
    struct cas_link cas = {0};
    struct explain why = {{0}};
    json_t *health = NULL;
    int code = owner_open(c, o, &cas);

    if (code == CLI_OK) {
        enum err err = cas_link_call(&cas, &ask, &health, &why);

        if (err == OK && json_object_get(health, "state") == NULL) {
            explain(&why, "%s", too_old);
            err = ERR_USAGE;
        }
        code = err == OK ? status_health_show(c, health) : cli_fail_err(c, err, why.text);
    }
    json_decref(health);
    cas_link_close(&cas);
    return code;
}
