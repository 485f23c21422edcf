// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_EVIDENCE_VTPM_TPM_H
#define TRUSTED_EVIDENCE_VTPM_TPM_H

/*
 * The six TPM 2.0 commands that evidence needs, with empty passwords (tss2_sys.h of tpm2-tss).
 * Blocking. Each fails with IO, or with UNAVAILABLE where another try may help. EVD-7
 */

#include "trusted/attest/vtpm/vtpm_format.h"
#include "trusted/config/explain.h"

enum { TPM_MESSAGE_MAX = 4096 };

struct tpm_bytes {
    size_t n;
    uint8_t b[TPM_MESSAGE_MAX];
};

struct tpm {
    int fd;
    bool is_socket;
    const char *path;
    uint32_t key;  /* the handle of a key that we loaded; 0: none */
    uint32_t code; /* of the last response */
    struct tpm_bytes response;
};

struct tpm_quote {
    struct tpm_bytes attest, signature;
    uint8_t pcrs[VTPM_PCRS_LEN];
};

static inline struct bytes tpm_view(const struct tpm_bytes *b)
{
    return (struct bytes){b->b, b->n};
}

/* A character device, or the Unix socket of a software TPM. Close it after a failure, too. */
enum err tpm_open(const char *path, struct tpm *ret, struct explain *why);
void tpm_close(struct tpm *t);
/* All of an NV index; nothing if the TPM does not have it. */
enum err tpm_nv_read(struct tpm *t, uint32_t index, struct tpm_bytes *ret, struct explain *why);
/* Derives a primary key of the endorsement hierarchy from a TPMT_PUBLIC, and loads it as t->key.
 * One TPM always derives the same key from the same template. *ret is its TPMT_PUBLIC. */
enum err tpm_derive_key(struct tpm *t, struct bytes template, struct tpm_bytes *ret,
                        struct explain *why);
/* A quote of the whole SHA-256 bank, with the values that it covers. */
enum err tpm_quote(struct tpm *t, uint32_t key, struct bytes nonce, struct tpm_quote *ret,
                   struct explain *why);

#endif
