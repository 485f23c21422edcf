// SPDX-License-Identifier: Apache-2.0
#include "cli/cloud/tunnel.h"

#include "cli/cloud/jump_host.h"
#include "os/clock.h"
#include "os/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { CONNECT_S = 10, RETRY_MS = 3000, POLL_US = 5000, SOCKET_PATH_MAX = 64, NOT_EXECUTED = 127 };
/* Without --timeout, a login may take as long as sshd allows, because it may need a passphrase. */
enum { LOGIN_MS_MIN = 10000, LOGIN_MS_DEFAULT = 120000, LOG_TAIL = 4096 };

#define CONTROL_SOCKET "control"

int system_connect(int fd, const struct sockaddr *to, socklen_t len) __asm__("__real_connect");
int tunnel_connect(int fd, const struct sockaddr *to, socklen_t len) __asm__("__wrap_connect");

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    bool is_chosen, has_worked;
    struct cli cli;
    struct jump_host host;
    pid_t parent; /* of ssh; a forked child leaves it alone */

    pid_t ssh;                     /* 0 unless the tunnel is open */
    int log;                       /* what that ssh has printed */
    int sockets[JUMP_TARGETS_MAX]; /* O_PATH, because their names are removed */
    size_t sockets_n;

    /* Of the last attempt. Waiting can help only with UNAVAILABLE. */
    enum err err;
    struct explain why, printed;
    uint64_t retry_at_ms;
} tunnel;

/* ---- ssh ---- */

static const char *socket_path(const char *folder, size_t i, char to[static SOCKET_PATH_MAX])
{
    (void)snprintf(to, SOCKET_PATH_MAX, "%.32s/%zu", folder, i);
    return to;
}

/* One attempt to open the tunnel. */
struct attempt {
    char folder[32], control[SOCKET_PATH_MAX];
    int log;
    uint64_t until_ms;
    bool offers_all_keys;
    bool is_key_refused; /* a result */
};

static pid_t spawn_ssh(const struct attempt *a, const char *const *argv)
{
    return spawn(&(struct spawn){.argv = argv,
                                 .input = SPAWN_NULL,
                                 .output = a->log,
                                 .closes_others = true,
                                 .dies_with_parent = true});
}

/* ClearAllForwardings is the only way to drop the forwards in the user's configuration, and it
 * drops those of the command line too. So ours are added later, through a control socket. */
static pid_t spawn_master(const struct attempt *a)
{
    const uint64_t timeout_s = (tunnel.cli.timeout_ms + 999) / 1000;
    char config[PATH_MAX + 32], timeout[32];
    const char *argv[16] = {"ssh",
                            "-NMS",
                            a->control,
                            "-oControlPersist=no",
                            "-oClearAllForwardings=yes",
                            "-oLogLevel=INFO",
                            timeout,
                            config};
    size_t n = 8;

    (void)snprintf(config, sizeof(config), "-F%s/" JUMP_HOST_CONFIG, tunnel.host.dir);
    (void)snprintf(timeout, sizeof(timeout), "-oConnectTimeout=%d",
                   timeout_s == 0 ? CONNECT_S : (int)MIN(timeout_s, CONNECT_S));
    if (a->offers_all_keys) {
        argv[n++] = "-oIdentitiesOnly=no";
    }
    argv[n] = JUMP_HOST_ALIAS;
    return spawn_ssh(a, argv);
}

static pid_t spawn_forwards(const struct attempt *a)
{
    const struct jump_host *h = &tunnel.host;
    char forwards[JUMP_TARGETS_MAX][SOCKET_PATH_MAX + ADDRESS_TEXT + 4];
    const char *argv[JUMP_TARGETS_MAX + 8] = {"ssh", "-F/dev/null", "-Oforward", "-S", a->control};
    size_t n = 5;

    for (size_t i = 0; i < h->targets_n; i++) {
        char path[SOCKET_PATH_MAX], target[ADDRESS_TEXT];

        (void)snprintf(forwards[i], sizeof(forwards[i]), "-L%s:%s", socket_path(a->folder, i, path),
                       address_format(&h->targets[i], target));
        argv[n++] = forwards[i];
    }
    argv[n] = JUMP_HOST_ALIAS;
    return spawn_ssh(a, argv);
}

