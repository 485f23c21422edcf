// SPDX-License-Identifier: Apache-2.0
/*
 * Finds physical machines that run a majority of the CAS, or of a group's replicas (ROS-11). The
 * protocols assume that one host has only a minority, and the evidence names the processor.
 */
#include "trusted/cas/roster/roster_internal.h"

enum { VOTERS_MIN = 3 }; /* With fewer, every machine is needed anyway. */

/* Replicas, or members of the CAS, by their places. */
struct voters {
    enum cas_role_kind role;
    uint32_t n;
    const char *machine[CLUSTER_MAX]; /* "": unknown */
    const char *address[CLUSTER_MAX];
};
_Static_assert((int)CAS_SEATS_MAX <= (int)CLUSTER_MAX, "the seats fit into struct voters");

/* AMD lets a host mask the id, which then consists of zeros. */
static const char *machine_of(const json_t *row)
{
    const json_t *fields = json_object_get(roster_platform(row), "fields");
    const char *id = field_text(fields, field_is(fields, "ppid", "") ? "chip_id" : "ppid");

    return id[strspn(id, "0")] == '\0' ? "" : id;
}

/* All machines of a software platform share one id, unless somebody has given them their own. */
static bool is_physical(const struct cas *c, const char *machine)
{
    const char *id;
    json_t *row;

    json_object_foreach(c->roster.processes, id, row)
    {
        const char *other = machine_of(row);

        if (other[0] != '\0' &&
            (strcmp(other, machine) != 0 || !field_is(roster_platform(row), "kind", "software"))) {
            return true;
        }
    }
    return false;
}

/* The places among `group` that share one machine and are a majority; 0: there are none. Members
 * that all have one address are a trial on a single machine, which their owner knows. */
static uint32_t find_majority(const struct voters *v, uint32_t group)
{
    for (uint32_t first = 0; first < v->n && __builtin_popcount(group) >= VOTERS_MIN; first++) {
        uint32_t together = 0, at_address = 0;

        for (uint32_t i = 0; i < v->n; i++) {
            together |= (uint32_t)(strcmp(v->machine[i], v->machine[first]) == 0) << i;
            at_address |= (uint32_t)(strcmp(v->address[i], v->address[first]) == 0) << i;
        }
        if (v->machine[first][0] != '\0' && (group & ~at_address) != 0 &&
            2 * __builtin_popcount(together & group) > __builtin_popcount(group)) {
            return together & group;
        }
    }
    return 0;
}

/* Adds one entry for each machine among `places`. */
static int add_machines(const struct cas *c, const struct voters *v, uint32_t places, json_t *list)
{
    int failed = 0;

    while (places != 0) {
        const char *machine = v->machine[__builtin_ctz(places)];
        json_t *addresses = json_array(), *nodes = json_array();
        json_t *entry = json_pack("{s:s,s:s,s:o,s:o}", "role", cas_role_name(v->role), "machine",
                                  machine, "addresses", addresses, "nodes", nodes);

        if (entry == NULL) {
            return -1;
        }
        for (uint32_t i = 0; i < v->n; i++) {
            if ((places >> i & 1) == 0 || strcmp(v->machine[i], machine) != 0) {
                continue;
            }
            places &= ~(UINT32_C(1) << i);
            failed |= json_array_append_new(addresses, json_string(v->address[i]));
            if (v->role == CAS_ROLE_REPLICA) {
                failed |= json_array_append_new(nodes, json_integer(c->cluster.members[i].node));
            }
        }
        if (is_physical(c, machine)) {
            failed |= json_array_append(list, entry);
        }
        json_decref(entry);
    }
    return failed;
}

static int add_replicas(const struct cas *c, json_t *list)
{
    struct voters v = {.role = CAS_ROLE_REPLICA, .n = c->cluster.members_n};
    uint32_t places = 0;

    for (uint32_t i = 0; i < v.n; i++) {
        const struct cluster_member *m = &c->cluster.members[i];
        const struct roster_id id = roster_replica_id(m->node);
        const json_t *row = json_object_get(c->roster.processes, id.text);

        v.machine[i] = cas_number(row, "incarnation") == m->incarnation ? machine_of(row) : "";
        v.address[i] = m->address;
    }
    for (uint32_t g = 0; g < c->cluster.groups_n; g++) {
        places |= find_majority(&v, c->cluster.groups[g].voters);
    }
    return add_machines(c, &v, places, list);
}

static int add_seats(const struct cas *c, json_t *list)
{
    struct voters v = {.role = CAS_ROLE_CAS, .n = CAS_SEATS_MAX};
    char hosts[CAS_SEATS_MAX][CAS_SEAT_ADDRESS_MAX];

    for (uint32_t i = 0; i < v.n; i++) {
        const struct cas_seat *seat = &c->seats.at[i];
        const struct roster_id id = roster_process_id(CAS_ROLE_CAS, seat->id.hex);
        char *port = strrchr(memcpy(hosts[i], seat->address, sizeof(hosts[i])), ':');

        if (port != NULL) {
            *port = '\0';
        }
        v.machine[i] = machine_of(json_object_get(c->roster.processes, id.text));
        v.address[i] = hosts[i];
    }
    return add_machines(c, &v, find_majority(&v, cas_seats_counted(&c->seats)), list);
}

int cas_roster_describe_machines(const struct cas *c, json_t *health)
{
    json_t *list = json_array();
    int failed = add_seats(c, list);

    failed |= add_replicas(c, list);
    return failed | json_object_set_new(health, "shared_machines", list);
}

/* Evidence that a cloud's key has signed names that cloud instead of a chip. */
static json_t *processor_json(const json_t *row)
{
    const json_t *platform = roster_platform(row);
    const char *cloud = field_text(platform, "csp_id"), *key = "ppid";

    if (field_is(platform, "kind", attest_kind_name(ATTEST_SNP))) {
        key = cloud[0] == '\0' ? "chip_id" : "csp_id";
    }
    return json_pack("{s:s,s:s,s:s,s:s,s:s}", "role", field_text(row, "role"), "address",
                     field_text(row, "address"), "kind", field_text(platform, "kind"), "key", key,
                     "id", cloud[0] == '\0' ? machine_of(row) : cloud);
}

void cas_roster_describe_processors(const struct cas *c, json_t *health)
{
    json_t *list = json_array();
    const char *id, *machine = "";
    bool has_hardware = false;
    int failed = 0;
    json_t *row;

    json_object_foreach(c->roster.processes, id, row)
    {
        if (roster_is_listed(c, row) && !field_is(roster_platform(row), "kind", "")) {
            failed |= json_array_append_new(list, processor_json(row));
            has_hardware |= !field_is(roster_platform(row), "kind", "software");
            machine = machine_of(row);
        }
    }
    if (failed == 0 && (has_hardware || is_physical(c, machine))) {
        (void)json_object_set(health, "processors", list);
    }
    json_decref(list);
}
