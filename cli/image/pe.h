// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_IMAGE_PE_H
#define CLI_IMAGE_PE_H

/* An EFI application for x86-64, in the PE32+ format. All spans point into the file. */

#include "cli/image/extent.h"

enum { PE_SECTIONS_MAX = 96, PE_NAME_LEN = 8, PE_HASHED_MAX = PE_SECTIONS_MAX + 4 };

struct pe_section {
    char name[PE_NAME_LEN + 1];
    uint32_t address, size; /* in memory */
    uint32_t raw_at, raw_len;
};

struct pe {
    struct bytes file;
    struct pe_section sections[PE_SECTIONS_MAX]; /* in the order of their data in the file */
    size_t sections_n;
    /* The Authenticode hash, which firmware measures, is the hash of these spans. They leave out
     * the checksum and the signatures, so signing a file does not change it. */
    struct bytes hashed[PE_HASHED_MAX];
    size_t hashed_n;
};

/* `what` names the file in explanations. MALFORMED. */
enum err pe_read(struct bytes file, const char *what, struct pe *ret, struct explain *why);
/* The content of a section as it is loaded; empty if there is none. Like systemd's stub, this takes
 * any name that begins with `name`. MALFORMED: there are two, or the file lacks some of it. */
enum err pe_section(const struct pe *pe, const char *name, struct bytes *ret, struct explain *why);

#endif
