// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/range_scan.h"

#include "admin/backup/scratch.h"
#include "client/embed.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/root_format.h"

static enum avo_status explain_status(const struct range_scan *s, enum avo_status status,
                                      struct explain *why)
{
    if (status != AVO_OK && status != AVO_NOT_FOUND) {
        const char *text = avo_last_error(s->client);

        explain(why, "%s", text[0] == '\0' ? avo_status_text(status) : text);
    }
    return status;
}

/* A client that may not ask has to assume that there are some. */
static bool has_other_spaces(struct avo_client *client)
{
    const struct bytes begin = key_spaces_begin(), end = key_spaces_end();
    const struct avo_scan_options o = {
        .start = begin.p, .start_len = begin.n, .end = end.p, .end_len = end.n, .limit = 1};
    struct avo_scan *scan;
    enum avo_status status = avo_scan_open(client, &o, &scan);

    status = status == AVO_OK ? avo_scan_next(scan, &(struct avo_entry){0}, -1) : status;
    avo_scan_close(scan);
    return status != AVO_NOT_FOUND;
}

/* Read views take a prefix for all spaces, so they get the longest one that covers the range. */
static struct avo_scan_options covering(struct avo_scan_options o)
{
    const uint8_t *start = o.start, *end = o.end;
    size_t n = 0;

    while (n < o.start_len && n < o.end_len && start[n] == end[n]) {
        n++;
    }
    n += n < o.start_len && n + 1 == o.end_len && start[n] + 1 == end[n];
    if (n > o.prefix_len) {
        o.prefix = start;
        o.prefix_len = n;
    }
    o.start_len = o.end_len = 0;
    o.flags |= SNAPSHOT_SCAN_ALL_SPACES;
    return o;
}

static bool is_in_range(const struct avo_scan_options *o, struct bytes stored)
{
    const struct bytes key =
        key_space_of(stored) == KEY_SPACE_SYSTEM ? (struct bytes){0} : key_space_user_key(stored);

    return key_space_has_prefix(stored, (struct bytes){o->prefix, o->prefix_len}) &&
           bytes_compare(key, (struct bytes){o->start, o->start_len}) >= 0 &&
           (o->end_len == 0 ||
            (key.n != 0 && bytes_compare(key, (struct bytes){o->end, o->end_len}) < 0));
}

static enum avo_status open_all_spaces(struct range_scan *s, uint64_t timeout_ms)
{
    const struct avo_scan_options o = covering(s->options);
    struct avo_scan *judge;
    enum avo_status status =
        avo_scan_open(s->client, &s->options, &judge); /* It checks the bounds. */

    avo_scan_close(judge);
    return status == AVO_OK
               ? snapshot_scan_open(s->client, &o, timeout_ms, &scratch_spill, &s->views)
               : status;
}

enum avo_status range_scan_open(struct avo_client *client, const struct avo_scan_options *options,
                                enum range_mode mode, uint64_t timeout_ms, struct range_scan *ret,
                                struct explain *why)
{
    *ret = (struct range_scan){.client = client, .options = *options, .is_one_instant = true};
    ret->has_all_spaces = (options->flags & SNAPSHOT_SCAN_ALL_SPACES) != 0;
    ret->options.flags &= ~(uint32_t)SNAPSHOT_SCAN_ALL_SPACES;
    options = &ret->options;
    if (ret->has_all_spaces && (mode == RANGE_ONE_INSTANT || has_other_spaces(client))) {
        return explain_status(ret, open_all_spaces(ret, timeout_ms), why);
    }
    if (mode == RANGE_ONE_INSTANT) {
        return explain_status(
            ret, snapshot_scan_open(client, options, timeout_ms, &scratch_spill, &ret->views), why);
    }
    ret->is_one_instant = false;
    return explain_status(ret, avo_scan_open(client, options, &ret->scan), why);
}

static enum avo_status next_of_scan(struct range_scan *s, struct snapshot_scan_entry *ret)
{
    struct avo_entry e;
    const enum avo_status status = avo_scan_next(s->scan, &e, -1);

    if (status == AVO_OK) {
        *ret = (struct snapshot_scan_entry){{e.key, e.key_len},
                                            {e.value, e.value_len},
                                            client_scan_expires_ms(s->scan),
                                            avo_scan_kind(s->scan)};
    }
    return status;
}

enum avo_status range_scan_next(struct range_scan *s, struct snapshot_scan_entry *ret,
                                struct explain *why)
{
    enum avo_status status;

    if (s->views != NULL) {
        do {
            status = explain_status(s, snapshot_scan_next(s->views, ret), why);
        } while (status == AVO_OK && s->has_all_spaces && !is_in_range(&s->options, ret->key));
        s->is_lost = status == AVO_CONFLICT;
        return s->is_lost ? AVO_UNAVAILABLE : status;
    }
    status = explain_status(s, next_of_scan(s, ret), why);
    if (status == AVO_OK && s->has_all_spaces && ret->kind != AVO_STRING &&
        object_root_id(ret->value) != 0) {
        explain(why, "a large object was made while the keys were read one by one; try again");
        s->is_lost = true;
        return AVO_CONFLICT;
    }
    return status;
}

void range_scan_cursor(struct range_scan *s, char to[static AVO_CURSOR_MAX])
{
    to[0] = '\0';
    if (s->views != NULL) {
        snapshot_scan_cursor(s->views, to);
    } else if (s->scan != NULL) {
        (void)avo_scan_cursor(s->scan, to, AVO_CURSOR_MAX);
    }
}

void range_scan_close(struct range_scan *s)
{
    snapshot_scan_close(s->views);
    avo_scan_close(s->scan);
    s->views = NULL;
    s->scan = NULL;
}
