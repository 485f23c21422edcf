// SPDX-License-Identifier: Apache-2.0
#include "bench/peers/grpc.h"

#include "bench/bench_worker.h"

#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PREFIX_LEN = 5, /* of a message: a byte that says "not compressed", and its length */
    WINDOW = 1 << 30,
};

struct call {
    enum { CALL_FREE, CALL_SENT, CALL_ENDED } stage;
    enum avo_op op;
    uint64_t user;
    bool is_good;
    struct peer_buffer request, reply;
};

struct channel {
    struct peer_url url;
    struct peer_stream *stream;
    struct peer_moved moved;
    nghttp2_session *session;
    bool is_broken;
    char why[256];
    struct call *next; /* the one that grpc_message has chosen */
    size_t calls_n;
    struct call calls[];
};

static bool is_text(const uint8_t *p, size_t n, const char *text)
{
    return n == strlen(text) && memcmp(p, text, n) == 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame,
                     nghttp2_rcbuf *name_buffer, nghttp2_rcbuf *value_buffer, uint8_t flags,
                     void *arg)
{
    struct call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    nghttp2_vec name = nghttp2_rcbuf_get_buf(name_buffer),
                value = nghttp2_rcbuf_get_buf(value_buffer);
    struct channel *c = arg;

    (void)flags;
    if (call != NULL && is_text(name.base, name.len, "grpc-status")) {
        call->is_good = is_text(value.base, value.len, "0");
    } else if (is_text(name.base, name.len, "grpc-message") && value.len > 0) {
        (void)snprintf(c->why, sizeof(c->why), "%.*s", (int)value.len, (const char *)value.base);
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *p, size_t n,
                   void *arg)
{
    struct call *call = nghttp2_session_get_stream_user_data(session, id);

    (void)flags;
    (void)arg;
    return call == NULL || peer_buffer_add(&call->reply, p, n) ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t error, void *arg)
{
    struct call *call = nghttp2_session_get_stream_user_data(session, id);

    (void)error;
    (void)arg;
    if (call != NULL) {
        call->stage = CALL_ENDED;
    }
    return 0;
}

/* NOLINTNEXTLINE(readability-function-size): nghttp2 prescribes the seven parameters. */
static ssize_t give_request(nghttp2_session *session, int32_t id, uint8_t *to, size_t room,
                            uint32_t *flags, nghttp2_data_source *source, void *arg)
{
    struct peer_buffer *request = source->ptr;
    size_t n = request->n - request->at < room ? request->n - request->at : room;

    (void)session;
    (void)id;
    (void)arg;
    memcpy(to, request->p + request->at, n);
    request->at += n;
    *flags |= request->at == request->n ? NGHTTP2_DATA_FLAG_EOF : 0U;
    return (ssize_t)n;
}

static bool begin_session(struct channel *c)
{
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW};
    nghttp2_session_callbacks *callbacks;
    int failure;

    if (nghttp2_session_callbacks_new(&callbacks) != 0) {
        return false;
    }
    nghttp2_session_callbacks_set_on_header_callback2(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    failure = nghttp2_session_client_new(&c->session, callbacks, c);
    nghttp2_session_callbacks_del(callbacks);
    return failure == 0 && nghttp2_submit_settings(c->session, 0, &window, 1) == 0 &&
           nghttp2_session_set_local_window_size(c->session, 0, 0, WINDOW) == 0;
}

enum avo_status grpc_open(const struct bench *b, uint64_t number, uint32_t in_flight, void **ret,
                          char *why, size_t why_size)
{
    struct channel *c = calloc(1, sizeof(*c) + in_flight * sizeof(c->calls[0]));

    *ret = NULL;
    if (c == NULL) {
        return AVO_NO_MEMORY;
    }
    c->calls_n = in_flight;
    if (peer_url_parse(b->cluster, &c->url, why, why_size)) {
        c->url.is_http2 = true;
        c->stream =
            peer_stream_open(&c->url, number % c->url.servers_n, b->timeout_ms, why, why_size);
    }
    if (c->stream == NULL || !begin_session(c)) {
        grpc_close(c);
        return AVO_UNAVAILABLE;
    }
    *ret = c;
    return AVO_OK;
}

void grpc_close(void *handle)
{
    struct channel *c = handle;

    if (c == NULL) {
        return;
    }
    nghttp2_session_del(c->session);
    peer_stream_close(c->stream);
    for (size_t i = 0; i < c->calls_n; i++) {
        peer_buffer_free(&c->calls[i].request);
        peer_buffer_free(&c->calls[i].reply);
    }
    free(c);
}

struct peer_buffer *grpc_message(void *handle)
{
    static const uint8_t prefix[PREFIX_LEN];
    struct channel *c = handle;

    for (c->next = c->calls; !c->is_broken && c->next < c->calls + c->calls_n; c->next++) {
        if (c->next->stage == CALL_FREE) {
            c->next->request.at = c->next->request.n = 0;
            return peer_buffer_add(&c->next->request, prefix, PREFIX_LEN) ? &c->next->request
                                                                          : NULL;
        }
    }
    return NULL;
}

/* nghttp2 copies both texts, though its pointers are not const. */
static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
                        strlen(value), 0};
}

