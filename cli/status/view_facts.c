// SPDX-License-Identifier: Apache-2.0
/* The parts of a cluster beside its nodes, a line each; and what could not be learned. */
#include "admin/quorum.h"
#include "cli/status/view.h"

#include "admin/certificates.h"
#include "admin/gateways.h"
#include "cli/status/protection.h"
#include "common/slots.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <stdarg.h>
#include <stdlib.h>

enum { END_SHOWN_S = 3600, CA_WARNED_S = 365 * 86400 };

__attribute__((format(printf, 4, 5))) static void add(json_t *list, const char *name, bool is_good,
                                                      const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)json_array_append_new(list, json_pack("{s:s,s:b,s:o}", "name", name, "good", is_good,
                                                "text", json_vsprintf(format, args)));
    va_end(args);
}

static long long number(const json_t *object, const char *name)
{
    return (long long)field_number(object, name);
}

const char *view_age_text(long long s, char to[static 32])
{
    long long unit_s = s < 120 ? 1 : s < 7200 ? 60 : s < 172800 ? 3600 : 86400;

    (void)snprintf(to, 32, "%lld %s", s / unit_s,
                   unit_s == 1      ? "s"
                   : unit_s == 60   ? "min"
                   : unit_s == 3600 ? "hours"
                                    : "days");
    return to;
}

static void add_services(json_t *list, const struct survey *s)
{
    const json_t *health = s->health;
    struct explain voters;

    if (quorum_voters(health, &voters)) {
        add(list, "CAS", number(health, "cas_voters_live") == number(health, "cas_voters"), "%s",
            voters.text);
    } else if (health != NULL) {
        add(list, "CAS", true, "%s serves alone; %lld of %lld nodes have joined (epoch %lld)",
            s->cas, number(health, "joined"), number(health, "members"), number(health, "epoch"));
    } else if (s->is_local && s->cas_process != NODE_ALIVE) {
        add(list, "CAS", false, "%s has %s (%s)", s->cas, view_process_name(s->cas_process),
            s->cas_why.text);
    } else if (s->cas[0] != '\0') {
        add(list, "CAS", false, "%s", s->cas_why.text);
    }
    if (s->has_las) {
        add(list, "LAS", s->las_process == NODE_ALIVE, "%s", view_process_name(s->las_process));
    }
    if (s->gateway_process != NODE_NONE) {
        add(list, "gateway", s->gateway_process == NODE_ALIVE, "%s",
            view_process_name(s->gateway_process));
    }
    if (field_flag(health, "level_held")) {
        add(list, "upgrade", false,
            "level %lld is held, so the cluster keeps its present data formats until 'avocado "
            "upgrade --finish'",
            number(health, "level"));
    }
}

static void add_gateways(json_t *list, const struct view *v)
{
    char text[CLUSTER_MAX * 96] = "", address[GATEWAYS_ADDRESS_MAX];
    size_t serving = 0, at = 0;

    if (number(v->survey->health, "gateway_port") == 0 || v->nodes_n == 0) {
        return;
    }
    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct view_node *n = &v->nodes[i];
        const char *state = gateways_state(n->member), *before = i == 0 ? "" : ", ";

        if (strcmp(state, "serving") == 0) {
            serving++;
            at += (size_t)snprintf(text + at, sizeof(text) - at, "%s%.80s", before,
                                   gateways_address_of(n->member, address));
        } else {
            at += (size_t)snprintf(text + at, sizeof(text) - at, "%snode %lld (%.24s)", before,
                                   number(n->json, "node"), state);
        }
    }
    add(list, "gateways", serving == v->nodes_n, "%zu of %zu serve: %s", serving, v->nodes_n, text);
}

static void append_restarts(FILE *to, const char *kind, const char *name, const json_t *process)
{
    const long long n = number(process, "restarts");
    char age[32];

    if (n > 0) {
        (void)fprintf(to, "%s%s %s has restarted %lld time%s, last %s ago",
                      ftell(to) > 0 ? "; " : "", kind, name, n, n == 1 ? "" : "s",
                      view_age_text(number(process, "restarted_ago_s"), age));
    }
}

