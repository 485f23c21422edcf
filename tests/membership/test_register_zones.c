// SPDX-License-Identifier: Apache-2.0
/* Placement by zones, and the order in which votes move (MEM-21, MEM-22). */
#include "common/prng.h"
#include "common/slots.h"
#include "tests/membership/fixture.h"
#include "trusted/membership/register_internal.h"

#include <stdcountof.h>
#include <stdlib.h>

/* ---- what a user can count, without the code under test ---- */

static bool same_zone(const struct config_register *r, uint32_t a, uint32_t b)
{
    return a == b || (register_zone_of(r, a)[0] != '\0' &&
                      strcmp(register_zone_of(r, a), register_zone_of(r, b)) == 0);
}

/* The most members of `set` that one zone has. */
static uint32_t fullest(const struct config_register *r, const struct cluster *c, uint32_t set)
{
    uint32_t most = 0;

    for (uint32_t i = 0; i < c->members_n; i++) {
        uint32_t n = 0;

        for (uint32_t k = 0; (set >> i & 1) != 0 && k < c->members_n; k++) {
            n += (set >> k & 1) != 0 && same_zone(r, c->members[i].node, c->members[k].node);
        }
        most = n > most ? n : most;
    }
    return most;
}

static bool has_majority_zone(const struct config_register *r, const struct cluster *c, uint32_t g)
{
    return 2 * fullest(r, c, c->groups[g].voters) >
           (uint32_t)__builtin_popcount(c->groups[g].voters);
}

/* The least that the fullest zone must hold: the zones take replicas in turns. */
static uint32_t unavoidable(const struct config_register *r)
{
    uint32_t rounds = 0;

    for (uint32_t placed = 0; placed < r->replication_factor; rounds++) {
        for (uint32_t i = 0; i < r->wishes_n; i++) {
            uint32_t before = 0;

            for (uint32_t k = 0; k < i; k++) {
                before += same_zone(r, r->wishes[i].node, r->wishes[k].node);
            }
            placed += before == rounds;
        }
    }
    return rounds;
}

static uint32_t load(const struct cluster *c, uint32_t place)
{
    uint32_t n = 0;

    for (uint32_t g = 0; g < c->groups_n; g++) {
        n += c->groups[g].voters >> place & 1;
    }
    return n;
}

/* No zone holds more than it must, and no single move would even the loads out. */
static void assert_placed(const struct config_register *r)
{
    const struct cluster *c = &r->current;
    uint32_t limit = unavoidable(r), loads[CLUSTER_MAX];

    limit = limit < r->replication_factor / 2 ? r->replication_factor / 2 : limit;
    assert_int_equal(register_health(r), REGISTER_HEALTH_WHOLE);
    for (uint32_t i = 0; i < c->members_n; i++) {
        loads[i] = load(c, i);
    }
    for (uint32_t g = 0; g < c->groups_n; g++) {
        uint32_t voters = c->groups[g].voters;

        assert_int_equal(__builtin_popcount(voters), r->replication_factor);
        assert_in_range(fullest(r, c, voters), 1, limit);
        for (uint32_t i = 0; i < c->members_n * c->members_n; i++) {
            uint32_t from = i / c->members_n, to = i % c->members_n;

            if ((voters >> from & ~(voters >> to) & 1) != 0 && loads[from] > loads[to] + 1) {
                assert_true(fullest(r, c, voters ^ 1U << from ^ 1U << to) > limit);
            }
        }
    }
}

/* ---- directed ---- */

/* Node N is in the zone that letter N names. */
static struct config_register founded_in(const char *zones, uint32_t factor, uint32_t groups_n)
{
    struct cluster c = first((uint32_t)strlen(zones));
    struct config_register r = {0};
    struct explain why;

    for (uint32_t i = 0; i < c.members_n; i++) {
        register_set_zone(&r, i + 1, (char[]){(char)(zones[i] == '-' ? '\0' : zones[i]), '\0'});
    }
    c.replication_factor = factor;
    c.groups_n = groups_n;
    assert_int_equal(register_found(&r, &c, &why), OK);
    return r;
}

static bool votes(struct config_register *r, uint32_t n)
{
    return (cluster_voters(&r->current) >> (node(r, n) - r->current.members) & 1) != 0;
}

static void test_the_order_of_joining_does_not_matter(void **state)
{
    static const char *const orders[] = {"aaabbbccc", "abcabcabc", "aabbcc", "aaaaaabc", "aa--"};

    (void)state;
    for (size_t i = 0; i < 2 * countof(orders); i++) {
        struct config_register r = founded_in(orders[i / 2], 3, i % 2 == 0 ? 1 : 16);

        for (uint32_t g = 0; g < r.current.groups_n; g++) {
            assert_false(has_majority_zone(&r, &r.current, g));
        }
        settle_down(&r);
        assert_placed(&r);
    }
}

