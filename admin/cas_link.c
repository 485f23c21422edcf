// SPDX-License-Identifier: Apache-2.0
#include "admin/cas_link.h"

#include "admin/cli.h"
#include "admin/owner_key.h"
#include "admin/policy_edit.h"
#include "admin/policy_witness.h"
#include "common/arithmetic.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PEM_MAX = 1 << 16, RETRY_PAUSE_US = 500000, RETRY_ANSWER_MAX_MS = 40000 };
/* A shorter --timeout would end the handshake, so that no order could be given. */
enum { WAIT_MIN_MS = 500, WAIT_DEFAULT_MS = 10000 };

static uint32_t command_timeout_ms;

static const char policy_route[] = "/v1/policy";

struct cas_link_witness {
    char folder[PATH_MAX];
    char cluster[POLICY_WITNESS_ID_SIZE]; /* empty until the CAS has shown its policy */
    bool has_compared; /* The CAS has shown a state that is not older than the record. */
};

void cas_link_set_timeout(uint64_t ms)
{
    command_timeout_ms = ms == 0 ? 0 : (uint32_t)greater(ms, WAIT_MIN_MS);
}

uint32_t cas_link_wait_ms(uint32_t bound_ms)
{
    if (command_timeout_ms == 0) {
        return bound_ms == CAS_LINK_TIMEOUT ? WAIT_DEFAULT_MS : bound_ms;
    }
    return bound_ms == CAS_LINK_TIMEOUT ? command_timeout_ms
                                        : (uint32_t)lesser(bound_ms, command_timeout_ms);
}

void cas_link_address(int dir, char to[static CAS_ADDRESS_MAX])
{
    uint8_t *text = NULL;
    size_t n = 0;

    to[0] = '\0';
    if (slurp_at(dir, "cas/address", CAS_ADDRESS_MAX - 1, &text, &n) == SLURP_OK) {
        memcpy(to, text, n + 1);
        to[strcspn(to, "\n")] = '\0';
    }
    free(text);
}

enum err cas_link_peer(int dir, char address[static CAS_ADDRESS_MAX], struct https_peer *ret,
                       struct explain *why)
{
    enum err err;

    cas_link_address(dir, address);
    err = https_peer_parse(address, ret, why);
    if (address[0] == '\0') {
        explain(why, "cas/address cannot be read; restore the cluster's folder cas/, or see "
                     "'avocado recover'");
    }
    return err;
}

enum err cas_link_open(int dir, struct cas_link *ret, struct explain *why)
{
    return cas_link_open_files(dir, &(struct cas_link_files){NULL, "ca/ca.crt", "owner.key"}, ret,
                               why);
}

enum err cas_link_open_files(int dir, const struct cas_link_files *f, struct cas_link *ret,
                             struct explain *why)
{
    struct cas_link l = {0};
    size_t n = 0;
    enum err err;

    if (f->address == NULL) {
        TRY(cas_link_peer(dir, l.address, &l.at, why));
    } else {
        (void)snprintf(l.address, sizeof(l.address), "%s", f->address);
        TRY(https_peer_parse(l.address, &l.at, why));
    }
    if (slurp_at(dir, f->ca, PEM_MAX, (uint8_t **)&l.ca_pem, &n) != SLURP_OK || n == 0) {
        free(l.ca_pem);
        explain(why, "the CAS at %s has not told its CA yet, or %s cannot be read", l.address,
                f->ca);
        return ERR_UNAVAILABLE;
    }
    l.at.ca_pem = l.ca_pem;
    https_members_read(&l.at, dir, f->ca);
    if (f->key == NULL) {
        *ret = l;
        return OK;
    }
    err = owner_key_load(dir, f->key, &l.key, why);
    if (err == ERR_USAGE) { /* For our callers that means a bad address. */
        err = ERR_IO;
    } else if (err == OK) {
        err = https_show_key(l.key, &l.cert, why);
    }
    if (err != OK) {
        cas_link_close(&l);
        return err;
    }
    *ret = l;
    return OK;
}

