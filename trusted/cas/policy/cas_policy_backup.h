// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_POLICY_CAS_POLICY_BACKUP_H
#define TRUSTED_CAS_POLICY_CAS_POLICY_BACKUP_H

/* The keys of the policy about backups and durable mode, for cas_policy.c. */

#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/schema.h"

struct raw_backup {
    char *folder, *command, *s3, *every, *keep;
};
extern const cyaml_schema_field_t cas_backup_fields[];

/* After the clients were read. `raw` may be NULL. MALFORMED */
enum err cas_policy_get_backup(const struct schema *s, const struct raw_backup *raw,
                               struct cas_policy *to);
/* Either text may be NULL. MALFORMED */
enum err cas_policy_get_durable(const struct schema *s, const char *durable, const char *interval,
                                struct cas_policy *to);
/* The text of `expire_while_off`, or NULL. MALFORMED */
enum err cas_policy_get_downtime(const struct schema *s, const char *text, struct cas_policy *to);
/* The text of `choose_workers`, or NULL. MALFORMED */
enum err cas_policy_get_workers(const struct schema *s, const char *text, struct cas_policy *to);

#endif