/* Planned restarts count too, so they are no sign of trouble. */
static void add_restarts(json_t *list, const json_t *health)
{
    char *text = NULL, node[24];
    size_t i, text_n = 0;
    FILE *f = open_memstream(&text, &text_n);
    const json_t *each;

    if (f == NULL) {
        return;
    }
    json_array_foreach(json_object_get(health, "nodes"), i, each)
    {
        (void)snprintf(node, sizeof(node), "%lld", number(each, "node"));
        append_restarts(f, "node", node, each);
    }
    json_array_foreach(json_object_get(health, "gateways_restarted"), i, each)
    {
        append_restarts(f, "the gateway", field_text(each, "name"), each);
    }
    if (fclose(f) == 0 && text_n > 0) {
        add(list, "restarts", true, "%s", text);
    }
    free(text);
}

static void add_members(json_t *list, const json_t *health)
{
    const json_t *absent = json_object_get(health, "absent"), *end;
    struct explain names;
    char age[32];
    size_t i;

    if (json_array_size(absent) > 0) {
        add(list, "absent", false, "%s %s", view_name_nodes(absent, &names),
            number(health, "vacancies") > 0
                ? "(waiting for the first nodes to join)"
                : "(an unreachable node is replaced, and joins again when its machine is back)");
    }
    json_array_foreach(json_object_get(health, "ends"), i, end)
    {
        if (number(end, "ago_s") < END_SHOWN_S) {
            add(list, "restart", false, "node %lld last ended %s ago: %s", number(end, "node"),
                view_age_text(number(end, "ago_s"), age), field_text(end, "why"));
        }
    }
}

static void add_disks(json_t *list, const struct view *v)
{
    const json_t *health = v->survey->health;
    long long live = number(health, json_object_get(health, "disks_live") ? "disks_live" : "disks");
    bool is_outdated = field_flag(health, "disks_outdated");

    /* The nodes may have told us of an end before the CAS has noticed it. */
    for (size_t i = 0; i < v->nodes_n; i++) {
        live -= live > 0 && field_flag(v->nodes[i].member, "live") &&
                (!field_flag(v->nodes[i].json, "live") ||
                 field_is(v->nodes[i].json, "journal", "lost"));
    }
    if (field_flag(health, "durable")) {
        add(list, "disks", live == number(health, "members") && !is_outdated,
            "durable on %lld of %lld nodes, with a flush interval of %lld ms%s", live,
            number(health, "members"), number(health, "flush_ms"),
            is_outdated                       ? "; NOT IN FORCE until every node was restarted"
            : number(health, "flush_ms") != 0 ? "; 'avocado restart --durable' makes it 0"
                                              : "");
        add(list, "expiry", true, "times to live %s",
            field_flag(health, "expire_while_off")
                ? "run on while the cluster is off (expire_while_off: yes)"
                : "stand still while the cluster is off (expire_while_off: no)");
    } else if (health != NULL) {
        add(list, "disks", true,
            "none; the data is in memory only, until 'avocado restart --durable'");
    }
    if (number(health, "disks_loading") > 0) {
        add(list, "return", false, "nodes that have yet to return from their disks: %lld",
            number(health, "disks_loading"));
    }
    if (number(health, "disks_kept") > 0) {
        add(list, "journals", false,
            "%lld kept but not loaded at the last restart; see 'avocado journal list'",
            number(health, "disks_kept"));
    }
}

static void add_backups(json_t *list, const json_t *health)
{
    char age[32];

    if (number(health, "backup_at") != 0) {
        add(list, "backups", !field_flag(health, "backup_overdue"),
            "the last good backup is %s old", view_age_text(number(health, "backup_age_s"), age));
    } else if (field_flag(health, "backup_missing")) {
        add(list, "backups", false, "the last backup is missing");
    } else if (number(health, "backup_every_s") != 0) {
        add(list, "backups", false, "there is no good backup yet");
    } else if (health != NULL) {
        add(list, "backups", true, "none is scheduled");
    }
}

