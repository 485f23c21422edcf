// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_http.h"

#include "common/hex.h"
#include "daemons/cas/ca_file.h"
#include "daemons/cas/cas_conns.h"
#include "daemons/cas/cas_evidence.h"
#include "daemons/cas/cas_guest.h"
#include "daemons/cas/cas_lanes.h"
#include "daemons/cas/cas_metrics.h"
#include "daemons/cas/cas_resolver.h"
#include "daemons/cas/cas_tls.h"
#include "os/clock.h"
#include "os/log.h"
#include "os/net/metrics_port.h"
#include "trusted/cas/group/cas_group.h"
#include "trusted/collateral/collateral_keeper.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/key_exchange.h"

#include <event2/buffer.h>
#include <event2/bufferevent_ssl.h>
#include <event2/event.h>
#include <event2/http.h>

#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum {
    HEAD_MAX = 8 << 10,
    IDLE_S = 30,
    EVIDENCE_LIFE_S = 60,     /* of evidence that nobody asked a nonce for */
    IDENTITY_RENEW_S = 86400, /* certificates hold 30 days */
    LAST_ANSWER_S = 2,
};

struct cas_http {
    struct cas_home *home;
    struct cas *cas;
    struct cas_group *group; /* NULL during a recovery */
    struct cas_lanes *lanes;
    struct cas_resolver *resolver; /* like the group */
    struct event_base *base;
    struct evhttp *http;
    struct cas_conns *conns;
    struct event *on_term, *on_int, *on_renew, *on_tick;
    struct cas_tls tls;
    const char *ca_out;
    struct cas_evidence *evidence; /* NULL without --evidence */
    json_t *cached;                /* evidence over a nonce of zeros */
    uint64_t cached_at_s;
    struct metrics_port *metrics;
    struct cas_traffic traffic;
};

static uint64_t now_s(void)
{
    return (uint64_t)time(NULL);
}

/* ---- TLS ---- */

static enum err write_ca(const struct cas_http *h, struct explain *why)
{
    const char *pem = cas_ca_pem(h->cas);

    return h->ca_out == NULL || pem[0] == '\0' ? OK : ca_file_write(h->ca_out, pem, why);
}

static void on_renew(evutil_socket_t fd, short what, void *arg)
{
    struct explain why = {0};
    struct cas_http *h = arg;

    (void)fd;
    (void)what;
    if (cas_tls_renew(&h->tls, h->cas, now_s(), &why) != OK) {
        node_log("error", "our certificate cannot be renewed: %s", why.text);
        return;
    }
    json_decref(h->cached);
    h->cached = NULL;
}

static bool requires_post_quantum(const struct cas_http *h)
{
    return h->home->recovery != NULL ? cas_recovery_requires_post_quantum(h->home->recovery)
                                     : cas_requires_post_quantum(h->cas);
}

static void on_metrics_hello(void *arg, SSL *tls)
{
    if (requires_post_quantum(arg)) {
        key_exchange_require_hybrid(tls);
    }
}

static struct bufferevent *on_connection(struct event_base *base, void *arg)
{
    struct cas_http *h = arg;

    /* A clock that was set, or a machine that slept, is no reason to show one that has ended. */
    if (now_s() > h->tls.renewed_s + IDENTITY_RENEW_S) {
        on_renew(-1, 0, h);
    }
    h->tls.requires_hybrid = requires_post_quantum(h);
    return cas_conns_add(h->conns, base, SSL_new(h->tls.ctx));
}

/* ---- requests ---- */

static void reply(struct evhttp_request *r, unsigned status, json_t *body)
{
    struct evkeyvalq *headers = evhttp_request_get_output_headers(r);
    struct evbuffer *out = evhttp_request_get_output_buffer(r);
    char *text = json_dumps(body, JSON_COMPACT);

    (void)evhttp_add_header(headers, "Content-Type", "application/json");
    (void)evhttp_add_header(headers, "Cache-Control", "no-store");
    if (text == NULL || evbuffer_add_printf(out, "%s\n", text) < 0) {
        status = 503;
    }
    if (text != NULL) {
        OPENSSL_cleanse(text, strlen(text)); /* may hold secrets */
    }
    free(text);
    evhttp_send_reply(r, (int)status, NULL, out);
}

