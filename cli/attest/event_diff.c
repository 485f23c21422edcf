// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/event_diff.h"

#include "admin/cloud_list.h"
#include "admin/measurement_list.h"
#include "cli/image/event_log.h"
#include "common/hex.h"

#include <stdio.h>
#include <string.h>

enum { EVENTS_MAX = 256, WHAT_MAX = 80 };

static const char no_event[] = "no further event";

/* Both kinds of events are texts of the form "DIGEST  DESCRIPTION". */
static json_t *logged_events(struct event_log *log)
{
    char hex[CLOUD_HEX_SIZE], text[EVENT_LOG_TEXT_SIZE];
    json_t *events = json_array();
    struct logged_event e;

    for (size_t i = 0; i < EVENTS_MAX && event_log_next(log, &e); i++) {
        (void)json_array_append_new(events,
                                    json_sprintf("%s  %s", hex_encode(e.digest.p, e.digest.n, hex),
                                                 event_log_describe(&e, text)));
    }
    return events;
}

/* `at` is in the line of a value. */
static json_t *listed_events(const char *at)
{
    const size_t prefix_len = strlen(EVENT_DIFF_PREFIX);
    json_t *events = json_array();

    while ((at = strchr(at, '\n')) != NULL && strncmp(++at, EVENT_DIFF_PREFIX, prefix_len) == 0) {
        const size_t n = strcspn(at + prefix_len, "\r\n");

        if (n <= CLOUD_HEX_SIZE + WHAT_MAX) {
            (void)json_array_append_new(events, json_stringn(at + prefix_len, n));
        }
    }
    return events;
}

static const char *event_at(const json_t *events, size_t i)
{
    return i < json_array_size(events) ? json_string_value(json_array_get(events, i)) : no_event;
}

static size_t count_equal(const json_t *logged, const json_t *expected)
{
    size_t n = 0;

    while (n < json_array_size(logged) && n < json_array_size(expected) &&
           strncmp(event_at(logged, n), event_at(expected, n),
                   strcspn(event_at(logged, n), " ") + 1) == 0) {
        n++;
    }
    return n;
}

/* A register may have several correct values. Returns the events of the one that the log follows
 * the longest, or NULL. Only a register that stays zero has no events. */
static json_t *closest_events(const struct event_diff *d, const json_t *logged)
{
    struct measurement_line line = {.rest = d->list};
    char name[sizeof(line.name)];
    json_t *closest = NULL;

    (void)snprintf(name, sizeof(name), "%s/%s", d->cloud, d->name);
    while (measurement_list_next(&line) && line.is_valid) {
        json_t *events;

        if (strcmp(line.name, name) != 0 || !cloud_registers_have(d->accepted, d->name, line.hex)) {
            continue;
        }
        events = listed_events(line.rest);
        if ((json_array_size(events) > 0 || line.hex[strspn(line.hex, "0")] == '\0') &&
            (closest == NULL || count_equal(logged, events) > count_equal(logged, closest))) {
            json_decref(closest);
            closest = json_incref(events);
        }
        json_decref(events);
    }
    return closest;
}

static json_t *compare(const struct event_diff *d, json_t *logged)
{
    json_t *expected = closest_events(d, logged), *result;
    const size_t n = count_equal(logged, expected);

    if (expected == NULL) {
        return json_pack("{s:s,s:o}", "finding",
                         "The event log reproduces this value, but the release's list does not "
                         "have the image's events.",
                         "events", logged);
    }
    result = json_pack(
        "{s:o,s:s,s:s,s:O}", "finding",
        json_sprintf("The event log reproduces this value. Its event %zu is the first that differs "
                     "from the image's:",
                     n + 1),
        "logged", event_at(logged, n), "expected", event_at(expected, n), "events", logged);
    json_decref(expected);
    json_decref(logged);
    return result;
}

json_t *event_diff(const struct event_diff *d)
{
    const size_t digits = strlen(d->quoted);
    uint8_t value[ATTEST_DIGEST_MAX];
    struct event_log log;
    const char *finding;

    if (strcmp(d->name, "pcr15") == 0) {
        finding = "The guest extends this register with its role, which must be host.";
    } else if (d->log.n == 0) {
        finding = "The VM has sent no event log for this register.";
    } else if (!event_log_open(&log, d->log, d->name)) {
        finding = "The VM's event log is malformed, or does not cover this register.";
    } else if (digits > 2 * sizeof(value) ||
               !hex_decode(d->quoted, digits, HEX_LOWER, value, digits / 2) ||
               !event_log_reproduces(&log, (struct bytes){value, digits / 2})) {
        finding = "The event log does not reproduce this value, so it is incomplete or false.";
    } else {
        return compare(d, logged_events(&log));
    }
    return json_pack("{s:s}", "finding", finding);
}
