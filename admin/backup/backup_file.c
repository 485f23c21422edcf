// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_file.h"

#include "common/codec.h"
#include "trusted/pki/pki_link.h"
#include "trusted/wire/key_space.h"

#include <openssl/err.h>
#include <openssl/x509.h>

#include <stdlib.h>

enum { DELETED = 1, EXPIRES = 2, RECORD_HEAD = 7, CERTIFICATE_MAX = 8192, SIGNATURE_MAX = 1024 };

/* KND-9 */
enum { IN_SPACE = 4, KIND_SHIFT = 4, KIND_MAX = 7, OF_A_STRING = (1 << KIND_SHIFT) - 1 - IN_SPACE };

/* The label keeps these signatures apart from what the same key signs in TLS. */
struct signed_text {
    uint8_t label[16], digest[SHA256_LEN];
};

static struct signed_text text_to_sign(struct sealed_file *s)
{
    struct signed_text t = {.label = "avocado backup"};

    sealed_digest(s, t.digest);
    return t;
}

bool backup_is_full(const struct backup_head *h)
{
    static const uint8_t none[SHA256_LEN];

    return memcmp(h->base, none, sizeof(none)) == 0;
}

/* ---- writing ---- */

static void write_short(struct sealed_file *s, const void *p, size_t n)
{
    sealed_write(s, &(uint16_t){(uint16_t)n}, sizeof(uint16_t));
    sealed_write(s, p, n);
}

void backup_write_head(struct sealed_file *s, const struct backup_head *h)
{
    sealed_write(s, &h->at_ms, sizeof(h->at_ms));
    sealed_write(s, h->base, sizeof(h->base));
    write_short(s, h->prefix, h->prefix_len);
}

void backup_write(struct sealed_file *s, const struct backup_record *r)
{
    uint8_t head[RECORD_HEAD + sizeof(r->expires_ms)];
    struct writer w = {.to = {head, sizeof(head)}};

    put_u8(&w, (uint8_t)((r->is_deleted ? DELETED : 0) | (r->expires_ms != 0 ? EXPIRES : 0) |
                         (key_space_of(r->key) != 0 ? IN_SPACE : 0) | r->kind << KIND_SHIFT));
    put_u16(&w, (uint16_t)r->key.n);
    put_u32(&w, (uint32_t)r->value.n);
    if (r->expires_ms != 0) {
        put_u64(&w, r->expires_ms);
    }
    sealed_write(s, head, w.len);
    sealed_write(s, r->key.p, r->key.n);
    sealed_write(s, r->value.p, r->value.n);
}

/* BAK-3: the links follow the signer's certificate. 0: too big. */
static size_t encode_certificates(X509 *signer, const char *ca_pem,
                                  uint8_t to[static CERTIFICATE_MAX])
{
    STACK_OF(X509) *links = pki_links_read(ca_pem);
    X509 *cert = signer;
    uint8_t *at = to;

    for (int i = sk_X509_num(links); cert != NULL; cert = sk_X509_value(links, --i)) {
        if (i2d_X509(cert, NULL) > to + CERTIFICATE_MAX - at || i2d_X509(cert, &at) <= 0) {
            break;
        }
    }
    pki_links_free(links);
    return (size_t)(at - to);
}

void backup_write_end(struct sealed_file *s, bool is_one_instant, const struct identity *signer,
                      const char *ca_pem)
{
    EVP_PKEY *key = SSL_CTX_get0_privatekey(identity_ssl_ctx(signer));
    uint8_t signature[SIGNATURE_MAX], cert[CERTIFICATE_MAX];
    size_t cert_n = encode_certificates(identity_certificate(signer), ca_pem, cert);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    size_t n = sizeof(signature);
    struct signed_text text;

    /* BAK-3: the mark stands in place of a length. */
    sealed_write(s, (uint8_t[RECORD_HEAD]){[3] = is_one_instant}, RECORD_HEAD);
    text = text_to_sign(s);
    if (cert_n == 0 || ctx == NULL || EVP_DigestSignInit(ctx, NULL, EVP_sha256(), NULL, key) != 1 ||
        EVP_DigestSign(ctx, signature, &n, (const uint8_t *)&text, sizeof(text)) != 1) {
        sealed_fail(s, ERR_IO, "the client's key cannot sign the backup");
    } else {
        write_short(s, cert, cert_n);
        write_short(s, signature, n);
        sealed_finish(s);
    }
    EVP_MD_CTX_free(ctx);
}

/* ---- reading ---- */

/* Anybody who has a recipient's public key can make an envelope, so its content is not trusted. */
static void refuse(struct sealed_file *s)
{
    sealed_fail(s, ERR_INTEGRITY, "it opens, but 'avocado backup' did not write what is in it");
}

