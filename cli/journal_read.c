// SPDX-License-Identifier: Apache-2.0
#include "cli/journal_read.h"

#include "admin/backup/object_tools.h"
#include "admin/backup/scratch.h"
#include "admin/cli.h"
#include "admin/objects/live_filter.h"
#include "cli/data/export.h"
#include "common/arithmetic.h"
#include "common/slots.h"
#include "os/clock.h"
#include "trusted/journal/journal.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/copy_wire.h"
#include "trusted/wire/disk_wire.h"
#include "trusted/wire/value_head.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <search.h>
#include <stdlib.h>
#include <unistd.h>

/* The clock begins far from 0, because a correction of the date may set it back (EXP-13). */
constexpr uint64_t CLOCK_ORIGIN_MS = UINT64_C(1) << 52;

/* The newest entry of a key. Its key and value follow it in the same block. */
struct item {
    struct copy_entry entry;
    uint8_t group;
    uint64_t life;    /* of its group; an entry of an earlier one is void */
    uint64_t ends_ms; /* when its time to live ends, on the journal's clock; 0: never */
};

struct reading {
    int fd[JOURNAL_FILES];
    int error;
    void *tree;
    struct slot_rule rule;
    uint32_t groups_n;            /* after the last split */
    uint64_t life[UINT8_MAX + 1]; /* by group, in the shard that is being read */
    /* The clock of that shard's timers (DUR-21), and the Unix time that it shows, or 0 (DUR-34). */
    uint64_t clock_ms, date_ms;
    FILE *to;
    struct journal_counts counts;
    struct live_filter filter;
};

static int compare(const void *a, const void *b)
{
    const struct bytes x = ((const struct item *)a)->entry.key,
                       y = ((const struct item *)b)->entry.key;
    int order = memcmp(x.p, y.p, x.n < y.n ? x.n : y.n);

    return order != 0 ? order : (x.n > y.n) - (x.n < y.n);
}

static bool read_at(void *reading, unsigned file, uint64_t at, struct mbytes to)
{
    struct reading *r = reading;
    ssize_t n = r->fd[file] < 0 ? 0 : TEMP_FAILURE_RETRY(pread(r->fd[file], to.p, to.n, (off_t)at));

    r->error = n < 0 ? errno : r->error;
    return n == (ssize_t)to.n;
}

static struct value_head head_of(const struct copy_entry *e)
{
    return e->headed ? value_head_decode(e->value.p) : (struct value_head){0};
}

static bool has_same_lease(const struct copy_entry *a, const struct copy_entry *b)
{
    const struct value_head x = head_of(a), y = head_of(b);

    return x.ttl_ms != 0 && y.ttl_ms != 0 &&
           tag_compare(value_lease(a->tag, &x), value_lease(b->tag, &y)) == 0;
}

/* The head of this entry says how much time its lease has left. */
static void shorten_timer(struct reading *r, const struct copy_entry *e)
{
    struct item *const *at = tfind(&(struct item){.entry = *e}, &r->tree, compare);

    if (at != NULL && has_same_lease(&(*at)->entry, e)) {
        (*at)->ends_ms = lesser((*at)->ends_ms, r->clock_ms + head_of(e).watch.ends_ms);
    }
}

static enum err take(struct reading *r, uint8_t group, const struct copy_entry *e)
{
    const uint64_t ttl_ms = head_of(e).ttl_ms;
    struct item *item = malloc(sizeof(*item) + e->key.n + e->value.n), **at;
    uint8_t *bytes;

    if (item == NULL) {
        return ERR_FULL;
    }
    bytes = (uint8_t *)(item + 1);
    *item = (struct item){*e, group, r->life[group], ttl_ms == 0 ? 0 : r->clock_ms + ttl_ms};
    item->entry.key.p = memcpy(bytes, e->key.p, e->key.n);
    item->entry.value.p =
        e->value.n == 0 ? bytes : memcpy(bytes + e->key.n, e->value.p, e->value.n);
    at = tsearch(item, &r->tree, compare);
    /* Records stand in the order in which the store changed, so the last one counts. */
    if (at == NULL) {
        free(item);
    } else if (*at != item) {
        item->ends_ms = has_same_lease(&(*at)->entry, e) ? (*at)->ends_ms : item->ends_ms;
        free(*at);
        *at = item;
    }
    return at == NULL ? ERR_FULL : OK;
}

