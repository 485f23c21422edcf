// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/renewal.h"

#include "daemons/enroll/acl_json.h"
#include "daemons/replica/renewal_time.h"
#include "daemons/replica/witness.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/thread.h"
#include "trusted/config/explain.h"
#include "trusted/port/port.h"

#include <openssl/x509.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

enum { TIMEOUT_MS = 2000, PATH_MAX_LEN = 320, POLL_MAX_S = 30, RETRY_MS = 500 };

enum { STACK_BYTES = 1 << 20, JOIN_PAUSE_US = 500 };

struct renewal {
    struct join from;
    pthread_t thread;
    void *stack;
    int fd;
    bool is_away;     /* the CAS did not answer last time */
    bool is_occupied; /* somebody answered last time, and did not serve */
    struct renewal_time time;
    /* Of the access list that we have from GET /v1/acl; policy 0: we have none. */
    uint64_t acl_version, acl_policy;
    struct acl_floor acl_floor;
    uint64_t epoch;                /* of the configuration that we had last */
    struct renewal_standing tried; /* what we told last */
    struct witness witness;
    struct https_line *line; /* A handshake costs more than all else that an idle node does. */

    pthread_mutex_t lock; /* over what follows */
    pthread_cond_t changed;
    bool stop;
    struct renewal_news news;
    struct renewal_standing standing; /* to be told */
    struct cluster cluster;           /* in force then */
    enum renewal_leave leave;
    struct renewal_others others;
    _Atomic bool are_others_awaited;
};

static uint64_t now_s(void)
{
    return clock_now_ms() / 1000;
}

void renewal_trust_free(struct renewal_trust *t)
{
    free(t->ca_pem);
    free(t->config);
    free(t->sig);
    *t = (struct renewal_trust){0};
}

static struct renewal_trust read_trust(const json_t *answer)
{
    const char *sig = field_text(answer, "signature");
    struct renewal_trust t = {.ca_pem = strdup(field_text(answer, "ca")),
                              .config = strdup(field_text(answer, "cluster"))};

    t.sig = evidence_unbase64(sig, strlen(sig), &t.sig_n);
    return t;
}

/* An identity with the answer that brought it. */
static void publish(struct renewal *k, struct identity *identity, const json_t *answer)
{
    struct renewal_trust trust = read_trust(answer), former_trust;
    struct identity *former;

    (void)pthread_mutex_lock(&k->lock);
    former = k->news.identity;
    former_trust = k->news.trust;
    k->news.identity = identity;
    k->news.trust = trust;
    (void)pthread_mutex_unlock(&k->lock);
    identity_free(former); /* renewed twice before anybody looked */
    renewal_trust_free(&former_trust);
    (void)eventfd_write(k->fd, 1);
}

/* False for NULL. */
static bool publish_acl(struct renewal *k, struct acl *list)
{
    struct acl *former;

    if (list == NULL) {
        return false;
    }
    (void)pthread_mutex_lock(&k->lock);
    former = k->news.acl;
    k->news.acl = list;
    (void)pthread_mutex_unlock(&k->lock);
    acl_free(former);
    (void)eventfd_write(k->fd, 1);
    return true;
}

/* The CAS that does not answer is worth one line, and one when it does again. */
static void note(struct renewal *k, enum err err, const struct explain *why)
{
    if (err == ERR_UNAVAILABLE || err == ERR_AUTH) {
        if (!k->is_away) {
            node_log("warning", "%s; we serve on, certificates and revocations wait", why->text);
        }
        k->is_away = true;
        return;
    }
    if (k->is_away) {
        node_log("info", "the CAS answers again");
    }
    k->is_away = false;
    if (err != OK) {
        node_log("error", "%s", why->text);
    }
}

