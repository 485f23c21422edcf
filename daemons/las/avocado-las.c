// SPDX-License-Identifier: Apache-2.0
/* avocado-las: vouches for the processes of its machine, after the CAS has attested it once. */
#include "daemons/enroll/private.h"
#include "daemons/enroll/prove.h"
#include "daemons/las/las_serve.h"
#include "os/begin.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/net/metrics_port.h"
#include "os/net/worker.h"
#include "os/notify.h"
#include "os/options.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/crypto/key_exchange.h"
#include "trusted/port/port.h"

#include <event2/event.h>

#include <fcntl.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

enum exit_code {
    EXIT_USAGE = 2,
    EXIT_UNAVAILABLE = 3,
    EXIT_REFUSED = 5,
};

enum {
    CA_MAX = 64 << 10,
    TIMEOUT_MS = 10000,
    RETRY_MIN_S = 1,
    RETRY_MAX_S = 30,
    RENEW_MIN_S = 2,
};

struct las {
    struct prove_options prove;
    struct evidence_source evidence;
    const char *name;
    char *ca_pem;
    const char *ca_file;
    EVP_PKEY *key;
    X509 *cert;
    struct event_base *base;
    struct event *on_time, *on_term, *on_int, *on_hangup;
    struct las_serve *serve;
    unsigned retry_s;
    bool allows_classical; /* CTL-20, as of the last attestation */
    bool is_early;         /* SIGHUP asked for this attempt, so a refusal does not end us */
    bool is_early_due;     /* SIGHUP came during an attempt, which may have read the old files */
    /* Evidence can take seconds, so a thread attests while the loop gives out tokens. */
    struct worker worker;
    enum err err;
    struct explain why;
    json_t *answer;
    struct metrics_port *metrics;
    json_int_t attestations, attestations_failed;
    struct explain refused;
};

static const char usage[] =
    "Usage: avocado-las --socket PATH --cas HOST:PORT --cas-ca FILE --evidence KIND[:DIR]\n"
    "                   --name las.NAME [--collateral DIR]\n"
    "\n"
    "The local attestation service of one machine: proves itself to the CAS with the hardware's\n"
    "evidence, and then says of local processes, in milliseconds, which program they are.\n";
static const char notes[] =
    "Needs CAP_SYS_PTRACE to look at processes that hide themselves (root has it).\n"
    "Exit: 0 graceful stop, 2 usage, 3 cannot serve, 5 refused by the CAS.\n";

static int fail(enum exit_code code, const char *what)
{
    return node_log_exit((int)code, what);
}

static int parse_options(int argc, char **argv, struct las *l, const char **ret_socket)
{
    const char *cas = NULL, *evidence = NULL, *collateral = NULL;
    const struct option_spec specs[] = {
        TEXT_OPTION("socket", "PATH", ret_socket,
                    "Unix socket at which processes ask; of an SGX LAS ADDRESS:PORT (TCP)"),
        TEXT_OPTION("cas", "HOST:PORT", &cas, "the CAS"),
        TEXT_OPTION("cas-ca", "FILE", &l->ca_file,
                    "certificate of the cluster's CA, to authenticate the CAS"),
        TEXT_OPTION("evidence", "KIND[:DIR]", &evidence, "sgx, snp, tdx, software:DIR"),
        TEXT_OPTION("collateral", "DIR", &collateral, "collateral to send along"),
        TEXT_OPTION("name", "las.NAME", &l->name, "a unique name for this LAS"),
        {0},
    };
    const struct program program = {usage, notes, specs, "avocado-las " AVOCADO_VERSION,
                                    .usage_code = EXIT_USAGE};
    int code = options_of_program(&program, argc, argv);
    struct explain why = {0};

    if (code != OPTIONS_RUN) {
        return code;
    }
    if (*ret_socket == NULL || cas == NULL || l->ca_file == NULL || evidence == NULL ||
        l->name == NULL) {
        return fail(EXIT_USAGE, "--socket, --cas, --cas-ca, --evidence and --name are needed; see "
                                "`avocado-las --help`");
    }
    if (https_peer_parse(cas, &l->prove.cas, &why) != OK ||
        evidence_source_parse(evidence, &l->evidence, &why) != OK) {
        return fail(EXIT_USAGE, why.text);
    }
    if (l->evidence.is_agent) {
        return fail(EXIT_USAGE, "a LAS vouches for every role, so it cannot use an agent");
    }
    l->evidence.collateral = collateral;
    return OPTIONS_RUN;
}

