// SPDX-License-Identifier: Apache-2.0
/* The rules for the RTMRs, against event logs of real TDX guests. The programs that these guests
 * booted are not public, so their digests come from the log; all else is computed. */
#include "cli/attest/event_diff.h"
#include "cli/image/boot.h"
#include "cli/image/gpt.h"
#include "common/codec.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "os/slurp.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>
#include <openssl/sha.h>

#define EV_EVENT_TAG 6U
#define EV_EFI_BOOT_SERVICES_APPLICATION 0x80000003U
#define EV_EFI_GPT_EVENT 0x80000006U

static struct mbytes load(const char *name)
{
    struct mbytes log = {0};
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/%s", EVENT_LOGS, name);
    assert_int_equal(slurp_at(AT_FDCWD, path, 1 << 20, &log.p, &log.n), SLURP_OK);
    return log;
}

/* The data and the digest of the nth event of a type, in a log that has only SHA-384. */
static struct bytes event(struct mbytes log, uint32_t type, unsigned nth, struct boot_digest *ret)
{
    struct reader r = {.rest = {log.p, log.n}};

    (void)get_bytes(&r, 28);
    (void)get_bytes(&r, get_u32(&r));
    for (;;) {
        struct bytes data;
        uint32_t found;

        (void)get_u32(&r);
        found = get_u32(&r);
        (void)get_bytes(&r, 6);
        get_array(&r, ret->b, SHA384_DIGEST_LENGTH);
        data = get_bytes(&r, get_u32(&r));
        assert_false(r.failed);
        if (found == type && nth-- == 0) {
            return data;
        }
    }
}

/* A disk of 10 GiB with the smaller partition table that the firmware has logged. */
static struct extent disk_of(struct bytes logged)
{
    struct extent disk = {memfd_create("disk", MFD_CLOEXEC), 0, 10ULL << 30};
    uint8_t start[4 * GPT_SECTOR] = {[450] = 0xee, [510] = 0x55, [511] = 0xaa};
    struct reader r = {.rest = logged};

    get_array(&r, start + GPT_SECTOR, GPT_HEADER_LEN);
    assert_int_equal(get_u64(&r), 3);
    get_array(&r, start + 2 * (size_t)GPT_SECTOR, 3 * (size_t)GPT_ENTRY_LEN);
    assert_true(reader_done(&r));
    assert_int_equal(pwrite(disk.fd, start, sizeof(start), 0), sizeof(start));
    assert_int_equal(ftruncate(disk.fd, (off_t)disk.len), 0);
    return disk;
}

static void assert_register(const struct boot_events *e, size_t at, const char *name,
                            const char *value)
{
    struct boot_registers got = {0};
    char hex[2 * BOOT_DIGEST_MAX + 1];

    assert_int_equal(boot_replay(BOOT_TDX, e, false, &got), OK);
    assert_string_equal(got.at[at].name, name);
    assert_string_equal(hex_encode(got.at[at].values[0].b, got.digest_len, hex), value);
}

static void test_rtmr1_of_a_unified_kernel_image_on_google(void **state)
{
    static struct gpt gpt;
    struct mbytes log = load("google-tdx.bin");
    struct boot_events e = {.has_gpt = true};
    struct boot_digest unused;
    struct extent disk = disk_of(event(log, EV_EFI_GPT_EVENT, 0, &unused));

    (void)state;
    assert_int_equal(gpt_read(&disk, &gpt, NULL), OK);
    assert_non_null(SHA384(gpt.event, gpt.event_len, e.gpt.b));
    (void)event(log, EV_EFI_BOOT_SERVICES_APPLICATION, 0, &e.image);
    (void)event(log, EV_EFI_BOOT_SERVICES_APPLICATION, 1, &e.kernel);
    assert_register(&e, 0, "rtmr1",
                    "204d49f78d29918fe7b2f694e76653861a0c2a018987d2c3"
                    "a54266eff737232524cf0af68c4d180e2f8c2c0937f21967");
    (void)close(disk.fd);
    free(log.p);
}

static void test_rtmr2_of_a_guest_without_a_tpm(void **state)
{
    struct mbytes log = load("ovmf-tdx.bin");
    struct boot_events e = {0};
    struct bytes tag = event(log, EV_EVENT_TAG, 0, &e.cmdline);

    (void)state;
    assert_true(tag.p != NULL && memmem(tag.p, tag.n, "LoadOptions", 11) != NULL);
    (void)event(log, EV_EVENT_TAG, 1, &e.initrd);
    assert_register(&e, 0, "rtmr2",
                    "94eaf7a7bf398ed8d888c91057ae0261802e4f3df084213a"
                    "76ca7f0b5055ac9d2241de43cd58d9e8b49c503bbf25f34a");
    free(log.p);
}

/* Google's recorded guest, against a list that expects a separator as the first event. */
static json_t *diff_google(struct bytes log)
{
    static const char quoted[] = "204d49f78d29918fe7b2f694e76653861a0c2a018987d2c3"
                                 "a54266eff737232524cf0af68c4d180e2f8c2c0937f21967";
    json_t *accepted = json_pack("{s:[s]}", "rtmr1", "ab");
    json_t *result = event_diff(&(struct event_diff){
        "rtmr1", quoted, log, "ab  google/rtmr1\n#   event 39  the separator\n", "google",
        accepted});

    json_decref(accepted);
    return result;
}

static void test_a_real_log_is_replayed_with_and_without_padding(void **state)
{
    static uint8_t padded[1 << 16];
    struct mbytes log = load("google-tdx.bin");

    (void)state;
    for (int padding = 0; padding <= 0xff; padding += 0xff) {
        json_t *result;

        memset(padded, padding, sizeof(padded));
        memcpy(padded, log.p, log.n);
        result = diff_google((struct bytes){padded, sizeof(padded)});
        assert_non_null(strstr(field_text(result, "finding"), "event 1 is the first"));
        assert_non_null(
            strstr(field_text(result, "logged"), "EV_EFI_ACTION Calling EFI Application"));
        assert_string_equal(field_text(result, "expected"), "39  the separator");
        assert_int_equal(json_array_size(json_object_get(result, "events")), 7);
        json_decref(result);
    }
    free(log.p);
}

static void test_a_log_that_is_cut_or_changed_names_no_event(void **state)
{
    struct mbytes log = load("google-tdx.bin");
    struct boot_digest digest;
    json_t *result;

    (void)state;
    for (size_t n = 0; n < log.n; n += 97) {
        result = diff_google((struct bytes){log.p, n});
        assert_null(json_object_get(result, "events"));
        json_decref(result);
    }
    log.p[event(log, EV_EFI_GPT_EVENT, 0, &digest).p - log.p - 5] ^= 1;
    result = diff_google((struct bytes){log.p, log.n});
    assert_non_null(strstr(field_text(result, "finding"), "does not reproduce"));
    assert_null(json_object_get(result, "logged"));
    json_decref(result);
    free(log.p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rtmr1_of_a_unified_kernel_image_on_google),
        cmocka_unit_test(test_rtmr2_of_a_guest_without_a_tpm),
        cmocka_unit_test(test_a_real_log_is_replayed_with_and_without_padding),
        cmocka_unit_test(test_a_log_that_is_cut_or_changed_names_no_event),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
