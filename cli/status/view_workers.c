// SPDX-License-Identifier: Apache-2.0
/* Suggests `avocado grow --workers` when the workers limit a cluster whose machines could run more,
 * or when that command was interrupted. This is advice, and never an alarm. */
#include "cli/status/view.h"
#include "common/arithmetic.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

enum { BUSY_PERCENT = 85 };

static uint32_t workers_of(const struct view_node *n)
{
    return (uint32_t)json_array_size(json_object_get(n->report->json, "shards"));
}

/* The nodes of one machine share its processors. */
static uint64_t nodes_beside(const struct view *v, const struct view_node *n)
{
    const char *address = field_text(n->member, "address");
    uint64_t count = 0;

    for (size_t i = 0; i < v->nodes_n; i++) {
        count += v->survey->is_local || field_is(v->nodes[i].member, "address", address);
    }
    return greater(count, 1);
}

/* Every node gets as many workers. Half of a machine is left to its gateway, as in a new cluster.
 * Returns 0 unless all nodes have answered and none is copying, or if GROW-25 applies. */
static uint64_t most_workers(const struct view *v)
{
    uint64_t most = SHARDS_MAX;

    for (const struct view_node *n = v->nodes; n < v->nodes + v->nodes_n; n++) {
        const json_t *report = n->report->json;
        const uint64_t sharers = nodes_beside(v, n);

        if (!n->report->is_up || field_flag(report, "copying") ||
            field_flag(report, "workers_by_key")) {
            return 0;
        }
        most = lesser(most, field_unsigned(report, "cores") / 2 / sharers);
        most = lesser(most, workers_of(n) + field_unsigned(report, "spare_cores") / sharers);
    }
    return most;
}

/* Returns 0 if no greater number is possible. A power of two goes with most numbers of groups. */
static uint32_t suggest(uint32_t workers, uint32_t groups, uint64_t most)
{
    uint32_t best = 0;

    for (uint32_t n = 2 * workers; n <= most; n *= 2) {
        best = cluster_shards_fit(workers, n, groups) ? n : best;
    }
    for (uint32_t n = (uint32_t)most; best == 0 && n > workers; n--) {
        best = cluster_shards_fit(workers, n, groups) ? n : 0;
    }
    return best;
}

static bool hint_unfinished(const struct view *v, struct explain *ret)
{
    const uint64_t shards = field_unsigned(v->survey->health, "shards");

    for (const struct view_node *n = v->nodes; n < v->nodes + v->nodes_n; n++) {
        const uint64_t workers = field_unsigned(n->member, "workers");

        if (workers != 0 && workers < shards) {
            explain(ret,
                    "node %lld runs %u of its %u workers until it restarts; 'avocado grow' "
                    "restarts the nodes one at a time",
                    (long long)field_number(n->json, "node"), (unsigned)workers, (unsigned)shards);
            return true;
        }
    }
    return false;
}

bool view_workers_hint(const struct view *v, struct explain *ret)
{
    if (hint_unfinished(v, ret)) {
        return true;
    }
    for (const struct view_node *n = v->nodes; n < v->nodes + v->nodes_n; n++) {
        const uint64_t busy = field_unsigned(n->report->json, "workers_busy_percent");
        const uint32_t groups = (uint32_t)greater(field_unsigned(n->report->json, "groups"), 1);
        const uint32_t workers = workers_of(n);
        const uint32_t more =
            busy >= BUSY_PERCENT && workers != 0 ? suggest(workers, groups, most_workers(v)) : 0;

        if (more != 0) {
            explain(ret,
                    "node %lld has kept its %u worker%s %u %% busy for a minute, and the machines "
                    "have idle cores; 'avocado grow --workers %u' would use them",
                    (long long)field_number(n->json, "node"), workers, workers == 1 ? "" : "s",
                    (unsigned)busy, more);
            return true;
        }
    }
    return false;
}