static const char *end_text(uint64_t until_s, uint64_t now_s, char to[static 64])
{
    char age[32];

    (void)snprintf(
        to, 64, until_s > now_s ? "expires in %s" : "expired %s ago",
        view_age_text((long long)(until_s > now_s ? until_s - now_s : now_s - until_s), age));
    return to;
}

static void add_trust(json_t *list, const struct view *v)
{
    const struct survey *s = v->survey;
    const struct protection p = protection_of(s->health, false);
    uint64_t nodes_s = UINT64_MAX;
    char own[64], nodes[64];

    for (size_t i = 0; i < v->nodes_n; i++) {
        uint64_t until_s = v->nodes[i].report->certificate_until;

        nodes_s = until_s != 0 && until_s < nodes_s ? until_s : nodes_s;
    }
    if (s->certificate.until_s != 0) {
        add(list, "certificates", !certificate_ends_soon(&s->certificate, s->now_s), "yours %s%s%s",
            end_text(s->certificate.until_s, s->now_s, own),
            nodes_s == UINT64_MAX ? "" : "; the earliest of a node ",
            nodes_s == UINT64_MAX ? "" : end_text(nodes_s, s->now_s, nodes));
    }
    if (json_object_get(s->health, "collateral_days_left") != NULL) {
        add(list, "collateral", true, "%lld days left", number(s->health, "collateral_days_left"));
    }
    if (p.is_protected) {
        add(list, p.title, true, "%s.", p.detail);
    }
}

static void add_rotation(json_t *list, const struct survey *s)
{
    const json_t *facts = json_object_get(s->health, "rotation");
    const long long node = number(facts, "ca_waits_for_node");
    const uint64_t until_s = field_unsigned(facts, "ca_until");
    const char *step = field_is(facts, "ca_next", "switch")
                           ? "step 1 of 3, the next CA is trusted beside the present one"
                           : "step 2 of 3, the new CA issues and the former one is still trusted";
    char age[32];

    if (json_object_get(facts, "ca_next") == NULL) {
        if (node != 0) {
            add(list, "CA rotation", false, "step 3 of 3, node %lld still trusts the former CA",
                node);
        } else if (until_s != 0 && until_s < s->now_s + CA_WARNED_S) {
            add(list, "CA", false, "its certificate ends within a year; run 'avocado rotate ca'");
        }
    } else if (node != 0) {
        add(list, "CA rotation", false, "%s; waiting for node %lld", step, node);
    } else if (field_is(facts, "ca_pace", "manual")) {
        add(list, "CA rotation", false, "%s; 'avocado rotate ca' completes it", step);
    } else {
        add(list, "CA rotation", true, "%s; it ends in %s", step,
            view_age_text(number(facts, "ca_done_in_s"), age));
    }
    if (field_flag(facts, "root_wanted")) {
        add(list, "key rotation", false,
            "step 1 of 2, the CAS is about to draw a root key for the new recovery keys");
    } else if (number(facts, "root_nodes_behind") > 0) {
        add(list, "key rotation", false,
            "step 2 of 2, nodes that lack the CAS's state under its new root key: %lld",
            number(facts, "root_nodes_behind"));
    }
    if (json_array_size(json_object_get(facts, "journals_behind")) > 0) {
        add(list, "journal keys", true,
            "nodes that are moving to a new key: %zu of them, which needs no action",
            json_array_size(json_object_get(facts, "journals_behind")));
    }
}

static void add_eviction(json_t *list, const struct view *v)
{
    const char *policy = field_text(v->survey->health, "eviction");
    unsigned long long evicted = 0;

    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct node_report *r = v->nodes[i].report;

        policy = r->evicts ? field_text(r->json, "eviction") : policy;
        evicted += r->evicted;
    }
    if (policy[0] != '\0' && strcmp(policy, "noeviction") != 0) {
        add(list, "eviction", true,
            v->reports_n > 0 ? "%s; the running nodes have evicted %llu keys" : "%s", policy,
            evicted);
    }
}

/* Sets of names, as keys. */
struct exchanges {
    json_t *classical, *unknown;
};

