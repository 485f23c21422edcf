// SPDX-License-Identifier: Apache-2.0
/* Backups whose envelope is sound: anybody who has the public key can make one (BAK-3, BAK-4). */
#include "admin/backup/backup_file.h"
#include "trusted/pki/pki.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

enum { NOW_S = 1800000000 };

static struct wrap_keys keys;
static struct identity *signer;

static struct sealed_file *reopen(struct sealed_file *s)
{
    FILE *file = s->file;

    sealed_free(s);
    rewind(file);
    return sealed_open(file, keys.key[0]);
}

static enum err finish(struct sealed_file *s)
{
    enum err err = s->err;

    (void)fclose(s->file);
    sealed_free(s);
    return err;
}

/* Writes a backup with a key for each letter, and reads it with one byte of content changed. */
static enum err round_trip(const char *letters, size_t flipped)
{
    struct sealed_file *s = sealed_create(tmpfile(), &keys);
    struct backup_reader r = {0};

    backup_write_head(s, &(struct backup_head){0});
    for (const uint8_t *p = (const uint8_t *)letters; *p != 0; p++) {
        backup_write(s, &(struct backup_record){.key = {p, 1}, .value = {p, 1}});
    }
    backup_write_end(s, true, signer, "");
    r.sealed = reopen(s);
    sealed_read(r.sealed, &(uint8_t){0}, 1); /* opens the only chunk */
    r.sealed->at = 0;
    r.sealed->chunk[flipped] ^= 0x80;
    for (backup_read_head(&r); r.record.key.n != 0; backup_read(&r)) {
    }
    backup_reader_free(&r);
    return finish(r.sealed);
}

static void content_that_was_changed_or_is_out_of_order_is_refused(void **state)
{
    enum { SIGNED_BYTES = 42 + 2 * 9 + 7, UNUSED = SEALED_CHUNK - 1 };

    (void)state;
    assert_int_equal(round_trip("ab", UNUSED), OK);
    assert_int_equal(round_trip("ba", UNUSED), ERR_INTEGRITY);
    assert_int_equal(round_trip("aa", UNUSED), ERR_INTEGRITY);
    for (size_t i = 0; i < SIGNED_BYTES + 2; i++) {
        assert_int_equal(round_trip("ab", i), ERR_INTEGRITY);
    }
}

static void content_may_end_at_the_end_of_a_chunk(void **state)
{
    static uint8_t bytes[SEALED_CHUNK + 1];

    (void)state;
    for (size_t n = SEALED_CHUNK - 1; n <= SEALED_CHUNK + 1; n++) {
        for (int is_finished = 0; is_finished < 2; is_finished++) {
            struct sealed_file *s = sealed_create(tmpfile(), &keys);

            sealed_write(s, bytes, n);
            if (is_finished) {
                sealed_finish(s);
            }
            s = reopen(s);
            sealed_read(s, bytes, n);
            sealed_expect_end(s);
            assert_int_equal(finish(s), is_finished ? OK : ERR_INTEGRITY);
        }
    }
}

static int make_keys(void **state)
{
    const struct identity_name name = {.role = ROLE_CLIENT, .client = "bo"};
    struct pki_pair ca, client;
    struct explain why;

    (void)state;
    keys = (struct wrap_keys){{EVP_EC_gen("P-256")}, 1};
    assert_int_equal(pki_make_ca("test", NOW_S, 1, &ca, &why), OK);
    assert_int_equal(pki_issue(&ca, &name, NOW_S, 1, &client, &why), OK);
    assert_int_equal(
        identity_from_pem(ca.cert_pem, client.cert_pem, client.key_pem, NOW_S, &signer, &why), OK);
    pki_pair_free(&ca);
    pki_pair_free(&client);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(content_that_was_changed_or_is_out_of_order_is_refused),
        cmocka_unit_test(content_may_end_at_the_end_of_a_chunk),
    };
    int failed = cmocka_run_group_tests(tests, make_keys, NULL);

    identity_free(signer);
    wrap_keys_free(&keys);
    return failed;
}
