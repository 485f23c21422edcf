// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_content.h"

#include "admin/backup/backup_scan.h"
#include "admin/backup/scratch.h"
#include "admin/objects/live_filter.h"
#include "os/clock.h"

#include <unistd.h>

enum {
    PACE_RECORDS = 256,
    EXPIRY_SLACK_MS = 1000, /* two scans never compute quite the same end of a key's life */
};

static bool is_same(const struct backup_record *a, const struct backup_record *b)
{
    return bytes_equal(a->key, b->key) && bytes_equal(a->value, b->value) && a->kind == b->kind &&
           a->expires_ms <= b->expires_ms + EXPIRY_SLACK_MS &&
           b->expires_ms <= a->expires_ms + EXPIRY_SLACK_MS;
}

static void pace(const struct backup_content *c, uint64_t read_n, uint64_t began_ms)
{
    uint64_t due_ms = began_ms + (c->rate == 0 ? 0 : read_n * 1000 / c->rate);
    uint64_t now_ms = clock_now_ms();

    if (due_ms > now_ms) {
        (void)usleep((useconds_t)(due_ms - now_ms) * 1000);
    }
}

/* Both the records and the base are sorted, so their difference takes no memory. */
struct difference {
    struct backup_content *content;
    struct sealed_file *file;
    struct backup_record old; /* The first record of the base that has not been passed. */
    struct backup_progress progress;
    enum err err; /* of the base */
    struct explain *why;
};

static void pass_old(struct difference *d)
{
    if (d->content->next_of_base != NULL && d->err == OK) {
        d->err = d->content->next_of_base(d->content->context, &d->old, d->why);
    }
}

/* Notes the keys of the base below this one as deleted; with an empty key, all that are left. */
static void write_deletions(struct difference *d, struct bytes key)
{
    while (d->err == OK && d->old.key.n != 0 &&
           (key.n == 0 || bytes_compare(d->old.key, key) < 0)) {
        backup_write(d->file, &(struct backup_record){.key = d->old.key, .is_deleted = true});
        d->content->deleted++;
        pass_old(d);
    }
}

static void show_progress(struct difference *d, const char *phase, uint64_t n)
{
    if (n % PACE_RECORDS == 0) {
        d->progress.what = phase;
        backup_progress_show(&d->progress, n);
    }
}

static void show_verified(void *difference, uint64_t objects_n)
{
    show_progress(difference, "verifying", objects_n);
}

static bool write_record(void *difference, const struct stored_record *r)
{
    const struct backup_record now = {r->key, r->value, r->expires_ms, .kind = (uint8_t)r->kind};
    struct difference *d = difference;

    write_deletions(d, now.key);
    if (!is_same(&d->old, &now)) {
        backup_write(d->file, &now);
        d->content->changed++;
    }
    if (bytes_equal(d->old.key, now.key)) {
        pass_old(d);
    }
    show_progress(d, "backup", ++d->content->records);
    return d->err == OK && d->file->err == OK;
}

/* BAK-9: the root stays, so that whoever verifies or restores the file learns what it lacks. */
static void write_broken(void *difference, const struct stored_record *root)
{
    struct backup_content *c = ((struct difference *)difference)->content;

    c->broken_n++;
    if (c->on_broken != NULL) {
        c->on_broken(c->context, root);
    }
    (void)write_record(difference, root);
}

static enum err write_records(struct backup_content *c, struct backup_scan *scan,
                              struct sealed_file *s, struct explain *why)
{
    struct difference d = {.content = c, .file = s, .why = why};
    struct live_filter filter = {write_record, write_broken, show_verified, &d,
                                 .spool.create_file = scratch_open};
    const uint64_t began_ms = clock_now_ms();
    bool goes_on = true;
    enum err err = OK;

    pass_old(&d);
    for (uint64_t n = 1; goes_on && scan->record.key.n != 0; n++) {
        const struct stored_record r = stored_record_of_backup(&scan->record);

        goes_on = live_filter_add(&filter, &r) && (err = backup_scan_next(scan, why)) == OK;
        show_progress(&d, "reading", n);
        if (n % PACE_RECORDS == 0) {
            pace(c, n, began_ms);
        }
    }
    backup_scan_close(scan); /* The replicas need not keep their undo logs any longer. */
    if (goes_on && live_filter_finish(&filter)) {
        write_deletions(&d, (struct bytes){0});
    }
    err = record_spool_status(&filter.spool, why) == AVO_OK ? err : ERR_IO;
    record_spool_clear(&filter.spool);
    return err != OK ? err : d.err;
}

enum err backup_content_write(struct backup_content *c, struct backup_head *head,
                              struct sealed_file *s, struct explain *why)
{
    struct backup_scan scan;
    enum err err;

    head->at_ms = clock_wall_ms();
    backup_write_head(s, head);
    err = backup_scan_open(c->client, (struct bytes){head->prefix, head->prefix_len}, c->mode,
                           c->timeout_ms, &scan, why);
    if (err == OK) {
        err = write_records(c, &scan, s, why);
    }
    c->is_one_instant = scan.range.is_one_instant;
    c->is_lost = scan.range.is_lost;
    backup_scan_close(&scan);
    backup_progress_end();
    return err;
}
