// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/node_process.h"

#include "admin/cli.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/process_record.h"
#include "admin/supervisor/supervision.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/detach.h"
#include "os/file_identity.h"
#include "os/slurp.h"
#include "os/spawn.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* Who is no node. */
static const struct special {
    uint32_t number;
    const char *name, *program, *title;
} specials[] = {{NODE_SUPERVISOR, "supervisor", "avocado", "the supervisor"},
                {UINT32_MAX, "cas", "avocado-cas", "the CAS"},
                {UINT32_MAX - 3, "backup", "avocado", "the backup"},
                {UINT32_MAX - 1, "las", "avocado-las", "the LAS"},
                {UINT32_MAX - 5, "old-gateway", "avocado-gateway", "the old gateway"},
                {UINT32_MAX - 2, "gateway", "avocado-gateway", "the gateway"}};

static const struct special *special_of(uint32_t node)
{
    for (size_t i = 0; i < countof(specials); i++) {
        if (specials[i].number == node) {
            return &specials[i];
        }
    }
    return NULL;
}

bool node_process_is_replica(uint32_t node)
{
    return special_of(node) == NULL;
}

const char *node_process_program(uint32_t node)
{
    const struct special *s = special_of(node);

    return s == NULL ? "avocadod" : s->program;
}

const char *node_process_title(uint32_t node, char to[static 24])
{
    const struct special *s = special_of(node);

    if (s != NULL) {
        (void)snprintf(to, 24, "%s", s->title);
    } else {
        (void)snprintf(to, 24, "node %u", node);
    }
    return to;
}

enum {
    LINE_MAX_READ = 2048,
    VMSTAT_MAX = 64 << 10,
    KILL_WAIT_MS = 5000,
    SERVICE_GRACE_MS = 5000,
};

/* run/NAME.pid, log/NAME.log */
static void path_of(uint32_t node, const char *folder, const char *ending, char to[static 32])
{
    const struct special *s = special_of(node);

    if (s != NULL) {
        (void)snprintf(to, 32, "%s/%s.%s", folder, s->name, ending);
    } else {
        (void)snprintf(to, 32, "%s/node-%u.%s", folder, node, ending);
    }
}

static void record_path(uint32_t node, char to[static 32])
{
    path_of(node, "run", "pid", to);
}

static void log_path(uint32_t node, char to[static 32])
{
    path_of(node, "log", "log", to);
}

static bool record_read(int dir, uint32_t node, struct process_record *ret)
{
    char path[32];

    record_path(node, path);
    return process_record_read(dir, path, ret);
}

static bool record_write(int dir, const struct process_record *r)
{
    char path[32];

    record_path(r->node, path);
    return process_record_write(dir, path, r);
}

/* Returns a handle on the process of this record, or -1 if it has ended. */
static int open_process(const struct process_record *r, uint32_t node)
{
    /* The handle first: what is then found to be ours stays what the handle means. A process that
     * has ended but was not yet reaped still has its start time and its name, which is all that
     * an ordinary user sees of it, so the handle is asked. */
    const int pidfd = r->pid == 0 ? -1 : pidfd_open(r->pid, 0);

    if (pidfd < 0 || (poll(&(struct pollfd){.fd = pidfd, .events = POLLIN}, 1, 0) != 1 &&
                      proc_stat(r->pid, PROC_START) == r->start &&
                      (r->is_launcher || proc_runs_daemon(r->pid, node_process_program(node))))) {
        return pidfd;
    }
    (void)close(pidfd);
    return -1;
}

/* Whether the running process of a pid file is known to belong to another folder. One without locks
 * is judged by its working directory. Only root can see that of a daemon, so for other users the
 * supervisor decides: if it runs, it has locked run/ of its own folder. */
static bool is_elsewhere(int dir, const struct process_record *r, uint32_t node)
{
    struct process_record supervisor;
    struct stat folder, cwd;

    if (process_record_is_locked(dir, r) || fstat(dir, &folder) != 0) {
        return false;
    }
    /* A guest's launcher closes the locks and leaves the folder, but the parent stays the same. */
    if (proc_stat(r->pid, PROC_PARENT) == (uint64_t)getpid()) {
        return false;
    }
    if (proc_working_directory(r->pid, &cwd)) {
        return !file_is_same(&cwd, &folder) &&
               (r->has_locks || node != NODE_SUPERVISOR || !supervision_runs(dir));
    }
    if (errno != EACCES) { /* It is just ending. */
        return false;
    }
    return r->has_locks ||
           (record_read(dir, NODE_SUPERVISOR, &supervisor) && supervisor.pid != 0 &&
            proc_working_directory(supervisor.pid, &cwd) && !file_is_same(&cwd, &folder) &&
            proc_stat(supervisor.pid, PROC_START) == supervisor.start && !supervision_runs(dir));
}