static void test_a_new_node_relieves_its_own_zone(void **state)
{
    struct config_register r = founded_in("abc", 3, 16);

    (void)state;
    register_set_zone(&r, 4, "a");
    add_node(&r, 4);
    settle_down(&r);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(load(&r.current, i), i % 3 == 0 ? 8 : 16);
    }
    assert_int_equal(register_slots_unserved(&r, 0x6), 0);
    assert_int_equal(register_slots_unserved(&r, 0x3), SLOTS_N / 2);
}

static void test_the_standby_of_the_same_zone_takes_over(void **state)
{
    struct config_register r = founded_in("abcabc", 3, 1);

    (void)state;
    settle_down(&r);
    assert_true(register_evict(&r, 1, ~0U));
    settle_down(&r);
    assert_true(votes(&r, 1) && votes(&r, 3) && votes(&r, 5));
}

static void test_another_zone_stands_in_until_the_zone_is_back(void **state)
{
    struct config_register r = founded_in("abca", 3, 1);

    (void)state;
    settle_down(&r);
    assert_true(register_evict(&r, 1, ~0U));
    settle_down(&r);
    assert_true(votes(&r, 4));
    register_set_zone(&r, 5, "b");
    add_node(&r, 5);
    settle_down(&r);
    assert_true(votes(&r, 5));
    assert_placed(&r);
}

static void test_a_third_zone_finds_room_among_standbys(void **state)
{
    struct config_register r = founded_in("abababa", 3, 1);

    (void)state;
    settle_down(&r);
    register_set_zone(&r, 8, "c");
    add_node(&r, 8);
    settle_down(&r);
    assert_true(votes(&r, 8));
}

static void test_names(void **state)
{
    static const char *const bad[] = {"", "-a", "a.", "a b", "a\n", "a=b", "\"", "z\xc3\xbcrich"};
    char name[ZONE_NAME_MAX + 2] = "";
    struct explain why;

    (void)state;
    for (size_t i = 0; i < countof(bad); i++) {
        assert_int_equal(register_check_zone(bad[i], &why), ERR_USAGE);
    }
    assert_int_equal(register_check_zone("eu-West_1.a", &why), OK);
    memset(name, '1', ZONE_NAME_MAX);
    assert_int_equal(register_check_zone(name, &why), OK);
    name[ZONE_NAME_MAX] = '1';
    assert_int_equal(register_check_zone(name, &why), ERR_USAGE);
}

static void test_zones_are_stored_and_former_nodes_make_room(void **state)
{
    static uint8_t bytes[REGISTER_BYTES_MAX];
    struct config_register r = founded_groups(3, 3, 1), back;
    size_t without, with;

    (void)state;
    assert_int_equal(register_encode(&r, (struct mbytes){bytes, sizeof(bytes)}, &without), OK);
    for (uint32_t n = 1; n <= 2 * REGISTER_ZONED_MAX; n++) {
        register_set_zone(&r, n, n <= 3 ? "kept" : "former");
    }
    assert_int_equal(register_encode(&r, (struct mbytes){bytes, sizeof(bytes)}, &with), OK);
    assert_int_equal(register_decode((struct bytes){bytes, with}, &back), OK);
    assert_string_equal(register_zone_of(&back, 1), "kept");
    assert_string_equal(register_zone_of(&back, 4), "");
    assert_string_equal(register_zone_of(&back, 2 * REGISTER_ZONED_MAX), "former");
    for (size_t n = without + 1; n < with; n += 7) {
        assert_int_equal(register_decode((struct bytes){bytes, n}, &back), ERR_MALFORMED);
    }
    bytes[with - 1] = '"';
    assert_int_equal(register_decode((struct bytes){bytes, with}, &back), ERR_MALFORMED);
}

/* ---- random histories ---- */

enum { HISTORY_NODES = 12 };

struct history {
    struct prng random;
    uint64_t seed;
    uint32_t zones_n;
    struct config_register r;
};

static uint32_t below(struct history *h, uint32_t n)
{
    return (uint32_t)prng_below(&h->random, n);
}

static char any_zone(struct history *h)
{
    return (char)(below(h, 16) == 0 ? '\0' : 'a' + below(h, h->zones_n));
}