enum avo_status grpc_call(void *handle, const char *path, enum avo_op op, uint64_t user)
{
    struct channel *c = handle;
    struct call *call = c->next;
    const nghttp2_nv headers[] = {
        header(":method", "POST"), header(":scheme", c->url.ca != NULL ? "https" : "http"),
        header(":path", path),     header(":authority", c->url.hosts[0]),
        header("te", "trailers"),  header("content-type", "application/grpc"),
    };
    const nghttp2_data_provider body = {.source.ptr = &call->request,
                                        .read_callback = give_request};
    uint32_t length = htonl((uint32_t)(call->request.n - PREFIX_LEN));

    memcpy(call->request.p + 1, &length, sizeof(length));
    if (nghttp2_submit_request(c->session, NULL, headers, countof(headers), &body, call) < 0) {
        return AVO_UNAVAILABLE;
    }
    call->stage = CALL_SENT;
    call->op = op;
    call->user = user;
    call->is_good = false;
    call->reply.n = 0;
    return AVO_OK;
}

static bool move(struct channel *c)
{
    struct peer_buffer *in = peer_stream_in(c->stream);
    const uint8_t *frame;
    ssize_t n;

    while ((n = nghttp2_session_mem_send(c->session, &frame)) != 0) {
        if (n < 0 || !peer_buffer_add(peer_stream_out(c->stream), frame, (size_t)n)) {
            return false;
        }
    }
    if (!peer_stream_move(c->stream, &c->moved)) {
        return false;
    }
    n = nghttp2_session_mem_recv(c->session, in->p + in->at, in->n - in->at);
    in->at = in->n;
    return n >= 0;
}

size_t grpc_poll(void *handle, struct avo_completion *got, size_t n)
{
    struct channel *c = handle;
    size_t done = 0;

    if (!c->is_broken && !move(c)) {
        c->is_broken = true;
        (void)snprintf(c->why, sizeof(c->why), "the connection to the server has ended");
    }
    for (struct call *call = c->calls; call < c->calls + c->calls_n && done < n; call++) {
        if (call->stage == CALL_FREE || (call->stage == CALL_SENT && !c->is_broken)) {
            continue;
        }
        call->stage = CALL_FREE;
        got[done] = (struct avo_completion){.user = call->user, .op = call->op};
        if (call->is_good && call->reply.n >= PREFIX_LEN) {
            got[done].value = call->reply.p + PREFIX_LEN;
            got[done].value_len = call->reply.n - PREFIX_LEN;
        } else {
            got[done].status = call->op == AVO_GET ? AVO_UNAVAILABLE : AVO_INDETERMINATE;
        }
        done++;
    }
    return done;
}

int grpc_fd(void *handle)
{
    return peer_stream_fd(((struct channel *)handle)->stream);
}

int grpc_next_ms(void *handle)
{
    const struct channel *c = handle;

    if (!c->is_broken && (c->moved.more || nghttp2_session_want_write(c->session))) {
        return 0;
    }
    return c->moved.blocked ? 1 : -1;
}

const char *grpc_last_error(void *handle)
{
    return ((struct channel *)handle)->why;
}
