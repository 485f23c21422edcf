// SPDX-License-Identifier: Apache-2.0
/* Which settings of a bucket would send a token over a network unencrypted. */
#include "admin/backup/s3_settings.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static enum s3_setting exposing(enum s3_api api, const char *endpoint, const char *access_key)
{
    static struct s3_settings s;

    s.api = api;
    (void)snprintf(s.text[S3_ENDPOINT], S3_SETTING_MAX, "%s", endpoint);
    (void)snprintf(s.text[S3_STS_ENDPOINT], S3_SETTING_MAX, "%s", endpoint);
    (void)snprintf(s.text[S3_ACCESS_KEY], S3_SETTING_MAX, "%s", access_key);
    return s3_settings_exposing_token(&s);
}

static void test_a_token_over_http_is_exposed(void **state)
{
    (void)state;
    assert_int_equal(exposing(S3_API_AZURE, "http://bucket.example", ""), S3_ENDPOINT);
    assert_int_equal(exposing(S3_API_GOOGLE, "http://[2001:db8::1]:80", ""), S3_ENDPOINT);
    assert_int_equal(exposing(S3_API_GOOGLE, "http://127.0.0.1.example", ""), S3_ENDPOINT);
    assert_int_equal(exposing(S3_API_AMAZON, "http://192.0.2.1:9000", ""), S3_STS_ENDPOINT);
}

static void test_https_loopback_and_signatures_expose_none(void **state)
{
    (void)state;
    assert_int_equal(exposing(S3_API_AZURE, "https://bucket.example", ""), S3_SETTINGS);
    assert_int_equal(exposing(S3_API_AZURE, "http://127.0.0.1:9000", ""), S3_SETTINGS);
    assert_int_equal(exposing(S3_API_GOOGLE, "http://[::1]", ""), S3_SETTINGS);
    assert_int_equal(exposing(S3_API_AMAZON, "http://localhost", ""), S3_SETTINGS);
    assert_int_equal(exposing(S3_API_AMAZON, "http://192.0.2.1", "KEY"), S3_SETTINGS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_token_over_http_is_exposed),
        cmocka_unit_test(test_https_loopback_and_signatures_expose_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
