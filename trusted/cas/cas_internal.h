// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_INTERNAL_H
#define TRUSTED_CAS_CAS_INTERNAL_H

#include "common/hex.h"
#include "trusted/cas/cas.h"
#include "trusted/cas/cas_clock.h"
#include "trusted/cas/cas_disks.h"
#include "trusted/cas/cas_fleet.h"
#include "trusted/cas/cas_programs.h"
#include "trusted/cas/cas_refusals.h"
#include "trusted/cas/cas_troubles.h"
#include "trusted/cas/cas_zones.h"
#include "trusted/cas/clients/cas_clients.h"
#include "trusted/cas/group/cas_box.h"
#include "trusted/cas/keys/cas_keys.h"
#include "trusted/cas/recovery/cas_missed.h"
#include "trusted/cas/roster/cas_roster.h"
#include "trusted/config/condition.h"
#include "trusted/config/explain.h"
#include "trusted/control/identity.h"
#include "trusted/crypto/kdf.h"
#include "trusted/membership/healing.h"

/* The key exchange of a member of the CAS, or of a node's sessions. */
enum cas_exchange { CAS_EXCHANGE_UNKNOWN, CAS_EXCHANGE_CLASSICAL, CAS_EXCHANGE_HYBRID };

/* An incarnation that was given to a process, CAS-33. */
struct cas_claim {
    uint32_t incarnation;
    uint8_t key_hash[EVIDENCE_KEY_HASH_LEN]; /* of the process that has it */
    uint64_t at_s;
    uint64_t ca_step;                      /* that it has taken, CAS-41 */
    char program[2 * MEASUREMENT_LEN + 1]; /* as in struct cas_turn */
    struct cas_tee tee;
    uint64_t policy; /* the version that admitted it; 0: not recorded */
    /* Not stored: when it last showed its certificate (clock.steady_s), and how far it said it was.
     */
    uint64_t seen_s, installed;
    uint64_t copied;               /* groups, bits */
    uint32_t misses;               /* places in epoch `installed` that it cannot reach */
    bool reports_misses;           /* Early releases do not. */
    struct levels levels;          /* that its program knows, as it reported them */
    bool reports_keys, is_held_up; /* CAS-70 */
    bool needs_collection;         /* MEM-36 */
    uint64_t keys_lost, copied_keys;
    uint64_t acl_version; /* of the access list that it enforces */
    struct acl_gateways gateways;
    uint64_t shown_version; /* of the state of ours whose mark it showed last */
    struct node_memory memory;
    uint64_t enclave_used;
    uint64_t commits_in_one_tag, commits_across_tags, clients;
    enum cas_exchange sessions; /* classical if any is */
    bool is_hybrid;             /* Its last request came with a post-quantum key exchange. */
    bool outlives_losses;       /* it has reported since a member was lost */
    bool leaves;                /* it was told that it may end */
    uint64_t turn_until_s;      /* its machine may stop it until then, and no other may */
    uint8_t heir[EVIDENCE_KEY_HASH_LEN]; /* who wants its place, and since when */
    uint64_t heir_s;
    uint32_t renewals; /* that the audit log has not heard of, and the newest key */
    uint8_t newest[EVIDENCE_KEY_HASH_LEN];
};

/* How often the CAs that are trusted have changed, and when they did last. */
struct cas_ca_step {
    uint64_t n, at_s;
};

struct cas_las {
    char name[NAME_MAX_LEN + 1];
    enum attest_kind kind;
    enum attest_vtpm vtpm;
    bool is_debug;
    uint8_t *spki; /* heap */
    size_t spki_n;
    uint64_t until_s;
};

/* A client's key that another one has followed, CAS-42. */
struct cas_former {
    uint8_t key_hash[EVIDENCE_KEY_HASH_LEN], next[EVIDENCE_KEY_HASH_LEN];
    uint64_t at_s, until_s; /* when it was followed; when its certificate ends */
};

struct cas_nonce {
    uint8_t id[16];
    uint64_t until_s;
};

