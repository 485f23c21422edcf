// SPDX-License-Identifier: Apache-2.0
/* Files for `avocado import`: one that was judged good is read to its end, so that no fault comes
 * after a write. And any bytes come back from an export. The first byte chooses the options. */
#include "cli/data/records.h"
#include "common/check.h"

#include <stdcountof.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Reads the file, and closes it. `only` may be the one record that it must hold. */
static void read_all(FILE *file, const struct records_options *o, const struct record *only)
{
    struct records_judgement judged;
    struct explain why;
    struct record got;
    struct records r;
    uint64_t read_n = 0;
    char path[32];
    enum err err;

    CHECK(fflush(file) == 0);
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fileno(file));
    err = records_open(path, o, &r, &judged, &why);
    CHECK(only == NULL || (err == OK && judged.n == 1));
    while (err == OK && records_next(&r, &got, &why) == OK) {
        read_n++;
        CHECK(only == NULL || (got.key_len == only->key_len && got.value_len == only->value_len &&
                               memcmp(got.key, only->key, got.key_len) == 0 &&
                               memcmp(got.value, only->value, got.value_len) == 0));
    }
    CHECK(err != OK || read_n + r.expired_n == judged.n);
    CHECK(err != OK || records_next(&r, &got, &why) == ERR_NOT_FOUND);
    records_close(&r);
    (void)fclose(file);
}

static FILE *new_file(void)
{
    FILE *file = fdopen(memfd_create("records", MFD_CLOEXEC), "w");

    CHECK(file != NULL);
    return file;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct records_options options[] = {
        {.format = RECORDS_AUTO},   {.format = RECORDS_PLAIN},
        {.format = RECORDS_CSV},    {.format = RECORDS_TSV},
        {.format = RECORDS_EXPORT}, {.format = RECORDS_JSON},
        {.header = true},           {.columns = {3, 1, 2}},
        {.encoding = "UTF-8"},      {.raw = true},
    };
    struct record one;
    FILE *file;

    if (size < 2) {
        return 0;
    }
    file = new_file();
    (void)fwrite(data + 1, 1, size - 1, file);
    read_all(file, &options[data[0] % countof(options)], NULL);

    one = (struct record){data, data + 1, size < 16 ? size : 16, size - 1, .ttl_ms = 0};
    file = new_file();
    records_write_first(file);
    records_write(file, &one);
    records_write_last(file, 1);
    read_all(file, &options[0], &one);
    return 0;
}
