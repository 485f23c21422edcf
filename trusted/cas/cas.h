// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_H
#define TRUSTED_CAS_CAS_H

/*
 * The configuration and attestation service, without its sockets: a request and a time in, an
 * answer out, and between them a commit to the store before anything is acknowledged. Who proves
 * itself gets a certificate, the configuration and its secrets; everybody else one line that says
 * why not. docs/internals/protocol/cas.md, clauses CAS-n.
 *
 * One thread. Ordinary heap, OpenSSL (which brings its own randomness), jansson.
 */

#include "trusted/cas/cas_tee.h"
#include "trusted/cas/group/cas_seats.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/cas/store/cas_store.h"
#include "trusted/evidence/evidence.h"
#include "trusted/pki/pki.h"

#include <jansson.h>

struct cas;

enum {
    CAS_BODY_MAX = 2 << 20, /* of a request */
    CAS_NONCE_LIFE_S = 120,
    CAS_NONCES_MAX = 4096, /* used ones that are remembered: as many joins in two minutes */
    /* Members poll for news at this interval; the API calls it look_s. */
    CAS_POLL_S = 2,
    /* After this many missed polls another process may take over the node. */
    CAS_SILENT_POLLS = 15,
    /* After this many it does not count as live any more. */
    CAS_LIVE_POLLS = 3,
    CAS_GATEWAYS_MAX = 256, /* that are listed one by one */
    CAS_LAS_MAX = 256,
    CAS_FORMER_MAX = 1024, /* keys of clients that were renewed, and whose certificates last */
};

struct cas_founding {
    const char *policy; /* YAML text */
    size_t policy_n;
    const char *owner_key_pem; /* public key that may change the policy */
    uint64_t now_s;
    uint32_t level;          /* at which the cluster begins */
    const char *holders_pem; /* public recovery keys; NULL: none */
    uint32_t holders_needed;
};

/* A new cluster in an empty store. MALFORMED (policy, key), IO. The store is borrowed. */
enum err cas_found(const struct cas_founding *f, struct cas_store *store, struct cas **ret,
                   struct explain *why);
/* The cluster in the store. AUTH: the store's contents contradict each other. */
enum err cas_load(struct cas_store *store, struct cas **ret, struct explain *why);
/* One that has no state yet, and no policy: it joins a group, or is recovered. NULL: no memory. */
struct cas *cas_blank(struct cas_store *store);
void cas_free(struct cas *c); /* wipes; NULL is allowed */

/* The keeper of the vendors' statements; borrowed. NULL: provers bring their own. */
struct collateral_keeper;
void cas_set_collateral(struct cas *c, struct collateral_keeper *keeper);
struct collateral_keeper *cas_collateral(const struct cas *c);

/* The certificate for the CAS's own TLS key, which is never stored; heap. IO */
enum err cas_identity(const struct cas *c, uint64_t now_s, EVP_PKEY *key, char **ret_pem,
                      struct explain *why);
/* CAS-68: a certificate for `key` under a host name or address; heap. USAGE, IO */
enum err cas_host_certificate(const struct cas *c, const char *host, uint64_t now_s, EVP_PKEY *key,
                              char **ret_pem, struct explain *why);
/* Certificates that its peers may trust: one, or two while a CA is being replaced. */
const char *cas_ca_pem(const struct cas *c);
/* Sets "redis_ca", the CAs that Redis clients trust (GW-52). */
void cas_add_redis_ca(const struct cas *c, json_t *to);
const struct cas_policy *cas_policy(const struct cas *c);
uint64_t cas_epoch(const struct cas *c);

/* QRM-37. NULL: the policy has no operator, or memory ran out. */
EVP_PKEY *cas_operator_key(const struct cas *c);

/* TXN-18: some member holds records, or an intent that its readers cannot resolve. */
struct cas_care {
    bool has_records, is_blocked;
};
/* What was reported since the last call. */
struct cas_care cas_take_care(struct cas *c);
const struct cluster *cas_cluster(const struct cas *c);
/* CTL-20: by the policy, or by the configuration until that has followed. */
bool cas_requires_post_quantum(const struct cas *c);
struct pki_pair;
/* A client that may list and write all keys, but read no value. IO */
enum err cas_resolver_credentials(const struct cas *c, uint64_t now_s, struct pki_pair *ret,
                                  struct explain *why);

/* This process as a member of a group. */
struct cas_self {
    struct cas_id seat;
    struct cas_id process; /* drawn by cas_group_open */
    char address[CAS_SEAT_ADDRESS_MAX];
    char software[2 * MEASUREMENT_LEN + 1]; /* its measurement, if its evidence is software */
    struct cas_tee tee;                     /* of the evidence that its platform makes */
    const struct evidence *evidence;        /* of itself; borrowed, and may be NULL */
    const char *software_dir;               /* of its software platform; likewise */
    uint32_t floor_level;                   /* LVL-9: it serves at no lower one */
    bool has_hybrid;                        /* Its library has the post-quantum key exchange. */
    bool hides_root; /* QRM-14: the hardware gives the same key to other clusters */
};
struct cas_id cas_seat_of(const struct secret *seal_key);
void cas_set_self(struct cas *c, const struct cas_self *self);
/* CAS-92: the condition of this process's files, for status. Members send each other the number. */
enum cas_files { CAS_FILES_INTACT, CAS_FILES_REWRITTEN, CAS_FILES_LOST };
void cas_set_files(struct cas *c, enum cas_files files);
/* It cannot serve without other members. */
bool cas_is_shared(const struct cas *c);
/* Of all members, with commas, those first that are known to answer; "": there is no group. */
enum { CAS_ADDRESSES_MAX = CAS_SEATS_MAX * CAS_SEAT_ADDRESS_MAX };
void cas_addresses(const struct cas *c, char to[static CAS_ADDRESSES_MAX]);
/* cas_pack.h; NULL: there are no recovery keys. */
const json_t *cas_pack(const struct cas *c);

struct cas_request {
    const char *method, *path;
    const char *query; /* "" when there is none */
    struct bytes body;
    X509 *peer;     /* the certificate shown in TLS, of whatever issuer; NULL: none */
    uint64_t now_s; /* Unix time, as the host's clock says */
    uint64_t up_s;  /* of a clock that nobody sets, CAS-28; 0: there is none */
    bool is_hybrid; /* The key exchange of its connection was post-quantum. */
};

struct cas_response {
    unsigned status; /* of HTTP */
    json_t *body;    /* the caller's */
    char log[768];   /* one line for the log; "" when there is nothing to say */
};

/* Answers. Nothing is in the answer that is not on disk. */
void cas_handle(struct cas *c, const struct cas_request *r, struct cas_response *ret);

/* True once the store failed or a peer proved that our state was rolled back: the process must end.
 * *why says which. */
bool cas_is_broken(const struct cas *c, struct explain *why);

/* It is broken for the second reason. */
bool cas_is_rolled_back(const struct cas *c);

#endif
