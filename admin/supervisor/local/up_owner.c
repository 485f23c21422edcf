// SPDX-License-Identifier: Apache-2.0
/* What the supervisor of `avocado up` does with the owner's key. */
#include "admin/supervisor/local/up_supervisor.h"

#include "admin/certificates.h"
#include "admin/owner_identity.h"
#include "admin/redis_ca.h"
#include "admin/supervisor/enclave.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum {
    CLIENT_RETRY_MS = 1000,
    CLOCK_STEP_MS = 60000, /* A clock that steps renews the client no more often than this. */
    STOP_MS = 5000,
    TEXT_MAX = 1 << 20,
    MEASURED_MAX = 4096,
};

static enum err post(const struct cas_link *cas, const char *path, json_t *body, json_t **ret,
                     struct explain *why)
{
    const struct cas_link_ask ask = {"POST", path, body, MACHINE_ANSWER_MS};
    json_t *unused = NULL;
    const enum err err = cas_link_call(cas, &ask, ret != NULL ? ret : &unused, why);

    json_decref(unused);
    return err;
}

/* The files are read each time, because a rotation replaces them. The last link stays if that
 * fails, because people move the owner's key away on purpose. */
static enum err open_link(struct up_owner *o, struct explain *why)
{
    static const struct cas_link_files files = {NULL, "ca/ca.crt", "owner.key"};
    struct cas_link fresh;
    const enum err err = cas_link_open_kept(o->folder.fd, &files, &o->line, &fresh, why);

    if (err == OK) {
        cas_link_close(&o->link);
        o->link = fresh;
    }
    return o->link.key != NULL ? OK : ERR_UNAVAILABLE;
}

enum err up_owner_ask(struct up_owner *o, const char *path, json_t *body, json_t **ret,
                      struct explain *why)
{
    const struct cas_link_ask get = {"GET", path, NULL, MACHINE_ANSWER_MS};
    enum err err;

    if (body != NULL) { /* Over a kept line an order could arrive twice. */
        https_line_close(&o->line);
    }
    err = open_link(o, why);
    if (err == OK) {
        err = body == NULL ? cas_link_call(&o->link, &get, ret, why)
                           : post(&o->link, path, json_incref(body), ret, why);
    }
    if (err == ERR_POLICY) { /* The next request reads a rotated key. */
        https_line_close(&o->line);
    }
    json_decref(body);
    return err;
}

/* ---- before the nodes start ---- */

static enum err measure(int dir, const char *programs, struct found_measured *ret,
                        struct explain *why)
{
    char path[PATH_MAX + 32];

    if (programs == NULL) {
        return found_measure(enclave_is_chosen(dir), ret, why);
    }
    (void)snprintf(path, sizeof(path), "%s/%s", programs,
                   enclave_is_chosen(dir) ? ENCLAVE_REPLICA : "avocadod");
    TRY(measure_program_at(path, ret->avocadod, why));
    (void)snprintf(path, sizeof(path), "%s/avocado-las", programs);
    return measure_program_at(path, ret->las, why);
}

enum err up_admit_programs(int dir, const struct cas_link *cas, const char *programs,
                           struct explain *why)
{
    char text[MEASURED_MAX] = "", *policy = NULL, *next = NULL, *measured;
    struct found_measured former, now = {0};
    enum err err = ERR_IO;

    TRY(measure(dir, programs, &now, why));
    (void)slurp_into(dir, "measured", text, sizeof(text));
    if (!found_measured_parse(text, &former) ||
        (strcmp(former.avocadod, now.avocadod) == 0 && strcmp(former.las, now.las) == 0)) {
        return OK;
    }
    explain(why, "policy.yaml does not name the programs that this machine has now; name them, "
                 "see 'avocado measure'");
    if (slurp_at(dir, "policy.yaml", TEXT_MAX, (uint8_t **)&policy, &(size_t){0}) == SLURP_OK) {
        next = found_policy_renew(policy, &former, &now);
    }
    measured = found_measured_format(&now);
    if (next != NULL && measured != NULL) {
        err = post(cas, "/v1/policy", json_pack("{s:s}", "policy", next), NULL, why);
    }
    if (err == OK && strcmp(former.las, now.las) != 0) {
        node_process_stop(dir, NODE_LAS, STOP_MS); /* No replica could join through it. */
    }
    if (err == OK && !(replace_file(dir, "policy.yaml", 0600, next, strlen(next)) &&
                       replace_file(dir, "measured", 0644, measured, strlen(measured)))) {
        explain(why, "the policy admits the rebuilt programs, but its copy cannot be written: %s",
                strerror(errno));
        err = ERR_IO;
    }
    if (err == OK && programs == NULL) { /* The supervisor has a log, and a command has none. */
        node_log("info", "the programs were built anew: the policy names the new ones");
    }
    free(next);
    free(policy);
    free(measured);
    return err;
}

/* CAS-40. `avocado up` leaves the members that it wants in a file if all former ones have ended. */
static enum err begin_again(int dir, const struct cas_link *cas, const struct cluster *former,
                            struct explain *why)
{
    json_t *answer = NULL, *node;
    char *text = NULL;
    enum err err = OK;
    size_t i;

