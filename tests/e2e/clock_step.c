// SPDX-License-Identifier: Apache-2.0
/* In front of libc (LD_PRELOAD): the wall clock is ahead by the seconds in the file that
 * AVOCADO_CLOCK_STEP
 * names, eight bytes, and steps when they change; the monotonic one stays as it is. If the file is
 * longer, the module hands itself on to the programs that are started, and a replica with
 * `--node N` reads word N. */
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum { NODES = 8, ENVIRONMENT_MAX = 512 };

static const volatile int64_t none, *step_s = &none;
static bool is_for_cluster;

static size_t node_of(int argc, char **argv)
{
    for (int i = 1; i + 1 < argc; i++) {
        if (strcmp(argv[i], "--node") == 0) {
            return strtoul(argv[i + 1], NULL, 10) % NODES;
        }
    }
    return 0;
}

/* Mapped once: a sandbox that comes later does not matter. */
__attribute__((constructor)) static void begin(int argc, char **argv)
{
    const char *path = getenv("AVOCADO_CLOCK_STEP");
    int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    void *at = fd < 0 ? MAP_FAILED : mmap(NULL, sizeof(*step_s), PROT_READ, MAP_SHARED, fd, 0);

    if (at != MAP_FAILED) {
        is_for_cluster = lseek(fd, 0, SEEK_END) > (off_t)sizeof(*step_s);
        step_s = (const volatile int64_t *)at + (is_for_cluster ? node_of(argc, argv) : 0);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

int execve(const char *path, char *const argv[], char *const envp[])
{
    static char preload[] = "LD_PRELOAD=clock_step.so";
    char *with[ENVIRONMENT_MAX] = {preload};

    for (size_t i = 0; envp[i] != NULL && i + 2 < ENVIRONMENT_MAX; i++) {
        with[i + 1] = envp[i];
    }
    return (int)syscall(SYS_execve, path, argv, is_for_cluster ? with : envp);
}

int clock_gettime(clockid_t id, struct timespec *tp)
{
    int err = (int)syscall(SYS_clock_gettime, id, tp);

    if (err == 0 && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)) {
        tp->tv_sec += *step_s;
    }
    return err;
}

time_t time(time_t *timer)
{
    struct timespec t = {0};

    (void)clock_gettime(CLOCK_REALTIME, &t);
    if (timer != NULL) {
        *timer = t.tv_sec;
    }
    return t.tv_sec;
}

int gettimeofday(struct timeval *tv, void *tz)
{
    struct timespec t = {0};

    (void)tz;
    (void)clock_gettime(CLOCK_REALTIME, &t);
    *tv = (struct timeval){t.tv_sec, t.tv_nsec / 1000};
    return 0;
}
