// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/range_scan.h"

#include "admin/backup/scratch.h"
#include "client/embed.h"

static enum avo_status explain_status(const struct range_scan *s, enum avo_status status,
                                      struct explain *why)
{
    if (status != AVO_OK && status != AVO_NOT_FOUND) {
        const char *text = avo_last_error(s->client);

        explain(why, "%s", text[0] == '\0' ? avo_status_text(status) : text);
    }
    return status;
}

enum avo_status range_scan_open(struct avo_client *client, const struct avo_scan_options *options,
                                enum range_mode mode, uint64_t timeout_ms, struct range_scan *ret,
                                struct explain *why)
{
    struct avo_scan_options checked = *options;

    *ret = (struct range_scan){.client = client, .options = *options, .is_one_instant = true};
    checked.flags |= AVO_SCAN_SNAPSHOT;
    if (mode != RANGE_KEY_BY_KEY && snapshot_scan_is_possible(client)) {
        return explain_status(
            ret, snapshot_scan_open(client, options, timeout_ms, &scratch_spill, &ret->views), why);
    }
    if (mode == RANGE_ONE_INSTANT) {
        return snapshot_take(&ret->held, client, options, timeout_ms, why);
    }
    if (mode == RANGE_BEST && avo_scan_open(client, &checked, &ret->scan) == AVO_OK) {
        return AVO_OK;
    }
    ret->is_one_instant = false;
    return explain_status(ret, avo_scan_open(client, options, &ret->scan), why);
}

static enum avo_status go_on_key_by_key(struct range_scan *s)
{
    struct avo_scan_options rest = s->options;
    char cursor[AVO_CURSOR_MAX];

    range_scan_cursor(s, cursor);
    avo_scan_close(s->scan);
    s->is_one_instant = false;
    rest.cursor = cursor;
    return avo_scan_open(s->client, &rest, &s->scan);
}

static enum avo_status next_of_scan(struct range_scan *s, struct snapshot_scan_entry *ret)
{
    struct avo_entry e;
    enum avo_status status = avo_scan_next(s->scan, &e, -1);

    if (status != AVO_OK && status != AVO_NOT_FOUND && s->is_one_instant) {
        status = go_on_key_by_key(s);
        status = status == AVO_OK ? avo_scan_next(s->scan, &e, -1) : status;
    }
    if (status == AVO_OK) {
        *ret = (struct snapshot_scan_entry){
            {e.key, e.key_len}, {e.value, e.value_len}, client_scan_expires_ms(s->scan)};
    }
    return status;
}

enum avo_status range_scan_next(struct range_scan *s, struct snapshot_scan_entry *ret,
                                struct explain *why)
{
    const struct snapshot_entry *e;

    if (s->views != NULL) {
        enum avo_status status = explain_status(s, snapshot_scan_next(s->views, ret), why);

        s->is_lost = status == AVO_CONFLICT;
        return s->is_lost ? AVO_UNAVAILABLE : status;
    }
    if (s->scan != NULL) {
        return explain_status(s, next_of_scan(s, ret), why);
    }
    if (s->given_n == s->held.n) {
        return AVO_NOT_FOUND;
    }
    e = &s->held.entries[s->given_n++];
    *ret = (struct snapshot_scan_entry){e->key, e->value, e->expires_ms};
    return AVO_OK;
}

void range_scan_cursor(struct range_scan *s, char to[static AVO_CURSOR_MAX])
{
    memcpy(to, s->held.cursor, AVO_CURSOR_MAX);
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
    snapshot_clear(&s->held);
    s->views = NULL;
    s->scan = NULL;
}
