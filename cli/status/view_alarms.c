// SPDX-License-Identifier: Apache-2.0
/* What needs attention. One cause gives one alarm, which lists the nodes that it concerns. The
 * names appear in JSON, and must not change. */
#include "cli/status/view.h"

#include "admin/certificates.h"
#include "admin/gateways.h"
#include "admin/refusal.h"
#include "cli/status/alarm_list.h"
#include "cli/status/protection.h"
#include "os/json_field.h"
#include "trusted/attest/attest.h"
#include "trusted/collateral/collateral_set.h"

#include <stdcountof.h>

enum { OVERDUE_MANY = 100000, MEMORY_FULL_PERCENT = 95, STUCK_STAGE_MS = 5000 };

/* ---- nodes ---- */

typedef bool node_test(const struct view *v, const struct view_node *n);

/* NULL if the test holds for none. */
static json_t *nodes_where(const struct view *v, node_test *applies)
{
    json_t *nodes = NULL;

    for (size_t i = 0; i < v->nodes_n; i++) {
        if (applies(v, &v->nodes[i])) {
            nodes = nodes == NULL ? json_array() : nodes;
            (void)json_array_append(nodes, json_object_get(v->nodes[i].json, "node"));
        }
    }
    return nodes;
}

#define NODE_TEST(name, condition)                                                                 \
    static bool name(const struct view *v, const struct view_node *n)                              \
    {                                                                                              \
        (void)v;                                                                                   \
        return condition;                                                                          \
    }

static bool has_integrity_failures(const struct node_report *r)
{
    const json_t *shard;
    size_t i;

    json_array_foreach(json_object_get(r->json, "shards"), i, shard)
    {
        if (field_number(json_object_get(shard, "store"), "integrity_failures") > 0) {
            return true;
        }
    }
    return false;
}

static bool ends_soon(const struct view *v, const struct node_report *r)
{
    const struct identity_dates d = {r->certificate_issued, r->certificate_until};

    return d.until_s != 0 && certificate_ends_soon(&d, v->survey->now_s);
}

/* What the CAS remembers of a node that is gone is no alarm of its own. */
static bool says(const struct view_node *n, const char *name, const char *word)
{
    return field_flag(n->json, "live") && field_is(n->json, name, word);
}

NODE_TEST(has_diverged, n->report->divergences > 0)
NODE_TEST(was_tampered_with,
          has_integrity_failures(n->report) || field_number(n->json, "keys_lost") > 0)
NODE_TEST(lacks_groups, field_flag(n->json, "live") && field_number(n->json, "slots_lacking") != 0)
NODE_TEST(has_lost_journal, says(n, "journal", "lost"))
NODE_TEST(has_rewritten_journal, says(n, "journal", "rewritten"))
NODE_TEST(has_full_disk, says(n, "disk", "full"))
NODE_TEST(has_nearly_full_disk, says(n, "disk", "nearly_full"))
NODE_TEST(has_slow_disk, says(n, "disk", "slow"))
NODE_TEST(is_down, !field_flag(n->json, "live") && !field_is(n->json, "state", "starting") &&
                       !field_is(n->json, "state", "awaited") &&
                       !(field_is(n->json, "state", "stopped") && v->reports_n == 0) &&
                       !field_is(n->json, "state", "unknown") &&
                       refusal_of_node(v->survey->health, field_number(n->json, "node")) == NULL)
NODE_TEST(is_unreachable, field_flag(n->json, "live") && n->is_silent)
NODE_TEST(is_short_of_memory,
          field_flag(n->json, "live") && field_number(n->json, "memory_short_percent") > 0)
NODE_TEST(cannot_copy, (says(n, "copy_waits_for", "ENCLAVE_MEMORY") ||
                        says(n, "copy_waits_for", "HOST_MEMORY")) &&
                           !has_full_disk(v, n) && !lacks_groups(v, n))
NODE_TEST(awaits_damaged_value, says(n, "copy_waits_for", "INTEGRITY"))
NODE_TEST(has_stuck_stage, n->report->oldest_stage_ms >= STUCK_STAGE_MS)
NODE_TEST(keeps_tombstones,
          node_report_is_held_up(n->report) && n->report->members_up < n->report->members)
