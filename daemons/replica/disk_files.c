// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk_files.h"

#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { EXIT_UNAVAILABLE = 3 };

/* After a failed flush the kernel may have dropped the pages, so trying again proves nothing. */
static void require(bool is_done, const char *folder)
{
    if (!is_done) {
        node_log("error", "%s: %s; a durable replica ends when it cannot use its disk", folder,
                 strerror(errno));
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

static bool make_folders(const char *folder)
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

int disk_files_lock(const char *folder)
{
    int fd = make_folders(folder) ? open_in(folder, "marks", O_WRONLY | O_CREAT) : -1;

    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

bool disk_files_open(const char *folder, uint32_t shard, struct disk_files *ret)
{
    bool good = true;

    ret->folder = folder;
    for (int i = 0; i < JOURNAL_FILES; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "shard-%u.%c", shard, 'a' + i);
        ret->fd[i] = open_in(folder, name, O_RDWR | O_CREAT | O_APPEND);
        good = good && ret->fd[i] >= 0;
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

void disk_files_remove(const char *folder)
{
    int fd = open_in(folder, "marks", O_WRONLY);
    char path[PATH_MAX + 32];

    if (fd < 0) {
        return;
    }
    if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
        for (int i = 0; i < SHARDS_MAX * JOURNAL_FILES; i++) {
            (void)snprintf(path, sizeof(path), "%s/shard-%d.%c", folder, i / JOURNAL_FILES,
                           'a' + i % JOURNAL_FILES);
            (void)unlink(path);
        }
    }
    (void)close(fd);
}

/* An error must not pass for the end of the file, which would then be cut there. */
static bool read_at(void *files, unsigned file, uint64_t at, struct mbytes to)
{
    const struct disk_files *f = files;
    ssize_t n = 1;

    for (size_t done = 0; done < to.n && n > 0; done += (size_t)n) {
        n = TEMP_FAILURE_RETRY(pread(f->fd[file], to.p + done, to.n - done, (off_t)(at + done)));
        require(n >= 0, f->folder);
    }
    return n > 0;
}

static void append(void *files, unsigned file, struct bytes block)
{
    const struct disk_files *f = files;

    require(write_fully(f->fd[file], block.p, block.n), f->folder);
}

static void cut(void *files, unsigned file, uint64_t size)
{
    const struct disk_files *f = files;

    require(TEMP_FAILURE_RETRY(ftruncate(f->fd[file], (off_t)size)) == 0, f->folder);
}

static void flush(void *files, unsigned file)
{
    const struct disk_files *f = files;

    require(TEMP_FAILURE_RETRY(fdatasync(f->fd[file])) == 0, f->folder);
}

struct journal_disk disk_files_calls(struct disk_files *f)
{
    return (struct journal_disk){f, read_at, append, cut, flush};
}

void disk_files_flush(struct disk_files *f)
{
    for (unsigned i = 0; i < JOURNAL_FILES; i++) {
        flush(f, i);
    }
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
