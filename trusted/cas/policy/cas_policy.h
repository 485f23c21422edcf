// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_POLICY_CAS_POLICY_H
#define TRUSTED_CAS_POLICY_CAS_POLICY_H

/*
 * What the owner of a cluster wants: which code may take which role on which platforms, who is a
 * member, what clients may do. YAML with a strict schema; complaints name lines. CAS-10 and
 * following, docs/internals/protocol/cas.md.
 */

#include "trusted/access/access.h"
#include "trusted/attest/attest.h"
#include "trusted/config/gateway_users.h"
#include "trusted/evidence/measure.h"

#include <jansson.h>

enum {
    CAS_POLICY_TEXT_MAX = 480 << 10, /* With every byte escaped it still fits a row. */
    CAS_CERTIFICATE_MAX_S = 366 * 86400,
    CAS_EXECUTABLES_MAX = 16,
    CAS_CLIENTS_MAX = 10000,
    CAS_CLIENT_ROLES_MAX = 4096,
    CAS_SECRETS_MAX = 16,
    CAS_GUESTS_MAX = 7,
    CAS_GUEST_ADDRESS_LEN = 263,
    CAS_SECRET_LEN = 512,
    CAS_BACKUP_TEXT_LEN = 1024,
    CAS_FLUSH_MIN_MS = 100,
    CAS_FLUSH_MAX_MS = 1000,
    CAS_EMERGENCY_DAYS_MAX = 30,
    CAS_REASON_LEN = 200,
    CAS_NEW_EVIDENCE_LEN = 380,
    CAS_RULE_KEY_MAX = 40,
};

enum cas_role_kind {
    CAS_ROLE_REPLICA = 0,
    CAS_ROLE_LAS,
    CAS_ROLE_CAS,
    CAS_ROLE_GATEWAY,
    CAS_ROLE_BACKUP,
    CAS_ROLES_N
};

enum cas_las_rule {
    CAS_LAS_FORBIDDEN = 0, /* every process shows evidence of its own */
    CAS_LAS_ALLOWED,
    CAS_LAS_REQUIRED,
};

struct cas_role {
    bool given; /* somebody may have this role at all */
    enum cas_las_rule las;
    struct attest_policy evidence;
    uint32_t executables_n; /* SHA-256 of programs that a LAS may vouch for */
    uint8_t executable[CAS_EXECUTABLES_MAX][MEASUREMENT_LEN];
};

struct cas_client { /* who may get a client's certificate */
    char name[NAME_MAX_LEN + 1];
    uint32_t role;     /* an index of cas_policy.client_role, or CAS_NO_CLIENT_ROLE: everything */
    uint32_t mentions; /* Only the first counts. */
};
#define CAS_NO_CLIENT_ROLE UINT32_MAX

struct cas_client_role {
    char name[NAME_MAX_LEN + 1];
    struct access access;
};

struct cas_secret {
    char name[NAME_MAX_LEN + 1];
    enum cas_role_kind role;
    char value[CAS_SECRET_LEN + 1];
};

/* Wider rules for a stated time. CAS-13 */
struct cas_emergency {
    uint64_t until_s; /* 0: there is none */
    char reason[CAS_REASON_LEN + 1];
    struct attest_policy evidence[CAS_ROLES_N]; /* no section is given if the role has none */
};

#define CAS_BACKUP_CLIENT "backup"

struct cas_backup_rules {
    uint32_t every_s; /* 0: none are scheduled */
    uint32_t keep;
    char folder[CAS_BACKUP_TEXT_LEN + 1], command[CAS_BACKUP_TEXT_LEN + 1];
    char s3[CAS_BACKUP_TEXT_LEN + 1]; /* At least one of the three is set. */
};

#define CAS_S3_LOCATION_RULE "s3://BUCKET/PREFIX, with up to 512 letters, digits and ._-=/"
bool cas_is_s3_location(const char *text);

struct cas_policy {
    uint64_t version;       /* of the owner's policy: only grows */
    uint32_t certificate_s; /* lifetime of certificates */
    struct attest_roots software_roots;
    struct cluster cluster; /* C(1) at founding; later only its limits count */
    struct cas_role role[CAS_ROLES_N];
    uint32_t guests_n; /* addresses at which a member of the CAS needs no invite, QRM-31 */
    char guest[CAS_GUESTS_MAX][CAS_GUEST_ADDRESS_LEN + 1];
    bool has_operator; /* QRM-37 */
    struct cas_backup_rules backup;
    struct access_log_settings access_log;
    bool is_durable;
    bool counts_downtime; /* `expire_while_off` (DUR-34) */
    bool chooses_workers; /* `choose_workers` (CAS-62) */
    uint32_t flush_ms;    /* 0: synchronous */
    struct cas_emergency emergency;
    uint32_t clients_n, client_roles_n, secrets_n;
    bool has_empty_clients;              /* `clients: []`, which admits every name */
    struct cas_client *client;           /* heap, in the order of strcmp */
    struct cas_client_role *client_role; /* heap */
    struct cas_secret secret[CAS_SECRETS_MAX];
    struct gateway_users gateway; /* GW-16 */
    char gateway_text[GATEWAY_TEXT_MAX + 1];
};