enum err cas_link_open_kept(int dir, const struct cas_link_files *f, struct https_line **line,
                            struct cas_link *ret, struct explain *why)
{
    const struct cas_link_files files = {f->address, f->ca, *line == NULL ? f->key : NULL};

    TRY(cas_link_open_files(dir, &files, ret, why));
    https_line_shown(*line, &ret->key, &ret->cert);
    ret->at.line = line;
    return OK;
}

void cas_link_close(struct cas_link *l)
{
    free(l->witness);
    free(l->ca_pem);
    EVP_PKEY_free(l->key);
    X509_free(l->cert);
    *l = (struct cas_link){0};
}

enum err cas_link_refuse_rollbacks(struct cas_link *l, const char *folder, struct explain *why)
{
    l->witness = calloc(1, sizeof(*l->witness));
    if (l->witness == NULL) {
        cas_link_close(l);
        explain(why, "out of memory");
        return ERR_FULL;
    }
    (void)snprintf(l->witness->folder, sizeof(l->witness->folder), "%s", folder);
    return OK;
}

static enum err call(const struct cas_link *l, const struct cas_link_ask *ask, json_t **ret,
                     struct explain *why)
{
    const struct cas_ask whole = {.method = ask->method,
                                  .path = ask->path,
                                  .body = ask->body,
                                  .cert = l->cert,
                                  .key = l->key,
                                  .timeout_ms = cas_link_wait_ms(ask->bound_ms),
                                  .refused = ""};

    return cas_call(&l->at, &whole, ret, why);
}

/* Asks for the policy, and returns in *ret_known the newest versions that were known before.
 * Another command may change and record them meanwhile, so older ones are asked for again. */
static enum err get_policy(const struct cas_link *l, uint32_t bound_ms, json_t **ret,
                           struct policy_versions *ret_known, struct explain *why)
{
    const struct cas_link_ask get = {"GET", policy_route, NULL, bound_ms};

    TRY(call(l, &get, ret, why));
    policy_witness_cluster(field_text(*ret, "text"), l->witness->cluster);
    TRY(policy_witness_update(l->witness->folder, l->witness->cluster, policy_witness_read(*ret),
                              ret_known, why));
    if (!policy_witness_is_older(policy_witness_read(*ret), *ret_known)) {
        return OK;
    }
    json_decref(*ret);
    *ret = NULL;
    return call(l, &get, ret, why);
}

/* Setting a policy that is new enough is the remedy for a rollback. It may also be routine, and so
 * must not end the alarm about the access list silently. */
static enum err refuse_rollback(const struct cas_link *l, const char *offered,
                                struct policy_versions shown, struct policy_versions known,
                                struct explain *why)
{
    struct explain text;

    if (policy_edit_number(offered) < known.policy) {
        policy_witness_explain(l->witness->folder, shown, known, &text);
        explain(why, "%s: %s", policy_witness_alarm(shown, known), text.text);
        return ERR_POLICY;
    }
    if (shown.policy == known.policy) {
        cli_error("warning: %s: check 'avocado client list', and repeat your last revocations",
                  policy_witness_alarm(shown, known));
    }
    return OK;
}

/* Records the versions in the answer to a request. Frees the answer if that fails. */
static enum err record_answer(const struct cas_link_witness *w, bool sets_policy, json_t **answer,
                              struct explain *why)
{
    const struct policy_versions shown = policy_witness_read(*answer);
    struct explain failure;
    enum err err = OK;

    if (sets_policy) {
        err = policy_witness_accept(w->folder, w->cluster, shown, &failure);
    } else if (shown.has_ordered) {
        err = policy_witness_update(w->folder, w->cluster, shown, &(struct policy_versions){0},
                                    &failure);
    }
    if (err != OK) {
        explain(why, "the CAS has carried out the request, but %s", failure.text);
        json_decref(*answer);
        *answer = nullptr;
    }
    return err;
}

