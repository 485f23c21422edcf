// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/renewal_time.h"

void renewal_time_begin(struct renewal_time *t, const struct join *given, uint64_t up_s)
{
    struct identity_dates dates;

    t->schedule.due_up_s = up_s + given->renew_after_s;
    t->schedule.due_date_s =
        identity_dates_of(given->cert, &dates) ? dates.issued_s + given->renew_after_s : UINT64_MAX;
}

void renewal_time_hear(struct renewal_time *t, const json_t *answer)
{
    uint64_t time_s = (uint64_t)json_integer_value(json_object_get(answer, "time"));

    t->cas_date_s = (uint64_t)json_integer_value(json_object_get(answer, "date"));
    t->cas_time_s = time_s > t->cas_time_s ? time_s : t->cas_time_s;
}

/* After a step of the wall clocks, clients find the certificate expired. Our own wall clock is no
 * guide then: until the CAS's has stepped too, a new certificate would have the old dates. */
bool renewal_time_is_due(const struct renewal_time *t, uint64_t up_s)
{
    return renewal_is_due(&t->schedule, up_s, t->cas_date_s);
}
