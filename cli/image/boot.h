// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_IMAGE_BOOT_H
#define CLI_IMAGE_BOOT_H

/* Replays what UEFI firmware, systemd's stub and Linux's EFI stub measure while an image boots.
 * ADR 296 says why these registers were chosen. */

#include "cli/image/uki.h"

enum boot_bank { BOOT_TPM, BOOT_TDX, BOOT_BANKS_N }; /* SHA-256 and SHA-384 */
enum { BOOT_DIGEST_MAX = 48, BOOT_REGISTERS_MAX = 6, BOOT_VALUES_MAX = 2, BOOT_ROLES_N = 4 };
enum { BOOT_STEPS_MAX = 8 + 2 * UKI_PARTS_N };

extern const char *const boot_roles[BOOT_ROLES_N];

struct boot_digest {
    uint8_t b[BOOT_DIGEST_MAX];
};

/* The digests of those events that depend on the image. */
struct boot_events {
    bool has_gpt;
    struct boot_digest gpt, image, kernel, cmdline, initrd;
    bool has_part[UKI_PARTS_N];
    struct boot_digest parts[UKI_PARTS_N];
};

struct boot_register {
    const char *name; /* its key in a policy */
    struct boot_digest values[BOOT_VALUES_MAX];
    size_t values_n; /* a correct boot ends with one of them */
};

/* One extension of a register. */
struct boot_step {
    const char *what;
    uint8_t index;  /* of the register */
    uint8_t values; /* a bit for each of its values that this event is part of */
    struct boot_digest digest;
};

struct boot_registers {
    size_t digest_len, n, steps_n;
    struct boot_register at[BOOT_REGISTERS_MAX];
    struct boot_step steps[BOOT_STEPS_MAX]; /* in the order of the boot */
};

struct boot {
    bool is_disk;
    char cmdline[UKI_CMDLINE_MAX + 1];
    struct boot_registers banks[BOOT_BANKS_N];
    struct boot_registers roles[BOOT_ROLES_N]; /* what our own init adds in each role */
};

/* IO: OpenSSL failed. */
enum err boot_replay(enum boot_bank bank, const struct boot_events *e, bool is_secure_boot,
                     struct boot_registers *ret);
/* Of a disk image or a unified kernel image. MALFORMED, IO. */
enum err boot_predict(const struct extent *file, bool is_secure_boot, struct boot *ret,
                      struct explain *why);

/* The register that names each of boot_roles; it is the same for all images. IO */
enum err boot_replay_roles(struct boot_registers ret[static BOOT_ROLES_N]);

#endif
