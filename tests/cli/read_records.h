// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_CLI_READ_RECORDS_H
#define TESTS_CLI_READ_RECORDS_H

/* Reads a text as `avocado import` would, for the tests of files of records. */

#include "cli/data/records.h"

#include "admin/escape.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static struct explain why;
static struct records_judgement judged;
static char path[64];

static void write_file(const void *p, size_t n)
{
    int fd;

    (void)snprintf(path, sizeof(path), "/tmp/avocado-records-XXXXXX");
    fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, p, n), n);
    assert_int_equal(close(fd), 0);
}

/* What is read of the file: "key=value;" for each, in escaped form; or the reason of a refusal. */
static const char *read_as(const void *p, size_t n, struct records_options o)
{
    static char out[4096];
    struct records r;
    struct record one;
    FILE *to;

    write_file(p, n);
    why.text[0] = '\0';
    memset(out, 0, sizeof(out));
    if (records_open(path, &o, &r, &judged, &why) != OK) {
        (void)unlink(path);
        assert_memory_equal(why.text, path, strlen(path)); /* the file is named */
        return why.text + strlen(path);
    }
    to = fmemopen(out, sizeof(out), "w");
    while (records_next(&r, &one, &why) == OK) {
        escape_write(to, one.key, one.key_len, ESCAPE_FILE);
        (void)fputc('=', to);
        escape_write(to, one.value, one.value_len, ESCAPE_FILE);
        if (one.ttl_ms != 0) {
            (void)fprintf(to, "@%llu", (unsigned long long)one.ttl_ms);
        }
        (void)fputc(';', to);
    }
    assert_int_equal(fclose(to), 0);
    records_close(&r);
    (void)unlink(path);
    return out;
}

#define READ(text) read_as(text, sizeof(text) - 1, (struct records_options){0})
#define READ_WITH(text, ...) read_as(text, sizeof(text) - 1, (struct records_options){__VA_ARGS__})

static void refused(const char *said, const char *line, const char *cause)
{
    if (strstr(said, line) == NULL || strstr(said, cause) == NULL) {
        fail_msg("'%s' and '%s' not found in: %s", line, cause, said);
    }
}

#endif
