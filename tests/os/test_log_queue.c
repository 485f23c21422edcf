// SPDX-License-Identifier: Apache-2.0
/* A child logs to a pipe, a socket or a terminal that its parent does not read. */
#include "os/log_queue.h"

#include <fcntl.h>
#include <pty.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

enum { LINES = 5000, LINE_BYTES = 200, HANG_S = 100 };

/* Tells how many lines were dropped, and stays until the parent has read the others. */
static void flood(int output, int parent)
{
    char line[LINE_BYTES + 1];
    uint64_t dropped;

    (void)alarm(HANG_S);
    (void)dup2(output, STDERR_FILENO);
    log_queue_start();
    for (int i = 0; i < LINES; i++) {
        (void)snprintf(line, sizeof(line), "%*d\n", LINE_BYTES - 1, i);
        log_queue_write(line, LINE_BYTES);
    }
    dropped = log_queue_dropped();
    (void)!write(parent, &dropped, sizeof(dropped));
    (void)!read(parent, line, 1);
    _exit(log_queue_take_unreported() == dropped ? 0 : 1);
}

static void expect_success(pid_t child)
{
    int status;

    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static void expect_each_line_whole_or_counted(const int ends[2])
{
    const int flags = fcntl(ends[1], F_GETFL);
    FILE *log = fdopen(ends[0], "r");
    char line[2 * LINE_BYTES];
    uint64_t dropped;
    long last = -1;
    int talk[2];
    pid_t child;

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, talk), 0);
    child = fork();
    if (child == 0) {
        flood(ends[1], talk[1]);
    }
    (void)close(talk[1]);
    assert_int_equal(read(talk[0], &dropped, sizeof(dropped)), sizeof(dropped));
    assert_in_range(dropped, 1, LINES - 1);
    assert_int_equal(fcntl(ends[1], F_GETFL), flags);
    (void)close(ends[1]);
    for (uint64_t i = dropped; i < LINES; i++) {
        assert_non_null(fgets(line, sizeof(line), log));
        assert_int_equal(strcspn(line, "\r\n"), LINE_BYTES - 1);
        assert_true(strtol(line, NULL, 10) > last);
        last = strtol(line, NULL, 10);
    }
    (void)shutdown(talk[0], SHUT_WR);
    expect_success(child);
    assert_null(fgets(line, sizeof(line), log));
    (void)fclose(log);
    (void)close(talk[0]);
}

static void test_no_kind_of_output_stops_a_program(void **state)
{
    int ends[2];

    (void)state;
    assert_int_equal(pipe(ends), 0);
    expect_each_line_whole_or_counted(ends);
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(fcntl(ends[1], F_SETFL, O_NONBLOCK), 0);
    expect_each_line_whole_or_counted(ends);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    expect_each_line_whole_or_counted(ends);
    assert_int_equal(openpty(&ends[0], &ends[1], NULL, NULL, NULL), 0);
    expect_each_line_whole_or_counted(ends);
}

static void test_a_program_ends_although_nobody_reads_its_streams(void **state)
{
    int ends[2];
    pid_t child;

    (void)state;
    assert_int_equal(pipe(ends), 0);
    (void)fflush(stdout);
    child = fork();
    if (child == 0) {
        (void)alarm(HANG_S);
        (void)dup2(ends[1], STDOUT_FILENO);
        (void)dup2(ends[1], STDERR_FILENO);
        log_queue_start_with_stdout();
        for (int i = 0; i < LINES; i++) {
            (void)fprintf(i % 2 == 0 ? stdout : stderr, "%*d\n", LINE_BYTES, i);
        }
        log_queue_flush();
        _exit(fflush(stdout) == 0 && log_queue_dropped() > 0 ? 0 : 1);
    }
    expect_success(child);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_kind_of_output_stops_a_program),
        cmocka_unit_test(test_a_program_ends_although_nobody_reads_its_streams),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
