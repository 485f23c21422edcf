// SPDX-License-Identifier: Apache-2.0
/*
 * Passes the reports of gateways on to the console (CAS-91). Every gateway polls the CAS, whereas
 * the console can reach few of them. Reports are opaque texts here, and are never stored.
 *
 * A row is {"id", "reporter", "report", "keys", "tee", "log_stalled", "at", "bytes"}, the oldest
 * first.
 */
#include "trusted/cas/cas_internal.h"

#include "os/json_field.h"

enum {
    DEMAND_S = 90, /* The console asks at least once a minute. */
    KEPT_S = 10,
    FIRST_REPORT_S = 3, /* A gateway asks at least every 2.5 s whether it is to report. */
    REPORT_MAX = 256 << 10,
    GATEWAY_NAME_LEN = 260, /* a host name and a port */
    /* The answer with all reports must fit into a message between members of the CAS. */
    ALL_MAX = 2 << 20,
    CHARGE_MIN = ALL_MAX / CAS_GATEWAYS_MAX,
};

static void remove_expired(struct cas *c)
{
    json_t *rows = c->reports.rows;

    while (json_array_size(rows) > 0 &&
           field_unsigned(json_array_get(rows, 0), "at") + KEPT_S < c->clock.steady_s) {
        (void)json_array_remove(rows, 0);
    }
}

const char *cas_reports_demand(struct cas *c)
{
    remove_expired(c);
    c->reports.polled_s = c->clock.steady_s;
    if (c->clock.steady_s < c->reports.keys_until_s) {
        return "keys";
    }
    return c->clock.steady_s < c->reports.until_s ? "figures" : NULL;
}

/* NULL stands for all reporters. */
static uint64_t bytes_of(const json_t *rows, const char *reporter)
{
    const json_t *row;
    uint64_t bytes = 0;
    size_t i;

    json_array_foreach(rows, i, row)
    {
        if (reporter == NULL || field_is(row, "reporter", reporter)) {
            bytes += field_unsigned(row, "bytes");
        }
    }
    return bytes;
}

/* The reporter that holds the most loses its oldest row, so that none can displace the others. */
static void evict_one(struct cas *c)
{
    uint64_t most = 0;
    size_t i, victim = 0;
    const json_t *row;

    json_array_foreach(c->reports.rows, i, row)
    {
        const uint64_t bytes = bytes_of(c->reports.rows, field_text(row, "reporter"));

        if (bytes > most) {
            most = bytes;
            victim = i;
        }
    }
    (void)json_array_remove(c->reports.rows, victim);
    c->reports.full_until_s = c->clock.steady_s + KEPT_S;
}

void cas_reports_remove(struct cas *c, const json_t *process)
{
    const json_t *row;
    size_t i;

    json_array_foreach(c->reports.rows, i, row)
    {
        if (field_is(row, "id", field_text(process, "id")) &&
            field_is(row, "reporter", field_text(process, "reporter"))) {
            (void)json_array_remove(c->reports.rows, i);
            return;
        }
    }
}

/* Takes `next` over. It replaces the former report of the same process. */
static void add_row(struct cas *c, json_t *next)
{
    c->reports.rows = c->reports.rows == NULL ? json_array() : c->reports.rows;
    cas_reports_remove(c, next);
    (void)json_array_append_new(c->reports.rows, next);
    while (bytes_of(c->reports.rows, NULL) > ALL_MAX) {
        evict_one(c);
    }
}

/* False: the answer is given. */
static bool is_client(struct cas_turn *t)
{
    if (!t->has_name || t->name.role != ROLE_CLIENT) {
        cas_refuse(t, 403, "ROLE", "this needs the certificate of a client");
        return false;
    }
    return cas_acl_admits(t);
}

json_t *cas_reports_reporter(struct cas_turn *t)
{
    const json_t *attested = cas_gateways_find(t);

    if (attested != NULL) {
        return json_sprintf("host %s", field_text(attested, "host"));
    }
    return is_client(t) ? json_sprintf("client %s", t->name.client) : NULL;
}

json_t *cas_reports_plain_name(const char *given)
{
    char name[GATEWAY_NAME_LEN + 1] = "";

    for (size_t i = 0; i < GATEWAY_NAME_LEN && given[i] != '\0'; i++) {
        name[i] = (char)(given[i] >= ' ' && given[i] <= '~' ? given[i] : '?');
    }
    return json_string(name);
}

/* LOG-11: the name of a gateway that says it cannot write the access log, or NULL. Only gateways
 * are believed. */
