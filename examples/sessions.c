// SPDX-License-Identifier: Apache-2.0
/*
 * A session server: HTTP on loopback, one thread, one client in libevent's loop.
 *
 *     cc sessions.c $(pkg-config --cflags --libs libavocado libevent) -o sessions
 *     ./sessions avocado-data/client.yaml 8080 1800 &
 *     curl -i -d 'user=ada' http://127.0.0.1:8080/
 *
 * POST / makes a session and names it in Location; GET, PUT and DELETE work on that. Each write
 * renews its life. The ETag is the value's version, so If-Match prevents lost updates.
 */
#include <avocado.h>
#include <err.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

enum { PATH_LEN = 33, BODY_MAX = 64 << 10, RESULTS = 64 };

struct server {
    struct avo_client *store;
    struct event_base *base;
    struct event *store_event;
    uint64_t ttl_ms;
    bool is_stopping;
};

static int http_code(enum avo_status status)
{
    static const int
        codes[] =
            {
                [AVO_OK] = 200,
                [AVO_NOT_FOUND] = 404,
                [AVO_USAGE] = 400,
                [AVO_MISMATCH] = 412,
                [AVO_TOO_BIG] = 413,
                [AVO_INDETERMINATE] = 504, /* Unlike 503, the write may have happened. */
            };

    return status < sizeof(codes) / sizeof(codes[0]) && codes[status] != 0 ? codes[status] : 503;
}

static bool parse_etag(const char *text, struct avo_tag *ret)
{
    char *at;

    if (*text != '"') {
        return false;
    }
    ret->ts = strtoull(text + 1, &at, 16);
    ret->writer = *at == '-' ? (uint32_t)strtoul(at + 1, &at, 16) : 0;
    ret->rmwc = *at == '-' ? (uint32_t)strtoul(at + 1, &at, 16) : 0;
    /* The zero version means "absent", and would let callers choose their session's name. */
    return strcmp(at, "\"") == 0 && avo_tag_compare(*ret, (struct avo_tag){0}) != 0;
}

static void reply(const struct avo_result *r)
{
    struct evhttp_request *http = (struct evhttp_request *)(uintptr_t)r->user;
    char etag[40];

    if (r->status == AVO_OK && r->op != AVO_DELETE) {
        (void)snprintf(etag, sizeof(etag), "\"%" PRIx64 "-%" PRIx32 "-%" PRIx32 "\"", r->version.ts,
                       r->version.writer, r->version.rmwc);
        evhttp_add_header(evhttp_request_get_output_headers(http), "ETag", etag);
    }
    if (r->status == AVO_OK && r->op == AVO_GET) {
        evbuffer_add(evhttp_request_get_output_buffer(http), r->value, r->value_len);
    }
    evhttp_send_reply(http, http_code(r->status), NULL, NULL);
}

/* Every call with the client may change when it wants to be called next. */
static void watch_store(struct server *s)
{
    int ms = avo_next_ms(s->store);
    struct timeval after = {.tv_sec = ms / 1000, .tv_usec = ms % 1000 * 1000L};

    event_add(s->store_event, ms < 0 ? NULL : &after);
    if (s->is_stopping && avo_in_flight(s->store) == 0) {
        event_base_loopexit(s->base, NULL);
    }
}

static void on_store(evutil_socket_t fd, short what, void *arg)
{
    struct server *s = arg;
    struct avo_result results[RESULTS];
    size_t n = avo_collect(s->store, results, RESULTS, 0);

    (void)fd;
    (void)what;
    for (size_t i = 0; i < n; i++) {
        reply(&results[i]);
    }
    watch_store(s);
}

static void draw_path(char to[static PATH_LEN + 1])
{
    uint64_t id[2];

    if (getentropy(id, sizeof(id)) != 0) {
        err(1, "getentropy");
    }
    (void)snprintf(to, PATH_LEN + 1, "/%016" PRIx64 "%016" PRIx64, id[0], id[1]);
}

static enum avo_status start(struct server *s, struct evhttp_request *http)
{
    enum evhttp_cmd_type method = evhttp_request_get_command(http);
    const char *etag = evhttp_find_header(evhttp_request_get_input_headers(http), "If-Match");
    const char *path = evhttp_request_get_uri(http);
    char key[64], new_path[PATH_LEN + 1];
    struct avo_request q = {.op = method == EVHTTP_REQ_GET ? AVO_GET : AVO_DELETE, .key = key};

