// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/local/up_gateway.h"

#include "admin/cli.h"
#include "admin/supervisor/capture.h"
#include "admin/supervisor/enclave.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/net/ports.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/pidfd.h>
#include <unistd.h>

enum { REDIS_PORT = 6379, PORT_TEXT = 8, ATTEMPTS = 4, PATIENCE_MS = 15000, LOOK_MS = 5 };

/* The port, or "no". It outlasts `avocado down`, because applications are configured with it. */
static const char port_file[] = "gateway.port";
static const char address_file[] = "run/gateway.address";
static const char users_file[] = "gateway.yaml";
static const char users_text[] =
    "# Who may use this cluster's Redis port; see avocado-gateway(8). Changes apply at once.\n"
    "users:\n"
    "  - user: default\n"
    "    client: client.yaml\n"
    "    uid: own              # the Unix user who started the cluster needs no password\n"
    "    transactions: atomic  # or one-by-one: MULTI, MSET, MGET, DEL of any size, not atomic\n";

/* 0: it is none. */
static uint16_t port_of(const char *text)
{
    uint64_t port = 0;

    return decimal_parse(text, UINT16_MAX, &port) && port >= 1024 ? (uint16_t)port : 0;
}

static const char *recall(int dir, char to[static PORT_TEXT])
{
    uint8_t *text;
    size_t n;

    to[0] = '\0';
    if (slurp_at(dir, port_file, PORT_TEXT, &text, &n) == SLURP_OK) {
        (void)snprintf(to, PORT_TEXT, "%.*s", (int)strcspn((char *)text, "\r\n"), (char *)text);
        free(text);
    }
    return to;
}

static void remember(int dir, const char *text)
{
    char line[PORT_TEXT + 1];

    (void)snprintf(line, sizeof(line), "%s\n", text);
    (void)replace_file(dir, port_file, 0644, line, strlen(line));
}

static uint16_t running_port(int dir)
{
    char text[PORT_TEXT];

    return node_process_peek(dir, NODE_GATEWAY).state == NODE_ALIVE ? port_of(recall(dir, text))
                                                                    : 0;
}

static bool is_free(uint16_t port)
{
    return port != 0 && ports_are_free(port, 1, 1, &(uint16_t){0});
}