static uint16_t read_short(struct sealed_file *s, void *to, size_t room)
{
    uint16_t n;

    sealed_read(s, &n, sizeof(n));
    if (n > room) {
        refuse(s);
        return 0;
    }
    sealed_read(s, to, n);
    return n;
}

static void decode_certificates(struct backup_reader *r, const uint8_t *at, size_t n)
{
    const uint8_t *end = at + n;
    X509 *link;

    X509_free(r->signer);
    pki_links_free(r->links);
    r->signer = d2i_X509(NULL, &at, end - at);
    r->links = sk_X509_new_null();
    while (r->signer != NULL && at < end && (link = d2i_X509(NULL, &at, end - at)) != NULL) {
        if (sk_X509_push(r->links, link) <= 0) {
            X509_free(link);
        }
    }
}

static void read_end(struct backup_reader *r)
{
    const struct signed_text text = text_to_sign(r->sealed);
    uint8_t cert[CERTIFICATE_MAX], signature[SIGNATURE_MAX];
    uint16_t cert_n = read_short(r->sealed, cert, sizeof(cert));
    uint16_t n = read_short(r->sealed, signature, sizeof(signature));
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();

    sealed_expect_end(r->sealed);
    decode_certificates(r, cert, cert_n);
    if (r->signer == NULL || ctx == NULL || identity_name_of(r->signer, &r->name) != OK ||
        r->name.role != ROLE_CLIENT ||
        EVP_DigestVerifyInit(ctx, NULL, EVP_sha256(), NULL, X509_get0_pubkey(r->signer)) != 1 ||
        EVP_DigestVerify(ctx, signature, n, (const uint8_t *)&text, sizeof(text)) != 1) {
        refuse(r->sealed);
    }
    EVP_MD_CTX_free(ctx);
    ERR_clear_error();
}

static void read_value(struct backup_reader *r, size_t n)
{
    if (n > r->value_room) {
        free(r->value);
        r->value = malloc(n);
        r->value_room = r->value == NULL ? 0 : n;
    }
    if (n > r->value_room) {
        sealed_fail(r->sealed, ERR_IO, "out of memory");
    } else {
        sealed_read(r->sealed, r->value, n);
        r->record.value = (struct bytes){r->value, n};
    }
}

void backup_read(struct backup_reader *r)
{
    uint8_t head[RECORD_HEAD], key[KEY_MAX], flags;
    struct reader in = {.rest = {head, sizeof(head)}};
    const struct bytes before = r->record.key;
    size_t key_n, value_n;

    sealed_read(r->sealed, head, sizeof(head));
    flags = get_u8(&in);
    key_n = get_u16(&in);
    value_n = get_u32(&in);
    r->record =
        (struct backup_record){.is_deleted = (flags & DELETED) != 0, .kind = flags >> KIND_SHIFT};
    flags &= OF_A_STRING;
    if (flags > EXPIRES || r->record.kind > KIND_MAX || key_n > KEY_MAX || value_n > VALUE_MAX) {
        refuse(r->sealed);
        return;
    }
    if (key_n == 0) {
        r->is_one_instant = value_n == 1;
        read_end(r);
        return;
    }
    if (flags == EXPIRES) {
        sealed_read(r->sealed, &r->record.expires_ms, sizeof(r->record.expires_ms));
    }
    sealed_read(r->sealed, key, key_n);
    if (bytes_compare(before, (struct bytes){key, key_n}) >= 0 ||
        !key_space_has_prefix((struct bytes){key, key_n},
                              (struct bytes){r->head.prefix, r->head.prefix_len})) {
        refuse(r->sealed);
    }
    memcpy(r->key, key, key_n);
    read_value(r, value_n);
    r->record.key = (struct bytes){r->key, r->sealed->err == OK ? key_n : 0};
}

void backup_read_head(struct backup_reader *r)
{
    struct backup_head *h = &r->head;

    sealed_read(r->sealed, &h->at_ms, sizeof(h->at_ms));
    sealed_read(r->sealed, h->base, sizeof(h->base));
    h->prefix_len = read_short(r->sealed, h->prefix, sizeof(h->prefix));
    r->record = (struct backup_record){0};
    backup_read(r);
}

void backup_reader_free(struct backup_reader *r)
{
    X509_free(r->signer);
    pki_links_free(r->links);
    free(r->value);
}

bool backup_is_signed_under(const struct backup_reader *r, const char *ca_file)
{
    X509_STORE *trusted = X509_STORE_new();
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    bool is = trusted != NULL && ctx != NULL && X509_STORE_load_file(trusted, ca_file) == 1 &&
              X509_STORE_set_flags(trusted, X509_V_FLAG_NO_CHECK_TIME) == 1 &&
              X509_STORE_CTX_init(ctx, trusted, r->signer, r->links) == 1 &&
              X509_verify_cert(ctx) == 1;

    X509_STORE_CTX_free(ctx);
    X509_STORE_free(trusted);
    ERR_clear_error();
    return is;
}