/* A gateway that has become the old one keeps the locks with which it was started. */
static bool discover(int dir, uint32_t node, struct process_record *ret)
{
    struct process_record old = {0};

    if (node == NODE_GATEWAY) {
        (void)record_read(dir, NODE_OLD_GATEWAY, &old);
    }
    return process_record_discover(dir, &(struct process_search){node, node, old.pid}, ret);
}

struct node_process node_process_find(int dir, uint32_t node)
{
    struct process_record r;
    struct node_process p = {.state = record_read(dir, node, &r) ? NODE_DEAD : NODE_NONE};

    p.pidfd = open_process(&r, node);
    if (p.pidfd >= 0 && is_elsewhere(dir, &r, node)) {
        node_process_close(&p);
        p.state = NODE_NONE;
        p.is_elsewhere = true;
        r.pid = 0;
    }
    if (p.pidfd < 0 && discover(dir, node, &r)) {
        p.pidfd = open_process(&r, node);
    }
    if (p.pidfd >= 0) {
        p.state = NODE_ALIVE;
        p.is_elsewhere = false;
    }
    p.pid = r.pid;
    p.hears_only_term = r.hears_only_term;
    return p;
}

void node_process_restore_record(int dir, uint32_t node)
{
    struct process_record recorded, found;

    if (!(record_read(dir, node, &recorded) && process_record_is_locked(dir, &recorded)) &&
        discover(dir, node, &found)) {
        (void)record_write(dir, &found);
    }
}

struct node_process node_process_peek(int dir, uint32_t node)
{
    struct node_process p = node_process_find(dir, node);

    node_process_close(&p);
    return p;
}

uint32_t node_process_count(int dir, const struct cluster *c, enum node_state state)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->members_n; i++) {
        n += node_process_peek(dir, c->members[i].node).state == state;
    }
    return n;
}

bool node_process_has_failed(int dir, uint32_t node, struct explain *why)
{
    char last[400], title[24];

    if (node_process_peek(dir, node).state != NODE_DEAD) {
        return false;
    }
    node_process_last_words(dir, node, last, sizeof(last));
    explain(why, "%s was started and has ended (%s)", node_process_title(node, title),
            last[0] == '\0' ? "it said nothing" : last);
    return true;
}

void node_process_close(struct node_process *p)
{
    if (p->pidfd >= 0) {
        (void)close(p->pidfd);
        p->pidfd = -1;
    }
}

bool node_process_record(int dir, uint32_t node)
{
    struct process_record r = {.node = node};

    (void)process_record_lock(dir, &r); /* The descriptor stays open as long as this program. */
    return record_write(dir, &r);
}

struct daemon_child {
    const struct node_start *start;
    int recorded[2]; /* a pipe */
};

/* Closes all descriptors but the standard ones and `locks`, which the daemon inherits. */
static void keep_only(int locks)
{
    enum { LOCKS_FD = STDERR_FILENO + 1 };
    const bool is_kept =
        locks >= 0 && dup2(locks, LOCKS_FD) == LOCKS_FD && fcntl(LOCKS_FD, F_SETFD, 0) == 0;

    (void)close_range(is_kept ? LOCKS_FD + 1 : LOCKS_FD, ~0U, 0);
}

/* The new process writes its own record before it becomes the daemon, so that no daemon ever runs
 * unrecorded. It then says so on the pipe. */
static bool prepare_daemon(const void *arg)
{
    const struct daemon_child *child = arg;
    const struct node_start *s = child->start;
    struct process_record r = {
        .node = s->node, .is_launcher = s->is_launcher, .hears_only_term = s->hears_only_term};
    const int locks = process_record_lock(s->dir, &r);
    sigset_t none;

    (void)close(child->recorded[0]);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    detach_from_terminal();
    (void)signal(SIGINT, SIG_DFL); /* shells have background jobs ignore it */
    if (!record_write(s->dir, &r)) {
        (void)dprintf(STDERR_FILENO, "cannot write run/: %s\n", strerror(errno));
        _exit(126);
    }
    /* If the starter was killed meanwhile, `avocado down` may have missed the record. */
    if (write(child->recorded[1], "", 1) != 1) {
        return false;
    }
    keep_only(locks);
    return true;
}

/* Returns when the child has its record, or has ended. */
static pid_t fork_daemon(const struct node_start *s, int log)
{
    char *kept[DETACH_ENVIRONMENT_MAX + 1];
    struct daemon_child child = {.start = s};
    int *recorded = child.recorded;
    pid_t pid;
    char byte;

    if (pipe2(recorded, O_CLOEXEC) != 0) {
        return -1;
    }
    pid = spawn(&(struct spawn){
        .program = s->program,
        .argv = s->argv,
        .environment = detach_environment_with(kept, s->node == NODE_BACKUP ? "AWS_" : NULL),
        .dir = s->dir,
        .input = SPAWN_NULL,
        .output = log,
        .prepare = prepare_daemon,
        .arg = &child});
    (void)close(recorded[1]);
    (void)TEMP_FAILURE_RETRY(read(recorded[0], &byte, 1));
    (void)close(recorded[0]);
    return pid;
}