NODE_TEST(is_behind_expiry,
          n->report->overdue > OVERDUE_MANY && n->report->overdue > n->report->keys / 4)
NODE_TEST(is_not_renewed, ends_soon(v, n->report))
NODE_TEST(has_unknown_gateway, field_number(v->survey->health, "gateway_port") != 0 &&
                                   field_flag(n->json, "live") &&
                                   json_object_get(n->member, "gateway") == NULL)
NODE_TEST(is_swappable, node_report_is_swappable(n->report))
NODE_TEST(pages_its_index,
          !lacks_groups(v, n) &&
              node_report_percent(field_unsigned(n->json, "enclave_used"),
                                  field_unsigned(n->json, "enclave_limit")) >= NODE_REPORT_SHORT)
NODE_TEST(is_unprotected, n->report->is_up ? !n->report->is_protected
                                           : json_is_false(json_object_get(n->member, "protected")))

static const struct {
    const char *name;
    enum alarm_severity severity;
    node_test *applies;
    const char *text;
} node_alarms[] = {
    {"DIVERGENCE", ALARM_CRITICAL, has_diverged,
     "replicas hold different values for the same version of a key. Replace the node that "
     "differs from the others; see 'diverged_from' in 'avocado status --json'."},
    {"INTEGRITY", ALARM_CRITICAL, was_tampered_with,
     "the host has altered or destroyed encrypted data, so the machine is faulty or under "
     "attack. Move the node to another machine."},
    {"NO INTACT COPY", ALARM_CRITICAL, awaits_damaged_value,
     "the node cannot finish copying, because a value is damaged and no replica has repaired "
     "it. If this persists, overwrite or delete the keys whose reads fail with INTEGRITY, and "
     "the copy resumes automatically (docs/operate/operations.md)."},
    {"GROUPS WITHOUT MEMORY", ALARM_CRITICAL, lacks_groups,
     "the node has too little enclave memory to serve all of its keys. Raise the limit with "
     "'avocado grow --enclave-memory'."},
    {"DISK FULL", ALARM_CRITICAL, has_full_disk,
     "if the disks of most nodes are full, writes fail and only reads and deletes work. Delete "
     "keys or other files, or enlarge the disk."},
    {"JOURNAL LOST", ALARM_CRITICAL, has_lost_journal,
     "the node's files were deleted, replaced or hidden by a mount, so its data is only in "
     "memory. Keep it running: it will write the files again, or its log says why it cannot."},
    {"JOURNAL REWRITTEN", ALARM_WARNING, has_rewritten_journal,
     "the node's files were deleted, replaced or hidden within the last day, and it has written "
     "them again. Find the job or mount that did this."},
    {"NO ANSWER", ALARM_WARNING, is_down,
     "the process has exited, hangs or is unreachable. Do not restart other nodes. If it does "
     "not return by itself, read its log (log/node-N.log, journalctl, kubectl logs, or a "
     "confidential VM's serial console)."},
    {"GATEWAY UNKNOWN", ALARM_WARNING, has_unknown_gateway,
     "the machine's supervisor has not reported the gateway's state; if this persists, run "
     "'avocado join' there again."},
    {"DISK NEARLY FULL", ALARM_WARNING, has_nearly_full_disk,
     "less than a tenth of the disk is free; delete keys or other files, or enlarge the disk."},
    {"SLOW DISK", ALARM_WARNING, has_slow_disk,
     "writes to this disk take very long, so the cluster prefers faster nodes. Look for other "
     "load on the disk, or replace it."},
    {"OPEN COMMIT", ALARM_WARNING, has_stuck_stage,
     "a transaction has waited over 5 s for a majority of the nodes to store it. Until then it "
     "may block its keys, and keep new nodes from joining. Look for nodes that are down, or "
     "lack disk space or memory."},
    {"NOT REPLACED YET", ALARM_WARNING, cannot_copy,
     "the node has too little memory to finish copying its data. Delete keys, and the copy "
     "resumes automatically."},
    {"DELETED KEYS", ALARM_WARNING, keeps_tombstones,
     "the memory of deleted keys cannot be freed while a node is down. Start that node, or run "
     "'avocado member replace'."},
    {"EXPIRY", ALARM_WARNING, is_behind_expiry,
     "many expired keys have not been deleted yet; if this persists, check the node's clock and "
     "its connections to the other nodes."},
    {"CERTIFICATE NOT RENEWED", ALARM_WARNING, is_not_renewed,
     "the node's certificate is about to expire, and new clients will then refuse the node. "
     "Check that it reaches the CAS, and read its log."},
    {"SWAPPABLE", ALARM_WARNING, is_swappable,
     "the operating system may swap enclave memory to disk. Run 'avocado doctor' on that "
     "machine, and see its line 'locked-memory'."},
    {"ENCLAVE MEMORY", ALARM_NOTICE, pages_its_index,
     "80 % or more is used. With more keys, parts of the index move to host memory, which is "
     "slower. 'avocado grow --enclave-memory' raises the limit."},
};

