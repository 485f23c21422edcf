// SPDX-License-Identifier: Apache-2.0
/* Reads an identity from files. A replica never has its key in one. */
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/control/identity.h"

enum { PEM_FILE_MAX = 64 << 10 };

enum err identity_from_files(const char *ca_path, const char *cert_path, const char *key_path,
                             uint64_t now_s, struct identity **ret, struct explain *why)
{
    struct explain inner = {0};
    char *ca = NULL, *cert = NULL, *key = NULL;
    size_t ca_n = 0, cert_n = 0, key_n = 0;
    enum err err = file_read(ca_path, FILE_PUBLIC, PEM_FILE_MAX, &ca, &ca_n, why);

    if (err == OK) {
        err = file_read(cert_path, FILE_PUBLIC, PEM_FILE_MAX, &cert, &cert_n, why);
    }
    if (err == OK) {
        err = file_read(key_path, FILE_SECRET, PEM_FILE_MAX, &key, &key_n, why);
    }
    if (err == OK) {
        err = identity_from_pem(ca, cert, key, now_s, ret, &inner);
        if (err != OK) {
            explain(why, "identity of %s and %s under %s: %s", cert_path, key_path, ca_path,
                    inner.text);
        }
    }
    file_free(key, key_n);
    file_free(cert, cert_n);
    file_free(ca, ca_n);
    return err == ERR_TOO_BIG ? ERR_MALFORMED : err;
}

uint64_t identity_until(const struct identity *id)
{
    struct identity_dates d;

    return identity_dates_of(identity_certificate(id), &d) ? d.until_s : 0;
}
