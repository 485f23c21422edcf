// SPDX-License-Identifier: Apache-2.0
/*
 * GW-16: the gateway proves itself to the CAS, which answers with the users of the policy and with
 * certificates for a key that never leaves this process. That key also fetches later changes
 * (ACL-19). The gateway proves itself again, with a new key, when half of the certificates' life is
 * over or the CAS asks for it.
 */
#include "common/arithmetic.h"
#include "common/hex.h"
#include "daemons/enroll/prove.h"
#include "gateway/server/directory.h"
#include "gateway/server/gateway.h"
#include "gateway/server/passwords.h"
#include "gateway/server/post_quantum.h"
#include "gateway/server/report.h"
#include "gateway/server/sources.h"
#include "gateway/server/stream.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/net/worker.h"
#include "trusted/config/file.h"
#include "trusted/crypto/entropy.h"
#include "trusted/https/renewal_schedule.h"
#include "trusted/pki/pki_cert.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum { CA_MAX = 64 << 10, TIMEOUT_MS = 5000, LOOK_MS = 2000, RENEWAL_RETRY_S = 10 };
enum { LOGIN_POLL_GAP_MS = 100 }; /* Anybody can try to log in, and must not keep the CAS busy. */

struct attested {
    struct gateway *gateway;
    struct worker worker;
    struct prove_options prove;
    struct https_line *line; /* for polls and reports */
    struct evidence_source evidence;
    char *ca_pem;
    json_t *edition; /* of what is in force */
    /* The key of the last attestation, by which the CAS knows that we are alive (CAS-81). */
    EVP_PKEY *key;
    X509 *cert;
    json_t *previous; /* GW-31: the certificate that we last served with */
    uint64_t look_at_ms;
    uint64_t began_ms, fresh_ms; /* when the latest poll began, and the latest that has ended */
    bool is_heard;               /* The latest poll that has ended was a success. */
    bool is_for_login;           /* A login has started the latest poll, ahead of the schedule. */
    struct renewal_schedule renewal;
    struct explain complaint;
    const char *consequence; /* that was logged with it */
    bool has_renewal_failed;
    /* The identity for the users of `avocado client`, GW-30. */
    char *own_cert_pem, *own_key_pem;
    uint64_t own_time_s;
    /* The job. With OK and without an answer, nothing has changed. */
    bool is_renewal_due;
    enum attested_request { REQUEST_POLL, REQUEST_UPDATE, REQUEST_PROOF, REQUEST_RENEWAL } request;
    enum err err;
    struct explain why;
    json_t *answer, *news;
    bool is_classical_refused;
    char *key_pem;
    enum report_demand demand; /* of the last poll */
    json_t *report;            /* NULL: there is none to send */
    struct report_pulse pulse;
    /* Of the last answer. */
    struct gateway_users users;
    struct cluster cluster;
};

static void forget_answer(struct attested *a)
{
    OPENSSL_clear_free(a->key_pem, a->key_pem == NULL ? 0 : strlen(a->key_pem));
    json_decref(a->answer);
    json_decref(a->news);
    a->key_pem = NULL;
    a->answer = a->news = NULL;
}

static json_t *request_body(const struct attested *a)
{
    /* "deny" says that we enforce ACL-12, and "log" that we write the access log (LOG-3). */
    return json_pack("{s:s,s:O*,s:b,s:b,s:b}", "host", a->gateway->options.host, "previous",
                     a->previous, "deny", true, "log", true, "client_only", true);
}

static enum err prove_self(struct attested *a)
{
    struct prove_ask ask = {.method = "POST", .path = "/v1/gateway"};
    enum err err;

    TRY(https_new_key(&ask.key, &ask.cert, &a->why));
    ask.body = request_body(a);
    err = prove(&a->prove, &ask, &a->answer, &a->why);
    if (err == OK) {
        X509_free(a->cert);
        EVP_PKEY_free(a->key);
        a->cert = ask.cert;
        a->key = ask.key;
    } else {
        X509_free(ask.cert);
        EVP_PKEY_free(ask.key);
    }
    return err;
}

