// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_resolver.h"

#include "daemons/resolver/resolver.h"
#include "os/clock.h"
#include "os/enclave.h"
#include "os/log.h"
#include "os/slurp.h"
#include "os/spawn.h"
#include "trusted/config/explain.h"
#include "trusted/pki/pki.h"

#include <errno.h>
#include <event2/event.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum {
    INTERVAL_MS = 600000,   /* between jobs that nobody waits for, */
    INTERVAL_PER_WORK = 20, /* plus so many times the duration of the last one */
};

struct cas_resolver {
    struct event_base *base;
    struct event *result; /* NULL between jobs */
    uint64_t began_ms, interval_ms;
    uint64_t due_ms; /* 0: no records were reported since the last job */
};

static int channel = -1; /* to the child, which exits when this is closed */

/* Only the CAS's own folder is searched, because a guest's image and an enclave's manifest measure
 * that. */
static bool find_program(char path[static PATH_MAX], struct explain *why)
{
    explain(why, RESOLVER_PROGRAM " is not in the folder of avocado-cas; install it there");
    return path_beside_program(RESOLVER_PROGRAM, X_OK, path);
}

static void stop_child(void)
{
    if (channel >= 0) {
        (void)close(channel);
        channel = -1;
    }
}

static bool start_child(struct explain *why)
{
    const char *const argv[] = {RESOLVER_PROGRAM, NULL};
    char path[PATH_MAX];
    int pair[2];

    if (!find_program(path, why)) {
        return false;
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0) {
        explain(why, "cannot start %s: %s", path, strerror(errno));
        return false;
    }
    channel = pair[0];
    if (evutil_make_socket_nonblocking(channel) != 0 ||
        spawn(&(struct spawn){
            .program = path, .argv = argv, .input = pair[1], .closes_others = true}) < 0) {
        explain(why, "cannot start %s: %s", path, strerror(errno));
        stop_child();
    }
    (void)close(pair[1]);
    return channel >= 0;
}

/* Under Gramine a child is a new enclave, which takes seconds and gets a copy of our memory. So
 * there it starts now, and stays between jobs. */
void cas_resolver_prepare(void)
{
    char path[PATH_MAX];
    struct explain why;

    if (!(enclave_runs_us() ? start_child(&why) : find_program(path, &why))) {
        node_log("warning", "abandoned transactions cannot be resolved: %s", why.text);
    }
}

struct cas_resolver *cas_resolver_open(struct event_base *base)
{
    struct cas_resolver *r = malloc(sizeof(*r));

    if (r != NULL) {
        *r = (struct cas_resolver){.base = base, .interval_ms = INTERVAL_MS};
    }
    return r;
}

/* `failure` is empty after a success. */
static void end_job(struct cas_resolver *r, const char *failure, bool keeps_child)
{
    if (failure[0] != '\0') {
        node_log("warning", "abandoned transactions were not resolved, and will be later: %s",
                 failure);
    }
    if (r->result != NULL) {
        event_free(r->result);
    }
    if (!keeps_child) {
        stop_child();
    }
    r->result = NULL;
    r->due_ms = 0;
    r->interval_ms = INTERVAL_MS + INTERVAL_PER_WORK * (clock_now_ms() - r->began_ms);
}

static void on_result(evutil_socket_t fd, short what, void *r)
{
    char text[RESOLVER_RESULT_MAX];
    const ssize_t n = read(fd, text, sizeof(text));

    (void)what;
    if (n > 0 && text[n - 1] == '\0') {
        end_job(r, text, enclave_runs_us());
    } else if (n >= 0 || (errno != EAGAIN && errno != EINTR)) {
        end_job(r, RESOLVER_PROGRAM " ended without a result", false);
    }
}

/* A job is much smaller than the socket's buffer, so this never has to wait. */
static bool send_field(const char *text)
{
    for (size_t left = strlen(text) + 1; left > 0;) {
        const ssize_t n = write(channel, text, left);

        if (n <= 0) {
            return false;
        }
        text += n;
        left -= (size_t)n;
    }
    return true;
}

static bool send_job(const struct cas *cas, struct explain *why)
{
    struct pki_pair pair = {0};
    char *cluster;
    bool is_sent;

    if (cas_resolver_credentials(cas, (uint64_t)time(NULL), &pair, why) != OK) {
        return false;
    }
    cluster = cluster_format(cas_cluster(cas));
    is_sent = cluster != NULL && send_field(cluster) && send_field(cas_ca_pem(cas)) &&
              send_field(pair.cert_pem) && send_field(pair.key_pem);
    if (!is_sent) {
        explain(why, "cannot write to " RESOLVER_PROGRAM ": %s", strerror(errno));
    }
    free(cluster);
    pki_pair_free(&pair);
    return is_sent;
}

static void begin_job(struct cas_resolver *r, const struct cas *cas)
{
    struct explain why = {{0}};

    r->began_ms = clock_now_ms();
    if ((channel < 0 && !start_child(&why)) || !send_job(cas, &why)) {
        end_job(r, why.text, false);
        return;
    }
    r->result = event_new(r->base, channel, EV_READ | EV_PERSIST, on_result, r);
    if (r->result == NULL || event_add(r->result, NULL) != 0) {
        end_job(r, "out of memory", false);
    }
}

void cas_resolver_poll(struct cas_resolver *r, struct cas *cas)
{
    const struct cas_care care = cas_take_care(cas);

    if (r->result != NULL || (!care.has_records && !care.is_blocked)) {
        return;
    }
    if (r->due_ms == 0) {
        r->due_ms = clock_now_ms() + r->interval_ms;
    }
    if (care.is_blocked || clock_now_ms() >= r->due_ms) {
        begin_job(r, cas);
    }
}

void cas_resolver_close(struct cas_resolver *r)
{
    if (r != NULL) {
        end_job(r, "", r->result == NULL);
        free(r);
    }
}
