// SPDX-License-Identifier: Apache-2.0
#include "admin/upgrade/split_forecast.h"

#include "admin/cli.h"
#include "common/arithmetic.h"
#include "os/json_field.h"

#include <inttypes.h>

struct split_forecast split_forecast_make(const json_t *cluster, uint64_t groups,
                                          bool wants_hash_tags)
{
    const json_t *members = json_object_get(cluster, "members"), *member;
    const uint64_t factor = field_unsigned(cluster, "replication_factor");
    const uint64_t groups_now = field_unsigned(cluster, "groups");
    struct split_forecast f = {.nodes = json_array_size(members),
                               .is_divided = groups_now > 1,
                               .has_workers = field_unsigned(cluster, "shards") > 1,
                               .uses_hash_tags =
                                   wants_hash_tags || field_flag(cluster, "hash_tags")};
    size_t i;

    f.nodes_serving = lesser(f.nodes, factor * groups_now);
    f.nodes_serving_after = lesser(f.nodes, factor * groups);
    json_array_foreach(members, i, member)
    {
        f.commits_in_one_tag += field_unsigned(member, "commits_in_one_tag");
        f.commits_across_tags += field_unsigned(member, "commits_across_tags");
    }
    return f;
}

static uint64_t slower_commits(const struct split_forecast *f)
{
    return f->commits_across_tags + (f->uses_hash_tags ? 0 : f->commits_in_one_tag);
}

static void print_commits(const struct split_forecast *f)
{
    const uint64_t all = f->commits_in_one_tag + f->commits_across_tags;

    if (f->is_divided) {
        cli_print("  same:   most transactions, because the keys are divided already\n");
        return;
    }
    if (all == 0) {
        cli_print("  the running nodes have seen no staged commit of several keys. Those %swould\n"
                  "  take 3 round trips instead of 1\n",
                  f->uses_hash_tags ? "across hash tags " : "");
        return;
    }
    if (f->uses_hash_tags) {
        cli_print("  same:   %" PRIu64 " of %" PRIu64
                  " commits of several keys were within one hash tag, and keep 1 round trip\n",
                  f->commits_in_one_tag, all);
    }
    cli_print("  slower: %" PRIu64 " of %" PRIu64
              " commits of several keys would take 3 round trips instead of 1\n",
              slower_commits(f), all);
    if (f->commits_across_tags != 0) {
        cli_print("          If those are pipelines whose order across keys does not matter, give "
                  "their\n          gateway users `pipeline: per-key`.\n");
    }
}

void split_forecast_print(const struct split_forecast *f)
{
    cli_print("After the split, which cannot be undone:\n");
    if (f->nodes_serving_after > f->nodes_serving) {
        cli_print("  faster: %" PRIu64 " nodes instead of %" PRIu64
                  " share the keys and the load\n",
                  f->nodes_serving_after, f->nodes_serving);
    } else {
        cli_print("  faster: nothing until more machines join\n");
    }
    print_commits(f);
    if (f->is_divided) {
        return;
    }
    if (!f->uses_hash_tags) {
        cli_print("--hash-tags is recommended, and only the first split can turn it on. It keeps 1 "
                  "round trip\nfor commits within one {hash tag} or collection (%" PRIu64
                  " so far).\n",
                  f->commits_in_one_tag);
    }
    if (f->has_workers) {
        cli_print("With hash tags, the number of workers can no longer change.\n");
    }
}

json_t *split_forecast_json(const struct split_forecast *f)
{
    json_t *o = json_object();

    field_set_unsigned(o, "nodes_serving", f->nodes_serving);
    field_set_unsigned(o, "nodes_serving_after", f->nodes_serving_after);
    field_set_unsigned(o, "commits_in_one_tag", f->commits_in_one_tag);
    field_set_unsigned(o, "commits_across_tags", f->commits_across_tags);
    field_set_unsigned(o, "commits_slower", slower_commits(f));
    return o;
}