static void change(struct history *h)
{
    struct config_register *r = &h->r;
    uint32_t n = 1 + below(h, HISTORY_NODES), place = below(h, r->current.members_n);
    struct register_wish w = {.node = n, .address = "127.0.0.1"};
    uint32_t other = r->current.members[place].node, what = below(h, 8);
    struct explain why;

    w.control_port = w.data_port = (uint16_t)(6999 + n);
    if (what <= 2 && node(r, n) == NULL && register_wish_find(r, n) == NULL) {
        register_set_zone(r, n, (char[]){any_zone(h), '\0'});
        (void)((what == 0 ? register_wish_replace(r, other, &w, &why)
                          : register_wish_add(r, &w, &why)) == OK);
    } else if (what == 3) {
        (void)(register_wish_remove(r, other, &why) == OK);
    } else if (what == 4) {
        register_set_zone(r, other, (char[]){any_zone(h), '\0'});
        register_plan(r);
    } else if (what == 5) {
        (void)(register_wish_factor(r, 3 + 2 * below(h, 3), &why) == OK);
    } else if (what == 6 && register_survives(r, &r->current.members[place].incarnation, 1)) {
        register_on_lost(r, r->current.members[place].incarnation);
    } else if (what == 7) {
        (void)register_evict(r, place, ~0U);
    }
}

static void print_group(const struct config_register *r, uint32_t g)
{
    for (uint32_t i = 0; i < r->current.members_n; i++) {
        const struct cluster_group *now = &r->current.groups[g];
        uint32_t n = r->current.members[i].node;

        print_message("node %u in '%s': voter %u, learner %u, copied %u, target %u\n", n,
                      register_zone_of(r, n), now->voters >> i & 1, now->learners >> i & 1,
                      r->groups[g].copied >> i & 1, register_target(r, &r->current, g) >> i & 1);
    }
}

/* Members copy at their own pace. Unless a member has just been lost, no step gives a zone a
 * majority that it need not have. A full group has no choice of steps. */
static void step(struct history *h)
{
    struct config_register *r = &h->r;
    bool is_avoidable = r->lost == 0 && 2 * unavoidable(r) < r->replication_factor;

    for (uint32_t i = 0; i < r->current.members_n; i++) {
        register_on_copied(r, r->current.members[i].incarnation, r->current.epoch,
                           prng_u64(&h->random));
    }
    for (uint32_t i = 0; i < r->wishes_n; i++) {
        is_avoidable &= node(r, r->wishes[i].node) != NULL;
    }
    if (!register_advance(r)) {
        return;
    }
    for (uint32_t g = 0; is_avoidable && g < r->current.groups_n; g++) {
        const struct cluster_group *now = &r->current.groups[g];

        if (__builtin_popcount(now->voters | now->learners) < NODES_MAX &&
            has_majority_zone(r, &r->next, g) && !has_majority_zone(r, &r->current, g)) {
            print_group(r, g);
            fail_msg("seed %llu: epoch %llu gives a zone the majority of group %u",
                     (unsigned long long)h->seed, (unsigned long long)r->next.epoch, g);
        }
    }
    install(r);
}

static void run_history(uint64_t seed)
{
    static const uint32_t groups[] = {1, 1, 2, 5, 16};
    struct history h = {.random = {seed}, .seed = seed};
    uint32_t factor = below(&h, 3) == 0 ? 5 : 3, nodes_n = factor + below(&h, 5);
    char zones[HISTORY_NODES] = "";

    h.zones_n = 2 + below(&h, 4);
    for (uint32_t i = 0; i < nodes_n; i++) {
        zones[i] = (char)('a' + below(&h, h.zones_n));
    }
    h.r = founded_in(zones, factor, groups[below(&h, 5)]);
    for (int i = 1; i <= 40; i++) {
        change(&h);
        for (uint32_t n = below(&h, 6); n > 0; n--) {
            step(&h);
        }
        if (i % 8 == 0) {
            settle_down(&h.r);
            assert_placed(&h.r);
        }
    }
}

static void test_random_histories(void **state)
{
    const char *seeds = getenv("AVOCADO_ZONE_SEEDS");

    (void)state;
    for (uint64_t seed = seeds == NULL ? 100 : strtoull(seeds, NULL, 10); seed > 0; seed--) {
        run_history(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_order_of_joining_does_not_matter),
        cmocka_unit_test(test_a_new_node_relieves_its_own_zone),
        cmocka_unit_test(test_the_standby_of_the_same_zone_takes_over),
        cmocka_unit_test(test_another_zone_stands_in_until_the_zone_is_back),
        cmocka_unit_test(test_a_third_zone_finds_room_among_standbys),
        cmocka_unit_test(test_names),
        cmocka_unit_test(test_zones_are_stored_and_former_nodes_make_room),
        cmocka_unit_test(test_random_histories),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
