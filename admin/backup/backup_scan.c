// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_scan.h"

#include "os/clock.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

enum { PAGE_TRIES = 3, PROGRESS_MS = 500 };

static enum err err_of(enum avo_status status)
{
    return status == AVO_REFUSED     ? ERR_POLICY
           : status == AVO_INTEGRITY ? ERR_INTEGRITY
           : status == AVO_CONFLICT  ? ERR_CONFLICT
                                     : ERR_UNAVAILABLE;
}

static enum err fail(const struct backup_scan *s, enum avo_status status, struct explain *why)
{
    const char *text = avo_last_error(s->client);

    explain(why, "%s", text[0] == '\0' ? avo_status_text(status) : text);
    return err_of(status);
}

static enum err check_generation(const struct backup_scan *s, struct explain *why)
{
    if (avo_generation(s->client) != s->generation) {
        explain(why, "the cluster lost its data while it was read");
        return ERR_UNAVAILABLE;
    }
    return OK;
}

static struct backup_record next_of_snapshot(struct backup_scan *s)
{
    const struct snapshot_entry *e;

    if (s->given_n == s->snapshot.n) {
        return (struct backup_record){0};
    }
    e = &s->snapshot.entries[s->given_n++];
    return (struct backup_record){.key = e->key,
                                  .value = e->value,
                                  .expires_ms = e->ttl_ms == 0 ? 0 : s->taken_ms + e->ttl_ms};
}

RESULT backup_scan_next(struct backup_scan *s, struct explain *why)
{
    enum avo_status status = AVO_UNAVAILABLE;
    struct avo_entry e = {0};

    if (s->scan == NULL) {
        s->record = next_of_snapshot(s);
        return OK;
    }
    for (int i = 0; i < PAGE_TRIES && status == AVO_UNAVAILABLE; i++) {
        status = avo_scan_next(s->scan, &e, -1);
    }
    s->record = (struct backup_record){0};
    if (status != AVO_OK) {
        return status == AVO_NOT_FOUND ? check_generation(s, why) : fail(s, status, why);
    }
    s->record.key = (struct bytes){e.key, e.key_len};
    s->record.value = (struct bytes){e.value, e.value_len};
    if (avo_scan_ttl_ms(s->scan) != 0) {
        s->record.expires_ms = clock_wall_ms() + avo_scan_ttl_ms(s->scan);
    }
    return OK;
}

RESULT backup_scan_open(struct avo_client *client, struct bytes prefix, struct backup_scan *ret,
                        struct explain *why)
{
    const struct avo_scan_options o = {
        .prefix = prefix.p, .prefix_len = prefix.n, .flags = AVO_SCAN_VALUES | AVO_SCAN_TTL};
    enum avo_status status;

    *ret = (struct backup_scan){.client = client, .generation = avo_generation(client)};
    status = avo_scan_open(client, &o, &ret->scan);
    return status == AVO_OK ? backup_scan_next(ret, why) : fail(ret, status, why);
}

RESULT backup_scan_open_snapshot(struct avo_client *client, struct bytes prefix,
                                 uint64_t timeout_ms, struct backup_scan *ret, struct explain *why)
{
    const struct avo_scan_options o = {
        .prefix = prefix.p, .prefix_len = prefix.n, .flags = AVO_SCAN_VALUES | AVO_SCAN_TTL};
    enum avo_status status;

    *ret = (struct backup_scan){.client = client, .generation = avo_generation(client)};
    status = snapshot_take(&ret->snapshot, client, &o, timeout_ms, why);
    ret->taken_ms = clock_wall_ms();
    TRY(status == AVO_OK ? check_generation(ret, why) : err_of(status));
    return backup_scan_next(ret, why);
}

void backup_scan_close(struct backup_scan *s)
{
    avo_scan_close(s->scan);
    s->scan = NULL;
    snapshot_clear(&s->snapshot);
}

RESULT backup_read_prefix(const char *word, bool is_hex, struct backup_head *to,
                          struct explain *why)
{
    size_t n = word == NULL ? 0 : strlen(word);
    uint8_t *bytes = n > 0 && is_hex ? from_hex(word, &n) : NULL;
    bool good = n <= KEY_MAX && (word == NULL || word[0] == '\0' || !is_hex || bytes != NULL);

    if (!good) {
        explain(why, "--prefix has at most %d bytes, with --key-hex as pairs of digits 0-9 a-f",
                KEY_MAX);
    } else if (n > 0) {
        memcpy(to->prefix, bytes != NULL ? bytes : (const void *)word, n);
        to->prefix_len = (uint16_t)n;
    }
    free(bytes);
    return good ? OK : ERR_USAGE;
}

void backup_progress_show(void *progress, uint64_t done_n)
{
    struct backup_progress *p = progress;

    if (clock_now_ms() - p->shown_ms < PROGRESS_MS) {
        return;
    }
    p->shown_ms = clock_now_ms();
    if (isatty(STDERR_FILENO)) {
        (void)fprintf(stderr, "\r\033[K%s: %" PRIu64 " records", p->what, done_n);
        if (p->total != 0) {
            (void)fprintf(stderr, " of %" PRIu64, p->total);
        }
    }
}

void backup_progress_end(void)
{
    if (isatty(STDERR_FILENO)) {
        (void)fputs("\r\033[K", stderr);
    }
}