static json_t *stalled_gateway(const struct cas_turn *t, bool is_attested)
{
    const char *given = json_string_value(json_object_get(t->body, "log_stalled"));

    return given != NULL && (is_attested || cas_acl_is_gateway(t->c, &t->name))
               ? cas_reports_plain_name(given)
               : NULL;
}

json_t *cas_reports_log_stalled(const struct cas *c)
{
    json_t *names = json_array();
    const json_t *row;
    size_t i;

    json_array_foreach(c->reports.rows, i, row)
    {
        json_t *name = json_object_get(row, "log_stalled");

        if (name != NULL && field_unsigned(row, "at") + KEPT_S >= c->clock.steady_s) {
            (void)json_array_append(names, name);
        }
    }
    return names;
}

static void take_report(struct cas_turn *t, json_t *reporter)
{
    const json_t *attested = cas_gateways_find(t);
    const char *id, *report;

    if ((id = cas_text(t, "id")) == NULL || (report = cas_text(t, "report")) == NULL) {
        return;
    }
    if (t->r->body.n > REPORT_MAX) {
        cas_refuse(t, 413, "TOO_BIG", "a gateway's report may have 256 KiB");
        return;
    }
    remove_expired(t->c);
    add_row(t->c,
            json_pack("{s:s,s:O,s:s,s:s*,s:O*,s:o*,s:I,s:I}", "id", id, "reporter", reporter,
                      "report", report, "keys", json_string_value(json_object_get(t->body, "keys")),
                      "tee", json_object_get(attested, "tee"), "log_stalled",
                      stalled_gateway(t, attested != NULL), "at", (json_int_t)t->c->clock.steady_s,
                      "bytes", (json_int_t)cas_later(t->r->body.n, CHARGE_MIN)));
    cas_answer(t, 200, json_object());
}

void cas_on_gateway_report(struct cas_turn *t)
{
    json_t *reporter = cas_reports_reporter(t);

    if (reporter != NULL) {
        take_report(t, reporter);
    }
    json_decref(reporter);
}

/* The rules are those of a node's report (ACL-5) and of its hot keys (ACL-6). They must hold for
 * the certificate, and for what the client is granted now. False: the answer is given. */
static bool may_read(struct cas_turn *t, bool with_keys)
{
    struct access granted = {0};

    if (t->has_key && memcmp(t->key_hash, t->c->owner_hash, sizeof(t->key_hash)) == 0) {
        return true;
    }
    if (!is_client(t)) {
        return false;
    }
    if (cas_rules_of(t->c, t->name.client, &granted) == CAS_RULES_NONE ||
        access_lacks(&granted, ACCESS_STATUS) != 0 ||
        access_lacks(&t->name.access, ACCESS_STATUS) != 0) {
        cas_refuse(t, 403, "CLIENT", "'%s' lacks the right 'status'", t->name.client);
        return false;
    }
    if (with_keys && (strcmp(t->name.client, CAS_OWNER_CLIENT) != 0 || granted.rules_n != 0 ||
                      t->name.access.rules_n != 0)) {
        cas_refuse(t, 403, "OWNER", "only a client named owner, without rules, sees keys");
        return false;
    }
    return true;
}

/* Whether there are gateways that may not have sent their first report yet. */
static bool is_starting(const struct cas_reports *all, uint64_t now_s)
{
    return all->polled_s != 0 && now_s <= all->polled_s + KEPT_S &&
           now_s <= all->demanded_s + FIRST_REPORT_S;
}

void cas_on_gateway_reports(struct cas_turn *t)
{
    const bool with_keys = strstr(t->r->query, "keys=1") != NULL;
    const uint64_t now_s = t->c->clock.steady_s;
    struct cas_reports *all = &t->c->reports;
    json_t *list, *row;
    size_t i;

    if (!may_read(t, with_keys)) {
        return;
    }
    if (now_s >= all->until_s) {
        all->demanded_s = now_s;
    }
    all->until_s = now_s + DEMAND_S;
    if (with_keys) {
        all->keys_until_s = all->until_s;
    }
    remove_expired(t->c);
    list = json_array();
    json_array_foreach(all->rows, i, row)
    {
        (void)json_array_append_new(
            list, json_pack("{s:s,s:s,s:s,s:O*,s:O*,s:I}", "id", field_text(row, "id"), "reporter",
                            field_text(row, "reporter"), "report", field_text(row, "report"),
                            "keys", with_keys ? json_object_get(row, "keys") : NULL, "tee",
                            json_object_get(row, "tee"), "age_s",
                            (json_int_t)(now_s - field_unsigned(row, "at"))));
    }
    cas_answer(t, 200,
               json_pack("{s:o,s:b,s:b}", "reports", list, "more", now_s < all->full_until_s,
                         "starting", is_starting(all, now_s)));
}
