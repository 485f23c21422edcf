// SPDX-License-Identifier: Apache-2.0
#include "trusted/pki/wrap.h"

#include "trusted/config/explain.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_pem.h"

#include <openssl/cms.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include <stdlib.h>

enum { PEM_MAX = 1 << 20, RSA_BITS_MIN = 2048, RSA_BITS_MAX = 8192 };

enum err wrap_make_key(char **ret_private, char **ret_public, struct explain *why)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    BIO *secret = BIO_new(BIO_s_secmem()), *pub = BIO_new(BIO_s_mem());
    bool good = key != NULL && secret != NULL && pub != NULL &&
                PEM_write_bio_PKCS8PrivateKey(secret, key, NULL, NULL, 0, NULL, NULL) == 1 &&
                PEM_write_bio_PUBKEY(pub, key) == 1;

    EVP_PKEY_free(key);
    *ret_private = good ? pki_take_text(secret) : NULL;
    *ret_public = good ? pki_take_text(pub) : NULL;
    if (!good) {
        BIO_free(secret);
        BIO_free(pub);
    }
    return *ret_private != NULL && *ret_public != NULL ? OK : pki_refuse(why, "cannot make a key");
}

/* Also gives an EC key its uncompressed form, so that one key has one fingerprint. */
static enum err accept_key(EVP_PKEY *key, struct explain *why)
{
    int bits = EVP_PKEY_get_bits(key);
    char curve[32];

    if (EVP_PKEY_is_a(key, "RSA") && bits >= RSA_BITS_MIN && bits <= RSA_BITS_MAX) {
        return OK;
    }
    if (EVP_PKEY_is_a(key, "EC") && EVP_PKEY_get_group_name(key, curve, sizeof(curve), NULL) == 1 &&
        (strcmp(curve, SN_X9_62_prime256v1) == 0 || strcmp(curve, SN_secp384r1) == 0 ||
         strcmp(curve, SN_secp521r1) == 0) &&
        EVP_PKEY_set_utf8_string_param(key, OSSL_PKEY_PARAM_EC_POINT_CONVERSION_FORMAT,
                                       "uncompressed") == 1) {
        return OK;
    }
    explain(why, "the key must be on P-256, P-384 or P-521, or RSA of 2048 to 8192 bits; "
                 "'openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256' makes one");
    return ERR_USAGE;
}

static BIO *reader_of(struct bytes pem)
{
    return pem.n == 0 || pem.n > PEM_MAX ? NULL : BIO_new_mem_buf(pem.p, (int)pem.n);
}

static EVP_PKEY *decode_public(const char *label, const uint8_t *der, long n)
{
    if (strcmp(label, PEM_STRING_X509) == 0) {
        X509 *cert = d2i_X509(NULL, &der, n);
        EVP_PKEY *key = cert == NULL ? NULL : X509_get_pubkey(cert);

        X509_free(cert);
        return key;
    }
    return strcmp(label, PEM_STRING_PUBLIC) == 0 ? d2i_PUBKEY(NULL, &der, n) : NULL;
}

static enum err add_key(struct wrap_keys *to, EVP_PKEY *key, struct explain *why)
{
    TRY(accept_key(key, why));
    for (size_t i = 0; i < to->n; i++) {
        if (EVP_PKEY_eq(to->key[i], key) == 1) {
            return OK;
        }
    }
    if (to->n == WRAP_KEYS_MAX || EVP_PKEY_up_ref(key) != 1) {
        explain(why, "more than %d keys", WRAP_KEYS_MAX);
        return ERR_USAGE;
    }
    to->key[to->n++] = key;
    return OK;
}

enum err wrap_read_public(struct bytes pem, struct wrap_keys *to, struct explain *why)
{
    BIO *in = reader_of(pem);
    char *label, *header;
    enum err err = OK;
    size_t blocks = 0;
    uint8_t *der;
    long n;

    while (err == OK && in != NULL && PEM_read_bio(in, &label, &header, &der, &n) == 1) {
        EVP_PKEY *key = decode_public(label, der, n);

        err = key == NULL ? ERR_MALFORMED : add_key(to, key, why);
        blocks++;
        EVP_PKEY_free(key);
        OPENSSL_free(label);
        OPENSSL_free(header);
        OPENSSL_clear_free(der, (size_t)n);
    }
    /* A damaged block must not pass for the end of the text: its holder would be left out. */
    if (err == OK &&
        (blocks == 0 || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)) {
        err = ERR_MALFORMED;
    }
    if (err == ERR_MALFORMED) {
        explain(why, "expected public keys or certificates in PEM and nothing else; 'openssl pkey "
                     "-in KEY -pubout' prints the public half of a key");
    }
    ERR_clear_error();
    BIO_free(in);
    return err == OK ? OK : ERR_USAGE;
}

void wrap_keys_free(struct wrap_keys *keys)
{
    while (keys->n > 0) {
        EVP_PKEY_free(keys->key[--keys->n]);
    }
}