static void add_refusals(json_t *list, const struct view *v)
{
    const json_t *refusal;
    struct explain text;
    size_t i;

    json_array_foreach(json_object_get(v->survey->health, "refusals"), i, refusal)
    {
        const json_int_t node = field_number(refusal, "node");

        alarm_add(list, "REFUSED", ALARM_WARNING, node == 0 ? NULL : json_pack("[I]", node), "%s.",
                  refusal_explain(refusal, &text));
    }
}

static void add_memory(json_t *list, const struct view *v)
{
    json_t *nodes = nodes_where(v, is_short_of_memory);
    int64_t most = 0;
    struct explain uneven;

    if (view_uneven_parts(v, &uneven)) {
        alarm_add(list, "UNEVEN", ALARM_NOTICE, NULL, "%s", uneven.text);
    }
    for (size_t i = 0; i < v->nodes_n; i++) {
        int64_t percent = field_number(v->nodes[i].json, "memory_short_percent");

        most = is_short_of_memory(v, &v->nodes[i]) && percent > most ? percent : most;
    }
    if (nodes != NULL) {
        alarm_add(list, "MEMORY", most >= MEMORY_FULL_PERCENT ? ALARM_CRITICAL : ALARM_WARNING,
                  nodes,
                  "the fullest node uses %d %% of its host memory, which holds the values. A full "
                  "node refuses new keys and longer values. Delete keys, or raise the limit with "
                  "'avocado grow --host-memory'.",
                  (int)most);
    }
}

/* ---- the network ---- */

static void add_once(json_t *nodes, int64_t node)
{
    size_t at = 0;

    while (at < json_array_size(nodes) && json_integer_value(json_array_get(nodes, at)) < node) {
        at++;
    }
    if (json_integer_value(json_array_get(nodes, at)) != node) {
        (void)json_array_insert_new(nodes, at, json_integer(node));
    }
}

/* Either the findings of this machine, or those of nodes. Returns whether there is one. */
static bool add_udp(json_t *list, const struct survey *s, bool among_nodes)
{
    const json_t *finding, *first = NULL;
    json_t *nodes = json_array();
    size_t i;

    json_array_foreach(s->udp, i, finding)
    {
        if ((json_object_get(finding, "from_node") != NULL) == among_nodes) {
            first = first == NULL ? finding : first;
            add_once(nodes, field_number(finding, "node"));
        }
    }
    if (first == NULL) {
        json_decref(nodes);
        return false;
    }
    alarm_add(list, "UDP BLOCKED", among_nodes ? ALARM_WARNING : ALARM_CRITICAL, nodes, "%s%s.",
              among_nodes ? "" : "this machine gets ", field_text(first, "text"));
    return true;
}

/* The CAS hears of a link only when it stays down, and does not learn whether by TCP or UDP. */
static void add_links(json_t *list, const struct view *v)
{
    json_t *nodes = json_array();
    int64_t from = 0, to = 0;

    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct view_node *n = &v->nodes[i];
        const json_t *missed;
        size_t k;

        json_array_foreach(json_object_get(n->member, "misses"), k, missed)
        {
            for (size_t other = 0; other < v->nodes_n; other++) {
                if (field_number(v->nodes[other].json, "node") == json_integer_value(missed) &&
                    field_flag(v->nodes[other].json, "live") && field_flag(n->json, "live")) {
                    from = field_number(n->json, "node");
                    to = json_integer_value(missed);
                    add_once(nodes, from);
                    add_once(nodes, to);
                }
            }
        }
    }
    if (from != 0) {
        alarm_add(list, "LINK DOWN", ALARM_WARNING, json_incref(nodes),
                  "node %lld does not reach node %lld, although both are running. Allow TCP and "
                  "UDP between these nodes, and do not restart them.",
                  (long long)from, (long long)to);
    }
    json_decref(nodes);
}