static void reply_error(struct evhttp_request *r, unsigned status, const char *code,
                        const char *text)
{
    json_t *body = json_pack("{s:{s:s,s:s}}", "error", "code", code, "message", text);

    reply(r, status, body);
    json_decref(body);
}

/* Evidence of another key than this connection's would look relayed. Clients retry. */
static void reply_new_key(struct evhttp_request *r)
{
    reply_error(r, 429, "BUSY", "the CAS has a new TLS key; ask on a new connection");
}

static void on_evidence_made(void *arg, const struct cas_evidence_answer *a)
{
    static const uint8_t no_nonce[EVIDENCE_NONCE_LEN];
    struct cas_http *h = arg;
    json_t *body;

    if (a->err == ERR_BUSY) {
        reply_error(a->request, 429, "BUSY", a->why);
    } else if (a->err != OK) {
        node_log("error", "no evidence of ourselves: %s", a->why);
        reply_error(a->request, 503, "EVIDENCE", a->why);
    } else if (memcmp(a->binding->key_hash, h->tls.key_hash, EVIDENCE_KEY_HASH_LEN) != 0) {
        reply_new_key(a->request);
    } else {
        body = json_pack("{s:o,s:s,s:O*}", "evidence",
                         collateral_keeper_attach(cas_collateral(h->cas), a->evidence), "ca",
                         cas_ca_pem(h->cas), "founded_with", h->home->founded_with);
        cas_add_redis_ca(h->cas, body);
        reply(a->request, 200, body);
        if (memcmp(a->binding->nonce, no_nonce, sizeof(no_nonce)) == 0) {
            json_decref(h->cached);
            h->cached = json_incref(body);
            h->cached_at_s = now_s();
        }
        json_decref(body);
    }
}

static bool read_nonce(const char *query, uint8_t ret[static EVIDENCE_NONCE_LEN])
{
    const size_t n = strlen("nonce=");

    return strncmp(query, "nonce=", n) == 0 &&
           hex_decode(query + n, strlen(query + n), HEX_LOWER, ret, EVIDENCE_NONCE_LEN);
}

/* CAS-2: evidence of ourselves at one URL; fresh for whoever sends a nonce. */
static void on_evidence(struct cas_http *h, struct evhttp_request *r, const char *query)
{
    struct evidence_binding binding = {0};

    memcpy(binding.key_hash, h->tls.key_hash, sizeof(binding.key_hash));
    if (h->evidence == NULL) {
        reply_error(r, 404, "NO_EVIDENCE",
                    "this CAS was started without --evidence; trust its CA "
                    "instead");
    } else if (query[0] != '\0' && !read_nonce(query, binding.nonce)) {
        reply_error(r, 400, "MALFORMED", "permitted is nonce=, with 64 lower-case hex digits");
    } else if (query[0] == '\0' && h->cached != NULL &&
               now_s() <= h->cached_at_s + EVIDENCE_LIFE_S) {
        reply(r, 200, h->cached);
    } else {
        cas_evidence_ask(h->evidence, r, &binding);
    }
}

/* NULL: libevent got no bufferevent of ours and took the connection in plain text. */
static SSL *tls_of(struct evhttp_request *r)
{
    struct evhttp_connection *c = evhttp_request_get_connection(r);
    struct bufferevent *b = c == NULL ? NULL : evhttp_connection_get_bufferevent(c);

    return b == NULL ? NULL : bufferevent_openssl_get_ssl(b);
}

static void on_last_answer(struct evhttp_request *r, void *base)
{
    (void)r;
    (void)event_base_loopbreak(base);
}

