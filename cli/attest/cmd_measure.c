// SPDX-License-Identifier: Apache-2.0
/* avocado measure FILE...: what a policy must name, so that nobody has to copy it from a running
 * machine that he has no reason to trust yet. */
#include "cli/attest/measure_guest.h"
#include "cli/attest/measure_image.h"
#include "cli/attest/sigstruct.h"
#include "cli/commands.h"
#include "cli/image/gpt.h"
#include "common/hex.h"
#include "os/slurp.h"
#include "trusted/evidence/measure.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FILES_MAX = 1000, VCPUS_MAX = 4096 };

struct measured {
    const char *path;
    bool is_secure_boot;
    bool is_enclave, is_image;
    uint8_t sha256[MEASUREMENT_LEN]; /* of a program */
    struct sigstruct enclave;
    struct boot image;
};

/* What the file is, by its first bytes; a SIGSTRUCT has exactly one size, but a broken one must not
 * be taken for a program. */
static enum err measure_open(int fd, struct measured *ret, struct explain *why)
{
    uint8_t start[SIGSTRUCT_LEN + 1];
    struct stat st = {0};
    ssize_t n;

    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        (void)snprintf(why->text, sizeof(why->text), "not a regular file");
        return ERR_IO;
    }
    n = pread(fd, start, sizeof(start), 0);
    if (n < 0) {
        (void)snprintf(why->text, sizeof(why->text), "%s", strerror(errno));
        return ERR_IO;
    }
    if (n == 0) {
        (void)snprintf(why->text, sizeof(why->text), "it is empty");
        return ERR_MALFORMED;
    }
    ret->is_image =
        gpt_is((struct bytes){start, (size_t)n}) || uki_is((struct bytes){start, (size_t)n});
    if (ret->is_image) {
        return boot_predict(&(struct extent){fd, 0, (uint64_t)st.st_size}, ret->is_secure_boot,
                            &ret->image, why);
    }
    if (ret->is_secure_boot) {
        return IMAGE_REFUSE(why, "--secure-boot is for a raw disk image or a unified kernel image");
    }
    ret->is_enclave = sigstruct_is((struct bytes){start, (size_t)n});
    return ret->is_enclave ? sigstruct_read((struct bytes){start, (size_t)n}, &ret->enclave, why)
                           : measure_fd(fd, ret->sha256, why);
}

static enum err measure(const char *path, bool is_secure_boot, struct measured *ret,
                        struct explain *why)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    enum err err;

    *ret = (struct measured){.path = path, .is_secure_boot = is_secure_boot};
    if (fd < 0) {
        (void)snprintf(why->text, sizeof(why->text), "%s", strerror(errno));
        return ERR_IO;
    }
    err = measure_open(fd, ret, why);
    (void)close(fd);
    return err;
}

static const char *debug_text(enum sigstruct_debug debug)
{
    static const char *const texts[] = {"never", "either", "always"};

    return texts[debug];
}

static void print_enclave(const struct measured *m)
{
    const struct sigstruct *s = &m->enclave;
    char text[2 * 32 + 1];

    (void)printf("%s: SGX enclave, signed %08x\n", m->path, s->date);
    (void)printf("  mrenclave  %s\n", hex_encode(s->mrenclave, 32, text));
    (void)printf("  in a policy of evidence    sgx: mrenclave: [%s]\n", text);
    (void)printf("  mrsigner   %s\n", hex_encode(s->mrsigner, 32, text));
    (void)printf("  isvprodid  %u\n  isvsvn     %u\n", s->isvprodid, s->isvsvn);
    (void)printf("  debug      %s%s\n", debug_text(s->debug),
                 s->debug == SIGSTRUCT_DEBUG_ALWAYS   ? ": THE HOST CAN READ ITS MEMORY"
                 : s->debug == SIGSTRUCT_DEBUG_EITHER ? ": up to whoever starts it"
                                                      : "");
}

static void print_text(const struct measured *m)
{
    char text[2 * 32 + 1];

    if (m->is_image) {
        measure_image_print(m->path, &m->image, m->is_secure_boot);
        return;
    }
    if (m->is_enclave) {
        print_enclave(m);
        return;
    }
    (void)printf("%s: program\n", m->path);
    (void)printf("  sha256     %s\n", hex_encode(m->sha256, sizeof(m->sha256), text));
    (void)printf("  in a policy of evidence    software: mrenclave: [%s]\n", text);
}

static json_t *to_json(const struct measured *m)
{
    json_t *row = json_object();
    char text[2 * 32 + 1];

    cli_json_bytes(row, "file", m->path, strlen(m->path));
    if (m->is_image) {
        measure_image_json(row, &m->image, m->is_secure_boot);
        return row;
    }
    (void)json_object_set_new(row, "kind", json_string(m->is_enclave ? "sgx" : "program"));
    if (!m->is_enclave) {
        (void)json_object_set_new(row, "sha256", json_string(hex_encode(m->sha256, 32, text)));
        return row;
    }
    (void)json_object_set_new(row, "mrenclave",
                              json_string(hex_encode(m->enclave.mrenclave, 32, text)));
    (void)json_object_set_new(row, "mrsigner",
                              json_string(hex_encode(m->enclave.mrsigner, 32, text)));
    (void)json_object_set_new(row, "isvextprodid",
                              json_string(hex_encode(m->enclave.isvextprodid, 16, text)));
    (void)json_object_set_new(row, "isvfamilyid",
                              json_string(hex_encode(m->enclave.isvfamilyid, 16, text)));
    (void)json_object_set_new(row, "isvprodid", json_integer(m->enclave.isvprodid));
    (void)json_object_set_new(row, "isvsvn", json_integer(m->enclave.isvsvn));
    (void)json_object_set_new(row, "debug", json_string(debug_text(m->enclave.debug)));
    return row;
}

