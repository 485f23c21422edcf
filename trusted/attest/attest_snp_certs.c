// SPDX-License-Identifier: Apache-2.0
#include "trusted/attest/attest_snp_certs.h"

#include "common/codec.h"

#include <stdcountof.h>
#include <stdio.h>

#define AMD "1.3.6.1.4.1.3704.1."

enum { GUID_LEN = 16 };

/* Names of entries in the host's table, in the order of the GUID's text. An ASVK has the ASK's. */
static const uint8_t vcek_guid[GUID_LEN] = {0x63, 0xda, 0x75, 0x8d, 0xe6, 0x64, 0x45, 0x64,
                                            0xad, 0xc5, 0xf4, 0xb9, 0x3b, 0xe8, 0xac, 0xcd};
static const uint8_t vlek_guid[GUID_LEN] = {0xa8, 0x07, 0x4b, 0xc2, 0xa2, 0x5a, 0x48, 0x3e,
                                            0xaa, 0xe6, 0x39, 0xc0, 0x45, 0xa0, 0xb8, 0xa1};
static const uint8_t ask_guid[GUID_LEN] = {0x4a, 0xb7, 0xb3, 0x79, 0xbb, 0xac, 0x4f, 0xe4,
                                           0xa0, 0x2f, 0x05, 0xae, 0xf3, 0x27, 0xc7, 0x82};
static const uint8_t ark_guid[GUID_LEN] = {0xc0, 0xb4, 0x06, 0xa4, 0xa8, 0x03, 0x49, 0x52,
                                           0x97, 0x43, 0x3f, 0xb6, 0x01, 0x4c, 0xd0, 0xae};

/* ATT-27: the first entry of this name that lies within the table, or nothing. */
static struct bytes table_entry(struct bytes table, const uint8_t wanted[static GUID_LEN])
{
    static const uint8_t end[GUID_LEN];
    struct reader r = {.rest = table};

    for (;;) {
        struct bytes guid = get_bytes(&r, GUID_LEN), blob;
        uint32_t offset = get_u32(&r), n = get_u32(&r);

        if (r.failed || memcmp(guid.p, end, GUID_LEN) == 0) {
            return (struct bytes){0};
        }
        if (memcmp(guid.p, wanted, GUID_LEN) == 0 && n > 0 &&
            bytes_slice(table, offset, n, &blob)) {
            return blob;
        }
    }
}

/* The extension's INTEGER of at most 255. */
static bool spl(X509 *cert, const char *oid, uint8_t *ret)
{
    struct bytes rest = attest_cert_extension(cert, oid);
    struct attest_der e;
    uint32_t v = 0;

    if (!attest_der_next(&rest, &e) || rest.n != 0 || !attest_der_uint(&e, &v) || v > UINT8_MAX) {
        return false;
    }
    *ret = (uint8_t)v;
    return true;
}

/* ATT-25: by the issuer. AMD has filled the extension productName wrongly before, and variants such
 * as Siena share the CA of another product. */
static enum attest_product product_of(X509 *cert, bool is_vlek)
{
    char issuer[96], name[32];

    (void)attest_cert_issuer(cert, issuer);
    for (unsigned i = 1; i < ATTEST_PRODUCTS_N; i++) {
        (void)snprintf(name, sizeof(name), "SEV-%s%s", is_vlek ? "VLEK-" : "",
                       attest_product_name((enum attest_product)i));
        if (strcmp(issuer, name) == 0) {
            return (enum attest_product)i;
        }
    }
    return ATTEST_PRODUCT_UNKNOWN;
}

/* Raw bytes in some certificates, an OCTET STRING in others. */
static struct bytes hwid_of(X509 *cert, size_t n)
{
    struct bytes raw = attest_cert_extension(cert, AMD "4"), rest = raw;
    struct attest_der e;

    if (raw.n != n && attest_der_next(&rest, &e) && rest.n == 0 && e.tag == V_ASN1_OCTET_STRING) {
        raw = e.content;
    }
    return raw.n == n ? raw : (struct bytes){0};
}

enum err attest_vcek_read(X509 *cert, bool is_vlek, struct attest_vcek *ret)
{
    struct attest_vcek c = {.product = product_of(cert, is_vlek)};