static enum err ask(struct renewal *k, const struct prove_ask *with, json_t **ret,
                    struct explain *why)
{
    struct prove_options o = {.cas = k->from.cas, .timeout_ms = TIMEOUT_MS};
    struct prove_ask a = *with;
    const struct disk_progress load = disk_progress(k->from.disk);
    char path[PATH_MAX_LEN], loaded[64] = "";

    if (load.total != 0) { /* A member that loads cannot report yet. */
        (void)snprintf(loaded, sizeof(loaded), "loaded=%llu&journal=%llu&",
                       (unsigned long long)load.read, (unsigned long long)load.total);
    }
    /* CAS-23, QRM-23: every request shows the mark, which must come last. */
    (void)snprintf(path, sizeof(path), "%s?%sca=%llu&time=%llu&capsule=%llu&seen=%llu&mark=%s",
                   with->path, loaded, (unsigned long long)k->from.ca_step,
                   (unsigned long long)k->time.cas_time_s,
                   (unsigned long long)witness_version(&k->witness),
                   (unsigned long long)k->from.state_version, k->from.state_mark);
    a.path = path;
    k->is_occupied = false;
    o.cas.ret_is_occupied = &k->is_occupied;
    o.cas.ca_pem = k->from.ca_pem;
    o.cas.line = &k->line;
    o.cas.requires_hybrid = k->from.cluster.requires_post_quantum;
    a.key = k->from.key;
    a.cert = k->from.cert;
    return prove_call(&o, &a, ret, why);
}

/* What is in every answer: the state, and the configuration. */
static void take(struct renewal *k, const json_t *answer)
{
    uint64_t version = 0, epoch = (uint64_t)field_number(answer, "epoch");
    struct cluster_signed config = {0}, former;
    struct explain why = {{0}};

    renewal_time_hear(&k->time, answer);
    join_read_state(answer, &version, k->from.state_mark);
    k->from.state_version = version;
    witness_hear(&k->witness, &k->from, answer);
    if (epoch <= k->epoch || join_read_config(answer, &config, &why) != OK) {
        return;
    }
    k->epoch = epoch;
    (void)pthread_mutex_lock(&k->lock);
    former = k->news.config;
    k->news.config = config;
    (void)pthread_mutex_unlock(&k->lock);
    cluster_signed_free(&former);
    (void)eventfd_write(k->fd, 1);
}

/* What a look found. */
struct polled {
    bool other_cas; /* the CAs that are trusted are other ones than we have, */
    bool changes;   /* or about to change */
    bool was_heard; /* the CAS answered */
    bool has_new_acl;
    bool is_floor_rising; /* The CAS waits for our next report (ACL-17). */
};

/* ACL-7. True: the list is another one now. */
static bool update_acl(struct renewal *k, const json_t *news)
{
    const uint64_t policy = field_unsigned(news, "policy");
    struct explain why = {{0}};
    json_t *answer = NULL;
    bool is_taken;

    /* The answer that dismisses a former member has no "revoked". */
    if (json_object_get(news, "acl") == NULL || json_object_get(news, "revoked") == NULL ||
        (field_unsigned(news, "acl") == k->acl_version && policy == k->acl_policy &&
         acl_floor_reaches(k->acl_floor, acl_floor_from_json(news)))) {
        return false;
    }
    note(k, ask(k, &(struct prove_ask){.method = "GET", .path = "/v1/acl"}, &answer, &why), &why);
    is_taken = answer != NULL && publish_acl(k, acl_from_json(answer));
    if (is_taken) {
        k->acl_version = field_unsigned(answer, "version");
        k->acl_policy = policy;
        k->acl_floor = acl_floor_from_json(answer);
    }
    json_decref(answer);
    return is_taken;
}

