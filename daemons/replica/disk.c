// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk.h"

#include "daemons/replica/disk_files.h"
#include "daemons/replica/disk_guard.h"
#include "daemons/replica/disk_health.h"
#include "daemons/replica/disk_load.h"
#include "daemons/replica/disk_marks.h"
#include "daemons/replica/disk_writer.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"

#include <openssl/crypto.h>

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { MARK_PAUSE_US = 1000, GROWTH_BYTES = 32 << 20, UNIT_SPARE = 256 << 10 };
/* Between two marks: in synchronous mode, and while the replica stops. */
enum { MARK_MS = 250, LEAVING_MARK_MS = 50 };
enum { GUARD_MS = 1000, LAST_REPAIR_MS = 60000 };
enum { EXIT_UNAVAILABLE = 3 };

struct disk {
    char folder[PATH_MAX];
    /* These are in OpenSSL's heap, which is private. */
    struct journal_keys *keys;       /* NULL: no disk was granted */
    struct journal_keys *cache_keys; /* of the former journal, until that is read; may be NULL */
    _Atomic uint64_t load_bytes, cache_read_bytes;
    bool is_inherited, counts_downtime, has_thread;
    uint64_t mark_least, ended; /* ended: the least mark of the journals that were loaded */
    uint32_t node, flush_ms, shards_n;
    uint32_t kept; /* the id under which the former journal lies aside; 0: none */
    _Atomic bool is_closed, is_leaving;
    struct disk_marks marks;
    int marks_fd;
    struct disk_user users[SHARDS_MAX];
    struct disk_files files[SHARDS_MAX];
    struct disk_writer *writers[SHARDS_MAX];
    struct disk_health health;
    struct disk_guard guard; /* Its repairs take the lock. */
    pthread_t thread;

    pthread_mutex_t lock; /* over what follows; shards never take it */
    pthread_cond_t stopped;
    bool runs, has_marked;
    uint64_t mark; /* the last one that was flushed in every shard */
    const char *refusal;
    bool is_refusal_sent, is_refusal_told;
};

struct disk *disk_new(const char *folder, uint32_t node)
{
    struct disk *d = calloc(1, sizeof(*d));

    if (d == NULL) {
        return NULL;
    }
    if (folder == NULL) {
        (void)snprintf(d->folder, sizeof(d->folder), "disk/node-%u", node);
    } else {
        (void)snprintf(d->folder, sizeof(d->folder), "%s", folder);
    }
    d->node = node;
    d->marks_fd = -1;
    (void)pthread_mutex_init(&d->marks.lock, NULL);
    (void)pthread_mutex_init(&d->lock, NULL);
    (void)pthread_cond_init(&d->stopped, NULL);
    return d;
}

const char *disk_folder(const struct disk *d)
{
    return d->folder;
}

void disk_free(struct disk *d)
{
    for (uint32_t i = 0; i < d->shards_n; i++) {
        disk_writer_free(d->writers[i]);
        disk_files_close(&d->files[i]);
    }
    if (d->marks_fd >= 0) {
        (void)close(d->marks_fd);
    }
    OPENSSL_clear_free(d->keys, sizeof(*d->keys));
    OPENSSL_clear_free(d->cache_keys, sizeof(*d->cache_keys));
    OPENSSL_clear_free(d->marks.key, sizeof(*d->marks.key));
    free(d);
}

/* ---- flushing ---- */

/* Every shard writes the next mark, so that one number tells how far all of them are. An heir
 * writes none before it serves: its marks would hide that it has loaded an old disk. */
static void flush_all(struct disk *d)
{
    bool has_news = !d->has_marked;

    for (uint32_t i = 0; i < d->shards_n; i++) {
        has_news |= shard_disk_has_news(d->users[i].shard);
    }
    if (!has_news || d->is_closed) {
        return;
    }
    d->has_marked = true;
    d->mark++;
    for (const struct disk_user *u = d->users; u < d->users + d->shards_n; u++) {
        shard_disk_ask_mark(u->shard, d->mark);
        u->wake(u->ctx);
    }
    for (uint32_t i = 0; i < d->shards_n; i++) {
        while (shard_disk_mark(d->users[i].shard) != d->mark) {
            (void)usleep(MARK_PAUSE_US);
        }
    }
    disk_marks_merge(&d->marks, &(struct marks){.node = {d->node}, .mark = {d->mark}});
}

