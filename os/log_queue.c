// SPDX-License-Identifier: Apache-2.0
/* A ring of lines, and the thread that writes them. O_NONBLOCK cannot replace the thread: it would
 * also change the other processes that share the output, and Gramine does not pass it on. */
#include "os/log_queue.h"

#include "os/clock.h"
#include "os/enclave.h"
#include "os/thread.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>

enum { RING_BYTES = 64 << 10, STACK_BYTES = 256 << 10, FLUSH_MS = 2000, FLUSH_STEP_MS = 2 };

/* In the ring it precedes the bytes of its line. */
struct header {
    uint16_t fd, n;
};

static struct {
    pid_t pid; /* of the process that has the thread */
    bool is_queued[STDERR_FILENO + 1];
    pthread_mutex_t lock; /* among those that add lines */
    sem_t started, lines;
    _Atomic uint64_t added, written; /* bytes, ever */
    _Atomic uint64_t busy_since_ms;  /* when a line last entered the empty ring */
    _Atomic uint64_t dropped, unreported;
    char ring[RING_BYTES];
} queue = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void ring_put(uint64_t at, const void *from, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        queue.ring[(at + i) % RING_BYTES] = ((const char *)from)[i];
    }
}

static void ring_get(uint64_t at, void *to, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        ((char *)to)[i] = queue.ring[(at + i) % RING_BYTES];
    }
}

/* False: the reader has gone, or the disk is full. */
static bool write_all(int fd, const char *text, size_t n)
{
    while (n > 0) {
        const ssize_t written = write(fd, text, n);

        if (written > 0) {
            text += written;
            n -= (size_t)written;
        } else if (written < 0 && errno == EAGAIN) { /* Another process has set O_NONBLOCK. */
            (void)poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
        } else if (written == 0 || errno != EINTR) {
            return false;
        }
    }
    return true;
}

/* Each line is one write, so that it does not mix with those of other processes. */
static void *write_lines(void *arg)
{
    char line[PIPE_BUF];
    struct header h;

    (void)sem_post(&queue.started);
    while (TEMP_FAILURE_RETRY(sem_wait(&queue.lines)) == 0) {
        ring_get(queue.written, &h, sizeof(h));
        ring_get(queue.written + sizeof(h), line, h.n);
        if (!write_all(h.fd, line, h.n)) {
            queue.dropped++;
        }
        queue.written += sizeof(h) + h.n;
    }
    return arg;
}

/* Signals are blocked meanwhile, so a handler that logs never finds its own thread in the lock. */
static void enqueue(struct header h, const char *line)
{
    sigset_t all, before;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    (void)pthread_mutex_lock(&queue.lock);
    if (queue.added - queue.written + sizeof(h) + h.n > RING_BYTES) {
        queue.dropped++;
        queue.unreported++;
    } else {
        if (queue.added == queue.written) {
            queue.busy_since_ms = clock_now_ms();
        }
        ring_put(queue.added, &h, sizeof(h));
        ring_put(queue.added + sizeof(h), line, h.n);
        queue.added += sizeof(h) + h.n;
        (void)sem_post(&queue.lines);
    }
    (void)pthread_mutex_unlock(&queue.lock);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static void put(int fd, const char *text, size_t n)
{
    if (queue.is_queued[fd] && queue.pid == getpid()) {
        for (size_t at = 0; at < n; at += PIPE_BUF) {
            const size_t part = n - at < PIPE_BUF ? n - at : PIPE_BUF;

            enqueue((struct header){(uint16_t)fd, (uint16_t)part}, text + at);
        }
    } else if (!write_all(fd, text, n)) {
        queue.dropped++;
    }
}

void log_queue_write(const char *line, size_t n)
{
    put(STDERR_FILENO, line, n);
}

/* A reader that has been behind for long is not awaited. Otherwise the waits of a cluster's
 * processes would add up as they stop in turn. */
void log_queue_flush(void)
{
    const uint64_t end = queue.added, until_ms = queue.busy_since_ms + FLUSH_MS;

    while (queue.pid == getpid() && queue.written < end && clock_now_ms() < until_ms) {
        (void)poll(NULL, 0, FLUSH_STEP_MS);
    }
}

uint64_t log_queue_dropped(void)
{
    return queue.dropped;
}

uint64_t log_queue_take_unreported(void)
{
    const uint64_t written = queue.written;

    return queue.added - written > RING_BYTES / 2 ? 0 : atomic_exchange(&queue.unreported, 0);
}

/* ---- the streams of the C library ---- */

/* Programs use these only as they start and end. The flush saves the last words before abort(). */
static ssize_t write_stream(void *fd, const char *text, size_t n)
{
    put(*(const int *)fd, text, n);
    log_queue_flush();
    return (ssize_t)n;
}

/* Gramine does not tell what the host has connected to the descriptor. */
static bool can_block(int fd)
{
    struct stat st;

    return enclave_runs_us() || isatty(fd) ||
           (fstat(fd, &st) == 0 && (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode)));
}

static bool start_thread(void)
{
    pthread_t thread;

    if (queue.pid != 0) {
        return true;
    }
    if (sem_init(&queue.started, 0, 0) != 0 || sem_init(&queue.lines, 0, 0) != 0 ||
        !thread_start_quiet(&thread, write_lines, NULL, NULL, STACK_BYTES)) {
        return false;
    }
    /* A starting thread may need system calls that a seccomp filter is about to deny. */
    (void)TEMP_FAILURE_RETRY(sem_wait(&queue.started));
    (void)pthread_detach(thread);
    queue.pid = getpid();
    (void)atexit(log_queue_flush);
    return true;
}

static void take_over(int fd, FILE **stream)
{
    static int descriptors[] = {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO};
    FILE *queued;

    if (queue.is_queued[fd] || !can_block(fd) || !start_thread()) {
        return;
    }
    queue.is_queued[fd] = true;
    queued = fopencookie(&descriptors[fd], "w", (cookie_io_functions_t){.write = write_stream});
    if (queued != NULL) {
        (void)setvbuf(queued, NULL, fd == STDERR_FILENO || isatty(fd) ? _IOLBF : _IOFBF, 0);
        (void)fflush(*stream);
        *stream = queued;
    }
}

void log_queue_start(void)
{
    take_over(STDERR_FILENO, &stderr);
}

void log_queue_start_with_stdout(void)
{
    log_queue_start();
    take_over(STDOUT_FILENO, &stdout);
}
