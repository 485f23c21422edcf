// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_KEYS_CAS_KEYS_H
#define TRUSTED_CAS_KEYS_CAS_KEYS_H

/*
 * Rotation of the cluster's long-lived keys: CAS-43 to CAS-46, QRM-28. One row, meta/keys, has:
 *
 *   former_cas   [{"cert": PEM, "link": PEM}], the oldest first
 *   ca_ends      the CA step up to which the CAS goes on by itself; ca_hurries: without clients
 *   redis_cas    {hash of a CA: {"root": PEM, "cross": PEM}}
 *   wanted       {"keys": PEM, "need": m}: the holders of a root key that is still to be drawn
 *   superseded   [a box under each former root key]
 *   recipients   PEM of the recovery keys, if each of them opens the pack alone
 *   owner_at, root_at, root_version   when these were rotated last
 */

#include "trusted/config/cluster.h"
#include "trusted/crypto/key.h"

#include <jansson.h>
#include <openssl/types.h>

struct cas;
struct cas_turn;
struct cas_batch;
struct identity_name;

enum {
    CAS_FORMER_CAS_MAX = 8,
    CAS_FORMER_ROOTS_MAX = 8,
    CAS_ISSUED_MAX = 4096,
    CAS_ISSUED_ID_LEN = 24,
    CAS_ROTATION_STEPS = 3, /* of a CA: add, switch, retire */
    CAS_HURRIED_S = 15,     /* between switch and retire, for running clients to renew */
};

/* A client's certificate that the next commit acknowledges. */
struct cas_issued {
    char id[CAS_ISSUED_ID_LEN + 1]; /* "": there is none */
    uint64_t until_s, acl_version;
    bool is_client_only, is_owner;
};

/* ---- cas_keys.c ---- */

/* A copy of the row, to be changed. NULL: no memory, which fails the batch. */
json_t *cas_keys_copy(const struct cas *c);
/* Commits it with the batch, and takes it over. False: the answer is given. */
bool cas_keys_commit(struct cas_turn *t, json_t *next, struct cas_batch *b);
/* Appends `item` to a list of the row, which keeps the last `max`. Takes it over. */
bool cas_keys_append(json_t *row, const char *list, json_t *item, size_t max);
/* BAK-25. `own_pem` are keys that only open backups, or "". */
void cas_keys_set_recipients(json_t *row, const char *holders_pem, uint32_t need,
                             const char *own_pem);
/* False: the request's "recipients" are no public keys, and the answer is given. */
bool cas_keys_check_recipients(struct cas_turn *t);
void cas_on_recipients(struct cas_turn *t);
void cas_keys_describe(struct cas *c, json_t *to);
void cas_on_keys(struct cas_turn *t);
void cas_on_owner(struct cas_turn *t);

/* ---- cas_issued.c ---- */

void cas_issued_note(struct cas_turn *t, const struct identity_name *name, EVP_PKEY *key);
void cas_issued_put(struct cas_turn *t, struct cas_batch *b);
bool cas_issued_read(struct cas *c, const char *id, json_t *row);
/* Gives the request the name in its certificate of a retired CA, if we have certified that key. */
void cas_issued_recognize(struct cas_turn *t);
/* How many valid certificates of clients a TLS client would also accept from a server. */
uint64_t cas_issued_count_for_servers(const struct cas *c);

/* ---- cas_redis_ca.c ---- */

/* Leaves in the row `keys` one Redis CA for each of these CAs; `other_pem` may be NULL. False: no
 * memory. */
bool cas_redis_ca_update(json_t *keys, const char *ca_pem, const char *other_pem);
/* Creates them for a lifted state that has none. False: the answer is given. */
bool cas_redis_ca_ensure(struct cas_turn *t);
/* The cross-certificate of the CA that issues. */
const char *cas_redis_ca_cross(const struct cas *c);

/* ---- cas_root.c ---- */

bool cas_root_is_wanted(const struct cas *c);
/* Only while no other member counts. A failure breaks the CAS. */
enum err cas_root_rotate(struct cas *c, uint64_t now_s, struct explain *why);
/* Whether one of these boxes says that a later key has followed `root`. */
bool cas_root_is_superseded(const struct secret *root, const json_t *boxes);
void cas_on_root(struct cas_turn *t);
/* Carries the order out if the CAS has never had other members. */
void cas_root_advance(struct cas_turn *t);

#endif
