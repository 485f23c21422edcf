// SPDX-License-Identifier: Apache-2.0
#include "cli/image/uki.h"

const char *const uki_part_names[UKI_PARTS_N] = {".linux",  ".osrel",  ".cmdline",
                                                 ".initrd", ".splash", ".dtb"};

bool uki_is(struct bytes start)
{
    return start.n >= 2 && memcmp(start.p, "MZ", 2) == 0 &&
           (memmem(start.p, start.n, ".sdmagic", 8) != NULL ||
            memmem(start.p, start.n, ".linux\0", 8) != NULL);
}

/* Other versions measure other sections, and add files to the initrd. */
static enum err check_stub(const struct pe *image, struct explain *why)
{
    static const char label[] = "#### LoaderInfo: systemd-stub ";
    const size_t n = sizeof(label) - 1;
    struct bytes magic, sig, key;

    TRY(pe_section(image, ".sdmagic", &magic, why));
    if (magic.n < n + 4 || memcmp(magic.p, label, n) != 0) {
        return IMAGE_REFUSE(why, "the boot loader is not systemd's stub");
    }
    if (memcmp(magic.p + n, "252", 3) != 0 || (magic.p[n + 3] >= '0' && magic.p[n + 3] <= '9')) {
        return IMAGE_REFUSE(why,
                            "it has systemd's stub %.3s, and only what 252 measures is known; "
                            "build the image on Debian 12",
                            (const char *)magic.p + n);
    }
    TRY(pe_section(image, ".pcrsig", &sig, why));
    TRY(pe_section(image, ".pcrpkey", &key, why));
    if (sig.n != 0 || key.n != 0) {
        return IMAGE_REFUSE(why, "the stub would add its section .pcrsig or .pcrpkey to the "
                                 "initrd; build the image without them");
    }
    return OK;
}

/* The stub turns control characters into blanks, and drops blanks at the end. */
static enum err read_cmdline(struct bytes section, char to[static UKI_CMDLINE_MAX + 1],
                             struct explain *why)
{
    size_t n = 0;

    for (; n < section.n && section.p[n] != 0; n++) {
        if (n == UKI_CMDLINE_MAX || section.p[n] > '~') {
            return IMAGE_REFUSE(why, "its command line is not ASCII, or has more than %d bytes",
                                UKI_CMDLINE_MAX);
        }
        to[n] = (char)(section.p[n] < ' ' ? ' ' : section.p[n]);
    }
    while (n > 0 && to[n - 1] == ' ') {
        n--;
    }
    to[n] = '\0';
    return OK;
}

enum err uki_read(struct bytes file, struct uki *ret, struct explain *why)
{
    TRY(pe_read(file, "the boot loader", &ret->image, why));
    TRY(check_stub(&ret->image, why));
    for (size_t i = 0; i < UKI_PARTS_N; i++) {
        TRY(pe_section(&ret->image, uki_part_names[i], &ret->parts[i], why));
        /* Without .cmdline the stub takes the host's command line even under Secure Boot. */
        if (ret->parts[i].n == 0 && (i == UKI_LINUX || i == UKI_CMDLINE || i == UKI_INITRD)) {
            return IMAGE_REFUSE(why, "the boot loader has no section %s", uki_part_names[i]);
        }
    }
    TRY(pe_read(ret->parts[UKI_LINUX], "the kernel", &ret->kernel, why));
    return read_cmdline(ret->parts[UKI_CMDLINE], ret->cmdline, why);
}
