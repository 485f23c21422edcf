// SPDX-License-Identifier: Apache-2.0
#include "trusted/pki/wrap.h"

#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static struct bytes text(const char *s)
{
    return (struct bytes){(const uint8_t *)s, strlen(s)};
}

static void only_the_holder_opens(void **state)
{
    EVP_PKEY *keys[] = {EVP_EC_gen("P-256"), EVP_EC_gen("P-256"), EVP_RSA_gen(2048)};
    const struct secret secret = {{'\n', '\r', 0, 4}};

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        struct secret got = {{0}};
        struct wrapped w;

        assert_int_equal(wrap_seal(keys[i], &secret, &w, NULL), OK);
        for (size_t k = 0; k < 3; k++) {
            assert_int_equal(wrap_open(keys[k], (struct bytes){w.der, w.n}, &got),
                             k == i ? OK : ERR_AUTH);
        }
        assert_memory_equal(&got, &secret, sizeof(got));
        w.der[w.n - 20] ^= 1;
        assert_int_equal(wrap_open(keys[i], (struct bytes){w.der, w.n}, &got), ERR_AUTH);
    }
    for (size_t i = 0; i < 3; i++) {
        EVP_PKEY_free(keys[i]);
    }
}

static void no_holder_is_left_out_silently(void **state)
{
    char *key[2], *pub[2], all[1024];
    struct wrap_keys keys = {0};

    (void)state;
    assert_int_equal(wrap_make_key(&key[0], &pub[0], NULL), OK);
    assert_int_equal(wrap_make_key(&key[1], &pub[1], NULL), OK);
    (void)snprintf(all, sizeof(all), "%s# Bo\n%s%s", pub[0], pub[1], pub[0]);
    assert_int_equal(wrap_read_public(text(all), &keys, NULL), OK);
    assert_int_equal(keys.n, 2);
    all[strlen(all) - 40] = '\0';
    assert_int_equal(wrap_read_public(text(all), &keys, NULL), ERR_USAGE);
    assert_int_equal(wrap_read_public(text(key[0]), &keys, NULL), ERR_USAGE);
    assert_int_equal(wrap_read_public(text(""), &keys, NULL), ERR_USAGE);
    wrap_keys_free(&keys);
    for (size_t i = 0; i < 2; i++) {
        free(key[i]);
        free(pub[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_the_holder_opens),
                                       cmocka_unit_test(no_holder_is_left_out_silently)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
