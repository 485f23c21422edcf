// SPDX-License-Identifier: Apache-2.0
/* Reads a signed configuration from files. Replicas get theirs from the CAS. */
#include "trusted/config/cluster.h"

#include "common/hex.h"
#include "trusted/config/cluster_signature.h"
#include "trusted/config/eviction_text.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* CFG-5: the bytes of the file, as they stand, under the CA's key. */
static enum err check_signature(const char *path, const char *ca_path,
                                const struct cluster_signed *f, struct explain *why)
{
    unsigned keys = 0;

    if (cluster_is_signed(f->ca_pem, f->text, f->sig, &keys)) {
        return OK;
    }
    if (keys == 0) {
        explain(why, "%s: holds no certificate of a P-256 key; give the cluster's CA certificate",
                ca_path);
        return ERR_MALFORMED;
    }
    explain(why,
            "%s: the signature in %s.sig is not by the CA in %s over these bytes; the file was "
            "changed or belongs to another cluster: sign it again with the CA's key",
            path, path, ca_path);
    return ERR_AUTH;
}

static enum err read_one(const char *path, size_t max, struct bytes *ret, struct explain *why)
{
    char *text = NULL;
    enum err err = file_read(path, FILE_PUBLIC, max, &text, &ret->n, why);

    ret->p = (const uint8_t *)text;
    return err;
}

static enum err read_all(const char *path, const char *ca_path, struct cluster_signed *f,
                         struct explain *why)
{
    char sig_path[4096];

    if (snprintf(sig_path, sizeof(sig_path), "%s.sig", path) >= (int)sizeof(sig_path)) {
        explain(why, "%.128s...: the path is too long", path);
        return ERR_IO;
    }
    TRY(read_one(path, CONFIG_FILE_MAX, &f->text, why));
    TRY(read_one(ca_path, CA_FILE_MAX, &f->ca_pem, why));
    return read_one(sig_path, SIGNATURE_MAX, &f->sig, why);
}

enum err cluster_load_signed(const char *path, const char *ca_path, struct cluster *ret,
                             struct cluster_signed *ret_signed, struct explain *why)
{
    struct cluster_signed f = {0};
    struct explain inner = {0};
    enum err err = read_all(path, ca_path, &f, why);

    if (err == OK) {
        err = check_signature(path, ca_path, &f, why);
    }
    if (err == OK) {
        err = cluster_parse((const char *)f.text.p, f.text.n, ret, &inner);
        if (err != OK) {
            explain(why, "%s: %s", path, inner.text);
        }
    }
    if (err != OK) {
        cluster_signed_free(&f);
        return err == ERR_TOO_BIG ? ERR_MALFORMED : err;
    }
    *ret_signed = f;
    return OK;
}

enum err cluster_load(const char *path, const char *ca_path, struct cluster *ret,
                      struct explain *why)
{
    struct cluster_signed f = {0};
    enum err err = cluster_load_signed(path, ca_path, ret, &f, why);

    cluster_signed_free(&f);
    return err;
}