/* Since when a member's silence counts (clock.steady_s). */
struct cas_watch {
    uint32_t incarnation;
    uint64_t since_s;
};

enum { CAS_BACKUP_NAME_MAX = 96, CAS_BACKUP_STEPS = 5 };

struct cas_backup_failure {
    uint64_t at_s, steady_s; /* of the clock, at the last report */
    struct explain why;      /* empty: the step has not failed */
};

/* cas_gateway_reports.c. Times are clock.steady_s. */
struct cas_reports {
    json_t *rows;                   /* may be NULL */
    uint64_t until_s, keys_until_s; /* Gateways are asked for reports, and for keys in them. */
    uint64_t demanded_s;            /* The present demand has begun then. */
    uint64_t polled_s;              /* A gateway has last asked for it then. 0: never. */
    uint64_t full_until_s;          /* A report that was evicted would still count. */
};

struct cas {
    struct cas_store *store;
    struct cas_policy *policy;
    char *policy_text; /* cas_secret_free */
    struct cas_strictest strictest;
    struct pki_pair ca;       /* issues */
    struct pki_pair ca_other; /* is trusted, too: the next one, or without a key the former one */
    struct cas_ca_step ca_step;
    uint64_t ca_until_s;        /* when the certificate of `ca` expires */
    char *ca_bundle;            /* certificates of both, and the links from former ones */
    X509_STORE *ca_anchors;     /* both certificates, parsed */
    json_t *keys, *issued;      /* cas_keys.h; may be NULL */
    json_t *gateways;           /* cas_gateway_list.c; may be NULL */
    struct cas_reports reports; /* not stored */
    json_t *gateway_roll;       /* cas_gateway_roll.c; may be NULL; not stored */
    struct config_register reg;
    uint64_t gathers_until_s;               /* of clock.steady_s (GROW-18) */
    struct cluster cluster;                 /* what it hands out: register_latest */
    char *cluster_text, *cluster_signature; /* base64 */
    struct cas_trouble troubles[CLUSTER_MAX];
    struct cas_refusal refusals[CAS_REFUSALS_MAX];
    bool level_held;     /* the owner has asked that the level wait, LVL-3 */
    uint32_t to_replace; /* the incarnation that `healing` chose at this request */
    json_t *annex; /* rows inside meta/owner, in a state that is not lifted yet; may be NULL */
    uint32_t claims_n;
    struct cas_claim claim[CLUSTER_MAX]; /* of members of `cluster` */
    struct cas_watch watch[CLUSTER_MAX]; /* by place; not stored */
    struct healing healing;              /* not stored */
    struct cas_fleet fleet;
    struct cas_programs programs;
    struct cas_disks disks;
    json_t *platform; /* files of software evidence for enrolled machines; may be NULL */
    struct cas_clock clock;
    uint64_t backup_at_s, backup_tried_s; /* clock.time_s; only the first is stored */
    uint64_t backup_seen_s; /* clock.steady_s when the last one was found in place; not stored */
    uint64_t backup_broken; /* objects that the last attempt has found broken; not stored */
    char backup_verified[CAS_BACKUP_NAME_MAX];      /* BAK-15; stored with backup_at_s */
    char backup_before_shrink[CAS_BACKUP_NAME_MAX]; /* BAK-17; likewise */
    struct cas_backup_failure backup_failures[CAS_BACKUP_STEPS]; /* not stored */
    uint8_t owner_hash[EVIDENCE_KEY_HASH_LEN];
    uint32_t las_n;
    struct cas_las las[CAS_LAS_MAX];
    struct cas_clients clients;
    uint32_t former_n;
    struct cas_former former[CAS_FORMER_MAX];
    struct cas_seats seats;
    json_t *seat_zones;                               /* cas_zones.h; may be NULL */
    struct cas_self self;                             /* not stored */
    struct cas_id present[CAS_SEATS_MAX];             /* the processes that answer; not stored */
    enum cas_files files, files_of[CAS_SEATS_MAX];    /* ours, and the other members'; not stored */
    enum cas_exchange exchange_of[CAS_SEATS_MAX];     /* as the other members say; not stored */
    struct cas_claimant seat_claimant[CAS_SEATS_MAX]; /* only the times; not stored */
    json_t *pack, *capsule;                           /* may be NULL; the capsule is not stored */
    uint64_t alone_from;                              /* QRM-26; 0: the line began with witnesses */
    uint64_t line_from;                               /* the version that was recovered; 0: none */
    struct cas_missed missed;
    struct cas_roster roster;
    uint64_t audit_n;
    uint8_t audit_head[SHA256_LEN];
    struct secret nonce_key; /* dies with the process: nonces of a former one are void */
    struct cas_nonce nonce[CAS_NONCES_MAX];
    uint32_t nonce_at;
    struct collateral_keeper *collateral; /* borrowed; may be NULL */
    struct attest_verdict verdict;        /* too large for a stack */
    struct cas_care care;                 /* not stored */
    bool broken, rolled_back;
    struct explain broken_why;
};

