// SPDX-License-Identifier: Apache-2.0
#include "trusted/membership/keeping.h"

void keeping_hear(struct config_register *r, const struct keeping_report *m)
{
    register_on_installed(r, m->incarnation, m->installed);
    if (m->copied != 0 && m->installed == m->epoch) {
        register_on_copied(r, m->incarnation, m->epoch, m->copied);
    }
}

bool keeping_waits_for_a_person(const struct config_register *r, bool restarts)
{
    return !restarts && (r->lost | r->lost_next) != 0;
}

bool keeping_advance(struct config_register *r, bool restarts)
{
    return !keeping_waits_for_a_person(r, restarts) && register_advance(r);
}

int keeping_place(const struct cluster *latest, uint32_t incarnation)
{
    for (uint32_t i = 0; i < latest->members_n; i++) {
        if (latest->members[i].incarnation == incarnation) {
            return (int)i;
        }
    }
    return -1;
}