/* For the regular requests, which may arrive twice. It saves the CAS a handshake for each. */
static enum err call_over_line(struct attested *a, const struct prove_ask *ask, json_t **ret,
                               struct explain *why)
{
    struct prove_options options = a->prove;

    options.cas.line = &a->line;
    return prove_call(&options, ask, ret, why);
}

/* A failure only leaves a gap in the console. */
static void send_report(struct attested *a, const char *path, json_t *body)
{
    const struct prove_ask ask = {"POST", path, json_incref(body), a->key, a->cert};
    json_t *answer = NULL;
    struct explain why;

    if (call_over_line(a, &ask, &answer, &why) == OK) {
        json_decref(answer);
    }
}

static enum err fetch_update(struct attested *a)
{
    const struct prove_ask ask = {"POST", "/v1/gateway-update", request_body(a), a->key, a->cert};

    return prove_call(&a->prove, &ask, &a->answer, &a->why);
}

/* Changes go before a renewal, since replicas do not wait long for them (ACL-17). */
static enum err follow_news(struct attested *a, const json_t *news)
{
    const bool has_changed = !json_equal(json_object_get(news, "edition"), a->edition);

    if (!field_flag(news, "attested")) {
        a->request = REQUEST_PROOF;
        return has_changed || a->is_renewal_due || a->has_renewal_failed ? prove_self(a) : OK;
    }
    if (has_changed) {
        a->request = REQUEST_UPDATE;
        return fetch_update(a);
    }
    if (a->is_renewal_due) {
        a->request = REQUEST_RENEWAL;
        return prove_self(a);
    }
    return OK;
}

static void ask_cas(void *job)
{
    struct attested *a = job;
    const struct prove_ask look = {
        .method = "GET", .path = a->pulse.poll_path, .key = a->key, .cert = a->cert};
    json_t *news = NULL;

    https_members_read(&a->prove.cas, AT_FDCWD, a->gateway->options.cas_ca);
    a->request = REQUEST_POLL;
    a->err = call_over_line(a, &look, &news, &a->why);
    if (a->err == OK) {
        a->err = follow_news(a, news);
    }
    if (a->err == ERR_POLICY && (a->request == REQUEST_POLL || a->request == REQUEST_UPDATE)) {
        a->request = REQUEST_PROOF; /* Our key is refused, but new evidence may be accepted. */
        a->err = prove_self(a);
    }
    a->demand = report_take_demand(news);
    if (report_pulse_take_demand(&a->pulse, news) && a->err == OK) {
        send_report(a, a->pulse.introduction_path, a->pulse.introduction);
    }
    if (a->err == OK && a->report != NULL) {
        send_report(a, REPORT_PATH, a->report);
    }
    a->news = news;
}

/* The answer has no certificate for a client that is revoked. */
static enum err grant_user(struct attested *a, const struct gateway_user *user, const char *pem)
{
    uint64_t now_s = (uint64_t)field_number(a->answer, "time");
    struct grant grant = {.description = user,
                          .papers = {.cluster = &a->cluster, .ca_pem = a->ca_pem}};

    if (pem[0] == '\0') {
        return OK;
    }
    TRY(identity_from_pem(a->ca_pem, pem, a->key_pem, now_s, &grant.papers.identity, &a->why));
    grant.name = identity_self(grant.papers.identity);
    return accounts_grant(a->gateway, &grant, &a->why);
}

/* The users of `avocado client` have an account only while they are connected. So a gateway of the
 * cluster keeps one without a password, for its readiness, announcements and background work. */