    if (c.product == ATTEST_PRODUCT_UNKNOWN || !spl(cert, AMD "3.1", &c.tcb.bootloader) ||
        !spl(cert, AMD "3.2", &c.tcb.tee) || !spl(cert, AMD "3.3", &c.tcb.snp) ||
        !spl(cert, AMD "3.8", &c.tcb.microcode) ||
        (c.product == ATTEST_TURIN && !spl(cert, AMD "3.9", &c.tcb.fmc))) {
        return ERR_MALFORMED;
    }
    if (is_vlek) {
        c.csp = attest_cert_extension(cert, AMD "5");
    } else {
        c.hwid = hwid_of(cert, c.product == ATTEST_TURIN ? 8 : ATTEST_HWID_MAX);
    }
    if (is_vlek ? c.csp.n == 0 : c.hwid.n == 0) {
        return ERR_MALFORMED;
    }
    *ret = c;
    return OK;
}

bool attest_snp_is_signed_by(const struct attest_snp *s, X509 *cert)
{
    EVP_PKEY *key = attest_cert_key(cert);
    bool is_signed =
        attest_key_is_on(key, "secp384r1") &&
        attest_ecdsa_verify(key, "SHA384", (struct bytes){s->signature, sizeof(s->signature)},
                            s->signed_part);

    EVP_PKEY_free(key);
    return is_signed;
}

/* One place in the chain, and the two candidates for it. */
struct place {
    const char *name;
    struct bytes file, entry;
    const struct attest_snp *report; /* which a leaf must have signed */
    X509 *below;                     /* which any other must have issued */
};

/* This only chooses between the candidates. The chosen chain is judged in full afterwards. */
static bool fits(const struct place *p, X509 *cert)
{
    if (p->report != NULL) {
        return attest_snp_is_signed_by(p->report, cert);
    }
    return p->below != NULL &&
           X509_NAME_cmp(X509_get_issuer_name(p->below), X509_get_subject_name(cert)) == 0;
}

/* ATT-27: the file, unless it is missing or only the host's entry fits. */
static X509 *choose(const struct place *p, struct explain *why)
{
    X509 *cert = NULL, *other = NULL;

    if (attest_cert_load(p->file.n != 0 ? p->file : p->entry, &cert, why) != OK) {
        return NULL;
    }
    if (p->file.n != 0 && p->entry.n != 0 && attest_cert_load(p->entry, &other, why) == OK &&
        X509_cmp(cert, other) != 0 && !fits(p, cert) && fits(p, other)) {
        X509_free(cert);
        return other;
    }
    X509_free(other);
    return cert;
}

static X509 *load(const struct place *p, struct attest_verdict *v)
{
    struct explain why = {0};
    X509 *cert = choose(p, &why);

    if (p->file.n == 0 && p->entry.n == 0) {
        attest_fail(v, ATTEST_RULE_NO_VCEK, p->name,
                    "neither a file %s nor an entry of auxblob.bin", p->name);
    } else if (cert == NULL) {
        attest_fail(v, ATTEST_RULE_MALFORMED_CHAIN, "one certificate in canonical DER or PEM",
                    "%s: %s", p->name, why.text);
    }
    return cert;
}

static struct place leaf_place(const struct attest_collateral *from, const struct attest_snp *s,
                               bool is_vlek)
{
    return (struct place){.name = is_vlek ? "vlek.der" : "vcek.der",
                          .file = is_vlek ? from->vlek : from->vcek,
                          .entry = table_entry(from->auxblob, is_vlek ? vlek_guid : vcek_guid),
                          .report = s};
}

enum attest_product attest_snp_product_of(const struct attest_collateral *from,
                                          const struct attest_snp *s, bool is_vlek)
{
    const struct place leaf = leaf_place(from, s, is_vlek);
    X509 *cert = choose(&leaf, NULL);
    enum attest_product product = cert == NULL ? ATTEST_PRODUCT_UNKNOWN : product_of(cert, is_vlek);

    X509_free(cert);
    return product;
}

void attest_snp_chain_load(const struct attest_collateral *from, const struct attest_snp *s,
                           bool is_vlek, struct attest_verdict *v, struct attest_chain *ret)
{
    struct place places[] = {
        leaf_place(from, s, is_vlek),
        {.name = is_vlek ? "asvk.pem" : "ask.pem",
         .file = is_vlek ? from->asvk : from->ask,
         .entry = table_entry(from->auxblob, ask_guid)},
        {.name = "ark.pem", .file = from->ark, .entry = table_entry(from->auxblob, ark_guid)},
    };
    struct attest_chain c = {.n = countof(places)};

    for (uint32_t i = 0; i < c.n; i++) {
        places[i].below = i == 0 ? NULL : c.cert[i - 1];
        c.cert[i] = load(&places[i], v);
    }
    if (c.cert[0] == NULL || c.cert[1] == NULL || c.cert[2] == NULL) {
        attest_chain_free(&c);
    }
    *ret = c;
}
