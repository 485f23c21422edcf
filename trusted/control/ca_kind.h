// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONTROL_CA_KIND_H
#define TRUSTED_CONTROL_CA_KIND_H

/*
 * Tells a file with the cluster's CA from one with the CA for Redis clients (GW-52). Both may have
 * any name, and the wrong one would otherwise look like a forged CAS or backup. The answer
 * rests on a certificate's name, so it must never be a reason to trust one.
 */

#include "trusted/config/cluster.h"

#define REDIS_CA_COMMON_NAME "avocado Redis CA"

enum ca_kind {
    CA_KIND_UNKNOWN, /* no certificate */
    CA_KIND_REDIS,   /* only CAs for Redis clients */
    CA_KIND_CLUSTER, /* at least one other certificate */
};

enum ca_kind ca_kind_of(const char *pem);

/* USAGE for CA_KIND_REDIS. The text calls `pem` `name`, and says where the other file is. */
enum err ca_kind_refuse_redis(const char *pem, const char *name, struct explain *why);

#endif