/* Returns whether the shards have a journal to write again. */
static bool repair(struct disk *d)
{
    const bool needs_snapshot = disk_guard_repair(&d->guard);

    for (uint32_t i = 0; needs_snapshot && i < d->shards_n; i++) {
        d->users[i].wake(d->users[i].ctx);
    }
    return needs_snapshot;
}

/* The files may have gone since the last check, and this process may have the last copy. */
static void repair_before_stop(struct disk *d)
{
    const uint64_t until_ms = clock_now_ms() + LAST_REPAIR_MS;

    (void)pthread_mutex_lock(&d->lock);
    while (repair(d) && clock_now_ms() < until_ms) {
        (void)usleep(LEAVING_MARK_MS * 1000);
    }
    (void)pthread_mutex_unlock(&d->lock);
}

static void *keep_flushing(void *disk)
{
    struct disk *d = disk;
    uint64_t repair_at_ms = 0;

    (void)pthread_mutex_lock(&d->lock);
    while (d->runs) {
        uint64_t ms = d->flush_ms == 0 ? MARK_MS : d->flush_ms;
        struct timespec until;

        if (clock_now_ms() >= repair_at_ms) {
            repair_at_ms = clock_now_ms() + GUARD_MS;
            (void)repair(d);
        }
        flush_all(d);
        disk_marks_save(&d->marks, d->folder, d->marks_fd);
        until = clock_timespec(clock_now_ns() + (d->is_leaving ? LEAVING_MARK_MS : ms) * 1000000);
        (void)pthread_cond_clockwait(&d->stopped, &d->lock, CLOCK_MONOTONIC, &until);
    }
    (void)pthread_mutex_unlock(&d->lock);
    return NULL;
}

static void set_running(struct disk *d, bool runs)
{
    (void)pthread_mutex_lock(&d->lock);
    d->runs = runs;
    (void)pthread_cond_signal(&d->stopped);
    (void)pthread_mutex_unlock(&d->lock);
}

enum err disk_start(struct disk *d, struct explain *why)
{
    sigset_t all, before;
    bool has_writers = true;

    if (d->keys == NULL) {
        return OK;
    }
    /* Marks must rise even if the CAS, set back, has given out an incarnation twice. */
    d->mark = d->mark > d->mark_least ? d->mark : d->mark_least;
    d->mark = d->mark > d->ended ? d->mark : d->ended;
    set_running(d, true);
    node_log("info", "durable in %s, with a flush interval of %u ms", d->folder, d->flush_ms);
    (void)sigfillset(&all); /* signals are for the thread that serves */
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    for (uint32_t i = 0; i < d->shards_n && has_writers; i++) {
        has_writers = disk_writer_start(d->writers[i], d->shards_n);
    }
    d->has_thread = has_writers && pthread_create(&d->thread, NULL, keep_flushing, d) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    explain(why, "cannot start the threads that write to the disk; check the limits on memory "
                 "and processes (ulimit -u)");
    return d->has_thread ? OK : ERR_IO;
}

void disk_stop(struct disk *d)
{
    if (d->has_thread) {
        repair_before_stop(d);
    }
    set_running(d, false);
    for (uint32_t i = 0; i < d->shards_n && d->writers[i] != NULL; i++) {
        disk_writer_stop(d->writers[i]);
    }
    if (!d->has_thread) {
        return;
    }
    (void)pthread_join(d->thread, NULL);
    disk_marks_save(&d->marks, d->folder, d->marks_fd);
    for (uint32_t i = 0; i < d->shards_n && !d->is_closed; i++) {
        shard_disk_mark_at_close(d->users[i].shard, mark_final((uint32_t)(d->mark >> 32)));
    }
}

void disk_follow(struct disk *d, const struct cluster *c, uint8_t self)
{
    d->is_closed = (c->returning.heirs >> self & 1) != 0;
}

void disk_leave(struct disk *d)
{
    d->is_leaving = true;
    (void)pthread_cond_signal(&d->stopped);
}

uint64_t disk_leaving_mark(struct disk *d)
{
    return d->is_leaving ? disk_marks_get(&d->marks, d->node) : 0;
}

