// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_MACHINE_RECOVER_H
#define ADMIN_SUPERVISOR_MACHINE_RECOVER_H

/*
 *   cmd_recover.c     the conversation with a CAS that is being recovered (QRM-22)
 *   recover_folder.c  starts that CAS in a folder, and completes the folder afterwards
 *   recover_keys.c    recovery keys, and the shares that they open
 */

#include "admin/supervisor/machine/machine.h"
#include "trusted/pki/wrap.h"

#define RECOVER_FILE "cas/cas.db.recover"
#define RECOVER_HEIR "owner.key.new"

struct recover_place {
    const char *dir, *listen, *address, *evidence, *from;
};

/* Opens a folder of `up`, `init` or `join --cas`, or makes one. POLICY: its CAS serves. */
enum err recover_folder_open(struct machine *m, const struct recover_place *p, struct explain *why);
/* Starts the CAS anew, for a recovery or (`cancels`) as usual. One under way goes on. */
enum err recover_folder_start(struct machine *m, bool cancels, struct explain *why);
/* UNAVAILABLE: the CAS does not serve yet. `owner_key` NULL: RECOVER_HEIR. */
enum err recover_folder_finish(struct machine *m, const char *owner_key, struct explain *why);
/* Returns an array with the names of the files that the finished folder lacks for backups. */
json_t *recover_folder_lacks_for_backups(const struct machine *m);
/* For the supervisor, since holders may agree when the command has long ended: RECOVER_HEIR becomes
 * owner.key once the CAS accepts it. */
enum err recover_inherit(struct machine *m, struct explain *why);
/* For supervisors: a CAS that has ended again and again is due at once if a recovery waits. */
void recover_hurry(struct service *cas);

struct recover_keys {
    struct wrap_keys keys; /* private ones */
    json_t *shares;        /* that were opened, as the CAS takes them */
};

/* `keys` and `shares` are names of files with commas between, or NULL. USAGE */
enum err recover_keys_read(struct recover_keys *k, const char *keys, const char *shares,
                           struct explain *why);
/* Opens our shares in the packs that the CAS names. True: there is a new one. */
bool recover_keys_open(struct recover_keys *k, const json_t *packs);
/* Writes every wrapped share into a folder, for keys that only another program can use. IO */
enum err recover_keys_export(const json_t *packs, const char *dir, struct explain *why);
void recover_keys_free(struct recover_keys *k);
/* USAGE */
enum err recover_read_key(const char *path, EVP_PKEY **ret, struct explain *why);

#endif
