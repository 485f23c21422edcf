// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/node_process.h"

#include "admin/cli.h"
#include "admin/supervisor/enclave.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/detach.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "os/spawn.h"
#include "trusted/config/explain.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* In split mode a replica's process starts as this, and becomes the daemon at once. */
static const char host_name[] = "avocado-hostd";
static const char starter_name[] = "avocado"; /* what a child is until it executes the daemon */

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
    for (size_t i = 0; i < sizeof(specials) / sizeof(specials[0]); i++) {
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
    SMALL_FILE_MAX = 4096,
    LINE_MAX_READ = 2048,
    VMSTAT_MAX = 64 << 10,
    KILL_WAIT_MS = 5000,
    SERVICE_GRACE_MS = 5000,
    RECORDS_MAX = 1024,
};

struct record {
    uint64_t pid, start;
    char boot[40];
    bool is_launcher, hears_only_term;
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

/* A small file of /proc/PID; "" if there is none. */
static const char *read_proc(pid_t pid, const char *name, char to[static SMALL_FILE_MAX])
{
    char path[64];

    (void)snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, name);
    (void)slurp_into(AT_FDCWD, path, to, SMALL_FILE_MAX);
    return to;
}

enum stat_field { STAT_PARENT = 4, STAT_START = 22 /* in clock ticks since boot */ };

/* A field of /proc/PID/stat, counted behind the name, which may hold spaces and parentheses; 0 when
 * there is no such process. */
static uint64_t stat_of(pid_t pid, enum stat_field which)
{
    char text[SMALL_FILE_MAX];
    const char *p = strrchr(read_proc(pid, "stat", text), ')');

    for (int field = 2; p != NULL && field < (int)which; field++) {
        p = strchr(p + 1, ' ');
    }
    return decimal_after(p, "");
}

static void boot_now(char to[static 40])
{
    (void)slurp_into(AT_FDCWD, "/proc/sys/kernel/random/boot_id", to, 40);
    to[strcspn(to, "\n")] = '\0';
}

/* True if there is a record; one that does not read as such has pid 0. */
static bool record_read(int dir, uint32_t node, struct record *ret)
{
    struct record r = {0};
    const char *rest;
    char path[32];
    uint8_t *text;
    size_t n;

    record_path(node, path);
    if (slurp_at(dir, path, SMALL_FILE_MAX, &text, &n) != SLURP_OK) {
        return false;
    }
    rest = decimal_prefix((const char *)text, INT32_MAX, &r.pid);
    rest = rest == NULL || *rest != ' ' ? NULL : decimal_prefix(rest + 1, UINT64_MAX, &r.start);
    if (rest != NULL && *rest++ == ' ') {
        (void)snprintf(r.boot, sizeof(r.boot), "%.*s", (int)strcspn(rest, "\n"), rest);
        r.is_launcher = strstr(rest, "launcher") != NULL;
        r.hears_only_term = strstr(rest, "term") != NULL;
    }
    free(text);
    *ret = r;
    return true;
}

/* A process that keeps others from looking into it still shows its name. */
static bool is_named_daemon(pid_t pid, const char *name)
{
    char text[SMALL_FILE_MAX];

    text[strcspn(read_proc(pid, "comm", text), "\n")] = '\0';
    return strncmp(text, name, strlen(name)) == 0 || strcmp(text, host_name) == 0 ||
           strcmp(text, starter_name) == 0;
}

/* The program of a process has this name, even if the file has been replaced since. */
static bool is_daemon(pid_t pid, const char *name)
{
    static const char replaced[] = " (deleted)";
    char path[64], target[SMALL_FILE_MAX];
    const char *base;
    ssize_t n;

    (void)snprintf(path, sizeof(path), "/proc/%d/exe", (int)pid);
    n = readlink(path, target, sizeof(target) - 1);
    if (n < 0 && errno == EACCES) {
        return is_named_daemon(pid, name);
    }
    if (n <= 0) {
        return false;
    }
    target[n] = '\0';
    if ((size_t)n > strlen(replaced) && strcmp(target + n - strlen(replaced), replaced) == 0) {
        target[(size_t)n - strlen(replaced)] = '\0';
    }
    base = strrchr(target, '/');
    return base != NULL && (strcmp(base + 1, name) == 0 || strcmp(base + 1, host_name) == 0 ||
                            strcmp(base + 1, starter_name) == 0);
}

struct node_process node_process_find(int dir, uint32_t node)
{
    struct node_process p = {.state = NODE_DEAD, .pidfd = -1};
    struct record r = {0};
    char boot[40];

