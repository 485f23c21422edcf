// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/caretaker.h"

#include "client/embed.h"
#include "os/clock.h"
#include "os/log.h"

#include <event2/event.h>
#include <stdlib.h>
#include <time.h>

static const uint64_t SECOND = UINT64_C(1000000000);

enum {
    CONNECT_S = 10,
    PAUSE_S = 2,  /* between the two sweeps: a record that is not used for so long is cleared */
    REST_S = 600, /* between visits that nobody waits for, */
    REST_PER_WORK = 20, /* and so many times as long as the last one took */
    TURN_MS = 100,
};

struct caretaker {
    struct event_base *base;
    struct avo_client *client; /* NULL between visits */
    struct event *event;
    uint64_t began_ns, sweep_at_ns, rest_ns;
    uint64_t visit_at_ns; /* 0: no records were reported since the last visit */
    uint32_t sweeps_n;    /* that have ended in this visit */
};

struct caretaker *caretaker_open(struct event_base *base)
{
    struct caretaker *k = malloc(sizeof(*k));

    if (k != NULL) {
        *k = (struct caretaker){.base = base, .rest_ns = REST_S * SECOND};
    }
    return k;
}

static void end_visit(struct caretaker *k, const char *failure)
{
    if (failure != NULL) {
        node_log("warning", "abandoned transactions were not tidied up, and will be later: %s",
                 failure);
    }
    if (k->event != NULL) {
        event_free(k->event);
    }
    avo_close(k->client);
    *k = (struct caretaker){.base = k->base,
                            .rest_ns =
                                REST_S * SECOND + REST_PER_WORK * (clock_now_ns() - k->began_ns)};
}

/* AVO_BUSY: the visit goes on. */
static enum avo_status work(struct caretaker *k)
{
    const uint64_t now_ns = clock_now_ns();
    struct avo_result swept;
    enum avo_status status;

    if (avo_collect(k->client, &swept, 1, 0) == 1) {
        if (swept.status != AVO_OK || ++k->sweeps_n == 2 || client_records_left(k->client) == 0) {
            return swept.status;
        }
        k->sweep_at_ns = now_ns + PAUSE_S * SECOND;
    }
    if (avo_in_flight(k->client) != 0 || now_ns < k->sweep_at_ns) {
        return AVO_BUSY;
    }
    status = client_start_sweep(k->client);
    return status == AVO_OK || now_ns < k->began_ns + CONNECT_S * SECOND ? AVO_BUSY : status;
}

static void on_event(evutil_socket_t fd, short what, void *arg)
{
    struct caretaker *k = arg;
    enum avo_status status = work(k);
    int ms = avo_next_ms(k->client);
    const struct timeval wait = {.tv_usec = (ms < 0 || ms > TURN_MS ? TURN_MS : ms) * 1000L};

    (void)fd;
    (void)what;
    if (status != AVO_BUSY || event_add(k->event, &wait) != 0) {
        end_visit(k, status == AVO_OK ? NULL : avo_last_error(k->client));
    }
}

static void begin_visit(struct caretaker *k, const struct cas *cas)
{
    const struct avo_options options = {.in_flight_max = 1, .no_wait = 1};
    struct client_papers papers = {.cluster = cas_cluster(cas), .ca_pem = cas_ca_pem(cas)};
    struct explain why = {{0}};

    k->began_ns = clock_now_ns();
    if (cas_caretaker_identity(cas, (uint64_t)time(NULL), &papers.identity, &why) != OK ||
        client_open_with(&papers, &options, &k->client, &why) != AVO_OK) {
        end_visit(k, why.text);
        return;
    }
    k->event = event_new(k->base, avo_fd(k->client), EV_READ, on_event, k);
    if (k->event == NULL) {
        end_visit(k, "out of memory");
        return;
    }
    event_active(k->event, EV_READ, 0);
}

void caretaker_hear(struct caretaker *k, struct cas *cas)
{
    const struct cas_care care = cas_take_care(cas);

    if (k->client != NULL || (!care.has_records && !care.is_blocked)) {
        return;
    }
    if (k->visit_at_ns == 0) {
        k->visit_at_ns = clock_now_ns() + k->rest_ns;
    }
    if (care.is_blocked || clock_now_ns() >= k->visit_at_ns) {
        begin_visit(k, cas);
    }
}

void caretaker_close(struct caretaker *k)
{
    if (k != NULL) {
        end_visit(k, NULL);
        free(k);
    }
}
