// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/supervision.h"

#include "admin/cas_link.h"
#include "admin/folder_space.h"
#include "common/check.h"
#include "os/clock.h"
#include "os/file_identity.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

enum { TURN_MS = 500, STOP_MS = 10000, LOCK_TRIES = 20, LOCK_PAUSE_US = 50000 };
enum { RELEASE_MS = 5000, RELEASE_POLL_MS = 20 };

/* The lock is on a folder, so a full disk cannot refuse it. */
static int open_lock(int dir)
{
    return openat(dir, "run", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

bool supervision_runs(int dir)
{
    int fd = open_lock(dir);
    bool is_held = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) != 0;

    if (fd >= 0) {
        (void)close(fd);
    }
    return is_held;
}

/* A supervisor that has just been killed is no longer found, but holds its lock until the kernel
 * has closed its files. So does a child of it that has not started its program yet. */
enum err supervision_await_end(int dir, const char *path, struct explain *why)
{
    for (unsigned ms = 0; supervision_runs(dir); ms += RELEASE_POLL_MS) {
        if (ms >= RELEASE_MS) {
            explain(why, "the supervisor of %s does not end; if it runs in a container, stop that",
                    path);
            return ERR_BUSY;
        }
        (void)poll(NULL, 0, RELEASE_POLL_MS);
    }
    return OK;
}

/* Tries for a moment, because supervision_runs holds the lock while it looks. */
static bool take_lock(int fd)
{
    for (int i = 0; i < LOCK_TRIES; i++) {
        if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
            return true;
        }
        (void)usleep(LOCK_PAUSE_US);
    }
    return false;
}

static int open_signals(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGHUP);
    (void)sigprocmask(SIG_BLOCK, &set, NULL);
    node_log_reopens();
    return signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
}

enum err supervision_open(int dir, struct supervision **ret, struct explain *why)
{
    struct supervision *v = calloc(1, sizeof(*v));
    enum err err = ERR_IO;

    if (v == NULL) {
        explain(why, "out of memory");
        return err;
    }
    log_queue_start_with_stdout();
    cas_link_set_timeout(0); /* In the foreground, --timeout was for the start. */
    v->dir = dir;
    v->wait_ms = TURN_MS;
    v->watched = -1;
    v->signals = open_signals();
    v->lock = open_lock(dir);
    if (v->signals < 0 || v->lock < 0) {
        explain(why, "cannot open %s: %s", v->lock < 0 ? "run/" : "a signalfd", strerror(errno));
    } else if (!take_lock(v->lock)) {
        explain(why, "this folder has a supervisor already");
        err = ERR_BUSY;
    } else {
        *ret = v;
        return OK;
    }
    supervision_close(v);
    return err;
}

void supervision_close(struct supervision *v)
{
    if (v == NULL) {
        return;
    }
    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        service_close(&v->services[i]);
    }
    if (v->signals >= 0) {
        (void)close(v->signals);
    }
    if (v->lock >= 0) {
        (void)close(v->lock);
    }
    kept_files_free(&v->kept);
    free(v);
}

/* ---- for duties ---- */

void supervision_add(struct supervision *v, supervision_duty step, void *ctx)
{
    CHECK(v->duties_n < SUPERVISION_DUTIES_MAX);
    v->duties[v->duties_n].step = step;
    v->duties[v->duties_n++].ctx = ctx;
}

enum err supervision_service(struct supervision *v, uint32_t number, struct service **ret,
                             struct explain *why)
{
    struct service *vacant = NULL;

    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        if (v->services[i].number == number) {
            *ret = &v->services[i];
            return OK;
        }
        if (vacant == NULL && v->services[i].number == 0) {
            vacant = &v->services[i];
        }
    }
    if (vacant == NULL) {
        explain(why, "a supervisor keeps %d processes at most", SUPERVISION_SERVICES_MAX);
        return ERR_FULL;
    }
    *ret = vacant;
    return service_open(vacant, v->dir, number, why);
}

void supervision_wake_in(struct supervision *v, int ms)
{
    v->wait_ms = ms < v->wait_ms ? ms : v->wait_ms;
}

/* ---- the loop ---- */

static bool is_service(const struct supervision *v, pid_t pid)
{
    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        if (service_runs(&v->services[i]) && v->services[i].process.pid == pid) {
            return true;
        }
    }
    return false;
}

/* A recovery of the CAS can lose the last attestation of the LAS, which repeats it on SIGHUP. */
static void renew_las(const struct supervision *v)
{
    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        if (v->services[i].number == NODE_LAS) {
            service_signal(&v->services[i], SIGHUP);
        }
    }
}

static void reap(struct supervision *v)
{
    siginfo_t ended = {0};

    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        service_reap(&v->services[i]);
        if (v->services[i].blames_las) {
            v->services[i].blames_las = false;
            renew_las(v);
        }
    }
    /* As process 1 of a container we also inherit what others leave behind. */
    while (waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 && ended.si_pid != 0 &&
           !is_service(v, ended.si_pid)) {
        (void)waitpid(ended.si_pid, NULL, 0);
    }
}

