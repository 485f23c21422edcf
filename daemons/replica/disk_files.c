// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk_files.h"

#include "os/clock.h"
#include "os/enclave.h"
#include "os/file_identity.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/replace.h"
#include "os/slurp_into.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { EXIT_UNAVAILABLE = 3, ALLOCATE_STEP = 1 << 20, SURPLUS_LEAST = 4 << 20, STAT_BLOCK = 512 };
enum { BLOCK_MAX = 64 << 10 }; /* of ext4 and XFS */

/* On a disk with ample space, a file is kept from half of this to all of it ahead of its needs. */
enum { AHEAD_BYTES = SURPLUS_LEAST, AMPLE_BYTES = 64 * AHEAD_BYTES };

/* A call has stalled if it takes this long, and longer than its bytes take at 50 MB/s. */
static const uint64_t STALL_NS = UINT64_C(20000000), STALL_NS_PER_BYTE = 20;
static const uint64_t SURPLUS_KEPT_NS = UINT64_C(2000000000);

/* After a failed flush the kernel may have dropped the pages, so trying again proves nothing. */
static void require(bool is_done, const char *folder)
{
    if (!is_done) {
        node_log("error", "%s: %s; a durable replica ends when it cannot use its disk", folder,
                 strerror(errno));
        log_queue_flush();
        _exit(EXIT_UNAVAILABLE);
    }
}

static int open_in(const char *folder, const char *name, int flags)
{
    char path[PATH_MAX + 32];

    (void)snprintf(path, sizeof(path), "%s/%s", folder, name);
    return open(path, flags | O_CLOEXEC, 0600);
}

static bool sync_folder(const char *folder, const char *name)
{
    int fd = open_in(folder, name, O_RDONLY | O_DIRECTORY);
    bool good = fd >= 0 && fsync(fd) == 0;

    if (fd >= 0) {
        (void)close(fd);
    }
    return good;
}

bool disk_files_make(const char *folder)
{
    for (size_t n = 1; n <= strlen(folder); n++) {
        char path[PATH_MAX];

        if (folder[n] == '/' || folder[n] == '\0') {
            (void)snprintf(path, sizeof(path), "%.*s", (int)n, folder);
            if (mkdir(path, 0700) == 0 ? !sync_folder(path, "..") : errno != EEXIST) {
                return false;
            }
        }
    }
    return true;
}

/* Gramine may have no locks. */
static bool take_lock(int fd)
{
    return flock(fd, LOCK_EX | LOCK_NB) == 0 || errno == ENOSYS;
}

int disk_files_lock(const char *folder)
{
    int fd = disk_files_make(folder) ? open_in(folder, "marks", O_WRONLY | O_CREAT) : -1;

    if (fd >= 0 && !take_lock(fd)) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

static struct stat stat_of(const struct disk_files *f, unsigned file)
{
    struct stat s = {0};

    require(fstat(f->fd[file], &s) == 0, f->folder);
    return s;
}

static uint64_t bytes_on_disk(const struct disk_files *f, unsigned file)
{
    return (uint64_t)stat_of(f, file).st_blocks * STAT_BLOCK;
}

bool disk_files_open(const char *folder, uint32_t shard, struct disk_files *ret)
{
    bool good = true;

    ret->folder = folder;
    ret->shard = shard;
    ret->is_in_enclave = enclave_runs_us();
    for (int i = 0; i < JOURNAL_FILES; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "shard-%u.%c", shard, 'a' + i);
        (void)pthread_mutex_init(&ret->lock[i], NULL);
        ret->fd[i] = open_in(folder, name, O_RDWR | O_CREAT | O_APPEND);
        good = good && ret->fd[i] >= 0;
        /* What the predecessor has reserved is still there, however full the disk is now. */
        ret->allocated[i] = good ? bytes_on_disk(ret, (unsigned)i) : 0;
        ret->length[i] = good ? (uint64_t)stat_of(ret, (unsigned)i).st_size : 0;
        (void)!pread(ret->fd[i], ret->head[i], sizeof(ret->head[i]), 0);
    }
    return good && sync_folder(folder, ".");
}

