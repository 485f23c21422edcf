// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_RENEWAL_H
#define DAEMONS_REPLICA_RENEWAL_H

/*
 * What a replica that joined through the CAS keeps asking it, in a thread of its own: its
 * certificate is renewed at half of its life and whenever the CAs that are trusted change, the
 * access list and newer configurations are fetched, the CAS is told how far we are,
 * and the highest state version that we have seen, so that it notices when it was rolled back.
 * Nobody waits for any of it. CAS-23, CAS-36, CAS-39, CAS-41, CAS-51
 */

#include "daemons/replica/join.h"
#include "trusted/control/control.h"

struct renewal;

/* How far this member is, MEM-4 and MEM-7. */
struct renewal_standing {
    uint64_t installed;           /* all shards work under this epoch */
    uint64_t copied;              /* groups (bits) that are copied in it */
    bool leaves;                  /* it wants to end, MEM-14 */
    uint64_t leaving_mark;        /* disk_leaving_mark: a new one is reported at once */
    uint32_t misses;              /* places of the members that it cannot reach */
    bool has_records, is_blocked; /* TXN-18 */
    uint64_t keys, internal_keys, keys_lost, copied_keys, tombstones, host_used,
        host_limit; /* CAS-70 */
    /* For the status that the CAS gives, CAS-64. */
    uint64_t enclave_used, enclave_limit, groups_lacking;
    uint64_t compared_keys, finished_keys;
    uint32_t groups_n; /* MEM-40: the bytes of values in those groups whose size it knows */
    uint64_t groups_sized, group_bytes[GROUPS_MAX];
    struct {
        uint64_t host_bytes, enclave_bytes, disk_garbage_bytes, group_bytes[GROUPS_MAX];
    } pinned; /* the sum of the shards' struct replica_pinned */
    uint64_t commits_in_one_tag, commits_across_tags, clients; /* for planning a split */
    uint32_t classical_sessions;                               /* CTL-20 */
    enum err copy_err;
    bool is_eviction_blocked;
    struct node_memory memory;    /* GROW-2 */
    struct acl_gateways gateways; /* ACL-17 */
};

json_t *renewal_standing_json(const struct renewal_standing *s);

/* What the CAS has last said of the other members (MEM-35). */
struct renewal_others {
    uint64_t progress; /* changes while one of them loads or copies */
    uint32_t starting; /* places of those that have joined, and have no connections yet */
};

/* What the CAS says to a member that wants to end. */
enum renewal_leave {
    RENEWAL_UNASKED = 0,
    RENEWAL_MUST_STAY,
    RENEWAL_MAY_LEAVE, /* also if the CAS does not answer, or is one that does not know the question
                        */
};

/* Heap: the certificates of the CAs, and the configuration as the CAS signs it now. */
struct renewal_trust {
    char *ca_pem, *config;
    uint8_t *sig;
    size_t sig_n;
};
void renewal_trust_free(struct renewal_trust *t);

/* What is new since the last time; the taker's. */
struct renewal_news {
    struct identity *identity;    /* NULL: none */
    struct renewal_trust trust;   /* with an identity */
    struct acl *acl;              /* NULL: none */
    struct cluster_signed config; /* text.n == 0: none; the taker's */
};

/* Takes over what the joining left in *from, except its identity and configuration, which the
 * caller keeps. `via`: NULL, or how its requests travel; then the CAS's host becomes a literal. IO
 */
enum err renewal_start(struct join *from, const struct https_via *via, struct renewal **ret,
                       struct explain *why);
/* Readable when there is news. */
int renewal_fd(const struct renewal *k);
/* By the thread that owns the control machine. */
void renewal_take(struct renewal *k, struct renewal_news *ret);
/* To be told to the CAS, now and until it has heard it. */
void renewal_report(struct renewal *k, const struct renewal_standing *now,
                    const struct cluster *cluster);
/* Since the last report that said `leaves`; a member that must stay is asked for again and again.
 */
enum renewal_leave renewal_leave(struct renewal *k);
/* From the first call on, the CAS is asked more often. */
struct renewal_others renewal_await_others(struct renewal *k);
/* Waits for a request under way: two seconds, or up to ten if the CAS is slow. NULL is allowed. */
void renewal_stop(struct renewal *k);

#endif
