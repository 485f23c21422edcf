// SPDX-License-Identifier: Apache-2.0
#include "cli/image/pe.h"

#include "common/codec.h"

enum { DOS_MAGIC = 0x5a4d, DOS_NEXT_AT = 60, PE_MAGIC = 0x4550, COFF_LEN = 24, SECTION_LEN = 40 };
enum { MACHINE_X64 = 0x8664, MAGIC_PE32_PLUS = 0x20b, SUBSYSTEM_APPLICATION = 10 };
/* Offsets in the optional header. */
enum {
    IMAGE_LEN_AT = 56,
    HEADERS_LEN_AT = 60,
    CHECKSUM_AT = 64,
    SUBSYSTEM_AT = 68,
    DIRECTORIES_N_AT = 108,
    DIRECTORIES_AT = 112,
    DIRECTORY_LEN = 8,
    SIGNATURES_INDEX = 4,
    SIGNATURES_AT = DIRECTORIES_AT + SIGNATURES_INDEX * DIRECTORY_LEN,
};

struct headers {
    size_t optional_at, table_at;
    uint32_t len, image_len, sections_n;
    bool has_signatures_entry;
    uint32_t signatures_len;
};

/* A reader at an offset; past the end of the file it reads zeroes. */
static struct reader reader_at(struct bytes file, size_t at)
{
    struct reader r = {.rest = file};

    (void)get_bytes(&r, at);
    return r;
}

static uint32_t u16_at(struct bytes file, size_t at)
{
    struct reader r = reader_at(file, at);

    return get_u16(&r);
}

static uint32_t u32_at(struct bytes file, size_t at)
{
    struct reader r = reader_at(file, at);

    return get_u32(&r);
}

static enum err read_headers(struct bytes file, const char *what, struct headers *h,
                             struct explain *why)
{
    size_t coff = u32_at(file, DOS_NEXT_AT), optional = coff + COFF_LEN;
    uint32_t optional_len = u16_at(file, coff + 20);
    uint64_t directories = u32_at(file, optional + DIRECTORIES_N_AT);

    if (u16_at(file, 0) != DOS_MAGIC || u32_at(file, coff) != PE_MAGIC) {
        return IMAGE_REFUSE(why, "%s is no PE file", what);
    }
    /* Firmware measures a driver into another register than an application. */
    if (u16_at(file, coff + 4) != MACHINE_X64 || u16_at(file, optional) != MAGIC_PE32_PLUS ||
        u16_at(file, optional + SUBSYSTEM_AT) != SUBSYSTEM_APPLICATION) {
        return IMAGE_REFUSE(why, "%s is no EFI application for x86-64", what);
    }
    *h = (struct headers){
        .optional_at = optional,
        .table_at = optional + optional_len,
        .len = u32_at(file, optional + HEADERS_LEN_AT),
        .image_len = u32_at(file, optional + IMAGE_LEN_AT),
        .sections_n = u16_at(file, coff + 6),
        .has_signatures_entry = directories > SIGNATURES_INDEX,
    };
    if (optional_len != DIRECTORIES_AT + directories * DIRECTORY_LEN || h->len > file.n ||
        h->sections_n > PE_SECTIONS_MAX ||
        h->table_at + (size_t)h->sections_n * SECTION_LEN > h->len) {
        return IMAGE_REFUSE(why, "the sizes in the headers of %s contradict each other", what);
    }
    if (h->has_signatures_entry) {
        h->signatures_len = u32_at(file, optional + SIGNATURES_AT + 4);
    }
    return OK;
}