uint64_t disk_exchange_marks(struct disk *d, const struct marks *heard)
{
    disk_marks_merge(&d->marks, heard);
    return disk_marks_get(&d->marks, d->node);
}

/* ---- opening ---- */

static enum err refuse(struct disk *d, enum err err, struct explain *why)
{
    const char *reason =
        err == ERR_NOT_FOUND
            ? "it is empty, damaged at its beginning, or another member's, or its key has "
              "been replaced"
        : err == ERR_INTEGRITY ? "it is damaged, or one of its files is missing"
        : err == ERR_REPLAY
            ? "it is an old copy or damaged: it ends before what the cluster has seen of it"
        : err != ERR_IO        ? err_text(err)
        : errno == EWOULDBLOCK ? "another replica is using it"
                               : strerror(errno);

    explain(why, "cannot use the disk in %s: %s; see docs/operate/recovery.md", d->folder, reason);
    (void)pthread_mutex_lock(&d->lock);
    d->refusal = d->is_inherited ? reason : NULL;
    (void)pthread_mutex_unlock(&d->lock);
    return err;
}

static enum err open_journal(void *disk, const struct disk_user *user, struct mbytes room)
{
    struct disk *d = disk;
    struct replica_disk_config c = {
        .journal = {.disk = disk_writer_calls(d->writers[user->number]), .shard = user->number},
        .is_synchronous = d->flush_ms == 0,
        .is_damaged = disk_writer_is_damaged,
        .is_inherited = d->is_inherited,
        .counts_downtime = d->counts_downtime,
        .mark_least = d->mark_least,
        .room = room};
    enum err err;

    c.journal.keys = *d->keys;
    entropy_fill(c.journal.salt, sizeof(c.journal.salt));
    /* Replicas get the same writes, and should not all take their snapshots at the same time. */
    c.growth_bytes = GROWTH_BYTES + (uint64_t)GROWTH_BYTES * c.journal.salt[0] / 256;
    err = shard_disk_open(user->shard, &c);
    wipe(&c, sizeof(c));
    return err;
}

static enum err open_space(struct disk *d, const struct disk_user *user)
{
    const struct replica_space_config c = {.ctx = d->writers[user->number],
                                           .reserve = disk_writer_reserve,
                                           .transfer = disk_writer_transfer,
                                           .unit_bytes = (uint64_t)user->value_max + UNIT_SPARE};

    d->health.files = d->files;
    d->health.shards_n = d->shards_n;
    d->health.guard = &d->guard;
    return shard_space_open(user->shard, &c);
}

/* False: see errno. */
static bool open_folder(struct disk *d)
{
    bool is_kept = false;

    d->marks_fd = disk_files_lock(d->folder);
    if (d->marks_fd < 0 || (d->kept != 0 && !disk_files_keep(d->folder, d->kept, &is_kept))) {
        return false;
    }
    if (is_kept) {
        node_log("warning",
                 "the cluster has returned without our journal, which is kept in %s/kept-%u; "
                 "see 'avocado journal list'",
                 d->folder, d->kept);
    }
    d->kept = is_kept ? d->kept : 0;
    return true;
}

static void begin_loading(struct disk *d, const char *folder)
{
    d->load_bytes = disk_load_bytes(folder, d->shards_n);
    node_log("info", "loading %llu bytes from %s", (unsigned long long)d->load_bytes, folder);
}

/* DUR-30. No journal is emptied before all are read, so a restart meanwhile loses nothing. */
static void load_caches(struct disk *d)
{
    char kept[sizeof(d->folder) + 32];
    const char *folder = d->kept != 0 ? kept : d->folder;

    (void)snprintf(kept, sizeof(kept), "%s/kept-%u", d->folder, d->kept);
    begin_loading(d, folder);
    disk_load_caches(folder, d->cache_keys, d->users, d->shards_n, &d->cache_read_bytes);
    OPENSSL_clear_free(d->cache_keys, sizeof(*d->cache_keys));
    d->cache_keys = NULL;
}