/* Command and supervisor take turns. A child holds the lock too until it has written its record. */
static int lock(int dir, int how)
{
    int fd = openat(dir, "run/gateway.lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);

    if (fd >= 0 && flock(fd, how) != 0) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

static struct node_start words(int dir, const char *program, const char *port)
{
    return (struct node_start){.dir = dir,
                               .program = program,
                               .node = NODE_GATEWAY,
                               .argv = {"avocado-gateway", "--users", users_file, "--listen", port,
                                        "--address-file", address_file}};
}

/* The gateway's own file says that it listens: whoever answers at the port could be another. */
static bool start(int dir, const char *program, uint16_t port, struct explain *why)
{
    char text[PORT_TEXT], end[NODE_END_TEXT] = "it did not start in time";
    const struct node_start how = words(dir, program, text);
    uint64_t until_ms = clock_now_ms() + PATIENCE_MS;
    struct node_process p;
    bool listens = false;

    (void)snprintf(text, sizeof(text), "%u", port);
    (void)unlinkat(dir, address_file, 0);
    if (node_process_start(&how, &p, why) != OK) {
        return false;
    }
    while (!listens && p.state == NODE_ALIVE && clock_now_ms() < until_ms) {
        if (poll(&(struct pollfd){.fd = p.pidfd, .events = POLLIN}, 1, LOOK_MS) == 1) {
            node_process_reaped(dir, NODE_GATEWAY, &p, end);
        } else {
            listens = faccessat(dir, address_file, F_OK, 0) == 0;
        }
    }
    node_process_close(&p);
    if (listens) {
        remember(dir, text);
    } else {
        node_process_stop(dir, NODE_GATEWAY, PATIENCE_MS);
        explain(why, "%s", end);
    }
    return listens;
}

static uint16_t choose_port(const char *wish, uint16_t former)
{
    if (port_of(wish) != 0) {
        return port_of(wish);
    }
    if (is_free(former)) {
        return former;
    }
    return strcmp(wish, "any") != 0 && is_free(REDIS_PORT) ? REDIS_PORT : ports_find(1, 1);
}

/* An enclave cannot ask the kernel which Unix user has connected, so there the user of our own
 * file also gets a password. A file that its owner has changed stays as it is. */
static void add_password(int dir, const char *program)
{
    const char *const argv[] = {program, "--hash-password", NULL};
    char text[sizeof(users_text) + CAPTURE_LINE_MAX + 32], hash[CAPTURE_LINE_MAX];
    uint8_t secret[16];
    char password[2 * sizeof(secret) + 1];

    (void)slurp_into(dir, users_file, text, sizeof(text));
    entropy_fill(secret, sizeof(secret));
    (void)hex_encode(secret, sizeof(secret), password);
    if (strcmp(text, users_text) == 0 && capture_last_line(dir, argv, password, hash) &&
        replace_file(dir, UP_GATEWAY_PASSWORD, 0600, password, strlen(password))) {
        (void)snprintf(text, sizeof(text), "%s    password_hash: \"%s\"\n", users_text, hash);
        (void)replace_file(dir, users_file, 0600, text, strlen(text));
    }
}

static void arrange(struct up_gateway *g, int dir)
{
    const char *wish = g->wish == NULL ? "" : g->wish;
    char former[PORT_TEXT], program[PATH_MAX];

    (void)recall(dir, former);
    if (strcmp(g->wish == NULL ? former : wish, "no") == 0) {
        node_process_stop(dir, NODE_GATEWAY, PATIENCE_MS);
        remember(dir, "no");
        return;
    }
    g->port = running_port(dir);
    if (g->port != 0 && (port_of(wish) == 0 || port_of(wish) == g->port)) {
        return;
    }
    if (!cli_find_program("avocado-gateway", program)) {
        explain(&g->note, "avocado-gateway is neither beside this program nor in PATH");
        return;
    }
    node_process_stop(dir, NODE_GATEWAY, PATIENCE_MS);
    g->port = 0;
    if (faccessat(dir, users_file, F_OK, 0) != 0) {
        (void)replace_file(dir, users_file, 0600, users_text, strlen(users_text));
    }
    if (enclave_is_chosen(dir)) {
        add_password(dir, program);
    }
    /* Another cluster that starts at the same moment may take the port first. */
    for (int i = 0; g->port == 0 && i < ATTEMPTS; i++) {
        uint16_t port = choose_port(wish, port_of(former));

        g->note.text[0] = '\0';
        if (start(dir, program, port, &g->note)) {
            g->port = port;
        } else if (is_free(port)) {
            break;
        }
    }
}

bool up_gateway_arrange(struct up_gateway *g, int dir)
{
    int turn = lock(dir, LOCK_EX);

    if (turn < 0) {
        explain(&g->note, "run/gateway.lock cannot be written");
    } else {
        arrange(g, dir);
        (void)close(turn);
    }
    return g->wish == NULL || g->note.text[0] == '\0';
}

RESULT up_gateway_check(struct up_gateway *g, const char *path, struct explain *why)
{
    const char *source = g->wish != NULL ? "--redis " : "AVOCADO_REDIS=",
               *usual = getenv("AVOCADO_REDIS");
    bool is_ours = false;
    int dir;

    g->wish = g->wish == NULL && usual != NULL && usual[0] != '\0' ? usual : g->wish;
    if (g->wish == NULL || strcmp(g->wish, "no") == 0 || strcmp(g->wish, "any") == 0) {
        return OK;
    }
    if (port_of(g->wish) == 0) {
        explain(why, "%s%s: must be a port from 1024 to 65535, any or no", source, g->wish);
        return ERR_USAGE;
    }
    dir = open(path, O_DIRECTORY | O_CLOEXEC);
    if (dir >= 0) {
        is_ours = running_port(dir) == port_of(g->wish);
        (void)close(dir);
    }
    if (!is_ours && !is_free(port_of(g->wish))) {
        explain(why, "%s%s: that port is in use; give another, or any", source, g->wish);
        return ERR_UNAVAILABLE;
    }
    return OK;
}

static enum err keep_running(struct supervision *v, struct explain *why)
{
    char port[PORT_TEXT];
    struct service *p;

    TRY(supervision_service(v, NODE_GATEWAY, &p, why));
    if (!service_runs(p)) {
        p->process = node_process_find(v->dir, NODE_GATEWAY); /* the command may have started one */
    }
    if (p->process.state == NODE_DEAD && service_is_due(p) && port_of(recall(v->dir, port)) != 0) {
        service_start(p, &(struct node_words){.start = words(v->dir, p->program, port)});
    }
    return OK;
}

enum err gateway_duty(struct supervision *v, void *unused, struct explain *why)
{
    int turn = faccessat(v->dir, address_file, F_OK, 0) == 0 ? lock(v->dir, LOCK_EX | LOCK_NB) : -1;
    enum err err = OK;

    (void)unused;
    if (turn >= 0) {
        err = keep_running(v, why);
        (void)close(turn);
    }
    return err;
}

void gateway_exchange(int dir)
{
    struct node_process p = node_process_find(dir, NODE_GATEWAY);

    if (p.state == NODE_ALIVE) {
        (void)pidfd_send_signal(p.pidfd, SIGTERM, NULL, 0);
    }
    node_process_close(&p);
}