static enum err grant_users(struct attested *a)
{
    static const struct gateway_user own = {.name = IDENTITY_GATEWAY_CLIENT,
                                            .uid = GATEWAY_UID_NONE,
                                            .habits.timeout_ms = GATEWAY_TIMEOUT_MS};
    const char *own_pem = field_text(json_object_get(a->answer, "access_list"), "certificate");
    enum err err = a->users.port == 0 ? OK : grant_user(a, &own, own_pem);

    for (uint32_t i = 0; i < a->users.users_n; i++) {
        const struct gateway_user *user = &a->users.users[i];
        enum err one =
            grant_user(a, user, field_text(json_object_get(a->answer, "clients"), user->client));

        err = one != OK ? one : err;
    }
    return err;
}

/* The CAS tells which CA follows its own before it changes, CAS-41. */
static void trust(struct attested *a, const char *ca_pem)
{
    char *copy = strdup(ca_pem);

    if (copy != NULL) {
        free(a->ca_pem);
        a->prove.cas.ca_pem = a->ca_pem = copy;
    }
}

static enum err lend(void *source, struct grant *to, struct explain *why)
{
    const struct attested *a = source;

    to->papers = (struct client_papers){.cluster = &a->cluster, .ca_pem = a->ca_pem};
    return identity_from_pem(a->ca_pem, a->own_cert_pem, a->own_key_pem, a->own_time_s,
                             &to->papers.identity, why);
}

static void forget_own(struct attested *a)
{
    OPENSSL_clear_free(a->own_key_pem, a->own_key_pem == NULL ? 0 : strlen(a->own_key_pem));
    free(a->own_cert_pem);
    a->own_cert_pem = a->own_key_pem = NULL;
}

static enum err take_list(struct attested *a)
{
    json_t *list = json_object_get(a->answer, "access_list");
    struct own_identity own = {.habits.timeout_ms = GATEWAY_TIMEOUT_MS, .lend = lend, .source = a};

    forget_own(a);
    memcpy(own.cluster, a->cluster.id, sizeof(own.cluster));
    a->own_cert_pem = strdup(field_text(list, "certificate"));
    a->own_key_pem = OPENSSL_strdup(a->key_pem);
    a->own_time_s = field_unsigned(a->answer, "time");
    if (a->own_cert_pem == NULL || a->own_key_pem == NULL ||
        !directory_take(a->gateway, list, &own)) {
        (void)directory_take(a->gateway, NULL, NULL);
        explain(&a->why, "out of memory for the access list");
        return ERR_POLICY; /* Without it revoked keys would get in. */
    }
    return OK;
}

/* FWD-2. Without the secret, no other gateway must share the pools. */
static void take_pool_secret(const struct attested *a)
{
    const char *text = field_text(a->answer, "pool_secret");
    struct engine *e = &a->gateway->engine;

    if (text == NULL ||
        !hex_decode(text, strlen(text), HEX_LOWER, e->pool_secret, sizeof(e->pool_secret))) {
        entropy_fill(e->pool_secret, sizeof(e->pool_secret));
    }
}

static enum err take_answer(struct attested *a)
{
    struct gateway *g = a->gateway;
    const char *users = field_text(a->answer, "gateway"),
               *cluster = field_text(a->answer, "cluster");
    struct stream_credentials credentials = {
        field_text(a->answer, "ca"), field_text(a->answer, "certificate"), a->key_pem,
        g->options.certificates_optional, g->options.allows_tls12};
    uint64_t renew_s = (uint64_t)field_number(a->answer, "renew_after_s");
    enum err err = OK;

