// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/gateway_child.h"

#include "client/embed.h"
#include "client/profile.h"
#include "common/eviction.h"
#include "common/level.h"
#include "common/limits.h"
#include "os/detach.h"
#include "os/spawn.h"
#include "trusted/crypto/kdf.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

enum { BYTES_IN_FLIGHT_MAX = 2 << 20, SEND_BYTES = 16 << 10, WAIT_MS = 20, REPORT_PAUSE_MS = 150 };
/* A gateway's default suits applications. An import should outlast an election or a long pause. */
enum { TIMEOUT_MS = 60000 }; /* the most that a gateway allows */

/* ---- the process ---- */

/* The kernel names the listening socket, so no file is left behind. Returns our end, or -1. */
static int connect_to(int listening)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct sockaddr *any = (struct sockaddr *)&address;
    socklen_t len = sizeof(address);
    int fd;

    if (listening < 0 || bind(listening, any, sizeof(address.sun_family)) != 0 ||
        listen(listening, SOMAXCONN) != 0 || getsockname(listening, any, &len) != 0) {
        return -1;
    }
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && connect(fd, any, len) != 0) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/* The gateway's file of users, in memory. -1: see errno. */
static int make_users(const struct cli *c)
{
    const uint64_t ms =
        c->timeout_ms == 0 || c->timeout_ms > TIMEOUT_MS ? TIMEOUT_MS : c->timeout_ms;
    char path[PATH_MAX];
    json_t *users = realpath(cli_cluster_path(c), path) == NULL
                        ? NULL
                        : json_pack("{s[{ss ss ss sI}]}", "users", "user", "default", "uid", "own",
                                    "client", path, "timeout_ms", (json_int_t)ms);
    const int fd = users == NULL ? -1 : memfd_create("users", 0);
    const bool is_made = fd >= 0 && fchmod(fd, 0600) == 0 && json_dumpfd(users, fd, 0) == 0;

    json_decref(users);
    return is_made ? fd : -1;
}

static bool prepare_gateway(const void *listening)
{
    return setpgid(0, 0) == 0 && fcntl(*(const int *)listening, F_SETFD, 0) == 0;
}

/* It ends with this process, but not with the Ctrl-C that asks this process to finish. */
static pid_t run_gateway(const char *program, const struct cli *c, int listening, int log)
{
    char *environment[DETACH_ENVIRONMENT_MAX + 1], place[32], users[48];
    const int users_fd = make_users(c);
    pid_t pid;

    if (users_fd < 0) {
        return -1;
    }
    (void)snprintf(place, sizeof(place), "--listen=fd:%d", listening);
    (void)snprintf(users, sizeof(users), "--users=/proc/self/fd/%d", users_fd);
    pid = spawn(&(struct spawn){.argv = (const char *[]){program, place, users, NULL},
                                .environment = detach_environment(environment),
                                .output = log,
                                .dies_with_parent = true,
                                .prepare = prepare_gateway,
                                .arg = &listening});
    (void)close(users_fd);
    return pid;
}

bool child_start(struct gateway_child *g, const struct cli *c, struct outcome *o, int *ret_exit)
{
    struct avo_client *client = cli_open(c, NULL, ret_exit);
    char program[PATH_MAX];
    int listening, error;

    if (client == NULL) {
        return false;
    }
    g->outcome = o;
    g->value_max = avo_value_max(client);
    g->client = client;
    if (!cli_find_program("avocado-gateway", program)) {
        avo_close(client);
        *ret_exit = cli_fail(c, CLI_USAGE, "USAGE",
                             "Redis' data needs avocado-gateway, which is neither beside this "
                             "program nor in PATH; install it");
        return false;
    }
    g->log = memfd_create("log", MFD_CLOEXEC);
    listening = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    link_open(&g->link, connect_to(listening), NULL, &o->memory);
    g->pid = g->log < 0 || g->link.fd < 0 ? -1 : run_gateway(program, c, listening, g->log);
    error = errno;
    if (listening >= 0) {
        (void)close(listening);
    }
    if (g->pid < 0) {
        child_stop(g);
        *ret_exit = cli_fail(c, CLI_UNAVAILABLE, "UNAVAILABLE", "cannot start avocado-gateway: %s",
                             strerror(error));
    }
    return g->pid > 0;
}

void child_stop(struct gateway_child *g)
{
    link_close(&g->link);
    avo_close(g->client);
    if (g->pid > 0 && kill(g->pid, SIGTERM) == 0) {
        while (waitpid(g->pid, NULL, 0) < 0 && errno == EINTR) {
        }
    }
    if (g->log >= 0) {
        (void)close(g->log);
    }
}

static void fail_with_log(struct gateway_child *g)
{
    char text[400] = "";
    const off_t end = lseek(g->log, 0, SEEK_END), most = sizeof(text) - 1;
    const ssize_t n = pread(g->log, text, (size_t)most, end > most ? end - most : 0);
    const char *line;

    text[n > 0 ? n - 1 : 0] = '\0';
    line = strrchr(text, '\n');
    (void)outcome_fail(g->outcome, AVO_UNAVAILABLE,
                       "the gateway that this command has started is gone (%s); its last line: %s",
                       g->link.broken, line == NULL ? text : line + 1);
}