enum err wrap_read_private(struct bytes pem, EVP_PKEY **ret, struct explain *why)
{
    BIO *in = reader_of(pem);
    EVP_PKEY *key = in == NULL ? NULL : PEM_read_bio_PrivateKey(in, NULL, pem_no_passphrase, NULL);

    BIO_free(in);
    ERR_clear_error();
    if (key == NULL) {
        explain(why, "expected a private key in PEM; give one that has a passphrase as "
                     "<(openssl pkey -in KEY)");
        return ERR_USAGE;
    }
    if (accept_key(key, why) != OK) {
        EVP_PKEY_free(key);
        return ERR_USAGE;
    }
    *ret = key;
    return OK;
}

struct bytes wrap_skip_private(struct bytes pem)
{
    static const char label[] = "PRIVATE KEY-----";
    const size_t n = sizeof(label) - 1;

    for (int i = 0; i < 2; i++) { /* its BEGIN and END lines */
        const uint8_t *at = memmem(pem.p, pem.n, label, n);

        if (at == NULL) {
            return (struct bytes){0};
        }
        pem = (struct bytes){at + n, pem.n - (size_t)(at + n - pem.p)};
    }
    return memmem(pem.p, pem.n, label, n) == NULL ? (struct bytes){0} : pem;
}

bool wrap_fingerprint(const EVP_PKEY *key, uint8_t ret[static SHA256_LEN])
{
    uint8_t *der = NULL;
    int n = i2d_PUBKEY(key, &der);

    if (n > 0) {
        sha256(&(struct bytes){der, (size_t)n}, 1, ret);
    }
    OPENSSL_free(der);
    return n > 0;
}

/* OpenSSL takes recipients as certificates only. It reads their key, issuer and serial number, so
 * an unsigned one will do. Its defaults would be PKCS #1 v1.5 and SHA-1. */
static bool add_recipient(CMS_ContentInfo *cms, EVP_PKEY *key)
{
    X509 *cert = pki_cert_new("avocado recovery", key, &(struct pki_dates){86400, 1});
    CMS_RecipientInfo *info =
        cert != NULL && X509_set_issuer_name(cert, X509_get_subject_name(cert)) == 1
            ? CMS_add1_recipient_cert(cms, cert, CMS_KEY_PARAM)
            : NULL;
    EVP_PKEY_CTX *ctx = info == NULL ? NULL : CMS_RecipientInfo_get0_pkey_ctx(info);

    X509_free(cert);
    if (ctx != NULL && EVP_PKEY_is_a(key, "RSA")) {
        return EVP_PKEY_CTX_set_rsa_padding(ctx, RSA_PKCS1_OAEP_PADDING) > 0 &&
               EVP_PKEY_CTX_set_rsa_oaep_md(ctx, EVP_sha256()) > 0;
    }
    return ctx != NULL && EVP_PKEY_CTX_set_ecdh_kdf_md(ctx, EVP_sha256()) > 0;
}

enum err wrap_seal(EVP_PKEY *key, const struct secret *secret, struct wrapped *ret,
                   struct explain *why)
{
    BIO *in = BIO_new_mem_buf(secret->b, sizeof(secret->b));
    CMS_ContentInfo *cms = CMS_encrypt(NULL, NULL, EVP_aes_256_gcm(), CMS_BINARY | CMS_PARTIAL);
    bool good = in != NULL && cms != NULL && add_recipient(cms, key) &&
                CMS_final(cms, in, NULL, CMS_BINARY) == 1;
    int n = good ? i2d_CMS_ContentInfo(cms, NULL) : 0;
    uint8_t *to = ret->der;

    good = n > 0 && n <= WRAPPED_MAX && i2d_CMS_ContentInfo(cms, &to) == n;
    ret->n = good ? (size_t)n : 0;
    CMS_ContentInfo_free(cms);
    BIO_free(in);
    return good ? OK : pki_refuse(why, "cannot wrap a secret for this key");
}

enum err wrap_open(EVP_PKEY *key, struct bytes der, struct secret *ret)
{
    const uint8_t *p = der.p;
    CMS_ContentInfo *cms =
        der.n == 0 || der.n > WRAPPED_MAX ? NULL : d2i_CMS_ContentInfo(NULL, &p, (long)der.n);
    BIO *out = BIO_new(BIO_s_secmem());
    bool good = cms != NULL && out != NULL &&
                OBJ_obj2nid(CMS_get0_type(cms)) == NID_id_smime_ct_authEnvelopedData &&
                CMS_decrypt(cms, key, NULL, NULL, out, CMS_BINARY) == 1 &&
                BIO_ctrl_pending(out) == sizeof(ret->b) &&
                BIO_read(out, ret->b, sizeof(ret->b)) == (int)sizeof(ret->b);

    CMS_ContentInfo_free(cms);
    BIO_free(out);
    ERR_clear_error();
    return good ? OK : ERR_AUTH;
}
