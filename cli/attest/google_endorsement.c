// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/google_endorsement.h"

#include "common/hex.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

enum { FILE_MAX = 1 << 20 };
enum wire_type { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };

/* The numbers of the fields in endorsement.proto. */
enum { ENDORSEMENT_GOLDEN = 1, ENDORSEMENT_SIGNATURE = 2 };
enum { GOLDEN_CERT = 4, GOLDEN_CA_BUNDLE = 6, GOLDEN_TDX = 8 };
enum { TDX_MEASUREMENTS = 2, MEASUREMENT_MRTD = 3 };

const char *google_endorsement_root(void)
{
    return "e876bc6978bf4f3da445f98a0a82363c8c0bae5a1fc033c6df65846a6cb0f18c";
}

/* ---- protocol buffers ---- */

static bool read_varint(struct bytes *rest, uint64_t *ret)
{
    *ret = 0;
    for (unsigned shift = 0; shift < 64 && rest->n > 0; shift += 7) {
        const uint8_t byte = *rest->p++;

        rest->n--;
        *ret |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            return true;
        }
    }
    return false;
}

/* Finds how many bytes of a field remain behind its tag and its varint, if it has one. */
static bool read_length(struct bytes *rest, uint64_t type, uint64_t *ret)
{
    uint64_t number;

    switch (type) {
    case WIRE_VARINT:
        *ret = 0;
        return read_varint(rest, &number);
    case WIRE_BYTES:
        return read_varint(rest, ret);
    case WIRE_FIXED64:
    case WIRE_FIXED32:
        *ret = type == WIRE_FIXED64 ? 8 : 4;
        return true;
    default:
        return false;
    }
}

/* The next field of bytes with this number. It is empty at the end, and behind a malformed one. */
static struct bytes next_field(struct bytes *rest, uint64_t number)
{
    uint64_t tag, n;

    while (read_varint(rest, &tag) && read_length(rest, tag & 7, &n) && n <= rest->n) {
        const struct bytes value = {rest->p, (size_t)n};

        *rest = (struct bytes){rest->p + n, rest->n - value.n};
        if (tag == (number << 3 | WIRE_BYTES)) {
            return value;
        }
    }
    rest->n = 0;
    return *rest;
}

static struct bytes first_field(struct bytes message, uint64_t number)
{
    return next_field(&message, number);
}

static bool lists_mrtd(struct bytes golden, struct bytes mrtd)
{
    struct bytes rest = first_field(golden, GOLDEN_TDX);

    while (rest.n > 0) {
        if (bytes_equal(first_field(next_field(&rest, TDX_MEASUREMENTS), MEASUREMENT_MRTD), mrtd)) {
            return true;
        }
    }
    return false;
}

/* ---- signatures ---- */

/* The bundle begins with its root. Returns NULL unless that has the given hash. */
static X509 *load_root(struct bytes bundle, const char *pin)
{
    char no_passphrase[] = "", hex[2 * EVP_MAX_MD_SIZE + 1];
    BIO *bio = BIO_new_mem_buf(bundle.p, (int)bundle.n);
    X509 *root = bio == NULL ? NULL : PEM_read_bio_X509(bio, NULL, NULL, no_passphrase);
    uint8_t hash[EVP_MAX_MD_SIZE];
    unsigned n = 0;

    BIO_free(bio);
    if (root != NULL && X509_digest(root, EVP_sha256(), hash, &n) == 1 &&
        strcmp(hex_encode(hash, n, hex), pin) == 0) {
        return root;
    }
    X509_free(root);
    return NULL;
}

static bool is_certified(X509 *signer, struct bytes bundle, const char *pin)
{
    X509 *root = load_root(bundle, pin);
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    const bool is_valid =
        root != NULL && store != NULL && ctx != NULL && X509_STORE_add_cert(store, root) == 1 &&
        X509_STORE_CTX_init(ctx, store, signer, NULL) == 1 && X509_verify_cert(ctx) == 1;

    X509_STORE_CTX_free(ctx);
    X509_STORE_free(store);
    X509_free(root);
    return is_valid;
}

static bool is_signed(struct bytes golden, X509 *signer, struct bytes signature)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    const bool is_valid =
        ctx != NULL &&
        EVP_DigestVerifyInit(ctx, &options, EVP_sha256(), NULL, X509_get0_pubkey(signer)) == 1 &&
        EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) == 1 &&
        EVP_DigestVerify(ctx, signature.p, signature.n, golden.p, golden.n) == 1;

    EVP_MD_CTX_free(ctx);
    return is_valid;
}

enum err google_endorsement_verify(struct bytes file, const char *root, struct bytes mrtd,
                                   struct explain *why)
{
    const struct bytes golden = first_field(file, ENDORSEMENT_GOLDEN);
    struct bytes der = first_field(golden, GOLDEN_CERT);
    enum err err = ERR_AUTH;
    X509 *signer;

    if (file.n > FILE_MAX || mrtd.n == 0 || !lists_mrtd(golden, mrtd)) {
        explain(why, "the file is no endorsement of this value");
        return ERR_MALFORMED;
    }
    signer = d2i_X509(NULL, &der.p, (long)der.n);
    if (signer == NULL || !is_certified(signer, first_field(golden, GOLDEN_CA_BUNDLE), root)) {
        explain(why, "the endorsement's signer has no valid certificate of Google's root");
    } else if (!is_signed(golden, signer, first_field(file, ENDORSEMENT_SIGNATURE))) {
        explain(why, "the endorsement's signature is wrong");
    } else {
        err = OK;
    }
    X509_free(signer);
    ERR_clear_error();
    return err;
}