void disk_files_close(const struct disk_files *f)
{
    for (int i = 0; i < JOURNAL_FILES; i++) {
        if (f->fd[i] >= 0) {
            (void)close(f->fd[i]);
        }
    }
}

/* ---- files that others have deleted or changed (DUR-35) ---- */

struct file_path {
    char text[PATH_MAX + 64];
};

static struct file_path path_of(const struct disk_files *f, const char *prefix, unsigned file)
{
    struct file_path path;

    (void)snprintf(path.text, sizeof(path.text), "%s/%sshard-%u.%c", f->folder, prefix, f->shard,
                   'a' + (int)file);
    return path;
}

/* Gramine answers stat from its cache, and asks the host only when a file is opened. */
static bool is_missing(const char *path)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd < 0) {
        return errno == ENOENT;
    }
    (void)close(fd);
    return false;
}

static bool has_other_head(const struct disk_files *f, unsigned file)
{
    uint8_t head[JOURNAL_CLEAR];

    return pread(f->fd[file], head, sizeof(head), 0) == (ssize_t)sizeof(head) &&
           memcmp(head, f->head[file], sizeof(head)) != 0;
}

/* Gramine derives a file's size from the position of its descriptor, and does not ask the host. */
static bool has_other_length(const struct disk_files *f, unsigned file, bool thorough)
{
    uint8_t last;

    if (!f->is_in_enclave) {
        return (uint64_t)stat_of(f, file).st_size != f->length[file];
    }
    return thorough && f->length[file] != 0 &&
           pread(f->fd[file], &last, 1, (off_t)(f->length[file] - 1)) == 0;
}

enum disk_file_state disk_files_check(struct disk_files *f, unsigned file, bool thorough)
{
    const struct file_path path = path_of(f, "", file);
    bool is_altered;

    if (!file_is_at(f->fd[file], path.text) ||
        (thorough && f->is_in_enclave && is_missing(path.text))) {
        return DISK_FILE_MISPLACED;
    }
    /* A truncation can hold the lock for seconds, and leaves nothing to compare. */
    if (thorough && !f->is_cut_pending[file] ? pthread_mutex_lock(&f->lock[file]) != 0
                                             : pthread_mutex_trylock(&f->lock[file]) != 0) {
        return DISK_FILE_INTACT;
    }
    is_altered = has_other_length(f, file, thorough) || (thorough && has_other_head(f, file));
    (void)pthread_mutex_unlock(&f->lock[file]);
    return is_altered ? DISK_FILE_ALTERED : DISK_FILE_INTACT;
}

