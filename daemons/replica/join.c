// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/join.h"

#include "common/hex.h"
#include "daemons/enroll/acl_json.h"
#include "daemons/replica/admission.h"
#include "daemons/replica/shard_memory.h"
#include "host/net/handover.h"
#include "os/enclave.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/net/probe.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/crypto/key.h"
#include "trusted/https/capsule_files.h"
#include "trusted/pki/pki_cert.h"

#include <openssl/x509.h>

#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum {
    CA_MAX = 64 << 10,
    TIMEOUT_MS = 10000,
    LAST_WORD_MS = 2000,
    PAUSE_MIN_MS = 20,
    PAUSE_MAX_MS = 5000,
    OCCUPIED_PAUSE_MS = 500, /* a recovery waits only seconds for the last nodes */
};

json_t *join_key_json(EVP_PKEY *key)
{
    unsigned char *der = NULL;
    int n = i2d_PUBKEY(key, &der);
    char *text = n <= 0 ? NULL : evidence_base64((struct bytes){der, (size_t)n});
    json_t *json = text == NULL ? NULL : json_pack("{s:s}", "key", text);

    OPENSSL_free(der);
    free(text);
    return json;
}

void join_read_state(const json_t *answer, uint64_t *ret_version,
                     char ret_mark[static JOIN_MARK_LEN + 1])
{
    const char *mark = field_text(answer, "state_mark");

    *ret_version = (uint64_t)field_number(answer, "state_version");
    if (strlen(mark) == JOIN_MARK_LEN && hex_span(mark, HEX_LOWER) == JOIN_MARK_LEN) {
        memcpy(ret_mark, mark, JOIN_MARK_LEN + 1);
    }
}

enum err join_read_config(const json_t *answer, struct cluster_signed *ret, struct explain *why)
{
    const char *yaml = field_text(answer, "cluster"), *sig = field_text(answer, "signature");
    struct cluster_signed s = {0};
    size_t n = 0;

    s.sig.p = evidence_unbase64(sig, strlen(sig), &n);
    s.sig.n = n;
    s.text.n = strlen(yaml);
    s.text.p = (const uint8_t *)strdup(yaml);
    if (s.sig.p == NULL || s.text.p == NULL || s.text.n == 0) {
        cluster_signed_free(&s);
        explain(why, "the configuration that the CAS gave us is of no use: it is not signed");
        return ERR_MALFORMED;
    }
    *ret = s;
    return OK;
}

enum err join_accept(const json_t *answer, EVP_PKEY *key, struct join *ret, struct explain *why)
{
    const json_int_t renew_s = field_number(answer, "renew_after_s");
    const json_int_t cas_s = field_number(answer, "time"); /* CTL-15 */
    struct explain inner = {0};
    char *pem = pki_key_text(key);
    enum err err = ERR_IO;

    if (pem == NULL) {
        explain(why, "out of memory");
        return err;
    }
    err = identity_from_pem(field_text(answer, "ca"), field_text(answer, "certificate"), pem,
                            cas_s > 0 ? (uint64_t)cas_s : (uint64_t)time(NULL), &ret->identity,
                            &inner);
    OPENSSL_clear_free(pem, strlen(pem));
    ret->cert = err == OK ? X509_dup(identity_certificate(ret->identity)) : NULL;
    if (err == OK && (renew_s < 1 || renew_s > UINT32_MAX || ret->cert == NULL)) {
        explain(&inner, "it does not say for how long");
        identity_free(ret->identity);
        X509_free(ret->cert);
        ret->identity = NULL;
        ret->cert = NULL;
        err = ERR_MALFORMED;
    }
    if (err != OK) {
        explain(why, "the certificate that the CAS gave us is of no use: %s", inner.text);
        return err;
    }
    ret->renew_after_s = (uint32_t)renew_s;
    ret->ca_step = (uint64_t)field_number(answer, "ca_step");
    return OK;
}

/* The answer of the CAS, which our channel to it vouches for. */
static enum err accept_all(const json_t *answer, EVP_PKEY *key, struct join *ret,
                           struct explain *why)
{
    const char *ca = field_text(answer, "ca");
    struct cluster_signed config = {0};
    struct explain inner = {0};
    enum err err;