/* One request while it is handled. */
struct cas_turn {
    struct cas *c;
    const struct cas_request *r;
    struct cas_response *to;
    json_t *body; /* of the request; NULL: none */
    bool has_key;
    uint8_t key_hash[EVIDENCE_KEY_HASH_LEN]; /* of the key shown in TLS */
    bool has_name;                           /* a certificate of our CA, in date */
    bool is_late;                            /* of our CA, and out of date */
    struct identity_name name;               /* in either */
    char program[2 * MEASUREMENT_LEN + 1]; /* what its proof measured, in hex; "": a whole guest */
    struct cas_tee tee;                    /* of its proof */
    json_t *record;                        /* of its proof, for the roster */
    bool by_emergency;                     /* its evidence met only the emergency rules */
    bool is_recognized;                    /* has_name, by CAS-45 */
    bool is_operator;                      /* It was permitted by cas_operator_may. */
    bool is_backup_reader;                 /* It has proved the role `backup`. */
    struct cas_issued issued;
};

/* ---- answers, cas_answer.c ---- */

/* Takes the members of `body` over. */
void cas_answer(struct cas_turn *t, unsigned status, json_t *body);
/* {"error":{"code":...,"message":...}}, and the line for the log. */
__attribute__((format(printf, 4, 5))) void cas_refuse(struct cas_turn *t, unsigned status,
                                                      const char *code, const char *format, ...);
/* Such an answer without a line for the log. */
struct cas_response cas_error(unsigned status, const char *code, const char *message);
/* Who asks, for logs: the owner, the name in a certificate, or "somebody unproven". */
const char *cas_who(const struct cas_turn *t, char to[static 96]);
/* False, and the answer is given, unless the owner's key is shown, or the operator's for one of the
 * few requests that it may make. */
bool cas_is_owner(struct cas_turn *t);
/* cas_operator.c. The first gives no answer; the second names the caller for the audit log. */
bool cas_operator_may(struct cas_turn *t);
bool cas_shows_operator_key(const struct cas_turn *t);
const char *cas_actor(const struct cas_turn *t);
/* A member of the request; NULL and an answer when it is missing or no string. */
const char *cas_text(struct cas_turn *t, const char *key);
/* A member of an object; 0 unless it is a number that fits. */
uint32_t cas_number(const json_t *object, const char *key);

/* ---- records: cas_batch.c and cas_commit.c write them, cas_records.c reads them ---- */

enum { CAS_HASH_SHOWN = 16 }; /* digits of a key's hash in the log */
enum { CAS_BATCH_MAX = 2 * CLUSTER_MAX + 8 };

/* CAS-90: the entries of the audit log that stay, and at least so many names of former states. */
enum { CAS_ENTRIES_KEPT = 100000, CAS_NAMES_KEPT = 1024 };

/* Texts with a secret in them are of OpenSSL's heap, which avocado-cas has where nobody else reads.
 * NULL is allowed. */
static inline void cas_secret_free(char *text)
{
    OPENSSL_clear_free(text, text == NULL ? 0 : strlen(text) + 1);
}

