// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/measure_guest.h"

#include "cli/attest/launch.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/slurp.h"
#include "trusted/attest/attest_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

enum { FIRMWARE, KERNEL, INITRD, FILES_N };
enum { BOOT_FILE_MAX = 1 << 30, FEATURE_SNP = 1 };

static bool has_snp_options(const struct measure_guest *o)
{
    return o->kernel != NULL || o->initrd != NULL || o->append != NULL || o->vcpu_type != NULL ||
           o->features != NULL || o->vcpus != 0;
}

bool measure_guest_is_asked(const struct measure_guest *o)
{
    return o->kind != NULL || o->two_pass || has_snp_options(o);
}

/* 0 unless the text is "0x" and at most so many hex digits. */
static uint64_t read_hex(const char *text, size_t digits_max)
{
    size_t n = strncmp(text, "0x", 2) == 0 ? strlen(text + 2) : 0;
    uint64_t v = 0;

    return n > 0 && n <= digits_max && hex_number(text + 2, n, &v) ? v : 0;
}

/* The versions of one of QEMU's models ("EPYC-v4") share its signature. 0: not known. */
static uint32_t signature_of(const char *type)
{
    static const struct {
        const char *name;
        uint32_t signature;
    } models[] = {{"EPYC", 0x800f12},
                  {"EPYC-Rome", 0x830f10},
                  {"EPYC-Milan", 0xa00f11},
                  {"EPYC-Genoa", 0xa10f10},
                  {"EPYC-Turin", 0xb00f00}};
    const char *suffix = strstr(type, "-v");
    uint64_t version;
    size_t n = suffix != NULL && decimal_parse(suffix + 2, UINT64_MAX, &version)
                   ? (size_t)(suffix - type)
                   : strlen(type);

    for (size_t i = 0; i < countof(models); i++) {
        if (bytes_equal((struct bytes){(const uint8_t *)type, n},
                        (struct bytes){(const uint8_t *)models[i].name, strlen(models[i].name)})) {
            return models[i].signature;
        }
    }
    return (uint32_t)read_hex(type, 8);
}

/* What is wrong with the options, or NULL. */
static const char *read_options(const struct measure_guest *o, struct launch_snp *to)
{
    if (strcmp(o->kind, "tdx") == 0) {
        return has_snp_options(o) ? "MRTD covers the firmware alone, neither kernel nor vCPUs"
                                  : NULL;
    }
    if (o->two_pass) {
        return "--two-pass is for --kind tdx";
    }
    if (o->vcpus == 0 || o->vcpu_type == NULL) {
        return "every vCPU is measured: give --vcpus and --vcpu-type";
    }
    if (o->kernel == NULL && (o->initrd != NULL || o->append != NULL)) {
        return "--initrd and --append need --kernel";
    }
    *to = (struct launch_snp){
        .has_kernel = o->kernel != NULL,
        .append = o->append == NULL ? "" : o->append,
        .vcpus = (uint32_t)o->vcpus,
        .signature = signature_of(o->vcpu_type),
        .features = o->features == NULL ? FEATURE_SNP : read_hex(o->features, 16),
    };
    if (to->signature == 0) {
        return "--vcpu-type: permitted are EPYC, EPYC-Rome, EPYC-Milan, EPYC-Genoa, "
               "EPYC-Turin, or a CPUID signature such as 0xa10f11";
    }
    return (to->features & FEATURE_SNP) == 0
               ? "--guest-features: permitted is a mask in hex with bit 0, such as 0x21"
               : NULL;
}

static void print(const struct cli *c, const struct measure_guest *o, const char *firmware,
                  struct bytes digest)
{
    bool is_snp = strcmp(o->kind, "snp") == 0;
    const char *key = is_snp ? "measurement" : "mrtd";
    char hex[2 * LAUNCH_DIGEST_LEN + 1];

    (void)attest_hex(digest, hex, sizeof(hex));
    if (c->json) {
        json_t *row = json_pack("{s:s,s:s}", "kind", o->kind, key, hex);

        cli_json_bytes(row, "file", firmware, strlen(firmware));
        cli_json_print(json_pack("{s:s,s:[o]}", "status", "OK", "files", row));
        return;
    }
    cli_print("%s: firmware of a guest\n", firmware);
    (void)printf("  in a policy of evidence    %s: %s: [%s]\n", o->kind, key, hex);
    if (o->kernel == NULL) {
        (void)printf("  THIS COVERS NO KERNEL, so the host could boot any: %s\n",
                     is_snp ? "give --kernel, and launch with kernel-hashes=on"
                            : "name rtmr0, rtmr1 and rtmr2 as well");
    }
}

int measure_guest(const struct cli *c, const struct measure_guest *o, const char *firmware)
{
    const char *const paths[FILES_N] = {firmware, o->kernel, o->initrd};
    struct mbytes file[FILES_N] = {{0}};
    struct launch_snp snp = {0};
    struct explain why = {{0}};
    uint8_t digest[LAUNCH_DIGEST_LEN];
    const char *wrong;
    int code = CLI_OK;
    enum err err;

    if (o->kind == NULL || (strcmp(o->kind, "snp") != 0 && strcmp(o->kind, "tdx") != 0)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "a guest is measured with --kind snp or --kind tdx");
    }
    wrong = read_options(o, &snp);
    if (wrong != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "%s", wrong);
    }
    for (size_t i = 0; i < FILES_N; i++) {
        size_t max = i == FIRMWARE ? (size_t)LAUNCH_FIRMWARE_MAX : (size_t)BOOT_FILE_MAX;
        enum slurp_result got = i != FIRMWARE && paths[i] == NULL
                                    ? SLURP_OK
                                    : slurp_at(AT_FDCWD, paths[i], max, &file[i].p, &file[i].n);

        if (got != SLURP_OK) {
            code = cli_fail(c, CLI_USAGE, "IO", "%s cannot be read: %s", paths[i],
                            strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
            goto out;
        }
    }
    snp.firmware = (struct bytes){file[FIRMWARE].p, file[FIRMWARE].n};
    snp.kernel = (struct bytes){file[KERNEL].p, file[KERNEL].n};
    snp.initrd = (struct bytes){file[INITRD].p, file[INITRD].n};
    err = strcmp(o->kind, "snp") == 0 ? launch_snp(&snp, digest, &why)
                                      : launch_tdx(snp.firmware, o->two_pass, digest, &why);
    if (err != OK) {
        code =
            cli_fail(c, CLI_USAGE, err_name(err), "%s cannot be measured: %s", firmware, why.text);
        goto out;
    }
    print(c, o, firmware, (struct bytes){digest, sizeof(digest)});
out:
    for (size_t i = 0; i < FILES_N; i++) {
        free(file[i].p);
    }
    return code;
}