static enum err add_section(struct pe *pe, const struct headers *h, const struct pe_section *s,
                            const char *what, struct explain *why)
{
    size_t at = pe->sections_n;

    if (s->raw_len != 0 && (s->raw_at < h->len || (uint64_t)s->raw_at + s->raw_len > pe->file.n)) {
        return IMAGE_REFUSE(why, "section %s of %s is cut off, or lies in the headers", s->name,
                            what);
    }
    if (s->address < h->len || (uint64_t)s->address + s->size > h->image_len) {
        return IMAGE_REFUSE(why, "section %s of %s would be loaded out of bounds", s->name, what);
    }
    for (size_t i = 0; i < pe->sections_n; i++) {
        const struct pe_section *other = &pe->sections[i];

        /* A section without a size in memory is loaded with the size of its data. */
        if (ranges_overlap(s->raw_at, s->raw_len, other->raw_at, other->raw_len) ||
            ranges_overlap(s->address, s->size != 0 ? s->size : s->raw_len, other->address,
                           other->size != 0 ? other->size : other->raw_len)) {
            return IMAGE_REFUSE(why, "sections %s and %s of %s overlap", other->name, s->name,
                                what);
        }
    }
    for (; at > 0 && s->raw_at < pe->sections[at - 1].raw_at; at--) {
        pe->sections[at] = pe->sections[at - 1];
    }
    pe->sections[at] = *s;
    pe->sections_n++;
    return OK;
}

static void hash_range(struct pe *pe, size_t from, size_t to)
{
    if (from < to) {
        pe->hashed[pe->hashed_n++] = (struct bytes){pe->file.p + from, to - from};
    }
}

/* As MeasurePeImageAndExtend of edk2 does it. The last span begins at the number of bytes hashed so
 * far, which is not the end of the last section if the file has gaps. */
static enum err list_hashed(struct pe *pe, const struct headers *h, const char *what,
                            struct explain *why)
{
    size_t checksum = h->optional_at + CHECKSUM_AT, entry = h->optional_at + SIGNATURES_AT;
    size_t sum = h->len;

    hash_range(pe, 0, checksum);
    if (h->has_signatures_entry) {
        hash_range(pe, checksum + 4, entry);
        hash_range(pe, entry + DIRECTORY_LEN, h->len);
    } else {
        hash_range(pe, checksum + 4, h->len);
    }
    for (size_t i = 0; i < pe->sections_n; i++) {
        const struct pe_section *s = &pe->sections[i];

        hash_range(pe, s->raw_at, (size_t)s->raw_at + s->raw_len);
        sum += s->raw_len;
    }
    if (sum + h->signatures_len > pe->file.n) {
        return IMAGE_REFUSE(why, "the signature of %s is cut off", what);
    }
    hash_range(pe, sum, pe->file.n - h->signatures_len);
    return OK;
}

enum err pe_read(struct bytes file, const char *what, struct pe *ret, struct explain *why)
{
    struct headers h = {0};

    TRY(read_headers(file, what, &h, why));
    ret->file = file;
    ret->sections_n = 0;
    ret->hashed_n = 0;
    for (size_t i = 0; i < h.sections_n; i++) {
        struct reader r = reader_at(file, h.table_at + i * SECTION_LEN);
        struct pe_section s = {0};

        get_array(&r, (uint8_t *)s.name, PE_NAME_LEN);
        s.size = get_u32(&r);
        s.address = get_u32(&r);
        s.raw_len = get_u32(&r);
        s.raw_at = get_u32(&r);
        TRY(add_section(ret, &h, &s, what, why));
    }
    return list_hashed(ret, &h, what, why);
}

enum err pe_section(const struct pe *pe, const char *name, struct bytes *ret, struct explain *why)
{
    bool is_found = false;

    *ret = (struct bytes){0};
    for (size_t i = 0; i < pe->sections_n; i++) {
        const struct pe_section *s = &pe->sections[i];

        if (strncmp(s->name, name, strlen(name)) != 0) {
            continue;
        }
        if (is_found) {
            return IMAGE_REFUSE(why, "it has two sections %s", name);
        }
        if (s->size > s->raw_len) {
            return IMAGE_REFUSE(why, "section %s is larger in memory than in the file", name);
        }
        if (s->size != 0) {
            *ret = (struct bytes){pe->file.p + s->raw_at, s->size};
        }
        is_found = true;
    }
    return OK;
}