/* Whether the kernel has killed anybody for want of memory since this was asked last; *ret_known:
 * it says so. */
static bool was_out_of_memory(bool *ret_known)
{
    static uint64_t before;
    uint64_t now = before;
    const char *line = NULL;
    uint8_t *text = NULL;
    size_t n;
    bool grew;

    if (slurp_at(AT_FDCWD, "/proc/vmstat", VMSTAT_MAX, &text, &n) == SLURP_OK) {
        line = strstr((const char *)text, "\noom_kill ");
        now = line == NULL ? before : decimal_after(line, "oom_kill");
    }
    *ret_known = line != NULL;
    free(text);
    grew = now > before;
    before = now;
    return grew;
}

static bool shares_log;

void node_process_choose_log(void)
{
    const char *to = getenv("AVOCADO_LOG_TO");

    shares_log = to != NULL && strcmp(to, "stderr") == 0;
}

enum err node_process_start(const struct node_start *s, struct node_process *ret,
                            struct explain *why)
{
    struct node_process p = {.state = NODE_ALIVE, .pidfd = -1};
    char title[24], path[32], launcher[PATH_MAX];
    struct node_words wrapped;
    int log;

    if (enclave_takes(s)) {
        TRY(enclave_wrap(s, launcher, &wrapped, why));
        s = &wrapped.start;
    }
    p.hears_only_term = s->hears_only_term;
    (void)was_out_of_memory(&(bool){false}); /* what was before is not its end */
    log_path(s->node, path);
    log = shares_log ? dup(STDERR_FILENO)
                     : openat(s->dir, path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (log < 0) {
        (void)snprintf(why->text, sizeof(why->text), "cannot start %s: %s: %s",
                       node_process_title(s->node, title), path, strerror(errno));
        return ERR_IO;
    }
    p.pid = fork_daemon(s, log);
    (void)close(log);
    if (p.pid > 0) {
        p.pidfd = pidfd_open(p.pid, 0);
    }
    if (p.pid < 0 || p.pidfd < 0) {
        (void)snprintf(why->text, sizeof(why->text), "cannot start %s: %s",
                       node_process_title(s->node, title), strerror(errno));
        return ERR_IO;
    }
    *ret = p;
    return OK;
}

/* The first signal of a set in /proc/PID/status. */
static bool has_first(const char *status, const char *set)
{
    const char *line = strstr(status, set);
    uint64_t signals = 0;

    return line != NULL && hex_number(line + strlen(set), 16, &signals) && (signals & 1) != 0;
}

void node_process_rotate(const struct node_process *p)
{
    char status[PROC_FILE_MAX];

    if (p->state == NODE_ALIVE && (has_first(proc_read(p->pid, "status", status), "\nSigCgt:\t") ||
                                   has_first(status, "\nSigIgn:\t"))) {
        (void)pidfd_send_signal(p->pidfd, SIGHUP, NULL, 0);
    }
}

void node_process_reaped(int dir, uint32_t node, struct node_process *p,
                         char why[static NODE_END_TEXT])
{
    bool is_told, no_memory = was_out_of_memory(&is_told);
    char last[200] = "see its last line above";
    int status = 0;
    bool is_known = waitpid(p->pid, &status, WNOHANG) == p->pid; /* else init has it */

    node_process_close(p);
    p->state = NODE_DEAD;
    if (!shares_log) {
        node_process_last_words(dir, node, last, sizeof(last));
    }
    if (is_known && WIFSIGNALED(status)) {
        (void)snprintf(why, NODE_END_TEXT, "killed by signal %d%s", WTERMSIG(status),
                       WTERMSIG(status) != SIGKILL ? ""
                       : no_memory                 ? ": out of memory, the kernel's log says more"
                       : is_told                   ? ""
                                                   : " (out of memory?)");
    } else if (is_known && WEXITSTATUS(status) != 0) {
        (void)snprintf(why, NODE_END_TEXT, "exit code %d: %s", WEXITSTATUS(status), last);
    } else {
        (void)snprintf(why, NODE_END_TEXT, "%s%s", is_known ? "" : "its log ends with: ", last);
    }
}

static void wait_all(struct node_process *processes, unsigned n, uint64_t until_ms)
{
    for (unsigned i = 0; i < n; i++) {
        uint64_t now = clock_now_ms();
        struct pollfd f = {.fd = processes[i].pidfd, .events = POLLIN};

        if (processes[i].state == NODE_ALIVE &&
            poll(&f, 1, now < until_ms ? (int)(until_ms - now) : 0) == 1) {
            (void)waitpid(processes[i].pid, NULL, WNOHANG); /* if it is our child; else init does */
            processes[i].state = NODE_NONE;
        }
    }
}

static unsigned signal_all(struct node_process *processes, unsigned n, int number)
{
    unsigned sent = 0;

    for (unsigned i = 0; i < n; i++) {
        bool is_term = processes[i].hears_only_term && number == SIGINT;

        /* Gramine loses a SIGTERM that a SIGCONT follows at once. */
        if (processes[i].state == NODE_ALIVE &&
            !(processes[i].hears_only_term && number == SIGCONT)) {
            (void)pidfd_send_signal(processes[i].pidfd, is_term ? SIGTERM : number, NULL, 0);
            sent++;
        }
    }
    return sent;
}

static unsigned stop_together(int dir, struct node_process *processes, const uint32_t *nodes,
                              unsigned n, uint64_t grace_ms)
{
    unsigned killed;

    /* All end together: with SIGTERM a replica would wait until the others can do without it. */
    (void)signal_all(processes, n, SIGINT);
    /* One that was stopped by a signal would never see the first. */
    (void)signal_all(processes, n, SIGCONT);
    wait_all(processes, n, clock_now_ms() + grace_ms);
    killed = signal_all(processes, n, SIGKILL);
    wait_all(processes, n, clock_now_ms() + KILL_WAIT_MS);
    for (unsigned i = 0; i < n; i++) {
        char path[32];

        record_path(nodes[i], path);
        /* The records of a copy stay, because they show that it is one. */
        if (processes[i].state != NODE_ALIVE && !processes[i].is_elsewhere) {
            (void)unlinkat(dir, path, 0);
            processes[i].state = NODE_NONE;
        }
        node_process_close(&processes[i]);
    }
    return killed;
}

bool node_process_end(int dir, uint32_t node, struct node_process *p, uint64_t grace_ms)
{
    return stop_together(dir, p, &node, 1, grace_ms) != 0;
}

void node_process_stop(int dir, uint32_t node, uint64_t grace_ms)
{
    struct node_process p = node_process_find(dir, node);

    (void)node_process_end(dir, node, &p, grace_ms);
}

struct node_stopped node_process_stop_all(int dir, uint64_t grace_ms)
{
    struct node_process replicas[NODE_REPLICAS_MAX];
    uint32_t nodes[NODE_REPLICAS_MAX];
    struct node_stopped ret = {0};
    unsigned n;

