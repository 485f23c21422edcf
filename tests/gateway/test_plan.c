// SPDX-License-Identifier: Apache-2.0
/* The plan of an attempt for each kind of batch and history (GW-5, GW-34, GW-36, FWD-1). */
#include "gateway/engine/plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdint.h>

#include <cmocka.h>

#define ONE_REQUEST .is_transaction = false
#define TRANSACTION .is_transaction = true

static const struct row {
    const char *name;
    struct plan_input in;
    struct plan expected;
} rows[] = {
    {"a reader of one key", {.keys_n = 1}, {READS_QUORUM, HOLDS_NOTHING, ONE_REQUEST}},
    {"a reader of several keys", {.keys_n = 2}, {READS_QUORUM, HOLDS_NOTHING, TRANSACTION}},
    {"an update of one key",
     {.keys_n = 1, .writes = true, .reads_first_key = true},
     {READS_NEAR, HOLDS_NOTHING, TRANSACTION}},
    {"a plain write, which may need no flush",
     {.keys_n = 1, .writes = true},
     {READS_NEAR, HOLDS_NOTHING, ONE_REQUEST}},
    {"a plain write without a flush interval",
     {.keys_n = 1, .writes = true, .stages_put = true},
     {READS_NEAR, HOLDS_NOTHING, TRANSACTION}},
    {"the same after a conflict",
     {{.conflicts = 1}, .keys_n = 1, .writes = true, .stages_put = true},
     {READS_NEAR, HOLDS_NOTHING, ONE_REQUEST}},
    {"a new time to live in a full store",
     {{.lacks_room = true}, .keys_n = 1, .writes = true, .reads_first_key = true},
     {READS_QUORUM, HOLDS_NOTHING, TRANSACTION}},
    {"the same after conflicts with a replica that has missed writes",
     {{.lacks_room = true, .conflicts = 3}, .keys_n = 1, .writes = true, .reads_first_key = true},
     {READS_QUORUM, HOLDS_NOTHING, TRANSACTION}},
    {"a late write of a client that has left",
     {.keys_n = 1, .writes = true, .has_late_leftover = true},
     {READS_QUORUM, HOLDS_WITH_HEARTBEATS, TRANSACTION}},
    {"the same in a full store",
     {{.lacks_room = true}, .keys_n = 1, .writes = true, .has_late_leftover = true},
     {READS_QUORUM, HOLDS_NOTHING, ONE_REQUEST}},
    {"a writer of several keys",
     {.keys_n = 2, .writes = true},
     {READS_NEAR, HOLDS_NOTHING, TRANSACTION}},
    {"a writer that watches an absent key",
     {.keys_n = 1, .writes = true, .watches_absent_key = true},
     {READS_QUORUM, HOLDS_NOTHING, ONE_REQUEST}},
    {"a writer whose nearest replica lags",
     {{.conflicts = 1, .avoids_near_reads = true}, .keys_n = 1, .writes = true},
     {READS_QUORUM, HOLDS_NOTHING, ONE_REQUEST}},
    {"an object that is rewritten in a full store",
     {{.needs_transaction = true}, .keys_n = 1, .writes = true},
     {READS_NEAR, HOLDS_NOTHING, TRANSACTION}},

    {"a writer that can forward",
     {.keys_n = 2, .writes = true, .can_forward = true},
     {READS_NEAR, HOLDS_NOTHING, TRANSACTION, .gives_way = true}},
    {"a reader that can forward",
     {.keys_n = 2, .can_forward = true},
     {READS_QUORUM, HOLDS_NOTHING, TRANSACTION}},
    {"a writer after one conflict",
     {{.conflicts = 1}, .keys_n = 1, .writes = true, .can_forward = true},
     {READS_NEAR, HOLDS_NOTHING, ONE_REQUEST}},
    {"a writer after two conflicts",
     {{.conflicts = 2}, .keys_n = 1, .writes = true},
     {READS_NEAR, HOLDS_NOTHING, TRANSACTION}},
    {"a writer after three conflicts",
     {{.conflicts = 3}, .keys_n = 1, .writes = true},
     {READS_QUORUM, HOLDS_BY_PRIORITY, TRANSACTION}},
    {"a reader after five conflicts",
     {{.conflicts = 5}, HOLDS_BY_PRIORITY, .keys_n = 2},
     {READS_QUORUM, HOLDS_BY_PRIORITY, TRANSACTION}},
    {"any batch after six conflicts",
     {{.conflicts = 6}, HOLDS_BY_PRIORITY, .keys_n = 2},
     {READS_QUORUM, HOLDS_WITH_HEARTBEATS, TRANSACTION}},

    {"a long writer without a conflict",
     {{.is_long = true}, .keys_n = 1, .writes = true},
     {READS_NEAR, HOLDS_NOTHING, ONE_REQUEST}},
    {"a long writer after a conflict",
     {{.conflicts = 1, .is_long = true}, .keys_n = 1, .writes = true},
     {READS_QUORUM, HOLDS_WITH_HEARTBEATS, TRANSACTION}},
    {"a long reader after a conflict",
     {{.conflicts = 1, .is_long = true}, .keys_n = 1},
     {READS_SNAPSHOT, HOLDS_NOTHING, TRANSACTION}},
    {"a long reader whose snapshots keep failing",
     {{.conflicts = 3, .is_long = true}, .keys_n = 2},
     {READS_SNAPSHOT, HOLDS_BY_PRIORITY, TRANSACTION}},
    {"a long reader that has needed more than its snapshot",
     {{.conflicts = 2, FOOTPRINT_MORE, .is_long = true}, .keys_n = 2},
     {READS_QUORUM, HOLDS_WITH_HEARTBEATS, TRANSACTION}},
    {"a long script that has held its keys and changed nothing",
     {{.conflicts = 3, FOOTPRINT_READS, .is_long = true},
      HOLDS_WITH_HEARTBEATS,
      .keys_n = 2,
      .writes = true},
     {READS_SNAPSHOT, HOLDS_NOTHING, TRANSACTION}},
    {"a writer that is about to stage an object",
     {{.footprint = FOOTPRINT_STAGED}, .keys_n = 1, .writes = true},
     {READS_QUORUM, HOLDS_WITH_HEARTBEATS, TRANSACTION}},

    {"a scan after one conflict",
     {{.conflicts = 1, .needs_transaction = true}, .has_scanned = true},
     {READS_QUORUM, HOLDS_NOTHING, TRANSACTION}},
    {"a scan after two conflicts",
     {{.conflicts = 2, .needs_transaction = true}, .has_scanned = true},
     {READS_QUORUM, HOLDS_WITH_HEARTBEATS, TRANSACTION}},
    {"a long scan after a conflict",
     {{.conflicts = 1, .is_long = true, .needs_transaction = true}, .has_scanned = true},
     {READS_QUORUM, HOLDS_WITH_HEARTBEATS, TRANSACTION}},
};

static void each_batch_gets_its_plan(void **state)
{
    (void)state;
    for (const struct row *r = rows; r < rows + countof(rows); r++) {
        const struct plan p = plan_choose(&r->in);

        if (p.reads != r->expected.reads || p.holds != r->expected.holds ||
            p.is_transaction != r->expected.is_transaction ||
            p.gives_way != r->expected.gives_way) {
            fail_msg("%s: reads %d, holds %d, transaction %d, gives way %d", r->name, p.reads,
                     p.holds, p.is_transaction, p.gives_way);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_batch_gets_its_plan)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
