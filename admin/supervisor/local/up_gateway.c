// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/local/up_gateway.h"

#include "admin/supervisor/local/up.h"
#include "common/decimal.h"
#include "os/clock.h"
#include "os/net/ports.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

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
static const char listen_file[] = "run/gateway.listen"; /* its --listen, for restarts */

static const char never_polls_file[] = "run/gateway.never-polls";

static const char options_file[] = "gateway.options";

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

static const char *recall_options(int dir, char to[static NODE_OPTIONS_TEXT])
{
    to[0] = '\0';
    (void)slurp_into(dir, options_file, to, NODE_OPTIONS_TEXT);
    return to;
}

void up_gateway_remember_poll(int dir, const char *poll)
{
    if (poll != NULL && strcmp(poll, "never") == 0) {
        (void)replace_file(dir, never_polls_file, 0600, "", 0);
    } else {
        (void)unlinkat(dir, never_polls_file, 0);
    }
}

/* The result points into `options`, which is cut into words. */
static struct node_words words(int dir, const char *program, const char *listen_at, char *options)
{
    struct node_words w = {
        .start = {.dir = dir,
                  .program = program,
                  .node = NODE_GATEWAY,
                  .argv = {"avocado-gateway", "--users", UP_GATEWAY_USERS, "--listen", listen_at,
                           "--address-file", address_file}}};

    node_words_add(&w, "--poll", faccessat(dir, never_polls_file, F_OK, 0) == 0 ? "never" : NULL);
    node_words_add_options(&w, options);
    return w;
}

