// SPDX-License-Identifier: Apache-2.0
#include "sim/reach/tally.h"

#include "common/check.h"

#include <inttypes.h>

void reach_tally_add(struct reach_tally *t, const struct reach *run)
{
    t->runs_n++;
    for (size_t i = 0; i < points_n; i++) {
        t->of[i].runs += run->times[i] != 0;
        t->of[i].times += run->times[i];
        t->of[i].runs_under_fault += run->times_under_fault[i] != 0;
        t->of[i].times_under_fault += run->times_under_fault[i];
    }
}

static size_t count_subjects(const struct subject subjects[static SUBJECTS_MAX])
{
    size_t n = 0;

    while (n < SUBJECTS_MAX && subjects[n].point != nullptr) {
        n++;
    }
    return n;
}

const struct subject *reach_tally_find_rare(const struct reach_tally *t,
                                            const struct subject subjects[static SUBJECTS_MAX])
{
    for (size_t i = 0; i < count_subjects(subjects); i++) {
        const double share = subjects[i].percent / 100.0;
        const double expected = share * (double)t->runs_n;
        const double missing = expected - (double)t->of[point_index(subjects[i].point)].runs;

        if (t->runs_n > 1 && missing > 0 && missing * missing > 4 * expected * (1 - share)) {
            return &subjects[i];
        }
    }
    return nullptr;
}

static bool is_way(const struct point *p)
{
    return p->kind == POINT_COMMIT || p->kind == POINT_READ;
}

void reach_tally_print(const struct reach_tally *t,
                       const struct subject subjects[static SUBJECTS_MAX], FILE *to)
{
    (void)fprintf(to, "%-30s %12s %14s %10s\n", "way to commit or read", "times", "under a fault",
                  "in seeds");
    for (size_t i = 0; i < points_n; i++) {
        if (is_way(&points[i])) {
            (void)fprintf(to, "%-30s %12" PRIu64 " %14" PRIu64 " %10" PRIu64 "\n", points[i].name,
                          t->of[i].times, t->of[i].times_under_fault, t->of[i].runs_under_fault);
        }
    }
    for (size_t i = 0; i < count_subjects(subjects); i++) {
        (void)fprintf(to, "subject '%s': in %" PRIu64 " of %" PRIu64 " seeds, %u %% required\n",
                      subjects[i].point, t->of[point_index(subjects[i].point)].runs, t->runs_n,
                      subjects[i].percent);
    }
}

json_t *reach_tally_json(const struct reach_tally *t,
                         const struct subject subjects[static SUBJECTS_MAX])
{
    json_t *all = json_object();

    for (size_t i = 0; i < points_n; i++) {
        json_t *one = json_pack("{s:I, s:I}", "seeds", (json_int_t)t->of[i].runs, "times",
                                (json_int_t)t->of[i].times);

        if (is_way(&points[i])) {
            json_t *more =
                json_pack("{s:I, s:I}", "seeds_under_fault", (json_int_t)t->of[i].runs_under_fault,
                          "times_under_fault", (json_int_t)t->of[i].times_under_fault);

            CHECK(json_object_update_new(one, more) == 0);
        }
        CHECK(json_object_set_new(all, points[i].name, one) == 0);
    }
    for (size_t i = 0; i < count_subjects(subjects); i++) {
        CHECK(json_object_set_new(json_object_get(all, subjects[i].point), "required_percent",
                                  json_integer(subjects[i].percent)) == 0);
    }
    return all;
}
