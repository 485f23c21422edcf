// SPDX-License-Identifier: Apache-2.0
/* The status report of a node, as JSON. common/counters*.def say what its numbers mean. */
#include "common/slots.h"
#include "daemons/replica/admission.h"
#include "daemons/replica/disk_health.h"
#include "daemons/replica/node.h"
#include "host/net/addr.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log_queue.h"
#include "os/net/metrics_latency.h"
#include "trusted/config/condition.h"
#include "trusted/config/eviction_text.h"
#include "trusted/port/port.h"

#include <jansson.h>
#include <stdcountof.h>

struct field {
    const char *name;
    uint64_t value;
};

static void add_fields(json_t *to, const struct field *fields, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        field_set_unsigned(to, fields[i].name, fields[i].value);
    }
}

enum { CONNECTIONS_MAX = 256 }; /* shown of a node */

#define ADD_FIELDS(to, ...)                                                                        \
    do {                                                                                           \
        const struct field fields_[] = {__VA_ARGS__};                                              \
        add_fields(to, fields_, countof(fields_));                                                 \
    } while (0)

static json_t *rpc_json(const struct rpc_counters *c)
{
    json_t *o = json_object();

#define RPC_COUNTER(name, ...) field_set_unsigned(o, #name, c->name);
#include "common/counters.def"
    return o;
}

/* Element i counts round trips of 2^i to 2^(i+1) microseconds; the last one takes the rest. */
static json_t *rtt_json(const uint64_t buckets[static RPC_RTT_BUCKETS])
{
    json_t *a = json_array();

    for (uint32_t i = 0; i < RPC_RTT_BUCKETS; i++) {
        (void)json_array_append_new(a, json_integer((json_int_t)buckets[i]));
    }
    return a;
}

static json_t *connection_json(const struct cluster *c, const struct replica_session_report *s)
{
    const struct rpc_session_info *i = &s->info;
    bool is_member = s->kind == REPLICA_PEER_MEMBER && s->member < c->members_n;
    json_t *o = json_object();
    char address[ADDRESS_TEXT];

    (void)json_object_set_new(o, "peer", json_string(is_member ? "member" : "client"));
    if (is_member) {
        (void)json_object_set_new(o, "node", json_integer(c->members[s->member].node));
    }
    addr_format(&i->addr, address);
    (void)json_object_set_new(o, "address", json_string(address));
    (void)json_object_set_new(o, "down", json_boolean(i->down));
    ADD_FIELDS(o, {"srtt_us", i->srtt_ns / 1000}, {"rttvar_us", i->rttvar_ns / 1000},
               {"base_rtt_us", i->base_rtt_ns / 1000}, {"rto_us", i->rto_ns / 1000},
               {"window", i->window}, {"in_flight", i->flight}, {"rx_packets", i->rx_packets},
               {"rx_bytes", i->rx_bytes}, {"tx_packets", i->tx_packets}, {"tx_bytes", i->tx_bytes},
               {"retransmits", i->retransmits}, {"auth_failed", i->auth_failed},
               {"enclave_bytes", i->heap_bytes}, {"mtu", i->mtu});
    (void)json_object_set_new(o, "rtt", rtt_json(i->rtt));
    return o;
}

/* Members always; clients as long as the whole report stays well below what a message may have. */
static json_t *connections_json(const struct node_shard *s, const struct cluster *c,
                                uint32_t shards_n)
{
    uint32_t room = CONNECTIONS_MAX / shards_n;
    json_t *a = json_array();

    for (uint32_t i = 0; i < s->report.sessions_n; i++) {
        const struct replica_session_report *r = &s->report.sessions[i];

        if (i < room || r->kind == REPLICA_PEER_MEMBER) {
            (void)json_array_append_new(a, connection_json(c, r));
        }
    }
    return a;
}

/* A set of members, by the numbers of their nodes. */
static json_t *members_json(const struct cluster *c, uint64_t set)
{
    json_t *a = json_array();

    for (uint32_t i = 0; i < c->members_n; i++) {
        if ((set >> i & 1) != 0) {
            (void)json_array_append_new(a, json_integer(c->members[i].node));
        }
    }
    return a;
}

