// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_OVMF_H
#define CLI_ATTEST_OVMF_H

/* The table at the end of an OVMF image, which tells a hypervisor how to launch a guest. */

#include "common/codec.h"

enum { OVMF_GUID_LEN = 16, OVMF_PAGE = 4096 };

struct ovmf_guid {
    uint32_t a;
    uint16_t b, c;
    uint8_t d[8];
};

void ovmf_put_guid(struct writer *w, const struct ovmf_guid *guid);
/* The number with which the entry of this name begins; 0 if there is none. */
uint32_t ovmf_entry(struct bytes image, const struct ovmf_guid *guid);
/* The sections, of `section_len` bytes each, of the metadata to which this entry points. Empty if
 * the metadata is missing, cut off, or has another signature (four letters) or version than 1. */
struct bytes ovmf_sections(struct bytes image, const struct ovmf_guid *guid, const char *signature,
                           size_t section_len);

#endif
