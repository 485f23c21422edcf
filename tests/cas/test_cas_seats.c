// SPDX-License-Identifier: Apache-2.0
/* Which members of the CAS vote when some share a zone (QRM-19). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/prng.h"
#include "trusted/cas/group/cas_seats.h"

#include <stdio.h>
#include <string.h>

struct group {
    struct cas_seats seats;
    struct cas_attendance a;
    char zone[CAS_SEATS_MAX][2];
};

static int size(uint32_t set)
{
    return __builtin_popcount(set);
}

static uint32_t in_zone(const struct group *g, int zone)
{
    uint32_t set = 0;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        set |= (uint32_t)(g->zone[i][0] == zone) << i;
    }
    return set;
}

static bool has_majority_zone(const struct group *g)
{
    uint32_t counted = cas_seats_counted(&g->seats);
    bool has = false;

    for (int zone = 'a'; zone <= 'd'; zone++) {
        has |= 2 * size(counted & in_zone(g, zone)) > size(counted);
    }
    return has;
}

/* The seats that may vote in the long run. */
static uint32_t usable(const struct group *g)
{
    uint32_t set = cas_seats_taken(&g->seats) & ~g->a.overdue;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        set &= ~((uint32_t)g->seats.at[i].leaves << i);
    }
    return set;
}

/* How many usable seats there are if each zone has `most`. */
static int capacity(const struct group *g, int most)
{
    int n = 0;

    for (int zone = 'a'; zone <= 'd'; zone++) {
        n += size(usable(g) & in_zone(g, zone)) < most ? size(usable(g) & in_zone(g, zone)) : most;
    }
    return n;
}

static void join(struct group *g, int place, char zone)
{
    g->seats.at[place] = (struct cas_seat){.id = cas_id_new()};
    (void)snprintf(g->seats.at[place].address, CAS_SEAT_ADDRESS_MAX, "host:%d", place);
    g->a.ready[place] = cas_id_new();
    g->zone[place][0] = zone;
}

static void found(struct group *g, char zone)
{
    memset(g, 0, sizeof(*g));
    join(g, 0, zone);
    g->seats.at[0].counts = true;
    g->seats.at[0].voter = g->a.ready[0];
}

/* Returns the number of steps. With three zones no step gives one of them a majority. */
static int settle(struct group *g)
{
    const char *names[CAS_SEATS_MAX];

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        names[i] = g->zone[i];
    }
    g->a.zones = placement_zones_of(names, CAS_SEATS_MAX);
    for (int n = 0; n < 50; n++) {
        bool must_be_spread = !has_majority_zone(g) && capacity(g, 1) >= 3;
        struct cas_seats_step step = cas_seats_advance(&g->seats, &g->a);

        assert_false(must_be_spread && has_majority_zone(g));
        if (step.what != NULL && g->seats.at[step.place].id.hex[0] == '\0') {
            g->a.ready[step.place] = (struct cas_id){{0}};
        }
        if (step.what == NULL && !step.resigns) {
            return n;
        }
        while (step.resigns) {
            g->a.leader = (g->a.leader + 1) % CAS_SEATS_MAX;
            step.resigns =
                !g->seats.at[g->a.leader].counts || (g->a.overdue >> g->a.leader & 1) != 0;
        }
    }
    fail_msg("the seats never come to rest");
    return 0;
}

static void assert_spread(const struct group *g)
{
    if (capacity(g, 1) >= 3) {
        assert_false(has_majority_zone(g));
        assert_int_equal(size(cas_seats_counted(&g->seats)), capacity(g, 2) >= 5 ? 5 : 3);
        assert_int_equal(cas_seats_counted(&g->seats) & ~usable(g), 0);
    }
}

static void test_every_order_of_joining(void **state)
{
    (void)state;
    for (int order = 0; order < 3 * 3 * 3 * 3 * 3 * 3; order++) {
        struct group g;

        found(&g, 'a');
        for (int place = 1, rest = order; place < CAS_SEATS_MAX; place++, rest /= 3) {
            join(&g, place, (char)('a' + rest % 3));
            (void)settle(&g);
            assert_spread(&g);
        }
    }
}

static void test_a_member_that_is_not_needed_changes_nothing(void **state)
{
    struct group g;

    (void)state;
    found(&g, 'a');
    join(&g, 1, 'b');
    join(&g, 2, 'c');
    (void)settle(&g);
    join(&g, 3, 'a');
    join(&g, 4, 'a');
    assert_int_equal(settle(&g), 0);
}

static void change(struct group *g, struct prng *p)
{
    int place = (int)prng_below(p, CAS_SEATS_MAX), what = (int)prng_below(p, 3);
    uint32_t bit = 1U << place, counted = cas_seats_counted(&g->seats);
    bool may_go = place != g->a.leader && 2 * size(counted & usable(g) & ~bit) > size(counted);
    char zone = (char)('a' + prng_below(p, 4));

    if ((cas_seats_taken(&g->seats) & bit) == 0) {
        join(g, place, zone);
    } else if ((g->a.overdue & bit) != 0) {
        g->a.overdue &= ~bit;
        g->a.ready[place] = cas_id_new();
    } else if (what == 0) {
        g->zone[place][0] = zone;
    } else if (what == 1 && may_go) {
        g->seats.at[place].leaves = true;
    } else if (may_go && !g->seats.at[place].leaves) {
        g->a.overdue |= bit;
        g->a.ready[place] = (struct cas_id){{0}};
    }
}

static void test_random_histories(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct prng p = {seed};
        struct group g;

        found(&g, 'a');
        for (int i = 0; i < 60; i++) {
            change(&g, &p);
            (void)settle(&g);
            assert_spread(&g);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_order_of_joining),
        cmocka_unit_test(test_a_member_that_is_not_needed_changes_nothing),
        cmocka_unit_test(test_random_histories),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