static void add_network(json_t *list, const struct view *v)
{
    json_t *nodes = nodes_where(v, is_unreachable);

    if (nodes != NULL) {
        alarm_add(list, "UNREACHABLE", v->silent_n == v->nodes_n ? ALARM_CRITICAL : ALARM_WARNING,
                  nodes,
                  "this machine gets no answer, although other machines got one seconds ago. If "
                  "this persists, check this machine's network.");
    }
    (void)add_udp(list, v->survey, false);
    if (!add_udp(list, v->survey, true)) {
        add_links(list, v);
    }
}

/* ---- gateways and trust ---- */

/* One alarm for each kind of failure. A machine that is away has the alarm of its node. */
static void add_gateways(json_t *list, const struct view *v)
{
    json_t *by_state = json_object(), *nodes;
    bool any_serves = false;
    const char *state;

    for (size_t i = 0; field_number(v->survey->health, "gateway_port") != 0 && i < v->nodes_n;
         i++) {
        state = gateways_state(v->nodes[i].member);
        any_serves |= strcmp(state, "serving") == 0;
        if (gateways_failure(state) != NULL) {
            if (json_object_get(by_state, state) == NULL) {
                (void)json_object_set_new(by_state, state, json_array());
            }
            add_once(json_object_get(by_state, state), field_number(v->nodes[i].json, "node"));
        }
    }
    json_object_foreach(by_state, state, nodes)
    {
        alarm_add(list, "GATEWAY DOWN", any_serves ? ALARM_WARNING : ALARM_CRITICAL,
                  json_incref(nodes), "the gateway %s.", gateways_failure(state));
    }
    json_decref(by_state);
    if (v->survey->gateway_process == NODE_DEAD) { /* that of `avocado up` */
        alarm_add(list, "GATEWAY DOWN", ALARM_CRITICAL, NULL, "the gateway %s.",
                  gateways_failure("ended"));
    }
}

/* Whether it is the cluster's own gateway on a machine that has an alarm already. */
static bool has_other_alarm(const struct view *v, const char *name)
{
    for (const struct view_node *n = v->nodes; n < v->nodes + v->nodes_n; n++) {
        char address[GATEWAYS_ADDRESS_MAX];

        if (strcmp(gateways_address_of(n->member, address), name) == 0 &&
            (is_down(v, n) || gateways_failure(gateways_state(n->member)) != NULL)) {
            return true;
        }
    }
    return false;
}

static void add_silent_gateways(json_t *list, const struct view *v)
{
    const json_t *each;
    char age[32];
    size_t i;

    json_array_foreach(json_object_get(v->survey->health, "gateways_silent"), i, each)
    {
        const int64_t silent_s = field_number(each, "silent_s");

        /* A text that counts seconds would keep a screen reader talking. */
        if (!has_other_alarm(v, field_text(each, "name"))) {
            alarm_add(
                list, "GATEWAY SILENT", ALARM_WARNING, NULL,
                "the gateway %s has not contacted the CAS for %s, although nobody has stopped "
                "it. It hangs, has crashed or is cut off; read its log, and start it again.",
                field_text(each, "name"),
                silent_s < 120 ? "a short while" : view_age_text(silent_s, age));
        }
    }
}

/* Gateways tell every node, so this covers those that no supervisor runs too. */
static void add_gateway_clocks(json_t *list, const struct view *v)
{
    uint64_t worst_ms = 0;

    for (size_t i = 0; i < v->nodes_n; i++) {
        if (v->nodes[i].report->gateway_clock_error_ms > worst_ms) {
            worst_ms = v->nodes[i].report->gateway_clock_error_ms;
        }
    }
    if (worst_ms != 0) {
        alarm_add(
            list, "GATEWAY CLOCK WRONG", ALARM_WARNING, NULL,
            "a gateway's clock differs from the nodes' clocks by %.1f s; its log has a warning. "
            "Check the time service of its machine.",
            (double)worst_ms / 1000);
    }
}