/* The file at that path may be the only copy of something, such as a journal that was restored. */
static int create_in_place_of_other(const struct disk_files *f, unsigned file)
{
    const struct file_path path = path_of(f, "", file);
    char prefix[32];
    struct stat other;

    if (f->is_in_enclave) { /* Gramine believes that the former file is still there. */
        errno = EPERM;
        return -1;
    }
    (void)snprintf(prefix, sizeof(prefix), "found-%" PRIu64 "-", clock_wall_ns() / 1000000);
    if (stat(path.text, &other) == 0 && other.st_size > 0) {
        const struct file_path aside = path_of(f, prefix, file);

        if (rename(path.text, aside.text) != 0) {
            return -1;
        }
        node_log("warning", "%s was not written by this process, and is kept as %s", path.text,
                 aside.text);
    }
    return open(path.text, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
}

bool disk_files_renew(struct disk_files *f, unsigned file, enum disk_file_state state)
{
    const int fd = state == DISK_FILE_MISPLACED ? create_in_place_of_other(f, file) : -1;

    if (state == DISK_FILE_MISPLACED && fd < 0) {
        return false;
    }
    (void)pthread_mutex_lock(&f->lock[file]);
    if (f->length[file] != 0) {
        f->is_damaged[file] = true;
    }
    if (fd >= 0) { /* Other threads use the descriptor without the lock, so its number stays. */
        require(sync_folder(f->folder, ".") && dup3(fd, f->fd[file], O_CLOEXEC) >= 0, f->folder);
        (void)close(fd);
    }
    require(TEMP_FAILURE_RETRY(ftruncate(f->fd[file], 0)) == 0, f->folder);
    f->length[file] = 0;
    f->allocated[file] = 0;
    (void)pthread_mutex_unlock(&f->lock[file]);
    disk_files_adjust(f, file);
    return true;
}

bool disk_files_are_damaged(const struct disk_files *f)
{
    return f->is_damaged[0] || f->is_damaged[1];
}

/* ---- former journals ---- */

/* Moves those that are not empty, and adds their number to *moved. */
static bool move_journals(int from, int to, unsigned *moved)
{
    for (int i = 0; i < SHARDS_MAX * JOURNAL_FILES; i++) {
        char name[32];
        struct stat s;

        (void)snprintf(name, sizeof(name), "shard-%d.%c", i / JOURNAL_FILES,
                       'a' + i % JOURNAL_FILES);
        if (fstatat(from, name, &s, 0) == 0 ? s.st_size > 0 && renameat(from, name, to, name) != 0
                                            : errno != ENOENT) {
            return false;
        }
        *moved += fstatat(to, name, &s, 0) == 0;
    }
    return fsync(to) == 0 && fsync(from) == 0;
}

/* The folder gets its name last, so after a crash the name tells whether all was moved. */
bool disk_files_keep(const char *folder, uint32_t id, bool *ret_is_kept)
{
    int from = open_in(folder, ".", O_RDONLY | O_DIRECTORY), to = -1, error;
    char name[32], partial[32];
    unsigned moved = 0;
    bool good;

    (void)snprintf(name, sizeof(name), "kept-%u", id);
    (void)snprintf(partial, sizeof(partial), "kept-%u.new", id);
    good = *ret_is_kept = faccessat(from, name, F_OK, 0) == 0;
    if (!good && (mkdirat(from, partial, 0700) == 0 || errno == EEXIST)) {
        to = open_in(folder, partial, O_RDONLY | O_DIRECTORY);
        good = to >= 0 && move_journals(from, to, &moved) &&
               (moved == 0 ? unlinkat(from, partial, AT_REMOVEDIR)
                           : renameat(from, partial, from, name)) == 0;
        *ret_is_kept = moved != 0;
    }
    good = good && fsync(from) == 0;
    error = errno;
    (void)close(to);
    (void)close(from);
    errno = error;
    return good;
}

void disk_files_remove(const char *folder)
{
    int fd = open_in(folder, "marks", O_WRONLY);
    char path[PATH_MAX + 32];

    if (fd < 0) {
        return;
    }
    if (take_lock(fd)) {
        for (int i = 0; i < SHARDS_MAX * JOURNAL_FILES; i++) {
            (void)snprintf(path, sizeof(path), "%s/shard-%d.%c", folder, i / JOURNAL_FILES,
                           'a' + i % JOURNAL_FILES);
            (void)unlink(path);
        }
    }
    (void)close(fd);
}

/* An error must not pass for the end of the file, which would then be cut there. */
bool disk_files_read(void *files, unsigned file, uint64_t at, struct mbytes to)
{
    struct disk_files *f = files;
    ssize_t n = 1;

    for (size_t done = 0; done < to.n && n > 0; done += (size_t)n) {
        n = TEMP_FAILURE_RETRY(pread(f->fd[file], to.p + done, to.n - done, (off_t)(at + done)));
        require(n >= 0, f->folder);
        f->read_bytes += (uint64_t)n;
    }
    return n > 0;
}

/* ---- space (SPC-1) ---- */

/* The file keeps its length, so that the journal ends where it did. */
static bool allocate(struct disk_files *f, unsigned file, uint64_t size)
{
    uint64_t from = f->allocated[file];

    if (f->cannot_allocate || size <= from) {
        return size <= from;
    }
    /* The count of blocks includes the file system's own, so the ranges overlap. */
    from = from > ALLOCATE_STEP ? from - ALLOCATE_STEP : 0;
    if (TEMP_FAILURE_RETRY(
            fallocate(f->fd[file], FALLOC_FL_KEEP_SIZE, (off_t)from, (off_t)(size - from))) != 0) {
        f->cannot_allocate = errno != ENOSPC && errno != EDQUOT && errno != EFBIG;
        /* On ext4 the file keeps what the call has allocated before it ran out of space. */
        f->allocated[file] = greater(f->allocated[file], lesser(bytes_on_disk(f, file), size));
        return false;
    }
    f->allocated[file] = size;
    return true;
}

/* Truncation frees all that lies past the end. What is to stay is taken back at once, before
 * another program can. */
static void shrink(struct disk_files *f, unsigned file, uint64_t length, uint64_t kept)
{
    require(TEMP_FAILURE_RETRY(ftruncate(f->fd[file], (off_t)length)) == 0, f->folder);
    f->allocated[file] = length;
    (void)allocate(f, file, kept);
}

/* Reduces the reserve to `kept`, on which queued writes may rely. A disk that is over its limit
 * would give nothing back after the truncation, so the file must first be able to grow. */
static bool reduce_reserve(struct disk_files *f, unsigned file, uint64_t kept)
{
    if (!allocate(f, file, f->allocated[file] + BLOCK_MAX)) {
        return false;
    }
    shrink(f, file, (uint64_t)stat_of(f, file).st_size, kept);
    return true;
}

static bool has_old_surplus(const struct disk_files *f, unsigned file)
{
    const uint64_t needed_at_ns = f->needed_at_ns[file];

    return clock_now_ns() - needed_at_ns > SURPLUS_KEPT_NS;
}

static bool has_surplus(const struct disk_files *f, unsigned file)
{
    const uint64_t wanted = f->wanted[file];

    return f->allocated[file] > wanted + wanted / 8 + SURPLUS_LEAST;
}

bool disk_files_needs_adjusting(const struct disk_files *f, unsigned file)
{
    return !f->cannot_allocate &&
           (f->allocated[file] < f->wanted[file] + AHEAD_BYTES / 2 || has_old_surplus(f, file));
}

void disk_files_adjust(struct disk_files *f, unsigned file)
{
    (void)pthread_mutex_lock(&f->lock[file]);
    if (has_surplus(f, file) && has_old_surplus(f, file)) {
        (void)reduce_reserve(f, file, f->wanted[file]);
    }
    if (disk_usage_of(f->fd[file]).free_bytes >= AMPLE_BYTES) {
        (void)allocate(f, file, f->wanted[file] + AHEAD_BYTES);
    }
    (void)pthread_mutex_unlock(&f->lock[file]);
}

uint64_t disk_files_reserve(struct disk_files *f, unsigned file, uint64_t size)
{
    struct disk_usage usage;
    uint64_t allocated, available, most;

    f->wanted[file] = size;
    allocated = f->allocated[file];
    if (!f->cannot_allocate && !has_surplus(f, file)) {
        f->needed_at_ns[file] = clock_now_ns();
    }
    if (!f->cannot_allocate && size <= allocated) {
        return allocated;
    }
    usage = disk_usage_of(f->fd[file]);
    /* An allocation would wait for the truncation, so it is postponed while space is ample. */
    if (!f->cannot_allocate && f->is_cut_pending[file] &&
        usage.free_bytes >= size - allocated + AMPLE_BYTES) {
        return size;
    }
    available = usage.free_bytes > DISK_LEFT_TO_OTHERS ? usage.free_bytes - DISK_LEFT_TO_OTHERS : 0;
    available = usage.size_bytes == 0 ? size : available;
    most = f->allocated[file] + available;
    /* Larger steps save calls. The last of the space goes only to those that need it. */
    size += most / 8 > size / 8 + ALLOCATE_STEP ? ALLOCATE_STEP : 0;
    if (!f->cannot_allocate) {
        (void)pthread_mutex_lock(&f->lock[file]);
        (void)allocate(f, file, size < most ? size : most);
        allocated = f->allocated[file];
        (void)pthread_mutex_unlock(&f->lock[file]);
    }
    if (!f->cannot_allocate) {
        return allocated;
    }
    /* Both files then count on the same free space. */
    f->allocated[file] = (uint64_t)stat_of(f, file).st_size;
    return f->allocated[file] + available / JOURNAL_FILES;
}

void disk_files_transfer(struct disk_files *f, unsigned from, uint64_t bytes)
{
    const unsigned to = 1 - from;

    bytes -= bytes % BLOCK_MAX; /* Only whole blocks become free. */
    if (f->cannot_allocate || pthread_mutex_trylock(&f->lock[from]) != 0) {
        return;
    }
    if (pthread_mutex_trylock(&f->lock[to]) == 0) {
        const uint64_t length = (uint64_t)stat_of(f, from).st_size, had = f->allocated[from];

        if (had >= length + bytes && reduce_reserve(f, from, had - bytes)) {
            (void)allocate(f, to, f->allocated[to] + bytes);
        }
        (void)pthread_mutex_unlock(&f->lock[to]);
    }
    (void)pthread_mutex_unlock(&f->lock[from]);
}

/* ---- writing ---- */

static uint64_t begin_call(struct disk_files *f)
{
    f->calls_begun++;
    return clock_now_ns();
}

/* Returns how long the call took. */
static uint64_t end_call(struct disk_files *f, uint64_t began_ns, uint64_t bytes)
{
    uint64_t took_ns = clock_now_ns() - began_ns;

    f->calls_ended++;
    if (took_ns >= STALL_NS && took_ns >= bytes * STALL_NS_PER_BYTE) {
        f->stalled_ns += took_ns;
    }
    return took_ns;
}

void disk_files_append(struct disk_files *f, unsigned file, struct bytes blocks)
{
    uint64_t began_ns = begin_call(f);

    (void)pthread_mutex_lock(&f->lock[file]);
    require(write_fully(f->fd[file], blocks.p, blocks.n), f->folder);
    if (f->length[file] == 0) {
        memcpy(f->head[file], blocks.p, lesser(blocks.n, sizeof(f->head[file])));
    }
    f->length[file] += blocks.n;
    (void)pthread_mutex_unlock(&f->lock[file]);
    f->unflushed_bytes += blocks.n;
    (void)end_call(f, began_ns, blocks.n);
}

/* The file that a snapshot empties will need what the other one has needed. It is truncated in one
 * call, because the beginning of that file alone would pass for the whole journal (DUR-2). */
void disk_files_cut(struct disk_files *f, unsigned file, uint64_t size)
{
    uint64_t had = f->allocated[file], wanted = f->wanted[1 - file];

    (void)pthread_mutex_lock(&f->lock[file]);
    if ((uint64_t)stat_of(f, file).st_size != size) {
        shrink(f, file, size, wanted != 0 && wanted < had ? wanted : had);
    }
    f->length[file] = size;
    f->is_damaged[file] = false;
    f->is_cut_pending[file] = false;
    (void)pthread_mutex_unlock(&f->lock[file]);
    require(TEMP_FAILURE_RETRY(fdatasync(f->fd[file])) == 0, f->folder);
}

void disk_files_flush(struct disk_files *f, unsigned file)
{
    uint64_t began_ns = begin_call(f), took_us;

    require(TEMP_FAILURE_RETRY(fdatasync(f->fd[file])) == 0, f->folder);
    took_us = end_call(f, began_ns, f->unflushed_bytes) / 1000;
    f->unflushed_bytes = 0;
    f->flushes[latency_bucket(took_us)]++;
    f->flush_us += took_us;
}

void disk_files_read_marks(const char *folder, char to[static DISK_MARKS_MAX])
{
    char path[PATH_MAX + 32];

    (void)snprintf(path, sizeof(path), "%s/marks", folder);
    (void)slurp_into(AT_FDCWD, path, to, DISK_MARKS_MAX);
}

void disk_files_write_marks(const char *folder, int fd, const char *marks)
{
    require(lseek(fd, 0, SEEK_SET) == 0, folder);
    require(write_fully(fd, marks, strlen(marks)), folder);
    require(TEMP_FAILURE_RETRY(fdatasync(fd)) == 0, folder);
}
