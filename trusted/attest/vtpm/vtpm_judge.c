// SPDX-License-Identifier: Apache-2.0
#include "trusted/attest/vtpm/vtpm_judge.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/param_build.h>
#include <openssl/x509.h>

static void fail_internal(struct attest_verdict *v)
{
    attest_fail(v, ATTEST_RULE_INTERNAL, "memory", "none for the vTPM's keys and hashes");
}

static void fail_malformed(struct attest_verdict *v, const struct explain *why)
{
    attest_fail(v, ATTEST_RULE_MALFORMED, "a vTPM's evidence of a known format", "%s", why->text);
}

static void compare(struct attest_verdict *v, enum attest_rule rule, const char *what,
                    struct bytes found, struct bytes wanted)
{
    char a[140], b[140];

    if (!bytes_equal(found, wanted)) {
        attest_fail(v, rule, attest_hex(wanted, a, sizeof(a)), "%s is %s", what,
                    attest_hex(found, b, sizeof(b)));
    }
}

/* ATT-62: the paravisor made the report. The guest runs at a higher VMPL, where it could have a
 * report over claims of its own under the paravisor's measurement. */
static void judge_vmpl(struct attest_verdict *v)
{
    for (uint32_t i = 0; i < v->numbers_n; i++) {
        if (strcmp(v->number[i].name, "vmpl") == 0 && v->number[i].value != 0) {
            attest_fail(v, ATTEST_RULE_VTPM_BINDING, "a report of the paravisor, at VMPL 0",
                        "a report of VMPL %u", (unsigned)v->number[i].value);
        }
    }
}

/* ATT-62. False: there is no key to go on with. */
static bool bind_azure(const struct vtpm_envelope *e, struct vtpm_key *ret,
                       struct attest_verdict *v)
{
    uint8_t digest[VTPM_REPORT_DATA_LEN] = {0};
    struct vtpm_runtime runtime;
    struct explain why;

    if (vtpm_runtime_parse(e->key, &runtime, &why) != OK) {
        fail_malformed(v, &why);
        return false;
    }
    if (runtime.kind != v->kind) {
        attest_fail(v, ATTEST_RULE_KIND, attest_kind_name(v->kind), "an HCL report of %s",
                    attest_kind_name(runtime.kind));
    }
    if (!vtpm_hash(runtime.md, &runtime.claims, 1, digest)) {
        fail_internal(v);
    }
    compare(v, ATTEST_RULE_VTPM_BINDING, "the hardware's report data", v->report_data,
            (struct bytes){digest, sizeof(digest)});
    judge_vmpl(v);
    if (vtpm_claims_parse(runtime.claims, ret, &why) != OK) {
        fail_malformed(v, &why);
        return false;
    }
    return true;
}

/* ATT-64 */
static bool bind_host(const struct vtpm_envelope *e, struct vtpm_key *ret, struct attest_verdict *v)
{
    uint8_t digest[VTPM_REPORT_DATA_LEN] = {0};
    struct explain why;

    if (!vtpm_host_binding(e, digest)) {
        fail_internal(v);
    }
    compare(v, ATTEST_RULE_VTPM_BINDING, "the hardware's report data", v->report_data,
            (struct bytes){digest, sizeof(digest)});
    if (vtpm_public_parse(e->key, ret, &why) != OK) {
        fail_malformed(v, &why);
        return false;
    }
    return true;
}