/* The answer to a member that wants to end: CAS-55. */
static void take_leave(struct renewal *k, const json_t *answer)
{
    enum renewal_leave leave = RENEWAL_UNASKED;

    if (k->tried.leaves) {
        leave = json_is_false(json_object_get(answer, "may_leave")) ? RENEWAL_MUST_STAY
                                                                    : RENEWAL_MAY_LEAVE;
    }
    (void)pthread_mutex_lock(&k->lock);
    k->leave = leave;
    if (answer != NULL) {
        k->others.progress = field_unsigned(answer, "progress");
        k->others.starting = (uint32_t)field_unsigned(answer, "starting");
    }
    (void)pthread_mutex_unlock(&k->lock);
}

static enum err update_capsule(struct renewal *k, struct explain *why)
{
    json_t *answer = NULL;

    if (witness_is_behind(&k->witness, k->tried.installed)) {
        TRY(ask(k, &(struct prove_ask){.method = "GET", .path = "/v1/config"}, &answer, why));
        take(k, answer);
        json_decref(answer);
    }
    return OK;
}

/* Tells how far we are, and hears what is new: CAS-23, CAS-51. */
static struct polled poll_cas(struct renewal *k)
{
    struct prove_ask with = {.method = "GET", .path = "/v1/config"};
    struct explain why = {{0}};
    json_t *answer = NULL;
    struct polled found = {0};
    enum err err;

    (void)pthread_mutex_lock(&k->lock);
    k->tried = k->standing;
    k->from.cluster = k->cluster;
    (void)pthread_mutex_unlock(&k->lock);
    if (k->tried.installed != 0) {
        with.method = "POST";
        with.path = "/v1/report";
        with.body = renewal_standing_json(&k->tried);
        field_set_unsigned(with.body, "acl", k->acl_version);
        disk_add_to_report(k->from.disk, with.body);
        if (k->tried.leaves) {
            (void)json_object_set_new(with.body, "leaves", json_true());
        }
    }
    /* After a refusal the report goes all the same: its answer dismisses a former member. */
    err = update_capsule(k, &why);
    if (err == OK || err == ERR_POLICY) {
        err = ask(k, &with, &answer, &why);
    } else {
        json_decref(with.body);
    }
    note(k, err, &why);
    found.was_heard = err != ERR_UNAVAILABLE && !k->is_occupied;
    take_leave(k, answer);
    if (k->is_occupied) {
        witness_testify(&k->witness, &k->from, &k->from.cluster);
    }
    if (err == OK) {
        take(k, answer);
        if (witness_has_stored(&k->witness, &k->from)) { /* A recovered CAS must know the keys. */
            disk_take_keys(k->from.disk, answer);
        }
        disk_take_answer(k->from.disk, answer);
        found.other_cas = (uint64_t)field_number(answer, "ca_step") != k->from.ca_step;
        found.changes = field_flag(answer, "ca_changes");
        found.is_floor_rising = field_flag(answer, "floor_rises");
        found.has_new_acl = update_acl(k, answer);
        json_decref(answer);
    }
    return found;
}

/* Who answers as the CAS must be of a CA that it has told us of itself. */
static void trust_for_calls(struct renewal *k, const json_t *answer)
{
    char *pem = strdup(field_text(answer, "ca"));

    if (pem != NULL) {
        free(k->from.ca_pem);
        k->from.ca_pem = pem;
    }
}

/* A new key under the old name, and the CAs that are trusted now. */
static void renew(struct renewal *k)
{
    struct prove_ask with = {.method = "POST", .path = "/v1/renew"};
    struct explain why = {{0}};
    struct join next = {0};
    EVP_PKEY *key = NULL;
    X509 *self_signed = NULL;
    json_t *answer = NULL;
    enum err err = https_new_key(&key, &self_signed, &why);

    https_line_close(&k->line); /* Over a kept line the request could arrive twice. */
    if (err == OK) {
        with.body = join_key_json(key);
        err = ask(k, &with, &answer, &why);
    }
    if (err == OK) {
        err = join_accept(answer, key, &next, &why);
    }
    note(k, err, &why);
    if (err == OK) {
        take(k, answer);
        publish(k, next.identity, answer);
        trust_for_calls(k, answer);
        X509_free(k->from.cert);
        EVP_PKEY_free(k->from.key);
        k->from.cert = next.cert;
        k->from.key = key;
        k->from.ca_step = next.ca_step;
        renewal_time_begin(&k->time, &next, now_s());
        node_log("info", "our certificate is renewed, and again in %u s", next.renew_after_s);
        key = NULL;
    }
    json_decref(answer);
    X509_free(self_signed);
    EVP_PKEY_free(key);
}

