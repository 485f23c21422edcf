// SPDX-License-Identifier: Apache-2.0
#include "admin/owner_identity.h"

#include "os/json_field.h"
#include "trusted/evidence/evidence.h"
#include "trusted/pki/pki.h"
#include "trusted/pki/pki_cert.h"

#include <time.h>

enum err owner_identity(const struct cas_link *cas, struct pki_pair *ret_pair,
                        struct identity **ret, struct explain *why)
{
    struct cas_link_ask ask = {"POST", "/v1/client", NULL, CAS_LINK_TIMEOUT};
    EVP_PKEY *key = EVP_EC_gen("P-256");
    unsigned char *der = NULL;
    int n = key == NULL ? 0 : i2d_PUBKEY(key, &der);
    char *text = n <= 0 ? NULL : evidence_base64((struct bytes){der, (size_t)n});
    json_t *answer = NULL;

    ask.body = json_pack("{s:s,s:s,s:b}", "name", "owner", "key", text, "client_only", true);
    ret_pair->key_pem = key == NULL ? NULL : pki_key_text(key);
    free(text);
    OPENSSL_free(der);
    EVP_PKEY_free(key);
    TRY(ask.body == NULL ? pki_refuse(why, "no key can be made")
                         : cas_link_call(cas, &ask, &answer, why));
    ret_pair->cert_pem = strdup(field_text(answer, "certificate"));
    json_decref(answer);
    if (ret_pair->key_pem == NULL || ret_pair->cert_pem == NULL) {
        return pki_refuse(why, "out of memory");
    }
    return identity_from_pem(cas->ca_pem, ret_pair->cert_pem, ret_pair->key_pem,
                             (uint64_t)time(NULL), ret, why);
}
