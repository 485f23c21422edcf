// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_OWNER_FILES_H
#define ADMIN_OWNER_FILES_H

/* Which CAS and which clients belong to an owner's key. */

#include "admin/owner.h"

struct owner_files {
    char address[CAS_ADDRESS_MAX], ca[PATH_MAX + 16];
    char published[CAS_ADDRESS_MAX]; /* the address for other machines; owner_files_in sets it */
};

/* From a folder of `avocado up`, `init` or `join`. False: it names no CAS. */
bool owner_files_in(const char *dir, struct owner_files *ret);
/* Takes them from the options, else from client.yaml, else from the folder that the key lies in,
 * else from that of this machine. False: one of them is not known. */
bool owner_find_files(const struct cli *c, const struct owner *o, struct owner_files *ret);
/* Whether that client.yaml trusts the CA in this file. */
bool owner_is_client_of(const char *yaml, const char *ca);
/* For a client.yaml that does not: whether it names the cluster in `dir` all the same, as it does
 * after `avocado rotate ca --now`. */
bool owner_is_outdated_client(const char *yaml, const char *dir);
/* The client.yaml for the cluster in `dir`: that of --cluster, else the one in `dir`, else the
 * default one if it belongs to that cluster. If there is none, returns its path in `dir`. */
const char *owner_client_in(const struct cli *c, const char *dir, char to[static PATH_MAX]);
/* The address of that open link as other machines have to give it. */
const char *owner_published_cas(const struct owner *o, const struct cas_link *cas,
                                struct owner_files *room);
/* Root becomes the folder's user for good: it must not trust another user's files, nor leave files
 * there that this user cannot use. Nothing changes for other users. */
void owner_become_user_of(const char *dir);

#endif
