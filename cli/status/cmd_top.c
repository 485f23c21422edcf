// SPDX-License-Identifier: Apache-2.0
/* avocado top: the live state of a cluster in a terminal. */
#include "cli/commands.h"
#include "cli/status/screen.h"
#include "cli/status/status_print.h"
#include "cli/status/watch.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

enum {
    WARM_UP_MS = 8000, /* three reports of an attested gateway */
    WARM_UP_STEP_MS = 500,
};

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
        (void)snprintf(c.text, sizeof(c.text), "%.*f%s", i > 0 ? v < 99.95 : v > 0 && v < 1, v,
                       units[i]);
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

static struct cell share(const json_t *node, const char *used, const char *limit)
{
    struct cell c = {"-"};

    if (field_number(node, limit) != 0) {
        (void)snprintf(
            c.text, sizeof(c.text), "%u%%",
            node_report_percent(field_unsigned(node, used), field_unsigned(node, limit)));
    }
    return c;
}

/* A state in words, such as "no majority". */
static struct cell words(const char *state)
{
    struct cell c;

    (void)snprintf(c.text, sizeof(c.text), "%s", state);
    for (char *at = c.text; (at = strchr(at, '_')) != NULL;) {
        *at = ' ';
    }
    return c;
}

static void print_node(struct screen *s, const json_t *n)
{
    const json_t *load = json_object_get(n, "load");
    char state[32];

    if (!field_flag(n, "up")) {
        screen_line(s, SCREEN_BAD, "%4" PRId64 " %-21s %s", field_number(n, "node"),
                    field_text(n, "address"), words(status_node_state(n, state)).text);
        return;
    }
    screen_line(s, field_flag(n, "slow") ? SCREEN_WARNING : SCREEN_PLAIN,
                "%4" PRId64 " %-21s %-11s %6s %7s %8s %6s %4s %7s %6s %7s%s",
                field_number(n, "node"), field_text(n, "address"),
                words(status_node_state(n, state)).text, amount(n, "keys").text,
                amount(load, "reads_per_s").text, amount(load, "writes_per_s").text,
                duration(load, "write_p99_us").text, share(n, "host_used", "host_limit").text,
                share(n, "enclave_used", "enclave_limit").text, duration(load, "write_p50_us").text,
                duration(n, "answers_us").text, field_flag(n, "slow") ? " SLOW" : "");
}

static void print_gateway(struct screen *s, const json_t *g)
{
    if (field_flag(g, "silent")) {
        screen_line(s, SCREEN_BAD, "%-26s silent", field_text(g, "name"));
        return;
    }
    screen_line(s, SCREEN_PLAIN, "%-26s %7s %10s %8s %8s %9s %6s", field_text(g, "name"),
                amount(g, "connections").text, amount(g, "commands_per_s").text,
                amount(g, "errors_per_s").text, duration(g, "read_p99_us").text,
                duration(g, "write_p99_us").text, share(g, "buffer_bytes", "buffer_limit").text);
}

static void print_alarm(struct screen *s, const json_t *a)
{
    char line[2048];

    screen_paragraph(s, field_is(a, "severity", "critical") ? SCREEN_BAD : SCREEN_WARNING,
                     status_alarm_text(a, line, sizeof(line)));
}

static void print_fact(struct screen *s, const json_t *f)
{
    char line[2048];

    (void)snprintf(line, sizeof(line), "%s: %s",
                   json_is_string(f) ? "not shown" : field_text(f, "name"),
                   json_is_string(f) ? json_string_value(f) : field_text(f, "text"));
    screen_paragraph(s, json_is_false(json_object_get(f, "good")) ? SCREEN_WARNING : SCREEN_PLAIN,
                     line);
}

