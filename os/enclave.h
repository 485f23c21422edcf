// SPDX-License-Identifier: Apache-2.0
#ifndef OS_ENCLAVE_H
#define OS_ENCLAVE_H

/* Whether this process runs under Gramine, where an untrusted host chooses its arguments. */

#include "common/decimal.h"

#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

/* The key that the processor derives for this enclave alone. Only gramine-sgx has it. */
#define ENCLAVE_SEAL_KEY "/dev/attestation/keys/_sgx_mrenclave"

/* Under gramine-sgx or gramine-direct. The library OS answers this itself, so the host cannot hide
 * it from an enclave. It is no evidence of protection. */
static inline bool enclave_runs_us(void)
{
    return access("/dev/attestation/keys", F_OK) == 0;
}

/* The enclave's size in bytes, as its manifest states it; 0: unknown, or no enclave. Every mapping
 * counts against it, whether it is touched or not. */
static inline uint64_t enclave_size(void)
{
    const char *text = getenv("AVOCADO_ENCLAVE_MIB");
    uint64_t mib = 0;

    return text != NULL && decimal_parse(text, UINT32_MAX, &mib) ? mib << 20 : 0;
}

/* How many workers a replica's enclave has threads for; 0: unknown, or no enclave. */
static inline uint32_t enclave_workers(void)
{
    const char *text = getenv("AVOCADO_ENCLAVE_WORKERS");
    uint64_t n = 0;

    return text != NULL && decimal_parse(text, UINT32_MAX, &n) ? (uint32_t)n : 0;
}

#endif
