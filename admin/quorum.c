// SPDX-License-Identifier: Apache-2.0
#include "admin/quorum.h"

#include "admin/cli.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

bool quorum_voters(const json_t *health, struct explain *ret)
{
    long long voters = field_number(health, "cas_voters"),
              live = field_number(health, "cas_voters_live");

    explain(ret, "%lld of %lld voting members answer%s", live, voters,
            2 * (live - 1) > voters ? ""
            : live < voters         ? "; it stops if another fails, see 'avocado quorum'"
                                    : "; it takes three to bear a loss, see 'avocado join --cas'");
    return json_array_size(json_object_get(health, "cas_members")) > 1;
}

void quorum_print(const json_t *health)
{
    struct explain line;

    if (quorum_voters(health, &line)) {
        cli_print("CAS: %s\n", line.text);
    }
    if (field_flag(health, "cas_changes_lost")) {
        cli_print("CAS CHANGES LOST: it went on from an old disk ('avocado policy audit'). Check "
                  "revocations and invites, then set the policy again to clear this\n");
    }
}
