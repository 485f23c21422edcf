// SPDX-License-Identifier: Apache-2.0
/* avocado console: the live state of a cluster as a page on loopback. It changes nothing. */
#include "admin/cas_link.h"
#include "admin/owner_key.h"
#include "cli/commands.h"
#include "cli/status/console/files.h"
#include "cli/status/watch.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log_queue.h"
#include "os/net/http_get.h"
#include "trusted/crypto/entropy.h"

#include <event2/event.h>
#include <openssl/crypto.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <signal.h>
#include <unistd.h>

enum { DEFAULT_PORT = 7080, TOKEN_BYTES = 16, HISTORY_N = 300 };
enum { AUDIT_N = 50, AUDIT_EVERY_MS = 5000, AUDIT_ASK_MS = 2000 };

struct console {
    struct watch watch;
    char token[2 * TOKEN_BYTES + 1]; /* Every user of this machine can reach the port. */
    struct event *timer;
    json_t *view, *history;
    uint64_t viewed_ms;
    char owner_key[PATH_MAX + 16]; /* empty: there is none */
    json_t *audit;
    int64_t audit_entries;
    uint64_t audit_due_ms;
};

/* ---- the state ---- */

/* The link is made each time, because the cluster's CA may be replaced while the console runs. */
static enum err fetch_audit(struct console *k, struct explain *why)
{
    const struct cas_link_files files = {k->watch.source.cas, k->watch.source.ca, k->owner_key};
    char path[64];
    const struct cas_link_ask ask = {"GET", path, NULL, AUDIT_ASK_MS};
    struct cas_link cas;
    enum err err;

    (void)snprintf(path, sizeof(path), "/v1/audit?from=%" PRId64,
                   k->audit_entries > AUDIT_N ? k->audit_entries - AUDIT_N + 1 : 1);
    json_decref(k->audit);
    k->audit = NULL;
    TRY(cas_link_open_files(AT_FDCWD, &files, &cas, why));
    err = cas_link_call(&cas, &ask, &k->audit, why);
    cas_link_close(&cas);
    return err;
}

static void refresh_audit(struct console *k)
{
    struct explain why = {"only the owner sees it; start the console with --owner-key FILE"};
    enum err err = k->owner_key[0] == '\0' ? ERR_USAGE : fetch_audit(k, &why);

    if (err == OK && field_number(k->audit, "entries") != k->audit_entries) {
        k->audit_entries = field_number(k->audit, "entries"); /* Now we know where it ends. */
        err = fetch_audit(k, &why);
    }
    if (err != OK) {
        json_decref(k->audit);
        k->audit = json_pack("{s:s}", "error", why.text);
    }
    k->audit_due_ms = clock_now_ms() + AUDIT_EVERY_MS;
}

static void take_view(struct console *k)
{
    uint64_t ms = k->watch.interval_ms;

    json_decref(k->view);
    k->view = watch_view(&k->watch);
    k->viewed_ms = clock_now_ms();
    field_set_unsigned(k->view, "interval_ms", ms);
    (void)json_array_append_new(k->history, json_pack("{s:O,s:O}", "time_ms",
                                                      json_object_get(k->view, "time_ms"), "load",
                                                      json_object_get(k->view, "load")));
    if (json_array_size(k->history) > HISTORY_N) {
        (void)json_array_remove(k->history, 0);
    }
    (void)evtimer_add(k->timer, &((struct timeval){(time_t)(ms / 1000), (long)(ms % 1000 * 1000)}));
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct console *k = arg;

    (void)fd;
    (void)what;
    watch_look(&k->watch);
    /* A look may take longer than the interval, and requests need their turn after it. */
    (void)event_base_update_cache_time(event_get_base(k->timer));
    take_view(k);
}

/* ---- requests ---- */

static void send_state(struct console *k, struct http_exchange *x)
{
    char wanted[sizeof(k->token) + 8];
    size_t n = (size_t)snprintf(wanted, sizeof(wanted), "Bearer %s", k->token);

    if (strlen(x->authorization) != n || CRYPTO_memcmp(x->authorization, wanted, n) != 0) {
        x->status = 403;
        (void)fputs("Open the whole address that 'avocado console' printed.\n", x->body);
        return;
    }
    if (clock_now_ms() >= k->audit_due_ms) {
        refresh_audit(k);
    }
    /* The browser may run on another machine, with another clock. */
    field_set_unsigned(k->view, "age_ms", clock_now_ms() - k->viewed_ms);
    (void)json_object_set(k->view, "history", k->history);
    (void)json_object_set(k->view, "audit", k->audit);
    x->type = "application/json";
    (void)json_dumpf(k->view, x->body, JSON_COMPACT);
}