/* `is_hybrid` is true, false, or NULL if nobody has told. */
static void sort_exchange(const struct exchanges *x, const char *name, const json_t *is_hybrid)
{
    if (!json_is_true(is_hybrid)) {
        (void)json_object_set_new(is_hybrid == NULL ? x->unknown : x->classical, name, json_true());
    }
}

static void sort_nodes(const struct view *v, const struct exchanges *x)
{
    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct view_node *n = &v->nodes[i];
        json_t *sessions = json_object_get(n->report->json, "classical_sessions");
        const json_t *is_hybrid = json_object_get(n->member, "post_quantum");
        char name[32];

        if (is_hybrid == NULL && sessions != NULL) {
            is_hybrid = json_true(); /* Its peers name it if it is not. */
        }
        (void)snprintf(name, sizeof(name), "node %lld", number(n->json, "node"));
        sort_exchange(x, name, is_hybrid);
        if (!json_is_false(is_hybrid)) { /* Such a node would name all of its peers. */
            (void)json_object_update(x->classical, sessions);
        }
    }
}

/* Without a client, status knows the sessions of a node only by what that node tells the CAS. */
static void sort_sessions(const struct view *v, const struct exchanges *x)
{
    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct view_node *n = &v->nodes[i];
        char name[48];

        (void)snprintf(name, sizeof(name), "clients of node %lld", number(n->json, "node"));
        sort_exchange(x, name, json_object_get(n->member, "sessions_post_quantum"));
    }
}

static void sort_cas(const json_t *health, const struct exchanges *x)
{
    const json_t *members = json_object_get(health, "cas_members"), *member;
    const json_t *answering = json_object_get(health, "cas_post_quantum");
    size_t i;

    if (json_array_size(members) == 0) {
        sort_exchange(x, "the CAS", answering);
    }
    json_array_foreach(members, i, member)
    {
        struct explain name;

        explain(&name, "CAS member %s", field_text(member, "address"));
        sort_exchange(x, name.text, json_object_get(member, "post_quantum"));
    }
    /* These mostly share the library of somebody who has been named already. */
    if (json_is_true(answering) && json_object_size(x->classical) == 0) {
        json_array_foreach(json_object_get(health, "classical_supervisors"), i, member)
        {
            struct explain name;

            explain(&name, "the supervisor of %s",
                    json_is_string(member) ? json_string_value(member) : "a machine");
            sort_exchange(x, name.text, json_false());
        }
        sort_exchange(x, "this command", json_object_get(health, "request_post_quantum"));
    }
}

static const char *list_keys(json_t *set, struct explain *room)
{
    enum { NAMES_SHOWN = 6 };
    struct explain before;
    size_t shown = 0;
    const char *name;
    json_t *value;

    json_object_foreach(set, name, value)
    {
        before = *room;
        if (shown < NAMES_SHOWN) {
            explain(room, "%s%s%s", before.text, shown == 0 ? "" : ", ", name);
        } else if (shown == NAMES_SHOWN) {
            explain(room, "%s and %zu more", before.text, json_object_size(set) - shown);
        }
        shown++;
    }
    return room->text;
}

/* CTL-20: it is post-quantum only if that is known of everybody who holds a key. */
static void add_key_exchange(json_t *list, const struct view *v)
{
    const json_t *health = v->survey->health;
    const bool is_required = field_flag(health, "requires_post_quantum");
    const struct exchanges x = {json_object(), json_object()};
    struct explain names = {{0}};
    bool has_heard_nodes;

    sort_nodes(v, &x);
    has_heard_nodes = json_object_size(x.unknown) < v->nodes_n;
    if (v->reports_n == 0 && !is_required && json_object_size(x.classical) == 0) {
        sort_sessions(v, &x);
    }
    sort_cas(health, &x);
    if (json_object_size(x.classical) > 0) {
        add(list, "key exchange", true, "not post-quantum with %s", list_keys(x.classical, &names));
    } else if (has_heard_nodes && json_object_size(x.unknown) > 0) {
        add(list, "key exchange", true, "not known for %s", list_keys(x.unknown, &names));
    } else if (has_heard_nodes) {
        add(list, "key exchange", true, "post-quantum%s",
            is_required ? ", as the policy requires" : "");
    }
    json_decref(x.classical);
    json_decref(x.unknown);
}