    node_process_stop(dir, NODE_SUPERVISOR, SERVICE_GRACE_MS);
    node_process_stop(dir, NODE_OLD_GATEWAY, grace_ms);
    node_process_stop(dir, NODE_GATEWAY, grace_ms);
    n = node_process_list_replicas(dir, nodes);
    for (unsigned i = 0; i < n; i++) {
        replicas[i] = node_process_find(dir, nodes[i]);
        ret.alive += replicas[i].state == NODE_ALIVE;
        ret.dead += replicas[i].state == NODE_DEAD;
    }
    ret.killed = stop_together(dir, replicas, nodes, n, grace_ms);
    /* Row 0 is the supervisor, and later rows depend on earlier ones. */
    for (size_t i = countof(specials) - 1; i > 0; i--) {
        node_process_stop(dir, specials[i].number, SERVICE_GRACE_MS);
    }
    return ret;
}

/* The process has begun its record and has written nothing since: what stands in the log is of the
 * one before. */
static bool is_silent(int dir, uint32_t node, const struct stat *log)
{
    struct stat record;
    char path[32];

    record_path(node, path);
    return fstatat(dir, path, &record, 0) == 0 && (log->st_mtim.tv_sec < record.st_mtim.tv_sec ||
                                                   (log->st_mtim.tv_sec == record.st_mtim.tv_sec &&
                                                    log->st_mtim.tv_nsec < record.st_mtim.tv_nsec));
}

void node_process_last_words(int dir, uint32_t node, char *to, size_t size)
{
    char path[32], end[LINE_MAX_READ + 1];
    struct stat log;
    ssize_t n = 0;
    char *line;
    int fd;

    log_path(node, path);
    fd = openat(dir, path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && fstat(fd, &log) == 0 && !is_silent(dir, node, &log)) {
        off_t from = log.st_size > LINE_MAX_READ ? log.st_size - LINE_MAX_READ : 0;

        n = pread(fd, end, LINE_MAX_READ, from);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    while (n > 0 && end[n - 1] == '\n') {
        n--;
    }
    end[n > 0 ? n : 0] = '\0';
    line = strrchr(end, '\n');
    (void)snprintf(to, size, "%s", line == NULL ? end : line + 1);
}