/* Reads the end of the log into `text`, and returns its last line. */
static const char *read_log(int log, char text[static LOG_TAIL])
{
    struct stat st;
    const off_t from = fstat(log, &st) == 0 ? MAX(st.st_size - (LOG_TAIL - 1), 0) : 0;
    const ssize_t got = pread(log, text, LOG_TAIL - 1, from);
    size_t n = got < 0 ? 0 : (size_t)got;
    const char *line_end;

    while (n > 0 && (text[n - 1] == '\n' || text[n - 1] == '\r')) {
        n--;
    }
    text[n] = '\0';
    if (n == 0) {
        return "ssh has printed nothing";
    }
    line_end = strrchr(text, '\n');
    return line_end == NULL ? text : line_end + 1;
}

static enum err explain_exit(struct attempt *a, int status, struct explain *why)
{
    const struct jump_host *h = &tunnel.host;
    char text[LOG_TAIL];
    const char *last = read_log(a->log, text);

    if (WIFEXITED(status) && WEXITSTATUS(status) == NOT_EXECUTED) {
        explain(why, "the jump host needs ssh in PATH; install the client of OpenSSH");
        return ERR_USAGE;
    }
    if (strstr(text, "Permission denied (") != NULL || strstr(text, "Too many auth") != NULL) {
        a->is_key_refused = true;
        explain(
            why,
            "the jump host %s has refused your SSH key (%.80s); load the key of " JUMP_HOST_VARIABLE
            " with ssh-add, or put yours there in %s/main.tf and run "
            "'tofu apply'",
            h->address, last, h->tofu_dir);
        return ERR_AUTH;
    }
    if (strstr(text, "Host key verification failed") != NULL) {
        explain(why,
                "%s does not have the jump host's key, so another machine may be answering; try "
                "another network, or replace the host as docs/operate/clouds/modules.md says",
                h->address);
        return ERR_AUTH;
    }
    explain(why,
            "the jump host %s does not answer (%.160s); it needs a minute to boot, and "
            "jump_host_cidrs in main.tf must include this machine's public address",
            h->address, last);
    return ERR_UNAVAILABLE;
}

/* Returns whether the process had ended by itself. */
static bool end_process(pid_t pid)
{
    int status = 0;

    if (waitpid(pid, NULL, WNOHANG) != 0) {
        return true;
    }
    (void)kill(pid, SIGKILL);
    (void)waitpid(pid, &status, 0);
    return WIFEXITED(status);
}

/* Waits until `ssh` has caused the socket at `path` to be created. On a failure it has ended. */
static enum err await_socket(struct attempt *a, pid_t ssh, const char *path, struct explain *why)
{
    char text[LOG_TAIL];
    int status = 0;

    if (ssh < 0) {
        explain(why, "cannot start ssh for the jump host: %s", strerror(errno));
        return ERR_IO;
    }
    while (access(path, F_OK) != 0) {
        if (waitpid(ssh, &status, WNOHANG) != 0) {
            return access(path, F_OK) == 0 ? OK : explain_exit(a, status, why);
        }
        if (clock_now_ms() >= a->until_ms) {
            (void)end_process(ssh);
            explain(why,
                    "ssh has not logged in to the jump host %s in time (%.120s); to see why, run "
                    "'ssh -v -N -F %s/" JUMP_HOST_CONFIG " " JUMP_HOST_ALIAS "'",
                    tunnel.host.address, read_log(a->log, text), tunnel.host.dir);
            return ERR_UNAVAILABLE;
        }
        (void)usleep(POLL_US);
    }
    return OK;
}

/* ssh creates its control socket after the login, and the others in their order. */
static enum err log_in(struct attempt *a, struct explain *why)
{
    const pid_t master = spawn_master(a);
    char last[SOCKET_PATH_MAX];
    pid_t helper;
    enum err err;

    TRY(await_socket(a, master, a->control, why));
    helper = spawn_forwards(a);
    err = await_socket(a, helper, socket_path(a->folder, tunnel.host.targets_n - 1, last), why);
    if (err != OK) {
        (void)end_process(master);
        return err;
    }
    (void)waitpid(helper, NULL, 0);
    tunnel.ssh = master;
    tunnel.has_worked = true;
    return OK;
}

/* The folder is removed at once, so that nothing stays behind if this process is killed. */
static enum err run_attempt(struct attempt *a, struct explain *why)
{
    const uint64_t timeout_ms = tunnel.cli.timeout_ms;
    char path[SOCKET_PATH_MAX];
    enum err err;