static json_t *placement_json(const struct cluster *c)
{
    json_t *a = json_array();

    for (uint32_t i = 0; i < c->groups_n; i++) {
        (void)json_array_append_new(a, json_pack("{s:o,s:o}", "voters",
                                                 members_json(c, c->groups[i].voters), "learners",
                                                 members_json(c, c->groups[i].learners)));
    }
    return a;
}

static json_t *abd_json(const struct abd_counters *c)
{
    json_t *o = json_object();

#define ABD_COUNTER(name, ...) field_set_unsigned(o, #name, c->name);
#include "common/counters.def"
    return o;
}

static json_t *store_json(const struct store_stats *s)
{
    json_t *o = json_object();

#define STORE_COUNTER(name, field, ...) field_set_unsigned(o, #name, s->field);
#include "common/counters.def"
    return o;
}

static json_t *latency_json(const struct replica_report *r)
{
    return json_pack(
        "{s:o,s:o,s:o}", "read",
        metrics_latency_json(r->reads.buckets, LATENCY_BUCKETS, r->reads.sum_us), "write",
        metrics_latency_json(r->writes.buckets, LATENCY_BUCKETS, r->writes.sum_us), "round_trip",
        metrics_latency_json(r->rpc.rtt, RPC_RTT_BUCKETS, r->rpc.rtt_sum_us));
}

static json_t *groups_json(const struct replica_report *r)
{
    json_t *list = json_array();

    for (int group = 0; group < GROUPS_MAX; group++) {
        if ((r->groups_sized >> group & 1) != 0) {
            (void)json_array_append_new(list, json_pack("{s:i,s:I}", "group", group, "value_bytes",
                                                        (json_int_t)r->group_bytes[group]));
        }
    }
    return list;
}

static json_t *shard_json(const struct node *n, uint32_t i)
{
    const struct node_shard *s = &n->shards[i];
    const struct pktio_counters *io = &s->io->counters;
    json_t *o = json_object();
    json_t *host = json_object();

    field_set_unsigned(o, "shard", i);
#define SHARD_COUNTER(name, field, ...) field_set_unsigned(o, #name, s->report.field);
#define IO_COUNTER(name, ...) field_set_unsigned(host, #name, io->name);
#include "common/counters.def"
    ADD_FIELDS(host, {"bad_descriptors", s->host.bad_descriptors},
               {"clock_lies", s->host.clock_lies}, {"sleeps", s->loop.sleeps},
               {"spin_hits", s->loop.spin_hits}, {"arena_dropped", s->loop.dropped},
               {"arena_faults", arena_faults(&s->arena)});
    if (s->loop.is_pinned) {
        ADD_FIELDS(host, {"cpu", s->loop.cpu});
    }
    if (s->io->ops->dropped != NULL) {
        ADD_FIELDS(host, {"kernel_dropped", s->io->ops->dropped(s->io)});
    }
    if (n->dpdk != NULL) {
#define DPDK_COUNTER(name, ...) field_set_unsigned(host, #name, io->name);
#include "common/counters.def"
    }
    (void)json_object_set_new(o, "aead", json_string(shard_aead_name(s->shard)));
    (void)json_object_set_new(o, "store", store_json(&s->report.store));
    (void)json_object_set_new(o, "groups", groups_json(&s->report));
    (void)json_object_set_new(o, "abd", abd_json(&s->report.abd));
    (void)json_object_set_new(o, "diverged_from",
                              members_json(&n->cluster, s->report.abd.diverged_from));
    (void)json_object_set_new(o, "rpc", rpc_json(&s->report.rpc));
    (void)json_object_set_new(o, "rtt", rtt_json(s->report.rpc.rtt));
    (void)json_object_set_new(o, "latency", latency_json(&s->report));
    (void)json_object_set_new(o, "connections", connections_json(s, &n->cluster, n->shards_n));
    (void)json_object_set_new(o, "host", host);
    return o;
}

static json_t *control_json(const struct control_counters *c)
{
    json_t *o = json_object();

#define CONTROL_COUNTER(name, ...) field_set_unsigned(o, #name, c->name);
#include "common/counters.def"
    return o;
}