/* The CAS tells which CA follows its own before it changes, CAS-41. */
static void set_trust(struct las *l, const char *ca_pem)
{
    char *copy = ca_pem == NULL ? NULL : strdup(ca_pem);

    if (copy != NULL) {
        free(l->ca_pem);
        l->ca_pem = copy;
        l->prove.cas.ca_pem = copy;
    }
}

static void attest(void *job)
{
    struct las *l = job;
    const struct prove_ask ask = {"POST", "/v1/las", json_pack("{s:s}", "name", l->name), l->key,
                                  l->cert};

    https_members_read(&l->prove.cas, AT_FDCWD, l->ca_file);
    l->err = prove(&l->prove, &ask, &l->answer, &l->why);
}

static void attest_again_in(const struct las *l, json_int_t seconds)
{
    (void)event_add(l->on_time, &(struct timeval){.tv_sec = (time_t)seconds});
}

static void take_attestation(struct las *l)
{
    const json_int_t renew_s = json_integer_value(json_object_get(l->answer, "renew_after_s"));

    set_trust(l, json_string_value(json_object_get(l->answer, "ca")));
    l->allows_classical = !field_flag(l->answer, "requires_post_quantum");
    json_decref(l->answer);
    l->answer = NULL;
    las_serve_set_attested(l->serve, true);
    node_log("info", "%s is attested; again in %lld s", l->name, (long long)renew_s);
    l->attestations++;
    notify_ready();
    l->retry_s = RETRY_MIN_S;
    attest_again_in(l, renew_s < RENEW_MIN_S ? RENEW_MIN_S : renew_s);
}

static void start_attempt(struct las *l, bool is_early)
{
    l->is_early = is_early;
    if (!worker_start(&l->worker)) {
        node_log("warning", "no thread can be started to attest; see ulimit -u and -l");
        attest_again_in(l, RETRY_MIN_S);
    }
}

static void on_attempt_over(void *job)
{
    struct las *l = job;

    if (l->err == OK) {
        take_attestation(l);
    } else if (l->is_early) {
        node_log("warning", "SIGHUP: %s; the former attestation stays", l->why.text);
    } else if (l->err == ERR_POLICY || l->err == ERR_AUTH) {
        l->refused = l->why;
        (void)event_base_loopexit(l->base, NULL);
    } else {
        l->attestations_failed++;
        /* What was attested stays so until the CAS says otherwise: tokens go on. */
        node_log("warning", "%s; next attempt in %u s", l->why.text, l->retry_s);
        l->retry_s = l->retry_s * 2 > RETRY_MAX_S ? RETRY_MAX_S : l->retry_s * 2;
        attest_again_in(l, l->retry_s);
    }
    if (l->is_early_due) {
        l->is_early_due = false;
        start_attempt(l, true);
    }
}

static void on_time(evutil_socket_t fd, short what, void *arg)
{
    struct las *l = arg;

    (void)fd;
    (void)what;
    if (l->worker.is_busy) {
        attest_again_in(l, RETRY_MIN_S);
    } else {
        start_attempt(l, false);
    }
}

/* Attesting reads the platform's certificates and the collateral again, and fetches the CAs. */
static void on_hangup(evutil_socket_t fd, short what, void *arg)
{
    struct las *l = arg;

    (void)fd;
    (void)what;
    node_log_reopen();
    if (l->worker.is_busy) {
        l->is_early_due = true;
    } else {
        start_attempt(l, true);
    }
}

static void on_signal(evutil_socket_t fd, short what, void *base)
{
    (void)fd;
    (void)what;
    (void)event_base_loopbreak(base);
}

