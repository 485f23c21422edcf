// SPDX-License-Identifier: Apache-2.0
#include "trusted/control/ca_kind.h"

#include "trusted/config/explain.h"
#include "trusted/control/identity.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <string.h>

enum ca_kind ca_kind_of(const char *pem)
{
    BIO *bio = BIO_new_mem_buf(pem, -1);
    enum ca_kind kind = CA_KIND_UNKNOWN;
    X509 *cert;

    while (bio != NULL && kind != CA_KIND_CLUSTER &&
           (cert = PEM_read_bio_X509(bio, NULL, pem_no_passphrase, NULL)) != NULL) {
        char name[64] = "";

        (void)X509_NAME_get_text_by_NID(X509_get_subject_name(cert), NID_commonName, name,
                                        sizeof(name));
        kind = strcmp(name, REDIS_CA_COMMON_NAME) == 0 ? CA_KIND_REDIS : CA_KIND_CLUSTER;
        X509_free(cert);
    }
    BIO_free(bio);
    ERR_clear_error();
    return kind;
}

enum err ca_kind_refuse_redis(const char *pem, const char *name, struct explain *why)
{
    if (ca_kind_of(pem) != CA_KIND_REDIS) {
        return OK;
    }
    explain(why,
            "%.120s is the CA for Redis clients, which verifies only gateways; use the cluster's "
            "CA: ca/ca.crt in a machine's folder, the ca.crt of 'avocado login', or cluster-ca.crt "
            "in the chart's Secrets",
            name);
    return ERR_USAGE;
}