/* ---- the pipeline ---- */

static void fail_with_reply(struct gateway_child *g, const struct sent_command *command,
                            struct bytes error)
{
    static const struct {
        const char *code;
        enum avo_status status;
        const char *advice;
    } causes[] = {
        {"NOPERM", AVO_REFUSED, "; use a client with rights to all keys"},
        {"NOAUTH", AVO_REFUSED, ""},
        {"OOM command", AVO_HOST_MEMORY, " The cluster is full; see 'avocado status'"},
        {"INDETERMINATE", AVO_INDETERMINATE, ""},
        {"INTEGRITY", AVO_INTEGRITY, ""},
        {"WRONGTYPE", AVO_WRONG_KIND, ""},
        {"ERR", AVO_USAGE, ""},
        {"", AVO_UNAVAILABLE, ""},
    };
    size_t i = 0;

    while (!word_has_prefix(error, word_of(causes[i].code))) {
        i++;
    }
    (void)outcome_fail(g->outcome, causes[i].status, "%s failed: %s%s",
                       excerpt_of((struct bytes){command->text, command->text_len}, 72).text,
                       excerpt_of(error, SIZE_MAX).text, causes[i].advice);
}

static void receive_more(struct gateway_child *g)
{
    if (g->link.broken != NULL) {
        fail_with_log(g);
    } else if (!link_move(&g->link)) {
        link_wait(&g->link, WAIT_MS);
    }
    if (g->meanwhile != NULL) {
        g->is_waiting = true;
        g->meanwhile(g->arg);
        g->is_waiting = false;
    }
}

/* The errors of the cluster and of rights begin with a code in capitals other than ERR. */
static bool is_refusal(struct bytes error)
{
    return word_has_prefix(error, word_of("ERR ")) || (error.n > 1 && error.p[1] >= 'a');
}

/* `ret_refusal` may be nullptr. */
static struct reader take_reply(struct gateway_child *g, struct bytes *ret_refusal)
{
    const struct sent_command *command = &g->sent[g->answered_n % CHILD_WINDOW];
    struct bytes reply, error;

    buffer_drop(&g->link.in, g->reply_len);
    g->reply_len = 0;
    while ((reply = link_reply(&g->link, &error)).n == 0 && outcome_is_good(g->outcome)) {
        receive_more(g);
    }
    if (reply.n > 0) {
        g->reply_len = reply.n;
        g->bytes_in_flight -= command->bytes;
        g->answered_n++;
        if (ret_refusal != nullptr && is_refusal(error)) {
            *ret_refusal = error;
        } else if (error.n > 0) {
            fail_with_reply(g, command, error);
        }
    }
    return (struct reader){reply, !outcome_is_good(g->outcome)};
}

struct reader child_reply(struct gateway_child *g)
{
    return take_reply(g, nullptr);
}

struct bytes child_try(struct gateway_child *g, const struct bytes *argv, size_t argc)
{
    struct bytes refusal = {};

    if (child_drain(g)) {
        child_send(g, argv, argc);
        (void)take_reply(g, &refusal);
    }
    return refusal;
}

struct bytes child_read(struct gateway_child *g, uint64_t most)
{
    struct bytes got = {0};

    buffer_drop(&g->link.in, g->reply_len);
    while (buffer_length(&g->link.in) == 0 && outcome_is_good(g->outcome)) {
        receive_more(g);
    }
    g->reply_len = buffer_length(&g->link.in) < most ? buffer_length(&g->link.in) : most;
    (void)bytes_slice(buffer_bytes(&g->link.in), 0, outcome_is_good(g->outcome) ? g->reply_len : 0,
                      &got);
    return got;
}

int64_t child_begin_bulk(struct gateway_child *g)
{
    struct bytes got = child_read(g, 1);
    uint8_t line[WORD_INTEGER_MAX + 1];
    int64_t length = -1;
    size_t n = 0;

    if (!word_is(got, "$")) {
        g->reply_len = 0;
        (void)child_reply(g);
        return -1;
    }
    while (n < sizeof(line) && (got = child_read(g, 1)).n == 1 && got.p[0] != '\n') {
        line[n++] = got.p[0];
    }
    g->bytes_in_flight -= g->sent[g->answered_n++ % CHILD_WINDOW].bytes;
    return n > 0 && word_to_integer((struct bytes){line, n - 1}, &length) ? length : -1;
}

static void note_word(struct sent_command *command, struct bytes word)
{
    const size_t room = sizeof(command->text) - command->text_len;

    word.n = word.n < room ? word.n : room;
    bytes_copy(command->text + command->text_len, word);
    command->text_len += word.n;
}

