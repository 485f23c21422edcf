// SPDX-License-Identifier: Apache-2.0
/* Which settings of a bucket would send a token over a network unencrypted. */
#include "admin/backup/s3_settings.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static struct s3_settings settings;

static void set(enum s3_setting setting, const char *text)
{
    (void)snprintf(settings.text[setting], S3_SETTING_MAX, "%s", text);
}

static enum err check(enum s3_api api, const char *endpoint, const char *access_key)
{
    settings.api = api;
    set(S3_ENDPOINT, endpoint);
    set(S3_STS_ENDPOINT, endpoint);
    set(S3_ACCESS_KEY, access_key);
    set(S3_TOKEN, "");
    return s3_settings_check_tokens(&settings, nullptr);
}

static void test_a_token_over_http_is_exposed(void **state)
{
    (void)state;
    assert_int_equal(check(S3_API_AZURE, "http://bucket.example", ""), ERR_USAGE);
    assert_int_equal(check(S3_API_GOOGLE, "http://[2001:db8::1]:80", ""), ERR_USAGE);
    assert_int_equal(check(S3_API_GOOGLE, "http://127.0.0.1.example", "KEY"), ERR_USAGE);
    assert_int_equal(check(S3_API_AMAZON, "http://192.0.2.1:9000", ""), ERR_USAGE);
    set(S3_ENDPOINT, "https://bucket.example"); /* The web identity still goes to STS. */
    assert_int_equal(s3_settings_check_tokens(&settings, nullptr), ERR_USAGE);
    assert_int_equal(check(S3_API_AMAZON, "http://192.0.2.1", "KEY"), OK);
    set(S3_TOKEN, "of a session");
    assert_int_equal(s3_settings_check_tokens(&settings, nullptr), ERR_USAGE);
}

static void test_https_loopback_and_signatures_expose_none(void **state)
{
    (void)state;
    assert_int_equal(check(S3_API_AZURE, "https://bucket.example", ""), OK);
    assert_int_equal(check(S3_API_AZURE, "http://127.0.0.1:9000", ""), OK);
    assert_int_equal(check(S3_API_GOOGLE, "http://[::1]", ""), OK);
    assert_int_equal(check(S3_API_AMAZON, "http://localhost", ""), OK);
    assert_int_equal(check(S3_API_AMAZON, "http://192.0.2.1", "KEY"), OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_token_over_http_is_exposed),
        cmocka_unit_test(test_https_loopback_and_signatures_expose_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