/* The gateway's own file says that it listens: whoever answers at the port could be another. */
static bool start(struct up_gateway *g, int dir, const char *program, uint16_t port)
{
    char listen_at[GATEWAYS_ADDRESS_MAX];
    char text[PORT_TEXT], end[NODE_END_TEXT] = "it did not start in time; raise --timeout";
    char options[NODE_OPTIONS_TEXT];
    struct node_words how;
    uint64_t until_ms = clock_now_ms() + g->timeout_ms;
    struct node_process p;
    bool listens = false;

    if (g->options == NULL) {
        (void)recall_options(dir, options);
    } else {
        (void)snprintf(options, sizeof(options), "%s", g->options);
    }
    how = words(dir, program, up_access_listen(g, port, listen_at), options);
    (void)snprintf(text, sizeof(text), "%u", port);
    (void)unlinkat(dir, address_file, 0);
    (void)unlinkat(dir, listen_file, 0);
    if (node_process_start(&how.start, &p, &g->note) != OK) {
        return false;
    }
    while (!listens && p.state == NODE_ALIVE && clock_now_ms() < until_ms && !up_is_interrupted()) {
        if (poll(&(struct pollfd){.fd = p.pidfd, .events = POLLIN}, 1, LOOK_MS) == 1) {
            node_process_reaped(dir, NODE_GATEWAY, &p, end);
        } else {
            listens = faccessat(dir, address_file, F_OK, 0) == 0;
        }
    }
    node_process_close(&p);
    if (listens && g->options != NULL &&
        !replace_file(dir, options_file, 0600, g->options, strlen(g->options))) {
        (void)snprintf(end, sizeof(end), "%s cannot be written", options_file);
        listens = false;
    }
    if (listens) {
        (void)replace_file(dir, listen_file, 0600, listen_at, strlen(listen_at));
        remember(dir, text);
    } else {
        node_process_stop(dir, NODE_GATEWAY, PATIENCE_MS);
        explain(&g->note, "%s", end);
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

/* "": there is to be no gateway. */
static const char *recall_listen(int dir, char to[static GATEWAYS_ADDRESS_MAX])
{
    char port[PORT_TEXT] = "";

    (void)slurp_into(dir, listen_file, to, GATEWAYS_ADDRESS_MAX);
    if (port_of(recall(dir, port)) == 0) {
        to[0] = '\0';
    }
    return to;
}

static void arrange(struct up_gateway *g, int dir)
{
    const char *wish = g->wish == NULL ? "" : g->wish;
    char former[PORT_TEXT], program[PATH_MAX], options[NODE_OPTIONS_TEXT];

    (void)recall(dir, former);
    if (strcmp(g->wish == NULL && g->options == NULL && !up_access_is_given(g) ? former : wish,
               "no") == 0) {
        node_process_stop(dir, NODE_GATEWAY, PATIENCE_MS);
        remember(dir, "no");
        return;
    }
    g->port = running_port(dir);
    if (g->port != 0 && !up_access_is_given(g) &&
        (g->options == NULL || strcmp(g->options, recall_options(dir, options)) == 0) &&
        (port_of(wish) == 0 || port_of(wish) == g->port)) {
        return;
    }
    if (!cli_find_program("avocado-gateway", program)) {
        explain(&g->note, "avocado-gateway is neither beside this program nor in PATH");
        return;
    }
    node_process_stop(dir, NODE_GATEWAY, PATIENCE_MS);
    g->port = 0;
    if (!up_access_write_users(g, dir)) {
        return;
    }
    /* Another cluster that starts at the same moment may take the port first. */
    for (int i = 0; g->port == 0 && i < ATTEMPTS; i++) {
        uint16_t port = choose_port(wish, port_of(former));

        g->note.text[0] = '\0';
        if (start(g, dir, program, port)) {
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
    return (g->wish == NULL && g->options == NULL && !g->is_required && !up_access_is_given(g)) ||
           g->note.text[0] == '\0';
}

enum err up_gateway_check(struct up_gateway *g, const char *path, struct explain *why)
{
    const char *source = g->wish != NULL ? "--redis " : "AVOCADO_REDIS=",
               *usual = getenv("AVOCADO_REDIS");
    bool is_ours = false;
    int dir;

    g->wish = g->wish == NULL && usual != NULL && usual[0] != '\0' ? usual : g->wish;
    TRY(up_access_check(g, why));
    TRY(g->options == NULL ? OK : node_words_check_options(g->options, why));
    if (g->options != NULL && g->wish != NULL && strcmp(g->wish, "no") == 0) {
        explain(why, "--gateway-options needs a gateway; leave out %sno", source);
        return ERR_USAGE;
    }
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

bool up_gateway_is_ready(int dir)
{
    char port[PORT_TEXT] = "", listen_at[GATEWAYS_ADDRESS_MAX], reply[GATEWAYS_REPLY_MAX];
    const char *address = recall_listen(dir, listen_at);

    if (address[0] == '\0') {
        return strcmp(recall(dir, port), "no") == 0;
    }
    address += decimal_is_digit(address[0]) ? 0 : strcspn(address, ":") + 1; /* plain: or open: */
    return running_port(dir) != 0 && gateways_reply_is_ready(gateways_probe(
                                         &(struct gateways_probe){.address = address}, reply));
}

static enum err keep_running(struct supervision *v, struct explain *why)
{
    char listen_at[GATEWAYS_ADDRESS_MAX], options[NODE_OPTIONS_TEXT];
    struct service *p;

    TRY(supervision_service(v, NODE_GATEWAY, &p, why));
    if (!service_runs(p)) {
        p->process = node_process_find(v->dir, NODE_GATEWAY); /* the command may have started one */
    }
    if (p->process.state == NODE_DEAD && service_is_due(p) &&
        recall_listen(v->dir, listen_at)[0] != '\0') {
        struct node_words w;

        (void)recall_options(v->dir, options);
        w = words(v->dir, p->program, listen_at, options);
        service_start(p, &w);
    }
    return OK;
}

enum err gateway_duty(struct supervision *v, void *unused, struct explain *why)
{
    const bool has_listened = faccessat(v->dir, listen_file, F_OK, 0) == 0;
    int turn = has_listened ? lock(v->dir, LOCK_EX | LOCK_NB) : -1;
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
