// SPDX-License-Identifier: Apache-2.0
/* The launch digest of SEV-SNP: a hash chain over the pages that SNP_LAUNCH_UPDATE is given (AMD's
 * firmware ABI, PAGE_INFO). QEMU gives the firmware, its sections, and then each vCPU's state. */
#include "cli/attest/launch.h"
#include "cli/attest/ovmf.h"

#include <openssl/evp.h>
#include <stdcountof.h>

enum page_type { NORMAL = 1, VMSA = 2, ZERO = 3, SECRETS = 5, CPUID = 6 };
enum {
    SECTION_MEMORY = 1,
    SECTION_SECRETS = 2,
    SECTION_CPUID = 3,
    SECTION_CALLING_AREA = 4,
    SECTION_HASHES = 0x10,
};
enum {
    SECTION_LEN = 12,
    PAGE_INFO_LEN = 0x70,
    HASH_LEN = 32,
    HASH_ENTRY_LEN = OVMF_GUID_LEN + 2 + HASH_LEN,
    HASH_TABLE_LEN = OVMF_GUID_LEN + 2 + 3 * HASH_ENTRY_LEN,
};

static const uint64_t FIRMWARE_END = 1ULL << 32, VMSA_ADDRESS = 0xfffffffff000;
static const uint32_t RESET_VECTOR = 0xfffffff0;

static const struct ovmf_guid metadata_guid = {
    0xdc886566, 0x984a, 0x4798, {0xa7, 0x5e, 0x55, 0x85, 0xa7, 0xbf, 0x67, 0xcc}};
static const struct ovmf_guid other_cpus_guid = {
    0x00f771de, 0x1a7e, 0x4fcb, {0x89, 0x0e, 0x68, 0xc7, 0x7e, 0x2f, 0xb4, 0x4e}};
static const struct ovmf_guid hashes_at_guid = {
    0x7255371f, 0x3a3b, 0x4b04, {0x92, 0x7b, 0x1d, 0xa6, 0xef, 0xa8, 0xd4, 0x54}};
static const struct ovmf_guid hashes_guid = {
    0x9438d606, 0x4f22, 0x4cc9, {0xb4, 0x79, 0xa7, 0x93, 0xd4, 0x11, 0xfd, 0x21}};
static const struct ovmf_guid append_guid = {
    0x97d02dd8, 0xbd20, 0x4c94, {0xaa, 0x78, 0xe7, 0x71, 0x4d, 0x36, 0xab, 0x2a}};
static const struct ovmf_guid initrd_guid = {
    0x44baf731, 0x3a2f, 0x4bd7, {0x9a, 0xf1, 0x41, 0xe2, 0x91, 0x69, 0x78, 0x1d}};
static const struct ovmf_guid kernel_guid = {
    0x4de79437, 0xabd2, 0x427f, {0xb8, 0x35, 0xd5, 0xb1, 0x72, 0xd2, 0x04, 0x5b}};

struct chain {
    uint8_t digest[LAUNCH_DIGEST_LEN];
    bool has_kernel, failed;
};

static void put_hash(struct chain *c, struct writer *w, const EVP_MD *md, struct bytes of)
{
    uint8_t hash[EVP_MAX_MD_SIZE];
    unsigned n = 0;

    c->failed |= EVP_Digest(of.p, of.n, hash, &n, md, NULL) != 1;
    put_bytes(w, (struct bytes){hash, n});
}

/* `page` is NULL for the types whose contents are not measured. */
static void add_page(struct chain *c, enum page_type type, uint64_t address, const uint8_t *page)
{
    static const uint8_t none[LAUNCH_DIGEST_LEN];
    uint8_t info[PAGE_INFO_LEN];
    struct writer w = {.to = {info, sizeof(info)}};

    put_bytes(&w, (struct bytes){c->digest, sizeof(c->digest)});
    if (page != NULL) {
        put_hash(c, &w, EVP_sha384(), (struct bytes){page, OVMF_PAGE});
    } else {
        put_bytes(&w, (struct bytes){none, sizeof(none)});
    }
    put_u16(&w, PAGE_INFO_LEN);
    put_u8(&w, (uint8_t)type);
    put_u8(&w, 0);  /* not part of a migration image */
    put_u32(&w, 0); /* no rights for VMPL 1 to 3 */
    put_u64(&w, address);
    c->failed |= EVP_Digest(info, sizeof(info), c->digest, NULL, EVP_sha384(), NULL) != 1;
}

