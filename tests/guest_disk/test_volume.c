// SPDX-License-Identifier: Apache-2.0
/* The guest's file system against a model, on a device that loses any of its unflushed sectors. */
#include "common/arithmetic.h"
#include "common/prng.h"
#include "guest/disk/table.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

enum { SECTOR = 512, DISK_BYTES = 40 * VOLUME_BLOCK, FILES = 4, FILE_MAX = 50000 };
enum { SEEDS = 80, CUTS = 25 };

/* The last file is written only during the flushes of others, as by another thread. */
static const char *const NAMES[FILES] = {"a", "b", "c", "concurrent"};

struct model_file {
    size_t size, flushed_size;
    uint8_t content[FILE_MAX];
    uint8_t flushed[FILE_MAX]; /* differs from `content` where that was overwritten */
};

static struct {
    struct prng random;
    uint64_t size, flushes, written, cut_at_flush, loss_percent;
    uint8_t cache[DISK_BYTES], medium[DISK_BYTES];
    bool is_concurrent;
    struct volume *volume;
    struct model_file before[FILES], after[FILES]; /* the operation in progress */
    jmp_buf power_cut;
} t;

static uint64_t below(uint64_t n)
{
    return prng_below(&t.random, n);
}

static uint64_t open_file(const char *name)
{
    struct file_status f;

    if (volume_find(t.volume, VOLUME_ROOT, name, &f) != 0) {
        assert_int_equal(volume_create(t.volume, VOLUME_ROOT, name, false, &f), 0);
    }
    return f.id;
}

static void write_random(size_t file, size_t offset, size_t n)
{
    struct model_file *m = &t.after[file];

    if (offset + n > FILE_MAX) {
        return;
    }
    for (size_t i = lesser(offset, m->size); i < offset + n; i++) {
        m->content[i] = i < offset ? 0 : (uint8_t)prng_u64(&t.random);
        m->flushed[i] = i < m->size ? m->flushed[i] : m->content[i];
    }
    m->size = greater(m->size, offset + n);
    const int error = volume_write(t.volume, open_file(NAMES[file]), offset,
                                   (struct bytes){m->content + offset, n});

    if (error != 0) {
        assert_int_equal(error, ENOSPC);
        *m = t.before[file];
    }
}

static uint64_t device_size(void *context)
{
    (void)context;
    return t.size;
}

static void device_read(void *context, uint64_t offset, struct mbytes to)
{
    (void)context;
    assert_true(offset + to.n <= t.size);
    memcpy(to.p, t.cache + offset, to.n);
}

/* A sector may reach the medium at once. Writes beyond DISK_BYTES are only counted. */
static void device_write(void *context, uint64_t offset, struct bytes from)
{
    (void)context;
    assert_true(offset + from.n <= t.size);
    t.written += from.n;
    if (offset + from.n > DISK_BYTES) {
        return;
    }
    memcpy(t.cache + offset, from.p, from.n);
    for (uint64_t at = offset / SECTOR * SECTOR; at < offset + from.n; at += SECTOR) {
        if (below(100) >= t.loss_percent) {
            memcpy(t.medium + at, t.cache + at, SECTOR);
        }
    }
}

static void device_flush(void *context)
{
    (void)context;
    if (++t.flushes != t.cut_at_flush) {
        memcpy(t.medium, t.cache, DISK_BYTES);
    }
    if (t.is_concurrent && below(2) == 0) {
        write_random(FILES - 1, t.after[FILES - 1].size, 1 + below(5000));
        t.before[FILES - 1] = t.after[FILES - 1];
    }
    if (t.flushes == t.cut_at_flush) {
        longjmp(t.power_cut, 1);
    }
}

static const struct device DEVICE = {NULL, device_size, device_read, device_write, device_flush};

static void reopen(void)
{
    if (t.volume != NULL) {
        volume_free(t.volume);
    }
    t.is_concurrent = false;
    memcpy(t.cache, t.medium, DISK_BYTES);
    t.volume = volume_open(&DEVICE);
    assert_non_null(t.volume);
}

static void start(uint64_t seed)
{
    if (t.volume != NULL) {
        volume_free(t.volume);
    }
    memset(&t, 0, sizeof(t));
    t.random.state = seed;
    t.size = DISK_BYTES;
    assert_true(volume_format(&DEVICE));
    reopen();
}

static void flush_file(struct model_file *m)
{
    volume_flush(t.volume);
    m->flushed_size = m->size;
    memcpy(m->flushed, m->content, m->size);
}

static void random_operation(void)
{
    const size_t file = below(FILES - 1), other = (file + 1) % (FILES - 1);
    const uint64_t id = open_file(NAMES[file]);
    struct model_file *m = &t.after[file];

    memcpy(t.before, t.after, sizeof(t.before));
    switch (below(12)) {
    case 0:
        m->size = below(2) * below(m->size + 1);
        m->flushed_size = lesser(m->flushed_size, m->size);
        assert_int_equal(volume_truncate(t.volume, id, m->size), 0);
        break;
    case 1:
        m->size = m->flushed_size = 0;
        assert_int_equal(volume_remove(t.volume, VOLUME_ROOT, NAMES[file]), 0);
        break;
    case 2:
        t.after[other] = *m;
        m->size = m->flushed_size = 0;
        assert_int_equal(
            volume_rename(t.volume, VOLUME_ROOT, NAMES[file], VOLUME_ROOT, NAMES[other]), 0);
        break;
    case 3:
        (void)volume_reserve(t.volume, id, below(FILE_MAX));
        break;
    case 4:
        write_random(file, below(m->size + 1000), 1 + below(3000));
        flush_file(m);
        break;
    case 5:
    case 6:
    case 7:
        flush_file(m);
        break;
    default:
        write_random(file, m->size, 1 + below(below(2) == 0 ? 300 : 12000));
    }
}