    /* While a replica runs, the file is from a command that has failed. */
    if (node_process_count(dir, former, NODE_ALIVE) == 0 &&
        slurp_at(dir, "wanted.yaml", TEXT_MAX, (uint8_t **)&text, &(size_t){0}) == SLURP_OK) {
        err = post(cas, "/v1/epoch",
                   json_pack("{s:b,s:s}", "accept_data_loss", true, "configuration", text), &answer,
                   why);
    }
    if (err != ERR_UNAVAILABLE) {
        (void)unlinkat(dir, "wanted.yaml", 0);
    }
    json_array_foreach(json_object_get(answer, "absent"), i, node)
    {
        err = post(cas, "/v1/member", json_pack("{s:s,s:O}", "do", "remove", "node", node), NULL,
                   why);
    }
    json_decref(answer);
    free(text);
    return err;
}

/* Any error but a silent CAS is final. */
static enum err tolerate(enum err err, const struct explain *why)
{
    if (err != OK && err != ERR_UNAVAILABLE) {
        node_log("error", "%s", why->text);
    }
    return err == ERR_UNAVAILABLE ? err : OK;
}

enum err up_owner_prepare(struct up_owner *o, struct explain *why)
{
    struct cas_link cas;
    json_t *standing = NULL;
    enum err err;

    if (o->is_prepared) {
        return OK;
    }
    TRY(up_owner_ask(o, "/v1/members", NULL, &standing, why));
    json_decref(standing);
    TRY(cas_link_open(o->folder.fd, &cas, why));
    err = tolerate(begin_again(o->folder.fd, &cas, &o->folder.cluster, why), why);
    err = err == OK ? tolerate(up_admit_programs(o->folder.fd, &cas, NULL, why), why) : err;
    cas_link_close(&cas);
    o->is_prepared = err == OK;
    return err;
}

/* ---- the files for clients ---- */

/* The client is renewed at half of its life, whatever the clock does, and on SIGHUP. */
bool up_owner_is_due(struct up_owner *o)
{
    const uint64_t now_ms = clock_now_ms();

    if (node_log_hung_up(&o->hangups)) {
        o->client_until_ms = 0;
    }
    return now_ms >= o->client_until_ms ||
           (now_ms >= o->client_at_ms + CLOCK_STEP_MS &&
            certificate_ends_soon(&o->client, (uint64_t)time(NULL)));
}

static enum err write_files(struct up_owner *o, const json_t *standing,
                            const struct pki_pair *client, struct explain *why)
{
    const char *yaml = field_text(standing, "cluster"), *sig = field_text(standing, "signature");
    const struct bytes ca = {(const uint8_t *)o->link.ca_pem, strlen(o->link.ca_pem)};
    struct cluster cluster = {0};
    struct cluster_dir_epoch epoch = {
        .cluster = &cluster, .text = {(const uint8_t *)yaml, strlen(yaml)}, .client = client};
    uint8_t *signature = evidence_unbase64(sig, strlen(sig), &epoch.sig.n);
    enum err err = ERR_MALFORMED;

    epoch.sig.p = signature;
    explain(why, "the CAS's configuration has no signature");
    if (signature != NULL) {
        err = cluster_check(epoch.text, epoch.sig, ca, &cluster, why);
    }
    if (err == OK && cluster.epoch < field_unsigned(o->published, "epoch")) {
        explain(why, "the CAS hands out epoch %llu after epoch %lld",
                (unsigned long long)cluster.epoch, (long long)field_number(o->published, "epoch"));
        err = ERR_EPOCH;
    }
    err = err == OK ? cluster_dir_renew(&o->folder, &epoch, why) : err;
    free(signature);
    return err;
}

/* A client that cannot be renewed must not keep the configuration from being written. The request
 * may arrive twice, which certifies the same key twice. */
static enum err write_with_client(struct up_owner *o, const json_t *standing, struct explain *why)
{
    struct identity *identity = NULL;
    struct pki_pair client = {0};
    enum err err = owner_identity(&o->link, &client, &identity, why);

    o->client_at_ms = clock_now_ms();
    o->client_until_ms = o->client_at_ms + CLIENT_RETRY_MS;
    if (err != OK) {
        node_log("warning", "client.crt cannot be renewed yet: %s", why->text);
    }
    err = write_files(o, standing, err == OK ? &client : NULL, why);
    if (err == OK && identity != NULL &&
        identity_dates_of(identity_certificate(identity), &o->client)) {
        o->client_until_ms = o->client_at_ms + (o->client.until_s - o->client.issued_s) * 1000 / 2;
    }
    identity_free(identity);
    pki_pair_free(&client);
    return err;
}

static bool has_changed(const struct up_owner *o, const json_t *standing, const char *key)
{
    return !json_equal(json_object_get(standing, key), json_object_get(o->published, key));
}

enum err up_owner_publish(struct up_owner *o, json_t *standing, struct explain *why)
{
    /* CAS-41: client.crt and the signature must follow the CA. */
    const bool has_new_ca = has_changed(o, standing, "ca");
    const bool needs_client = has_new_ca || up_owner_is_due(o);
    enum err err;

    if (!needs_client && !has_changed(o, standing, "epoch")) {
        return OK;
    }
    TRY(open_link(o, why));
    if (has_new_ca || has_changed(o, standing, "level")) {
        (void)redis_ca_fetch(&o->link, o->folder.fd, "ca/" REDIS_CA_FILE, &(struct explain){{0}});
    }
    err = needs_client ? write_with_client(o, standing, why) : write_files(o, standing, NULL, why);
    if (err == OK) {
        json_decref(o->published);
        o->published = json_incref(standing);
    }
    return err;
}
