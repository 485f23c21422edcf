// SPDX-License-Identifier: Apache-2.0
/* What the CAS says and is told. */
#include "admin/supervisor/local/supervisor.h"

#include "admin/certificates.h"
#include "admin/cli.h"
#include "admin/owner_identity.h"
#include "admin/redis_ca.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
    TIMEOUT_MS = 2000,
    SOON_MS = 20,    /* while it starts */
    CHANGE_MS = 200, /* while something changes; what members report comes earlier */
    QUIET_MS = 5000,
    PATIENT_MS = 3000, /* so long after our start it is not away but late */
    OWNER_RETRY_MS = 1000,
    OWNER_STEP_MS = 60000, /* a clock that steps renews our certificate no sooner again */
    CONFIG_MAX = 1 << 16,
};

/* ---- what it says ---- */

bool supervisor_cas_is_quiet(const struct supervisor *s)
{
    return s->cas.is_up && !field_is(s->cas.standing, "health", "changing");
}

static enum err read_config(const struct supervisor *s, const json_t *a, struct cluster *ret,
                            struct cluster_signed *ret_config, struct explain *why)
{
    const char *yaml = field_text(a, "cluster"), *sig = field_text(a, "signature");
    struct bytes ca = {(const uint8_t *)s->cas.link.ca_pem, strlen(s->cas.link.ca_pem)};
    struct cluster_signed c = {.text = {(const uint8_t *)strdup(yaml), strlen(yaml)}};
    enum err err = ERR_MALFORMED;

    c.sig.p = evidence_unbase64(sig, strlen(sig), &c.sig.n);
    if (c.sig.p != NULL && c.text.p != NULL) {
        err = cluster_check(c.text, c.sig, ca, ret, why);
    } else {
        explain(why, "the CAS's configuration has no signature");
    }
    if (err != OK) {
        cluster_signed_free(&c);
        return err;
    }
    *ret_config = c;
    return OK;
}

/* ---- a client's identity for the owner of the folder ---- */

/* It is renewed at half of its life, whatever the clock does. */
static void take_owner(struct supervisor *s, struct identity *owner)
{
    struct identity_dates d = {0};

    (void)identity_dates_of(identity_certificate(owner), &d);
    identity_free(s->owner); /* connections keep what they need of it */
    s->owner = owner;
    s->owner_at_ms = s->now_ms;
    s->owner_due_ms = s->now_ms + (d.until_s - d.issued_s) * 1000 / 2;
}

/* Writes what the CAS hands out, once for each epoch, and with it a client's identity: after our
 * own start, and when the present one gets old. */
static enum err publish(struct supervisor *s, const struct cluster *c,
                        const struct cluster_signed *config, bool has_client, struct explain *why)
{
    struct pki_pair client = {0};
    struct identity *owner = NULL;
    const struct cluster_dir_epoch epoch = {.cluster = c,
                                            .text = config->text,
                                            .sig = config->sig,
                                            .client = has_client ? &client : NULL};
    enum err err = OK;

    if (has_client) {
        https_line_close(&s->cas.line); /* Over a kept line the request could arrive twice. */
        err = owner_identity(&s->cas.link, &client, &owner, why);
    }
    if (err == OK) {
        err = cluster_dir_renew(&s->folder, &epoch, why);
    }
    if (err == OK && has_client) {
        take_owner(s, owner);
    } else {
        identity_free(owner);
    }
    pki_pair_free(&client);
    return err;
}

/* Whoever uses the folder's client.yaml has a certificate that is good, as long as we run. */
static void renew_owner(struct supervisor *s)
{
    struct identity_dates d;
    struct explain why = {{0}};

    if (s->owner == NULL || !identity_dates_of(identity_certificate(s->owner), &d) ||
        (s->now_ms < s->owner_due_ms && (s->now_ms < s->owner_at_ms + OWNER_STEP_MS ||
                                         !certificate_ends_soon(&d, (uint64_t)time(NULL))))) {
        return;
    }
    if (publish(s, &s->cas.cluster, &s->cas.config, true, &why) != OK) {
        s->owner_due_ms = s->now_ms + OWNER_RETRY_MS;
        node_log("warning", "client.crt cannot be renewed yet: %s", why.text);
    }
}

