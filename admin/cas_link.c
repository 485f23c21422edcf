// SPDX-License-Identifier: Apache-2.0
#include "admin/cas_link.h"

#include "admin/owner_key.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <stdlib.h>
#include <string.h>

enum { PEM_MAX = 1 << 16 };

void cas_link_address(int dir, char to[static CAS_ADDRESS_MAX])
{
    uint8_t *text = NULL;
    size_t n = 0;

    to[0] = '\0';
    if (slurp_at(dir, "cas/address", CAS_ADDRESS_MAX - 1, &text, &n) == SLURP_OK) {
        memcpy(to, text, n + 1);
        to[strcspn(to, "\n")] = '\0';
    }
    free(text);
}

RESULT cas_link_peer(int dir, char address[static CAS_ADDRESS_MAX], struct https_peer *ret,
                     struct explain *why)
{
    enum err err;

    cas_link_address(dir, address);
    err = https_peer_parse(address, ret, why);
    if (address[0] == '\0') {
        explain(why, "cas/address cannot be read; restore the cluster's folder cas/, or see "
                     "'avocado recover'");
    }
    return err;
}

RESULT cas_link_open(int dir, struct cas_link *ret, struct explain *why)
{
    return cas_link_open_files(dir, &(struct cas_link_files){NULL, "ca/ca.crt", "owner.key"}, ret,
                               why);
}

RESULT cas_link_open_files(int dir, const struct cas_link_files *f, struct cas_link *ret,
                           struct explain *why)
{
    struct cas_link l = {0};
    size_t n = 0;
    enum err err;

    if (f->address == NULL) {
        TRY(cas_link_peer(dir, l.address, &l.at, why));
    } else {
        (void)snprintf(l.address, sizeof(l.address), "%s", f->address);
        TRY(https_peer_parse(l.address, &l.at, why));
    }
    if (slurp_at(dir, f->ca, PEM_MAX, (uint8_t **)&l.ca_pem, &n) != SLURP_OK || n == 0) {
        free(l.ca_pem);
        explain(why, "the CAS at %s has not told its CA yet, or %s cannot be read", l.address,
                f->ca);
        return ERR_UNAVAILABLE;
    }
    l.at.ca_pem = l.ca_pem;
    https_members_read(&l.at, dir, f->ca);
    if (f->key == NULL) {
        *ret = l;
        return OK;
    }
    err = owner_key_load(dir, f->key, &l.key, why);
    if (err == ERR_USAGE) { /* For our callers that means a bad address. */
        err = ERR_IO;
    } else if (err == OK) {
        err = https_show_key(l.key, &l.cert, why);
    }
    if (err != OK) {
        cas_link_close(&l);
        return err;
    }
    *ret = l;
    return OK;
}

RESULT cas_link_open_kept(int dir, const struct cas_link_files *f, struct https_line **line,
                          struct cas_link *ret, struct explain *why)
{
    const struct cas_link_files files = {f->address, f->ca, *line == NULL ? f->key : NULL};

    TRY(cas_link_open_files(dir, &files, ret, why));
    https_line_shown(*line, &ret->key, &ret->cert);
    ret->at.line = line;
    return OK;
}

void cas_link_close(struct cas_link *l)
{
    free(l->ca_pem);
    EVP_PKEY_free(l->key);
    X509_free(l->cert);
    *l = (struct cas_link){0};
}

RESULT cas_link_call(const struct cas_link *l, const struct cas_link_ask *ask, json_t **ret,
                     struct explain *why)
{
    const struct cas_ask whole = {.method = ask->method,
                                  .path = ask->path,
                                  .body = ask->body,
                                  .cert = l->cert,
                                  .key = l->key,
                                  .timeout_ms = ask->timeout_ms,
                                  .refused = ""};

    return cas_call(&l->at, &whole, ret, why);
}