    TRY(join_read_config(answer, &config, why));
    config.ca_pem = (struct bytes){(const uint8_t *)strdup(ca), strlen(ca)};
    err = config.ca_pem.p == NULL
              ? ERR_IO
              : cluster_check(config.text, config.sig, config.ca_pem, &ret->cluster, &inner);
    if (err != OK) {
        explain(why, "the configuration that the CAS gave us is of no use: %s", inner.text);
    } else if ((ret->acl = acl_from_json(json_object_get(answer, "access_list"))) == NULL) {
        explain(why, "the access list that the CAS gave us cannot be read, or memory ran out");
        err = ERR_MALFORMED;
    } else {
        join_read_state(answer, &ret->state_version, ret->state_mark);
        admission_take(answer);
        ret->look_s = (uint32_t)field_number(answer, "look_s");
        err = join_accept(answer, key, ret, why);
    }
    if (err != OK) {
        cluster_signed_free(&config);
        acl_free(ret->acl);
        ret->acl = NULL;
        return err;
    }
    ret->config = config;
    return OK;
}

enum err join_check_rings(const struct handover *rings, uint32_t shards, struct explain *why)
{
    if (handover_is_host_gone(rings)) {
        explain(why, "avocado-hostd has ended, and with it every way to reach anybody");
        return ERR_IO;
    }
    if (shards != 0 && shards != rings->shards) {
        explain(
            why,
            "avocado-hostd made rings for %u shards, and the cluster has %u; give it --shards %u",
            rings->shards, shards, shards);
        return ERR_USAGE;
    }
    return OK;
}

/* CAS-66: an incarnation is given once. If its ports were taken or its rings or memory did not fit,
 * it would be lost with us. */
static enum err hold_ports(const struct join_options *o, const struct prove_options *p,
                           struct explain *why)
{
    const struct prove_ask ask = {"POST", "/v1/place",
                                  json_pack("{s:I}", "node", (json_int_t)o->node), NULL, NULL};
    const char *address = NULL;
    json_t *place = NULL;
    int tcp = 0, udp = 0, shards = 0;
    enum err err = prove_call(p, &ask, &place, why);

    /* The answer has a level only beside an address, and only from release 0.8 on. */
    if (json_object_get(place, "address") != NULL && field_number(place, "level") < LEVEL_FLOOR) {
        explain(why, LEVEL_FLOOR_REFUSAL);
        json_decref(place);
        return ERR_POLICY;
    }
    if (err == OK &&
        json_unpack(place, "{s:s,s:i,s:i,s:i}", "address", &address, "control_port", &tcp,
                    "data_port", &udp, "shards", &shards) == 0 &&
        o->binds) {
        const struct probe ports = {o->listen != NULL ? o->listen : address,
                                    o->listen_port != 0 ? o->listen_port : (uint16_t)tcp,
                                    o->listen_port != 0 ? o->listen_port : (uint16_t)udp, 1};

        err = probe_hold(&ports, why->text, sizeof(why->text)) ? OK : ERR_IO;
    }
    if (err == OK && enclave_runs_us() && json_object_get(place, "memory") != NULL) {
        const json_t *memory = json_object_get(place, "memory");

        err = shard_memory_map(o->memory, field_unsigned(memory, "enclave"),
                               (uint32_t)field_unsigned(memory, "shards"), why);
    }
    json_decref(place);
    TRY(o->rings != NULL ? join_check_rings(o->rings, (uint32_t)shards, why) : OK);
    return err == ERR_POLICY ? OK : err; /* The request to join will name the reason. */
}

static enum err attempt(const struct join_options *o, const struct prove_options *p, EVP_PKEY *key,
                        X509 *cert, struct join *ret, struct explain *why)
{
    const struct prove_ask ask = {"POST", "/v1/join",
                                  json_pack("{s:s,s:I,s:[i,i]}", "role", "replica", "node",
                                            (json_int_t)o->node, "levels", LEVEL_FLOOR,
                                            LEVEL_NEWEST),
                                  key, cert};
    json_t *answer = NULL;
    enum err err;

    disk_add_to_join(o->disk, ask.body);
    capsule_files_show(AT_FDCWD, disk_folder(o->disk), ask.body);
    TRY(prove(p, &ask, &answer, why));
    ret->disk = o->disk;
    err = disk_take_grant(o->disk, answer, why);
    err = err == OK ? accept_all(answer, key, ret, why) : err;
    json_decref(answer);
    return err;
}

