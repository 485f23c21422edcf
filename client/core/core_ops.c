// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_ops.h"

static void place_at(struct alarms *a, uint32_t i, struct alarm alarm)
{
    a->at[i] = alarm;
    alarm.op->alarm = i + 1;
}

static void sift_up(struct alarms *a, uint32_t i, struct alarm alarm)
{
    while (i > 0) {
        uint32_t parent = (i - 1) / 2;

        if (a->at[parent].at_ns <= alarm.at_ns) {
            break;
        }
        place_at(a, i, a->at[parent]);
        i = parent;
    }
    place_at(a, i, alarm);
}

static void sift_down(struct alarms *a, uint32_t i, struct alarm alarm)
{
    for (;;) {
        uint32_t child = 2 * i + 1;

        if (child >= a->n) {
            break;
        }
        if (child + 1 < a->n && a->at[child + 1].at_ns < a->at[child].at_ns) {
            child++;
        }
        if (a->at[child].at_ns >= alarm.at_ns) {
            break;
        }
        place_at(a, i, a->at[child]);
        i = child;
    }
    place_at(a, i, alarm);
}

void alarms_set(struct alarms *a, struct op *o, uint64_t wake_at_ns)
{
    const struct alarm alarm = {wake_at_ns, o};

    if (o->alarm == 0) {
        sift_up(a, a->n++, alarm);
    } else if (wake_at_ns < a->at[o->alarm - 1].at_ns) {
        sift_up(a, o->alarm - 1, alarm);
    } else {
        sift_down(a, o->alarm - 1, alarm);
    }
}

void alarms_clear(struct alarms *a, struct op *o)
{
    uint32_t i = o->alarm;
    struct alarm last;

    if (i == 0) {
        return;
    }
    i--;
    o->alarm = 0;
    last = a->at[--a->n];
    if (last.op == o) {
        return;
    }
    if (last.at_ns == a->at[i].at_ns) {
        place_at(a, i, last);
    } else if (last.at_ns < a->at[i].at_ns) {
        sift_up(a, i, last);
    } else {
        sift_down(a, i, last);
    }
}
