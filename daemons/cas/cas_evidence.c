// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_evidence.h"

#include "os/net/worker.h"
#include "trusted/config/explain.h"

#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>

#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    WAITING_MAX = 16,
    WAITING_PER_ADDRESS_MAX = 4, /* so that one caller cannot keep all others out */
    PAUSE_MS = 50,               /* in which the machine's other programs get the hardware */
};

struct waiting {
    struct evhttp_request *request;
    struct evidence_binding binding;
    char address[INET6_ADDRSTRLEN];
};

struct cas_evidence {
    cas_evidence_reply reply;
    void *context;
    struct waiting waiting[WAITING_MAX]; /* oldest first; the thread works for the first */
    size_t waiting_n;
    struct event *pause;
    struct worker worker;

    /* The thread owns these while it runs. */
    struct evidence_source source;
    uint8_t report_data[EVIDENCE_REPORT_DATA_LEN];
    struct evidence made;
    enum err err;
    struct explain why;
};

static void refuse(const struct cas_evidence *q, const struct waiting *w, enum err err,
                   const char *why)
{
    q->reply(q->context, &(struct cas_evidence_answer){w->request, &w->binding, err, NULL, why});
}

static void remove_first(struct cas_evidence *q)
{
    q->waiting_n--;
    memmove(q->waiting, q->waiting + 1, q->waiting_n * sizeof(q->waiting[0]));
}

/* libevent does not read from a connection that waits for its answer, and so does not notice. */
static bool has_caller_left(struct evhttp_request *request)
{
    struct evhttp_connection *connection = evhttp_request_get_connection(request);
    struct pollfd socket = {.events = POLLRDHUP};

    if (connection == NULL) {
        return true;
    }
    socket.fd = bufferevent_getfd(evhttp_connection_get_bufferevent(connection));
    return poll(&socket, 1, 0) == 1;
}

static void make(void *job)
{
    struct cas_evidence *q = job;

    q->err = evidence_make(&q->source, q->report_data, &q->made, &q->why);
}

static bool start_first(struct cas_evidence *q)
{
    evidence_report_data(&q->waiting[0].binding, q->report_data);
    return worker_start(&q->worker);
}

static void on_pause_over(evutil_socket_t fd, short what, void *arg)
{
    struct cas_evidence *q = arg;

    (void)fd;
    (void)what;
    while (q->waiting_n > 0) {
        const struct waiting *first = &q->waiting[0];

        if (has_caller_left(first->request)) {
            refuse(q, first, ERR_BUSY, "the connection was closed while the request waited");
        } else if (start_first(q)) {
            return;
        } else {
            refuse(q, first, ERR_IO, "no thread can be started; see ulimit -u and -l");
        }
        remove_first(q);
    }
}

static void on_made(void *job)
{
    static const struct timeval pause = {.tv_usec = PAUSE_MS * 1000L};
    struct cas_evidence *q = job;
    const struct waiting *first = &q->waiting[0];

    if (q->err != OK) {
        refuse(q, first, ERR_IO, q->why.text);
    } else {
        q->reply(q->context, &(struct cas_evidence_answer){first->request, &first->binding, OK,
                                                           &q->made, NULL});
        evidence_free(&q->made);
    }
    q->made = (struct evidence){0};
    remove_first(q);
    (void)evtimer_add(q->pause, &pause);
}

static bool has_room_for(const struct cas_evidence *q, const char *address)
{
    unsigned same = 0;

    for (size_t i = 0; i < q->waiting_n; i++) {
        same += strcmp(q->waiting[i].address, address) == 0;
    }
    return q->waiting_n < WAITING_MAX && same < WAITING_PER_ADDRESS_MAX;
}

void cas_evidence_ask(struct cas_evidence *q, struct evhttp_request *request,
                      const struct evidence_binding *binding)
{
    struct waiting w = {.request = request, .binding = *binding};
    char *address = NULL;
    uint16_t port = 0;

    evhttp_connection_get_peer(evhttp_request_get_connection(request), &address, &port);
    (void)snprintf(w.address, sizeof(w.address), "%s", address == NULL ? "" : address);
    if (!has_room_for(q, w.address)) {
        refuse(q, &w, ERR_BUSY, "too many requests for evidence are waiting; try again");
        return;
    }
    q->waiting[q->waiting_n++] = w;
    if (!q->worker.is_busy && !evtimer_pending(q->pause, NULL)) {
        on_pause_over(-1, 0, q);
    }
}

struct cas_evidence *cas_evidence_open(struct event_base *base,
                                       const struct evidence_source *source,
                                       cas_evidence_reply reply, void *context)
{
    struct cas_evidence *q = calloc(1, sizeof(*q));

    if (q == NULL) {
        return NULL;
    }
    q->reply = reply;
    q->context = context;
    q->source = *source;
    q->worker = (struct worker){.base = base, .work = make, .done = on_made, .job = q};
    q->pause = evtimer_new(base, on_pause_over, q);
    if (q->pause == NULL || !worker_init(&q->worker)) {
        cas_evidence_close(q);
        return NULL;
    }
    return q;
}

void cas_evidence_close(struct cas_evidence *q)
{
    if (q == NULL) {
        return;
    }
    worker_fini(&q->worker);
    for (size_t i = 0; i < q->waiting_n; i++) {
        refuse(q, &q->waiting[i], ERR_BUSY, "the CAS is restarting; ask on a new connection");
    }
    if (q->pause != NULL) {
        event_free(q->pause);
    }
    evidence_free(&q->made);
    free(q);
}