void join_free(struct join *j)
{
    free(j->ca_pem);
    EVP_PKEY_free(j->key);
    X509_free(j->cert);
    acl_free(j->acl);
    j->acl = NULL;
    j->ca_pem = NULL;
    j->key = NULL;
    j->cert = NULL;
}

enum err join_cas(const struct join_options *o, struct join *ret, struct explain *why)
{
    struct prove_options p = {.las = o->las, .timeout_ms = TIMEOUT_MS};
    bool is_occupied = false;
    struct evidence_source source = {0};
    EVP_PKEY *key = NULL;
    X509 *cert = NULL;
    char *ca = NULL;
    size_t ca_n = 0;
    unsigned pause_ms = PAUSE_MIN_MS;
    char said[sizeof(why->text)] = "";
    enum err err = OK;

    TRY(https_peer_parse(o->cas, &p.cas, why));
    if (o->las == NULL) {
        TRY(evidence_source_parse(o->evidence, &source, why));
        source.collateral = o->collateral;
        p.evidence = &source;
    }
    TRY(https_new_key(&key, &cert, why));
    err = file_read(o->cas_ca, FILE_PUBLIC, CA_MAX, &ca, &ca_n, why);
    p.cas.ca_pem = ca;
    p.cas.ret_is_occupied = &is_occupied;
    while (err == OK) {
        is_occupied = false;
        https_members_read(&p.cas, AT_FDCWD, o->cas_ca);
        err = o->binds || o->rings != NULL ? hold_ports(o, &p, why) : OK;
        err = err == OK ? attempt(o, &p, key, cert, ret, why) : err;
        if (err != ERR_UNAVAILABLE) {
            break;
        }
        probe_release(); /* who dials us while we wait is refused, and does not hang */
        if (is_occupied && capsule_files_testify(AT_FDCWD, disk_folder(o->disk), &p.cas)) {
            node_log("warning",
                     "the CAS is being recovered; no earlier one serves this node any more");
        }
        pause_ms = is_occupied && pause_ms > OCCUPIED_PAUSE_MS ? OCCUPIED_PAUSE_MS : pause_ms;
        if (strcmp(said, why->text) != 0) {
            node_log("warning", "waiting to join: %s", why->text);
            memcpy(said, why->text, sizeof(said));
        }
        (void)usleep(pause_ms * 1000);
        pause_ms = pause_ms * 3 / 2 > PAUSE_MAX_MS ? PAUSE_MAX_MS : pause_ms * 3 / 2;
        err = OK;
    }
    X509_free(cert);
    if (err != OK) {
        file_free(ca, ca_n);
        EVP_PKEY_free(key);
        return err;
    }
    ret->cas = p.cas;
    ret->cas.ca_pem = NULL;
    ret->cas.ret_is_occupied = NULL;
    /* From here on the CAs are those that the CAS has named: --cas-ca may be a retired one. */
    ret->ca_pem = strndup((const char *)ret->config.ca_pem.p, ret->config.ca_pem.n);
    ret->ca_pem = ret->ca_pem == NULL ? ca : ret->ca_pem;
    file_free(ret->ca_pem == ca ? NULL : ca, ca_n);
    ret->ca_file = o->cas_ca;
    ret->key = key;
    return OK;
}

bool join_may_return(const struct join_options *o)
{
    struct prove_options p = {.timeout_ms = LAST_WORD_MS};
    struct prove_ask ask = {.method = "POST", .path = "/v1/place"};
    struct explain why;
    json_t *place = NULL;
    char *ca = NULL;
    size_t ca_n = 0;
    enum err err;
    bool may;

    if (https_peer_parse(o->cas, &p.cas, &why) != OK ||
        file_read(o->cas_ca, FILE_PUBLIC, CA_MAX, &ca, &ca_n, &why) != OK) {
        return false;
    }
    p.cas.ca_pem = ca;
    https_members_read(&p.cas, AT_FDCWD, o->cas_ca);
    ask.body = json_pack("{s:I}", "node", (json_int_t)o->node);
    err = prove_call(&p, &ask, &place, &why);
    /* Not reaching the CAS is the usual reason for an eviction. The next join finds out. */
    may = err == ERR_UNAVAILABLE || field_flag(place, "absent");
    json_decref(place);
    file_free(ca, ca_n);
    return may;
}