/* NULL: no memory. */
static EVP_PKEY *load_key(const struct vtpm_key *k)
{
    BIGNUM *n = BN_bin2bn(k->modulus, (int)k->modulus_n, NULL);
    OSSL_PARAM_BLD *list = OSSL_PARAM_BLD_new();
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, "RSA", NULL);
    OSSL_PARAM *params = NULL;
    EVP_PKEY *key = NULL;

    if (n != NULL && list != NULL && OSSL_PARAM_BLD_push_BN(list, OSSL_PKEY_PARAM_RSA_N, n) == 1 &&
        OSSL_PARAM_BLD_push_uint32(list, OSSL_PKEY_PARAM_RSA_E, k->exponent) == 1) {
        params = OSSL_PARAM_BLD_to_param(list);
    }
    if (params == NULL || ctx == NULL || EVP_PKEY_fromdata_init(ctx) != 1 ||
        EVP_PKEY_fromdata(ctx, &key, EVP_PKEY_PUBLIC_KEY, params) != 1) {
        key = NULL;
    }
    OSSL_PARAM_free(params);
    EVP_PKEY_CTX_free(ctx);
    OSSL_PARAM_BLD_free(list);
    BN_free(n);
    return key;
}

/* ATT-65: a key is known by the SHA-256 of its SubjectPublicKeyInfo, as roots are. */
static void show_key(EVP_PKEY *key, struct attest_verdict *v)
{
    unsigned char *der = NULL;
    int n = i2d_PUBKEY(key, &der);

    if (n > 0 && vtpm_hash(EVP_sha256(), &(struct bytes){der, (size_t)n}, 1, v->vtpm_key)) {
        attest_field_add(v, "vtpm_key", (struct bytes){v->vtpm_key, sizeof(v->vtpm_key)});
    } else {
        fail_internal(v);
    }
    OPENSSL_free(der);
}

/* ATT-61 */
static void judge_signature(const struct vtpm_envelope *e, const struct vtpm_key *k,
                            struct attest_verdict *v)
{
    EVP_PKEY *key = load_key(k);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    struct bytes signature;
    struct explain why;

    if (key == NULL || ctx == NULL) {
        fail_internal(v);
    } else if (vtpm_signature_parse(e->signature, &signature, &why) != OK) {
        fail_malformed(v, &why);
    } else if (EVP_DigestVerifyInit_ex(ctx, NULL, "SHA256", NULL, NULL, key, NULL) != 1 ||
               EVP_DigestVerify(ctx, signature.p, signature.n, e->quote.p, e->quote.n) != 1) {
        attest_fail(v, ATTEST_RULE_VTPM_SIGNATURE, "a signature by the attestation key",
                    "the TPM's quote has another, or was changed");
        ERR_clear_error();
    }
    if (key != NULL) {
        show_key(key, v);
    }
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(key);
}

/* ATT-61, ATT-63 */
static void judge_quote(const struct vtpm_envelope *e, struct attest_verdict *v)
{
    uint8_t digest[VTPM_SHA256_LEN];
    struct vtpm_nonce nonce;
    struct vtpm_quote q;
    struct explain why;

    if (vtpm_quote_parse(e->quote, &q, &why) != OK) {
        fail_malformed(v, &why);
    } else if (!vtpm_hash(EVP_sha256(), &e->pcrs, 1, digest) || !vtpm_nonce_of(e, &nonce)) {
        fail_internal(v);
    } else {
        compare(v, ATTEST_RULE_VTPM_PCRS, "the quoted digest", q.pcr_digest,
                (struct bytes){digest, sizeof(digest)});
        compare(v, ATTEST_RULE_VTPM_NONCE, "the quoted nonce", q.nonce,
                (struct bytes){nonce.b, nonce.n});
    }
}

void vtpm_judge(const struct vtpm_envelope *e, struct attest_verdict *v)
{
    struct vtpm_key key;

    if (e->vtpm == ATTEST_VTPM_AZURE ? bind_azure(e, &key, v) : bind_host(e, &key, v)) {
        judge_signature(e, &key, v);
    }
    judge_quote(e, v);
    for (size_t i = 0; i < ATTEST_PCRS_N; i++) {
        attest_field_add(v, attest_pcr_name(i),
                         (struct bytes){e->pcrs.p + i * VTPM_SHA256_LEN, VTPM_SHA256_LEN});
    }
    v->report_data = e->report_data;
}
