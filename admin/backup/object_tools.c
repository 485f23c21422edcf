// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/object_tools.h"

#include "admin/backup/backup_scan.h"
#include "admin/backup/scratch.h"
#include "admin/cli.h"
#include "gateway/objects/long_key.h"
#include "trusted/crypto/kdf.h"

#include <stdlib.h>

enum { TIMEOUT_DEFAULT_MS = 5000, TIMEOUTS_PER_STEP = 3, SNAPSHOT_ATTEMPTS = 3 };
enum { LABEL_KEY_BYTES = 100, PROGRESS_RECORDS = 256 };

enum err backup_read_prefix(const char *word, bool is_hex, struct backup_head *to,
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

/* ---- names ---- */

/* Any writer of an alias can store the name of another key there. */
static struct bytes name_of(const struct stored_record *r)
{
    const struct bytes stored = key_space_strip(r->key), name = stored_user_view(r).key;

    return key_is_alias(stored) && alias_has_name(stored, name, sha256) ? name : stored;
}

struct key_label key_label_of(const struct stored_record *r)
{
    const struct bytes key = name_of(r);
    const unsigned db = key_space_of(r->key) % KEY_SPACE_DATABASES;
    struct key_label label = {{0}};
    FILE *f = fmemopen(label.text, sizeof(label.text) - 1, "w");

    if (f != NULL) {
        (void)fputc('\'', f);
        escape_write(f, key.p, key.n < LABEL_KEY_BYTES ? key.n : LABEL_KEY_BYTES, ESCAPE_LINE);
        (void)fputs(key.n > LABEL_KEY_BYTES ? "...'" : "'", f);
        if (db != 0) {
            (void)fprintf(f, " in database %u", db);
        }
        (void)fclose(f);
    }
    return label;
}

json_t *key_json_of(const struct stored_record *r)
{
    const struct bytes key = name_of(r);
    json_t *o = json_pack("{s:i}", "db", (int)key_space_of(r->key));

    cli_json_bytes(o, "key", key.p, key.n);
    return o;
}

void broken_list_add(void *list, const struct stored_record *root)
{
    struct broken_list *l = list;

    backup_progress_end();
    cli_error("%s is broken: a part of its value is missing or malformed", key_label_of(root).text);
    l->keys = l->keys == NULL ? json_array() : l->keys;
    (void)json_array_append_new(l->keys, key_json_of(root));
    l->n++;
}

void broken_list_to_json(const struct broken_list *l, json_t *to)
{
    (void)json_object_set_new(to, "broken", l->keys == NULL ? json_array() : json_incref(l->keys));
}

void broken_list_clear(struct broken_list *l)
{
    json_decref(l->keys);
    *l = (struct broken_list){0};
}

/* ---- snapshots ---- */

static void show_progress(void *context, const char *phase, uint64_t records_n)
{
    static struct backup_progress line; /* A process has one terminal. */

    (void)context;
    line.what = phase;
    backup_progress_show(&line, records_n);
}

/* AVO_CONFLICT: the snapshot was lost, and another one may succeed. */
static enum avo_status read_snapshot(struct tool_client *t, struct bytes prefix,
                                     void (*take)(void *to, const struct stored_record *r),
                                     void *to)
{
    const struct avo_scan_options options = {.prefix = prefix.p,
                                             .prefix_len = prefix.n,
                                             .flags = AVO_SCAN_VALUES | AVO_SCAN_TTL |
                                                      AVO_SCAN_ANY_KIND | SNAPSHOT_SCAN_ALL_SPACES};
    struct snapshot_scan_entry e;
    struct range_scan scan;
    enum avo_status status = range_scan_open(t->client, &options, RANGE_ONE_INSTANT,
                                             t->retry_ms / TIMEOUTS_PER_STEP, &scan, &t->why);

    for (uint64_t n = 1;
         status == AVO_OK && (status = range_scan_next(&scan, &e, &t->why)) == AVO_OK; n++) {
        take(to, &(struct stored_record){e.key, e.value, e.expires_ms, e.kind});
        if (n % PROGRESS_RECORDS == 0) {
            show_progress(NULL, "reading", n);
        }
    }
    range_scan_close(&scan);
    backup_progress_end();
    return scan.is_lost ? AVO_CONFLICT : status == AVO_NOT_FOUND ? AVO_OK : status;
}

struct wanted_object {
    struct bytes key, owner; /* The second is the user's key as the keys of pages hold it. */
    struct record_spool *spool;
};

static void take_if_wanted(void *wanted, const struct stored_record *r)
{
    const struct wanted_object *w = wanted;

    if (bytes_equal(r->key, w->key) ||
        (key_space_of(r->key) == KEY_SPACE_PAGES + key_space_of(w->key) &&
         bytes_equal(key_space_user_key(r->key), w->owner))) {
        record_spool_add(w->spool, r);
    }
}

static enum avo_status read_object(struct tool_client *t, struct bytes key, struct record_spool *to)
{
    struct wanted_object w = {key, key_space_strip(key), to};

    w.owner.n = page_owner_is_truncated(key) ? PAGE_OWNER_MAX : w.owner.n;
    return read_snapshot(t, w.owner, take_if_wanted, &w);
}

struct tool_client tool_client_of(struct avo_client *client, uint64_t timeout_ms)
{
    return (struct tool_client){.client = client,
                                .retry_ms = TIMEOUTS_PER_STEP *
                                            (timeout_ms == 0 ? TIMEOUT_DEFAULT_MS : timeout_ms),
                                .create_file = scratch_open,
                                .read_snapshot = read_object};
}

/* ---- checks ---- */

struct object_check object_check_for(struct broken_list *l)
{
    return (struct object_check){.broken = broken_list_add,
                                 .progress = show_progress,
                                 .context = l,
                                 .spool.create_file = scratch_open};
}

static void take_for_check(void *check, const struct stored_record *r)
{
    object_check_add(check, r);
}

enum avo_status object_check_cluster(struct object_check *c, struct tool_client *t,
                                     struct bytes prefix)
{
    enum avo_status status = AVO_CONFLICT;

    for (int i = 0; i < SNAPSHOT_ATTEMPTS && status == AVO_CONFLICT; i++) {
        record_spool_clear(&c->spool);
        c->keys_n = c->objects_n = 0;
        status = read_snapshot(t, prefix, take_for_check, c);
    }
    return status == AVO_OK ? object_check_verify(c, &t->why) : status;
}
