// SPDX-License-Identifier: Apache-2.0
#include "bench/bench_report.h"

#include "admin/utf.h"
#include "os/json_field.h"
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { RESULT_MAX = 64 << 20 };

static uint64_t nanoseconds(const json_t *o, const char *name)
{
    double us = json_number_value(json_object_get(o, name));

    return us < 0 ? 0 : (uint64_t)(us * 1000);
}

/* What buckets do not tell is in the summary. */
static bool read_histogram(const json_t *o, struct histogram *h)
{
    const json_t *pairs = json_object_get(o, "histogram_ns"), *pair;
    size_t i;

    histogram_reset(h);
    if (!json_is_array(pairs)) {
        return false;
    }
    json_array_foreach(pairs, i, pair)
    {
        json_int_t top = json_integer_value(json_array_get(pair, 0));
        json_int_t n = json_integer_value(json_array_get(pair, 1));

        if (top < 0 || n <= 0) {
            return false;
        }
        histogram_put(h, (uint64_t)top, (uint64_t)n);
    }
    if (h->n != field_unsigned(o, "ops")) {
        return false;
    }
    if (h->n > 0) {
        h->min = nanoseconds(o, "min_us");
        h->max = nanoseconds(o, "max_us");
        h->sum = (uint64_t)(json_number_value(json_object_get(o, "mean_us")) * 1000 * (double)h->n);
    }
    return true;
}

static bool add(struct bench_result *to, const json_t *o, struct histogram *room)
{
    const json_t *by_op = json_object_get(o, "by_op"),
                 *errors = json_object_get(o, "errors_by_status");
    double seconds = json_number_value(json_object_get(o, "seconds"));

    if (!json_is_object(by_op) || seconds <= 0) {
        return false;
    }
    for (int op = 0; op < BENCH_OPS; op++) {
        const json_t *one = json_object_get(by_op, bench_op_name((enum bench_op)op));

        if (one != NULL && !read_histogram(one, room)) {
            return false;
        }
        if (one != NULL) {
            histogram_merge(&to->tally.by_op[op], room);
        }
    }
    for (int s = 0; s < STATUSES_N; s++) {
        to->tally.errors[s] += field_unsigned(errors, avo_status_name((enum avo_status)s));
    }
    to->tally.not_found += field_unsigned(o, "not_found");
    to->tally.lost_races += field_unsigned(o, "lost_races");
    to->tally.value_bytes += field_unsigned(o, "value_bytes");
    to->tally.scanned += field_unsigned(o, "scanned");
    to->loaded += field_unsigned(o, "loaded");
    to->behind += field_unsigned(o, "behind");
    to->rate += field_unsigned(json_object_get(o, "config"), "rate");
    to->seconds = seconds > to->seconds ? seconds : to->seconds;
    to->interrupted |= field_flag(o, "interrupted");
    return true;
}

/* As it was written, or as an editor or a shell has saved it since. */
static json_t *read_result(const char *path, char why[static 256])
{
    uint8_t *text = NULL;
    size_t n = 0;
    struct explain inner = {{0}};
    json_error_t error = {0};
    json_t *o = NULL;
    enum slurp_result got = slurp_at(AT_FDCWD, path, RESULT_MAX, &text, &n);

    if (got != SLURP_OK) {
        (void)snprintf(why, 256, "%s: %s", path,
                       got == SLURP_TOO_BIG ? "too long for a result" : strerror(errno));
        return NULL;
    }
    if (utf_decode(&text, &n, &inner) == OK) {
        o = json_loadb((const char *)text, n, 0, &error);
    }
    free(text);
    if (o == NULL) {
        (void)snprintf(why, 256, "%s: %.150s", path,
                       inner.text[0] != '\0' ? inner.text : error.text);
    }
    return o;
}

bool bench_report_merge(struct bench_result *to, char *const *paths, size_t n, char why[static 256])
{
    struct histogram room;

    for (size_t i = 0; i < n; i++) {
        json_t *o = read_result(paths[i], why);
        bool good;

        if (o == NULL) {
            return false;
        }
        good = add(to, o, &room);
        json_decref(o);
        if (!good) {
            (void)snprintf(why, 256, "%s: this is no complete result of avocado-bench", paths[i]);
            return false;
        }
    }
    return true;
}