static enum err attach(struct disk *d, const struct disk_user *users, uint32_t n)
{
    TRY(open_folder(d) ? OK : ERR_IO);
    for (uint32_t i = 0; i < n; i++) {
        d->users[d->shards_n++] = users[i];
        d->writers[i] = disk_writer_new(&d->files[i], users[i].wake, users[i].ctx);
        TRY(disk_files_open(d->folder, i, &d->files[i]) && d->writers[i] != NULL ? OK : ERR_IO);
    }
    if (d->is_inherited) {
        begin_loading(d, d->folder);
    } else if (d->cache_keys != NULL) {
        load_caches(d);
    }
    TRY(disk_load_each(users, n, open_journal, d));
    secret_wipe(&d->keys->former);
    d->guard = (struct disk_guard){
        .files = d->files, .shards_n = n, .marks = &d->marks, .marks_fd = d->marks_fd};
    d->load_bytes = 0;
    d->ended = UINT64_MAX;
    for (uint32_t i = 0; i < n; i++) {
        d->ended = lesser(d->ended, shard_disk_mark(users[i].shard));
        TRY(open_space(d, &users[i]));
    }
    return OK;
}

enum err disk_attach(struct disk *d, const struct disk_user *users, uint32_t n, struct explain *why)
{
    const enum err err = d->keys == NULL ? OK : attach(d, users, n);

    return err == OK ? OK : refuse(d, err, why);
}

struct disk_progress disk_progress(const struct disk *d)
{
    struct disk_progress p = {d->cache_read_bytes, d->load_bytes};

    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        p.read += d->files[i].read_bytes;
    }
    return p;
}

struct disk_health *disk_health_of(struct disk *d)
{
    return d->keys == NULL ? NULL : &d->health;
}

/* ---- with the CAS ---- */

void disk_add_to_join(const struct disk *d, json_t *request)
{
    char marks[DISK_MARKS_MAX];

    disk_files_read_marks(d->folder, marks);
    (void)json_object_set_new(request, "disk_marks", json_string(marks));
}

/* Into OpenSSL's heap, and out of the answer. NULL: there is none, or no memory. */
static struct secret *take_key(const json_t *grant, const char *name)
{
    const char *hex = json_string_value(json_object_get(grant, name));
    struct secret *key = hex == NULL ? NULL : OPENSSL_zalloc(sizeof(*key));
    size_t n = 0;

    if (key == NULL) {
        return NULL;
    }
    if (OPENSSL_hexstr2buf_ex(key->b, sizeof(key->b), &n, hex, '\0') != 1 || n != sizeof(key->b)) {
        OPENSSL_clear_free(key, sizeof(*key));
        key = NULL;
    }
    wipe((char *)(uintptr_t)hex, strlen(hex));
    return key;
}

/* NULL: there are none, or no memory. */
static struct journal_keys *take_keys(const json_t *grant, const char *name,
                                      const char *former_name)
{
    const bool has_former = json_object_get(grant, former_name) != NULL;
    struct secret *present = take_key(grant, name), *former = take_key(grant, former_name);
    struct journal_keys *keys = NULL;

    if (present != NULL && (former != NULL) == has_former) {
        keys = OPENSSL_zalloc(sizeof(*keys));
    }
    if (keys != NULL) {
        keys->present = *present;
    }
    if (keys != NULL && former != NULL) {
        keys->former = *former;
        keys->has_former = true;
    }
    OPENSSL_clear_free(present, sizeof(*present));
    OPENSSL_clear_free(former, sizeof(*former));
    return keys;
}

enum err disk_take_grant(struct disk *d, const json_t *answer, struct explain *why)
{
    json_t *grant = json_object_get(answer, "disk");
    int is_inherited, flush_ms;
    json_int_t mark;

    if (grant == NULL) {
        disk_files_remove(d->folder);
        return OK;
    }
    d->keys = take_keys(grant, "key", "former_key");
    if (d->keys == NULL || json_unpack(grant, "{s:b,s:I,s:i}", "inherited", &is_inherited, "mark",
                                       &mark, "flush_ms", &flush_ms) != 0) {
        explain(why, "the CAS gave us no usable key for our disk");
        return ERR_MALFORMED;
    }
    d->is_inherited = is_inherited != 0;
    d->counts_downtime = field_flag(grant, "expire_while_off");
    d->mark_least = (uint64_t)mark;
    d->flush_ms = (uint32_t)flush_ms;
    d->kept = (uint32_t)field_unsigned(grant, "keep");
    d->mark = mark_first((uint32_t)field_unsigned(answer, "incarnation"));
    d->cache_keys = take_keys(grant, "cache_key", "cache_former_key");
    d->marks.key = take_key(grant, "marks_key");
    disk_marks_take(&d->marks, json_string_value(json_object_get(answer, "disk_marks")));
    return OK;
}

