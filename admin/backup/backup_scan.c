// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_scan.h"

#include "os/clock.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <unistd.h>

enum { PAGE_TRIES = 3, PROGRESS_MS = 500 };

static enum err err_of(enum avo_status status)
{
    return status == AVO_REFUSED     ? ERR_POLICY
           : status == AVO_INTEGRITY ? ERR_INTEGRITY
           : status == AVO_CONFLICT  ? ERR_CONFLICT
                                     : ERR_UNAVAILABLE;
}

static enum err check_generation(const struct backup_scan *s, struct explain *why)
{
    if (avo_generation(s->range.client) != s->generation) {
        explain(why, "the cluster lost its data while it was read");
        return ERR_UNAVAILABLE;
    }
    return OK;
}

enum err backup_scan_next(struct backup_scan *s, struct explain *why)
{
    struct snapshot_scan_entry e;
    enum avo_status status = range_scan_next(&s->range, &e, why);

    for (int i = 1; i < PAGE_TRIES && status == AVO_UNAVAILABLE && s->range.scan != NULL; i++) {
        status = range_scan_next(&s->range, &e, why);
    }
    s->record = (struct backup_record){0};
    if (status != AVO_OK) {
        /* Read views show what their replicas held, whatever has become of the cluster since. */
        return status != AVO_NOT_FOUND  ? err_of(status)
               : s->range.views != NULL ? OK
                                        : check_generation(s, why);
    }
    s->record.key = e.key;
    s->record.value = e.value;
    s->record.kind = (uint8_t)e.kind;
    s->record.expires_ms = e.expires_ms == 0 ? 0 : clock_wall_ms() + e.expires_ms - clock_now_ms();
    return OK;
}

enum err backup_scan_open(struct avo_client *client, struct bytes prefix, enum range_mode mode,
                          uint64_t timeout_ms, struct backup_scan *ret, struct explain *why)
{
    const struct avo_scan_options o = {.prefix = prefix.p,
                                       .prefix_len = prefix.n,
                                       .flags = AVO_SCAN_VALUES | AVO_SCAN_TTL | AVO_SCAN_ANY_KIND |
                                                SNAPSHOT_SCAN_ALL_SPACES};
    enum avo_status status;

    *ret = (struct backup_scan){.generation = avo_generation(client)};
    status = range_scan_open(client, &o, mode, timeout_ms, &ret->range, why);
    return status == AVO_OK ? backup_scan_next(ret, why) : err_of(status);
}

void backup_scan_close(struct backup_scan *s)
{
    range_scan_close(&s->range);
}

struct stored_record stored_record_of_backup(const struct backup_record *r)
{
    return (struct stored_record){r->key, r->value, r->expires_ms, (enum avo_kind)r->kind};
}

static bool is_time_to_show(struct backup_progress *p)
{
    if (clock_now_ms() - p->shown_ms < PROGRESS_MS) {
        return false;
    }
    p->shown_ms = clock_now_ms();
    return isatty(STDERR_FILENO);
}

void backup_progress_show_bytes(struct backup_progress *p, uint64_t done, uint64_t total)
{
    if (is_time_to_show(p)) {
        (void)fprintf(stderr, "\r\033[K%s: %" PRIu64 " of %" PRIu64 " MiB", p->what, done >> 20,
                      total >> 20);
    }
}

void backup_progress_show(void *progress, uint64_t done_n)
{
    struct backup_progress *p = progress;

    if (is_time_to_show(p)) {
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