/* GROW-11: the groups have other numbers from here on. */
static void renumber(const void *node, VISIT visit, void *reading)
{
    struct item *item = *(struct item *const *)node;
    const struct reading *r = reading;

    if (visit == postorder || visit == leaf) {
        item->entry.tombstone |= item->life != r->life[item->group];
        item->group = (uint8_t)slot_run(slot_of(&r->rule, item->entry.key), r->groups_n);
        item->life = 0;
    }
}

/* STG-12: the record also has the results that a newer entry has kept out of the store. */
static enum err take_commit(struct reading *r, uint8_t group, struct reader *record)
{
    const struct tag tag = get_tag(record);

    (void)commit_name_get(record);
    for (struct commit_item m; commit_item_next(record, &m);) {
        const struct copy_entry e = {.tag = commit_result_tag(&m, tag),
                                     .tombstone = commit_item_has(&m, COMMIT_DELETES),
                                     .headed = (m.form & COMMIT_HAS_HEAD) != 0,
                                     .key = m.key,
                                     .value = m.value};
        struct item *const *old = tfind(&(struct item){.entry = e}, &r->tree, compare);

        if (e.headed && !value_head_is_legal(e.value)) {
            return ERR_MALFORMED;
        }
        if (old == NULL || (*old)->life != r->life[(*old)->group] ||
            tag_compare((*old)->entry.tag, e.tag) < 0) {
            TRY(take(r, group, &e));
        }
    }
    return record->failed ? ERR_MALFORMED : OK;
}

/* Proposals and commits that were only accepted (DISK_NOTES) are left out, because one journal
 * cannot tell their verdict. */
static enum err on_record(void *reading, struct bytes record)
{
    struct reader rest = {.rest = record};
    enum disk_record kind = get_u8(&rest);
    uint8_t group = get_u8(&rest);
    struct reading *r = reading;
    struct copy_entry e;

    if (kind == DISK_COMMIT) {
        return take_commit(r, group, &rest);
    }
    if (kind == DISK_TIME || kind == DISK_DATE) {
        const uint64_t passed_ms = get_u64(&rest);

        r->clock_ms += passed_ms;
        r->date_ms += r->date_ms == 0 ? 0 : passed_ms;
        r->date_ms = kind == DISK_DATE ? get_u64(&rest) : r->date_ms;
    }
    if (kind == DISK_TIMER && copy_entry_get(&rest, &e) && !e.accepted &&
        e.value.n >= VALUE_HEAD_LEN) {
        shorten_timer(r, &e);
    }
    if (kind == DISK_GROUPS && group != 0) {
        const uint8_t tags = get_u8(&rest);

        r->groups_n = group;
        r->rule.shards_by_key = tags == DISK_GROUP_HASH_TAGS;
        r->rule.uses_hash_tags = tags == DISK_HASH_TAGS || r->rule.shards_by_key;
        twalk_r(r->tree, renumber, r);
        memset(r->life, 0, sizeof(r->life));
    }
    r->life[group] += kind == DISK_GROUP_EMPTY;
    while ((kind == DISK_ENTRIES || kind == DISK_PAGE || kind == DISK_DROP) && rest.rest.n > 0) {
        if (!copy_entry_get(&rest, &e) || (e.headed && !value_head_is_legal(e.value))) {
            return ERR_MALFORMED;
        }
        e.tombstone |= kind == DISK_DROP;
        TRY(e.accepted || e.damaged || txn_is_record_key(e.key) ? OK : take(r, group, &e));
        if (kind == DISK_PAGE && !e.accepted) {
            shorten_timer(r, &e);
        }
    }
    return OK;
}

/* Its `expires_ms` is Unix time. */
static bool write_record(void *reading, const struct stored_record *s)
{
    struct reading *r = reading;
    const struct record record = export_record_dated(s);

    records_write(r->to, &record);
    r->counts.keys++;
    return true;
}

static void note_incomplete(void *reading, const struct stored_record *root)
{
    cli_error("%s was left out: this journal has only a part of it", key_label_of(root).text);
    ((struct reading *)reading)->counts.incomplete++;
}

/* A journal without dates is taken to end now. */
static uint64_t date_of(const struct reading *r, const struct item *item)
{
    const uint64_t end_date_ms = r->date_ms != 0 ? r->date_ms : clock_wall_ms();

    if (item->ends_ms == 0) {
        return 0;
    }
    return item->ends_ms > r->clock_ms
               ? end_date_ms + lesser(item->ends_ms - r->clock_ms, INT64_MAX - end_date_ms)
               : end_date_ms - lesser(r->clock_ms - item->ends_ms, end_date_ms - 1);
}

