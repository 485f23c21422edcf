// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_BACKUP_ORIGIN_H
#define ADMIN_BACKUP_BACKUP_ORIGIN_H

/*
 * Decides whether to believe the signers of a backup (BAK-21). Anybody who has the public recovery
 * key can make a file that opens, and any client can sign one, so the signature alone says little.
 */

#include "admin/backup/backup_chain.h"

enum backup_use : uint8_t {
    /* The user has named a file, and no key is written. Another CA only leaves it unproven. */
    BACKUP_INSPECT,
    /* The command chooses among backups. It does without the CAS if that does not answer. */
    BACKUP_CHOOSE,
    BACKUP_RESTORE,
};

struct backup_trust {
    const char *ca; /* The file of --ca. Without one, it is the CA of client.yaml, if any. */
    bool allows_any_signer; /* Only `ca` is checked, if it is given. */
    enum backup_use use;
};

/* Checks that the file of --ca can be used. USAGE */
enum err backup_trust_check(const struct backup_trust *t, struct explain *why);
/* Call it after the chain's last record. AUTH: a signer is not trusted. UNAVAILABLE: the CAS does
 * not tell whether one is revoked. */
enum err backup_origin_check(const struct cli *c, const struct backup_chain *b,
                             const struct backup_trust *t, bool *ret_is_proven,
                             struct explain *why);
/* Whether the rules in this certificate allow a backup of the prefix. */
bool backup_may_be_signed_by(const struct identity_name *signer, const struct backup_head *h);

/* Sends a GET to the CAS as the client of client.yaml. Errors are those of cas_call, and USAGE. */
enum err backup_ask_cas(const struct cli *c, const char *path, json_t **ret, struct explain *why);

#endif
