// SPDX-License-Identifier: Apache-2.0
/* What a restore checks before it writes: the whole backup, and the keys that it meets (BAK-6). */
#include "admin/backup/backup_scan.h"
#include "admin/backup/interrupt.h"
#include "admin/objects/object_fetch.h"
#include "cli/restore.h"
#include "client/embed.h"
#include "common/level.h"
#include "os/clock.h"
#include "trusted/config/explain.h"
#include "trusted/wire/key_space.h"

#include <inttypes.h>

enum { EXPIRY_SLACK_MS = 1000 }; /* The node has a clock of its own. */

enum err restore_next(struct restore *r, struct backup_record *ret, uint64_t *ret_ttl_ms,
                      struct explain *why)
{
    for (;;) {
        uint64_t now_ms;

        if (interrupt_is_pending()) {
            explain(why, "stopped by a signal");
            return ERR_UNAVAILABLE;
        }
        TRY(backup_chain_next(&r->choice.chain, ret, why));
        if (ret->key.n == 0) {
            return ERR_NOT_FOUND;
        }
        /* The access log of a cluster holds only what its own gateways have written. */
        if (key_is_of_access_log(ret->key) ||
            !key_space_has_prefix(ret->key,
                                  (struct bytes){r->wanted.prefix, r->wanted.prefix_len})) {
            continue;
        }
        now_ms = ret->expires_ms == 0 ? 0 : clock_wall_ms();
        if (ret->expires_ms == 0 || ret->expires_ms > now_ms) {
            *ret_ttl_ms = ret->expires_ms - now_ms;
            return OK;
        }
        r->expired++;
    }
}

static void note_conflict(struct restore *r, const struct stored_record *record)
{
    if (r->conflicts++ == 0) {
        r->first_conflict = key_label_of(record);
    }
}

static void compare_record(struct restore *r, const struct backup_record *held,
                           const struct backup_record *b)
{
    const struct stored_record ours = stored_record_of_backup(b);
    const struct stored_record theirs = stored_record_of_backup(held);
    const bool exists = bytes_equal(held->key, b->key);

    if (stored_is_page(&ours) ||
        (exists && (stored_needs_spool(&ours) || stored_needs_spool(&theirs)))) {
        record_spool_add(&r->undecided, &ours);
    } else if (exists ? held->kind != b->kind || !bytes_equal(held->value, b->value)
                      : r->expects_all && (b->expires_ms == 0 ||
                                           b->expires_ms > clock_wall_ms() + EXPIRY_SLACK_MS)) {
        note_conflict(r, &ours);
    }
}

/* A broken object is no conflict: that of the cluster is replaced, and that of the backup is not
 * written. */
static enum err refuse_conflicts(struct restore *r, struct explain *why)
{
    struct tool_client tool = tool_client_of(r->client, r->cli->timeout_ms);
    struct backup_progress progress = {.what = "comparing"};
    enum avo_status status = AVO_OK;

    for (uint32_t i = 0; i < r->undecided.n && status == AVO_OK && !interrupt_is_pending(); i++) {
        enum object_comparison found;
        struct stored_object o;

        if (r->undecided.entries[i].is_page) {
            continue;
        }
        if (stored_object_open(&o, &r->undecided, i) && stored_object_verify(&o) &&
            (status = object_compare(&tool, &o, &found)) == AVO_OK && found == OBJECT_DIFFERS) {
            note_conflict(r, &o.root);
        }
        stored_object_close(&o);
        backup_progress_show(&progress, i);
    }
    if (status != AVO_OK || record_spool_status(&r->undecided, &tool.why) != AVO_OK) {
        *why = tool.why;
        return ERR_UNAVAILABLE;
    }
    if (r->expects_all && r->conflicts != 0) {
        explain(why,
                "%" PRIu64 " keys differ from the backup after the restore, first %.150s; keep the "
                "backup, and report this as a bug",
                r->conflicts, r->first_conflict.text);
        return ERR_INTEGRITY;
    }
    explain(why,
            "the cluster holds other values for %" PRIu64 " of the backup's keys, first %.150s; "
            "choose with --existing keep or --existing replace",
            r->conflicts, r->first_conflict.text);
    return r->conflicts == 0 ? OK : ERR_POLICY;
}

/* Reads the backup to its end, beside what the cluster holds if `held` is open. */
static enum err survey(struct restore *r, struct backup_scan *held, struct explain *why)
{
    struct backup_progress progress = {.what = "checking"};
    struct backup_record b;
    const bool may_conflict = held->record.key.n != 0 || r->expects_all;
    size_t longest = 0;
    enum err err;

    while ((err = restore_next(r, &b, &(uint64_t){0}, why)) == OK) {
        const struct stored_record record = stored_record_of_backup(&b);

        if (client_format_level(r->client) < LEVEL_0_9 && stored_needs_level_8(&record)) {
            explain(why, "the backup cannot be restored: " STORED_LEVEL_REFUSAL);
            return ERR_USAGE;
        }
        while (held->record.key.n != 0 && bytes_compare(held->record.key, b.key) < 0) {
            TRY(backup_scan_next(held, why));
        }
        if (may_conflict) {
            compare_record(r, &held->record, &b);
        }

        r->memory += restore_memory_of(&b);
        longest = b.value.n > longest ? b.value.n : longest;
        backup_progress_show(&progress, ++r->records);
    }
    TRY(err == ERR_NOT_FOUND ? OK : err);
    TRY(backup_origin_check(r->cli, &r->choice.chain, &r->source.trust, &r->is_proven, why));
    /* A rewind may still have keys to remove. */
    if (r->wanted.prefix_len != 0 && r->records + r->expired == 0 && !r->rewinds &&
        !r->expects_all) {
        return restore_refuse_prefix(r, why);
    }
    if (longest > avo_value_max(r->client)) {
        explain(why, "a value has %zu bytes, and this cluster takes at most %zu (value_max)",
                longest, avo_value_max(r->client));
        return ERR_USAGE;
    }
    return OK;
}

enum err restore_refuse_prefix(const struct restore *r, struct explain *why)
{
    const struct stored_record prefix = {.key = {r->wanted.prefix, r->wanted.prefix_len}};
    const bool is_like_pattern = memchr(prefix.key.p, '*', prefix.key.n) != nullptr;

    explain(why, "no key of the backup%s begins with %.150s; %s",
            r->rewinds ? " or of the cluster" : "", key_label_of(&prefix).text,
            is_like_pattern ? "--prefix takes no pattern, so give only the beginning of the keys"
                            : "check --prefix, or use another backup");
    return ERR_NOT_FOUND;
}

enum err restore_check(struct restore *r, struct explain *why)
{
    const struct backup_head *taken = &r->choice.chain.link[0].reader.head;
    const struct backup_head *h = taken->prefix_len > r->wanted.prefix_len ? taken : &r->wanted;
    struct backup_scan held = {0};
    enum err err = OK;

    if (r->existing == REFUSE) {
        err = backup_scan_open(r->client, (struct bytes){h->prefix, h->prefix_len},
                               RANGE_KEY_BY_KEY, 0, &held, why);
    }
    err = err == OK ? survey(r, &held, why) : err;
    backup_scan_close(&held);
    err = err == OK ? refuse_conflicts(r, why) : err;
    record_spool_clear(&r->undecided);
    backup_progress_end();
    return err;
}