static bool on_metrics(void *arg, const struct metrics *m)
{
    const struct las *l = arg;
    json_t *values = json_pack("{s:I,s:I}", "attestations", l->attestations, "attestations_failed",
                               l->attestations_failed);

    metrics_section(m, "las", values);
    json_decref(values);
    return l->attestations > 0;
}

static void on_metrics_hello(void *arg, SSL *tls)
{
    const struct las *l = arg;

    if (!l->allows_classical) {
        key_exchange_require_hybrid(tls);
    }
}

static enum err start(struct las *l, const char *socket, struct explain *why)
{
    struct las_serve_options so = {
        .socket = socket, .name = l->name, .kind = l->evidence.kind, .gramine = l->evidence.path};

    TRY(https_new_key(&l->key, &l->cert, why));
    so.key = l->key;
    l->base = event_base_new();
    if (l->base == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    TRY(las_serve_start(&so, l->base, &l->serve, why));
    l->metrics = metrics_port_open(l->base, METRICS_LAS, on_metrics, l);
    metrics_port_on_hello(l->metrics, on_metrics_hello);
    l->on_time = event_new(l->base, -1, 0, on_time, l);
    l->on_term = evsignal_new(l->base, SIGTERM, on_signal, l->base);
    l->on_int = evsignal_new(l->base, SIGINT, on_signal, l->base);
    l->on_hangup = evsignal_new(l->base, SIGHUP, on_hangup, l);
    l->worker = (struct worker){.base = l->base, .work = attest, .done = on_attempt_over, .job = l};
    if (l->on_hangup == NULL || event_add(l->on_hangup, NULL) != 0 || l->on_time == NULL ||
        l->on_term == NULL || l->on_int == NULL || !worker_init(&l->worker) ||
        event_add(l->on_term, NULL) != 0 || event_add(l->on_int, NULL) != 0) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    return OK;
}

static void end(struct las *l)
{
    struct event *events[] = {l->on_time, l->on_term, l->on_int, l->on_hangup};

    worker_fini(&l->worker);
    json_decref(l->answer);
    metrics_port_close(l->metrics);
    las_serve_stop(l->serve);
    for (size_t i = 0; i < countof(events); i++) {
        if (events[i] != NULL) {
            event_free(events[i]);
        }
    }
    if (l->base != NULL) {
        event_base_free(l->base);
    }
    X509_free(l->cert);
    EVP_PKEY_free(l->key);
}

int main(int argc, char **argv)
{
    struct las l = {.retry_s = RETRY_MIN_S, .prove = {.timeout_ms = TIMEOUT_MS}};
    const char *socket = NULL;
    struct explain why = {0};
    size_t ca_n = 0;
    int code = parse_options(argc, argv, &l, &socket);

    if (code != OPTIONS_RUN) {
        return code;
    }
    daemon_begin();
    log_queue_start();
    if (!private_start()) {
        return fail(EXIT_UNAVAILABLE, "no memory to be had for keys");
    }
    if (file_read(l.ca_file, FILE_PUBLIC, CA_MAX, &l.ca_pem, &ca_n, &why) != OK) {
        return fail(EXIT_USAGE, why.text);
    }
    l.prove.cas.ca_pem = l.ca_pem;
    l.prove.evidence = &l.evidence;
    if (start(&l, socket, &why) != OK) {
        code = fail(EXIT_UNAVAILABLE, why.text);
    } else {
        node_log("info", "avocado-las %s: %s, evidence of %s, at %s", AVOCADO_VERSION, l.name,
                 attest_kind_name(l.evidence.kind), socket);
        private_warn();
        if (l.evidence.kind == ATTEST_SOFTWARE) {
            node_log("warning", "SOFTWARE, NOT PROTECTED: no hardware stands behind this LAS");
        }
        /* No token can be given before this, so early callers wait rather than being refused. */
        attest(&l);
        on_attempt_over(&l);
        (void)event_base_dispatch(l.base);
        code = l.refused.text[0] == '\0' ? 0 : fail(EXIT_REFUSED, l.refused.text);
    }
    end(&l);
    free(l.ca_pem); /* a certificate: nothing to wipe */
    return code;
}