bool disk_is_in_use(const struct disk *d)
{
    return d->keys != NULL;
}

bool disk_is_inherited(const struct disk *d)
{
    return d->is_inherited;
}

static bool has_one_key(const struct disk *d)
{
    for (uint32_t i = 0; i < d->shards_n; i++) {
        if (!shard_disk_has_one_key(d->users[i].shard)) {
            return false;
        }
    }
    return true;
}

/* DUR-41: the CAS forgets the former key of the journal when it hears the id of the present one. */
static void add_key_ids(const struct disk *d, json_t *request)
{
    char id[DISK_KEY_ID_SIZE];

    if (has_one_key(d)) {
        (void)json_object_set_new(request, "disk_key_id",
                                  json_string(disk_key_id(d->keys->present.b, id)));
    }
    if (d->marks.key != NULL) {
        (void)json_object_set_new(request, "marks_key_id",
                                  json_string(disk_key_id(d->marks.key->b, id)));
    }
}

void disk_add_to_report(struct disk *d, json_t *request)
{
    char marks[MARKS_TEXT_MAX];

    (void)pthread_mutex_lock(&d->lock);
    if (d->runs) {
        flush_all(d);
        disk_marks_text(&d->marks, marks);
        (void)json_object_update_new(request,
                                     json_pack("{s:I,s:I,s:I,s:s}", "disk_mark",
                                               (json_int_t)(d->has_marked ? d->mark : 0),
                                               "disk_ended", (json_int_t)d->ended, "disk_kept",
                                               (json_int_t)d->kept, "disk_marks", marks));
        (void)json_object_set_new(request, "disk_state",
                                  json_string(disk_health_state(&d->health)));
        (void)json_object_set_new(request, "journal", json_string(disk_health_journal(&d->health)));
        add_key_ids(d, request);
        field_set_unsigned(request, "disk_needed", d->health.needed_bytes);
        field_set_unsigned(request, "disk_limit", d->health.limit_bytes);
    } else if (d->keys != NULL) {
        (void)json_object_del(request, "copied");
    }
    if (d->refusal != NULL) {
        d->is_refusal_sent =
            json_object_set_new(request, "disk_refused", json_string(d->refusal)) == 0;
    }
    (void)pthread_mutex_unlock(&d->lock);
}

void disk_take_keys(struct disk *d, const json_t *answer)
{
    struct secret *key = take_key(answer, "disk_key"), *marks_key = take_key(answer, "marks_key");

    (void)pthread_mutex_lock(&d->lock);
    if (d->runs && key != NULL && has_one_key(d)) {
        node_log("info", "our journal has a new key, and is written again under it");
        d->keys->present = *key;
        for (const struct disk_user *u = d->users; u < d->users + d->shards_n; u++) {
            shard_disk_offer_key(u->shard, &d->keys->present);
            u->wake(u->ctx);
        }
    }
    if (d->runs && marks_key != NULL && d->marks.key != NULL) {
        disk_marks_change_key(&d->marks, marks_key);
    }
    (void)pthread_mutex_unlock(&d->lock);
    OPENSSL_clear_free(key, sizeof(*key));
    OPENSSL_clear_free(marks_key, sizeof(*marks_key));
}

void disk_take_answer(struct disk *d, const json_t *answer)
{
    if (field_flag(answer, "disk_is_old")) {
        node_log(
            "error",
            "cannot use the disk in %s: it is an old copy: another member has seen more of it; "
            "see docs/operate/recovery.md",
            d->folder);
        log_queue_flush();
        _exit(EXIT_UNAVAILABLE);
    }
    disk_marks_take(&d->marks, json_string_value(json_object_get(answer, "disk_marks")));
    (void)pthread_mutex_lock(&d->lock);
    d->is_refusal_told = d->is_refusal_sent;
    (void)pthread_mutex_unlock(&d->lock);
}

bool disk_has_untold_refusal(struct disk *d)
{
    bool has;

    (void)pthread_mutex_lock(&d->lock);
    has = d->refusal != NULL && !d->is_refusal_told;
    (void)pthread_mutex_unlock(&d->lock);
    return has;
}
