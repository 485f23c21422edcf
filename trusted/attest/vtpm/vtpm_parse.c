// SPDX-License-Identifier: Apache-2.0
#include "trusted/attest/vtpm/vtpm_parse.h"

#include <jansson.h>

enum {
    TPM_ST_ATTEST_QUOTE = 0x8018,
    CLOCK_AND_FIRMWARE_LEN = 17 + 8,
    KEY_FIXED_TPM = 1 << 1,
    KEY_RESTRICTED = 1 << 16,
    KEY_SIGN = 1 << 18,
    RSA_DEFAULT_EXPONENT = 65537,
    HCL_RUNTIME_VERSION = 1,
    HCL_REPORT_SNP = 2,
    HCL_REPORT_TDX = 4,
};

/* A restricted key signs what begins so only if the TPM itself made it. */
static const uint32_t tpm_generated = 0xff544347;

bool vtpm_is_envelope(struct bytes evidence)
{
    return get_u32(&(struct reader){.rest = evidence}) == VTPM_MAGIC;
}

enum err vtpm_envelope_parse(struct bytes evidence, struct vtpm_envelope *ret, struct explain *why)
{
    struct reader r = {.rest = evidence};
    uint32_t magic = get_u32(&r), vtpm = get_u32(&r);
    struct vtpm_envelope e = {.report_data = get_bytes(&r, VTPM_REPORT_DATA_LEN)};

    e.hardware = get_bytes(&r, get_u32(&r));
    e.key = get_bytes(&r, get_u32(&r));
    e.quote = get_bytes(&r, get_u32(&r));
    e.signature = get_bytes(&r, get_u32(&r));
    e.pcrs = get_bytes(&r, VTPM_PCRS_LEN);
    if (magic != VTPM_MAGIC || !reader_done(&r)) {
        explain(why, "the lengths of the vTPM envelope do not add up to its %zu bytes", evidence.n);
        return ERR_MALFORMED;
    }
    if (vtpm != ATTEST_VTPM_AZURE && vtpm != ATTEST_VTPM_HOST) {
        explain(why, "a vTPM of type %u; known are 1 (azure) and 2 (host)", vtpm);
        return ERR_MALFORMED;
    }
    e.vtpm = (enum attest_vtpm)vtpm;
    *ret = e;
    return OK;
}

struct bytes attest_hardware_part(struct bytes evidence)
{
    struct vtpm_envelope e;

    return vtpm_envelope_parse(evidence, &e, NULL) == OK ? e.hardware : evidence;
}

enum err vtpm_quote_parse(struct bytes attest, struct vtpm_quote *ret, struct explain *why)
{
    /* One bank, SHA-256, three bytes of selection, all set. */
    static const uint8_t whole_bank[] = {0, 0, 0, 1, 0, TPM_ALG_SHA256, 3, 0xff, 0xff, 0xff};
    struct reader r = {.rest = attest};
    struct vtpm_quote q;
    struct bytes selection;

    if (tpm_get_u32(&r) != tpm_generated || tpm_get_u16(&r) != TPM_ST_ATTEST_QUOTE) {
        explain(why, "what the attestation key signed is no quote of a TPM");
        return ERR_MALFORMED;
    }
    (void)tpm_get_sized(&r); /* the signer's qualified name */
    q.nonce = tpm_get_sized(&r);
    (void)get_bytes(&r, CLOCK_AND_FIRMWARE_LEN);
    selection = get_bytes(&r, sizeof(whole_bank));
    q.pcr_digest = tpm_get_sized(&r);
    if (!reader_done(&r) || q.pcr_digest.n != VTPM_SHA256_LEN ||
        !bytes_equal(selection, (struct bytes){whole_bank, sizeof(whole_bank)})) {
        explain(why, "the TPM's quote is not over exactly the 24 PCRs of the SHA-256 bank");
        return ERR_MALFORMED;
    }
    *ret = q;
    return OK;
}

enum err vtpm_signature_parse(struct bytes tpmt, struct bytes *ret, struct explain *why)
{
    struct reader r = {.rest = tpmt};
    uint16_t scheme = tpm_get_u16(&r), hash = tpm_get_u16(&r);
    struct bytes signature = tpm_get_sized(&r);

    if (!reader_done(&r) || scheme != TPM_ALG_RSASSA || hash != TPM_ALG_SHA256) {
        explain(why, "the TPM's signature is not RSASSA with SHA-256");
        return ERR_MALFORMED;
    }
    *ret = signature;
    return OK;
}

static enum err take_key(struct bytes modulus, uint32_t exponent, struct vtpm_key *ret,
                         struct explain *why)
{
    if (modulus.n < VTPM_MODULUS_MIN || modulus.n > VTPM_MODULUS_MAX || modulus.p[0] < 0x80 ||
        exponent < RSA_DEFAULT_EXPONENT || exponent % 2 == 0) {
        explain(why, "the attestation key is no RSA key of 2048 to 4096 bits");
        return ERR_MALFORMED;
    }
    ret->exponent = exponent;
    ret->modulus_n = modulus.n;
    memcpy(ret->modulus, modulus.p, modulus.n);
    return OK;
}