/* Rows of one commit. */
struct cas_batch {
    size_t n;
    bool failed;
    struct cas_row row[CAS_BATCH_MAX];
    uint8_t next_head[SHA256_LEN]; /* of the audit chain, if it grew */
    uint64_t audit_n;
};

/* The hash of an entry: of the one before, and of this one's text without its own hash. */
void cas_audit_chain(const uint8_t prev[static SHA256_LEN], const json_t *entry,
                     uint8_t ret[static SHA256_LEN]);
void cas_batch_start(const struct cas *c, struct cas_batch *b);
/* Takes `value` over; NULL: removes the row. */
void cas_batch_put(struct cas_batch *b, const char *table, const char *id, json_t *value);
/* The next entry of the audit chain, CAS-25. */
__attribute__((format(printf, 5, 6))) void cas_batch_audit(struct cas_batch *b, uint64_t now_s,
                                                           const char *what, const char *who,
                                                           const char *format, ...);
/* Writes; wipes and frees the batch in any case. IO: nothing was done; INDETERMINATE: that is known
 * after the next start alone. Nothing may be acknowledged after either. */
enum err cas_batch_commit(struct cas *c, struct cas_batch *b, struct explain *why);
void cas_batch_free(struct cas_batch *b);
/* cas_batch_commit for a request, with what waited for a commit: the time, renewals of members.
 * Answers 503
 * itself on failure. */
bool cas_commit(struct cas_turn *t, struct cas_batch *b);

/* With the strictest rules that it leaves in force. */
void cas_put_policy(struct cas_batch *b, const char *text, const struct cas_strictest *strictest);
void cas_put_epoch(struct cas_batch *b, const char *yaml, const char *signature);
void cas_put_register(struct cas_batch *b, const struct config_register *r);
void cas_put_claim(struct cas_batch *b, const struct cas_claim *claim);
void cas_remove_claim(struct cas_batch *b, uint32_t incarnation);
void cas_put_las(struct cas_batch *b, const struct cas_las *las);
/* From the store, or from the rows of a core. */
enum err cas_read_records(struct cas *c, json_t *core_rows, struct explain *why);

/* ---- the parts ---- */

static inline uint64_t cas_later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* The step of CAS-41 that retires the CA which issues now. */
static inline uint64_t cas_ca_retiring_step(const struct cas *c)
{
    return ((c->ca_step.n + 1) / CAS_ROTATION_STEPS + 1) * CAS_ROTATION_STEPS;
}

/* Whether the process in this seat answers. */
static inline bool cas_seat_is_live(const struct cas *c, int place)
{
    return c->present[place].hex[0] != '\0';
}

static inline enum cas_exchange cas_seat_exchange(const struct cas *c, int place)
{
    if (cas_id_is(&c->seats.at[place].id, &c->self.seat)) {
        return c->self.has_hybrid ? CAS_EXCHANGE_HYBRID : CAS_EXCHANGE_CLASSICAL;
    }
    return cas_seat_is_live(c, place) ? c->exchange_of[place] : CAS_EXCHANGE_UNKNOWN;
}

/* `c` becomes what a start from this core would give; or from what its store holds now. */
enum err cas_take_core(struct cas *c, const json_t *core, struct explain *why);
enum err cas_reload(struct cas *c, struct explain *why);
/* Fills in what the certificate of the request says. */
void cas_look_at_peer(struct cas_turn *t);

/* SHA-512/256 of a public key; false: no memory, or no key. */
bool cas_hash_key(EVP_PKEY *key, uint8_t ret[static EVIDENCE_KEY_HASH_LEN]);
/* Signs a configuration; both results are heap strings. */
enum err cas_sign_cluster(const struct pki_pair *ca, const struct cluster *cluster, char **ret_yaml,
                          char **ret_signature, struct explain *why);

/* cas_ca.c: CAS-41 */
enum err cas_ca_make(uint64_t now_s, struct pki_pair *ret, struct explain *why);
bool cas_ca_set_bundle(struct cas *c); /* false: no memory */
/* Was this certificate issued by one of the CAs? Dates apart. */
bool cas_ca_issued(const struct cas *c, X509 *cert);
void cas_ca_put(struct cas_batch *b, const struct pki_pair *ca, const struct pki_pair *other,
                struct cas_ca_step step);
