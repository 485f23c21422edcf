// SPDX-License-Identifier: Apache-2.0
/* The maker of evidence with a virtual TPM: it collects the parts and puts them into the envelope
 * of ATT-60. It does not look into them. EVD-7 to EVD-9 */
#include "trusted/evidence/vtpm/azure_metadata.h"
#include "trusted/evidence/vtpm/tpm.h"

#include <stdcountof.h>
#include <stdlib.h>

enum {
    AZURE_REPORT_INDEX = 0x01400001,
    GOOGLE_TEMPLATE_INDEX = 0x01c10001,
    HCL_MAGIC = 0x414c4348, /* "HCLA" */
    HCL_HEADER_LEN = 32,
    HCL_PAYLOAD_LEN = 1184, /* all of an SNP report */
    HCL_REPORT_SNP = 2,
    HCL_REPORT_TDX = 4,
    TD_REPORT_LEN = 1024,
};

static const uint32_t azure_key_handle = 0x81000003;

/* A TPMT_PUBLIC. The key depends on every byte of it, and policies name the key: never edit it. */
static const uint8_t own_template[] = {
    0x00, 0x01,             /* RSA */
    0x00, 0x0b,             /* named by SHA-256 */
    0x00, 0x05, 0x04, 0x72, /* fixed to TPM and parent, made there, password, no lockout, */
    0x00, 0x00,             /* restricted, signs; no policy */
    0x00, 0x10,             /* no cipher */
    0x00, 0x14, 0x00, 0x0b, /* RSASSA with SHA-256 */
    0x08, 0x00,             /* 2048 bits */
    0x00, 0x00, 0x00, 0x00, /* the default exponent */
    0x00, 0x00,             /* nothing unique */
};

/* Too large for a stack. */
struct work {
    struct tpm tpm;
    struct tpm_bytes stored, key;
    struct tpm_quote quote;
    struct vtpm_envelope envelope;
};

static enum err out_of_memory(struct explain *why)
{
    explain(why, "out of memory");
    return ERR_IO;
}

/* EVD-8: cuts the hardware's report and the runtime data out of the HCL report. */
static enum err collect_azure(const struct evidence_source *s, struct work *w, struct evidence *to,
                              struct explain *why)
{
    struct reader r, runtime;
    struct bytes payload;
    uint32_t magic, type;

    TRY(tpm_nv_read(&w->tpm, AZURE_REPORT_INDEX, &w->stored, why));
    r = (struct reader){.rest = tpm_view(&w->stored)};
    magic = get_u32(&r);
    (void)get_bytes(&r, HCL_HEADER_LEN - sizeof(magic));
    payload = get_bytes(&r, HCL_PAYLOAD_LEN);
    runtime = r;
    w->envelope.key = get_bytes(&r, get_u32(&runtime));
    (void)get_u32(&runtime); /* its version */
    type = get_u32(&runtime);
    if (magic != HCL_MAGIC || r.failed || (type != HCL_REPORT_SNP && type != HCL_REPORT_TDX)) {
        explain(why, "%s has no HCL report of SEV-SNP or TDX; is this a confidential VM of Azure?",
                s->tpm);
        return ERR_MALFORMED;
    }
    if ((type == HCL_REPORT_SNP) != (s->kind == ATTEST_SNP)) {
        explain(why, "this VM has another TEE: its evidence is %s+azure",
                type == HCL_REPORT_SNP ? "snp" : "tdx");
        return ERR_MALFORMED;
    }
    if (s->kind == ATTEST_SNP) {
        azure_snp_certificates(s->metadata, to);
        w->envelope.hardware = payload;
        return OK;
    }
    TRY(azure_td_quote(s->metadata, (struct bytes){payload.p, TD_REPORT_LEN}, to, why));
    w->envelope.hardware = evidence_bytes(to);
    return OK;
}

/* EVD-9: Google publishes the key of its own template; other providers have none. */
static enum err collect_host(const struct evidence_source *s, struct work *w, struct evidence *to,
                             struct explain *why)
{
    struct bytes template = {own_template, sizeof(own_template)};
    uint8_t binding[VTPM_REPORT_DATA_LEN];

    TRY(tpm_nv_read(&w->tpm, GOOGLE_TEMPLATE_INDEX, &w->stored, why));
    TRY(tpm_derive_key(&w->tpm, w->stored.n > 0 ? tpm_view(&w->stored) : template, &w->key, why));
    w->envelope.key = tpm_view(&w->key);
    if (!vtpm_host_binding(&w->envelope, binding)) {
        return out_of_memory(why);
    }
    TRY(evidence_of_tee(s, (struct bytes){binding, sizeof(binding)}, to, why));
    w->envelope.hardware = evidence_bytes(to);
    return OK;
}

/* Replaces the bytes of `to`, into which the envelope may point. */
static enum err pack(const struct vtpm_envelope *e, struct evidence *to, struct explain *why)
{
    const struct bytes parts[] = {e->hardware, e->key, e->quote, e->signature};
    size_t n = 2 * sizeof(uint32_t) + e->report_data.n + e->pcrs.n;
    struct writer w;

    for (size_t i = 0; i < countof(parts); i++) {
        n += sizeof(uint32_t) + parts[i].n;
    }
    w = (struct writer){.to = {malloc(n), n}};
    if (w.to.p == NULL) {
        return out_of_memory(why);
    }
    put_u32(&w, VTPM_MAGIC);
    put_u32(&w, e->vtpm);
    put_bytes(&w, e->report_data);
    for (size_t i = 0; i < countof(parts); i++) {
        put_u32(&w, (uint32_t)parts[i].n);
        put_bytes(&w, parts[i]);
    }
    put_bytes(&w, e->pcrs);
    free(to->p);
    to->p = w.to.p;
    to->n = n;
    return OK;
}

static enum err make(const struct evidence_source *s, struct work *w, struct evidence *to,
                     struct explain *why)
{
    const bool is_azure = s->vtpm == ATTEST_VTPM_AZURE;
    struct vtpm_nonce nonce;

    TRY(tpm_open(s->tpm, &w->tpm, why));
    TRY(is_azure ? collect_azure(s, w, to, why) : collect_host(s, w, to, why));
    if (!vtpm_nonce_of(&w->envelope, &nonce)) {
        return out_of_memory(why);
    }
    TRY(tpm_quote(&w->tpm, is_azure ? azure_key_handle : w->tpm.key,
                  (struct bytes){nonce.b, nonce.n}, &w->quote, why));
    w->envelope.quote = tpm_view(&w->quote.attest);
    w->envelope.signature = tpm_view(&w->quote.signature);
    w->envelope.pcrs = (struct bytes){w->quote.pcrs, sizeof(w->quote.pcrs)};
    return pack(&w->envelope, to, why);
}

enum err evidence_vtpm(const struct evidence_source *s, struct bytes report_data,
                       struct evidence *ret, struct explain *why)
{
    struct work *w = calloc(1, sizeof(*w));
    enum err err;

    if (w == NULL) {
        return out_of_memory(why);
    }
    w->envelope = (struct vtpm_envelope){.vtpm = s->vtpm, .report_data = report_data};
    err = make(s, w, ret, why);
    tpm_close(&w->tpm);
    free(w);
    return err;
}
