// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/group/cas_box.h"

#include "trusted/crypto/entropy.h"
#include "trusted/crypto/kdf.h"
#include "trusted/evidence/evidence.h"

#include <openssl/evp.h>

#include <limits.h>
#include <stdlib.h>

enum { SALT_LEN = 32, TAG_LEN = 16, OVERHEAD = SALT_LEN + TAG_LEN };

static void wipe_and_free(void *p, size_t n)
{
    if (p != NULL) {
        wipe(p, n);
        free(p);
    }
}

json_t *cas_json_bytes(struct bytes b)
{
    char *text = evidence_base64(b);
    json_t *json = json_string_nocheck(text);

    wipe_and_free(text, json_string_length(json));
    return json;
}

uint8_t *cas_json_unbytes(const json_t *text, size_t *ret_n)
{
    return json_is_string(text)
               ? evidence_unbase64(json_string_value(text), json_string_length(text), ret_n)
               : NULL;
}

bool cas_json_array(const json_t *text, uint8_t *to, size_t n)
{
    size_t found = 0;
    uint8_t *p = cas_json_unbytes(text, &found);
    bool good = p != NULL && found == n;

    if (good) {
        memcpy(to, p, n);
    }
    wipe_and_free(p, found);
    return good;
}

/* In place. Boxes may be longer than the messages that trusted/crypto seals. */
static bool cipher(const struct secret *key, const char *purpose, struct mbytes box, bool seals)
{
    static const uint8_t nonce[12];
    const struct bytes parts[] = {{box.p, SALT_LEN}, {(const uint8_t *)purpose, strlen(purpose)}};
    uint8_t *text = box.p + SALT_LEN, *tag = box.p + box.n - TAG_LEN;
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    SECRET_LOCAL boxes;
    SECRET_LOCAL own;
    int n = 0;
    bool good;

    kdf_secret(key, "avocado cas box", &boxes);
    hmac_sha256((struct bytes){boxes.b, sizeof(boxes.b)}, parts, 2, own.b);
    good = ctx != NULL && box.n <= INT_MAX &&
           EVP_CipherInit_ex(ctx, EVP_aes_256_gcm(), NULL, own.b, nonce, seals) == 1 &&
           EVP_CipherUpdate(ctx, text, &n, text, (int)(box.n - OVERHEAD)) == 1 &&
           (seals || EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_SET_TAG, TAG_LEN, tag) == 1) &&
           EVP_CipherFinal_ex(ctx, tag, &n) == 1 &&
           (!seals || EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_GET_TAG, TAG_LEN, tag) == 1);
    EVP_CIPHER_CTX_free(ctx);
    return good;
}

json_t *cas_box_seal(const struct secret *key, const char *purpose, const json_t *content)
{
    char *text = json_dumps(content, JSON_COMPACT | JSON_ENCODE_ANY);
    size_t n = text == NULL ? 0 : strlen(text);
    struct mbytes box = {malloc(n + OVERHEAD), n + OVERHEAD};
    json_t *json = NULL;

    if (text != NULL && box.p != NULL) {
        entropy_fill(box.p, SALT_LEN);
        memcpy(box.p + SALT_LEN, text, box.n - OVERHEAD);
        json =
            cipher(key, purpose, box, true) ? cas_json_bytes((struct bytes){box.p, box.n}) : NULL;
    }
    wipe_and_free(text, n);
    wipe_and_free(box.p, box.n);
    return json;
}

json_t *cas_box_open(const struct secret *key, const char *purpose, const json_t *box)
{
    size_t n = 0;
    uint8_t *p = cas_json_unbytes(box, &n);
    json_t *content = NULL;

    if (p != NULL && n > OVERHEAD && cipher(key, purpose, (struct mbytes){p, n}, false)) {
        content = json_loadb((const char *)p + SALT_LEN, n - OVERHEAD, JSON_DECODE_ANY, NULL);
    }
    wipe_and_free(p, n);
    return content;
}

json_t *cas_box_seal_key(const struct secret *key, const char *purpose, const struct secret *inner)
{
    json_t *content = cas_json_bytes((struct bytes){inner->b, sizeof(inner->b)});
    json_t *box = cas_box_seal(key, purpose, content);

    json_decref(content);
    return box;
}

bool cas_box_open_key(const struct secret *key, const char *purpose, const json_t *box,
                      struct secret *ret)
{
    json_t *content = cas_box_open(key, purpose, box);
    bool good = cas_json_array(content, ret->b, sizeof(ret->b));

    json_decref(content);
    return good;
}
