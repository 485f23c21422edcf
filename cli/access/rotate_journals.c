// SPDX-License-Identifier: Apache-2.0
/* `avocado rotate journals`: replaces the keys of a durable cluster's disks (DUR-41, DUR-42). */
#include "cli/access/rotate.h"

#include "common/level.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

static bool are_journals_done(const json_t *state, const void *unused, struct explain *ret)
{
    const json_t *behind = json_object_get(json_object_get(state, "rotation"), "journals_behind");
    const json_t *each;
    size_t i;

    (void)unused;
    explain(ret, "for the nodes to write their journals again, which takes disk space");
    json_array_foreach(behind, i, each)
    {
        const long long node = json_integer_value(each);

        if (!rotate_is_live(state, node)) {
            explain(ret,
                    "for the journal of node %lld, which is silent; start it, or if it is gone say "
                    "'avocado member lost %lld'",
                    node, node);
        }
    }
    return json_array_size(behind) == 0;
}

enum err rotate_journals(struct rotate *r, struct explain *why)
{
    const bool has_journals = json_object_get(rotate_facts(r), "journals_behind") != NULL ||
                              field_number(r->state, "disks") > 0;
    const bool is_of_all = r->is_of_all;

    if (!has_journals) {
        explain(why, "the cluster is not durable, so it has no keys of journals to replace");
        return is_of_all ? OK : ERR_POLICY;
    }
    TRY(rotate_order(r, "/v1/journal", json_pack("{s:s}", "do", "rotate"), why));
    r->is_of_all = false;
    TRY(rotate_wait(r, are_journals_done, NULL, why));
    rotate_say(r, "The keys of the journals and of their marks are replaced.");
    return OK;
}