static int print_files(const struct cli *c, char **paths, int n, bool is_secure_boot)
{
    json_t *files = json_array();
    struct explain why = {{0}};
    struct measured m;

    for (int i = 0; i < n; i++) {
        enum err err = measure(paths[i], is_secure_boot, &m, &why);

        if (err != OK) {
            json_decref(files);
            return cli_fail(c, err == ERR_AUTH ? CLI_INTEGRITY : CLI_USAGE, err_name(err),
                            "%s cannot be measured: %s", paths[i], why.text);
        }
        if (c->json) {
            (void)json_array_append_new(files, to_json(&m));
        } else {
            print_text(&m);
        }
    }
    if (c->json) {
        cli_json_print(json_pack("{s:s,s:O}", "status", "OK", "files", files));
    }
    json_decref(files);
    return CLI_OK;
}

/* `word` is CLOUD=DISK. Only Google's guests boot with Secure Boot. */
static enum err list_image(FILE *f, const char *word, bool is_emulated, struct explain *why)
{
    const size_t n = strcspn(word, "=");
    const struct cloud_platform *p;
    struct measured m;
    char cloud[16];

    (void)snprintf(cloud, sizeof(cloud), "%.*s", (int)n, word);
    p = cloud_platform_find(cloud, is_emulated ? "software" : NULL);
    if (p == NULL || word[n] != '=') {
        explain(why, "--list takes azure=DISK, google=DISK or aws=DISK");
        return ERR_USAGE;
    }
    TRY(measure(word + n + 1, strcmp(cloud, "google") == 0, &m, why));
    return measure_image_list(f, &m.image, p, why);
}

/* Prints either the whole list or nothing. */
static int print_list(const struct cli *c, char **words, int n, bool is_emulated)
{
    struct explain why = {{0}};
    char *text = NULL;
    size_t text_n = 0;
    FILE *f = open_memstream(&text, &text_n);
    int code = CLI_OK;

    for (int i = 0; f != NULL && code == CLI_OK && i < n; i++) {
        if (list_image(f, words[i], is_emulated, &why) != OK) {
            code = cli_fail(c, CLI_USAGE, "USAGE", "%s cannot be measured: %s", words[i], why.text);
        }
    }
    if (f == NULL || fclose(f) != 0) {
        code = cli_fail_status(c, AVO_NO_MEMORY, NULL);
    } else if (code == CLI_OK) {
        (void)fputs(text, stdout);
    }
    free(text);
    return code;
}

int cmd_measure(struct cli *c, int argc, char **argv)
{
    struct measure_guest g = {0};
    bool is_secure_boot = false, is_list = false, is_emulated = false;
    const struct option_spec specs[] = {
        FLAG_OPTION("secure-boot", &is_secure_boot, "the image boots with UEFI Secure Boot"),
        FLAG_OPTION("list", &is_list, "print a list of guest images; each FILE is CLOUD=DISK"),
        FLAG_OPTION("emulated", &is_emulated, "with --list: for guests without a TEE"),
        TEXT_OPTION("kind", "KIND", &g.kind, "snp or tdx: FILE is the firmware of such a guest"),
        TEXT_OPTION("kernel", "FILE", &g.kernel, "snp: QEMU's -kernel"),
        TEXT_OPTION("initrd", "FILE", &g.initrd, "snp: QEMU's -initrd"),
        TEXT_OPTION("append", "TEXT", &g.append, "snp: QEMU's -append"),
        {"vcpus", "N", "snp: QEMU's -smp", OPTION_NUMBER, &g.vcpus, 1, VCPUS_MAX, NULL},
        TEXT_OPTION("vcpu-type", "TYPE", &g.vcpu_type,
                    "snp: QEMU's -cpu, or a CPUID signature in hex"),
        TEXT_OPTION("guest-features", "MASK", &g.features,
                    "snp: SEV features of the vCPUs (default 0x1)"),
        FLAG_OPTION("two-pass", &g.two_pass,
                    "tdx: the host adds a section's pages before it measures them"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"measure", specs, 1, FILES_MAX}, argc, argv, &rest,
                   &code)) {
        return code;
    }
    if (is_list ? is_secure_boot || c->json || measure_guest_is_asked(&g) : is_emulated) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--emulated needs --list, and --list takes no other option");
    }
    if (is_list) {
        return print_list(c, argv + rest, argc - rest, is_emulated);
    }
    if (measure_guest_is_asked(&g) && is_secure_boot) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--secure-boot is for an image, not for firmware");
    }
    if (measure_guest_is_asked(&g)) {
        return argc - rest == 1 ? measure_guest(c, &g, argv[rest])
                                : cli_fail(c, CLI_USAGE, "USAGE", "a guest has one firmware file");
    }
    return print_files(c, argv + rest, argc - rest, is_secure_boot);
}