/* A host may lead each connection to another copy of the CAS, so every policy that a command reads
 * is compared. Other requests are preceded by one comparison. */
static enum err call_as_witness(const struct cas_link *l, const struct cas_link_ask *ask,
                                json_t **ret, struct explain *why)
{
    const bool is_policy = strcmp(ask->path, policy_route) == 0;
    const bool reads_policy = is_policy && ask->body == NULL;
    const char *offered = is_policy ? field_text(ask->body, "policy") : "";
    struct cas_link_witness *w = l->witness;

    if (reads_policy || !w->has_compared) {
        struct policy_versions known = {0}, shown;
        json_t *answer = NULL;
        const enum err err = get_policy(l, ask->bound_ms, &answer, &known, why);

        shown = policy_witness_read(answer);
        w->has_compared = err == OK && !policy_witness_is_older(shown, known);
        if (reads_policy && w->has_compared) {
            *ret = answer;
            return OK;
        }
        json_decref(answer);
        if (err == OK && !w->has_compared) {
            TRY(refuse_rollback(l, offered, shown, known, why));
        }
        /* POLICY means that the key is not the owner's, which matters only to some requests. */
        if (err != OK && (err != ERR_POLICY || reads_policy)) {
            return err;
        }
    }
    if (w->cluster[0] != '\0' && ask->body != nullptr) {
        TRY(policy_witness_check_writable(w->folder, why));
    }
    (void)json_incref(ask->body);
    TRY(call(l, ask, ret, why));
    return w->cluster[0] == '\0' ? OK : record_answer(w, is_policy, ret, why);
}

enum err cas_link_call(const struct cas_link *l, const struct cas_link_ask *ask, json_t **ret,
                       struct explain *why)
{
    enum err err;

    if (l->witness == NULL) {
        return call(l, ask, ret, why);
    }
    err = call_as_witness(l, ask, ret, why);
    json_decref(ask->body);
    return err;
}

/* The CAS refuses a policy whose number it has already, also if an earlier attempt of ours has set
 * it. Returns OK, with the policy in *ret, in that case. */
static enum err confirm_policy(const struct cas_link *l, const struct cas_link_ask *ask,
                               json_t **ret, struct explain *why)
{
    const struct cas_link_ask get = {"GET", policy_route, NULL, ask->bound_ms};
    struct explain failure;
    json_t *in_force = NULL;
    const enum err err = cas_link_call(l, &get, &in_force, &failure);

    if (err != OK) {
        *why = failure;
        return err;
    }
    if (!field_is(in_force, "text", field_text(ask->body, "policy"))) {
        json_decref(in_force);
        return ERR_POLICY;
    }
    *ret = in_force;
    return OK;
}

enum err cas_link_call_retrying(const struct cas_link *l, const struct cas_link_ask *ask,
                                json_t **ret, struct explain *why)
{
    const uint64_t until_ms = clock_now_ms() + l->retry_ms;
    const bool sets_policy = strcmp(ask->path, policy_route) == 0 && ask->body != NULL;
    struct cas_link_ask attempt = *ask;
    enum err err;

    if (l->retry_ms != 0 && attempt.bound_ms == CAS_LINK_TIMEOUT) {
        attempt.bound_ms = CAS_LINK_POLL_MS;
    }
    for (bool is_repeated = false;; is_repeated = true) {
        (void)json_incref(attempt.body);
        err = cas_link_call(l, &attempt, ret, why);
        if (err == ERR_POLICY && sets_policy && is_repeated) {
            err = confirm_policy(l, &attempt, ret, why);
        }
        if (err != ERR_UNAVAILABLE || clock_now_ms() >= until_ms) {
            break;
        }
        (void)usleep(RETRY_PAUSE_US);
        attempt.bound_ms = (uint32_t)lesser(2 * (uint64_t)attempt.bound_ms, RETRY_ANSWER_MAX_MS);
    }
    json_decref(ask->body);
    return err;
}
