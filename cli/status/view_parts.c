// SPDX-License-Identifier: Apache-2.0
/* How a cluster divides its keys among groups and workers, and which of those hold too much. */
#include "admin/supervisor/room.h"
#include "cli/status/view.h"
#include "common/arithmetic.h"
#include "common/level.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

/* A group or worker is uneven if it holds twice the mean of the others, and the difference is at
 * least this share of a node's memory. */
enum { EXCESS_SHARE = 20, NAMED_MAX = 4 };

_Static_assert((int)SHARDS_MAX <= (int)GROUPS_MAX, "struct sizes serves for both");

/* Bytes of values, by the number of the group or worker. */
struct sizes {
    uint64_t bytes[GROUPS_MAX];
    uint64_t known; /* a bit for each */
};

static void add_size(struct sizes *s, uint64_t number, uint64_t bytes)
{
    if (number < GROUPS_MAX) {
        s->bytes[number] += bytes;
        s->known |= UINT64_C(1) << number;
    }
}

static void read_node(const struct node_report *r, struct sizes *groups, struct sizes *workers)
{
    const json_t *shard, *group;
    size_t i, k;

    json_array_foreach(json_object_get(r->json, "shards"), i, shard)
    {
        add_size(workers, i, field_unsigned(json_object_get(shard, "store"), "value_bytes"));
        json_array_foreach(json_object_get(shard, "groups"), k, group)
        {
            add_size(groups, field_unsigned(group, "group"), field_unsigned(group, "value_bytes"));
        }
    }
}

/* A replica that is still copying has less than the others. */
static void keep_greater(struct sizes *all, const struct sizes *of_node)
{
    for (size_t i = 0; i < GROUPS_MAX; i++) {
        all->bytes[i] = greater(all->bytes[i], of_node->bytes[i]);
    }
    all->known |= of_node->known;
}

/* Appends "group 3 (2 GiB)" for each that is uneven. */
static void name_uneven(const struct sizes *s, const char *kind, uint64_t node_bytes,
                        struct explain *names)
{
    const uint64_t known_n = (uint64_t)__builtin_popcountll(s->known);
    uint64_t sum = 0;

    for (size_t i = 0; i < GROUPS_MAX; i++) {
        sum += s->bytes[i];
    }
    for (size_t i = 0, named_n = 0; known_n > 1 && i < GROUPS_MAX && named_n < NAMED_MAX; i++) {
        const uint64_t mean = (sum - s->bytes[i]) / (known_n - 1);
        const size_t at = strlen(names->text);
        char size[ROOM_SIZE];

        if (s->bytes[i] > mean + greater(mean, node_bytes / EXCESS_SHARE)) {
            (void)snprintf(names->text + at, sizeof(names->text) - at, "%s%s %zu (%s)",
                           at == 0 ? "" : ", ", kind, i, room_size(s->bytes[i], size));
            named_n++;
        }
    }
}

bool view_uneven_parts(const struct view *v, struct explain *ret)
{
    struct sizes groups = {0}, workers = {0};
    struct explain names = {0};
    uint64_t node_bytes = 0;

    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct node_report *r = v->nodes[i].report;
        struct sizes own_groups = {0}, own_workers = {0};

        read_node(r, &own_groups, &own_workers);
        keep_greater(&groups, &own_groups);
        if (r->slots == SLOTS_N) { /* Otherwise its workers have different numbers of groups. */
            keep_greater(&workers, &own_workers);
        }
        node_bytes = greater(node_bytes, r->host_limit);
    }
    name_uneven(&groups, "group", node_bytes, &names);
    name_uneven(&workers, "worker", node_bytes, &names);
    explain(ret,
            "far more than the average is stored in %.250s. A collection, and all keys of a hash "
            "tag, must fit one worker of one node; spread them over more keys and tags, or add "
            "memory with 'avocado grow'.",
            names.text);
    return names.text[0] != '\0';
}

const char *view_placement(const struct view *v)
{
    const json_t *facts = v->survey->health;
    uint64_t workers = field_unsigned(facts, "shards");

    for (size_t i = 0; i < v->nodes_n; i++) {
        if (v->nodes[i].report->is_up) {
            facts = v->nodes[i].report->json;
            workers = greater(workers, json_array_size(json_object_get(facts, "shards")));
        }
    }
    if (workers <= 1 && field_unsigned(facts, "groups") <= 1) {
        return NULL;
    }
    if (field_flag(facts, "hash_tags") || field_is(facts, "slots_by", "tag")) {
        return "keys with the same {hash tag} are stored together";
    }
    if (field_unsigned(facts, "groups") <= 1) {
        return NULL; /* STG-40: workers cost no round trip. */
    }
    return "hash tags are ignored. With them and three replicas, a transaction within one tag "
           "would take 1 round trip instead of 3; to get that, restore a backup into a cluster "
           "created with --hash-tags";
}
