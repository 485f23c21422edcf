// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_BUNDLE_H
#define ADMIN_SUPERVISOR_BUNDLE_H

/*
 * Names a bundle of enclaves by its measurements. The owner computes that id from a release's list,
 * and a host from its files, so an upgrade can ask for a bundle without knowing its path (CAS-69).
 */

#include "admin/supervisor/release.h"

enum { BUNDLE_REPLICA, BUNDLE_CAS, BUNDLE_GATEWAY, BUNDLE_BACKUP, BUNDLE_PROGRAMS };
extern const char *const bundle_programs[BUNDLE_PROGRAMS];

struct bundle_measurements {
    char hex[BUNDLE_PROGRAMS][2 * MEASUREMENT_LEN + 1];
};

void bundle_id(const struct bundle_measurements *m, char ret[static RELEASE_ID_MAX]);
/* Reads the signatures if `is_sgx`, and otherwise hashes the programs. False: it is no bundle. */
bool bundle_identify(const char *folder, bool is_sgx, char ret[static RELEASE_ID_MAX]);
/* Finds the bundle `id` in the folder that contains the bundle `present`. POLICY */
enum err bundle_find(const char *present, bool is_sgx, const char *id, char ret[static PATH_MAX],
                     struct explain *why);
/* Whether the machine with the folder `dir` could start it, in a cluster at `level`. POLICY */
enum err bundle_check(int dir, const char *folder, uint32_t level, struct explain *why);

#endif
