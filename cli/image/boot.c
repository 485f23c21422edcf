// SPDX-License-Identifier: Apache-2.0
#include "cli/image/boot.h"

#include "cli/image/fat.h"
#include "cli/image/gpt.h"
#include "common/check.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>

const char *const boot_roles[BOOT_ROLES_N] = {"replica", "cas", "gateway", "host"};

/* Hashing with a sticky failure flag, like the cursors of common/codec.h. */
struct hasher {
    const EVP_MD *md;
    size_t len;
    bool failed;
};

static struct hasher hasher_of(enum boot_bank bank)
{
    return bank == BOOT_TPM ? (struct hasher){.md = EVP_sha256(), .len = 32}
                            : (struct hasher){.md = EVP_sha384(), .len = 48};
}

static struct boot_digest hash_spans(struct hasher *h, const struct bytes *spans, size_t n)
{
    struct boot_digest d = {{0}};
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool is_ok = ctx != NULL && EVP_DigestInit_ex(ctx, h->md, NULL) == 1;

    for (size_t i = 0; is_ok && i < n; i++) {
        is_ok = EVP_DigestUpdate(ctx, spans[i].p, spans[i].n) == 1;
    }
    if (!is_ok || EVP_DigestFinal_ex(ctx, d.b, NULL) != 1) {
        h->failed = true;
    }
    EVP_MD_CTX_free(ctx);
    return d;
}

static struct boot_digest hash(struct hasher *h, const void *p, size_t n)
{
    return hash_spans(h, &(struct bytes){p, n}, 1);
}

enum { ALL_VALUES = (1 << BOOT_VALUES_MAX) - 1, SECOND_VALUE = 2 };

/* A further register, which begins as zero. The functions below extend the last one. */
static void add_register(struct boot_registers *to, const char *name, size_t values_n)
{
    to->at[to->n++] = (struct boot_register){.name = name, .values_n = values_n};
}

static void extend_values(struct hasher *h, struct boot_registers *to, struct boot_step step)
{
    struct boot_register *r = &to->at[to->n - 1];

    CHECK(to->steps_n < BOOT_STEPS_MAX);
    step.index = (uint8_t)(to->n - 1);
    to->steps[to->steps_n++] = step;
    for (size_t i = 0; i < r->values_n; i++) {
        const struct bytes both[] = {{r->values[i].b, h->len}, {step.digest.b, h->len}};

        if ((step.values >> i & 1) != 0) {
            r->values[i] = hash_spans(h, both, 2);
        }
    }
}

static void extend(struct hasher *h, struct boot_registers *to, const char *what,
                   struct boot_digest event)
{
    extend_values(h, to, (struct boot_step){.what = what, .values = ALL_VALUES, .digest = event});
}

static void extend_action(struct hasher *h, struct boot_registers *to, const char *action)
{
    extend(h, to, action, hash(h, action, strlen(action)));
}

static void extend_separator(struct hasher *h, struct boot_registers *to)
{
    extend(h, to, "the separator", hash(h, "\0\0\0", 4));
}

/* The firmware's events for one boot attempt. A TPM has the partition table in PCR 5 instead. */
static void extend_loaders(struct hasher *h, struct boot_registers *to, const struct boot_events *e,
                           bool with_gpt, bool is_secure_boot)
{
    extend_action(h, to, "Calling EFI Application from Boot Option");
    extend_separator(h, to);
    if (with_gpt) {
        extend(h, to, "the partition table", e->gpt);
    }
    extend(h, to, "the unified kernel image", e->image);
    /* Under Secure Boot the stub bypasses the firmware's check of the kernel, which measures it. */
    if (!is_secure_boot) {
        extend(h, to, "the kernel", e->kernel);
    }
}

static void extend_linux(struct hasher *h, struct boot_registers *to, const struct boot_events *e)
{
    extend(h, to, "the kernel's command line", e->cmdline);
    extend(h, to, "the initrd", e->initrd);
}

static void replay_tpm(struct hasher *h, const struct boot_events *e, bool is_secure_boot,
                       struct boot_registers *to)
{
    /* A driver or option ROM of the host shows only here, and could extend the others itself. */
    add_register(to, "pcr2", 1);
    extend_separator(h, to);
    add_register(to, "pcr4", 1);
    extend_loaders(h, to, e, false, is_secure_boot);
    add_register(to, "pcr9", 1);
    extend_linux(h, to, e);
    add_register(to, "pcr11", 1);
    for (size_t i = 0; i < UKI_PARTS_N; i++) {
        if (e->has_part[i]) {
            extend(h, to, "the name of a section",
                   hash(h, uki_part_names[i], strlen(uki_part_names[i]) + 1));
            extend(h, to, uki_part_names[i], e->parts[i]);
        }
    }
    /* The stub extends these with a command line or files that are not part of the image. */
    add_register(to, "pcr12", 1);
    add_register(to, "pcr13", 1);
}

static void replay_tdx(struct hasher *h, const struct boot_events *e, bool is_secure_boot,
                       struct boot_registers *to)
{
    static const char failure[] = "Exit Boot Services Returned with Failure";