void child_send(struct gateway_child *g, const struct bytes *argv, size_t argc)
{
    struct sent_command *command = &g->sent[g->sent_n % CHILD_WINDOW];
    size_t unsent;

    while (g->sent_n - g->answered_n == CHILD_WINDOW || g->bytes_in_flight > BYTES_IN_FLIGHT_MAX) {
        if (child_reply(g).failed) {
            return;
        }
    }
    if (!outcome_is_good(g->outcome)) {
        return;
    }
    unsent = buffer_length(&g->link.out);
    link_send(&g->link, argv, argc);
    command->bytes = buffer_length(&g->link.out) - unsent;
    command->text_len = 0;
    note_word(command, argv[0]);
    if (argc > 1) {
        note_word(command, word_of(" "));
        note_word(command, argv[1]);
    }
    g->bytes_in_flight += command->bytes;
    g->sent_n++;
    if (unsent / SEND_BYTES != buffer_length(&g->link.out) / SEND_BYTES) {
        (void)link_move(&g->link);
    }
}

void child_select(struct gateway_child *g, uint64_t database)
{
    uint8_t digits[WORD_INTEGER_MAX];

    g->database = database;
    child_send(g, WORDS(word_of("SELECT"), word_from_integer((int64_t)database, digits)));
}

bool child_drain(struct gateway_child *g)
{
    while (g->answered_n < g->sent_n && !child_reply(g).failed) {
    }
    return outcome_is_good(g->outcome);
}

/* Leaves *ret as it is, and returns false, if INFO lacks the line that begins with `label`. */
static bool ask_number(struct gateway_child *g, const char *section, const char *label,
                       int64_t *ret)
{
    child_send(g, WORDS(word_of("INFO"), word_of(section)));
    struct reader r = child_reply(g);
    const uint8_t *at = r.failed ? nullptr : memmem(r.rest.p, r.rest.n, label, strlen(label));

    if (at != nullptr) {
        (void)get_bytes(&r, (size_t)(at - r.rest.p) + strlen(label));
        *ret = token_next(&r).number; /* The rest of the line looks like an integer reply. */
    }
    return at != nullptr;
}

/* The gateway knows the cluster's date once it has reached the nodes, which a scan waits for. */
void child_read_clock(struct gateway_child *g)
{
    int64_t ms = 0;

    child_send(g, WORDS(word_of("SCAN"), word_of("0"), word_of("COUNT"), word_of("1")));
    (void)(child_drain(g) && ask_number(g, "server", "\navocado_cluster_skew_ms", &ms));
    g->cluster_skew_ms = (ms + (ms < 0 ? -500 : 500)) / 1000 * 1000;
}

/* The gateway answers with the nodes' last reports, so it is asked until they are newer than this
 * call. */
int64_t child_evicted_keys(struct gateway_child *g)
{
    const struct eviction *policy = client_eviction(g->client, &(uint64_t){0});
    int64_t n = policy == NULL || policy->mode == EVICTION_NONE ? 0 : -1;

    for (int i = 0, known = n == 0 ? 3 : 0; i < 10 && known < 3 && child_drain(g); i++) {
        link_wait(&g->link, REPORT_PAUSE_MS);
        known += ask_number(g, "stats", "\nevicted_keys", &n);
    }
    return n;
}

/* ---- scans ---- */

struct bytes stored_name(uint64_t database, struct bytes name, uint8_t room[static ALIAS_LEN])
{
    return name_needs_alias((unsigned)database, name) ? alias_of(name, sha256, room) : name;
}

/* Keys come in order, but a scan that has lost its place repeats some. False: this is one. */
static bool advance_to(const struct gateway_child *g, struct buffer *last, struct bytes key)
{
    uint8_t room[ALIAS_LEN];
    const struct bytes stored = stored_name(g->database, key, room);

    if (bytes_compare(stored, buffer_bytes(last)) <= 0) {
        return false;
    }
    buffer_clear(last);
    buffer_append(last, stored);
    return true;
}

void child_scan(struct gateway_child *g, struct bytes pattern,
                void (*visit)(void *arg, const struct bytes *keys, size_t n), void *arg)
{
    struct buffer page = {.memory = &g->outcome->memory}, last = page;
    struct bytes cursor = word_of("0"), keys[CHILD_SCAN_KEYS];

    while (child_drain(g)) {
        struct reader r;
        size_t n = 0, bytes = 0;

        child_send(g, WORDS(word_of("SCAN"), cursor, word_of("MATCH"), pattern, word_of("COUNT"),
                            word_of("1024")));
        r = child_reply(g);
        buffer_clear(&page);
        buffer_append(&page, r.rest);
        r.rest = buffer_bytes(&page);
        (void)token_next(&r);
        cursor = token_next(&r).text;
        for (int64_t left = token_next(&r).number; left > 0 && !r.failed; left--) {
            keys[n] = token_next(&r).text;
            if (advance_to(g, &last, keys[n])) {
                bytes += keys[n++].n;
            }
            if ((n == CHILD_SCAN_KEYS || bytes > BYTES_IN_FLIGHT_MAX / 4 || left == 1) &&
                child_drain(g)) {
                visit(arg, keys, n);
                n = bytes = 0;
            }
            r.failed = r.failed || !outcome_is_good(g->outcome);
        }
        if (word_is(cursor, "0")) {
            break;
        }
    }
    buffer_clear(&page);
    buffer_clear(&last);
}
