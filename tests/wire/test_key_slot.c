// SPDX-License-Identifier: Apache-2.0
/* Which keys share a slot (GROW-14), and the commit keys of parts (STG-32). */
#include "common/prng.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/page_keys.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include <cmocka.h>

static const struct slot_rule with_tags = {{1, 2, 3}, true, false},
                              without_tags = {{1, 2, 3}, false, false};

static struct bytes text(const char *s)
{
    return (struct bytes){(const uint8_t *)s, strlen(s)};
}

static void tags_follow_the_rule_of_redis_cluster(void **state)
{
    static const char *const cases[][2] = {{"plain", "plain"},
                                           {"{queue}:wait", "queue"},
                                           {"bull:{queue}", "queue"},
                                           {"a{b}{c}", "b"},
                                           {"a{}{c}", "a{}{c}"},
                                           {"a{{b}}c", "{b"},
                                           {"a{b", "a{b"},
                                           {"a}b{", "a}b{"},
                                           {"}{b}", "b"},
                                           {"{", "{"},
                                           {"", ""}};

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        const struct bytes key = text(cases[i][0]), tag = text(cases[i][1]);

        assert_int_equal(slot_of(&with_tags, key), siphash(with_tags.cluster_id, tag) % SLOTS_N);
        assert_int_equal(slot_of(&without_tags, key), siphash(with_tags.cluster_id, key) % SLOTS_N);
    }
}

static void pages_and_markers_have_the_slot_of_their_key(void **state)
{
    enum { LONGEST = KEY_MAX - KEY_SPACE_HEAD_LEN };
    const uint64_t braces = UINT64_C(0x7d7b417d7b417d7b);
    uint8_t name[KEY_MAX], root[KEY_MAX], owned[KEY_MAX];
    struct prng p = {1};

    (void)state;
    for (unsigned i = 0; i < 5000; i++) {
        const size_t n = i % 2 == 0 ? 1 + prng_below(&p, 12) : LONGEST - prng_below(&p, 24);
        const unsigned database = (unsigned)prng_below(&p, KEY_SPACE_DATABASES);
        const unsigned spaces[] = {KEY_SPACE_PAGES, KEY_SPACE_MARKERS,
                                   KEY_SPACE_DEADLINES - database};
        struct bytes key;

        for (size_t k = 0; k < n; k++) {
            name[k] = (uint8_t)"abcd{}"[prng_below(&p, n - k < 30 ? 6 : 4)];
        }
        key = key_space_join(database, (struct bytes){name, n}, root);
        assert_int_equal(slot_of(&with_tags, owned_key(spaces[i % 3], key, braces, i, owned)),
                         slot_of(&with_tags, (struct bytes){name, n}));
        assert_int_equal(slot_of(&with_tags, key), slot_of(&with_tags, (struct bytes){name, n}));
    }
}

static void each_part_contains_its_commit_key(void **state)
{
    uint8_t key[TXN_RECORD_KEY_LEN];

    (void)state;
    /* Release 0.5 knows only this one, and looks for it by its hash after a split. */
    assert_memory_equal(commit_key_write(COMMIT_SLOT_ALL, key).p, TXN_RECORD_PREFIX "commits.",
                        sizeof(key));
    assert_int_equal(slot_of(&with_tags, commit_key()),
                     siphash(with_tags.cluster_id, commit_key()) % SLOTS_N);
    for (uint32_t slot = 0; slot < SLOTS_N; slot++) {
        const struct partitioning p = {slot % 2 == 0 ? with_tags : without_tags, 1 + slot % 7,
                                       1 + slot % GROUPS_MAX};
        const struct slot_range part =
            partitioning_slots(&p, slot_run(slot, p.shards_n), slot_run(slot, p.groups_n));

        assert_in_range(slot, part.first, part.end - 1);
        assert_true(slot_range_has(&part, commit_key_write(commit_slot_of(&part), key)));
    }
}

/* GROW-25 */
static void tags_beside_workers_keep_each_key_in_its_shard(void **state)
{
    struct slot_rule rule = with_tags;
    uint8_t commit[TXN_RECORD_KEY_LEN];

    (void)state;
    rule.shards_by_key = true;
    for (uint32_t i = 0; i < 4000; i++) {
        const struct partitioning p = {rule, 2 + i % 7, 1 + i % GROUPS_MAX};
        const struct partitioning before = {without_tags, p.shards_n, 1};
        char name[32], tag[32];
        const struct bytes key = {(uint8_t *)name,
                                  (size_t)snprintf(name, sizeof(name), "{%u}:%u", i % 10, i)};
        const struct bytes other = {(uint8_t *)tag,
                                    (size_t)snprintf(tag, sizeof(tag), "{%u}", i % 10)};
        const struct key_place place = partitioning_place_of(&p, key);
        const struct slot_range part = partitioning_slots(&p, place.shard, place.group);
        const struct key_place of_commit =
            partitioning_place_of(&p, commit_key_write(commit_slot_of(&part), commit));

        assert_int_equal(place.shard, partitioning_place_of(&before, key).shard);
        assert_int_equal(place.group, partitioning_place_of(&p, other).group);
        assert_true(slot_range_has(&part, key));
        assert_int_equal(of_commit.shard, place.shard);
        assert_int_equal(of_commit.group, place.group);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tags_follow_the_rule_of_redis_cluster),
        cmocka_unit_test(pages_and_markers_have_the_slot_of_their_key),
        cmocka_unit_test(each_part_contains_its_commit_key),
        cmocka_unit_test(tags_beside_workers_keep_each_key_in_its_shard),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