enum err vtpm_public_parse(struct bytes tpmt, struct vtpm_key *ret, struct explain *why)
{
    const uint32_t wanted = KEY_FIXED_TPM | KEY_RESTRICTED | KEY_SIGN;
    struct reader r = {.rest = tpmt};
    bool good = tpm_get_u16(&r) == TPM_ALG_RSA;
    uint32_t exponent, bits;
    struct bytes modulus;

    (void)tpm_get_u16(&r); /* the algorithm of its name */
    good &= (tpm_get_u32(&r) & wanted) == wanted;
    (void)tpm_get_sized(&r);                 /* its policy */
    good &= tpm_get_u16(&r) == TPM_ALG_NULL; /* only keys that decrypt have a cipher */
    good &= tpm_get_u16(&r) == TPM_ALG_RSASSA;
    good &= tpm_get_u16(&r) == TPM_ALG_SHA256;
    bits = tpm_get_u16(&r);
    exponent = tpm_get_u32(&r);
    modulus = tpm_get_sized(&r);
    if (!good || !reader_done(&r) || bits != 8 * modulus.n) {
        explain(why, "the attestation key is no restricted RSASSA key that is fixed to its TPM");
        return ERR_MALFORMED;
    }
    return take_key(modulus, exponent == 0 ? RSA_DEFAULT_EXPONENT : exponent, ret, why);
}

enum err vtpm_runtime_parse(struct bytes data, struct vtpm_runtime *ret, struct explain *why)
{
    struct reader r = {.rest = data};
    uint32_t size = get_u32(&r), version = get_u32(&r), type = get_u32(&r), hash = get_u32(&r);
    struct bytes claims = get_bytes(&r, get_u32(&r));

    if (!reader_done(&r) || size != data.n || version != HCL_RUNTIME_VERSION ||
        (type != HCL_REPORT_SNP && type != HCL_REPORT_TDX) || hash < 1 || hash > 3) {
        explain(why, "runtime data of version %u, report type %u, hash type %u and %u bytes",
                version, type, hash, size);
        return ERR_MALFORMED;
    }
    *ret = (struct vtpm_runtime){.kind = type == HCL_REPORT_SNP ? ATTEST_SNP : ATTEST_TDX,
                                 .md = hash == 1   ? EVP_sha256()
                                       : hash == 2 ? EVP_sha384()
                                                   : EVP_sha512(),
                                 .claims = claims};
    return OK;
}

/* A number of a JSON web key (RFC 7518, section 6.3.1). Empty if it is none, or too long. */
static struct bytes jwk_number(const json_t *key, const char *name, struct mbytes to)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    const char *text = json_string_value(json_object_get(key, name));
    uint32_t bits = 0, bits_n = 0;
    size_t n = 0;

    for (; text != NULL && *text != '\0'; text++) {
        const char *digit = strchr(digits, *text);

        if (digit == NULL || (bits_n >= 2 && n == to.n)) {
            return (struct bytes){0};
        }
        bits = (bits & 0xff) << 6 | (uint32_t)(digit - digits);
        bits_n += 6;
        if (bits_n >= 8) {
            bits_n -= 8;
            to.p[n++] = (uint8_t)(bits >> bits_n);
        }
    }
    return (struct bytes){to.p, n};
}

static bool has_text(const json_t *object, const char *name, const char *text)
{
    const char *found = json_string_value(json_object_get(object, name));

    return found != NULL && strcmp(found, text) == 0;
}

static enum err take_jwk(const json_t *key, struct vtpm_key *ret, struct explain *why)
{
    uint8_t n[VTPM_MODULUS_MAX], e[sizeof(uint32_t)];
    struct bytes digits = jwk_number(key, "e", (struct mbytes){e, sizeof(e)});
    uint32_t exponent = 0;

    for (size_t i = 0; i < digits.n; i++) {
        exponent = exponent << 8 | digits.p[i];
    }
    return take_key(jwk_number(key, "n", (struct mbytes){n, sizeof(n)}), exponent, ret, why);
}

enum err vtpm_claims_parse(struct bytes claims, struct vtpm_key *ret, struct explain *why)
{
    json_t *root = json_loadb((const char *)claims.p, claims.n, JSON_REJECT_DUPLICATES, NULL);
    const json_t *keys = json_object_get(root, "keys"), *key = NULL;
    size_t n = 0;
    enum err err = ERR_MALFORMED;

    for (size_t i = 0; i < json_array_size(keys); i++) {
        if (has_text(json_array_get(keys, i), "kid", "HCLAkPub")) {
            key = json_array_get(keys, i);
            n++;
        }
    }
    if (n == 1 && has_text(key, "kty", "RSA")) {
        err = take_jwk(key, ret, why);
    } else {
        explain(why, "the runtime claims do not name exactly one RSA key HCLAkPub");
    }
    json_decref(root);
    return err;
}
