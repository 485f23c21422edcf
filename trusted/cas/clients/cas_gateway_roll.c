// SPDX-License-Identifier: Apache-2.0
/*
 * Which gateways have gone silent, and which have restarted (CAS-95). Nothing here is stored.
 *
 * Each process has a row under its pulse, a secret number that it adds to its polls. A row is
 * {"id", "reporter", "name", "began", "heard", "restarts"}, with times in clock.steady_s. It has
 * "ended" after a planned stop, and "heir" while a later process seems to have taken its place.
 */
#include "trusted/cas/cas_internal.h"

#include "common/decimal.h"
#include "os/json_field.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    SILENT_S = 8, /* three polls; the console keeps a gateway's last report for longer */
    REPLACED_KEPT_S = 60,
    ROWS_MAX = 4 * CAS_GATEWAYS_MAX,
    PULSE_TEXT = 24,
};

static bool is_replaced(const json_t *row)
{
    return json_object_get(row, "heir") != NULL;
}

static uint64_t age_s(const struct cas *c, const json_t *row, const char *time)
{
    return c->clock.steady_s - field_unsigned(row, time);
}

static bool is_forgotten(const struct cas *c, const json_t *row)
{
    return age_s(c, row, "heard") > (is_replaced(row) ? REPLACED_KEPT_S : CAS_RESTARTS_KEPT_S);
}

static uint64_t restarts_of(const struct cas *c, const json_t *row)
{
    return age_s(c, row, "began") > CAS_RESTARTS_KEPT_S ? 0 : field_unsigned(row, "restarts");
}

/* Makes room for one row. The reporter with the most rows loses its stalest one, so that none can
 * displace the others. */
static void make_room(struct cas *c)
{
    json_t *counts = json_object(), *row;
    uint64_t most = 0, oldest_s = 0;
    const char *pulse, *victim = NULL;
    void *next;

    json_object_foreach_safe(c->gateway_roll, next, pulse, row)
    {
        const char *reporter = field_text(row, "reporter");

        if (is_forgotten(c, row)) {
            (void)json_object_del(c->gateway_roll, pulse);
        } else {
            field_set_unsigned(counts, reporter, field_unsigned(counts, reporter) + 1);
        }
    }
    json_object_foreach(c->gateway_roll, pulse, row)
    {
        const uint64_t n = field_unsigned(counts, field_text(row, "reporter"));

        if (n > most || (n == most && age_s(c, row, "heard") > oldest_s)) {
            most = n;
            oldest_s = age_s(c, row, "heard");
            victim = pulse;
        }
    }
    if (victim != NULL && json_object_size(c->gateway_roll) >= ROWS_MAX) {
        (void)json_object_del(c->gateway_roll, victim);
    }
    json_decref(counts);
}

/* The stalest process of the same name, or NULL. */
static json_t *find_predecessor(const struct cas *c, const json_t *next)
{
    json_t *found = NULL, *row;
    const char *pulse;

    json_object_foreach(c->gateway_roll, pulse, row)
    {
        if (!is_replaced(row) && field_is(row, "name", field_text(next, "name")) &&
            field_is(row, "reporter", field_text(next, "reporter")) &&
            (found == NULL || age_s(c, row, "heard") > age_s(c, found, "heard"))) {
            found = row;
        }
    }
    return found;
}

/* Takes `row` over. */
static void add_row(struct cas *c, const char *pulse, json_t *row)
{
    json_t *predecessor;

    c->gateway_roll = c->gateway_roll == NULL ? json_object() : c->gateway_roll;
    make_room(c);
    predecessor = find_predecessor(c, row);
    if (predecessor != NULL) {
        field_set_unsigned(row, "restarts", restarts_of(c, predecessor) + 1);
        (void)json_object_set_new(predecessor, "heir", json_string(pulse));
        cas_reports_remove(c, predecessor);
    }
    field_set_unsigned(row, "began", c->clock.steady_s);
    field_set_unsigned(row, "heard", c->clock.steady_s);
    (void)json_object_set_new(c->gateway_roll, pulse, row);
}

/* False: the request has none. */
static bool read_pulse(const struct cas_turn *t, char ret[static PULSE_TEXT])
{
    const uint64_t pulse = decimal_after(t->r->query, "pulse=");

    (void)snprintf(ret, PULSE_TEXT, "%" PRIu64, pulse);
    return pulse != 0;
}

void cas_on_gateway_roll(struct cas_turn *t)
{
    json_t *reporter = cas_reports_reporter(t);
    const char *id, *name;
    char pulse[PULSE_TEXT];

    if (reporter == NULL || (id = cas_text(t, "id")) == NULL ||
        (name = cas_text(t, "name")) == NULL) {
        json_decref(reporter);
        return;
    }
    if (read_pulse(t, pulse) && json_object_get(t->c->gateway_roll, pulse) == NULL) {
        add_row(t->c, pulse,
                json_pack("{s:o,s:O,s:o}", "id", cas_reports_plain_name(id), "reporter", reporter,
                          "name", cas_reports_plain_name(name)));
    }
    json_decref(reporter);
    cas_answer(t, 200, json_object());
}

bool cas_gateway_roll_hear(struct cas_turn *t)
{
    struct cas *c = t->c;
    char pulse[PULSE_TEXT];
    json_t *row;

    if (!read_pulse(t, pulse)) {
        return true;
    }
    row = json_object_get(c->gateway_roll, pulse);
    if (row == NULL || field_flag(row, "ended")) {
        return row != NULL;
    }
    field_set_unsigned(row, "heard", c->clock.steady_s);
    if (decimal_after(t->r->query, "ends=") != 0) {
        (void)json_object_set_new(row, "ended", json_true());
        cas_reports_remove(c, row);
    } else if (is_replaced(row)) { /* Gateways behind one address have the same name. */
        (void)json_object_del(json_object_get(c->gateway_roll, field_text(row, "heir")),
                              "restarts");
        (void)json_object_del(row, "heir");
    }
    return true;
}

void cas_gateway_roll_describe(const struct cas *c, json_t *to)
{
    json_t *silent = json_array(), *restarted = json_array(), *row;
    const char *pulse;

    json_object_foreach(c->gateway_roll, pulse, row)
    {
        const char *name = field_text(row, "name");

        if (is_forgotten(c, row) || is_replaced(row) || field_flag(row, "ended")) {
            continue;
        }
        if (age_s(c, row, "heard") > SILENT_S) {
            (void)json_array_append_new(silent, json_pack("{s:s,s:I}", "name", name, "silent_s",
                                                          (json_int_t)age_s(c, row, "heard")));
        }
        if (restarts_of(c, row) > 0) {
            (void)json_array_append_new(
                restarted, json_pack("{s:s,s:I,s:I}", "name", name, "restarts",
                                     (json_int_t)restarts_of(c, row), "restarted_ago_s",
                                     (json_int_t)age_s(c, row, "began")));
        }
    }
    (void)json_object_set_new(to, "gateways_silent", silent);
    (void)json_object_set_new(to, "gateways_restarted", restarted);
}
