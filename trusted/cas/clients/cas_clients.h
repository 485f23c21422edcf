// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CLIENTS_CAS_CLIENTS_H
#define TRUSTED_CAS_CLIENTS_CAS_CLIENTS_H

/*
 * What the CAS knows of clients beside the policy: one record, and one row, for each name that was
 * added, rotated or revoked, or whose certificate lasts. ACL-7 to ACL-10
 */

#include "trusted/cas/policy/cas_policy.h"
#include "trusted/control/identity.h"
#include "trusted/crypto/kdf.h"

#include <jansson.h>

struct cas;
struct cas_turn;
struct cas_batch;

enum {
    /* Bytes in the snapshot that nodes keep (QRM-21), which must fit one answer. The difference is
     * reserved for revocations. */
    CAS_CLIENTS_BYTES_MAX = 1500000,
    CAS_CLIENTS_ADDED_BYTES_MAX = 1000000,
    CAS_REVOKED_LISTED_MAX = 256, /* in the answer of /v1/config */
    CAS_CLIENT_INVITE_LEN = 16,
    CAS_DENY_LEN = 255,
    CAS_FLOOR_GRACE_S = 6, /* ACL-17 */
};

#define CAS_OWNER_CLIENT "owner"
#define CAS_AUDIT_CERTIFICATE "a certificate for client "
/* In certificates for the CAS's own purposes, which no access list overrides. */
#define CAS_ACL_EXEMPT ((uint64_t)INT64_MAX)

struct cas_record {
    char name[NAME_MAX_LEN + 1];
    uint64_t since; /* Certificates of an earlier version of the access list are revoked. */
    /* When the last of its valid certificates ends, and the last of the revoked ones; or 0. */
    uint64_t until_s, revoked_until_s;
    bool is_revoked;
    bool has_old_row; /* in the table "revoked", which releases before 0.3 have stored */
    bool has_rules, is_gateway;
    struct access rules;
    char password_hash[GATEWAY_HASH_LEN + 1];
    char former_hash[GATEWAY_HASH_LEN + 1]; /* also valid until former_until_s (ACL-13) */
    uint64_t former_until_s;
    char deny[CAS_DENY_LEN + 1];           /* Redis commands; only gateways interpret it (ACL-12) */
    uint32_t timeout_ms;                   /* of its Redis commands; 0: the gateway decides */
    uint8_t invite[CAS_CLIENT_INVITE_LEN]; /* the start of its secret's hash */
    uint64_t invite_until_s;               /* 0: there is none */
    uint32_t bytes;                        /* that it counts against the limits */
};

struct cas_clients {
    uint64_t version; /* of the access list */
    uint64_t ordered; /* the version that the owner's last order has made (CAS-94) */
    bool is_paused;   /* ACL-14 */
    /* ACL-17: what replicas require of gateways, and what they soon will. */
    struct acl_floor floor, wanted;
    struct acl_floor was_wanted[CAS_FLOOR_GRACE_S]; /* in each of the last seconds, newest first */
    uint64_t aged_s;                                /* clock.steady_s when that was last shifted */
    uint32_t n, capacity;
    struct cas_record *record; /* heap, in the order of strcmp */
};

/* ---- cas_registry.c ---- */

const struct cas_record *cas_record_find(const struct cas *c, const char *name); /* NULL: none */
/* A copy of the record, or an empty one with that name. */
struct cas_record cas_record_of(const struct cas *c, const char *name);
/* The owner has given it rules, a password, an invite or the right to be a gateway. */
bool cas_record_is_added(const struct cas_record *r);
/* Puts its row into the batch, and forgets records to make room. False: there is none. */
bool cas_record_stage(struct cas *c, struct cas_record *r, struct cas_batch *b);
/* Takes a staged record into memory. */
void cas_record_keep(struct cas *c, const struct cas_record *r);
/* A row of the table "client" or "revoked". */
bool cas_record_read(struct cas *c, const char *table, const char *name, const json_t *row);

json_t *cas_rules_json(const struct access *a);
/* NULL if all are rules and fit; else the first that does not. */
const char *cas_rules_read(const json_t *may, struct access *ret);

/* ---- cas_acl.c ---- */