    if (strlen(path) != (method == EVHTTP_REQ_POST ? 1 : PATH_LEN)) {
        return AVO_NOT_FOUND;
    }
    if (method == EVHTTP_REQ_POST) {
        draw_path(new_path);
        path = new_path;
        evhttp_add_header(evhttp_request_get_output_headers(http), "Location", path);
    } else if (method != EVHTTP_REQ_GET) {
        q.when = etag == NULL || strcmp(etag, "*") == 0 ? AVO_IF_PRESENT : AVO_IF_VERSION;
        if (q.when == AVO_IF_VERSION && !parse_etag(etag, &q.version)) {
            return AVO_MISMATCH;
        }
    }
    if (method == EVHTTP_REQ_POST || method == EVHTTP_REQ_PUT) {
        q.op = AVO_PUT;
        q.value = evbuffer_pullup(evhttp_request_get_input_buffer(http), -1);
        q.value_len = evbuffer_get_length(evhttp_request_get_input_buffer(http));
        q.ttl_ms = s->ttl_ms;
    }
    q.key_len = (size_t)snprintf(key, sizeof(key), "session:%s", path + 1);
    return avo_start(s->store, &q, (uintptr_t)http);
}

static void on_request(struct evhttp_request *http, void *arg)
{
    struct server *s = arg;
    /* During an outage callers get 503 at once, and not after the timeout. */
    enum avo_status status = s->is_stopping ? AVO_UNAVAILABLE : avo_ready(s->store, 0);

    if (status == AVO_OK) {
        status = start(s, http);
    }
    if (status != AVO_OK) {
        evhttp_send_reply(http, http_code(status), NULL, NULL);
    }
    watch_store(s);
}

static void on_signal(evutil_socket_t number, short what, void *arg)
{
    struct server *s = arg;

    (void)number;
    (void)what;
    s->is_stopping = true;
    watch_store(s);
}

static void listen_at(struct evhttp *http, uint16_t port)
{
    struct evhttp_bound_socket *bound = evhttp_bind_socket_with_handle(http, "127.0.0.1", port);
    struct sockaddr_in address = {0};
    socklen_t len = sizeof(address);

    if (bound == NULL ||
        getsockname(evhttp_bound_socket_get_fd(bound), (struct sockaddr *)&address, &len) != 0) {
        err(1, "cannot listen on port %u", port);
    }
    (void)printf("listening on port %u\n", ntohs(address.sin_port));
    (void)fflush(stdout);
}

static void serve(struct server *s, uint16_t port)
{
    struct evhttp *http = evhttp_new(s->base);
    struct event *stop = evsignal_new(s->base, SIGTERM, on_signal, s);

    s->store_event = event_new(s->base, avo_fd(s->store), EV_READ, on_store, s);
    if (http == NULL || stop == NULL || s->store_event == NULL) {
        errx(1, "out of memory");
    }
    evhttp_set_allowed_methods(http, EVHTTP_REQ_GET | EVHTTP_REQ_POST | EVHTTP_REQ_PUT |
                                         EVHTTP_REQ_DELETE);
    evhttp_set_max_headers_size(http, BODY_MAX);
    evhttp_set_max_body_size(http, BODY_MAX);
    evhttp_set_default_content_type(http, "application/octet-stream");
    evhttp_set_gencb(http, on_request, s);
    event_add(stop, NULL);
    watch_store(s);
    listen_at(http, port);
    event_base_dispatch(s->base);
    evhttp_free(http);
    event_free(stop);
    event_free(s->store_event);
}

static uint64_t number(const char *text, uint64_t least, uint64_t most)
{
    char *end;
    uint64_t n = strtoull(text, &end, 10);

    if (*end != '\0' || n < least || n > most) {
        errx(2, "'%s' is no number from %" PRIu64 " to %" PRIu64, text, least, most);
    }
    return n;
}

int main(int argc, char **argv)
{
    const struct avo_options options = {.no_wait = 1}; /* We may start before the store. */
    struct server s = {0};
    char why[512];

    if (argc != 4) {
        errx(2, "usage: sessions CLIENT.YAML PORT SECONDS_OF_LIFE");
    }
    (void)signal(SIGPIPE, SIG_IGN);
    s.ttl_ms = 1000 * number(argv[3], 1, UINT32_MAX);
    s.base = event_base_new();
    if (s.base == NULL) {
        errx(1, "cannot make an event loop");
    }
    if (avo_open(argv[1], &options, &s.store, why, sizeof(why)) != AVO_OK) {
        errx(1, "%s", why);
    }
    serve(&s, (uint16_t)number(argv[2], 0, UINT16_MAX));
    avo_close(s.store);
    event_base_free(s.base);
    return 0;
}
