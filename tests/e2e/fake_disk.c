// SPDX-License-Identifier: Apache-2.0
/* In front of libc (LD_PRELOAD): gives the journal of each node a disk of its own, which can be
 * small, slow or broken. The file that AVOCADO_FAKE_DISK names has a struct disk for each node from
 * 0 on, and may change at any time. From byte 1024 on it has an int64_t for each node: the
 * microseconds that reading a KiB takes. The module hands itself on to the programs that are
 * started. */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { READ_TIMES_AT = 1024, KIB = 1024, NAP_US = 10000 };
enum { NODES = 8, FDS = 1024, BLOCK = 4096, STAT_BLOCK = 512, ENVIRONMENT_MAX = 512 };

struct disk {
    int64_t size_bytes, taken_bytes; /* The second is what other programs have. */
    int64_t flush_us, flush_errno;
};

static const volatile struct disk *disks, *own;
static const volatile int64_t *read_us;
static char is_journal[FDS], is_read_slowly[FDS];

__attribute__((constructor)) static void begin(void)
{
    const char *path = getenv("AVOCADO_FAKE_DISK");
    int fd = path == NULL ? -1 : openat(AT_FDCWD, path, O_RDONLY | O_CLOEXEC);

    if (fd >= 0) {
        disks = mmap(NULL, BLOCK, PROT_READ, MAP_SHARED, fd, 0);
        (void)close(fd);
    }
}

int execve(const char *path, char *const argv[], char *const envp[])
{
    static char preload[] = "LD_PRELOAD=fake_disk.so";
    char *with[ENVIRONMENT_MAX] = {preload};

    for (size_t i = 0; envp[i] != NULL && i + 2 < ENVIRONMENT_MAX; i++) {
        with[i + 1] = envp[i];
    }
    return (int)syscall(SYS_execve, path, argv, with);
}

int open(const char *file, int oflag, ...)
{
    const char *node = strstr(file, "disk/node-");
    va_list rest;
    int fd;

    va_start(rest, oflag);
    fd = openat(AT_FDCWD, file, oflag, (oflag & O_CREAT) != 0 ? va_arg(rest, mode_t) : 0);
    va_end(rest);
    if (fd >= 0 && fd < FDS && disks != NULL && node != NULL && strstr(node, "/shard-") != NULL) {
        own = &disks[strtoul(node + strlen("disk/node-"), NULL, 10) % NODES];
        const size_t read_times_index = READ_TIMES_AT / sizeof(*read_us);

        read_us = (const volatile int64_t *)disks + read_times_index + (own - disks);
        is_journal[fd] = (char)((oflag & O_APPEND) != 0);
        is_read_slowly[fd] = 1;
    }
    return fd;
}

static int is_ours(int fd)
{
    return fd >= 0 && fd < FDS && is_journal[fd] != 0;
}

int close(int fd)
{
    if (fd >= 0 && fd < FDS) {
        is_journal[fd] = is_read_slowly[fd] = 0;
    }
    return (int)syscall(SYS_close, fd);
}

static struct stat stat_of(int fd)
{
    struct stat s = {0};

    (void)fstat(fd, &s);
    return s;
}

static int64_t free_bytes(void)
{
    int64_t left = own->size_bytes - own->taken_bytes;

    for (int fd = 0; fd < FDS; fd++) {
        left -= is_ours(fd) ? stat_of(fd).st_blocks * STAT_BLOCK : 0;
    }
    return left > 0 ? left : 0;
}

static int fits(int fd, int64_t end)
{
    int64_t more = end - stat_of(fd).st_blocks * STAT_BLOCK;

    if (more > 0 && more > free_bytes()) {
        errno = ENOSPC;
        return 0;
    }
    return 1;
}

int fstatfs(int fildes, struct statfs *buf)
{
    int err = (int)syscall(SYS_fstatfs, fildes, buf);

    if (is_ours(fildes)) {
        buf->f_bsize = buf->f_frsize = BLOCK;
        buf->f_blocks = (uint64_t)own->size_bytes / BLOCK;
        buf->f_bfree = buf->f_bavail = (uint64_t)free_bytes() / BLOCK;
    }
    return err;
}

/* As on ext4, a call that does not fit takes all free space before it fails. */
int fallocate(int fd, int mode, off_t offset, off_t len)
{
    if (!is_ours(fd) || fits(fd, offset + len)) {
        return (int)syscall(SYS_fallocate, fd, mode, offset, len);
    }
    if (free_bytes() > 0) {
        len = stat_of(fd).st_blocks * STAT_BLOCK + free_bytes() - offset;
        (void)syscall(SYS_fallocate, fd, mode, offset, len);
    }
    errno = ENOSPC;
    return -1;
}

ssize_t write(int fd, const void *buf, size_t n)
{
    return is_ours(fd) && !fits(fd, stat_of(fd).st_size + (int64_t)n)
               ? -1
               : syscall(SYS_write, fd, buf, n);
}

/* A test can end the wait by lowering *us. */
static void wait_for(const volatile int64_t *us, int64_t times)
{
    for (int64_t waited_us = 0, left_us; (left_us = *us * times - waited_us) > 0;
         waited_us += NAP_US) {
        (void)usleep((useconds_t)(left_us < NAP_US ? left_us : NAP_US));
    }
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    if (fd >= 0 && fd < FDS && is_read_slowly[fd] != 0) {
        wait_for(read_us, (int64_t)nbytes / KIB);
    }
    return syscall(SYS_pread64, fd, buf, nbytes, offset);
}

/* The byte behind the disks stops every call that would empty a journal, while it is set. */
int ftruncate(int fd, off_t length)
{
    while (is_ours(fd) && length == 0 && stat_of(fd).st_size != 0 &&
           *(const volatile char *)&disks[NODES] != 0) {
        (void)usleep(10000);
    }
    return (int)syscall(SYS_ftruncate, fd, length);
}

/* The real flush is left out: no test here cuts the power, and the machine's disk may be busy. */
int fdatasync(int fildes)
{
    if (getenv("AVOCADO_FAKE_DISK_ALL") != NULL) { /* for other stores, which get disk 0 */
        own = disks;
    } else if (!is_ours(fildes)) {
        return (int)syscall(SYS_fdatasync, fildes);
    }
    wait_for(&own->flush_us, 1);
    errno = (int)own->flush_errno;
    return errno == 0 ? 0 : -1;
}
