// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk_load.h"

#include "os/clock.h"
#include "os/log.h"
#include "os/thread.h"
#include "trusted/port/port.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PAGE = 4096, JOIN_PAUSE_US = 1000 };

/* ---- a thread for each shard ---- */

struct loader {
    disk_load_job job;
    void *ctx;
    const struct disk_user *user;
    struct mbytes room;
    pthread_t thread;
    bool has_thread;
    enum err err;
};

static void *run(void *loader)
{
    struct loader *l = loader;
    sigset_t faults;

    /* A missing page of the arena is survived only if its signal is not blocked (STORE-24). */
    (void)sigemptyset(&faults);
    (void)sigaddset(&faults, SIGBUS);
    (void)pthread_sigmask(SIG_UNBLOCK, &faults, NULL);
    l->err = l->job(l->ctx, l->user, l->room);
    return NULL;
}

static void finish(struct loader *loaders, uint32_t n)
{
    for (struct loader *l = loaders; l < loaders + n; l++) {
        /* pthread_join would wait on a word in the thread's stack (host/run/shard_loop.c). */
        while (l->has_thread && pthread_tryjoin_np(l->thread, NULL) == EBUSY) {
            (void)usleep(JOIN_PAUSE_US);
        }
        if (l->room.p != NULL) {
            port_memory_unmap(l->room.p, l->room.n);
        }
        l->has_thread = false;
        l->room.p = NULL;
    }
}

enum err disk_load_each(const struct disk_user *users, uint32_t n, disk_load_job job, void *ctx)
{
    struct loader loaders[SHARDS_MAX];

    for (uint32_t i = 0; i < n; i++) {
        const size_t bytes = (replica_disk_room(users[i].value_max) / PAGE + 1) * PAGE;
        struct loader *l = &loaders[i];

        *l = (struct loader){
            .job = job, .ctx = ctx, .user = &users[i], .room = {port_memory_map(bytes), bytes}};
        if (l->room.p == NULL) {
            finish(loaders, i);
            l->room.p = port_memory_map(bytes);
        }
        if (l->room.p == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        l->has_thread =
            i + 1 < n && thread_start_quiet(&l->thread, run, l, users[i].stack.p, users[i].stack.n);
        if (!l->has_thread) {
            (void)run(l);
        }
    }
    finish(loaders, n);
    for (uint32_t i = 0; i < n; i++) {
        TRY(loaders[i].err);
    }
    return OK;
}

/* ---- the files ---- */

struct file_name {
    char path[PATH_MAX + 64];
};

static struct file_name name_of(const char *folder, uint32_t shard, unsigned file)
{
    struct file_name name;

    (void)snprintf(name.path, sizeof(name.path), "%s/shard-%u.%c", folder, shard, 'a' + (int)file);
    return name;
}

uint64_t disk_load_bytes(const char *folder, uint32_t n)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < n * JOURNAL_FILES; i++) {
        struct stat s;

        if (stat(name_of(folder, i / JOURNAL_FILES, i % JOURNAL_FILES).path, &s) == 0) {
            sum += (uint64_t)s.st_size;
        }
    }
    return sum;
}

/* ---- a former journal as a cache ---- */

struct former_disk {
    const char *folder;
    const struct journal_keys *keys;
    uint32_t children; /* shards that each of its journals has become (GROW-21) */
    _Atomic uint64_t *read_bytes;
    _Atomic uint64_t values;
};

struct former_files {
    struct former_disk *disk;
    int fd[JOURNAL_FILES];
    bool is_counted; /* The progress counts one reader of each journal. */
};

/* Unlike in a return, an error may pass for the end of the file. */
static bool read_at(void *files, unsigned file, uint64_t at, struct mbytes to)
{
    const struct former_files *f = files;

    for (size_t done = 0; done < to.n;) {
        ssize_t n =
            TEMP_FAILURE_RETRY(pread(f->fd[file], to.p + done, to.n - done, (off_t)(at + done)));

        if (n <= 0) {
            return false;
        }
        done += (size_t)n;
    }
    *f->disk->read_bytes += f->is_counted ? to.n : 0;
    return true;
}

static enum err load_cache(void *disk, const struct disk_user *user, struct mbytes room)
{
    const uint32_t children = ((const struct former_disk *)disk)->children;
    const uint32_t journal = user->number / children;
    struct former_files f = {.disk = disk, .is_counted = user->number % children == 0};
    struct replica_disk_config c = {
        .journal = {.disk = {.ctx = &f, .read = read_at}, .shard = journal}, .room = room};

    for (unsigned i = 0; i < JOURNAL_FILES; i++) {
        f.fd[i] = open(name_of(f.disk->folder, journal, i).path, O_RDONLY | O_CLOEXEC);
    }
    c.journal.keys = *f.disk->keys;
    f.disk->values += shard_cache_load(user->shard, &c);
    wipe(&c, sizeof(c));
    for (unsigned i = 0; i < JOURNAL_FILES; i++) {
        if (f.fd[i] >= 0) {
            (void)close(f.fd[i]);
        }
    }
    return OK;
}

/* A predecessor from before a split of the shards has left fewer than n journals. */
static uint32_t count_journals(const char *folder, uint32_t n)
{
    const uint64_t all = disk_load_bytes(folder, n);
    uint32_t count = 1;

    while (count < n && (n % count != 0 || disk_load_bytes(folder, count) < all)) {
        count++;
    }
    return count;
}

void disk_load_caches(const char *folder, const struct journal_keys *keys,
                      const struct disk_user *users, uint32_t n, _Atomic uint64_t *read_bytes)
{
    struct former_disk disk = {
        .folder = folder, .keys = keys, .children = n / count_journals(folder, n)};
    const uint64_t began_ms = clock_now_ms();

    disk.read_bytes = read_bytes;
    (void)disk_load_each(users, n, load_cache, &disk);
    node_log("info",
             "found %" PRIu64 " values in %s in %" PRIu64
             " ms; what is missing or differs is copied from the other nodes",
             (uint64_t)disk.values, folder, clock_now_ms() - began_ms);
}