static void write_item(const void *node, VISIT visit, void *reading)
{
    const struct item *item = *(const struct item *const *)node;
    const struct copy_entry *e = &item->entry;
    struct bytes value = value_body(e->headed, e->value);
    struct reading *r = reading;
    const struct value_head head = head_of(e);
    struct txn_step step;

    if ((visit != postorder && visit != leaf) || e->tombstone ||
        item->life != r->life[item->group]) {
        return;
    }
    if (head.is_intent) {
        txn_step_decode(value, &step);
        value = step.before;
        r->counts.in_transaction++;
    }
    if (!head.was_absent) {
        (void)live_filter_add(&r->filter, &(struct stored_record){e->key, value, date_of(r, item),
                                                                  (enum avo_kind)head.kind});
    }
}

static enum err load_shard(struct reading *r, const struct journal_source *from, uint32_t shard,
                           struct aead *aead)
{
    struct journal_config config = {
        .disk = {.ctx = r, .read = read_at}, .keys = from->keys, .shard = shard};
    struct mbytes room = {.n = (size_t)from->value_max + value_intent_extra(from->value_max) +
                               2 * (size_t)JOURNAL_BLOCK};
    struct journal *j = aligned_alloc(_Alignof(struct journal), sizeof(*j));
    enum err err = ERR_FULL;

    for (int i = 0; i < JOURNAL_FILES; i++) {
        char path[PATH_MAX + 32];

        (void)snprintf(path, sizeof(path), "%s/shard-%u.%c", from->folder, shard, 'a' + i);
        r->fd[i] = open(path, O_RDONLY | O_CLOEXEC);
        r->error = r->fd[i] < 0 && errno != ENOENT ? errno : r->error;
    }
    r->clock_ms = CLOCK_ORIGIN_MS;
    r->date_ms = 0;
    room.p = malloc(room.n);
    if (j != NULL && room.p != NULL) {
        memset(j, 0, sizeof(*j));
        journal_init(j, aead, &config);
        err = journal_load(j, &(struct journal_replay){0, room, on_record, r});
        journal_fini(j);
    }
    for (int i = 0; i < JOURNAL_FILES; i++) {
        (void)close(r->fd[i]);
    }
    wipe(&config, sizeof(config));
    free(room.p);
    free(j);
    return err;
}

enum err journal_export(const struct journal_source *from, FILE *to, struct journal_counts *ret,
                        struct explain *why)
{
    struct aead *aead = aead_open_impl(AEAD_OPENSSL);
    struct reading r = {.to = to, .error = aead == NULL ? ENOMEM : 0};
    bool is_begun = false;

    memcpy(r.rule.cluster_id, from->cluster_id, sizeof(r.rule.cluster_id));
    r.filter = (struct live_filter){write_record, note_incomplete, .context = &r,
                                    .spool.create_file = scratch_open};
    for (uint32_t i = 0; i < from->shards && r.error == 0; i++) {
        enum err err = load_shard(&r, from, i, aead);

        r.error = err == ERR_FULL ? ENOMEM : r.error;
        r.counts.damaged_shards += err != OK;
        if (!is_begun && r.error == 0 && err != ERR_NOT_FOUND) {
            records_write_first(to);
            is_begun = true;
        }
        if (r.error == 0) {
            twalk_r(r.tree, write_item, &r);
        }
        tdestroy(r.tree, free);
        r.tree = NULL;
    }
    aead_close_impl(aead);
    if (r.error == 0 && !live_filter_finish(&r.filter)) {
        (void)record_spool_status(&r.filter.spool, why);
        record_spool_clear(&r.filter.spool);
        return ERR_IO;
    }
    record_spool_clear(&r.filter.spool);
    if (r.error != 0) {
        explain(why, "cannot read the journal in %s: %s", from->folder, strerror(r.error));
        return ERR_IO;
    }
    if (!is_begun) {
        explain(why,
                "%s holds no block of this journal; give its folder, which 'avocado journal list' "
                "names",
                from->folder);
        return ERR_USAGE;
    }
    records_write_last(to, r.counts.keys);
    *ret = r.counts;
    return OK;
}
