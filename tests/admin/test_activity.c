// SPDX-License-Identifier: Apache-2.0
/* A supervisor tells a gateway that is busy or full from one that hangs. */
#include "admin/gateways.h"
#include "admin/supervisor/activity.h"
#include "os/address.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

enum { CHILD_LIMIT_S = 30 };

static void test_a_process_is_busy_until_it_is_stopped(void **state)
{
    const pid_t child = fork();
    struct activity last = {0};
    bool was_busy, is_busy;

    (void)state;
    assert_true(child >= 0);
    if (child == 0) {
        (void)alarm(CHILD_LIMIT_S);
        for (;;) {
        }
    }
    was_busy = activity_is_busy(&last, child);
    (void)kill(child, SIGSTOP);
    (void)waitpid(child, NULL, WUNTRACED);
    (void)activity_is_busy(&last, child);
    last.at_ms -= 5000; /* the time between two probes */
    is_busy = activity_is_busy(&last, child);
    (void)kill(child, SIGKILL);
    (void)waitpid(child, NULL, 0);
    assert_true(was_busy);
    assert_false(is_busy);
}

static bool seems_full(const char *address)
{
    char reply[GATEWAYS_REPLY_MAX];
    bool is_full = false;
    const struct gateways_probe p = {.address = address, .ca_pem = "", .ret_is_full = &is_full};

    assert_string_equal(gateways_probe(&p, reply), "");
    return is_full;
}

static void test_only_a_listener_that_closes_connections_is_full(void **state)
{
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    char address[ADDRESS_TEXT];
    struct address at;
    pid_t child;

    (void)state;
    assert_true(address_parse("127.0.0.1", 0, &at));
    assert_int_equal(bind(listener, &at.any, at.len), 0);
    assert_true(address_of_socket(listener, &at));
    (void)address_format(&at, address);
    assert_false(seems_full(address));
    assert_int_equal(listen(listener, 4), 0);
    child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        (void)alarm(CHILD_LIMIT_S);
        _exit(accept(listener, NULL, NULL) < 0);
    }
    assert_true(seems_full(address));
    (void)waitpid(child, NULL, 0);
    assert_false(seems_full(address));
    (void)close(listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_process_is_busy_until_it_is_stopped),
        cmocka_unit_test(test_only_a_listener_that_closes_connections_is_full),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
