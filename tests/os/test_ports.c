// SPDX-License-Identifier: Apache-2.0
#include "os/net/ports.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

enum { PROCESSES = 40, RUN = 60 };

/* As when several `avocado up` have chosen their ports, and no node has bound one yet. */
static void processes_that_start_together_get_different_ports(void **state)
{
    uint16_t first[PROCESSES];
    int found[2], end[2];

    (void)state;
    assert_int_equal(pipe(found) | pipe(end), 0);
    for (int i = 0; i < PROCESSES; i++) {
        if (fork() == 0) {
            uint16_t port = ports_find(RUN, RUN);

            (void)close(end[1]);
            _exit(write(found[1], &port, sizeof(port)) < 0 || read(end[0], &port, 1) != 0);
        }
        assert_int_equal(read(found[0], &first[i], sizeof(first[i])), sizeof(first[i]));
        assert_int_not_equal(first[i], 0);
        for (int j = 0; j < i; j++) {
            assert_true(abs(first[i] - first[j]) >= RUN);
        }
    }
    (void)close(end[1]);
    while (wait(NULL) > 0) {
    }
}

static void a_process_finds_ports_any_number_of_times(void **state)
{
    (void)state;
    for (int i = 0; i < 2000; i++) {
        assert_int_not_equal(ports_find(1, 1), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(processes_that_start_together_get_different_ports),
        cmocka_unit_test(a_process_finds_ports_any_number_of_times),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