static bool is_tried(const struct renewal *k)
{
    return k->standing.installed == k->tried.installed && k->standing.copied == k->tried.copied &&
           k->standing.leaves == k->tried.leaves && k->standing.misses == k->tried.misses &&
           k->standing.is_blocked == k->tried.is_blocked &&
           k->standing.leaving_mark == k->tried.leaving_mark &&
           k->standing.groups_lacking == k->tried.groups_lacking &&
           acl_floor_reaches(k->tried.gateways.floor, k->standing.gateways.floor) &&
           k->standing.keys_lost == k->tried.keys_lost;
}

/* For so long, or until there is something new to report. True: stop. */
static bool wait_for_stop(struct renewal *k, uint64_t ms)
{
    const struct timespec until = clock_timespec(clock_now_ns() + ms * 1000000);
    bool stop;

    (void)pthread_mutex_lock(&k->lock);
    while (!k->stop && is_tried(k) &&
           pthread_cond_timedwait(&k->changed, &k->lock, &until) != ETIMEDOUT) {
    }
    stop = k->stop;
    (void)pthread_mutex_unlock(&k->lock);
    return stop;
}

static void *keep(void *arg)
{
    struct renewal *k = arg;
    uint64_t calm_s = k->from.look_s < 1            ? 1
                      : k->from.look_s > POLL_MAX_S ? POLL_MAX_S
                                                    : k->from.look_s;
    uint64_t left_s;
    unsigned hangups = 0;
    struct polled found;
    bool is_calm;

    do {
        found = poll_cas(k);
        /* Certificates are read again from the CAS, never from --cas-ca: the host could write any
         * CA into that file, and we hold data by now. */
        if ((found.was_heard && node_log_hung_up(&hangups)) || found.other_cas ||
            renewal_time_is_due(&k->time, now_s())) {
            renew(k);
            found = poll_cas(k); /* so that the CAS knows */
        } else if (found.has_new_acl) {
            found = poll_cas(k); /* The owner's command waits to hear of it. */
        }
        left_s = renewal_pause_s(&k->time.schedule, now_s(), found.changes ? 1 : calm_s);
        is_calm =
            found.was_heard && !k->tried.leaves && !k->are_others_awaited && !found.is_floor_rising;
    } while (!wait_for_stop(k, is_calm ? left_s * 1000 : RETRY_MS));
    https_line_close(&k->line);
    return NULL;
}

static bool start_thread(struct renewal *k)
{
    pthread_condattr_t by_monotonic;
    bool good;

    if (pthread_mutex_init(&k->lock, NULL) != 0 || pthread_condattr_init(&by_monotonic) != 0) {
        return false;
    }
    good = pthread_condattr_setclock(&by_monotonic, CLOCK_MONOTONIC) == 0 &&
           pthread_cond_init(&k->changed, &by_monotonic) == 0;
    (void)pthread_condattr_destroy(&by_monotonic);
    /* ISOLATION-3: new private keys pass over the stack, so nobody else may read it. */
    k->stack = port_stack_map(STACK_BYTES);
    return good && k->stack != NULL &&
           thread_start_quiet(&k->thread, keep, k, k->stack, STACK_BYTES);
}

