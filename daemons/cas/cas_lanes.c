// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_lanes.h"

#include "os/log.h"
#include "trusted/cas/group/cas_group.h"
#include "trusted/config/explain.h"
#include "trusted/https/https.h"

#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum { STACK_BYTES = 256 << 10 };

/* From `go` until `is_done` the message and its result belong to the thread. */
struct lane {
    pthread_t thread;
    sem_t go;
    atomic_bool is_done, ends;
    bool has_thread, is_away;
    int wake;
    char address[CAS_SEAT_ADDRESS_MAX], *body;
    uint32_t timeout_ms;
    struct https_answer answer;
    struct explain why;
};

struct cas_lanes {
    struct lane lane[CAS_LANES];
    struct event *on_wake;
    int wake;
    cas_lanes_hear hear;
    void *ctx;
};

static void finish(struct lane *k)
{
    atomic_store(&k->is_done, true);
    (void)eventfd_write(k->wake, 1);
}

static void *carry(void *arg)
{
    struct https_line *line = NULL;
    struct lane *k = arg;

    while (!atomic_load(&k->ends)) {
        struct https_ask ask = {.method = "POST", .path = CAS_PEER_PATH};
        struct https_peer peer;
        enum err err;

        if (sem_wait(&k->go) != 0 || atomic_load(&k->ends)) {
            continue;
        }
        ask.body = (struct bytes){(const uint8_t *)k->body, strlen(k->body)};
        ask.timeout_ms = k->timeout_ms;
        err = https_peer_parse(k->address, &peer, &k->why);
        peer.line = &line;
        if (err == OK && https_line_call(&peer, &ask, &k->answer, &k->why) == OK) {
            explain(&k->why, "who answers at %s is not the member of the CAS that was there",
                    k->address);
        }
        finish(k);
    }
    https_line_close(&line);
    return NULL;
}

static bool start_thread(struct lane *k)
{
    sigset_t all, before;
    pthread_attr_t attr;
    bool good;

    if (sem_init(&k->go, 0, 0) != 0 || pthread_attr_init(&attr) != 0) {
        return false;
    }
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    good = pthread_attr_setstacksize(&attr, STACK_BYTES) == 0 &&
           pthread_create(&k->thread, &attr, carry, k) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attr);
    return good;
}

void cas_lanes_send(struct cas_lanes *l, unsigned lane, const char *address, char *body,
                    uint32_t timeout_ms)
{
    struct lane *k = &l->lane[lane];

    (void)snprintf(k->address, sizeof(k->address), "%s", address);
    k->body = body;
    k->timeout_ms = timeout_ms;
    k->has_thread = k->has_thread || start_thread(k);
    if (k->has_thread) {
        (void)sem_post(&k->go);
    } else {
        explain(&k->why, "no thread can be started to reach %s; see ulimit -u and -l", address);
        finish(k);
    }
}

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
    struct cas_lanes *l = arg;
    eventfd_t n;

    (void)what;
    (void)eventfd_read(fd, &n);
    for (unsigned i = 0; i < CAS_LANES; i++) {
        struct lane *k = &l->lane[i];
        struct https_answer answer;

        if (!atomic_exchange(&k->is_done, false)) {
            continue;
        }
        answer = k->answer;
        k->answer = (struct https_answer){0};
        free(k->body);
        k->body = NULL;
        if (answer.status != 200 && !k->is_away) {
            node_log("warning", "%s", k->why.text);
        }
        k->is_away = answer.status != 200;
        l->hear(l->ctx, i, (struct bytes){(const uint8_t *)answer.body, answer.body_n});
        https_answer_free(&answer);
    }
}

struct cas_lanes *cas_lanes_open(struct event_base *base, cas_lanes_hear hear, void *ctx)
{
    struct cas_lanes *l = calloc(1, sizeof(*l));

    if (l == NULL) {
        return NULL;
    }
    l->hear = hear;
    l->ctx = ctx;
    l->wake = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    for (size_t i = 0; i < CAS_LANES; i++) {
        l->lane[i].wake = l->wake;
    }
    l->on_wake = l->wake < 0 ? NULL : event_new(base, l->wake, EV_READ | EV_PERSIST, on_wake, l);
    if (l->on_wake == NULL || event_add(l->on_wake, NULL) != 0) {
        cas_lanes_close(l);
        return NULL;
    }
    return l;
}

void cas_lanes_close(struct cas_lanes *l)
{
    if (l == NULL) {
        return;
    }
    for (size_t i = 0; i < CAS_LANES; i++) {
        struct lane *k = &l->lane[i];

        if (k->has_thread) {
            atomic_store(&k->ends, true);
            (void)sem_post(&k->go);
            (void)pthread_join(k->thread, NULL);
        }
        https_answer_free(&k->answer);
        free(k->body);
    }
    if (l->on_wake != NULL) {
        event_free(l->on_wake);
    }
    if (l->wake >= 0) {
        (void)close(l->wake);
    }
    free(l);
}
