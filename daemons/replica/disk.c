// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk.h"

#include "daemons/replica/disk_files.h"
#include "os/clock.h"
#include "os/log.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"
#include "trusted/port/port.h"

#include <openssl/crypto.h>

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { MARK_PAUSE_US = 200, GROWTH_BYTES = 32 << 20, PAGE = 4096 };

struct disk {
    char folder[PATH_MAX];
    struct secret *key; /* in OpenSSL's heap, which is private; NULL: no disk was granted */
    bool is_inherited, has_thread;
    uint64_t mark_least;
    uint32_t flush_ms, shards_n;
    int marks_fd;
    struct disk_user users[SHARDS_MAX];
    struct disk_files files[SHARDS_MAX];
    pthread_t thread;

    pthread_mutex_t lock; /* over what follows; shards never take it */
    pthread_cond_t stopped;
    bool runs;
    uint64_t mark; /* the last one that was flushed in every shard */
    const char *refusal;
    bool is_refusal_sent, is_refusal_told;
    char marks[DISK_MARKS_MAX];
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
    d->marks_fd = -1;
    (void)pthread_mutex_init(&d->lock, NULL);
    (void)pthread_cond_init(&d->stopped, NULL);
    return d;
}

void disk_free(struct disk *d)
{
    for (uint32_t i = 0; i < d->shards_n; i++) {
        disk_files_close(&d->files[i]);
    }
    if (d->marks_fd >= 0) {
        (void)close(d->marks_fd);
    }
    OPENSSL_clear_free(d->key, sizeof(*d->key));
    free(d);
}

/* ---- flushing ---- */

/* Every shard writes the next mark, so that one number tells how far all of them are. */
static void flush_all(struct disk *d)
{
    bool has_news = (uint32_t)d->mark == 0;

    for (uint32_t i = 0; i < d->shards_n; i++) {
        has_news |= shard_disk_has_news(d->users[i].shard);
    }
    if (!has_news) {
        return;
    }
    d->mark++;
    for (const struct disk_user *u = d->users; u < d->users + d->shards_n; u++) {
        shard_disk_ask_mark(u->shard, d->mark);
        u->wake(u->ctx);
    }
    for (uint32_t i = 0; i < d->shards_n; i++) {
        while (shard_disk_mark(d->users[i].shard) != d->mark) {
            (void)usleep(MARK_PAUSE_US);
        }
        disk_files_flush(&d->files[i]);
    }
}