    TRY(gateway_users_parse(users, strlen(users), GATEWAY_FROM_POLICY, &a->users, &a->why));
    TRY(cluster_parse(cluster, strlen(cluster), &a->cluster, &a->why));
    credentials.certificates_optional |= a->users.certificates_optional;
    TRY(stream_make_context(&credentials, &g->tls, &a->why));
    json_decref(a->previous);
    a->previous = json_incref(json_object_get(a->answer, "certificate"));
    trust(a, credentials.ca_pem);
    take_pool_secret(a);
    https_members_write(json_string_value(json_object_get(a->answer, "cas_addresses")), AT_FDCWD,
                        g->options.cas_ca);
    err = grant_users(a);
    accounts_retire_others(g);
    TRY(take_list(a));
    TRY(err);
    json_decref(a->edition);
    a->edition = json_incref(json_object_get(a->answer, "edition"));
    if (a->request == REQUEST_UPDATE) { /* A new policy may have shortened the certificates. */
        a->renewal.due_up_s = lesser(a->renewal.due_up_s, g->engine.now_ms / 1000 + renew_s);
        node_log("info", "users, rules and addresses were fetched again");
        return OK;
    }
    a->has_renewal_failed = false;
    a->renewal = (struct renewal_schedule){g->engine.now_ms / 1000 + renew_s, UINT64_MAX};
    node_log("info", "attested as %s%s; again within %llu s", g->options.host,
             field_flag(a->answer, "protected") ? "" : " (SOFTWARE, NOT PROTECTED)",
             (unsigned long long)renew_s);
    return OK;
}

static void hear_key_exchange(struct attested *a)
{
    post_quantum_hear_cas(a->gateway, a->answer != NULL ? a->answer : a->news,
                          a->is_classical_refused);
    a->is_classical_refused = false;
}

static void digest(struct attested *a)
{
    if (a->err == OK && a->answer != NULL) {
        a->key_pem = pki_key_text(a->key);
        a->err = a->key_pem == NULL ? pki_refuse(&a->why, "out of memory") : take_answer(a);
    }
    hear_key_exchange(a);
    forget_answer(a);
    a->fresh_ms = a->began_ms;
    a->is_heard = a->err == OK;
    if (!a->is_for_login) {
        a->look_at_ms = a->gateway->engine.now_ms + LOOK_MS;
    }
}

static void complain_once(struct attested *a, const char *consequence)
{
    if (strcmp(a->complaint.text, a->why.text) != 0 || a->consequence != consequence) {
        node_log("warning", "%s; %s", a->why.text, consequence);
        a->complaint = a->why;
        a->consequence = consequence;
    }
}

static void on_asked(void *job)
{
    struct attested *a = job;
    const bool is_failed_renewal = a->request == REQUEST_RENEWAL && a->err != OK;

    gateway_awake(a->gateway);
    digest(a);
    if (is_failed_renewal) {
        complain_once(a, "the gateway serves on while its last attestation lasts, and tries again");
        a->has_renewal_failed = true;
        if (a->err == ERR_POLICY) {
            a->renewal.due_up_s = a->gateway->engine.now_ms / 1000 + RENEWAL_RETRY_S;
        }
    } else if (a->err == OK) {
        if (!a->has_renewal_failed) {
            a->complaint.text[0] = '\0';
        }
    } else if (a->err == ERR_POLICY) {
        complain_once(a, "nobody is served until the CAS accepts this gateway again");
        (void)directory_take(a->gateway, NULL, NULL);
        accounts_retire_others(a->gateway);
        json_decref(a->edition);
        a->edition = NULL;
        a->renewal = (struct renewal_schedule){0};
    } else {
        complain_once(a, "users are served for as long as their certificates last");
    }
}

/* Only the scheduled polls renew and report. */
static void start_poll(struct attested *a)
{
    const uint64_t now_ms = a->gateway->engine.now_ms;

    if (a->worker.is_busy || a->gateway->is_ending) {
        return;
    }
    a->began_ms = now_ms;
    a->is_for_login = now_ms < a->look_at_ms;
    a->is_renewal_due = !a->is_for_login && renewal_is_due(&a->renewal, now_ms / 1000, 0);
    json_decref(a->report);
    a->report = a->is_for_login ? NULL : report_request(a->gateway, a->demand);
    (void)worker_start(&a->worker);
}