    if (e->has_gpt) {
        add_register(to, "rtmr1", BOOT_VALUES_MAX);
        extend_loaders(h, to, e, true, is_secure_boot);
        /* Linux calls ExitBootServices a second time if the memory map has just changed. */
        extend_values(h, to,
                      (struct boot_step){.what = failure,
                                         .values = SECOND_VALUE,
                                         .digest = hash(h, failure, strlen(failure))});
        extend_action(h, to, "Exit Boot Services Invocation");
        extend_action(h, to, "Exit Boot Services Returned with Success");
    }
    /* Under Secure Boot RTMR1 covers the command line, and RTMR2 would only tell whether the guest
     * has a TPM, which Linux prefers. The stub does not know RTMRs. */
    if (!is_secure_boot) {
        add_register(to, "rtmr2", 1);
        extend_linux(h, to, e);
    }
}

enum err boot_replay(enum boot_bank bank, const struct boot_events *e, bool is_secure_boot,
                     struct boot_registers *ret)
{
    struct hasher h = hasher_of(bank);

    ret->digest_len = h.len;
    ret->n = ret->steps_n = 0;
    if (bank == BOOT_TPM) {
        replay_tpm(&h, e, is_secure_boot, ret);
    } else {
        replay_tdx(&h, e, is_secure_boot, ret);
    }
    return h.failed ? ERR_IO : OK;
}

/* packaging/guest/root/boot extends this before it starts the role's program. */
enum err boot_replay_roles(struct boot_registers ret[static BOOT_ROLES_N])
{
    struct hasher h = hasher_of(BOOT_TPM);
    char action[32];

    for (size_t i = 0; i < BOOT_ROLES_N; i++) {
        ret[i].digest_len = h.len;
        ret[i].n = ret[i].steps_n = 0;
        (void)snprintf(action, sizeof(action), "avocado-role=%s", boot_roles[i]);
        add_register(&ret[i], "pcr15", 1);
        extend(&h, &ret[i], "the role", hash(&h, action, strlen(action)));
    }
    return h.failed ? ERR_IO : OK;
}

/* `gpt` is NULL without a disk. */
static enum err hash_events(enum boot_bank bank, const struct gpt *gpt, const struct uki *uki,
                            struct boot_events *e)
{
    struct hasher h = hasher_of(bank);
    uint8_t utf16[2 * sizeof(uki->cmdline)] = {0};
    size_t chars = strlen(uki->cmdline);

    e->has_gpt = gpt != NULL;
    if (gpt != NULL) {
        e->gpt = hash(&h, gpt->event, gpt->event_len);
    }
    e->image = hash_spans(&h, uki->image.hashed, uki->image.hashed_n);
    e->kernel = hash_spans(&h, uki->kernel.hashed, uki->kernel.hashed_n);
    for (size_t i = 0; i < chars; i++) {
        utf16[2 * i] = (uint8_t)uki->cmdline[i];
    }
    e->cmdline = hash(&h, utf16, 2 * (chars + 1));
    for (size_t i = 0; i < UKI_PARTS_N; i++) {
        e->has_part[i] = uki->parts[i].n != 0;
        e->parts[i] = hash_spans(&h, &uki->parts[i], 1);
    }
    e->initrd = e->parts[UKI_INITRD];
    return h.failed ? ERR_IO : OK;
}

static enum err predict(const struct gpt *gpt, struct bytes loader, bool is_secure_boot,
                        struct boot *ret, struct explain *why)
{
    struct uki uki;
    struct boot_events e = {0};
    enum err err;

    TRY(uki_read(loader, &uki, why));
    memcpy(ret->cmdline, uki.cmdline, strlen(uki.cmdline) + 1);
    err = boot_replay_roles(ret->roles);
    for (enum boot_bank bank = BOOT_TPM; err == OK && bank < BOOT_BANKS_N; bank++) {
        err = hash_events(bank, gpt, &uki, &e);
        if (err == OK) {
            err = boot_replay(bank, &e, is_secure_boot, &ret->banks[bank]);
        }
    }
    if (err != OK) {
        explain(why, "OpenSSL could not hash it");
    }
    return err;
}

static enum err read_whole(const struct extent *file, struct mbytes *ret, struct explain *why)
{
    if (file->len > UKI_MAX) {
        return IMAGE_REFUSE(why, "it has more than %d MiB", UKI_MAX >> 20);
    }
    *ret = (struct mbytes){malloc((size_t)file->len + 1), (size_t)file->len};
    if (ret->p == NULL) {
        explain(why, "there is no memory for it");
        return ERR_IO;
    }
    return extent_read(file, 0, *ret, why);
}

static enum err read_from_disk(const struct extent *disk, struct gpt *gpt, struct mbytes *ret,
                               struct explain *why)
{
    TRY(gpt_read(disk, gpt, why));
    return fat_read_loader(&gpt->esp, UKI_MAX, ret, why);
}

enum err boot_predict(const struct extent *file, bool is_secure_boot, struct boot *ret,
                      struct explain *why)
{
    uint8_t start[2 * GPT_SECTOR];
    size_t start_len = file->len < sizeof(start) ? (size_t)file->len : sizeof(start);
    struct mbytes loader = {0};
    struct gpt gpt;
    enum err err;

    TRY(extent_read(file, 0, (struct mbytes){start, start_len}, why));
    ret->is_disk = gpt_is((struct bytes){start, start_len});
    err = ret->is_disk ? read_from_disk(file, &gpt, &loader, why) : read_whole(file, &loader, why);
    if (err == OK) {
        err = predict(ret->is_disk ? &gpt : NULL, (struct bytes){loader.p, loader.n},
                      is_secure_boot, ret, why);
    }
    free(loader.p);
    return err;
}