    (void)snprintf(a->folder, sizeof(a->folder), "/tmp/avocado-ssh-XXXXXX");
    a->log = memfd_create("ssh", MFD_CLOEXEC);
    if (a->log < 0 || mkdtemp(a->folder) == NULL) {
        explain(why, "cannot start ssh for the jump host, with a folder in /tmp: %s",
                strerror(errno));
        if (a->log >= 0) {
            (void)close(a->log);
        }
        return ERR_IO;
    }
    (void)snprintf(a->control, sizeof(a->control), "%s/" CONTROL_SOCKET, a->folder);
    a->until_ms =
        clock_now_ms() + (timeout_ms == 0 ? LOGIN_MS_DEFAULT : MAX(timeout_ms, LOGIN_MS_MIN));
    err = log_in(a, why);
    for (size_t i = 0; i < tunnel.host.targets_n; i++) {
        (void)socket_path(a->folder, i, path);
        if (err == OK) {
            tunnel.sockets[tunnel.sockets_n++] = open(path, O_PATH | O_CLOEXEC);
        }
        (void)unlink(path);
    }
    (void)unlink(a->control);
    (void)rmdir(a->folder);
    if (err == OK) {
        tunnel.log = a->log;
    } else {
        (void)close(a->log);
    }
    return err;
}

/* The host may admit another key than the one that the folder names, and the agent may hold it. */
static enum err start_ssh(struct explain *why)
{
    struct attempt named = {0}, any = {.offers_all_keys = true};
    const enum err err = run_attempt(&named, why);

    if (named.is_key_refused && tunnel.host.user_key[0] != '\0') {
        return run_attempt(&any, why);
    }
    return err;
}

static void stop_ssh(void)
{
    char text[LOG_TAIL];
    struct explain line;

    if (tunnel.ssh != 0) {
        if (end_process(tunnel.ssh)) {
            explain(&line, "the tunnel through the jump host has ended: %.200s",
                    read_log(tunnel.log, text));
            cli_error("%s", line.text);
        }
        (void)close(tunnel.log);
    }
    tunnel.ssh = 0;
    while (tunnel.sockets_n > 0) {
        (void)close(tunnel.sockets[--tunnel.sockets_n]);
    }
}

/* A command may fail for the loss of its tunnel without connecting again. */
static void stop_at_exit(void)
{
    if (getpid() == tunnel.parent && pthread_mutex_trylock(&lock) == 0) {
        stop_ssh();
        tunnel.retry_at_ms = UINT64_MAX;
        (void)pthread_mutex_unlock(&lock);
    }
}

/* A host that was created again may have another address or key than the folder remembers. */
static enum err start(struct explain *why)
{
    struct jump_host *h = &tunnel.host;
    struct jump_host former;
    struct explain cause;
    enum err err;

    if (jump_host_load(h, false, &cause) != OK) {
        explain(why, "the address of the jump host is not known: %s", cause.text);
        return ERR_USAGE;
    }
    former = *h;
    err = start_ssh(why);
    if (err != OK && jump_host_load(h, true, &cause) == OK &&
        (strcmp(former.address, h->address) != 0 || strcmp(former.host_key, h->host_key) != 0)) {
        return start_ssh(why);
    }
    return err;
}

static void reopen(void)
{
    stop_ssh();
    if (clock_now_ms() >= tunnel.retry_at_ms) {
        tunnel.err = start(&tunnel.why);
        tunnel.retry_at_ms = tunnel.err == OK ? 0 : clock_now_ms() + RETRY_MS;
    }
}

void tunnel_choose(const struct cli *c, const char *dir)
{
    const char *wanted = getenv("AVOCADO_JUMP_HOST");

    if (!tunnel.is_chosen && (wanted == NULL || strcmp(wanted, "no") != 0) &&
        jump_host_find(dir, &tunnel.host)) {
        tunnel.is_chosen = true;
        tunnel.cli = *c;
        tunnel.parent = getpid();
        (void)atexit(stop_at_exit);
    }
}

bool tunnel_is_chosen(void)
{
    return tunnel.is_chosen;
}

void tunnel_open(void)
{
    if (tunnel.is_chosen && tunnel.ssh == 0) {
        reopen();
    }
}

/* ---- connections ---- */

/* Returns -1 if the jump host does not forward to that address. */
static int find_target(const struct sockaddr_in *to)
{
    for (size_t i = 0; i < tunnel.host.targets_n; i++) {
        const struct sockaddr_in *target = &tunnel.host.targets[i].v4;

        if (target->sin_addr.s_addr == to->sin_addr.s_addr && target->sin_port == to->sin_port) {
            return (int)i;
        }
    }
    return -1;
}