/* A policy is large: *ret is a block of OpenSSL's heap that cas_policy_free wipes and frees.
 * MALFORMED; *why names line, key, what was found and what is permitted. */
enum err cas_policy_parse(const char *yaml, size_t n, struct cas_policy **ret, struct explain *why);
void cas_policy_free(struct cas_policy *p); /* NULL is allowed */

/* "24h", "30d", "90s": from 10 seconds to 366 days. */
bool cas_policy_read_time(const char *text, uint32_t *ret_s);

/* The roots under which evidence of this kind must lie. */
void cas_policy_roots(const struct cas_policy *p, enum attest_kind kind, struct attest_roots *ret);
/* The programs that a LAS may vouch for: those listed, or, for kinds whose measurement is the same
 * thing, those of the section. */
bool cas_role_names_program(const struct cas_role *role, enum attest_kind kind,
                            const uint8_t hash[static MEASUREMENT_LEN]);

/* CAS-13: the emergency rules that are in force for such evidence at this time, or NULL. */
const struct attest_policy *cas_policy_emergency(const struct cas_policy *p,
                                                 enum cas_role_kind role, enum attest_kind kind,
                                                 uint64_t now_s);

#define CAS_AMD_ALIAS_RULE "platform_required: [alias_check]"
/* The rule `products` for these (a bit for each), with the minimums that new rules get by default,
 * or else with those of AMD's newest known fixes. */
void cas_amd_minimums_format(uint32_t products, bool is_default, struct explain *to);
/* If one of these is true, *why describes the first case. */
bool cas_policy_accepts_old_firmware(const struct cas_policy *p, struct explain *why);
bool cas_policy_mixes_roles(const struct cas_policy *p, struct explain *why);
/* ROS-12: whether a role accepts hardware without naming its processors, cloud or virtual TPMs. */
bool cas_policy_admits_any_processor(const struct cas_policy *p);

bool cas_policy_has_guest(const struct cas_policy *p, const char *address);
/* HOST:PORT that another member of the CAS could dial. */
bool cas_is_member_address(const char *text);

/* CAS-38: may this name have a client's certificate? *ret is what it may do. */
bool cas_policy_client(const struct cas_policy *p, const char *name, struct access *ret);
const struct cas_client *cas_policy_find_client(const struct cas_policy *p, const char *name);
/* It is among the clients, or a user of the gateway acts as it. */
bool cas_policy_mentions(const struct cas_policy *p, const char *name);

/* The strictest rules that were ever in force. Their `products` are all that were ever accepted,
 * so none means that the role never accepted the kind. */
struct cas_strictest {
    struct attest_tcb_rules of[CAS_ROLES_N][ATTEST_KINDS_N];
    uint32_t vtpms[CAS_ROLES_N][ATTEST_KINDS_N]; /* ever accepted: bit (1 << enum attest_vtpm) */
};

/* This policy is in force from now on. */
void cas_strictest_take(struct cas_strictest *s, const struct cas_policy *p);

struct cas_succession {
    const struct cas_policy *now, *next;
    const struct cas_strictest *strictest;
    const char *new_evidence; /* kinds that the owner says are new, "snp,tdx"; NULL: none */
};
/* CAS-12: may `next` follow? A greater version of the same cluster, no rule about the TCB weaker
 * than it ever was, and no kind of evidence that was never accepted for the role unless it is
 * named. POLICY; *why names the rule. `ret_new` lists what is new, "snp for replica": empty:
 * nothing. */
enum err cas_policy_succeeds(const struct cas_succession *s,
                             char ret_new[static CAS_NEW_EVIDENCE_LEN], struct explain *why);

/* Whether `rules` accept a platform that `limit` refuses. If so, `ret_key` names such a rule. */
bool cas_platform_rules_exceed(const struct attest_tcb_rules *limit,
                               const struct attest_tcb_rules *rules,
                               char ret_key[static CAS_RULE_KEY_MAX]);
/* The rules in the form that attest_policy_parse reads. NULL: no memory. */
json_t *cas_evidence_rules_json(const struct attest_policy *rules);

const char *cas_role_name(enum cas_role_kind role);
bool cas_role_parse(const char *name, enum cas_role_kind *ret);

#endif