/* Of a member's request. It also takes the next step of a rotation, if that is due (CAS-43). */
void cas_ca_heard(struct cas_turn *t);
void cas_ca_describe(struct cas *c, json_t *to);
void cas_on_ca(struct cas_turn *t);
/* cas_register.c: CAS-50 to CAS-54. Stores `next`, which is c->reg with something done to it, goes
 * as many steps further as can be gone, and signs what is handed out then; with it the other rows
 * of the batch, which is freed in any case. False: the answer is given, and nothing has changed. */
bool cas_register_commit(struct cas_turn *t, struct config_register *next, struct cas_batch *b);
/* The same with the fleet. */
struct cas_change {
    struct config_register reg;
    struct cas_fleet fleet;
};
struct cas_change cas_change_start(const struct cas *c);
/* cas_fleet_set; a full fleet first forgets the absent machine that was enrolled longest ago. */
bool cas_change_set_machine(struct cas_change *next, const struct cas_machine *m);
bool cas_change_commit(struct cas_turn *t, struct cas_change *next, struct cas_batch *b);
/* The member of the configuration to hand out that is the node; NULL: none. */
const struct cluster_member *cas_find_member(const struct cluster *c, json_int_t node);
/* The lowest number that no member, wish or machine has. */
uint32_t cas_free_node(const struct cas *c);
struct cas_claim *cas_find_claim(struct cas *c, uint32_t incarnation);
/* A member has shown itself. */
void cas_seen(struct cas_turn *t);
/* It has not for so long that another process may take its node over. */
bool cas_is_silent(const struct cas_turn *t, const struct cas_claim *claim);
/* How often members look for news, in seconds. */
uint32_t cas_poll_s(const struct cas *c);
/* True: is the certificate still one of somebody who belongs here? Else the answer is given. */
bool cas_is_current(struct cas_turn *t);
/* CAS-23: false, and the answer is given, if we are not what a member has seen of us. */
bool cas_check_seen(struct cas_turn *t);

/* cas_reach.c, cas_health.c */
struct reach cas_reach(struct cas *c);
/* Whether another live member says that it reaches this one, which therefore runs. */
bool cas_is_reached(struct cas *c, const struct cluster_member *m);
/* It has missed CAS_LIVE_POLLS polls while we were listening. */
bool cas_is_quiet(const struct cas *c, const struct cas_claim *claim);
/* Before a request counts as a sign of life. While no majority is heard, nobody's silence counts:
 * it may be the CAS that is cut off. */
void cas_watch(struct cas *c);
/* CAS-70: notes what a member reports of its keys. */
void cas_hear_keys(struct cas_claim *claim, const json_t *report);
/* The places of the live members that have lost keys. */
uint32_t cas_damaged(struct cas *c);
/* Evicts at most one member. False: the answer is given. */
bool cas_heal(struct cas_turn *t);
void cas_describe_state(struct cas *c, const struct reach *r, json_t *to);
void cas_describe_member(struct cas *c, const struct reach *r, uint32_t place, json_t *to);
void cas_on_health(struct cas_turn *t);

/* cas_invite.c, cas_enroll.c. Where these return false, the answer is given. */
/* These count a use of the request's invite in `next`. */
bool cas_invite_use_for_machine(struct cas_turn *t, struct cas_fleet *next,
                                char ret_who[static 96]);
/* Returns the name to certify, or NULL. */
const char *cas_invite_use_for_client(struct cas_turn *t, struct cas_fleet *next, const char *name,
                                      char ret_who[static 96]);