/* Gives the new socket the number, the mode and the timeouts of the caller's. */
static bool take_over(int fd, int local)
{
    static const int timeouts[] = {SO_RCVTIMEO, SO_SNDTIMEO};

    for (size_t i = 0; i < countof(timeouts); i++) {
        struct timeval value;
        socklen_t n = sizeof(value);

        if (getsockopt(fd, SOL_SOCKET, timeouts[i], &value, &n) == 0) {
            (void)setsockopt(local, SOL_SOCKET, timeouts[i], &value, n);
        }
    }
    return fcntl(local, F_SETFL, fcntl(fd, F_GETFL)) == 0 && dup3(local, fd, O_CLOEXEC) == fd;
}

/* Returns a socket that does not block, or -1. */
static int open_forward(int target)
{
    char path[SOCKET_PATH_MAX];
    struct address a;
    int local;

    if (target < 0 || (size_t)target >= tunnel.sockets_n) {
        return -1;
    }
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", tunnel.sockets[target]);
    local = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (local >= 0 && (!address_of_path(path, &a) || system_connect(local, &a.any, a.len) != 0)) {
        (void)close(local);
        return -1;
    }
    return local;
}

static bool connect_to_ssh(int fd, int target)
{
    const int local = open_forward(target);
    bool is_connected;

    if (local < 0) {
        return false;
    }
    is_connected = take_over(fd, local);
    (void)close(local);
    return is_connected;
}

/* Callers know only errno, and many of them retry for minutes. So a failure that waiting cannot
 * cure ends a command that has not reached its cluster yet. */
static void report_failure(void)
{
    if (tunnel.err != ERR_UNAVAILABLE && !tunnel.has_worked) {
        const int code = cli_fail_err(&tunnel.cli, tunnel.err, tunnel.why.text);

        (void)fflush(stdout);
        _exit(code);
    }
    if (tunnel.err != OK && strcmp(tunnel.printed.text, tunnel.why.text) != 0) {
        cli_error("%s", tunnel.why.text);
        tunnel.printed = tunnel.why;
    }
}

enum route { ROUTE_DIRECT, ROUTE_CONNECTED, ROUTE_BROKEN };

static enum route route(int fd, const struct sockaddr_in *to)
{
    if (tunnel.host.targets_n > 0 && find_target(to) < 0) {
        return ROUTE_DIRECT;
    }
    if (connect_to_ssh(fd, find_target(to))) {
        return ROUTE_CONNECTED;
    }
    reopen();
    if (tunnel.host.targets_n > 0 && find_target(to) < 0) {
        return ROUTE_DIRECT;
    }
    if (connect_to_ssh(fd, find_target(to))) {
        return ROUTE_CONNECTED;
    }
    report_failure();
    return ROUTE_BROKEN;
}

static bool is_remote_tcp(int fd, const struct sockaddr *to, socklen_t len, struct address *ret)
{
    int type = 0;
    socklen_t n = sizeof(type);

    if (len < sizeof(ret->v4) || to->sa_family != AF_INET) {
        return false;
    }
    memcpy(&ret->v4, to, sizeof(ret->v4));
    return !address_is_loopback(ret) && getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &n) == 0 &&
           type == SOCK_STREAM;
}

__attribute__((used)) int tunnel_connect(int fd, const struct sockaddr *to, socklen_t len)
{
    enum route chosen = ROUTE_DIRECT;
    struct address a = {0};

    if (tunnel.is_chosen && is_remote_tcp(fd, to, len, &a)) {
        (void)pthread_mutex_lock(&lock);
        chosen = route(fd, &a.v4);
        (void)pthread_mutex_unlock(&lock);
    }
    if (chosen == ROUTE_BROKEN) {
        errno = EHOSTUNREACH;
        return -1;
    }
    return chosen == ROUTE_CONNECTED ? 0 : system_connect(fd, to, len);
}

/* ---- for tunnel_udp.c ---- */

bool tunnel_leads_to(struct in_addr ip)
{
    bool is_found = false;

    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; i < tunnel.host.targets_n; i++) {
        const struct address *target = &tunnel.host.targets[i];

        is_found |= target->v4.sin_addr.s_addr == ip.s_addr && !address_is_loopback(target);
    }
    (void)pthread_mutex_unlock(&lock);
    return is_found;
}

/* The relay is the target on the jump host's own loopback. */
int tunnel_connect_to_relay(void)
{
    int fd = -1;

    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; fd < 0 && i < tunnel.host.targets_n; i++) {
        if (address_is_loopback(&tunnel.host.targets[i])) {
            fd = open_forward((int)i);
        }
    }
    (void)pthread_mutex_unlock(&lock);
    if (fd >= 0) {
        (void)fcntl(fd, F_SETFL, 0);
    }
    return fd;
}
