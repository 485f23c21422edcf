// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ACCESS_ACCESS_H
#define TRUSTED_ACCESS_ACCESS_H

/*
 * What a client may do: rules of rights and a prefix of keys. They stand in its certificate, so
 * that a replica can check them without asking anybody. Pure. docs/internals/protocol/access.md,
 * ACL-n.
 *
 *   rule     rights ":" prefix              read,scan:orders/
 *   rights   of read, write, scan, status, audit in this order, joined by ","
 *   prefix   bytes; all but A-Z a-z 0-9 . _ ~ - / as %XX, upper case; none: every key
 */

#include "common/bytes.h"
#include "common/result.h"

enum access_right {
    ACCESS_READ = 1 << 0,   /* learn the value of a key, or that there is none */
    ACCESS_WRITE = 1 << 1,  /* put and delete; with READ every read-modify-write */
    ACCESS_SCAN = 1 << 2,   /* list keys; with READ their values, too */
    ACCESS_STATUS = 1 << 3, /* ask a node for its state; of a rule with any prefix */
    /* Read the access log. Only a rule without a prefix has it, and it is not among the rights of
     * a client without rules. */
    ACCESS_AUDIT = 1 << 4,
};

/* What a session may do with the access log (LOG-2). Each includes the one before. */
enum log_access { LOG_ACCESS_NONE, LOG_ACCESS_READ, LOG_ACCESS_WRITE };

enum {
    ACCESS_RIGHTS = ACCESS_READ | ACCESS_WRITE | ACCESS_SCAN | ACCESS_STATUS,
    ACCESS_RULES_MAX = 8,
    ACCESS_PREFIXES_MAX = 200, /* bytes of all prefixes together */
    ACCESS_RIGHTS_TEXT = 32,   /* room for the names of all rights */
    ACCESS_RULE_TEXT = ACCESS_RIGHTS_TEXT + 3 * ACCESS_PREFIXES_MAX,
};

struct access_rule {
    uint8_t rights;
    uint8_t prefix_n;
};

/* A client without rules (the struct is all zero) may do everything. */
struct access {
    uint8_t rules_n;
    struct access_rule rule[ACCESS_RULES_MAX];
    uint8_t prefix[ACCESS_PREFIXES_MAX]; /* one behind the other */
};

/* The policy's mapping `access_log`, which gateways get with the access list. */
struct access_log_settings {
    uint64_t bytes;     /* 0: the log is off */
    struct access keys; /* Each prefix of recorded keys has a rule `read`. There may be none. */
};

/* Adds a rule in its one spelling. MALFORMED: another spelling; TOO_BIG: more than the bounds
 * above. On failure *a is unchanged. */
enum err access_add(struct access *a, const char *text);
/* Writes rule i (below rules_n) with its final zero; returns the length. */
size_t access_format(const struct access *a, unsigned i, char to[static ACCESS_RULE_TEXT]);
/* The same as people type rules, in policies and commands: a prefix may also hold the bytes of
 * ACCESS_TYPED as they are. */
#define ACCESS_TYPED ":{}@=+#|"
#define ACCESS_RULES_PERMITTED                                                                     \
    "up to 8 rules RIGHTS:PREFIX, as read,write,scan:orders/, with 200 bytes of prefixes in all"
enum err access_add_typed(struct access *a, const char *text);
size_t access_format_typed(const struct access *a, unsigned i, char to[static ACCESS_RULE_TEXT]);
/* "read,write"; empty for none. */
void access_rights_format(unsigned rights, char to[static ACCESS_RIGHTS_TEXT]);

/* Those of `rights` that *a does not give for a key, for every key in [low, high) (an empty high is
 * above all keys), or at all. 0: it may. The key may be one of any space (KND-6); the range is one
 * of database 0. */
unsigned access_lacks_key(const struct access *a, unsigned rights, struct bytes key);
unsigned access_lacks_range(const struct access *a, unsigned rights, struct bytes low,
                            struct bytes high);
unsigned access_lacks(const struct access *a, unsigned rights);
bool access_has_audit(const struct access *a);
/* The same for a range whose keys of all spaces are listed. Of a range of pages, the answer holds
 * for those whose owner has at least *ret_owner_min bytes. */
unsigned access_lacks_spaces(const struct access *a, unsigned rights, struct bytes low,
                             struct bytes high, uint8_t *ret_owner_min);

#endif