    if (!record_read(dir, node, &r)) {
        return (struct node_process){.state = NODE_NONE, .pidfd = -1};
    }
    boot_now(boot);
    p.pid = (pid_t)r.pid;
    p.hears_only_term = r.hears_only_term;
    if (p.pid == 0 || strcmp(boot, r.boot) != 0) {
        return p;
    }
    /* The handle first: what is then found to be ours stays what the handle means. A process that
     * has ended but was not yet reaped still has its start time and its name, which is all that
     * an ordinary user sees of it, so the handle is asked. */
    p.pidfd = pidfd_open(p.pid, 0);
    if (p.pidfd >= 0 && poll(&(struct pollfd){.fd = p.pidfd, .events = POLLIN}, 1, 0) != 1 &&
        stat_of(p.pid, STAT_START) == r.start &&
        (r.is_launcher || is_daemon(p.pid, node_process_program(node)))) {
        p.state = NODE_ALIVE;
        return p;
    }
    node_process_close(&p);
    return p;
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

pid_t node_process_parent(const struct node_process *p)
{
    return p->state == NODE_ALIVE ? (pid_t)stat_of(p->pid, STAT_PARENT) : 0;
}

void node_process_close(struct node_process *p)
{
    if (p->pidfd >= 0) {
        (void)close(p->pidfd);
        p->pidfd = -1;
    }
}

static bool record_write(const struct node_start *s)
{
    char path[32], text[128], boot[40];
    int n;

    record_path(s->node, path);
    boot_now(boot);
    n = snprintf(text, sizeof(text), "%d %" PRIu64 " %s\n%s%s", (int)getpid(),
                 stat_of(getpid(), STAT_START), boot, s->is_launcher ? " launcher\n" : "",
                 s->hears_only_term ? " term\n" : "");
    return replace_file(s->dir, path, 0600, text, (size_t)n);
}

bool node_process_record(int dir, uint32_t node)
{
    return record_write(&(struct node_start){.dir = dir, .node = node});
}

struct daemon_child {
    const struct node_start *start;
    int recorded[2]; /* a pipe */
};

/* The new process writes its own record before it becomes the daemon, so that no daemon ever runs
 * unrecorded. It then says so on the pipe. */
static bool prepare_daemon(const void *arg)
{
    const struct daemon_child *child = arg;
    sigset_t none;

    (void)close(child->recorded[0]);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    detach_from_terminal();
    (void)signal(SIGINT, SIG_DFL); /* shells have background jobs ignore it */
    if (!record_write(child->start)) {
        (void)dprintf(STDERR_FILENO, "cannot write run/: %s\n", strerror(errno));
        _exit(126);
    }
    /* If the starter was killed meanwhile, `avocado down` may have missed the record. */
    return write(child->recorded[1], "", 1) == 1;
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
        .closes_others = true,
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

RESULT node_process_start(const struct node_start *s, struct node_process *ret, struct explain *why)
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
    char status[SMALL_FILE_MAX];

    if (p->state == NODE_ALIVE && (has_first(read_proc(p->pid, "status", status), "\nSigCgt:\t") ||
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
        if (processes[i].state != NODE_ALIVE) {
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

/* Goes by the records, because former members may still run. */
struct node_stopped node_process_stop_all(int dir, uint64_t grace_ms)
{
    struct node_process replicas[RECORDS_MAX];
    uint32_t nodes[RECORDS_MAX];
    struct node_stopped ret = {0};
    struct dirent **names = NULL;
    unsigned n = 0;

    node_process_stop(dir, NODE_SUPERVISOR, SERVICE_GRACE_MS);
    for (int i = scandirat(dir, "run", &names, NULL, NULL); i-- > 0; free(names[i])) {
        const char *name = names[i]->d_name;
        uint32_t node = (uint32_t)decimal_after(name, "node-");

        if (node != 0 && fnmatch("node-*.pid", name, 0) == 0 && n < RECORDS_MAX) {
            replicas[n] = node_process_find(dir, node);
            ret.alive += replicas[n].state == NODE_ALIVE;
            ret.dead += replicas[n].state == NODE_DEAD;
            nodes[n++] = node;
        }
    }
    free(names);
    ret.killed = stop_together(dir, replicas, nodes, n, grace_ms);
    /* Row 0 is the supervisor, and later rows depend on earlier ones. */
    for (size_t i = sizeof(specials) / sizeof(specials[0]) - 1; i > 0; i--) {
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