enum cas_rules_source {
    CAS_RULES_NONE,   /* The policy names clients, but not this one. */
    CAS_RULES_OPEN,   /* The policy names none, so it may do everything. */
    CAS_RULES_POLICY, /* of its entry in the policy */
    CAS_RULES_OWN,    /* from `avocado client` */
};
/* What a client may do now, revocation apart. */
enum cas_rules_source cas_rules_of(const struct cas *c, const char *name, struct access *ret);
bool cas_is_revoked(const struct cas *c, const char *name);
/* Of a certificate in date. False: it is revoked, and the answer is given. */
bool cas_acl_admits(struct cas_turn *t);
/* Adds "acl", "revoked" and the floor. */
void cas_acl_describe(const struct cas *c, json_t *to);
enum cas_acl_reader {
    CAS_ACL_NODE,
    CAS_ACL_GATEWAY_0_3, /* It knows neither denied commands nor the pause. */
    CAS_ACL_GATEWAY_0_6, /* It knows neither the access log nor the right `audit`. */
    CAS_ACL_GATEWAY,
};
/* What a gateway knows, by its own word. */
enum cas_acl_reader cas_acl_reader_of(bool knows_denials, bool knows_access_log);
/* The whole list; for a gateway with its users. NULL: no memory. */
json_t *cas_acl_json(const struct cas *c, enum cas_acl_reader reader);
/* Whether an attested gateway needs a client of its own, for users or for the access log. */
bool cas_acl_needs_gateway_client(const struct cas *c);
/* Whether this client certificate may run a gateway that is not attested. */
bool cas_acl_is_gateway(const struct cas *c, const struct identity_name *certificate);
void cas_on_acl(struct cas_turn *t);

/* ---- cas_floor.c ---- */

enum cas_acl_change {
    CAS_ACL_WIDENS,  /* A gateway that misses it permits nothing that is forbidden. */
    CAS_ACL_NARROWS, /* Gateways must follow. */
    CAS_ACL_EXPELS,  /* Attested gateways must also get new certificates. */
};
uint64_t cas_acl_next_version(const struct cas *c);
/* Goes to that version, in the batch and at once in memory. */
void cas_acl_advance(struct cas *c, bool is_paused, enum cas_acl_change change,
                     struct cas_batch *b);
/* Attested gateways that the CAS does not serve after this batch lose all access at replicas. */
void cas_acl_expel_gateways(struct cas *c, struct cas_batch *b);
void cas_acl_read(struct cas *c, const json_t *row);
/* Takes a member's report, and raises the floor if it is time. Returns false if it has already
 * sent an error. */
bool cas_floor_hear(struct cas_turn *t, struct acl_gateways *of_member);
/* Sets "floor" and "floor_rises". Returns false without memory. */
bool cas_floor_describe(const struct cas *c, json_t *to);
/* The names of the gateways that replicas refuse at present. */
json_t *cas_floor_lagging(const struct cas *c);

/* ---- cas_narrowing.c: the effect of a change that is not yet in force ---- */

enum cas_acl_change cas_change_of_record(const struct cas *c, const struct cas_record *next);
enum cas_acl_change cas_change_of_policy(const struct cas *c, const struct cas_policy *next);

/* ---- cas_login.c ---- */

/* False: it is no name of a client, and the answer is given. */
bool cas_name_is_valid(struct cas_turn *t, const char *name);
/* False: it is that, revoked, or not in the policy, and the answer is given. */
bool cas_name_may_log_in(struct cas_turn *t, const char *name, struct access *ret);
/* The batch is about to acknowledge a certificate for this client. */
void cas_note_certificate(struct cas *c, const char *name, struct cas_batch *b);
void cas_on_client(struct cas_turn *t);

/* ---- cas_client_orders.c, cas_client_list.c ---- */

/* The name stands in a record, the policy or the audit log. */
bool cas_name_is_known(struct cas *c, const char *name);
json_t *cas_client_json(const struct cas *c, const char *name);
void cas_on_clients(struct cas_turn *t);
void cas_on_client_order(struct cas_turn *t);
void cas_on_revoke(struct cas_turn *t);
/* Stages the end of the newest certificate of a client. */
bool cas_stage_certificate(struct cas *c, struct cas_record *r, struct cas_batch *b);

#endif
