// SPDX-License-Identifier: Apache-2.0
#include "cli/restore_rewind.h"

#include "admin/backup/backup_scan.h"
#include "admin/objects/object_fetch.h"
#include "admin/objects/page_collector.h"
#include "client/flush.h"
#include "os/json_field.h"
#include "trusted/wire/key_space.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

/* Deadlines are computed from times to live, so two readings of one differ a little. */
enum { DEADLINE_SLACK_MS = 2000 };

static const char *const change_names[REWIND_CHANGES] = {"create", "revert", "remove", "unchanged"};

/* ---- the plan ---- */

static void note_change(struct rewind *w, enum rewind_change change, const struct stored_record *r)
{
    const struct stored_record name = {.key = r->key};
    json_t *example;

    if (change == (w->frees_memory ? REWIND_REVERT : REWIND_REMOVE)) {
        record_spool_append(&w->to_remove, &name);
    }
    if (w->frees_memory && (change == REWIND_CREATE || change == REWIND_REVERT)) {
        record_spool_add(&w->to_write, &name);
    }
    if (++w->keys_n[change] > REWIND_EXAMPLES || change == REWIND_UNCHANGED) {
        return;
    }
    example = key_json_of(r);
    (void)json_object_set_new(example, "change", json_string(change_names[change]));
    (void)json_object_set_new(example, "label", json_string(key_label_of(r).text));
    (void)json_array_append_new(w->examples, example);
}

static bool deadlines_agree(uint64_t a_ms, uint64_t b_ms)
{
    if (a_ms == 0 || b_ms == 0) {
        return a_ms == b_ms;
    }
    return a_ms < b_ms + DEADLINE_SLACK_MS && b_ms < a_ms + DEADLINE_SLACK_MS;
}

/* Pages go with their object, and keys of the cluster's own belong to no prefix. */
static void note_only_in_cluster(struct rewind *w, const struct backup_record *held)
{
    const struct stored_record r = stored_record_of_backup(held);

    if ((key_space_of(r.key) < KEY_SPACE_DATABASES || key_space_of(r.key) == KEY_SPACE_INDEXES) &&
        key_space_has_prefix(r.key, w->prefix)) {
        note_change(w, REWIND_REMOVE, &r);
    }
}

/* `held` is NULL if the cluster lacks the key. */
static void note_in_backup(struct rewind *w, const struct backup_record *b,
                           const struct backup_record *held)
{
    const struct stored_record wanted = stored_record_of_backup(b);
    struct stored_record present;
    uint32_t index;

    if (stored_is_page(&wanted)) {
        record_spool_add(&w->undecided, &wanted);
        return;
    }
    if (held == NULL) {
        note_change(w, REWIND_CREATE, &wanted);
        return;
    }
    present = stored_record_of_backup(held);
    if (stored_needs_spool(&wanted) || stored_needs_spool(&present)) {
        record_spool_add(&w->undecided, &wanted);
        if (record_spool_find(&w->undecided, wanted.key, &index)) {
            w->undecided.entries[index].is_marked =
                !deadlines_agree(b->expires_ms, held->expires_ms);
        }
    } else {
        const bool is_equal = held->kind == b->kind && bytes_equal(held->value, b->value) &&
                              deadlines_agree(b->expires_ms, held->expires_ms);

        note_change(w, is_equal ? REWIND_UNCHANGED : REWIND_REVERT, &wanted);
    }
}

/* Both sides are sorted by their stored keys. */
static enum err merge(struct rewind *w, struct backup_scan *held, struct explain *why)
{
    struct backup_progress progress = {.what = "comparing"};
    struct backup_record b;
    uint64_t n = 0;
    enum err err;

    while ((err = w->next(w->from, &b, why)) == OK) {
        while (held->record.key.n != 0 && bytes_compare(held->record.key, b.key) < 0) {
            note_only_in_cluster(w, &held->record);
            TRY(backup_scan_next(held, why));
        }
        if (bytes_equal(held->record.key, b.key)) {
            note_in_backup(w, &b, &held->record);
            TRY(backup_scan_next(held, why));
        } else {
            note_in_backup(w, &b, NULL);
        }
        backup_progress_show(&progress, ++n);
    }
    if (err != ERR_NOT_FOUND) {
        return err;
    }
    while (held->record.key.n != 0) {
        note_only_in_cluster(w, &held->record);
        TRY(backup_scan_next(held, why));
    }
    return OK;
}

/* An object that is broken in the backup is not written, and so stays as it is. An entry
 * is marked if its deadline differs. */
static enum avo_status compare_objects(struct rewind *w)
{
    enum avo_status status = AVO_OK;

    for (uint32_t i = 0; i < w->undecided.n && status == AVO_OK; i++) {
        enum object_comparison found = OBJECT_EQUAL;
        struct stored_object o;

        if (w->undecided.entries[i].is_page) {
            continue;
        }
        if (!stored_object_open(&o, &w->undecided, i) || !stored_object_verify(&o)) {
            /* The attempt to write it reports that it is broken. */
            record_spool_add(&w->to_write, &(struct stored_record){.key = o.root.key});
        } else if (w->undecided.entries[i].is_marked) {
            found = OBJECT_DIFFERS;
        } else {
            status = object_compare(&w->tool, &o, &found);
        }
        if (status == AVO_CONFLICT) { /* It changes faster than it can be read. */
            status = AVO_OK;
            found = OBJECT_DIFFERS;
        }
        note_change(w, found == OBJECT_EQUAL ? REWIND_UNCHANGED : REWIND_REVERT, &o.root);
        stored_object_close(&o);
    }
    return status == AVO_OK ? record_spool_status(&w->undecided, &w->tool.why) : status;
}