struct node_standing node_standing(const struct node *n)
{
    struct node_standing t = {.installed = UINT64_MAX};
    uint64_t copying = 0, voting = 0;

    for (uint32_t g = 0; g < n->cluster.groups_n; g++) {
        voting |= (uint64_t)(n->cluster.groups[g].voters >> n->self & 1) << g;
    }
    for (uint32_t i = 0; i < n->shards_n; i++) {
        const struct replica_report *r = &n->shards[i].report;

        t.installed = r->epoch < t.installed ? r->epoch : t.installed;
        t.groups_copied |= r->groups_copied;
        copying |= r->groups_copying;
        if (r->epoch == n->cluster.epoch && r->copy_err == ERR_ENCLAVE_MEMORY) {
            t.groups_lacking |= voting & r->groups_copying & ~r->groups_voting;
        }
        t.shedding += r->shedding;
        t.keys += r->copied_keys;
        t.finished_keys += r->finished_keys;
        t.compared_keys += r->compared_keys;
        t.err = r->copy_err != OK ? r->copy_err : t.err;
    }
    t.copying = copying != 0;
    t.groups_copied &= ~copying;
    return t;
}

static bool has_majority(uint32_t voters, uint32_t up)
{
    return __builtin_popcount(up & voters) > __builtin_popcount(voters) / 2;
}

/* "voting": with every group of slots that it votes in a majority is up. */
static const char *state_of(const struct cluster *c, uint8_t self, uint32_t up)
{
    bool votes = false;

    for (uint32_t i = 0; i < c->groups_n; i++) {
        uint32_t voters = c->groups[i].voters;

        if ((voters >> self & 1) == 0) {
            continue;
        }
        votes = true;
        if (!has_majority(voters, up)) {
            return "no_majority";
        }
    }
    return votes ? "voting" : strcmp(cluster_role(c, self), "learner") == 0 ? "joining" : "spare";
}

/* Slots of which the node is a voter, such that it is joining, and such that nobody can serve as
 * far as this node can see. */
static void add_slots(json_t *o, const struct cluster *c, uint8_t self, uint32_t up)
{
    uint64_t voting = 0, joining = 0, unserved = 0;

    for (uint32_t i = 0; i < c->groups_n; i++) {
        uint64_t n = slot_first(i + 1, c->groups_n) - slot_first(i, c->groups_n);

        voting += (c->groups[i].voters >> self & 1) * n;
        joining += (c->groups[i].learners >> self & 1) * n;
        unserved += has_majority(c->groups[i].voters, up) ? 0 : n;
    }
    ADD_FIELDS(o, {"slots", voting}, {"slots_joining", joining}, {"groups", c->groups_n},
               {"slots_unserved", unserved});
}

/* What `avocado status` needs to judge the cluster from the reports of several nodes. MEM-18 */
static void add_reach(json_t *o, const struct cluster *c, uint32_t up, uint64_t lacking)
{
    (void)json_object_set_new(o, "placement", placement_json(c));
    (void)json_object_set_new(o, "reaches", members_json(c, up));
    (void)json_object_set_new(o, "returning", members_json(c, c->returning.heirs));
    ADD_FIELDS(o, {"groups_returning", c->returning.groups}, {"groups_lacking", lacking},
               {"slots_lacking", condition_slots_of(c, lacking)},
               {"replication_factor", c->replication_factor});
}

/* Our certificate, and where new ones come from. */
static void add_certificate(json_t *o, const struct node *n, const struct control *control)
{
    struct identity_dates d;

    if (identity_dates_of(identity_certificate(control_identity(control)), &d)) {
        ADD_FIELDS(o, {"certificate_issued", d.issued_s}, {"certificate_until", d.until_s});
    }
    field_set_unsigned(o, "client_certificate_until", control_first_client_expiry(control));
    (void)json_object_set_new(o, "cas", json_string(n->options.cas));
}

static void count_classical(void *peers, const char *peer)
{
    enum { NAMES_MAX = 48 };
    const char *name = json_object_size(peers) < NAMES_MAX || json_object_get(peers, peer) != NULL
                           ? peer
                           : "others";

    field_set_unsigned(peers, name, field_unsigned(peers, name) + 1);
}

