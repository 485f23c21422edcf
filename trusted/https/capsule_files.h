// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_HTTPS_CAPSULE_FILES_H
#define TRUSTED_HTTPS_CAPSULE_FILES_H

/*
 * The sealed snapshot of the CAS's state (the capsule) in the folder of a durable node's journal,
 * and its use while no replica runs there. QRM-17, QRM-27
 *
 * Two files are overwritten in turn, because a replica in split mode cannot open or rename a file
 * once it serves. A record is {"capsule", "disk_token", "state_version", "state_mark"}.
 */

#include "trusted/https/cas_call.h"

struct capsule_files {
    int fd[2];
    json_t *record; /* the newest complete one; may be NULL */
    uint64_t count; /* of records so far; its lowest bit is the file of the newest */
};

/* Creates the files in an existing folder, and locks them. False: see errno. Close in any case. */
bool capsule_files_create(int dir, const char *folder, struct capsule_files *ret);
void capsule_files_close(struct capsule_files *f);
/* Writes and flushes the record with these members replaced, unless nothing changes. Takes
 * `changes` over. False: see errno; the former record stays. */
bool capsule_files_update(struct capsule_files *f, json_t *changes);
/* Whether the folder still has the files that are open. */
bool capsule_files_are_in(const struct capsule_files *f, const char *folder);
void capsule_files_remove(int dir, const char *folder);

/* The following do nothing if the folder has no capsule, or a replica uses it. */

/* Adds the newest state of the CAS that this disk has seen to a request. */
void capsule_files_show(int dir, const char *folder, json_t *request);
/* Offers the capsule to a CAS that may be in recovery, and stores the mark of that recovery.
 * Blocking. True: there is a new mark, which the next call shows. */
bool capsule_files_testify(int dir, const char *folder, const struct https_peer *cas);

/* Posts a testimony, which is taken over; the answer, or NULL. If nobody proves to be the CAS, only
 * the capsule is offered: it is sealed, and a recovery has no certificate without it. */
json_t *capsule_post(const struct https_peer *cas, X509 *cert, EVP_PKEY *key, json_t *testimony);

#endif