enum err rewind_plan(struct rewind *w, struct explain *why)
{
    struct backup_scan held = {0};
    enum err err;

    w->examples = json_array();
    w->to_remove.create_file = w->to_write.create_file = w->undecided.create_file =
        w->tool.create_file;
    err = backup_scan_open(w->tool.client, w->prefix, RANGE_KEY_BY_KEY, 0, &held, why);
    if (err == OK) {
        err = merge(w, &held, why);
    }
    backup_scan_close(&held);
    backup_progress_end();
    if (err == OK && (compare_objects(w) != AVO_OK ||
                      record_spool_status(&w->to_remove, &w->tool.why) != AVO_OK ||
                      record_spool_status(&w->to_write, &w->tool.why) != AVO_OK)) {
        *why = w->tool.why;
        err = ERR_UNAVAILABLE;
    }
    record_spool_clear(&w->undecided);
    return err;
}

static void print_change(const struct rewind *w, enum rewind_change change, const char *meaning)
{
    const json_t *example;
    size_t i;

    cli_print("%s: %" PRIu64 " keys%s\n", change_names[change], w->keys_n[change], meaning);
    json_array_foreach(w->examples, i, example)
    {
        if (field_is(example, "change", change_names[change])) {
            cli_print("  %s\n", field_text(example, "label"));
        }
    }
    if (change != REWIND_UNCHANGED && w->keys_n[change] > REWIND_EXAMPLES) {
        cli_print("  and %" PRIu64 " more\n", w->keys_n[change] - REWIND_EXAMPLES);
    }
}

void rewind_describe(const struct rewind *w, json_t *object)
{
    json_t *plan, *example;
    size_t i;

    if (object == NULL) {
        print_change(w, REWIND_CREATE, ", which have been deleted since");
        print_change(w, REWIND_REVERT, ", whose value or time to live has changed since");
        print_change(w, REWIND_REMOVE, ", which were created since or would have expired");
        print_change(w, REWIND_UNCHANGED, "");
        return;
    }
    plan = json_pack("{s:O}", "examples", w->examples);
    json_array_foreach(w->examples, i, example)
    {
        (void)json_object_del(example, "label");
    }
    for (i = 0; i < REWIND_CHANGES; i++) {
        field_set_unsigned(plan, change_names[i], w->keys_n[i]);
    }
    (void)json_object_set_new(object, "plan", plan);
}

bool rewind_is_confirmed(const struct cli *c)
{
    char answer[16];

    if (c->json || !isatty(STDIN_FILENO)) {
        return false;
    }
    (void)fflush(stdout);
    (void)fputs("Make these changes? [y/N] ", stderr);
    return fgets(answer, sizeof(answer), stdin) != NULL &&
           (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0);
}

/* ---- removing ---- */

struct removal {
    struct record_spool *keys;
    uint64_t offsets[TOOL_BATCH_MAX];
};

static bool prepare_removal(void *context, size_t i, struct avo_request *r, uint8_t *key)
{
    const struct removal *removal = context;
    uint64_t offset = removal->offsets[i];
    struct stored_record record;

    if (!record_spool_read(removal->keys, &offset, &record)) {
        return false;
    }
    bytes_copy(key, record.key);
    *r = (struct avo_request){.op = AVO_DELETE, .key = key, .key_len = record.key.n};
    return true;
}

enum err rewind_remove_keys(struct rewind *w, struct explain *why)
{
    struct backup_progress progress = {
        .what = "removing", .total = w->keys_n[w->frees_memory ? REWIND_REVERT : REWIND_REMOVE]};
    const uint64_t generation = avo_generation(w->tool.client);
    struct removal removal = {.keys = &w->to_remove};
    struct tool_batch batch = {.prepare = prepare_removal, .context = &removal};
    enum avo_status status = AVO_OK;
    uint64_t offset = 0, done_n = 0;

    do {
        struct stored_record unused;

        for (batch.n = 0; batch.n < TOOL_BATCH_MAX; batch.n++) {
            removal.offsets[batch.n] = offset;
            if (!record_spool_read(&w->to_remove, &offset, &unused)) {
                break;
            }
        }
        status = tool_run_batch(&w->tool, &batch);
        done_n += batch.n;
        backup_progress_show(&progress, done_n);
    } while (status == AVO_OK && batch.n == TOOL_BATCH_MAX);
    backup_progress_end();
    if (status == AVO_OK) {
        status = record_spool_status(&w->to_remove, &w->tool.why);
    }
    if (status == AVO_OK && done_n > 0) {
        status = tool_explain(&w->tool, client_flush(w->tool.client, generation));
    }
    if (status == AVO_OK && w->frees_memory) { /* No gateway need be running to sweep them. */
        status = pages_collect(&w->tool, w->prefix, &(struct page_collection){0});
    }
    *why = w->tool.why;
    if (status == AVO_OK) {
        return OK;
    }
    return status == AVO_REFUSED ? ERR_POLICY : ERR_UNAVAILABLE;
}

/* Pages are written only with their root, so all of them may pass. If the list cannot be read, the
 * key is written, which does no harm. */
bool rewind_lacks(struct rewind *w, const struct backup_record *b)
{
    const struct stored_record r = stored_record_of_backup(b);

    return stored_is_page(&r) || record_spool_find(&w->to_write, r.key, &(uint32_t){0}) ||
           w->to_write.error != 0;
}

void rewind_close(struct rewind *w)
{
    record_spool_clear(&w->to_write);
    json_decref(w->examples);
    record_spool_clear(&w->to_remove);
}