void cas_invite_hash(const char *secret, uint8_t ret[static SHA256_LEN]);
/* Drops the invites that name this client. False: there were none. */
bool cas_invite_drop_for(struct cas_fleet *f, const char *client);
bool cas_invite_use_for_cas(struct cas_turn *t, struct cas_fleet *next, char ret_who[static 96]);
/* How many machines the founding still waits for. */
uint32_t cas_vacancies(const struct cas *c);
bool cas_is_founded(struct cas_turn *t);
/* If the node was evicted, it is wanted again. */
bool cas_take_back(struct cas_turn *t, uint32_t node);
void cas_on_invite(struct cas_turn *t);
void cas_on_invites(struct cas_turn *t);
void cas_on_issuer(struct cas_turn *t);
/* The enrolled machine that asks; NULL: it is none. */
const struct cas_machine *cas_machine_of_key(const struct cas_turn *t);
void cas_on_enroll(struct cas_turn *t);
void cas_on_place(struct cas_turn *t);

/* cas_limits.c: GROW-2 */
void cas_limits_hear(struct cas_claim *claim, const json_t *report);
void cas_limits_describe(const struct cas *c, json_t *to);
void cas_limits_describe_member(const struct cas_claim *claim, json_t *to); /* NULL is allowed */
/* Proposes in `next` the limits that `policy` changes, if any. False: the answer is given. */
bool cas_limits_propose(struct cas_turn *t, const struct cas_policy *policy,
                        struct config_register *next);
/* Whether `avocado grow` could put these limits in force. POLICY */
enum err cas_limits_check_growth(struct cas *c, const struct cluster *wanted, struct explain *why);
/* Whether all members have the memory for so many groups. POLICY */
enum err cas_limits_check_split(struct cas *c, const struct cluster *next, struct explain *why);
/* Whether every node has the threads and the sessions for so many workers. POLICY */
enum err cas_limits_check_workers(struct cas *c, uint32_t workers, struct explain *why);
/* GROW-4. POLICY: *why names the key. */
enum err cas_policy_has_effect(const struct cas *c, const struct cas_policy *next,
                               struct explain *why);

/* cas_level.c. Where these return false, the answer is given. */
/* The levels that the request says its sender knows; without any, only level 0. */
bool cas_level_read(struct cas_turn *t, struct levels *ret);
/* LVL-5: can the sender work at the level of the cluster? */
bool cas_level_admits(struct cas_turn *t);
/* LVL-3: proposes the next level in `next`, if every member knows it and nobody holds it back. */
void cas_level_raise(struct cas_turn *t, struct config_register *next, struct cas_batch *b);
void cas_level_describe(const struct cas *c, json_t *to);
void cas_on_level(struct cas_turn *t);
/* older/cas_lift.c, LVL-9. Returns false, and has answered, if the state stays below the floor. */
bool cas_lift(struct cas_turn *t);
/* older/: after a state is loaded; and whether the audit log has a certificate of this name. */
void cas_complete_level_0(struct cas *c);
bool cas_log_names_client(struct cas *c, const char *name);

/* cas_annex.c: LVL-8. cas_store_commit for a state with an annex, and cas_store_read of one. */
enum err cas_annex_commit(struct cas *c, const struct cas_batch *b, struct explain *why);
enum err cas_annex_each(json_t *annex, cas_store_each each, void *ctx);

/* For cas_store_each, IO if memory runs out: puts a row into an annex or removes it from there;
 * appends it to a struct cas_rows. */
enum err cas_annex_enter(void *annex, const struct cas_row *row);
struct cas_rows {
    struct cas_row *row; /* heap; the values are borrowed */
    size_t n;
};
enum err cas_rows_append(void *rows, const struct cas_row *row);

/* cas_admit.c */
void cas_seats_put(struct cas_batch *b, const struct cas_seats *s);
void cas_seats_describe(const struct cas *c, json_t *to);
uint64_t cas_term(const struct cas *c); /* of the state */
void cas_on_seat(struct cas_turn *t);
void cas_on_seat_files(struct cas_turn *t);
void cas_on_unseat(struct cas_turn *t);

/* cas_capsule.c. A core is what cas_store_read_core gives: {"version": N, "rows": as in an
 * annex}. */