static void add_lagging_gateways(json_t *list, const json_t *health)
{
    const json_t *name;
    size_t i;

    json_array_foreach(json_object_get(health, "gateways_lagging"), i, name)
    {
        alarm_add(
            list, "GATEWAY LAGS", ALARM_WARNING, NULL,
            "the gateway %s has missed a change of access rights, so the nodes refuse it. Check "
            "its log, and that it can reach the CAS.",
            json_is_string(name) ? json_string_value(name) : "?");
    }
}

static void add_unwritten_log(json_t *list, const json_t *health)
{
    const json_t *name;
    size_t i;

    json_array_foreach(json_object_get(health, "gateways_not_logging"), i, name)
    {
        alarm_add(list, "ACCESS LOG NOT WRITTEN", ALARM_CRITICAL, NULL,
                  "the gateway %s cannot write the access log, so its commands on recorded keys "
                  "fail or leave a gap. Its own log says why; if the store is full, make room.",
                  json_is_string(name) ? json_string_value(name) : "?");
    }
}

/* The CAS cannot know which file an application trusts, so the notice depends only on
 * the certificates. */
static void add_redis_ca(json_t *list, const json_t *health)
{
    const long long n = field_number(health, "clients_valid_as_servers");

    if (n == 0) {
        return;
    }
    alarm_add(
        list, "CLIENTS CAN POSE AS GATEWAYS", ALARM_NOTICE, NULL,
        "no action is needed if all Redis clients use redis-ca.crt. One that trusts ca.crt and "
        "checks no host name accepts the certificates of "
        "replicas and of %lld client key%s. Give Redis clients redis-ca.crt "
        "('avocado gateway --ca-kind redis'); "
        "'avocado renew' removes a client from this count.",
        n, n == 1 ? "" : "s");
}

static void add_trust(json_t *list, const struct view *v)
{
    const struct survey *s = v->survey;
    const char *trouble = field_text(s->health, "collateral_trouble");
    bool ends = json_object_get(s->health, "collateral_days_left") != NULL &&
                field_number(s->health, "collateral_days_left") < COLLATERAL_WARN_DAYS;
    bool says_software = false;
    struct protection p;
    char until[32];

    if (s->certificate.until_s != 0 && certificate_ends_soon(&s->certificate, s->now_s)) {
        alarm_add(list, "YOUR CERTIFICATE ENDS", ALARM_WARNING, NULL,
                  "at %s, and the cluster will then refuse this client. Run 'avocado renew' to "
                  "get a new one.",
                  attest_time_format(s->certificate.until_s, until));
    }
    if (ends || trouble[0] != '\0') {
        alarm_add(list, "COLLATERAL", ALARM_WARNING, NULL,
                  "%s%sonce the vendor's certificates and revocation lists expire, machines cannot "
                  "join. Renew them with 'avocado attest fetch'.",
                  trouble, trouble[0] == '\0' ? "" : "; ");
    }
    for (size_t i = 0; i < v->nodes_n; i++) {
        says_software |= strcmp(v->nodes[i].report->tee, "software") == 0;
    }
    p = protection_of(s->health, says_software);
    if (!p.is_protected && (s->health != NULL || v->reports_n > 0)) {
        alarm_add(list, p.title, ALARM_NOTICE, nodes_where(v, is_unprotected), "%s.", p.detail);
    }
}

json_t *view_alarms(const struct view *v)
{
    json_t *list = json_array();

    for (size_t i = 0; i < countof(node_alarms); i++) {
        json_t *nodes = nodes_where(v, node_alarms[i].applies);

        if (nodes != NULL) {
            alarm_add(list, node_alarms[i].name, node_alarms[i].severity, nodes, "%s",
                      node_alarms[i].text);
        }
    }
    add_refusals(list, v);
    add_memory(list, v);
    add_network(list, v);
    view_alarms_of_cas(list, v);
    add_gateways(list, v);
    add_silent_gateways(list, v);
    add_gateway_clocks(list, v);
    add_lagging_gateways(list, v->survey->health);
    add_unwritten_log(list, v->survey->health);
    view_alarms_of_data(list, v);
    add_trust(list, v);
    add_redis_ca(list, v->survey->health);
    return list;
}
