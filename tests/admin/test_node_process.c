// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/node_process.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

/* `avocado down` stops the supervisor and then the processes that have a record, so the record of
 * a node must be there when the supervisor can next be stopped. */
static void test_a_process_is_found_as_soon_as_it_is_started(void **state)
{
    struct node_start start = {
        .program = "/bin/sleep", .node = 1, .argv = {"sleep", "60"}, .is_launcher = true};
    char path[] = "/tmp/avocado-process-XXXXXX";
    struct explain why;

    (void)state;
    assert_non_null(mkdtemp(path));
    start.dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_int_equal(mkdirat(start.dir, "run", 0700), 0);
    assert_int_equal(setenv("AVOCADO_LOG_TO", "stderr", 1), 0);
    node_process_choose_log();
    for (unsigned i = 0; i < 5; i++) {
        struct node_process started, found;

        assert_int_equal(node_process_start(&start, &started, &why), OK);
        found = node_process_peek(start.dir, start.node);
        node_process_end(start.dir, start.node, &started, 10000);
        assert_int_equal(found.state, NODE_ALIVE);
        assert_int_equal(found.pid, started.pid);
    }
    assert_int_equal(unlinkat(start.dir, "run", AT_REMOVEDIR), 0);
    assert_int_equal(close(start.dir), 0);
    assert_int_equal(rmdir(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_process_is_found_as_soon_as_it_is_started),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