static void log_answer(struct evhttp_request *r, const struct cas_response *answer)
{
    struct evhttp_connection *c = evhttp_request_get_connection(r);
    char *address = NULL;
    uint16_t port = 0;

    if (c != NULL) {
        evhttp_connection_get_peer(c, &address, &port);
    }
    node_log(answer->status == 200 ? "info" : "warning", "%s (request from %s)", answer->log,
             address == NULL ? "somebody who has gone" : address);
}

static bool is_over(const struct cas_http *h)
{
    struct explain why;

    if (h->home->guest != NULL) {
        return cas_guest_is_done(h->home->guest);
    }
    return h->group == NULL ? cas_recovery_is_done(h->home->recovery)
                            : cas_group_fate(h->group, &why) != OK;
}

/* What follows from the state after every event. */
static void catch_up(struct cas_http *h)
{
    static const struct timeval patience = {.tv_sec = LAST_ANSWER_S},
                                tick = {.tv_usec = CAS_TICK_MS * 1000L};
    struct explain why;

    if (strcmp(cas_ca_pem(h->cas), h->tls.ca_pem) != 0) {
        if (write_ca(h, &why) != OK) {
            node_log("error", "%s", why.text);
        }
        on_renew(-1, 0, h);
    }
    if (is_over(h)) { /* a peer that does not read the last answer does not keep us */
        (void)event_base_loopexit(h->base, &patience);
        return;
    }
    cas_home_publish(h->home);
    cas_home_guard(h->home);
    if (h->resolver != NULL) {
        cas_resolver_poll(h->resolver, h->cas);
    }
    if ((h->group != NULL ? !cas_group_is_idle(h->group) : h->home->guest != NULL) &&
        !evtimer_pending(h->on_tick, NULL)) {
        (void)evtimer_add(h->on_tick, &tick);
    }
}

/* A request whose answer is still to come. libevent keeps it even if its connection ends. */
struct pending {
    struct evhttp_request *request;
    uint64_t began_ns; /* 0: a message of another member, which is not counted */
};

static void on_answer(void *arg, void *pending, const struct cas_response *answer)
{
    struct pending *p = pending;
    struct cas_http *h = arg;

    if (p->began_ns != 0) {
        cas_traffic_add(&h->traffic, answer->status, clock_now_ns() - p->began_ns);
    }
    if (answer->log[0] != '\0') {
        log_answer(p->request, answer);
    }
    if (is_over(h) && p->began_ns != 0 && answer->status != 502) { /* it says why we end */
        evhttp_request_set_on_complete_cb(p->request, on_last_answer, h->base);
    }
    if (answer->status == 200) {
        cas_conns_prolong(tls_of(p->request));
    }
    reply(p->request, answer->status, answer->body);
    free(p);
}

static struct cas_now now(void)
{
    return (struct cas_now){clock_now_ms(), now_s()};
}

static void on_send(void *arg, unsigned lane, const char *address, char *body, uint32_t timeout_ms)
{
    cas_lanes_send(((struct cas_http *)arg)->lanes, lane, address, body, timeout_ms);
}

static void on_heard(void *arg, unsigned lane, struct bytes body)
{
    cas_home_guard(((struct cas_http *)arg)->home);
    cas_group_hear(((struct cas_http *)arg)->group, lane, body, now());
    catch_up(arg);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct cas_http *h = arg;

    (void)fd;
    (void)what;
    cas_home_guard(h->home);
    if (h->group != NULL) {
        cas_group_tick(h->group, now());
    } else if (cas_guest_has_seat(h->home->guest)) { /* No answer has to leave first. */
        (void)event_base_loopbreak(h->base);
    }
    catch_up(h);
}

static void on_log(void *arg, const char *level, const char *text)
{
    (void)arg;
    node_log(level, "%s", text);
}

