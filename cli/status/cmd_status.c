// SPDX-License-Identifier: Apache-2.0
/* avocado status: one survey of the cluster, and its view. */
#include "cli/commands.h"
#include "cli/status/cluster_metrics.h"
#include "cli/status/series_limit.h"
#include "cli/status/source.h"
#include "cli/status/status_connections.h"
#include "cli/status/status_indexes.h"
#include "cli/status/status_print.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <sys/param.h>
#include <unistd.h>

enum { TIMEOUT_MS = 5000, SETTLE_MS = 2500, SETTLE_PAUSE_US = 100000 };
enum { GATEWAYS_MS = 8000, INDEXES_MS = 3000, GATEWAYS_PAUSE_US = 500000 };

struct form {
    bool connections, metrics, with_udp;
};

/* The exit code speaks for the client that was named, and otherwise for the cluster. */
static enum avo_status outcome(const struct source *from, const struct survey *s,
                               const json_t *view, const char **ret_error)
{
    bool counts = s->has_client && !from->is_client_optional, has_report = false;
    const char *why;

    for (size_t i = 0; i < s->nodes_n; i++) {
        has_report |= s->nodes[i].report.is_up;
    }
    if (counts && view_is_refused(s, &why)) {
        *ret_error = why;
        return s->client_status == AVO_OK ? AVO_REFUSED : s->client_status;
    }
    *ret_error = counts && s->client_status != AVO_OK ? s->client_why.text : NULL;
    return field_flag(view, "majority") && (has_report || !counts) ? AVO_OK : AVO_UNAVAILABLE;
}

/* Gateways report only while somebody asks, so the first request has to wait for them. The CAS
 * counts only those that are attested or supervised; `wants_all` gives the others time too. */
static struct gateway_reports await_gateways(const struct source *from, const struct survey *s,
                                             uint64_t timeout_ms, bool wants_all)
{
    const uint64_t until_ms = clock_now_ms() + timeout_ms;
    uint64_t expected = metrics_gateways_running(s->health);
    struct gateway_reports gateways = {0};

    if (expected == 0 && s->is_local && s->gateway_process == NODE_ALIVE) {
        expected = 1;
    }
    while (s->health != NULL) {
        gateway_reports_refresh(&gateways, from, false);
        const bool is_complete =
            json_object_size(gateways.all) >= expected && !(wants_all && gateways.is_starting);

        if (gateways.all == NULL || is_complete || clock_now_ms() >= until_ms) {
            break;
        }
        (void)usleep(GATEWAYS_PAUSE_US);
    }
    return gateways;
}

static void add_indexes(const struct source *from, const struct survey *s, json_t *view)
{
    json_t *names = status_index_names(from, view);
    struct gateway_reports gateways = {};

    if (json_object_size(names) > 0) {
        gateways = await_gateways(from, s, INDEXES_MS, true);
    }
    if (gateways.why.text[0] != '\0') {
        (void)json_array_append_new(json_object_get(view, "not_shown"),
                                    json_sprintf("the sizes of indexes: %s", gateways.why.text));
    }
    status_add_indexes(names, &gateways, view);
    gateway_reports_clear(&gateways);
    json_decref(names);
}

static void print_metrics(const struct cli *c, const struct source *from, const struct survey *s)
{
    struct gateway_reports gateways =
        await_gateways(from, s, c->timeout_ms == 0 ? GATEWAYS_MS : c->timeout_ms, false);
    struct series_limit limit = {.per_client = SERIES_PER_CLIENT};

    series_limit_apply(&limit, &gateways, clock_now_ms());
    series_limit_clear(&limit);
    cluster_metrics_write(&(struct metrics){.to = stdout}, s, &gateways);
    gateway_reports_clear(&gateways);
}

static int print(const struct cli *c, const struct source *from, const struct survey *s,
                 struct form form)
{
    json_t *view = view_of(s);
    const char *error;
    enum avo_status status = outcome(from, s, view, &error);
    bool is_refused = status != AVO_OK && status != AVO_UNAVAILABLE;
    int code = cli_exit_of(status);

    if (status == AVO_OK && !form.metrics) {
        add_indexes(from, s, view);
    }
    if (is_refused && (form.metrics || (s->health == NULL && s->client_status != AVO_OK))) {
        code = cli_fail_status(c, status, error);
    } else if (s->health == NULL && !s->has_client) {
        code = cli_fail(
            c, CLI_UNAVAILABLE, "UNAVAILABLE",
            "%s Running nodes keep serving without it: 'avocado status --cluster FILE' asks them",
            s->cas_why.text);
    } else if (c->json) {
        status_print_json(s, view, avo_status_name(status), error);
    } else if (form.metrics) {
        print_metrics(c, from, s);
    } else {
        status_print_text(view);
        for (size_t i = 0; form.connections && i < s->nodes_n; i++) {
            if (i == 0) {
                status_connections_head();
            }
            status_connections(&s->nodes[i].report);
        }
        /* Why the CAS does not answer is the error of a command that was pointed at it. */
        if (error != NULL || (code != CLI_OK && s->health == NULL && from->is_client_optional)) {
            (void)fflush(stdout);
            cli_error("%s", error != NULL ? error : s->cas_why.text);
        }
    }
    json_decref(view);
    return code;
}

/* A survey waits only briefly for each node, so that a dead one does not hold up the others. */
static bool is_unanswered(const struct survey *s)
{
    return s->health == NULL && s->has_client && s->client_status == AVO_UNAVAILABLE;
}

static int show(const struct cli *c, const struct owner *o, struct form form)
{
    static struct source from;
    static struct survey s;
    const struct source_options options = {
        .timeout_ms = c->timeout_ms == 0 ? TIMEOUT_MS : (uint32_t)c->timeout_ms,
        .extends_timeout = c->timeout_ms == 0,
        .with_udp = form.with_udp};
    const uint64_t began_ms = clock_now_ms();
    int code = source_find(c, o, &from);

    if (code != CLI_OK) {
        return code;
    }
    if ((form.metrics || form.connections) && from.yaml[0] == '\0') {
        return source_needs_client(c, &from, form.metrics ? "--metrics" : "--connections");
    }
    from.is_client_optional &= !form.metrics && !form.connections;
    source_survey(&from, &options, &s);
    /* Nodes answer one after the other, so during a change their reports contradict each other. */
    while ((view_is_unsettled(&s) &&
            clock_now_ms() - began_ms < MIN(SETTLE_MS, options.timeout_ms / 2)) ||
           (is_unanswered(&s) && clock_now_ms() - began_ms < c->timeout_ms)) {
        (void)usleep(SETTLE_PAUSE_US);
        survey_free(&s);
        source_survey(&from, &options, &s);
    }
    code = print(c, &from, &s, form);
    survey_free(&s);
    source_close(&from);
    return code;
}

int status_show(const struct cli *c, const struct owner *o)
{
    return show(c, o, (struct form){0});
}

int cmd_status(struct cli *c, int argc, char **argv)
{
    struct owner owner = {0};
    struct form form = {0};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = FLAG_OPTION("connections", &form.connections,
                                      "also show each connection, with its round-trip time and "
                                      "lost packets"),
        FLAG_OPTION("metrics", &form.metrics,
                    "print all counters in the text format of Prometheus"),
        {0},
    };
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"status", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    if (form.metrics && (c->json || form.connections)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give --metrics without --json and --connections");
    }
    form.with_udp = !form.metrics;
    return show(c, &owner, form);
}
