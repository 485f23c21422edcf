// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_PKI_PKI_REDIS_CA_H
#define TRUSTED_PKI_PKI_REDIS_CA_H

/*
 * The trust anchor of Redis clients, under which only a gateway's certificate is valid (GW-52).
 *
 * The cluster's CA must sign gateways directly: applications that still trust ca.crt allow no
 * intermediate CA, and Go makes no exception for a self-issued one. So the Redis CA signs a single
 * cross-certificate for the key of the cluster's CA, and its own key is then destroyed. A name
 * constraint in the cross-certificate refuses every URI, and all certificates of the cluster's CA
 * but those of gateways have one.
 */

#include "trusted/pki/pki.h"

struct pki_redis_ca {
    char *root_pem;  /* what Redis clients trust; heap */
    char *cross_pem; /* what gateways send after their own certificate; heap */
};

/* A new Redis CA for the cluster's CA in `ca_pem`. The caller frees both texts. IO */
enum err pki_redis_ca_make(const char *ca_pem, struct pki_redis_ca *ret, struct explain *why);

#endif
