// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_CA_H
#define ADMIN_REDIS_CA_H

/* Hands out the CA file for Redis clients, under which only gateways are valid (GW-52). */

#include "admin/cas_link.h"
#include "client/identity/renew.h" /* REDIS_CA_FILE */
#include "trusted/control/ca_kind.h"

/* Fetches it from the CAS and writes it to `path` below `dir`. The link needs no key.
 * POLICY: the CAS has made none yet. IO; otherwise as cas_call. */
enum err redis_ca_fetch(const struct cas_link *cas, int dir, const char *path, struct explain *why);

/* A file that is up to date is left alone, so it may be in a read-only folder. IO */
enum err ca_file_update(int dir, const char *path, const char *pem, struct explain *why);

/* These two are ca_kind_of and ca_kind_refuse_redis for a file. They read only a regular file,
 * because the contents of a pipe would be lost to the caller. */
enum ca_kind ca_file_kind(const char *path);
enum err ca_file_refuse_redis(const char *path, struct explain *why);

#endif