enum err cas_core_read(struct cas_store *store, json_t **ret, struct explain *why);
bool cas_may_share_root(struct cas_turn *t); /* false: the answer is given */
void cas_capsule_attach(struct cas_turn *t);
/* QRM-27: the incarnation whose disk has this token; 0: none. */
uint32_t cas_witness_of_token(const struct cas *c, const json_t *token);
void cas_on_holders(struct cas_turn *t);

/* cas_line.c */
struct cas_line {
    uint64_t number;
    uint8_t name[CAS_MARK_LEN];
    json_t *core;                         /* the newest state, */
    struct cluster base;                  /* and the newest configuration */
    uint8_t owner[EVIDENCE_KEY_HASH_LEN]; /* zeros: as before */
    const char *by;
    bool is_alone;
};
void cas_line_mark(const struct cas *c, const struct cas_line *l,
                   char ret[static 2 * CAS_MARK_LEN + 1]);
/* `c` has taken l->core. */
enum err cas_line_begin(struct cas *c, const struct cas_line *l, uint64_t now_s,
                        struct explain *why);
/* QRM-26: somebody has seen a state that our line, at version `ours`, should have begun with. */
bool cas_line_has_missed(const struct cas *c, uint64_t ours, uint64_t seen);

/* cas_clock_keep.c: CAS-28 */
void cas_clock_put(struct cas_batch *b, const struct cas_clock *c);
void cas_clock_take(struct cas_clock *c, const json_t *row);

/* cas_gateway_list.c: CAS-81 */
/* Records the gateway that has just attested. `previous` is the key that it had before, or NULL. */
void cas_gateways_add(struct cas_turn *t, const char *host, EVP_PKEY *previous,
                      struct cas_batch *b);
/* ACL-19: until when the gateway of this row needs no new evidence; 0: it needs some now. */
uint64_t cas_gateways_attested_until(const struct cas *c, const json_t *row);
/* Whether all that are live have been sent at least this version of the access list. */
bool cas_gateways_have(const struct cas *c, uint64_t acl_version);
void cas_gateways_hear(struct cas_turn *t);
/* The row of the attested gateway that asks, or NULL. */
json_t *cas_gateways_find(const struct cas_turn *t);
bool cas_gateways_is_live(const struct cas *c, const json_t *row);
/* ROS-7: why the policy no longer accepts the gateway that asks, or NULL. */
const char *cas_gateways_refusal(const struct cas_turn *t);
/* ROS-7: whether its certificates have been ended. */
bool cas_gateways_is_expelled(const struct cas_turn *t);
bool cas_gateways_read(struct cas *c, const char *id, json_t *row);
void cas_gateways_describe(const struct cas *c, json_t *to);
/* QRM-36: the key "gateway" of a node whose supervisor has no key, and so does not report. */
void cas_gateways_describe_node(const struct cas *c, const struct cluster_member *m, json_t *to);

/* cas_gateway_reports.c: CAS-91. What gateways are to report: "figures", "keys" or NULL. */
const char *cas_reports_demand(struct cas *c);
/* LOG-11: the names of the gateways that cannot write the access log. */
json_t *cas_reports_log_stalled(const struct cas *c);
/* Who asks: "client NAME" or "host NAME". NULL: it may not report, and the answer is given. */
json_t *cas_reports_reporter(struct cas_turn *t);
/* The start of a text that a gateway has chosen, fit for a terminal. */
json_t *cas_reports_plain_name(const char *given);
/* Drops the report with the "id" and "reporter" of `process`. */
void cas_reports_remove(struct cas *c, const json_t *process);
void cas_on_gateway_report(struct cas_turn *t);
void cas_on_gateway_reports(struct cas_turn *t);

/* clients/cas_gateway_roll.c: CAS-95 */
void cas_on_gateway_roll(struct cas_turn *t);
/* Takes note of a poll. False: the gateway is unknown, and should introduce itself. */
bool cas_gateway_roll_hear(struct cas_turn *t);
void cas_gateway_roll_describe(const struct cas *c, json_t *to);

/* BAK-12: whether the client `backup` is reserved for an attested program. Without that role, a
 * backup takes the owner's key, which an untrusted host does not have. */