static enum err take(struct supervisor *s, const json_t *a, struct explain *why)
{
    struct cluster_signed config = {0};
    struct cluster next = {0};
    bool follows_ca = false;

    if (strcmp(field_text(a, "what"), field_text(s->cas.standing, "what")) != 0) {
        node_log("info", "%s", field_text(a, "what"));
    }
    if (!json_equal(json_object_get(a, "ca"), json_object_get(s->cas.standing, "ca"))) {
        s->owner_due_ms = 0; /* CAS-41: client.crt and the signature must follow the CA */
        follows_ca = true;
    }
    if (follows_ca || field_number(a, "level") != field_number(s->cas.standing, "level")) {
        (void)redis_ca_fetch(&s->cas.link, s->folder.fd, "ca/" REDIS_CA_FILE,
                             &(struct explain){{0}});
    }
    json_decref(s->cas.standing);
    s->cas.standing = json_incref((json_t *)(uintptr_t)a);
    if (!follows_ca && (uint64_t)field_number(a, "epoch") == s->cas.cluster.epoch) {
        return OK;
    }
    TRY(read_config(s, a, &next, &config, why));
    if (next.epoch < s->cas.cluster.epoch) {
        explain(why, "the CAS hands out epoch %llu after epoch %llu",
                (unsigned long long)next.epoch, (unsigned long long)s->cas.cluster.epoch);
        cluster_signed_free(&config);
        return ERR_EPOCH;
    }
    if (publish(s, &next, &config, s->owner == NULL, why) != OK) {
        cluster_signed_free(&config);
        return ERR_IO;
    }
    cluster_signed_free(&s->cas.config);
    s->cas.cluster = next;
    s->cas.config = config;
    return OK;
}

/* ---- asking it ---- */

static void note(struct supervisor *s, enum err err, const struct explain *why)
{
    struct supervisor_cas *c = &s->cas;
    bool was_up = c->is_up;

    c->is_up = err != ERR_UNAVAILABLE && err != ERR_AUTH;
    if (c->is_up) {
        if (!was_up && c->why.text[0] != '\0') {
            node_log("info", "the CAS answers");
        }
        c->why.text[0] = '\0';
    } else {
        if ((was_up || c->why.text[0] == '\0') && s->now_ms > s->began_at_ms + PATIENT_MS) {
            node_log("warning", "%s; nodes that run go on serving, but none can start", why->text);
        }
        c->why = *why;
    }
}

static enum err call(struct supervisor *s, const struct cas_link_ask *ask, json_t **ret,
                     struct explain *why)
{
    static const struct cas_link_files files = {NULL, "ca/ca.crt", "owner.key"};
    struct cas_link fresh;
    enum err err;

    if (strcmp(ask->method, "GET") != 0) {
        https_line_close(&s->cas.line); /* Over a kept line an order could arrive twice. */
    }
    /* The files are read each time, because the CAS rewrites ca.crt when its CA changes. */
    if (cas_link_open_kept(s->folder.fd, &files, &s->cas.line, &fresh, why) == OK) {
        cas_link_close(&s->cas.link);
        s->cas.link = fresh;
    } else if (s->cas.link.key == NULL) {
        json_decref(ask->body);
        note(s, ERR_UNAVAILABLE, why);
        return ERR_UNAVAILABLE;
    }
    err = cas_link_call(&s->cas.link, ask, ret, why);
    if (err == ERR_POLICY) {
        https_line_close(&s->cas.line); /* so that a rotated owner.key is read */
    }
    s->now_ms = clock_now_ms();
    note(s, err, why);
    return err;
}

enum err supervisor_cas_call(struct supervisor *s, const char *path, json_t *body, json_t **ret,
                             struct explain *why)
{
    const struct cas_link_ask ask = {"POST", path, body, TIMEOUT_MS};

    return call(s, &ask, ret, why);
}

enum err supervisor_cas_order(struct supervisor *s, json_t *order, json_t **ret,
                              struct explain *why)
{
    json_t *answer = NULL;