/* The marks stand in front, because a narrow terminal cuts the end of the line off. */
static void print_hot_key(struct screen *s, const json_t *k)
{
    const char *key = field_text(k, "key");
    char head[64];
    size_t n = (size_t)snprintf(head, sizeof(head), "%7s ", amount(k, "per_s").text);

    if (field_number(k, "db") != 0) {
        n += (size_t)snprintf(head + n, sizeof(head) - n, "(db %d) ", (int)field_number(k, "db"));
    }
    if (field_flag(k, "key_cut") || (s->is_full && n + strlen(key) > s->columns)) {
        screen_line(s, SCREEN_PLAIN, "%s(cut) %s...", head, key);
    } else {
        screen_line(s, SCREEN_PLAIN, "%s%s", head, key[0] == '\0' ? "(empty key)" : key);
    }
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

static void print_redis_load(struct screen *s, const json_t *load)
{
    screen_line(s, SCREEN_PLAIN,
                "Redis: %s commands/s, %s errors/s, of which %s failed in the cluster",
                amount(load, "redis_commands_per_s").text, amount(load, "redis_errors_per_s").text,
                amount(load, "redis_failed_per_s").text);
    screen_line(s, SCREEN_PLAIN, "       %s reads/s (p50 %s, p99 %s), %s writes/s (p50 %s, p99 %s)",
                amount(load, "redis_reads_per_s").text, duration(load, "redis_read_p50_us").text,
                duration(load, "redis_read_p99_us").text, amount(load, "redis_writes_per_s").text,
                duration(load, "redis_write_p50_us").text,
                duration(load, "redis_write_p99_us").text);
}

static void print_view(struct screen *s, const json_t *v)
{
    const json_t *load = json_object_get(v, "load");
    const json_t *gateways = json_object_get(json_object_get(v, "redis"), "gateways");
    time_t at = field_number(v, "time_ms") / 1000;
    char clock[16], line[1024];

    (void)strftime(clock, sizeof(clock), "%T", localtime_r(&at, &(struct tm){0}));
    screen_begin(s);
    (void)snprintf(line, sizeof(line), "%s %s, %s: %s", clock, field_text(v, "cluster"),
                   words(field_text(v, "state")).text, field_text(v, "advice"));
    screen_paragraph(s,
                     field_is(v, "state", "whole") && field_is(v, "pressing_alarm", "")
                         ? SCREEN_GOOD
                         : SCREEN_BAD,
                     line);
    if (json_array_size(gateways) > 0) {
        print_redis_load(s, load);
    }
    screen_line(s, SCREEN_PLAIN,
                "Nodes: %s reads/s, %s writes/s (p50 %s, p99 %s), %s failed/s, %s keys",
                amount(load, "reads_per_s").text, amount(load, "writes_per_s").text,
                duration(load, "write_p50_us").text, duration(load, "write_p99_us").text,
                amount(load, "failed_per_s").text, amount(v, "keys").text);
    print_list(s, NULL, json_object_get(v, "alarms"), print_alarm);
    print_list(s,
               "NODE ADDRESS               STATE         KEYS READS/s WRITES/s    P99 HOST "
               "ENCLAVE    P50 ANSWERS",
               json_object_get(v, "nodes"), print_node);
    print_list(s,
               "GATEWAY                    CLIENTS COMMANDS/s ERRORS/s READ P99 WRITE P99 MEMORY",
               json_array_size(gateways) == 0 ? NULL : gateways, print_gateway);
    print_list(s, "  OPS/s HOT KEY", json_object_get(v, "hot_keys"), print_hot_key);
    screen_line(s, SCREEN_PLAIN, "%s", "");
    print_list(s, NULL, json_object_get(v, "facts"), print_fact);
    print_list(s, NULL, json_object_get(v, "not_shown"), print_fact);
    if (json_object_get(v, "hot_keys") == NULL) {
        screen_line(s, SCREEN_PLAIN,
                    "not shown: hot keys: they need --keys, and the client 'owner'");
    }
    screen_end(s);
}

/* Gateways report only while somebody watches, and a rate takes two reports. A command that prints
 * a few updates waits for them, or it would show no Redis commands. False: the user has ended
 * it. */
static bool await_gateways(struct screen *s, struct watch *w)
{
    const uint64_t until_ms = clock_now_ms() + WARM_UP_MS;

    while (gateway_view_is_warming_up(&w->gateways, w->with_keys) && clock_now_ms() < until_ms) {
        if (!screen_wait(s, WARM_UP_STEP_MS)) {
            return false;
        }
        watch_look(w);
    }
    return true;
}

/* With a count of 0 it runs until the user ends it. */
static int run(const struct cli *c, struct watch *w, uint64_t count)
{
    struct screen s;
    bool serves = true;

    screen_open(&s, count == 0 && !c->json);
    for (uint64_t i = 0; count == 0 || i < count; i++) {
        json_t *view;

        if (i == 0 && count != 0 && !await_gateways(&s, w)) {
            break;
        }
        if ((i > 0 || !s.is_full) && !screen_wait(&s, (int)w->interval_ms)) {
            break;
        }
        watch_look(w);
        if (i == 0 && count != 0 && gateway_view_is_warming_up(&w->gateways, w->with_keys)) {
            cli_error("warning: not all gateways have reported yet, so the first update lacks "
                      "their commands; '--count 2' shows a later one too");
        }
        view = watch_view(w);
        serves = field_flag(view, "majority");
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
        {"count", "N", "exit after this many updates; 0: never (default 0 on a terminal, else 1)",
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
