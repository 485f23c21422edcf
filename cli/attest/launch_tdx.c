// SPDX-License-Identifier: Apache-2.0
/* MRTD: one hash over what TDH.MEM.PAGE.ADD and TDH.MR.EXTEND record (Intel's TDX module ABI) for
 * the sections that the firmware's metadata lists (Intel's TDVF design guide). */
#include "cli/attest/launch.h"
#include "cli/attest/ovmf.h"

#include <openssl/evp.h>

enum { SECTION_LEN = 32, RECORD_LEN = 128, RECORD_NAME_LEN = 16, CHUNK_LEN = 256 };
enum { IS_MEASURED = 1, IS_ADDED_LATER = 2 }; /* attributes of a section */

static const struct ovmf_guid metadata_guid = {
    0xe47a6535, 0x984a, 0x4798, {0x86, 0x5e, 0x46, 0x85, 0xa7, 0xbf, 0x8e, 0xc2}};

struct mrtd {
    EVP_MD_CTX *hash;
    bool two_pass, failed;
};

static void record(struct mrtd *m, const char *name, uint64_t address)
{
    uint8_t b[RECORD_LEN] = {0};

    memcpy(b, name, strlen(name) + 1);
    put_u64(&(struct writer){.to = {b + RECORD_NAME_LEN, 8}}, address);
    m->failed = m->failed || EVP_DigestUpdate(m->hash, b, sizeof(b)) != 1;
}

static void extend(struct mrtd *m, uint64_t address, struct bytes data)
{
    for (size_t at = 0; at < data.n; at += CHUNK_LEN) {
        record(m, "MR.EXTEND", address + at);
        m->failed = m->failed || EVP_DigestUpdate(m->hash, data.p + at, CHUNK_LEN) != 1;
    }
}

static bool add_section(struct mrtd *m, struct bytes image, struct reader *r)
{
    uint32_t offset = get_u32(r), data_n = get_u32(r), attributes;
    uint64_t address = get_u64(r), size = get_u64(r);
    struct bytes data = {0};

    (void)get_u32(r); /* what the section is for */
    attributes = get_u32(r);
    if (attributes == IS_ADDED_LATER) {
        return true;
    }
    if (attributes > IS_MEASURED || (address | size) % OVMF_PAGE != 0 || size > UINT32_MAX) {
        return false;
    }
    if (attributes == IS_MEASURED &&
        (data_n != size || !bytes_slice(image, offset, data_n, &data))) {
        return false;
    }
    for (uint64_t at = 0; at < size; at += OVMF_PAGE) {
        record(m, "MEM.PAGE.ADD", address + at);
        if (!m->two_pass && data.n > 0) {
            extend(m, address + at, (struct bytes){data.p + at, OVMF_PAGE});
        }
    }
    if (m->two_pass) {
        extend(m, address, data);
    }
    return true;
}

enum err launch_tdx(struct bytes firmware, bool two_pass, uint8_t ret[static LAUNCH_DIGEST_LEN],
                    struct explain *why)
{
    struct reader sections = {.rest = ovmf_sections(firmware, &metadata_guid, "TDVF", SECTION_LEN)};
    struct mrtd m = {.hash = EVP_MD_CTX_new(), .two_pass = two_pass};
    bool is_whole = sections.rest.n > 0;

    m.failed = m.hash == NULL || EVP_DigestInit_ex(m.hash, EVP_sha384(), NULL) != 1;
    while (is_whole && sections.rest.n > 0) {
        is_whole = add_section(&m, firmware, &sections);
    }
    m.failed = m.failed || EVP_DigestFinal_ex(m.hash, ret, NULL) != 1;
    EVP_MD_CTX_free(m.hash);
    if (!is_whole) {
        explain(why, "it is no whole OVMF image for TDX; give the file that QEMU gets as -bios");
        return ERR_MALFORMED;
    }
    if (m.failed) {
        explain(why, "OpenSSL gives no hash");
        return ERR_IO;
    }
    return OK;
}
