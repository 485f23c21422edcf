// SPDX-License-Identifier: Apache-2.0
#include "admin/certificates.h"

#include "client/profile.h"

#include <openssl/err.h>
#include <openssl/pem.h>

enum { PART = 4, DAYS_30_S = 30 * 86400 };

bool certificate_ends_soon(const struct identity_dates *d, uint64_t now_s)
{
    uint64_t part_s = d->until_s > d->issued_s ? (d->until_s - d->issued_s) / PART : 0;

    return now_s + (part_s < DAYS_30_S ? part_s : DAYS_30_S) > d->until_s;
}

void certificate_of_client(const char *yaml, struct identity_dates *ret)
{
    struct profile p;
    struct explain why;
    BIO *bio = profile_load(yaml, &p, &why) == OK ? BIO_new_file(p.cert_file, "r") : NULL;
    X509 *cert = bio == NULL ? NULL : PEM_read_bio_X509(bio, NULL, NULL, NULL);

    if (cert == NULL || !identity_dates_of(cert, ret)) {
        *ret = (struct identity_dates){0};
    }
    X509_free(cert);
    BIO_free(bio);
    ERR_clear_error();
}
