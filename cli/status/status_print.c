// SPDX-License-Identifier: Apache-2.0
#include "cli/status/status_print.h"

#include "cli/status/protection.h"
#include "common/slots.h"
#include "os/json_field.h"
#include "trusted/config/time_left.h"

#include <inttypes.h>

enum { CELL_MAX = 80, COLUMNS = 8, ZONE_COLUMN = 2, FIRST_NUMBER_COLUMN = 4 };

/* ---- text ---- */

const char *status_node_state(const json_t *node, char to[static 32])
{
    if (json_object_get(node, "loaded_percent") != NULL) {
        (void)snprintf(to, 32, "loading %d%%", (int)field_number(node, "loaded_percent"));
        return to;
    }
    (void)snprintf(to, 32, json_object_get(node, "copied_percent") == NULL ? "%.16s" : "%.16s %d%%",
                   field_text(node, "state"), (int)field_number(node, "copied_percent"));
    return to;
}

const char *status_alarm_text(const json_t *alarm, char *to, size_t size)
{
    struct explain nodes;
    bool has_nodes =
        view_name_nodes(json_object_get(alarm, "nodes"), &nodes)[0] != '\0' &&
        strstr(field_text(alarm, "name"), "PROTECT") == NULL; /* Its text names them. */

    (void)snprintf(to, size, "%s%s%s%s: %s", field_text(alarm, "name"), has_nodes ? " (" : "",
                   has_nodes ? nodes.text : "", has_nodes ? ")" : "", field_text(alarm, "text"));
    return to;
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

static void memory_cell(const json_t *n, const char *used, const char *limit, char *to)
{
    char size[16];

    if (field_number(n, limit) != 0) {
        (void)snprintf(to, CELL_MAX, "%u%% of %s",
                       node_report_percent(field_unsigned(n, used), field_unsigned(n, limit)),
                       size_text(field_unsigned(n, limit), size));
    }
}

static void fill_row(const json_t *n, char row[static COLUMNS][CELL_MAX])
{
    for (int i = 0; i < COLUMNS; i++) {
        memcpy(row[i], "-", 2);
    }
    (void)snprintf(row[0], CELL_MAX, "%" PRId64, field_number(n, "node"));
    if (!field_is(n, "address", "")) {
        (void)snprintf(row[1], CELL_MAX, "%s", field_text(n, "address"));
    }
    if (!field_is(n, "zone", "")) {
        (void)snprintf(row[ZONE_COLUMN], CELL_MAX, "%s", field_text(n, "zone"));
    }
    (void)snprintf(row[3], CELL_MAX, "%s%s", status_node_state(n, (char[32]){0}),
                   time_left_text(field_unsigned(n, "time_left_s"), (char[TIME_LEFT_TEXT]){0}));
    if (json_object_get(n, "slots") != NULL) {
        (void)snprintf(row[4], CELL_MAX,
                       field_number(n, "slots_joining") == 0 ? "%" PRId64
                                                             : "%" PRId64 " + %" PRId64,
                       field_number(n, "slots"), field_number(n, "slots_joining"));
    }
    if (field_flag(n, "live") && json_object_get(n, "keys") != NULL) {
        (void)snprintf(row[5], CELL_MAX, "%" PRId64, field_number(n, "keys"));
        memory_cell(n, "enclave_used", "enclave_limit", row[6]);
        memory_cell(n, "host_used", "host_limit", row[7]);
    }
}

static void print_table(const json_t *nodes)
{
    char rows[CLUSTER_MAX + 1][COLUMNS][CELL_MAX] = {
        {"NODE", "ADDRESS", "ZONE", "STATE", "SLOTS", "KEYS", "ENCLAVE MEMORY", "HOST MEMORY"}};
    size_t n = json_array_size(nodes);
    int widths[COLUMNS] = {0};
    bool has_zones = false;

    for (size_t i = 0; i <= n; i++) {
        if (i > 0) {
            fill_row(json_array_get(nodes, i - 1), rows[i]);
            has_zones |= !field_is(json_array_get(nodes, i - 1), "zone", "");
        }
        for (int k = 0; k < COLUMNS; k++) {
            widths[k] = (int)strlen(rows[i][k]) > widths[k] ? (int)strlen(rows[i][k]) : widths[k];
        }
    }
    for (size_t i = 0; n > 0 && i <= n; i++) {
        const char *error = i == 0 ? "" : field_text(json_array_get(nodes, i - 1), "error");
        bool explains = error[0] != '\0' && !field_flag(json_array_get(nodes, i - 1), "up");

        for (int k = 0; k < (explains ? FIRST_NUMBER_COLUMN : COLUMNS); k++) {
            if (k != ZONE_COLUMN || has_zones) {
                cli_print("%s%*s", k == 0 ? "" : "  ",
                          k < FIRST_NUMBER_COLUMN ? -widths[k] : widths[k], rows[i][k]);
            }
        }
        cli_print("%s%s\n", explains ? "  " : "", explains ? error : "");
    }
}

static void print_majority(const json_t *view)
{
    int64_t unserved = field_number(view, "slots_unserved");

    if (field_is(view, "state", "unknown") || field_number(view, "members") == 0) {
        return;
    }
    cli_print("%" PRId64 " of %" PRId64 " nodes are voting: ", field_number(view, "voting"),
              field_number(view, "members"));
    /* Standbys are no replicas, and one node that reaches a majority serves for all. */
    if (unserved == 0 && 2 * field_number(view, "voting") <= field_number(view, "members")) {
        cli_print("every key has a quorum\n");
    } else if (unserved == 0 || unserved == SLOTS_N) {
        cli_print("%s\n", unserved == 0 ? "the cluster has a quorum"
                                        : "the cluster has no quorum and cannot serve");
    } else {
        cli_print("%" PRId64 " of %d slots have no quorum and are not served\n", unserved, SLOTS_N);
    }
}

/* The line begins with the state's name in JSON, because scripts search for that. */
static void print_state(const json_t *view)
{
    const bool is_healthy =
        field_is(view, "state", "whole") && field_is(view, "pressing_alarm", "");

    cli_print("%s: %s%s\n", field_text(view, "state"), field_text(view, "advice"),
              is_healthy ? "; the cluster is healthy" : "");
}

static void print_index(const json_t *row)
{
    const int64_t copies = field_number(row, "copies");

    cli_print("index %s: ", field_text(row, "index"));
    if (copies == 0) {
        cli_print("no gateway reports a copy; a search makes one\n");
        return;
    }
    cli_print("%" PRId64 " documents; %s at %" PRId64 " gateway%s for the user %s\n",
              field_number(row, "documents"), size_text(field_unsigned(row, "bytes"), (char[16]){}),
              copies, copies == 1 ? "" : "s", field_text(row, "user"));
}

void status_print_text(const json_t *view)
{
    const json_t *each;
    char line[2048];
    size_t i;

    print_table(json_object_get(view, "nodes"));
    print_majority(view);
    print_state(view);
    json_array_foreach(json_object_get(view, "alarms"), i, each)
    {
        cli_print("%s\n", status_alarm_text(each, line, sizeof(line)));
    }
    json_array_foreach(json_object_get(view, "facts"), i, each)
    {
        cli_print("%s%s: %s\n", i == 0 ? "\n" : "", field_text(each, "name"),
                  field_text(each, "text"));
    }
    json_array_foreach(json_object_get(view, "indexes"), i, each)
    {
        print_index(each);
    }
    json_array_foreach(json_object_get(view, "not_shown"), i, each)
    {
        cli_print("not shown: %s\n", json_string_value(each));
    }
}

/* ---- JSON: the health of the CAS, then the view, then its summary ---- */

static bool has_alarm(const json_t *view, const char *name)
{
    const json_t *alarm;
    size_t i;

    json_array_foreach(json_object_get(view, "alarms"), i, alarm)
    {
        if (field_is(alarm, "name", name)) {
            return true;
        }
    }
    return false;
}

static void add_shortage(const json_t *n, json_t *to)
{
    unsigned enclave =
        node_report_percent(field_unsigned(n, "enclave_used"), field_unsigned(n, "enclave_limit"));
    json_int_t node = field_number(n, "node"), host = field_number(n, "memory_short_percent");
    bool waits_for_enclave = field_is(n, "copy_waits_for", "ENCLAVE_MEMORY");

    if (enclave >= NODE_REPORT_SHORT) {
        (void)json_array_append_new(to, json_pack("{s:I,s:s,s:i}", "node", node, "memory",
                                                  "enclave", "percent", (int)enclave));
    }
    if (host != 0) {
        (void)json_array_append_new(
            to, json_pack("{s:I,s:s,s:I}", "node", node, "memory", "host", "percent", host));
    }
    if (waits_for_enclave ||
        (field_is(n, "copy_waits_for", "HOST_MEMORY") && !field_is(n, "disk", "full"))) {
        (void)json_array_append_new(to, json_pack("{s:I,s:s}", "node", node, "waits_for",
                                                  waits_for_enclave ? "enclave" : "host"));
    }
}

static void add_services(const struct survey *s, json_t *to)
{
    json_t *cas = json_pack("{s:s,s:b,s:s,s:O*}", "address", s->cas, "up", s->health != NULL,
                            "process", view_process_name(s->cas_process), "health", s->health);

    if (s->health == NULL) {
        cli_json_bytes(cas, "error", s->cas_why.text, strlen(s->cas_why.text));
    }
    (void)json_object_set_new(to, "cas", cas);
    (void)json_object_set_new(to, "las",
                              json_pack("{s:s,s:b,s:s}", "name", "las.local", "up",
                                        s->las_process == NODE_ALIVE, "process",
                                        view_process_name(s->las_process)));
}

void status_print_json(const struct survey *s, const json_t *view, const char *status,
                       const char *error)
{
    json_t *o = s->health == NULL ? json_object() : json_deep_copy(s->health);
    json_t *memory = json_array(), *node;
    size_t i;

    (void)json_object_update_new(o, json_deep_copy(view));
    if (s->nodes_n == 0) { /* The CAS counts vacant places, too. */
        (void)json_object_set(o, "members", json_object_get(s->health, "members"));
    }
    json_array_foreach(json_object_get(o, "nodes"), i, node)
    {
        const struct survey_node *asked = survey_find(s, (uint32_t)field_number(node, "node"));

        (void)json_object_set(node, "report", asked == NULL ? NULL : asked->report.json);
        if (field_flag(node, "standby")) { /* MEM-17 */
            (void)json_object_set_new(node, "state", json_string("joining"));
        }
        add_shortage(node, memory);
    }
    (void)json_object_update_new(
        o, json_pack("{s:s,s:b,s:b,s:b,s:b,s:o,s:O*}", "status", status, "diverged",
                     has_alarm(view, "DIVERGENCE"), "protected", field_flag(s->health, "protected"),
                     "swappable", has_alarm(view, "SWAPPABLE"), "certificates_end_soon",
                     has_alarm(view, "YOUR CERTIFICATE ENDS") ||
                         has_alarm(view, "CERTIFICATE NOT RENEWED"),
                     "memory", memory, "udp_blocked", s->udp));
    (void)json_object_set_new(o, "trusts", protection_trusts(s->health));
    if (s->certificate.until_s != 0) {
        field_set_unsigned(o, "certificate_until", s->certificate.until_s);
    }
    if (s->is_local) {
        add_services(s, o);
    }
    if (error != NULL) {
        cli_json_bytes(o, "error", error, strlen(error));
    }
    cli_json_print(o);
}