static const char *zone_members(const json_t *zone, struct explain *room)
{
    size_t i, at = strlen(view_name_nodes(json_object_get(zone, "nodes"), room));
    const json_t *member;

    json_array_foreach(json_object_get(zone, "cas_members"), i, member)
    {
        if (at < sizeof(room->text) && json_is_string(member)) {
            at += (size_t)snprintf(room->text + at, sizeof(room->text) - at, "%sCAS %s",
                                   at == 0 ? "" : ", ", json_string_value(member));
        }
    }
    return room->text;
}

static void add_zones(json_t *list, const json_t *health)
{
    struct explain members;
    const json_t *each;
    char name[96];
    size_t i;

    json_array_foreach(json_object_get(health, "zones"), i, each)
    {
        bool stops_cas = field_flag(each, "cas_at_risk");

        (void)snprintf(name, sizeof(name), "zone %s", field_text(each, "zone"));
        if (number(each, "slots_at_risk") != 0) {
            add(list, name, false, "%s; ITS LOSS WOULD STOP %lld of %d slots%s",
                zone_members(each, &members), number(each, "slots_at_risk"), SLOTS_N,
                stops_cas ? " and the CAS" : "");
        } else {
            add(list, name, !stops_cas, "%s; its loss would stop %s", zone_members(each, &members),
                stops_cas ? "the CAS, but no slot" : "nothing");
        }
    }
    if (zone_members(json_object_get(health, "without_zone"), &members)[0] != '\0') {
        add(list, "without a zone", false, "%s", members.text);
    }
    json_array_foreach(json_object_get(health, "zone_advice"), i, each)
    {
        add(list, "zones", false, "%s", json_is_string(each) ? json_string_value(each) : "?");
    }
}

const char *view_process_name(enum node_state process)
{
    return process == NODE_ALIVE ? "running" : process == NODE_DEAD ? "ended" : "stopped";
}

static void add_workers(json_t *list, const struct view *v)
{
    struct explain hint;

    if (view_workers_hint(v, &hint)) {
        add(list, "workers", true, "%s", hint.text);
    }
}

json_t *view_facts(const struct view *v)
{
    json_t *list = json_array();

    add_services(list, v->survey);
    add_gateways(list, v);
    add_members(list, v->survey->health);
    add_restarts(list, v->survey->health);
    add_disks(list, v);
    add_backups(list, v->survey->health);
    add_trust(list, v);
    add_key_exchange(list, v);
    add_rotation(list, v->survey);
    add_eviction(list, v);
    if (view_placement(v) != NULL) {
        add(list, "placement", true, "%s", view_placement(v));
    }
    add_workers(list, v);
    add_zones(list, v->survey->health);
    return list;
}

json_t *view_not_shown(const struct view *v)
{
    const struct survey *s = v->survey;
    const char *what = "keys, memory, load, certificates and damaged values", *why;
    json_t *list = json_array();

    for (size_t i = 0; i < v->nodes_n; i++) {
        what = json_object_get(v->nodes[i].json, "keys") != NULL
                   ? "load, certificates and damaged values"
                   : what;
    }
    if (view_is_refused(s, &why)) {
        (void)json_array_append_new(list, json_sprintf("%s: %s", what, why));
    } else if (!s->has_client) {
        (void)json_array_append_new(
            list,
            json_sprintf(
                "%s: only a client can query these; 'avocado login %s --invite FILE' makes one. "
                "If this folder has logged in under a former CA, any data command renews it",
                what, s->cas));
    }
    if (v->reports_n == 0 && s->health != NULL && !s->is_local) {
        (void)json_array_append_new(
            list, json_string(
                      "the nodes' own view: this report from the CAS is up to 7 s old, and shows a "
                      "node as down if the CAS cannot reach it"));
    }
    if (s->health == NULL) {
        (void)json_array_append_new(
            list, json_string("gateways, disks, backups and zones: only the CAS knows them"));
    }
    return list;
}