static void renewal_free(struct renewal *k)
{
    if (k->stack != NULL) {
        port_stack_unmap(k->stack, STACK_BYTES);
    }
    if (k->fd >= 0) {
        (void)close(k->fd);
    }
    identity_free(k->news.identity);
    acl_free(k->news.acl);
    renewal_trust_free(&k->news.trust);
    cluster_signed_free(&k->news.config);
    witness_close(&k->witness);
    join_free(&k->from);
    free(k);
}

enum err renewal_start(struct join *from, const struct https_via *via, struct renewal **ret,
                       struct explain *why)
{
    struct renewal *k = calloc(1, sizeof(*k));

    if (k == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    k->from = *from;
    k->from.identity = NULL;
    k->from.config = (struct cluster_signed){0};
    k->from.cas.via = via;
    k->epoch = from->cluster.epoch;
    k->cluster = from->cluster;
    *from =
        (struct join){.identity = from->identity, .cluster = from->cluster, .config = from->config};
    renewal_time_begin(&k->time, &k->from, now_s());
    witness_open(&k->witness, &k->from);
    if (via != NULL && https_peer_resolve(&k->from.cas, why) != OK) {
        k->fd = -1;
        renewal_free(k);
        return ERR_IO;
    }
    if (via != NULL) {
        memcpy(k->witness.resolved, k->from.cas.members, HTTPS_MEMBERS_MAX);
    }
    /* ACL-11: the list of the join is the first news, and is taken before any handshake ends. */
    k->news.acl = k->from.acl;
    k->from.acl = NULL;
    k->fd = eventfd(1, EFD_NONBLOCK | EFD_CLOEXEC);
    if (k->fd < 0 || !start_thread(k)) {
        explain(why, "cannot start the thread that renews the certificate; "
                     "check the limits on processes and open files (ulimit -u, ulimit -n)");
        renewal_free(k);
        return ERR_IO;
    }
    *ret = k;
    return OK;
}

int renewal_fd(const struct renewal *k)
{
    return k->fd;
}

void renewal_take(struct renewal *k, struct renewal_news *ret)
{
    eventfd_t n;

    (void)eventfd_read(k->fd, &n);
    (void)pthread_mutex_lock(&k->lock);
    *ret = k->news;
    k->news.identity = NULL;
    k->news.trust = (struct renewal_trust){0};
    k->news.acl = NULL;
    k->news.config = (struct cluster_signed){0};
    (void)pthread_mutex_unlock(&k->lock);
}

void renewal_report(struct renewal *k, const struct renewal_standing *now,
                    const struct cluster *cluster)
{
    (void)pthread_mutex_lock(&k->lock);
    k->standing = *now;
    k->cluster = *cluster;
    if (!is_tried(k)) {
        (void)pthread_cond_signal(&k->changed);
    }
    (void)pthread_mutex_unlock(&k->lock);
}

enum renewal_leave renewal_leave(struct renewal *k)
{
    enum renewal_leave leave;

    (void)pthread_mutex_lock(&k->lock);
    leave = k->standing.leaves && is_tried(k) ? k->leave : RENEWAL_UNASKED;
    (void)pthread_mutex_unlock(&k->lock);
    return leave;
}

struct renewal_others renewal_await_others(struct renewal *k)
{
    struct renewal_others others;

    k->are_others_awaited = true;
    (void)pthread_mutex_lock(&k->lock);
    others = k->others;
    (void)pthread_mutex_unlock(&k->lock);
    return others;
}

void renewal_stop(struct renewal *k)
{
    if (k == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&k->lock);
    k->stop = true;
    (void)pthread_cond_signal(&k->changed);
    (void)pthread_mutex_unlock(&k->lock);
    /* pthread_join would wait on a word in the thread's stack (host/run/shard_loop.c). */
    while (pthread_tryjoin_np(k->thread, NULL) == EBUSY) {
        (void)usleep(JOIN_PAUSE_US);
    }
    (void)pthread_cond_destroy(&k->changed);
    (void)pthread_mutex_destroy(&k->lock);
    renewal_free(k);
}