    TRY(supervisor_cas_call(s, "/v1/member", order, &answer, why));
    if (take(s, answer, why) != OK) {
        node_log("error", "%s", why->text);
    }
    s->cas.ask_at_ms = 0;
    if (ret != NULL) {
        *ret = answer;
    } else {
        json_decref(answer);
    }
    return OK;
}

/* Nodes that were evicted before an empty beginning have no part in it. */
static void forget_absent(struct supervisor *s, const json_t *standing)
{
    struct explain why = {{0}};
    json_t *node;
    size_t i;

    json_array_foreach(json_object_get(standing, "absent"), i, node)
    {
        if (supervisor_cas_order(s, json_pack("{s:s,s:O}", "do", "remove", "node", node), NULL,
                                 &why) != OK) {
            node_log("warning", "%s", why.text);
        }
    }
}

/* All members had ended when `avocado up` was called: what it wants instead of them stands in a
 * file until it is done (CAS-40). False: the CAS did not answer, and still has the old members. */
static bool begin_again(struct supervisor *s)
{
    uint8_t *text = NULL;
    size_t n = 0;
    json_t *answer = NULL;
    struct explain why = {{0}};
    enum err err;

    if (slurp_at(s->folder.fd, "wanted.yaml", CONFIG_MAX, &text, &n) != SLURP_OK) {
        return true;
    }
    if (node_process_count(s->folder.fd, &s->folder.cluster, NODE_ALIVE) >
        0) { /* of an order that was never carried out */
        (void)unlinkat(s->folder.fd, "wanted.yaml", 0);
        free(text);
        return true;
    }
    err = supervisor_cas_call(
        s, "/v1/epoch",
        json_pack("{s:b,s:s}", "accept_data_loss", 1, "configuration", (const char *)text), &answer,
        &why);
    if (err == OK) {
        (void)unlinkat(s->folder.fd, "wanted.yaml", 0);
        forget_absent(s, answer);
        json_decref(answer);
    } else if (err != ERR_UNAVAILABLE) {
        node_log("error", "no new epoch: %s", why.text);
        (void)unlinkat(s->folder.fd, "wanted.yaml", 0);
    }
    free(text);
    return err != ERR_UNAVAILABLE;
}

/* Whether the supervisor wants to see a replica become ready before it may end again. */
static bool awaits_recovery(const struct supervisor *s)
{
    for (uint32_t i = 0; i < s->n; i++) {
        if (service_is_backing_off(s->members[i].service)) {
            return true;
        }
    }
    return false;
}

void supervisor_cas_step(struct supervisor *s)
{
    const struct cas_link_ask ask = {"GET", "/v1/members", NULL, TIMEOUT_MS};
    struct explain why = {{0}};
    json_t *answer = NULL;
    enum err err;

    if (node_log_hung_up(&s->cas.hangups)) {
        s->cas.ask_at_ms = s->owner_due_ms = 0;
    }
    if (s->now_ms < s->cas.ask_at_ms) {
        return;
    }
    err = s->cas.cluster.epoch != 0 || begin_again(s) ? call(s, &ask, &answer, &why)
                                                      : ERR_UNAVAILABLE;
    if (err == OK) {
        supervisor_service_step(s); /* the LAS proves itself meanwhile */
        err = take(s, answer, &why);
        json_decref(answer);
    }
    if (err != OK && err != ERR_UNAVAILABLE) {
        node_log("error", "%s", why.text);
    }
    if (err == OK) {
        supervisor_heal(s);
        renew_owner(s);
    }
    s->cas.ask_at_ms = s->now_ms + (supervisor_cas_is_quiet(s) && !awaits_recovery(s) ? QUIET_MS
                                    : s->now_ms < s->began_at_ms + PATIENT_MS         ? SOON_MS
                                                                                      : CHANGE_MS);
    if (s->owner != NULL && s->cas.ask_at_ms > s->owner_due_ms) {
        s->cas.ask_at_ms = s->owner_due_ms > s->now_ms ? s->owner_due_ms : s->now_ms + CHANGE_MS;
    }
}

void supervisor_cas_close(struct supervisor *s)
{
    json_decref(s->cas.standing);
    cluster_signed_free(&s->cas.config);
    cas_link_close(&s->cas.link);
    https_line_close(&s->cas.line);
}
