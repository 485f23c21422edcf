// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CAS_HOME_H
#define DAEMONS_CAS_CAS_HOME_H

/*
 * How avocado-cas comes by its state: from its disk, from the other members, or by a recovery.
 * These files lie beside the state (docs/internals/protocol/quorum.md):
 *
 *   STATE.invite   lets a machine without a state join
 *   STATE.recover  asks for a recovery, and then holds its code
 *   STATE.pass     lets the supervisor of this CAS report to the group (CAS-69), and lets the CAS
 *                  return with a new seal key (QRM-11)
 *   STATE.removed  the owner has removed this member
 */

#include "trusted/cas/recovery/cas_recovery.h"
#include "trusted/https/https.h"

enum { CAS_SEAL_KEY_MAX = 4096 };

struct cas_home {
    const char *state, *anchor;
    const char *ca_file;                    /* may be NULL */
    const char *operator_file;              /* likewise */
    bool owns_operator_file;                /* It has no other key than the operator's. */
    const struct evidence_source *evidence; /* may be NULL */
    struct collateral_keeper *collateral;
    struct cas_self self;
    struct evidence own_evidence; /* which `self` borrows */
    struct secret seal_key;
    /* A key file beside the state is written again with it. `path` is NULL for any other key. */
    struct {
        const char *path;
        uint8_t bytes[CAS_SEAL_KEY_MAX];
        size_t n;
    } key_file;
    enum cas_files files;
    uint64_t files_lost_ms, rewrite_at_ms;
    bool is_key_of_processor, is_guest;
    json_t *founded_with; /* CAS-2; NULL unless this process founded the cluster */
    struct cas_store *store;
    struct cas *cas;
    struct cas_recovery *recovery; /* NULL: none is going on */
    struct cas_guest *guest;       /* not NULL while a guest has no state, cas_guest.h */
    struct cas_id code;
    uint64_t published; /* the state version that the files are of */
};

bool cas_home_has(const struct cas_home *h, const char *suffix);
/* Sets `store` and `cas`, or begins a recovery. It waits for a group that does not answer. */
enum err cas_home_open(struct cas_home *h, struct explain *why);
/* QRM-36: sets both if the state on disk opens. Otherwise it is left for cas_home_take_root. */
enum err cas_home_resume(struct cas_home *h, bool *ret_has_state, struct explain *why);
/* Sets `cas` from `store`, which may be empty. */
enum err cas_home_load(struct cas_home *h, struct explain *why);
/* Sets a `cas` that has no state yet. `store` may be NULL. */
enum err cas_home_begin_blank(struct cas_home *h, struct cas_store *store, struct explain *why);
/* Sets `recovery`, `code` and a blank `cas`. */
enum err cas_home_begin_recovery(struct cas_home *h, struct explain *why);
/* QRM-10: one attempt, which blocks. It reads only `state`, `evidence` and `self`. */
enum err cas_home_ask_for_seat(const struct cas_home *h, const struct https_peer *others,
                               struct secret *ret_root, struct explain *why);
/* Sets `store`: to the state that lies here if it opens with this key, else to an empty one. */
enum err cas_home_take_root(struct cas_home *h, const struct secret *root, struct explain *why);
/* Tells h->cas who it is. */
void cas_home_introduce(struct cas_home *h);
/* QRM-28: fetches the present root key with evidence, and opens an empty state under it. */
enum err cas_home_rejoin(struct cas_home *h, struct explain *why);
void cas_home_close(struct cas_home *h);

/* Keeps the pack, the addresses of the members and the operator's key up to date. */
void cas_home_publish(struct cas_home *h);
/* CAS-92: writes the state again if its files are gone. Call it before and after each event. */
void cas_home_guard(struct cas_home *h);
/* Whoever can read STATE.recover learns the TLS key of the recovery, and may give it orders. IO */
enum err cas_home_show_code(const struct cas_home *h,
                            const uint8_t key_hash[static EVIDENCE_KEY_HASH_LEN],
                            struct explain *why);
void cas_home_end_recovery(const struct cas_home *h);
void cas_home_note_removal(const struct cas_home *h);

#endif
