// SPDX-License-Identifier: Apache-2.0
/*
 * A client has two accounts, each with half of its limit: one for the totals of its processes, and
 * one for their rows of commands, users and indexes. Rows therefore never displace the totals, on
 * which the alerts rest. An account is
 * {"used": N, "entries": {LABELS: {"series": N, "seen_ms": N}}}.
 */
#include "cli/status/series_limit.h"

#include "os/json_field.h"
#include "os/net/metrics.h"

#include <stdcountof.h>

static const struct {
    const char *member, *label, *section;
} row_kinds[] = {{"commands", "command", "gateway_command"},
                 {"users", "user", "gateway_user"},
                 {"indexes", "index", "gateway_index"}};

/* One report while it is checked. */
struct check {
    json_t *report;
    char labels[METRICS_LABELS_MAX];
    uint64_t account_max, now_ms;
};

static json_t *object_in(json_t *parent, const char *name)
{
    if (json_object_get(parent, name) == NULL) {
        (void)json_object_set_new(parent, name, json_object());
    }
    return json_object_get(parent, name);
}

static void forget_absent_entries(json_t *account, uint64_t now_ms)
{
    json_t *entries = json_object_get(account, "entries"), *entry;
    const char *labels;
    uint64_t used = 0;
    void *next;

    json_object_foreach_safe(entries, next, labels, entry)
    {
        if (field_unsigned(entry, "seen_ms") + SERIES_MEMORY_MS < now_ms) {
            (void)json_object_del(entries, labels);
        } else {
            used += field_unsigned(entry, "series");
        }
    }
    field_set_unsigned(account, "used", used);
}

static void forget_absent(json_t *clients, uint64_t now_ms)
{
    const char *reporter;
    json_t *client;
    void *next;

    json_object_foreach_safe(clients, next, reporter, client)
    {
        forget_absent_entries(json_object_get(client, "totals"), now_ms);
        forget_absent_entries(json_object_get(client, "rows"), now_ms);
        if (field_unsigned(json_object_get(client, "totals"), "used") == 0) {
            (void)json_object_del(clients, reporter);
        }
    }
}

static bool is_known(const json_t *account, const char *labels)
{
    return json_object_get(json_object_get(account, "entries"), labels) != NULL;
}

static bool fits(const struct check *c, const json_t *account, uint64_t series)
{
    return field_unsigned(account, "used") + series <= c->account_max;
}

static void record(const struct check *c, json_t *account, const char *labels, uint64_t series)
{
    json_t *entry;

    if (!is_known(account, labels)) {
        field_set_unsigned(account, "used", field_unsigned(account, "used") + series);
    }
    entry = object_in(object_in(account, "entries"), labels);
    field_set_unsigned(entry, "series", series);
    field_set_unsigned(entry, "seen_ms", c->now_ms);
}

/* Returns false if the name is no valid label. The metrics omit such a row. */
static bool row_labels(const struct check *c, size_t kind, const char *name,
                       char to[static METRICS_LABELS_MAX])
{
    memcpy(to, c->labels, METRICS_LABELS_MAX);
    return metrics_add_label(to, row_kinds[kind].label, name);
}

/* Admits all new rows of that kind or none, so that a flood of names uses up nothing. Returns the
 * number of series that it has dropped. */
static uint64_t limit_rows(const struct check *c, json_t *account, size_t kind)
{
    const uint64_t series = metrics_count_series(row_kinds[kind].section);
    json_t *rows = json_object_get(c->report, row_kinds[kind].member);
    char labels[METRICS_LABELS_MAX];
    uint64_t new_series = 0;
    const json_t *row;
    const char *name;
    void *next;

    json_object_foreach(rows, name, row)
    {
        if (row_labels(c, kind, name, labels) && !is_known(account, labels)) {
            new_series += series;
        }
    }
    const bool admits_new = fits(c, account, new_series);

    json_object_foreach_safe(rows, next, name, row)
    {
        if (row_labels(c, kind, name, labels) && (admits_new || is_known(account, labels))) {
            record(c, account, labels, series);
        } else {
            (void)json_object_del(rows, name);
        }
    }
    return admits_new ? 0 : new_series;
}

/* Returns the number of series that it has dropped. */
static uint64_t limit_report(const struct check *c, json_t *client)
{
    const uint64_t series = metrics_count_series("gateway");
    json_t *totals = object_in(client, "totals");
    uint64_t dropped = 0;

    if (!is_known(totals, c->labels) && !fits(c, totals, series)) {
        (void)json_object_clear(c->report);
        return series;
    }
    record(c, totals, c->labels, series);
    for (size_t kind = 0; kind < countof(row_kinds); kind++) {
        dropped += limit_rows(c, object_in(client, "rows"), kind);
    }
    return dropped;
}

void series_limit_apply(struct series_limit *limit, struct gateway_reports *r, uint64_t now_ms)
{
    const char *id;
    json_t *row;

    if (limit->clients == NULL) {
        limit->clients = json_object();
    }
    forget_absent(limit->clients, now_ms);
    json_object_foreach(r->all, id, row)
    {
        const char *reporter = field_text(row, "reporter");
        struct check c = {json_object_get(row, "report"), "", limit->per_client / 2, now_ms};

        if (json_object_get(row, "tee") == NULL && strcmp(reporter, "client owner") != 0 &&
            gateway_reports_labels(row, c.labels)) {
            field_set_unsigned(row, "series_dropped",
                               limit_report(&c, object_in(limit->clients, reporter)));
        }
    }
}

void series_limit_clear(struct series_limit *limit)
{
    json_decref(limit->clients);
    limit->clients = NULL;
}