static bool allows(const struct model_file *model, const struct model_file *found)
{
    for (size_t file = 0; file < FILES; file++) {
        const struct model_file *m = &model[file], *f = &found[file];

        if (f->size < m->flushed_size || f->size > m->size) {
            return false;
        }
        for (size_t i = 0; i < f->size; i++) {
            if (f->content[i] != m->content[i] && f->content[i] != m->flushed[i]) {
                return false;
            }
        }
    }
    return true;
}

static void run_until_power_cut(void)
{
    t.loss_percent = 1 + below(below(2) == 0 ? 10 : 100);
    t.cut_at_flush = t.flushes + 1 + below(12);
    t.is_concurrent = true;
    if (setjmp(t.power_cut) == 0) {
        for (;;) {
            random_operation();
        }
    }
}

static bool recovers(void)
{
    static struct model_file found[FILES];

    reopen();
    for (size_t i = 0; i < FILES; i++) {
        struct mbytes content = {found[i].content, FILE_MAX};

        assert_int_equal(volume_read(t.volume, open_file(NAMES[i]), 0, &content), 0);
        found[i].size = found[i].flushed_size = content.n;
        memcpy(found[i].flushed, content.p, content.n);
    }
    const bool is_allowed = allows(t.before, found) || allows(t.after, found);

    memcpy(t.after, found, sizeof(found));
    if (found[FILES - 1].size > FILE_MAX / 2) {
        assert_int_equal(volume_remove(t.volume, VOLUME_ROOT, NAMES[FILES - 1]), 0);
        t.after[FILES - 1].size = t.after[FILES - 1].flushed_size = 0;
    }
    return is_allowed;
}

static const char *long_name(unsigned number)
{
    static char name[VOLUME_NAME_MAX + 1];

    (void)snprintf(name, sizeof(name), "%0200u", number);
    return name;
}

static void test_power_cuts_lose_nothing_that_was_flushed(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        start(seed);
        /* A table of several sectors can be torn. */
        for (unsigned i = 0; i < seed % 3 * 10; i++) {
            (void)open_file(long_name(i));
        }
        for (unsigned cut = 0; cut < CUTS; cut++) {
            run_until_power_cut();
            if (!recovers()) {
                fail_msg("seed %u, power cut %u", seed, cut);
            }
        }
    }
}

static void test_an_append_costs_one_flush_on_a_full_disk_of_16_tib(void **state)
{
    uint64_t size = 0;
    int error = 0;

    (void)state;
    start(0);
    t.size = UINT64_C(16) << 40;
    while (error == 0) {
        size += 64 << 20;
        for (size_t i = 0; i < FILES; i++) {
            error = volume_reserve(t.volume, open_file(NAMES[i]), size);
        }
    }
    assert_in_range(volume_usage(t.volume).free_blocks * VOLUME_BLOCK, 0, 64 << 20);
    t.flushes = t.written = 0;
    write_random(0, 0, 100);
    volume_flush(t.volume);
    assert_int_equal(t.flushes, 1);
    assert_int_equal(t.written, 2 * VOLUME_BLOCK);
}

static void test_a_large_file_is_flushed_while_it_is_written(void **state)
{
    (void)state;
    start(0);
    t.size = 1 << 30;
    t.flushes = 0;
    assert_int_equal(volume_truncate(t.volume, open_file("backup"), UINT64_C(20) * TAIL_MAX), 0);
    assert_int_equal(t.flushes, 19);
}

static void test_a_full_table_refuses_and_recovers(void **state)
{
    struct file_status f;
    unsigned count = 0;

    (void)state;
    start(0);
    while (volume_create(t.volume, VOLUME_ROOT, long_name(count), false, &f) == 0) {
        count++;
    }
    do {
        count--;
    } while (volume_reserve(t.volume, open_file(long_name(count)), 1) == 0);
    assert_int_not_equal(volume_usage(t.volume).free_blocks, 0);
    volume_flush(t.volume);
    reopen();
    assert_int_equal(volume_create(t.volume, VOLUME_ROOT, "a", false, &f), ENOSPC);
    assert_int_equal(volume_remove(t.volume, VOLUME_ROOT, long_name(0)), 0);
    assert_int_equal(volume_reserve(t.volume, open_file("a"), 1), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_power_cuts_lose_nothing_that_was_flushed),
        cmocka_unit_test(test_an_append_costs_one_flush_on_a_full_disk_of_16_tib),
        cmocka_unit_test(test_a_large_file_is_flushed_while_it_is_written),
        cmocka_unit_test(test_a_full_table_refuses_and_recovers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
