// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_IMAGE_UKI_H
#define CLI_IMAGE_UKI_H

/* A unified kernel image: systemd's stub with a kernel, an initrd and a command line. */

#include "cli/image/pe.h"

/* In the order in which the stub measures them. */
enum uki_part { UKI_LINUX, UKI_OSREL, UKI_CMDLINE, UKI_INITRD, UKI_SPLASH, UKI_DTB, UKI_PARTS_N };
enum { UKI_MAX = 512 << 20, UKI_CMDLINE_MAX = 2047 }; /* Linux cuts a longer command line */

extern const char *const uki_part_names[UKI_PARTS_N];

struct uki {
    struct pe image, kernel;
    struct bytes parts[UKI_PARTS_N];   /* empty if missing */
    char cmdline[UKI_CMDLINE_MAX + 1]; /* as the stub hands it to Linux */
};

/* Whether a file that begins so is meant to be one, even a damaged one. */
bool uki_is(struct bytes start);
/* MALFORMED also for an image whose measurements we cannot predict. */
enum err uki_read(struct bytes file, struct uki *ret, struct explain *why);

#endif