static inline bool cas_backup_needs_attestation(const struct cas *c)
{
    return c->policy->role[CAS_ROLE_BACKUP].given;
}

/* cas_backup.c */
/* BAK-24: whether the request has the pass of a member whose machine may take backups. */
bool cas_backup_is_by_member(const struct cas_turn *t);
void cas_on_backup(struct cas_turn *t);
void cas_on_backup_reader(struct cas_turn *t);
void cas_backup_describe(const struct cas_turn *t, bool is_owner, json_t *to);

/* cas_emergency.c: CAS-13. POLICY: the emergency of `next` would last too long. */
enum err cas_emergency_check(const struct cas *c, const struct cas_policy *next,
                             struct explain *why);
void cas_emergency_audit(const struct cas *c, const struct cas_policy *next, struct cas_batch *b);
void cas_emergency_describe(const struct cas *c, json_t *to);

/* cas_strictest.c: CAS-12 */
void cas_strictest_put(struct cas_batch *b, const struct cas_strictest *s);
bool cas_strictest_read(struct cas_strictest *s, const json_t *row);

/* cas_former.c: CAS-42. The client's key that is shown in TLS gets this successor: logged and
 * stored. False: it may not, and the answer is given. */
bool cas_former_follow(struct cas_turn *t, EVP_PKEY *next);
/* The owner certifies this key himself: it is as good as new. */
void cas_former_pardon(struct cas *c, struct cas_batch *b, EVP_PKEY *key);
bool cas_former_take(struct cas *c, const char *id, const json_t *row);

/* cas_nonce.c: CAS-30. Times are clock.steady_s. */
void cas_nonce_make(const struct cas *c, uint64_t now_s, uint8_t ret[static EVIDENCE_NONCE_LEN]);
bool cas_nonce_is_good(const struct cas *c, uint64_t now_s,
                       const uint8_t nonce[static EVIDENCE_NONCE_LEN], const char **ret_why);
void cas_nonce_use(struct cas *c, uint64_t now_s, const uint8_t nonce[static EVIDENCE_NONCE_LEN]);

/* cas_judge.c: has this process proved that it may have the role? False: the answer is given.
 * *ret_by is "evidence of snp" or "LAS 'x'". */
bool cas_judge(struct cas_turn *t, enum cas_role_kind kind, enum attest_kind *ret_kind,
               char ret_by[static 96]);

void cas_on_challenge(struct cas_turn *t);
void cas_on_join(struct cas_turn *t);
void cas_on_las(struct cas_turn *t);
void cas_on_gateway(struct cas_turn *t);
void cas_on_gateway_update(struct cas_turn *t);
void cas_on_edition(struct cas_turn *t);
void cas_on_renew(struct cas_turn *t);
void cas_on_config(struct cas_turn *t);
void cas_on_policy(struct cas_turn *t);
void cas_on_epoch(struct cas_turn *t);
void cas_on_report(struct cas_turn *t);
void cas_on_turn(struct cas_turn *t);
void cas_on_member(struct cas_turn *t);
/* Where the cluster stands, with the configuration to hand out. */
json_t *cas_standing_json(struct cas *c);
void cas_on_members(struct cas_turn *t);
void cas_on_audit(struct cas_turn *t);
void cas_on_admission(struct cas_turn *t);
void cas_on_policy_text(struct cas_turn *t);

/* Adds "certificate" for the key shown in TLS. False: the answer is given. */
bool cas_issue(struct cas_turn *t, const struct identity_name *name, EVP_PKEY *key, json_t *to);
bool cas_issue_for(struct cas_turn *t, const struct identity_name *name, EVP_PKEY *key,
                   uint32_t lifetime_s, json_t *to);
/* Configuration, CA, versions: what every member of the cluster may know. */
json_t *cas_public(const struct cas *c);
/* The public key in the request, or NULL and an answer. */
EVP_PKEY *cas_read_key(struct cas_turn *t);

/* cas_care.c: of a report. */
void cas_care_hear(const struct cas_turn *t);

#endif