static void on_request(struct evhttp_request *r, void *arg)
{
    const struct evhttp_uri *uri = evhttp_request_get_evhttp_uri(r);
    struct evbuffer *in = evhttp_request_get_input_buffer(r);
    size_t n = evbuffer_get_length(in);
    struct cas_http *h = arg;
    const char *query = evhttp_uri_get_query(uri), *path = evhttp_uri_get_path(uri);
    bool is_post = evhttp_request_get_command(r) == EVHTTP_REQ_POST;
    SSL *tls = tls_of(r);
    struct cas_response answer = {0};
    struct cas_request ask = {
        .method = is_post ? "POST" : "GET",
        .path = path == NULL ? "" : path,
        .query = query == NULL ? "" : query,
        .body = {evbuffer_pullup(in, -1), n},
        .peer = tls == NULL ? NULL : SSL_get0_peer_certificate(tls),
        .now_s = now_s(),
        .up_s = clock_now_ms() / 1000 + 1,
        .is_hybrid = tls != NULL && key_exchange_is_hybrid(tls),
    };
    struct pending *p;

    if (tls == NULL) {
        reply_error(r, 403, "NO_TLS", "this service speaks TLS 1.3 only, and is short of memory");
        return;
    }
    /* CTL-20: the connection may be older than the requirement. The error ends a kept one. */
    if (!ask.is_hybrid && is_post && requires_post_quantum(h)) {
        reply_error(r, 403, "KEY_EXCHANGE", KEY_EXCHANGE_REQUIRED);
        return;
    }
    if (!is_post && strcmp(ask.path, "/v1/evidence") == 0) {
        if (SSL_get_SSL_CTX(tls) != h->tls.ctx) {
            reply_new_key(r);
        } else {
            on_evidence(h, r, ask.query);
        }
        return;
    }
    p = malloc(sizeof(*p));
    if (p == NULL) {
        reply_error(r, 502, "BUSY", "out of memory");
        return;
    }
    *p = (struct pending){r, strcmp(ask.path, CAS_PEER_PATH) == 0 ? 0 : clock_now_ns()};
    cas_home_guard(h->home);
    if (h->group != NULL) {
        cas_group_request(h->group, &ask, p, now());
    } else {
        if (h->home->guest != NULL) {
            cas_guest_handle(h->home->guest, &ask, &answer);
        } else {
            cas_recovery_handle(h->home->recovery, &ask, &answer);
        }
        on_answer(h, p, &answer);
        json_decref(answer.body);
    }
    catch_up(h);
}

static bool on_metrics(void *arg, const struct metrics *m)
{
    struct cas_http *h = arg;
    const struct cas_request ask = {.method = "GET",
                                    .path = "/v1/health",
                                    .query = "",
                                    .now_s = now_s(),
                                    .up_s = clock_now_ms() / 1000 + 1};
    struct cas_response answer = {0};
    bool is_led = h->group != NULL && cas_group_is_led(h->group);

    if (is_led && cas_group_leads(h->group)) { /* only the leader hears the nodes */
        cas_handle(h->cas, &ask, &answer);
    } else {
        answer.body = json_object();
    }
    (void)json_object_set_new(answer.body, "has_quorum", json_boolean(is_led));
    cas_metrics(m, &h->traffic, answer.body);
    return is_led && !is_over(h);
}

/* ---- life ---- */

static void on_signal(evutil_socket_t fd, short what, void *base)
{
    (void)fd;
    (void)what;
    (void)event_base_loopbreak(base);
}

static bool watch(struct cas_http *h)
{
    const struct timeval renew = {.tv_sec = IDENTITY_RENEW_S};

    h->on_term = evsignal_new(h->base, SIGTERM, on_signal, h->base);
    h->on_int = evsignal_new(h->base, SIGINT, on_signal, h->base);
    h->on_renew = event_new(h->base, -1, EV_PERSIST, on_renew, h);
    h->on_tick = evtimer_new(h->base, on_tick, h);
    return h->on_term != NULL && h->on_tick != NULL && h->on_int != NULL && h->on_renew != NULL &&
           event_add(h->on_term, NULL) == 0 && event_add(h->on_int, NULL) == 0 &&
           event_add(h->on_renew, &renew) == 0;
}

