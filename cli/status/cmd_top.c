// SPDX-License-Identifier: Apache-2.0
/* avocado top: the live state of a cluster in a terminal. */
#include "cli/status/screen.h"
#include "cli/status/watch.h"
#include "os/json_field.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

struct cell {
    char text[32];
};

/* A number with three digits and a unit; each unit is a thousand of the one before. */
static struct cell scaled(const json_t *number, const char *const *units)
{
    double v = json_number_value(number);
    struct cell c = {"-"};
    size_t i = 0;

    for (; v >= 999.5 && units[i + 1] != NULL; i++) {
        v /= 1000;
    }
    if (json_is_number(number)) {
        (void)snprintf(c.text, sizeof(c.text), "%.*f%s", i > 0 && v < 99.95, v, units[i]);
    }
    return c;
}

static struct cell amount(const json_t *o, const char *name)
{
    return scaled(json_object_get(o, name), (const char *const[]){"", "k", "M", "G", NULL});
}

static struct cell duration(const json_t *o, const char *name)
{
    return scaled(json_object_get(o, name), (const char *const[]){"us", "ms", "s", NULL});
}

static unsigned percent(const json_t *node, const char *used, const char *limit)
{
    return node_report_percent((uint64_t)field_number(node, used),
                               (uint64_t)field_number(node, limit));
}

static void print_node(struct screen *s, const json_t *n)
{
    const json_t *load = json_object_get(n, "load");
    char state[32];

    if (!field_flag(n, "up")) {
        screen_line(s, SCREEN_BAD, "%4" PRId64 " no answer from %s", field_number(n, "node"),
                    field_text(n, "address"));
        return;
    }
    if (json_object_get(n, "copied_percent") != NULL) {
        (void)snprintf(state, sizeof(state), "copying %" PRId64 "%%",
                       field_number(n, "copied_percent"));
    } else {
        (void)snprintf(state, sizeof(state), "%s", field_text(n, "state"));
    }
    screen_line(s, field_flag(n, "slow") ? SCREEN_WARNING : SCREEN_PLAIN,
                "%4" PRId64 " %-11s %7s %8s %6s %6s %6s %6u%% %3u%% %7s%s", field_number(n, "node"),
                state, amount(load, "reads_per_s").text, amount(load, "writes_per_s").text,
                duration(load, "write_p50_us").text, duration(load, "write_p99_us").text,
                amount(n, "keys").text, percent(n, "enclave_used", "enclave_limit"),
                percent(n, "host_used", "host_limit"), duration(n, "answers_us").text,
                field_flag(n, "slow") ? " SLOW" : "");
}

static void print_alarm(struct screen *s, const json_t *a)
{
    const json_t *nodes = json_object_get(a, "nodes");
    char *list = json_array_size(nodes) == 0 ? NULL : json_dumps(nodes, JSON_COMPACT | JSON_EMBED);

    screen_line(s, field_is(a, "severity", "critical") ? SCREEN_BAD : SCREEN_WARNING, "%s%s%s: %s",
                field_text(a, "name"), list == NULL ? "" : ", node ", list == NULL ? "" : list,
                field_text(a, "text"));
    free(list);
}

static void print_hot_key(struct screen *s, const json_t *k)
{
    screen_line(s, SCREEN_PLAIN, "%7s %s", amount(k, "per_s").text, field_text(k, "key"));
}

static void print_list(struct screen *s, const char *head, const json_t *list,
                       void (*print)(struct screen *s, const json_t *item))
{
    if (list != NULL && head != NULL) {
        screen_line(s, SCREEN_PLAIN, "%s", "");
        screen_line(s, SCREEN_HEAD, "%s", head);
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        print(s, json_array_get(list, i));
    }
}

static void print_view(struct screen *s, const json_t *v)
{
    const json_t *load = json_object_get(v, "load");
    time_t at = field_number(v, "time_ms") / 1000;
    char clock[16];

    (void)strftime(clock, sizeof(clock), "%T", localtime_r(&at, &(struct tm){0}));
    screen_begin(s);
    screen_line(s, field_is(v, "state", "whole") ? SCREEN_GOOD : SCREEN_BAD, "%s %s, %s: %s", clock,
                field_text(v, "cluster"), field_text(v, "state"), field_text(v, "advice"));
    screen_line(s, SCREEN_PLAIN, "%s reads/s, %s writes/s (p50 %s, p99 %s), %s failed/s, %s keys",
                amount(load, "reads_per_s").text, amount(load, "writes_per_s").text,
                duration(load, "write_p50_us").text, duration(load, "write_p99_us").text,
                amount(load, "failed_per_s").text, amount(v, "keys").text);
    if (field_flag(v, "protected")) {
        screen_line(s, SCREEN_GOOD, "PROTECTED: %s.", field_text(v, "protection"));
    }
    print_list(s, NULL, json_object_get(v, "alarms"), print_alarm);
    print_list(s, "NODE STATE       READS/s WRITES/s    P50    P99   KEYS ENCLAVE HOST ANSWERS",
               json_object_get(v, "nodes"), print_node);
    print_list(s, "  OPS/s HOT KEY", json_object_get(v, "hot_keys"), print_hot_key);
    screen_end(s);
}

/* With a count of 0 it runs until the user ends it. */
static int run(const struct cli *c, struct watch *w, uint64_t count)
{
    struct screen s;
    bool serves = true;

    screen_open(&s, count == 0 && !c->json);
    for (uint64_t i = 0; count == 0 || i < count; i++) {
        json_t *view;

        if ((i > 0 || !s.is_full) && !screen_wait(&s, (int)w->interval_ms)) {
            break;
        }
        watch_look(w);
        view = watch_view(w);
        serves = field_is(view, "state", "whole") || field_is(view, "state", "degraded");
        if (c->json) {
            cli_json_print(view);
        } else {
            print_view(&s, view);
            json_decref(view);
        }
        if (fflush(stdout) != 0 || ferror(stdout)) {
            break;
        }
    }
    screen_close(&s);
    return serves ? CLI_OK : CLI_UNAVAILABLE;
}

int cmd_top(struct cli *c, int argc, char **argv)
{
    static struct watch w;
    uint64_t count = !screen_is_terminal();
    struct option_spec specs[WATCH_OPTIONS + 2] = {
        {"count", "N", "print so many looks and end; 0: no end (default 0 on a terminal, else 1)",
         OPTION_NUMBER, &count, 0, UINT32_MAX, NULL}};
    int rest, code;

    watch_options(&w, specs + 1);
    if (!cli_parse(c, &(struct cli_line){"top", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    code = watch_open(c, &w);
    code = code == CLI_OK ? run(c, &w, count) : code;
    watch_close(&w);
    return code;
}
