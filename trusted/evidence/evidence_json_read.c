// SPDX-License-Identifier: Apache-2.0
/* Reads the evidence of another process. The replica for enclaves does not link this. */
#include "common/check.h"
#include "trusted/evidence/evidence_internal.h"

#include <openssl/evp.h>

#include <stdlib.h>

/* The bytes of a member; NULL: not base64, or longer than `max`. */
static uint8_t *get(const json_t *member, size_t max, size_t *ret_n)
{
    uint8_t *p = NULL;

    if (json_is_string(member) && json_string_length(member) <= (max + 2) / 3 * 4) {
        p = evidence_unbase64(json_string_value(member), json_string_length(member), ret_n);
    }
    return p;
}

static enum err get_collateral(json_t *files, struct evidence *e, struct explain *why)
{
    const char *name = NULL;
    json_t *member = NULL;

    json_object_foreach(files, name, member)
    {
        size_t n = 0, at = 0;
        uint8_t *p = NULL;

        if (evidence_slot(&e->collateral, name, &at) == NULL) {
            explain(why, "collateral '%s' is none that is known", name);
            return ERR_MALFORMED;
        }
        p = get(member, ATTEST_COLLATERAL_MAX, &n);
        if (p == NULL) {
            explain(why, "collateral '%s' is not canonical base64 of at most %d bytes", name,
                    ATTEST_COLLATERAL_MAX);
            return ERR_MALFORMED;
        }
        if (evidence_keep(e, name, p, n) != OK) {
            explain(why, "collateral '%s' is given twice", name);
            return ERR_MALFORMED;
        }
    }
    return OK;
}

enum err evidence_from_json(const json_t *json, struct evidence *ret, struct explain *why)
{
    const char *kind = json_string_value(json_object_get(json, "kind"));
    json_t *files = json_object_get(json, "collateral");
    struct evidence e = {0};
    enum err err = OK;

    if (!json_is_object(json) || json_object_size(json) != 3 || !json_is_object(files) ||
        kind == NULL || !attest_kind_parse(kind, &e.kind)) {
        explain(why, "evidence is an object of kind (sgx, tdx, snp, software), evidence and "
                     "collateral");
        return ERR_MALFORMED;
    }
    e.p = get(json_object_get(json, "evidence"), ATTEST_EVIDENCE_MAX, &e.n);
    if (e.p == NULL) {
        explain(why, "evidence is not canonical base64 of at most %d bytes", ATTEST_EVIDENCE_MAX);
        return ERR_MALFORMED;
    }
    err = get_collateral(files, &e, why);
    if (err != OK) {
        evidence_free(&e);
        return err;
    }
    *ret = e;
    return OK;
}

void evidence_key_hash(struct bytes spki, uint8_t ret[static EVIDENCE_KEY_HASH_LEN])
{
    unsigned n = 0;

    CHECK(EVP_Digest(spki.p, spki.n, ret, &n, EVP_sha512_256(), NULL) == 1);
    CHECK(n == EVIDENCE_KEY_HASH_LEN);
}
