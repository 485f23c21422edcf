// SPDX-License-Identifier: Apache-2.0
#include "cli/cloud/tunnel.h"

#include "cli/cloud/jump_host.h"
#include "os/clock.h"
#include "os/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { CONNECT_S = 10, RETRY_MS = 3000, POLL_US = 5000, SOCKET_PATH_MAX = 64, NOT_EXECUTED = 127 };

int system_connect(int fd, const struct sockaddr *to, socklen_t len) __asm__("__real_connect");
int tunnel_connect(int fd, const struct sockaddr *to, socklen_t len) __asm__("__wrap_connect");

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    bool is_chosen, has_worked;
    struct cli cli;
    struct jump_host host;

    pid_t ssh;                     /* 0 unless the tunnel is open */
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

static pid_t spawn_ssh(const char *folder, int log)
{
    const struct jump_host *h = &tunnel.host;
    const uint64_t timeout_s = (tunnel.cli.timeout_ms + 999) / 1000;
    char forwards[JUMP_TARGETS_MAX][SOCKET_PATH_MAX + ADDRESS_TEXT + 4];
    char config[PATH_MAX + 32], timeout[32];
    const char *argv[JUMP_TARGETS_MAX + 8] = {"ssh", "-N", "-oLogLevel=ERROR", timeout, config};
    size_t n = 5;

    (void)snprintf(config, sizeof(config), "-F%s/" JUMP_HOST_CONFIG, h->dir);
    (void)snprintf(timeout, sizeof(timeout), "-oConnectTimeout=%d",
                   timeout_s == 0 ? CONNECT_S : (int)MIN(timeout_s, CONNECT_S));
    for (size_t i = 0; i < h->targets_n; i++) {
        char path[SOCKET_PATH_MAX], target[ADDRESS_TEXT];

        (void)snprintf(forwards[i], sizeof(forwards[i]), "-L%s:%s", socket_path(folder, i, path),
                       address_format(&h->targets[i], target));
        argv[n++] = forwards[i];
    }
    argv[n] = JUMP_HOST_ALIAS;
    return spawn(&(struct spawn){.argv = argv,
                                 .input = SPAWN_NULL,
                                 .output = log,
                                 .closes_others = true,
                                 .dies_with_parent = true});
}

static enum err explain_exit(int status, int log, struct explain *why)
{
    const struct jump_host *h = &tunnel.host;
    char text[4096] = "", *last;
    size_t n = (size_t)MAX(pread(log, text, sizeof(text) - 1, 0), 0);

    while (n > 0 && (text[n - 1] == '\n' || text[n - 1] == '\r')) {
        text[--n] = '\0';
    }
    last = strrchr(text, '\n') == NULL ? text : strrchr(text, '\n') + 1;
    if (WIFEXITED(status) && WEXITSTATUS(status) == NOT_EXECUTED) {
        explain(why, "the jump host needs ssh in PATH; install the client of OpenSSH");
        return ERR_USAGE;
    }
    if (strstr(text, "Permission denied (") != NULL || strstr(text, "Too many auth") != NULL) {
        explain(why,
                "the jump host %s has refused your SSH key; load the key of " JUMP_HOST_VARIABLE
                " with ssh-add, or put yours there in %s/main.tf and run 'tofu apply'",
                h->address, h->tofu_dir);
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

/* ssh creates the sockets in their order, after its login. It limits its own waits, except that for
 * a passphrase. */
static enum err await_login(pid_t ssh, const char *folder, int log, struct explain *why)
{
    char last[SOCKET_PATH_MAX];
    int status = 0;

    (void)socket_path(folder, tunnel.host.targets_n - 1, last);
    while (access(last, F_OK) != 0) {
        if (waitpid(ssh, &status, WNOHANG) != 0) {
            return explain_exit(status, log, why);
        }
        (void)usleep(POLL_US);
    }
    tunnel.ssh = ssh;
    tunnel.has_worked = true;
    return OK;
}

/* The folder is removed at once, so that nothing stays behind if this process is killed. */
static enum err start_ssh(struct explain *why)
{
    char folder[] = "/tmp/avocado-ssh-XXXXXX", path[SOCKET_PATH_MAX];
    const int log = memfd_create("ssh", MFD_CLOEXEC);
    const bool has_folder = log >= 0 && mkdtemp(folder) != NULL;
    const pid_t ssh = has_folder ? spawn_ssh(folder, log) : -1;
    enum err err = ERR_IO;

    if (ssh < 0) {
        explain(why, "cannot start ssh for the jump host, with a folder in /tmp: %s",
                strerror(errno));
    } else {
        err = await_login(ssh, folder, log, why);
    }
    for (size_t i = 0; has_folder && i < tunnel.host.targets_n; i++) {
        (void)socket_path(folder, i, path);
        if (err == OK) {
            tunnel.sockets[tunnel.sockets_n++] = open(path, O_PATH | O_CLOEXEC);
        }
        (void)unlink(path);
    }
    if (has_folder) {
        (void)rmdir(folder);
    }
    if (log >= 0) {
        (void)close(log);
    }
    return err;
}

static void stop_ssh(void)
{
    if (tunnel.ssh != 0 && waitpid(tunnel.ssh, NULL, WNOHANG) == 0) {
        (void)kill(tunnel.ssh, SIGKILL);
        (void)waitpid(tunnel.ssh, NULL, 0);
    }
    tunnel.ssh = 0;
    while (tunnel.sockets_n > 0) {
        (void)close(tunnel.sockets[--tunnel.sockets_n]);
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

    for (size_t i = 0; i < sizeof(timeouts) / sizeof(timeouts[0]); i++) {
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
