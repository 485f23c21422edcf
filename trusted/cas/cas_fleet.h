// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_FLEET_H
#define TRUSTED_CAS_CAS_FLEET_H

/* The machines of a cluster and the invites that let them in: a value, stored as one row. */

#include "trusted/crypto/kdf.h"
#include "trusted/evidence/evidence.h"
#include "trusted/membership/default_workers.h"
#include "trusted/membership/register.h"

enum {
    CAS_MACHINES_MAX = 2 * CLUSTER_MAX,
    CAS_INVITES_MAX = 32,
    CAS_REPLACE_AFTER_S = 60,
    CAS_REPLACE_AFTER_MIN_S = 8, /* above CAS_LIVE_POLLS polls */
};

/* A node that may come back without the owner: it was enrolled (CAS-61) or evicted (CAS-65). */
struct cas_machine {
    struct register_wish place;
    uint8_t key_hash[EVIDENCE_KEY_HASH_LEN]; /* zeros: it is run by hand and has no key */
    uint64_t enrolled_s;
    struct machine_size size; /* by its own word; known only if it has taken a vacant seat */
};

struct cas_invite {
    uint8_t hash[SHA256_LEN]; /* of its secret */
    uint64_t until_s;
    uint32_t uses; /* that are left */
    bool for_machines, for_clients, for_cas;
    char client[NAME_MAX_LEN + 1]; /* the only name that may log in; "": any */
};

struct cas_fleet {
    uint32_t replace_after_s; /* 0: never */
    uint32_t machines_n, invites_n;
    struct cas_machine machine[CAS_MACHINES_MAX]; /* ascending by node */
    struct cas_invite invite[CAS_INVITES_MAX];
    /* Machines that were removed while their nodes were members, in case that is cancelled. They
     * have no rights. The oldest is first. */
    uint32_t removed_n;
    struct cas_machine removed[CLUSTER_MAX];
};

struct cas_batch;
void cas_fleet_put(struct cas_batch *b, const struct cas_fleet *f);
bool cas_fleet_read(struct cas_fleet *f, const json_t *row);

/* NULL: none. */
const struct cas_machine *cas_fleet_find(const struct cas_fleet *f, uint32_t node);
/* Adds the machine, or replaces the one of its node. False: there is no room. */
bool cas_fleet_set(struct cas_fleet *f, const struct cas_machine *m);
/* False: there was none. */
bool cas_fleet_forget(struct cas_fleet *f, uint32_t node);
/* As cas_fleet_forget, but cas_fleet_restore can undo it (MEM-41). False: nothing changes. */
bool cas_fleet_remove(struct cas_fleet *f, uint32_t node);
/* False: no such machine was removed, or there is no room. */
bool cas_fleet_restore(struct cas_fleet *f, uint32_t node);

/* "cores", "memory" */
struct machine_size cas_size_read(const json_t *from);
/* "node", "address", "control_port", "data_port" */
json_t *cas_place_json(const struct register_wish *w);
/* False unless the address is a literal and the ports leave room for the shards. */
bool cas_place_read(const json_t *from, uint32_t shards, struct register_wish *ret);

#endif
