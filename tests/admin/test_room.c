// SPDX-License-Identifier: Apache-2.0
/* What is refused, lowered or warned of before a cluster starts. */
#include "admin/supervisor/room.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

static const uint64_t MIB = 1 << 20;

static struct cluster defaults(void)
{
    return (struct cluster){
        .members_n = 3, .shards = 1, .enclave_memory = 94 * MIB, .host_memory = 1024 * MIB};
}

static enum err check(uint64_t free, bool asked, struct cluster *c, struct explain *note,
                      struct explain *why)
{
    const struct quota q = {.memory = 2 * free, .memory_free = free, .is_limited = true};

    return room_check(&q, &(struct room_wishes){.host_memory = asked}, c, note, why);
}

static void what_fits(void **state)
{
    struct explain note, why;
    struct cluster c = defaults();

    (void)state;
    assert_int_equal(check(8192 * MIB, false, &c, &note, &why), OK);
    assert_string_equal(note.text, "");
    assert_int_equal(c.host_memory, 1024 * MIB);
    assert_int_equal(room_check(&(struct quota){0}, &(struct room_wishes){0}, &c, &note, &why), OK);
}

/* A container of 120 MiB, whose replicas would be killed one after the other. */
static void what_the_kernel_would_kill(void **state)
{
    struct explain note, why;
    struct cluster c = defaults();

    (void)state;
    assert_int_equal(check(120 * MIB, false, &c, &note, &why), ERR_UNAVAILABLE);
    assert_non_null(strstr(why.text, "need 354 MiB of memory, and 120 MiB of 240 MiB are free"));
    assert_int_equal(check(357 * MIB, false, &c, &note, &why), ERR_UNAVAILABLE);
    assert_non_null(strstr(why.text, "nothing of it for values"));
    assert_int_equal(check(954 * MIB, false, &c, &note, &why), OK);
    assert_int_equal(c.host_memory, 200 * MIB);
    assert_non_null(strstr(note.text, "200 MiB for values instead of 1 GiB"));
    c = defaults();
    assert_int_equal(check(954 * MIB, true, &c, &note, &why), OK); /* as it was asked for */
    assert_int_equal(c.host_memory, 1024 * MIB);
    assert_non_null(strstr(note.text, "WARNING"));
    assert_non_null(strstr(note.text, "--host-memory 200M fits"));
}

static void more_workers_than_memory(void **state)
{
    struct explain note, why;
    struct cluster c = defaults();

    (void)state;
    c.shards = 56;
    assert_int_equal(check(8192 * MIB, false, &c, &note, &why), OK);
    c.shards = 60;
    assert_int_equal(check(8192 * MIB, false, &c, &note, &why), ERR_UNAVAILABLE);
    assert_non_null(strstr(why.text, "60 workers do not fit into 94 MiB of enclave memory"));
    assert_non_null(strstr(why.text, "they need 100 MiB"));
    assert_non_null(strstr(why.text, "240 MiB are good"));
}

static void one_worker_unless_memory_needs_more(void **state)
{
    const uint64_t gib = 1024 * MIB;

    (void)state;
    assert_int_equal(room_workers(0, 0), 1);
    assert_int_equal(room_workers(32 * gib, 160 * gib), 1);
    assert_int_equal(room_workers(33 * gib, 0), 2);
    assert_int_equal(room_workers(0, 128 * gib), 1);
    assert_int_equal(room_workers(0, 161 * gib), 2);
    assert_int_equal(room_workers(gib, 1000 * gib), 8);
    assert_int_equal(room_workers(0, 16384 * gib), SHARDS_MAX);
}

static void expect_workers(struct cluster c, uint32_t cores, uint64_t memory_mib, uint32_t workers,
                           uint64_t enclave_mib)
{
    default_workers_apply(&c, (struct machine_size){cores, memory_mib * MIB}, SHARDS_MAX);
    assert_int_equal(c.shards, workers);
    assert_int_equal(c.enclave_memory / MIB, enclave_mib);
}

static void default_workers_follow_cores_and_memory(void **state)
{
    struct cluster usual = defaults(), c;

    (void)state;
    usual.groups_n = 1;
    expect_workers(usual, 3, 9000, 1, 94);
    expect_workers(usual, 4, 9000, 2, 188);
    expect_workers(usual, 15, 9000, 4, 376);
    expect_workers(usual, 128, 9000, 8, 752);
    expect_workers(usual, 16, 1500, 4, 376);
    expect_workers(usual, 16, 0, 1, 94);
    c = usual;
    c.enclave_memory = 200 * MIB;
    expect_workers(c, 16, 0, 2, 200);
    c = usual;
    c.host_memory = 256 * MIB;
    expect_workers(c, 16, 9000, 2, 188);
    c = usual;
    c.uses_hash_tags = true;
    expect_workers(c, 16, 9000, 1, 94);
    c = usual;
    c.replication_factor = 3;
    c.members_n = 6;
    c.groups_n = 16;
    expect_workers(c, 16, 9000, 8, 752);
    c.groups_n = 20;
    expect_workers(c, 16, 9000, 4, 376);
    c.members_n = 24;
    c.groups_n = 8; /* Each node has one group. */
    expect_workers(c, 16, 9000, 2, 188);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_fits),
        cmocka_unit_test(default_workers_follow_cores_and_memory),
        cmocka_unit_test(what_the_kernel_would_kill),
        cmocka_unit_test(more_workers_than_memory),
        cmocka_unit_test(one_worker_unless_memory_needs_more),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
