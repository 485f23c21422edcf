// SPDX-License-Identifier: Apache-2.0
/* The time and what vendors have said in the state, so that no restart forgets them: CAS-28,
 * CAS-29. */
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

void cas_clock_put(struct cas_batch *b, const struct cas_clock *c)
{
    json_t *vendors = json_object();

    for (unsigned k = 1; k < ATTEST_KINDS_N; k++) {
        (void)json_object_set_new(vendors, attest_kind_name((enum attest_kind)k),
                                  json_pack("{s:I,s:I}", "signed",
                                            (json_int_t)c->vendor[k].signed_s, "evaluation",
                                            (json_int_t)c->vendor[k].evaluation));
    }
    cas_batch_put(b, "meta", "clock",
                  json_pack("{s:I,s:I,s:I,s:I,s:o}", "time", (json_int_t)c->time_s, "lead",
                            (json_int_t)c->lead_s, "ahead", (json_int_t)c->ahead_s, "born",
                            (json_int_t)c->born_s, "vendors", vendors));
}

void cas_clock_take(struct cas_clock *c, const json_t *row)
{
    *c = (struct cas_clock){
        .time_s = (uint64_t)field_number(row, "time"),
        .lead_s = (uint64_t)field_number(row, "lead"),
        .ahead_s = (uint64_t)field_number(row, "ahead"),
        .born_s = (uint64_t)field_number(row, "born"),
    };
    c->kept_s = c->time_s;
    for (unsigned k = 1; k < ATTEST_KINDS_N; k++) {
        const json_t *v =
            json_object_get(json_object_get(row, "vendors"), attest_kind_name((enum attest_kind)k));

        c->vendor[k] = (struct cas_vendor){
            .signed_s = (uint64_t)field_number(v, "signed"),
            .evaluation = (uint32_t)field_number(v, "evaluation"),
        };
    }
}