static int hear_signals(const struct supervision *v)
{
    struct signalfd_siginfo heard;

    while (read(v->signals, &heard, sizeof(heard)) == (ssize_t)sizeof(heard)) {
        if (heard.ssi_signo != SIGHUP) {
            return (int)heard.ssi_signo;
        }
        node_log_reopen();
        for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
            node_process_rotate(&v->services[i].process);
        }
    }
    return 0;
}

/* Returns SIGTERM or SIGINT if one came, else 0. */
static int wait_for_turn(struct supervision *v)
{
    struct pollfd p[2 + SUPERVISION_SERVICES_MAX];
    const uint64_t now_ms = clock_now_ms();
    nfds_t n = 0;

    p[n++] = (struct pollfd){.fd = v->watched, .events = POLLIN};
    p[n++] = (struct pollfd){.fd = v->signals, .events = POLLIN};
    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        if (service_runs(&v->services[i])) {
            p[n++] = (struct pollfd){.fd = v->services[i].process.pidfd, .events = POLLIN};
        } else if (v->services[i].start_at_ms > now_ms) {
            supervision_wake_in(v, (int)(v->services[i].start_at_ms - now_ms));
        }
    }
    (void)poll(p, n, v->wait_ms);
    v->wait_ms = TURN_MS;
    reap(v);
    return hear_signals(v);
}

/* A cleanup may have taken run/ itself, and our lock with it. */
static void restore_lock(struct supervision *v)
{
    struct stat locked, there;
    int fd;

    if (fstat(v->lock, &locked) != 0 ||
        (fstatat(v->dir, "run", &there, 0) == 0 && file_is_same(&locked, &there))) {
        return;
    }
    (void)mkdirat(v->dir, "run", 0700);
    fd = open_lock(v->dir);
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0) {
        (void)close(v->lock);
        v->lock = fd;
    } else if (fd >= 0) {
        (void)close(fd);
    }
}

/* No replica can start without the socket of the LAS, and only a new LAS creates it again. */
static void restore_las_socket(struct supervision *v, struct service *las)
{
    const bool has_socket = faccessat(v->dir, "run/las.sock", F_OK, 0) == 0;

    if (has_socket) {
        v->las_with_socket = las->process.pid;
    } else if (v->las_with_socket == las->process.pid) {
        node_log("warning", "run/las.sock was deleted, so the LAS is restarted");
        v->las_with_socket = 0;
        las->is_leaving = true;
        service_signal(las, SIGTERM);
    }
}

static void restore_files(struct supervision *v)
{
    unsigned running = 0;

    restore_lock(v);
    if (faccessat(v->dir, "log", F_OK, 0) != 0) { /* No process starts without its log. */
        (void)mkdirat(v->dir, "log", 0700);
    }
    node_process_restore_record(v->dir, NODE_SUPERVISOR);
    for (struct service *s = v->services; s < v->services + SUPERVISION_SERVICES_MAX; s++) {
        if (!service_runs(s)) {
            continue;
        }
        node_process_restore_record(v->dir, s->number);
        if (s->number == NODE_CAS) {
            running |= KEPT_FOR_CAS;
        } else if (s->number == NODE_GATEWAY) {
            running |= KEPT_FOR_GATEWAY;
        } else if (s->number == NODE_LAS) {
            restore_las_socket(v, s);
        } else if (node_process_is_replica(s->number)) {
            running |= KEPT_FOR_REPLICA;
        }
    }
    kept_files_restore(&v->kept, v->dir, running);
}

int supervision_run(struct supervision *v)
{
    int heard = 0;

    while (heard == 0 && !v->is_over) {
        folder_space_tend(v->dir);
        restore_files(v);
        for (size_t i = 0; i < v->duties_n; i++) {
            struct explain why = {{0}};

            if (v->duties[i].step(v, v->duties[i].ctx, &why) != OK &&
                strcmp(why.text, v->duties[i].said.text) != 0) {
                node_log("warning", "%s", why.text);
                v->duties[i].said = why;
            }
        }
        kept_files_remember(&v->kept, v->dir);
        heard = v->is_over ? 0 : wait_for_turn(v);
    }
    if (heard != 0) {
        restore_files(v);
        node_log("info", "received %s", heard == SIGTERM ? "SIGTERM" : "SIGINT");
    }
    return heard;
}

static void end_service(const struct supervision *v, struct service *s)
{
    char title[24];

    if (s->number != 0 && node_process_end(v->dir, s->number, &s->process, STOP_MS)) {
        node_log("warning", "killed %s: it has not ended within %d s of the request to stop",
                 node_process_title(s->number, title), STOP_MS / 1000);
    }
}

bool supervision_stop(struct supervision *v, bool in_order, void (*waiting)(void *ctx), void *ctx)
{
    node_log("info", "stopping");
    for (struct service *s = v->services; s < v->services + SUPERVISION_SERVICES_MAX; s++) {
        if (s->number == NODE_GATEWAY || s->number == NODE_OLD_GATEWAY) {
            end_service(v, s);
        }
    }
    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        struct service *replica = &v->services[i];

        if (in_order && node_process_is_replica(replica->number)) {
            replica->is_leaving = true;
            service_signal(replica, SIGTERM);
            while (in_order && service_runs(replica)) {
                waiting(ctx);
                in_order = wait_for_turn(v) == 0;
            }
        }
    }
    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        end_service(v, &v->services[i]);
    }
    return in_order;
}