/* The page against which the firmware checks what the host hands it to boot. */
static bool add_hashes(struct chain *c, const struct launch_snp *g, uint32_t address)
{
    const struct {
        const struct ovmf_guid *guid;
        struct bytes of;
    } entries[] = {
        {&append_guid, {(const uint8_t *)g->append, strlen(g->append) + 1}},
        {&initrd_guid, g->initrd},
        {&kernel_guid, g->kernel},
    };
    uint32_t table = ovmf_entry(g->firmware, &hashes_at_guid), at = table % OVMF_PAGE;
    uint8_t page[OVMF_PAGE] = {0};
    struct writer w = {.to = {page + at, sizeof(page) - at}};

    ovmf_put_guid(&w, &hashes_guid);
    put_u16(&w, HASH_TABLE_LEN);
    for (size_t i = 0; i < countof(entries); i++) {
        ovmf_put_guid(&w, entries[i].guid);
        put_u16(&w, HASH_ENTRY_LEN);
        put_hash(c, &w, EVP_sha256(), entries[i].of);
    }
    add_page(c, NORMAL, address, page);
    c->has_kernel = true;
    return !w.failed && table - at == address;
}

static bool add_section(struct chain *c, const struct launch_snp *g, struct reader *r)
{
    uint32_t address = get_u32(r), size = get_u32(r), kind = get_u32(r);
    enum page_type type = kind == SECTION_SECRETS ? SECRETS : kind == SECTION_CPUID ? CPUID : ZERO;

    if (kind == SECTION_HASHES && g->has_kernel) {
        return size == OVMF_PAGE && add_hashes(c, g, address);
    }
    if ((address | size) % OVMF_PAGE != 0 || kind < SECTION_MEMORY ||
        (kind > SECTION_CALLING_AREA && kind != SECTION_HASHES)) {
        return false;
    }
    for (uint64_t at = 0; at < size; at += OVMF_PAGE) {
        add_page(c, type, address + at, NULL);
    }
    return true;
}

/* A vCPU after reset, as KVM writes it into the save area (AMD's manual, volume 2, appendix B). */
static void add_vcpu(struct chain *c, const struct launch_snp *g, uint32_t start)
{
    enum { CS = 1 };
    /* Attributes of ES, CS, SS, DS, FS, GS, GDTR, LDTR, IDTR and TR. */
    static const uint16_t segments[] = {0x93, 0x9b, 0x93, 0x93, 0x93, 0x93, 0, 0x82, 0, 0x8b};
    const struct {
        size_t at;
        uint64_t value;
    } registers[] = {
        {0x0d0, 0x1000},             /* EFER */
        {0x148, 0x40},               /* CR4 */
        {0x158, 0x10},               /* CR0 */
        {0x160, 0x400},              /* DR7 */
        {0x168, 0xffff0ff0},         /* DR6 */
        {0x170, 0x2},                /* RFLAGS */
        {0x178, start & 0xffff},     /* RIP */
        {0x268, 0x0007040600070406}, /* G_PAT */
        {0x310, g->signature},       /* RDX */
        {0x3b0, g->features},        /* SEV_FEATURES */
        {0x3e8, 0x1},                /* XCR0 */
        {0x408, 0x1f80},             /* MXCSR */
        {0x410, 0x37f},              /* X87_FCW */
    };
    uint8_t page[OVMF_PAGE] = {0};
    struct writer w = {.to = {page, sizeof(page)}};

    for (size_t i = 0; i < countof(segments); i++) {
        put_u16(&w, i == CS ? 0xf000 : 0);
        put_u16(&w, segments[i]);
        put_u32(&w, 0xffff);
        put_u64(&w, i == CS ? start & 0xffff0000 : 0);
    }
    for (size_t i = 0; i < countof(registers); i++) {
        put_u64(&(struct writer){.to = {page + registers[i].at, 8}}, registers[i].value);
    }
    add_page(c, VMSA, VMSA_ADDRESS, page);
}

enum err launch_snp(const struct launch_snp *guest, uint8_t ret[static LAUNCH_DIGEST_LEN],
                    struct explain *why)
{
    struct bytes image = guest->firmware;
    struct reader sections = {.rest = ovmf_sections(image, &metadata_guid, "ASEV", SECTION_LEN)};
    uint32_t others_start = ovmf_entry(image, &other_cpus_guid);
    struct chain c = {0};

    if (sections.rest.n == 0 || others_start == 0 || image.n % OVMF_PAGE != 0) {
        explain(why, "it is no OVMF image for SEV-SNP");
        return ERR_MALFORMED;
    }
    for (size_t at = 0; at < image.n; at += OVMF_PAGE) {
        add_page(&c, NORMAL, FIRMWARE_END - image.n + at, image.p + at);
    }
    while (sections.rest.n > 0) {
        if (!add_section(&c, guest, &sections)) {
            explain(why, "its SEV metadata has a section that is malformed or unknown");
            return ERR_MALFORMED;
        }
    }
    if (guest->has_kernel && !c.has_kernel) {
        explain(why, "this firmware does not check the kernel; use OVMF's AmdSev build");
        return ERR_MALFORMED;
    }
    for (uint32_t i = 0; i < guest->vcpus; i++) {
        add_vcpu(&c, guest, i == 0 ? RESET_VECTOR : others_start);
    }
    if (c.failed) {
        explain(why, "OpenSSL gives no hash");
        return ERR_IO;
    }
    memcpy(ret, c.digest, sizeof(c.digest));
    return OK;
}