static enum err take_part(struct cas_http *h, struct explain *why)
{
    const struct cas_group_io io = {h, on_send, on_answer, on_log};

    if (h->home->guest != NULL) {
        catch_up(h);
        return OK;
    }
    if (h->home->recovery != NULL) {
        return cas_home_show_code(h->home, h->tls.key_hash, why);
    }
    h->lanes = cas_lanes_open(h->base, on_heard, h);
    h->group = cas_group_open(h->cas, &io, clock_now_ns(), now());
    h->resolver = cas_resolver_open(h->base);
    if (h->lanes == NULL || h->resolver == NULL || h->group == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    on_tick(-1, 0, h);
    return OK;
}

enum err cas_http_start(const struct cas_http_options *o, struct cas_home *home,
                        struct cas_http **ret, struct explain *why)
{
    struct cas_http *h = calloc(1, sizeof(*h));
    enum err err = OK;

    if (h == NULL || (h->base = event_base_new()) == NULL ||
        (h->http = evhttp_new(h->base)) == NULL || !watch(h)) {
        explain(why, "out of memory");
        cas_http_stop(h);
        return ERR_UNAVAILABLE;
    }
    h->home = home;
    h->cas = home->cas;
    h->tls.name = o->name;
    h->tls.is_guest = home->is_guest;
    h->tls.keeps_key = home->recovery != NULL;
    h->ca_out = o->ca_out;
    if (o->evidence != NULL) {
        h->evidence = cas_evidence_open(h->base, o->evidence, on_evidence_made, h);
        if (h->evidence == NULL) {
            explain(why, "out of memory or descriptors");
            cas_http_stop(h);
            return ERR_UNAVAILABLE;
        }
    }
    err = cas_tls_renew(&h->tls, h->cas, now_s(), why);
    err = err == OK ? write_ca(h, why) : err;
    evhttp_set_bevcb(h->http, on_connection, h);
    evhttp_set_gencb(h->http, on_request, h);
    evhttp_set_allowed_methods(h->http, EVHTTP_REQ_GET | EVHTTP_REQ_POST);
    evhttp_set_max_headers_size(h->http, HEAD_MAX);
    evhttp_set_max_body_size(h->http, CAS_BODY_MAX);
    evhttp_set_timeout(h->http, IDLE_S);
    if (err == OK) {
        err = cas_conns_open(h->http, h->base, o->address, o->port, &h->conns, why);
    }
    err = err == OK ? take_part(h, why) : err;
    if (err != OK) {
        cas_http_stop(h);
        return err;
    }
    h->metrics = metrics_port_open(h->base, METRICS_CAS, on_metrics, h);
    metrics_port_on_hello(h->metrics, on_metrics_hello);
    *ret = h;
    return OK;
}

enum err cas_http_serve(struct cas_http *h, struct explain *why)
{
    (void)event_base_dispatch(h->base);
    if (!is_over(h)) {
        cas_home_guard(h->home);
    }
    return h->group == NULL ? OK : cas_group_fate(h->group, why);
}

void cas_http_stop(struct cas_http *h)
{
    if (h == NULL) {
        return;
    }
    cas_evidence_close(h->evidence);
    cas_group_close(h->group);
    cas_lanes_close(h->lanes);
    cas_resolver_close(h->resolver);
    metrics_port_close(h->metrics);
    cas_conns_stop(h->conns);
    if (h->http != NULL) {
        evhttp_free(h->http);
    }
    struct event *events[] = {h->on_term, h->on_int, h->on_renew, h->on_tick};

    for (size_t i = 0; i < countof(events); i++) {
        if (events[i] != NULL) {
            event_free(events[i]);
        }
    }
    if (h->base != NULL) {
        event_base_free(h->base);
    }
    cas_conns_free(h->conns);
    json_decref(h->cached);
    cas_tls_free(&h->tls);
    free(h);
}
