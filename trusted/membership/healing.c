// SPDX-License-Identifier: Apache-2.0
#include "trusted/membership/healing.h"

#include "trusted/membership/register_internal.h"

enum { PAUSE_S = 10, PAUSE_DOUBLINGS = 9 };

/* A host that destroys pages again and again could keep the cluster copying. So the pause doubles,
 * whichever members it concerns, and starts over only after a quiet time of two pauses. */
static void back_off(struct healing *h, uint64_t now_s)
{
    if (now_s > h->not_before_s + 2 * ((uint64_t)PAUSE_S << h->in_a_row)) {
        h->in_a_row = 0;
    }
    h->not_before_s = now_s + ((uint64_t)PAUSE_S << h->in_a_row);
    h->in_a_row += h->in_a_row < PAUSE_DOUBLINGS;
}

uint32_t healing_choose(struct healing *h, const struct config_register *r,
                        const struct healing_reports *reports, uint64_t now_s)
{
    uint32_t candidates = reports->damaged | (reports->is_held_up ? reports->silent : 0);
    uint32_t place = register_place_of(register_latest(r), h->chosen);

    if (h->chosen != 0 && place == REGISTER_NOWHERE) {
        h->chosen = 0;
        back_off(h, now_s);
    }
    if (reports->is_leaving || now_s < h->not_before_s) {
        return 0;
    }
    /* The choice stands until that member has ended, or reports that it needs no replacement. */
    if (h->chosen != 0 && (reports->sound & register_bit(place)) == 0) {
        candidates &= register_bit(place);
    } else {
        h->chosen = 0;
    }
    for (place = 0; place < r->current.members_n; place++) {
        if ((candidates & register_bit(place)) != 0 &&
            (register_can_spare(r, place, reports->sound) ||
             ((reports->damaged & register_bit(place)) != 0 &&
              register_can_spare_learner(r, place, reports->sound)))) {
            h->chosen = r->current.members[place].incarnation;
            return h->chosen;
        }
    }
    return 0;
}
