// SPDX-License-Identifier: Apache-2.0
/* The names are those of docs/operate/operations.md. */
#include "cli/status/watch.h"

#include "admin/certificates.h"
#include "admin/protection.h"
#include "os/json_field.h"

#include <ctype.h>
#include <time.h>

enum { COLLATERAL_SOON_S = 3 * 86400 };

static bool is_silent(const struct watch_node *n)
{
    return !n->report.is_up;
}

static bool has_diverged(const struct watch_node *n)
{
    return n->report.divergences > 0;
}

static bool was_tampered_with(const struct watch_node *n)
{
    return watch_counter(n, "store", "integrity_failures") > 0 || n->report.keys_lost > 0;
}

static bool is_short_of_memory(const struct watch_node *n)
{
    return node_report_is_short_of_host_memory(&n->report);
}

static bool disk_is(const struct watch_node *n, const char *state)
{
    return field_flag(json_object_get(n->report.json, "disk"), state);
}

static bool has_full_disk(const struct watch_node *n)
{
    return disk_is(n, "full");
}

static bool has_nearly_full_disk(const struct watch_node *n)
{
    return disk_is(n, "nearly_full") && !disk_is(n, "full");
}

static bool has_slow_disk(const struct watch_node *n)
{
    return disk_is(n, "slow");
}

static bool cannot_copy(const struct watch_node *n)
{
    return strstr(field_text(n->report.json, "copy_waits_for"), "MEMORY") != NULL &&
           !has_full_disk(n);
}

static bool is_not_renewed(const struct watch_node *n)
{
    struct certificates c = {0};

    certificates_add(&c, &n->report, (uint64_t)time(NULL));
    return c.late[0] != '\0';
}

static bool is_swappable(const struct watch_node *n)
{
    return node_report_is_swappable(&n->report);
}

static const struct alarm {
    const char *name, *severity, *text;
    bool (*applies)(const struct watch_node *n);
} node_alarms[] = {
    {"DIVERGENCE", "critical", "Replace the node that differs from the others.", has_diverged},
    {"INTEGRITY", "critical", "The host has changed sealed data. Move to a sound host.",
     was_tampered_with},
    {"DISK FULL", "critical", "It takes only reads and deletes. Delete keys, or enlarge the disk.",
     has_full_disk},
    {"NO ANSWER", "warning", "'avocado status' may say why; leave the other nodes alone.",
     is_silent},
    {"MEMORY", "warning", "Host memory is nearly full. Delete keys, or add capacity.",
     is_short_of_memory},
    {"DISK NEARLY FULL", "warning", "Delete keys or files, or enlarge the disk.",
     has_nearly_full_disk},
    {"SLOW DISK", "warning", "Look for other load on it, or replace it.", has_slow_disk},
    {"NOT REPLACED YET", "warning", "Copying waits for memory. Delete keys.", cannot_copy},
    {"CERTIFICATE NOT RENEWED", "warning", "Check the way to the CAS.", is_not_renewed},
    {"SWAPPABLE", "warning", "Run 'avocado doctor' there.", is_swappable},
};

static void add(json_t *list, const struct alarm *a, json_t *nodes)
{
    (void)json_array_append_new(list, json_pack("{s:s,s:s,s:s,s:o}", "name", a->name, "severity",
                                                a->severity, "text", a->text, "nodes", nodes));
}

static void warn_if(json_t *list, bool applies, const char *name, const char *text)
{
    if (applies) {
        add(list, &(struct alarm){name, "warning", text, NULL}, json_array());
    }
}

static void add_protection(json_t *list, const struct watch *w)
{
    json_t *nodes = json_array();
    bool says_software = false;
    struct protection p;

    for (size_t i = 0; i < w->now.nodes_n; i++) {
        const struct node_report *r = &w->now.nodes[i].report;

        says_software |= strcmp(r->tee, "software") == 0;
        if (r->is_up && !r->is_protected) {
            (void)json_array_append_new(nodes, json_integer(w->now.nodes[i].node));
        }
    }
    p = protection_of(w->health, says_software);
    if (p.is_protected || (w->health == NULL && !says_software)) { /* "NO CAS" says the latter. */
        json_decref(nodes);
        return;
    }
    p.detail[0] = (char)toupper((unsigned char)p.detail[0]);
    (void)snprintf(p.detail + strlen(p.detail), sizeof(p.detail) - strlen(p.detail), ".");
    add(list, &(struct alarm){p.title, "notice", p.detail, NULL}, nodes);
}

json_t *watch_alarms(const struct watch *w)
{
    int64_t collateral_until = field_number(w->health, "collateral_until");
    json_t *list = json_array();

    warn_if(list, w->profile.cas[0] != '\0' && w->health == NULL, "NO CAS",
            "It does not answer: no node can start, and no certificate is renewed.");
    warn_if(list,
            field_number(w->health, "cas_voters_live") < field_number(w->health, "cas_voters"),
            "CAS DEGRADED", "One of its members is silent; see 'avocado quorum'.");
    warn_if(list,
            field_number(w->health, "cas_voters_live") < field_number(w->health, "cas_voters"),
            "CAS MEMBER SILENT", "'avocado quorum' says which.");
    warn_if(list, !field_is(w->health, "emergency_until", ""), "EMERGENCY",
            "Machines may join by wider rules; the audit log says why.");
    warn_if(list, field_flag(w->health, "backup_overdue"), "BACKUP OVERDUE",
            "The last good backup is too old; read the log of who makes them.");
    warn_if(list, collateral_until != 0 && collateral_until < time(NULL) + COLLATERAL_SOON_S,
            "COLLATERAL", "It has less than three days left; read the log of the CAS.");
    for (size_t k = 0; k < sizeof(node_alarms) / sizeof(node_alarms[0]); k++) {
        json_t *nodes = json_array();

        for (size_t i = 0; i < w->now.nodes_n; i++) {
            if (node_alarms[k].applies(&w->now.nodes[i])) {
                (void)json_array_append_new(nodes, json_integer(w->now.nodes[i].node));
            }
        }
        if (json_array_size(nodes) > 0) {
            add(list, &node_alarms[k], json_incref(nodes));
        }
        json_decref(nodes);
    }
    add_protection(list, w);
    return list;
}