void attested_tick(struct attested *a)
{
    if (a->gateway->engine.now_ms >= a->look_at_ms) {
        start_poll(a);
    }
}

bool attested_is_fresh(struct attested *a, uint64_t since_ms)
{
    if (a == NULL || !a->is_heard || a->has_renewal_failed || a->fresh_ms >= since_ms ||
        a->gateway->engine.now_ms - since_ms > LOGIN_WAIT_MS) {
        return true;
    }
    if (a->gateway->engine.now_ms - a->began_ms >= LOGIN_POLL_GAP_MS) {
        start_poll(a);
    }
    return false;
}

static enum err read_options(struct attested *a, struct explain *why)
{
    const struct gateway_options *o = &a->gateway->options;
    size_t n;

    a->prove = (struct prove_options){.las = o->las, .timeout_ms = TIMEOUT_MS};
    TRY(https_peer_parse(o->cas, &a->prove.cas, why));
    https_members_read(&a->prove.cas, AT_FDCWD, o->cas_ca);
    a->prove.cas.ret_refuses_classical = &a->is_classical_refused;
    if (o->evidence != NULL) {
        TRY(evidence_source_parse(o->evidence, &a->evidence, why));
        a->evidence.collateral = o->collateral;
        a->prove.evidence = &a->evidence;
    }
    TRY(file_read(o->cas_ca, FILE_PUBLIC, CA_MAX, &a->ca_pem, &n, why));
    a->prove.cas.ca_pem = a->ca_pem;
    return OK;
}

/* Other gateways send their clients to that address, so the host must not choose it freely. */
static enum err check_announced(const struct attested *a, struct explain *why)
{
    const struct gateway_options *o = &a->gateway->options;
    bool is_known = o->announced_port == 0 || strcmp(o->announced_host, o->host) == 0;

    for (uint32_t i = 0; i < a->users.hosts_n; i++) {
        is_known |= strcmp(o->announced_host, a->users.hosts[i]) == 0;
    }
    explain(why,
            "--announce: '%s' is not among the hosts in the policy's block gateway; add it there",
            o->announced_host);
    return is_known ? OK : ERR_POLICY;
}

enum err attested_start(struct gateway *g, struct explain *why)
{
    struct attested *a = g->attested = calloc(1, sizeof(*a));

    if (a != NULL) {
        a->gateway = g;
        a->worker = (struct worker){.base = g->base, .work = ask_cas, .done = on_asked, .job = a};
    }
    if (a == NULL || !worker_init(&a->worker)) {
        explain(why, "out of memory or descriptors");
        return ERR_UNAVAILABLE;
    }
    TRY(read_options(a, why));
    report_pulse_init(&a->pulse, g);
    for (;;) {
        a->err = prove_self(a);
        digest(a);
        if (a->err != ERR_UNAVAILABLE) {
            a->look_at_ms = 0; /* The CAS should know this process as soon as it serves. */
            *why = a->why;
            return a->err == OK ? check_announced(a, why) : a->err;
        }
        complain_once(a, "waiting to be attested");
        (void)sleep(1);
    }
}

static void say_goodbye(struct attested *a)
{
    const struct prove_ask ask = {"GET", a->pulse.goodbye_path, NULL, a->key, a->cert};
    json_t *answer = NULL;

    a->prove.timeout_ms = REPORT_GOODBYE_MS;
    if (a->key != NULL && call_over_line(a, &ask, &answer, &a->why) == OK) {
        json_decref(answer);
    }
}

void attested_stop(struct attested *a)
{
    if (a != NULL) {
        worker_fini(&a->worker);
        say_goodbye(a);
        json_decref(a->pulse.introduction);
        https_line_close(&a->line);
        forget_answer(a);
        forget_own(a);
        json_decref(a->edition);
        json_decref(a->previous);
        json_decref(a->report);
        X509_free(a->cert);
        EVP_PKEY_free(a->key);
        free(a->ca_pem);
        free(a);
    }
}
