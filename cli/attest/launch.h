// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_LAUNCH_H
#define CLI_ATTEST_LAUNCH_H

/* What the processor measures when QEMU and KVM launch a confidential guest from an OVMF image. */

#include "common/bytes.h"
#include "common/result.h"
#include "trusted/config/explain.h"

enum { LAUNCH_DIGEST_LEN = 48, LAUNCH_FIRMWARE_MAX = 64 << 20 };

struct launch_snp {
    struct bytes firmware;
    bool has_kernel; /* booted directly, with kernel-hashes=on */
    struct bytes kernel, initrd;
    const char *append;
    uint32_t vcpus;
    uint32_t signature; /* of a vCPU: CPUID 1, EAX */
    uint64_t features;  /* SEV_FEATURES */
};

/* MALFORMED: the firmware cannot launch such a guest. IO: OpenSSL failed. */
enum err launch_snp(const struct launch_snp *guest, uint8_t ret[static LAUNCH_DIGEST_LEN],
                    struct explain *why);
/* MRTD. `two_pass`: the host adds all pages of a section before it measures any. */
enum err launch_tdx(struct bytes firmware, bool two_pass, uint8_t ret[static LAUNCH_DIGEST_LEN],
                    struct explain *why);

#endif