static void *keep_flushing(void *disk)
{
    struct disk *d = disk;

    (void)pthread_mutex_lock(&d->lock);
    while (d->runs) {
        struct timespec until;

        flush_all(d);
        until = clock_timespec(clock_now_ns() + (uint64_t)d->flush_ms * 1000000);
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

RESULT disk_start(struct disk *d, struct explain *why)
{
    sigset_t all, before;

    if (d->key == NULL) {
        return OK;
    }
    set_running(d, true);
    node_log("info", "durable in %s, with a flush interval of %u ms", d->folder, d->flush_ms);
    if (d->flush_ms == 0) {
        return OK;
    }
    (void)sigfillset(&all); /* signals are for the thread that serves */
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    d->has_thread = pthread_create(&d->thread, NULL, keep_flushing, d) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    explain(why, "cannot start the thread that flushes; check the limit on processes (ulimit -u)");
    return d->has_thread ? OK : ERR_IO;
}

void disk_stop(struct disk *d)
{
    set_running(d, false);
    if (d->has_thread) {
        (void)pthread_join(d->thread, NULL);
    }
}

/* ---- opening ---- */

static enum err refuse(struct disk *d, enum err err, struct explain *why)
{
    const char *reason =
        err == ERR_NOT_FOUND   ? "it is empty, damaged at its beginning, or another member's"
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

static enum err open_journal(struct disk *d, const struct disk_user *user)
{
    struct replica_disk_config c = {
        .journal = {.disk = disk_files_calls(&d->files[user->number]), .shard = user->number},
        .is_synchronous = d->flush_ms == 0,
        .is_inherited = d->is_inherited,
        .mark_least = d->mark_least,
        .room.n = (replica_disk_room(user->value_max) / PAGE + 1) * PAGE};
    enum err err;

    c.room.p = port_memory_map(c.room.n);
    if (c.room.p == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    c.journal.key = *d->key;
    entropy_fill(c.journal.salt, sizeof(c.journal.salt));
    /* Replicas get the same writes, and should not all take their snapshots at the same time. */
    c.growth_bytes = GROWTH_BYTES + (uint64_t)GROWTH_BYTES * c.journal.salt[0] / 256;
    err = shard_disk_open(user->shard, &c);
    port_memory_unmap(c.room.p, c.room.n);
    wipe(&c, sizeof(c));
    return err;
}

RESULT disk_attach(struct disk *d, const struct disk_user *user, struct explain *why)
{
    enum err err = ERR_IO;

    if (d->key == NULL) {
        return OK;
    }
    if (d->is_inherited) {
        node_log("info", "loading shard %u from %s", user->number, d->folder);
    }
    d->marks_fd = d->marks_fd >= 0 ? d->marks_fd : disk_files_lock(d->folder);
    if (d->marks_fd >= 0) {
        d->users[d->shards_n++] = *user;
        if (disk_files_open(d->folder, user->number, &d->files[user->number])) {
            err = open_journal(d, user);
        }
    }
    return err == OK ? OK : refuse(d, err, why);
}

/* ---- with the CAS ---- */

void disk_add_to_join(const struct disk *d, json_t *request)
{
    char marks[DISK_MARKS_MAX];

    disk_files_read_marks(d->folder, marks);
    (void)json_object_set_new(request, "disk_marks", json_string(marks));
}

RESULT disk_take_grant(struct disk *d, const json_t *answer, struct explain *why)
{
    json_t *grant = json_object_get(answer, "disk");
    int is_inherited, flush_ms;
    json_int_t mark;
    const char *key;
    size_t n = 0;

    if (grant == NULL) {
        disk_files_remove(d->folder);
        return OK;
    }
    d->key = OPENSSL_zalloc(sizeof(*d->key));
    if (d->key == NULL ||
        json_unpack(grant, "{s:s,s:b,s:I,s:i}", "key", &key, "inherited", &is_inherited, "mark",
                    &mark, "flush_ms", &flush_ms) != 0 ||
        OPENSSL_hexstr2buf_ex(d->key->b, sizeof(d->key->b), &n, key, '\0') != 1 ||
        n != sizeof(d->key->b)) {
        explain(why, "the CAS gave us no usable key for our disk");
        return ERR_MALFORMED;
    }
    wipe((char *)(uintptr_t)key, strlen(key));
    d->is_inherited = is_inherited != 0;
    d->mark_least = (uint64_t)mark;
    d->flush_ms = (uint32_t)flush_ms;
    d->mark = (uint64_t)json_integer_value(json_object_get(answer, "incarnation")) << 32;
    return OK;
}

bool disk_is_in_use(const struct disk *d)
{
    return d->key != NULL;
}

bool disk_is_inherited(const struct disk *d)
{
    return d->is_inherited;
}

void disk_add_to_report(struct disk *d, json_t *request)
{
    (void)pthread_mutex_lock(&d->lock);
    if (d->runs) {
        flush_all(d);
        (void)json_object_set_new(request, "disk_mark", json_integer((json_int_t)d->mark));
    } else if (d->key != NULL) {
        (void)json_object_del(request, "copied");
    }
    if (d->refusal != NULL) {
        d->is_refusal_sent =
            json_object_set_new(request, "disk_refused", json_string(d->refusal)) == 0;
    }
    (void)pthread_mutex_unlock(&d->lock);
}

void disk_take_answer(struct disk *d, const json_t *answer)
{
    const char *marks = json_string_value(json_object_get(answer, "disk_marks"));

    (void)pthread_mutex_lock(&d->lock);
    d->is_refusal_told = d->is_refusal_sent;
    if (d->runs && marks != NULL && strcmp(marks, d->marks) != 0) {
        (void)snprintf(d->marks, sizeof(d->marks), "%s", marks);
        disk_files_write_marks(d->folder, d->marks_fd, d->marks);
    }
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
