// SPDX-License-Identifier: Apache-2.0
#include "os/address.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static void test_literals(void **state)
{
    static const char *const bad[] = {"",         "localhost", "1.2.3",  "1.2.3.4.5", "1.2.3.256",
                                      " 1.2.3.4", "[::1]",     "::1%lo", "1.2.3.4:5"};
    char text[ADDRESS_TEXT];
    struct address a;

    (void)state;
    for (size_t i = 0; i < countof(bad); i++) {
        assert_false(address_parse(bad[i], 1, &a));
    }
    assert_true(address_parse("127.9.9.9", 7000, &a) && address_is_loopback(&a));
    assert_string_equal(address_format(&a, text), "127.9.9.9:7000");
    assert_true(address_parse("0:0::1", 65535, &a) && address_is_loopback(&a));
    assert_string_equal(address_format(&a, text), "[::1]:65535");
    assert_false(address_ip_text(&a, text, 3));
    assert_true(address_ip_text(&a, text, 4));
    assert_string_equal(text, "::1");
    assert_true(address_parse("192.0.2.127", 1, &a) && !address_is_loopback(&a));
    assert_true(address_parse("::", 1, &a) && !address_is_loopback(&a));
}

static void test_paths(void **state)
{
    char path[109] = "", text[ADDRESS_TEXT];
    struct address a;

    (void)state;
    memset(path, 'x', 107);
    assert_true(address_of_path(path, &a));
    assert_string_equal(address_format(&a, text) + strlen("unix:"), path);
    assert_int_equal(address_port(&a), 0);
    assert_false(address_is_loopback(&a) || address_ip_text(&a, text, sizeof(text)));
    path[107] = 'x';
    assert_false(address_of_path(path, &a));
}

static void test_host_and_port(void **state)
{
    static const char *const bad[] = {"",          "cas",    "cas:",   ":1",        "[]:1",
                                      "cas:65536", "cas:-1", "cas:1x", "12345678:1"};
    uint16_t port = 0;
    char host[8];

    (void)state;
    for (size_t i = 0; i < countof(bad); i++) {
        assert_false(address_split(bad[i], host, sizeof(host), &port));
    }
    assert_true(address_split("1234567:65535", host, sizeof(host), &port) && port == 65535);
    assert_string_equal(host, "1234567");
    assert_true(address_split("[::1]:0", host, sizeof(host), &port) && port == 0);
    assert_string_equal(host, "::1");
}

static void test_a_resolved_address_can_be_bound(void **state)
{
    int fd = socket(AF_INET, SOCK_DGRAM, 0);
    struct address_list list;
    struct address bound;

    (void)state;
    assert_null(address_resolve("127.0.0.1", 0, &list));
    assert_int_equal(list.n, 1);
    assert_int_equal(bind(fd, &list.at[0].any, list.at[0].len), 0);
    assert_true(address_of_socket(fd, &bound) && address_is_loopback(&bound));
    assert_int_not_equal(address_port(&bound), 0);
    assert_int_equal(close(fd), 0);
    assert_false(address_of_socket(fd, &bound));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_literals),
        cmocka_unit_test(test_paths),
        cmocka_unit_test(test_host_and_port),
        cmocka_unit_test(test_a_resolved_address_can_be_bound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