static void add_classical_sessions(json_t *o, const struct control *control)
{
    json_t *peers = json_object();

    control_each_classical(control, count_classical, peers);
    (void)json_object_set_new(o, "classical_sessions", peers);
}

json_t *node_report(const struct node *n, const struct control *control)
{
    const struct cluster *c = &n->cluster;
    const struct cluster_member *m = &c->members[n->self];
    struct node_standing t = node_standing(n);
    uint32_t up = control_members_up(control);
    json_t *o = json_object();
    json_t *shards = json_array();
    char eviction[EVICTION_TEXT_MAX];

    for (uint32_t i = 0; i < n->shards_n; i++) {
        up &= n->shards[i].report.members_up;
        (void)json_array_append_new(shards, shard_json(n, i));
    }
    ADD_FIELDS(o, {"node", m->node}, {"incarnation", m->incarnation}, {"epoch", c->epoch},
               {"level", c->level}, {"evicts", c->eviction.mode != EVICTION_NONE},
               {"installed", t.installed}, {"members", c->members_n},
               {"voters", (uint64_t)__builtin_popcount(cluster_voters(c))},
               {"members_up", (uint64_t)__builtin_popcount(up)}, {"copied_keys", t.keys},
               {"compared_keys", t.compared_keys}, {"finished_keys", t.finished_keys},
               {"shedding", t.shedding}, {"groups_copied", t.groups_copied},
               {"uptime_s", (clock_now_ns() - n->started_ns) / 1000000000U});
    (void)json_object_set_new(o, "cluster", json_string(c->name));
    (void)json_object_set_new(o, "eviction", json_string(eviction_format(&c->eviction, eviction)));
    (void)json_object_set_new(o, "workers_by_key", json_boolean(c->shards_by_key));
    (void)json_object_set_new(o, "slots_by", json_string(c->uses_hash_tags ? "tag" : "key"));
    (void)json_object_set_new(o, "version", json_string(AVOCADO_VERSION));
    (void)json_object_set_new(o, "io",
                              json_string(n->rings != NULL     ? "ring"
                                          : n->dpdk != NULL    ? "dpdk"
                                          : n->options.has_shm ? "shm"
                                                               : "udp"));
    (void)json_object_set_new(o, "state", json_string(state_of(c, n->self, up)));
    (void)json_object_set_new(o, "ready",
                              json_boolean(strcmp(state_of(c, n->self, up), "voting") == 0));
    (void)json_object_set_new(o, "role", json_string(cluster_role(c, n->self)));
    (void)json_object_set_new(
        o, "cluster_state",
        json_string(condition_name(condition_of(c, &(struct reach){.live = up}))));
    add_slots(o, c, n->self, up);
    add_reach(o, c, up, t.groups_lacking);
    add_certificate(o, n, control);
    add_classical_sessions(o, control);
    (void)json_object_set_new(o, "copying", json_boolean(t.copying));
    if (t.err != OK) {
        (void)json_object_set_new(o, "copy_waits_for", json_string(err_name(t.err)));
    }
    (void)json_object_set_new(o, "tee", json_string(admission_tee()));
    (void)json_object_set_new(o, "protected", json_boolean(admission_is_protected()));
    (void)json_object_set_new(o, "memory", json_string(port_memory_name()));
    field_set_unsigned(o, "memory_spilled", port_memory_spilled());
    field_set_unsigned(o, "log_lines_dropped", log_queue_dropped());
    if (disk_health_of(n->options.disk) != NULL) {
        (void)json_object_set_new(o, "disk", disk_health_json(disk_health_of(n->options.disk)));
    }
    field_set_unsigned(o, "gateway_clock_error_ms", control_worst_clock_ms(control));
    ADD_FIELDS(o, {"cores", n->load.cores},
               {"spare_cores", worker_load_spare_cores(&n->load, n->threads)},
               {"workers_busy_percent", worker_load_busy_percent(&n->load)});
    (void)json_object_set_new(o, "shards", shards);
    (void)json_object_set_new(o, "control", control_json(control_counters(control)));
    return o;
}
