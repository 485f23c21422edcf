// SPDX-License-Identifier: Apache-2.0
/* QRM-19: which seats count when some of them share a zone. There are few seats, so every choice is
 * tried. */
#include "trusted/cas/group/cas_seats.h"

#include <stdcountof.h>

static int size(uint32_t set)
{
    return __builtin_popcount(set);
}

/* The most seats of `set` that one zone has. */
static int fullest(const struct placement_zones *z, uint32_t set)
{
    int most = 0;

    for (uint32_t left = set; left != 0; left &= left - 1) {
        int n = 1 + size(set & z->others[__builtin_ctz(left)]);

        most = n > most ? n : most;
    }
    return most;
}

/* How many seats a zone has beyond half of the set. */
static int excess(const struct placement_zones *z, uint32_t set)
{
    int n = fullest(z, set) - size(set) / 2;

    return n > 0 ? n : 0;
}

/* Combines criteria from 0 to 7 so that an earlier one outweighs all later ones. */
static int rank(const int *criteria, size_t n)
{
    int sum = 0;

    for (size_t i = 0; i < n; i++) {
        sum = 8 * sum + criteria[i];
    }
    return sum;
}
#define RANK(...) rank((const int[]){__VA_ARGS__}, countof((const int[]){__VA_ARGS__}))

static uint32_t choose_target(const struct cas_attendance *a, uint32_t counted, uint32_t ready,
                              uint32_t eligible)
{
    uint32_t best = 0;
    int best_rank = -1;

    for (uint32_t set = eligible; set != 0; set = (set - 1) & eligible) {
        int r = RANK(7 - excess(&a->zones, set), size(set), size(set & counted), size(set & ready),
                     (int)(set >> a->leader & 1));

        if ((size(set) == 3 || size(set) == CAS_SEATS_COUNTED) && r >= best_rank) {
            best = set;
            best_rank = r;
        }
    }
    return best;
}

int cas_seats_by_zones(const struct cas_attendance *a, uint32_t counted, uint32_t ready,
                       uint32_t eligible)
{
    uint32_t target = choose_target(a, counted, ready, eligible);
    int best = CAS_NO_SEAT, best_rank = -1;

    for (uint32_t steps = counted ^ target; target != 0 && steps != 0; steps &= steps - 1) {
        int place = __builtin_ctz(steps);
        uint32_t next = counted ^ 1U << place;
        bool gives = next > counted;
        /* A successor counts before its predecessor stops to, and the leader goes last. */
        int r = RANK(7 - excess(&a->zones, next), gives == (size(counted) <= size(target)),
                     7 - fullest(&a->zones, next), (ready >> place & 1) == 0, place != a->leader);

        if ((gives ? size(next) <= CAS_SEATS_COUNTED + 1 : size(next) >= size(target)) &&
            2 * size(next & ready) > size(next) && r > best_rank) {
            best = place;
            best_rank = r;
        }
    }
    return best;
}