static void on_request(void *console, struct http_exchange *x)
{
    if (strcmp(x->path, "/state") == 0) {
        send_state(console, x);
        return;
    }
    for (const struct console_file *f = console_files; f->path != NULL; f++) {
        if (strcmp(x->path, f->path) == 0) {
            x->type = f->type;
            (void)fwrite(f->bytes, 1, f->n, x->body);
            return;
        }
    }
    x->status = 404;
}

/* ---- the command ---- */

static void announce(const struct cli *c, struct console *k, uint16_t port)
{
    uint8_t secret[TOKEN_BYTES];
    char url[96];

    entropy_fill(secret, sizeof(secret));
    (void)hex_encode(secret, sizeof(secret), k->token);
    (void)snprintf(url, sizeof(url), "http://127.0.0.1:%u/#%s", port, k->token);
    if (c->json) {
        cli_json_print(json_pack("{s:s,s:s}", "status", "OK", "url", url));
    } else {
        (void)printf(
            "Open %s\nFrom another machine: ssh -L %u:127.0.0.1:%u HOST. Ctrl-C ends it.\n", url,
            port, port);
    }
    (void)fflush(stdout);
}

/* There is nothing to save. */
static void on_signal(int number)
{
    (void)number;
    _exit(CLI_OK);
}

static int serve(const struct cli *c, struct console *k, uint16_t port)
{
    const struct sockaddr_in at = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
    const struct http_get_options o = {
        (const struct sockaddr *)&at, sizeof(at), NULL, on_request, k, false, NULL};
    struct event_base *base = event_base_new();
    struct http_get *http;
    int code;

    if (base == NULL) {
        return cli_fail(c, CLI_UNAVAILABLE, "IO", "cannot start: %s", strerror(errno));
    }
    log_queue_start_with_stdout();
    http = http_get_open(base, &o);
    k->timer = http == NULL ? NULL : evtimer_new(base, on_timer, k);
    if (k->timer != NULL) {
        (void)signal(SIGINT, on_signal);
        (void)signal(SIGTERM, on_signal);
        k->history = json_array();
        take_view(k);
        announce(c, k, http_get_port(http));
        (void)event_base_dispatch(base);
        event_free(k->timer);
    }
    code =
        cli_fail(c, CLI_UNAVAILABLE, "IO",
                 "cannot serve on port %u: %s; choose another with --port", port, strerror(errno));
    http_get_close(http);
    event_base_free(base);
    return code;
}

/* The folders of `up` and `init` have the owner's key; it may also lie beside client.yaml. */
static int find_owner_key(const struct cli *c, struct console *k, const char *given)
{
    const char *path = k->watch.source.yaml, *slash = strrchr(path, '/');

    if (given != NULL) {
        EVP_PKEY *key = NULL;
        struct explain why;
        const enum err err = owner_key_load(AT_FDCWD, given, &key, &why);

        EVP_PKEY_free(key);
        (void)snprintf(k->owner_key, sizeof(k->owner_key), "%s", given);
        if (err != OK) {
            return cli_fail(c, err == ERR_AUTH ? CLI_REFUSED : CLI_USAGE, err_name(err),
                            "--owner-key: %s", why.text);
        }
        return CLI_OK;
    }
    if (source_owner_key(&k->watch.source) != NULL) {
        memcpy(k->owner_key, k->watch.source.owner_key, sizeof(k->owner_key));
        return CLI_OK;
    }
    (void)snprintf(k->owner_key, sizeof(k->owner_key), "%.*sowner.key",
                   slash == NULL ? 0 : (int)(slash - path + 1), path);
    if (!owner_key_is_available(k->owner_key)) {
        k->owner_key[0] = '\0';
    }
    return CLI_OK;
}

int cmd_console(struct cli *c, int argc, char **argv)
{
    static struct console k;
    uint64_t port = DEFAULT_PORT;
    const char *owner_key = NULL;
    struct option_spec specs[WATCH_OPTIONS + 3] = {
        {"port", "P", "TCP port on 127.0.0.1 (default 7080; 0: any)", OPTION_NUMBER, &port, 0,
         UINT16_MAX, NULL},
        TEXT_OPTION("owner-key", "FILE", &owner_key,
                    "for the audit log (default: owner.key beside client.yaml)")};
    int rest, code;

    watch_options(&k.watch, specs + 2);
    if (!cli_parse(c, &(struct cli_line){"console", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    code = watch_open(c, &k.watch);
    code = code == CLI_OK ? find_owner_key(c, &k, owner_key) : code;
    code = code == CLI_OK ? serve(c, &k, (uint16_t)port) : code;
    watch_close(&k.watch);
    return code;
}
