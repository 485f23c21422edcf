// SPDX-License-Identifier: Apache-2.0
#include "common/arithmetic.h"
#include "common/decimal.h"
#include "trusted/config/cluster.h"
#include "trusted/config/eviction_text.h"
#include "trusted/config/explain.h"
#include "trusted/config/schema.h"

#include <arpa/inet.h>
#include <cyaml/cyaml.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct raw_member {
    char *node, *incarnation, *address, *control_port, *data_port;
};

struct raw_group {
    char *voters, *learners, *settle;
};

struct raw {
    char *version, *cluster, *name, *epoch, *replication_factor, *shards;
    char *datagram_bytes, *value_max, *enclave_memory, *host_memory, *level, *data_since;
    char *return_successors, *return_sources, *return_groups, *split_groups, *split_into;
    char *eviction, *hash_tags, *group_hash_tags, *require_post_quantum;
    char *split_shards, *split_enclave_memory, *split_shards_into, *sharing_members,
        *sharing_threads;
    struct raw_member *members;
    struct raw_group *groups;
    uint32_t members_count, groups_count;
};

#define TEXT(key, flags, type)                                                                     \
    CYAML_FIELD_STRING_PTR(#key, CYAML_FLAG_POINTER | (flags), struct type, key, 0, CYAML_UNLIMITED)

static const cyaml_schema_field_t member_fields[] = {
    TEXT(node, 0, raw_member),      TEXT(incarnation, 0, raw_member),
    TEXT(address, 0, raw_member),   TEXT(control_port, 0, raw_member),
    TEXT(data_port, 0, raw_member), CYAML_FIELD_END,
};

static const cyaml_schema_value_t member_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_DEFAULT, struct raw_member, member_fields),
};

static const cyaml_schema_field_t group_fields[] = {
    TEXT(voters, 0, raw_group),
    TEXT(learners, CYAML_FLAG_OPTIONAL, raw_group),
    TEXT(settle, CYAML_FLAG_OPTIONAL, raw_group),
    CYAML_FIELD_END,
};

static const cyaml_schema_value_t group_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_DEFAULT, struct raw_group, group_fields),
};

static const cyaml_schema_field_t cluster_fields[] = {
    TEXT(version, 0, raw),
    TEXT(cluster, 0, raw),
    TEXT(name, 0, raw),
    TEXT(epoch, 0, raw),
    TEXT(replication_factor, 0, raw),
    TEXT(shards, 0, raw),
    TEXT(datagram_bytes, CYAML_FLAG_OPTIONAL, raw),
    TEXT(value_max, CYAML_FLAG_OPTIONAL, raw),
    TEXT(enclave_memory, CYAML_FLAG_OPTIONAL, raw),
    TEXT(host_memory, CYAML_FLAG_OPTIONAL, raw),
    TEXT(level, CYAML_FLAG_OPTIONAL, raw),
    TEXT(data_since, CYAML_FLAG_OPTIONAL, raw),
    TEXT(return_successors, CYAML_FLAG_OPTIONAL, raw),
    TEXT(return_sources, CYAML_FLAG_OPTIONAL, raw),
    TEXT(return_groups, CYAML_FLAG_OPTIONAL, raw),
    TEXT(split_groups, CYAML_FLAG_OPTIONAL, raw),
    TEXT(split_into, CYAML_FLAG_OPTIONAL, raw),
    TEXT(split_shards, CYAML_FLAG_OPTIONAL, raw),
    TEXT(split_enclave_memory, CYAML_FLAG_OPTIONAL, raw),
    TEXT(split_shards_into, CYAML_FLAG_OPTIONAL, raw),
    TEXT(sharing_members, CYAML_FLAG_OPTIONAL, raw),
    TEXT(sharing_threads, CYAML_FLAG_OPTIONAL, raw),
    TEXT(hash_tags, CYAML_FLAG_OPTIONAL, raw),
    TEXT(group_hash_tags, CYAML_FLAG_OPTIONAL, raw),
    TEXT(require_post_quantum, CYAML_FLAG_OPTIONAL, raw),
    TEXT(eviction, CYAML_FLAG_OPTIONAL, raw),
    CYAML_FIELD_SEQUENCE("members", CYAML_FLAG_POINTER, struct raw, members, &member_schema, 0,
                         CYAML_UNLIMITED),
    CYAML_FIELD_SEQUENCE("groups", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct raw, groups,
                         &group_schema, 0, CYAML_UNLIMITED),
    CYAML_FIELD_END,
};

static const cyaml_schema_value_t cluster_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_POINTER, struct raw, cluster_fields),
};

uint8_t cluster_ip(const char *text, uint8_t ret[static 16])
{
    bool is_v6 = strchr(text, ':') != NULL;

    memset(ret, 0, 16);
    if (strlen(text) > HOST_MAX_LEN || inet_pton(is_v6 ? AF_INET6 : AF_INET, text, ret) != 1) {
        return 0;
    }
    return is_v6 ? 6 : 4;
}

enum err cluster_address(const char *text, char ret[static HOST_MAX_LEN + 1])
{
    static const uint8_t zero[16];
    uint8_t ip[16], family = cluster_ip(text, ip);

    return family != 0 && memcmp(ip, zero, sizeof(zero)) != 0 &&
                   inet_ntop(family == 4 ? AF_INET : AF_INET6, ip, ret, HOST_MAX_LEN + 1) != NULL
               ? OK
               : ERR_MALFORMED;
}

static enum err get_address(const struct schema *s, const char *text, char ret[HOST_MAX_LEN + 1])
{
    if (cluster_address(text, ret) != OK) {
        return schema_refuse(
            s, "address", text,
            "an IPv4 or IPv6 address that the other members can reach, no host name");
    }
    return OK;
}

static enum err get_member(const struct schema *s, const struct raw_member *r, uint32_t shards,
                           struct cluster_member *ret)
{
    struct cluster_member m = {0};
    uint32_t control_port = 0, data_port = 0;

    TRY(schema_get_u32(s, &(struct schema_number){"node", r->node, 1, UINT32_MAX, false}, &m.node));
    TRY(schema_get_u32(s,
                       &(struct schema_number){"incarnation", r->incarnation, 1, UINT32_MAX, false},
                       &m.incarnation));
    TRY(get_address(s, r->address, m.address));
    TRY(schema_get_u32(
        s, &(struct schema_number){"control_port", r->control_port, 1, UINT16_MAX, false},
        &control_port));
    TRY(schema_get_u32(
        s, &(struct schema_number){"data_port", r->data_port, 1, UINT16_MAX + 1 - shards, false},
        &data_port));
    m.control_port = (uint16_t)control_port;
    m.data_port = (uint16_t)data_port;
    *ret = m;
    return OK;
}

/* CFG-4: what must not be shared between two members. `a` comes before `b`. */
static enum err compare_members(const struct schema *s, uint32_t shards,
                                const struct cluster_member *a, const struct cluster_member *b)
{
    char text[32];

    if (a->node >= b->node) {
        (void)snprintf(text, sizeof(text), "%u", b->node);
        return schema_refuse(s, "node", text, "a greater number than that of the member before");
    }
    if (a->incarnation == b->incarnation) {
        (void)snprintf(text, sizeof(text), "%u", b->incarnation);
        return schema_refuse(s, "incarnation", text, "a number that no other member has");
    }
    if (strcmp(a->address, b->address) != 0) {
        return OK;
    }
    if (a->control_port == b->control_port) {
        (void)snprintf(text, sizeof(text), "%u", b->control_port);
        return schema_refuse(s, "control_port", text,
                             "a port that no other member on this address has");
    }
    if (a->data_port < b->data_port + shards && b->data_port < a->data_port + shards) {
        (void)snprintf(text, sizeof(text), "%u", b->data_port);
        return schema_refuse(
            s, "data_port", text,
            "a port whose range of one port per shard no other member on this address "
            "has");
    }
    return OK;
}

static enum err get_members(struct schema *s, const struct raw *r, struct cluster *c)
{
    if (r->members_count < 1 || r->members_count > CLUSTER_MAX) {
        explain(s->why,
                "line %u: members: found %u members, permitted are 1 to %d; add or remove some",
                yaml_scan_line(&s->scan, "members", 0), r->members_count, CLUSTER_MAX);
        return ERR_MALFORMED;
    }
    c->members_n = r->members_count;
    for (s->nth = 0; s->nth < c->members_n; s->nth++) {
        TRY(get_member(s, &r->members[s->nth], c->shards, &c->members[s->nth]));
        for (uint32_t i = 0; i < s->nth; i++) {
            TRY(compare_members(s, c->shards, &c->members[i], &c->members[s->nth]));
        }
    }
    s->nth = 0;
    if (c->replication_factor % 2 == 0) {
        explain(s->why,
                "line %u: replication_factor: found %u, permitted are 1, 3, 5 or 7 (an even number "
                "survives no more losses than one fewer); correct it",
                yaml_scan_line(&s->scan, "replication_factor", 0), c->replication_factor);
        return ERR_MALFORMED;
    }
    return OK;
}

static uint32_t place_of(const struct cluster *c, unsigned long node)
{
    uint32_t i = 0;

    while (i < c->members_n && c->members[i].node != node) {
        i++;
    }
    return i;
}

/* "1 4 5": nodes of members, ascending, each once. CFG-9 */
static enum err get_nodes(const struct schema *s, const struct cluster *c, const char *key,
                          const char *text, uint32_t *ret)
{
    const char *at = text == NULL ? "" : text;
    uint64_t before = 0;
    uint32_t set = 0;

    while (*at != 0) {
        uint64_t node = 0;
        const char *end = *at == '0' ? NULL : decimal_prefix(at, UINT32_MAX, &node);
        uint32_t place = place_of(c, node);

        if (end == NULL || node <= before || place == c->members_n ||
            (*end != 0 && (*end != ' ' || end[1] == 0))) {
            return schema_refuse(s, key, text,
                                 "numbers of members' nodes, ascending, with one space between");
        }
        set |= UINT32_C(1) << place;
        before = node;
        at = *end == 0 ? end : end + 1;
    }
    *ret = set;
    return OK;
}

static bool is_group(const struct cluster_group *g)
{
    return g->voters != 0 && (g->voters & g->learners) == 0 &&
           __builtin_popcount(g->voters | g->learners) <= NODES_MAX;
}

static enum err get_flag(const struct schema *s, const char *key, const char *text, bool *ret)
{
    *ret = text != NULL && strcmp(text, "yes") == 0;
    if (text != NULL && !*ret && strcmp(text, "no") != 0) {
        return schema_refuse(s, key, text, "yes or no");
    }
    return OK;
}

static enum err get_group(const struct schema *s, const struct cluster *c,
                          const struct raw_group *r, struct cluster_group *ret)
{
    struct cluster_group g = {0};

    TRY(get_nodes(s, c, "voters", r->voters, &g.voters));
    TRY(get_nodes(s, c, "learners", r->learners, &g.learners));
    TRY(get_flag(s, "settle", r->settle, &g.settle));
    if (!is_group(&g)) {
        return schema_refuse(s, "voters", r->voters,
                             "one voter at least, no node that is a learner too, and seven nodes "
                             "in all");
    }
    *ret = g;
    return OK;
}

/* Without groups all members vote on all keys. */
static enum err get_groups(struct schema *s, const struct raw *r, struct cluster *c)
{
    if (r->groups_count == 0 && c->members_n <= NODES_MAX) {
        c->groups_n = 1;
        c->groups[0].voters = (UINT32_C(1) << c->members_n) - 1;
        return OK;
    }
    if (r->groups_count < 1 || r->groups_count > GROUPS_MAX) {
        explain(s->why, "line %u: groups: found %u groups, permitted are 1 to %d; correct the list",
                yaml_scan_line(&s->scan, "groups", 0), r->groups_count, GROUPS_MAX);
        return ERR_MALFORMED;
    }
    c->groups_n = r->groups_count;
    for (s->nth = 0; s->nth < c->groups_n; s->nth++) {
        TRY(get_group(s, c, &r->groups[s->nth], &c->groups[s->nth]));
    }
    s->nth = 0;
    return OK;
}

/* "voters:learners:settle", with a bit for each member. Returns what follows, or NULL. */
static const char *get_split_group(const char *at, uint32_t members_n, struct cluster_group *ret)
{
    const uint64_t places = (UINT64_C(1) << members_n) - 1;
    uint64_t fields[3] = {0};

    for (size_t i = 0; i < 3 && at != NULL; i++) {
        at = i > 0 && *at != ':' ? NULL
                                 : decimal_prefix(at + (i > 0), i < 2 ? places : 1, &fields[i]);
    }
    *ret = (struct cluster_group){(uint32_t)fields[0], (uint32_t)fields[1], fields[2] != 0};
    return is_group(ret) ? at : NULL;
}

/* GROW-6: these take the place of `groups`. */
static enum err get_split(const struct schema *s, const struct raw *r, struct cluster *c)
{
    const char *at = r->split_groups;

    if (at == NULL) {
        return OK;
    }
    c->groups_first = c->groups_n;
    c->groups_n = 0;
    do {
        at = get_split_group(at + (c->groups_n > 0), c->members_n, &c->groups[c->groups_n]);
    } while (++c->groups_n < GROUPS_MAX && at != NULL && *at == ' ');
    if (at == NULL || *at != '\0' || c->groups_first == 0 ||
        !cluster_split_fits(c->groups_first, c->groups_n, c->shards)) {
        return schema_refuse(s, "split_groups", r->split_groups, "only what the CAS has written");
    }
    return OK;
}

/* GROW-13 */
static enum err get_due_split(const struct schema *s, const char *text, struct cluster *c)
{
    TRY(schema_get_u32(s, &(struct schema_number){"split_into", text, 2, GROUPS_MAX, false},
                       &c->split_into));
    if (c->split_into != 0 && !cluster_split_fits(c->groups_n, c->split_into, c->shards)) {
        return schema_refuse(s, "split_into", text, "only what the CAS has written");
    }
    return OK;
}

/* GROW-19: these take the place of `shards` and `enclave_memory`. */
static enum err get_split_shards(const struct schema *s, const struct raw *r, struct cluster *c)
{
    if (r->split_shards == NULL) {
        return OK;
    }
    c->shards_first = c->shards;
    TRY(schema_get_u32(
        s, &(struct schema_number){"split_shards", r->split_shards, 2, SHARDS_MAX, false},
        &c->shards));
    if (!cluster_shards_fit(c->shards_first, c->shards, 1)) {
        return schema_refuse(s, "split_shards", r->split_shards, "only what the CAS has written");
    }
    return schema_get_number(s,
                             &(struct schema_number){"split_enclave_memory",
                                                     r->split_enclave_memory, c->enclave_memory,
                                                     c->shards * ENCLAVE_MEMORY_SHARD_MAX, true},
                             &c->enclave_memory);
}

/* GROW-13 */
static enum err get_due_shards(const struct schema *s, const char *text, struct cluster *c)
{
    TRY(schema_get_u32(s, &(struct schema_number){"split_shards_into", text, 2, SHARDS_MAX, false},
                       &c->shards_into));
    if (c->shards_into != 0 &&
        (c->split_into != 0 || !cluster_shards_fit(c->shards, c->shards_into, c->groups_n))) {
        return schema_refuse(s, "split_shards_into", text, "only what the CAS has written");
    }
    return OK;
}

/* GROW-21 */
static enum err get_sharing(const struct schema *s, const struct raw *r, struct cluster *c)
{
    const uint64_t places = (UINT64_C(1) << c->members_n) - 1;
    uint32_t sharing = 0, threads = 0;

    TRY(schema_get_u32(
        s, &(struct schema_number){"sharing_members", r->sharing_members, 1, places, false},
        &sharing));
    TRY(schema_get_u32(
        s, &(struct schema_number){"sharing_threads", r->sharing_threads, 1, SHARDS_MAX, false},
        &threads));
    if (sharing != 0 && (c->shards_first == 0 || threads == 0 ||
                         !cluster_shards_fit(threads, c->shards, c->groups_n))) {
        return schema_refuse(s, "sharing_members", r->sharing_members,
                             "only what the CAS has written");
    }
    for (uint32_t i = 0; i < c->members_n; i++) {
        c->members[i].threads = (sharing >> i & 1) != 0 ? threads : 0;
    }
    return OK;
}

/* GROW-14, GROW-25 */
static enum err get_hash_tags(const struct schema *s, const struct raw *r, struct cluster *c)
{
    TRY(get_flag(s, "hash_tags", r->hash_tags, &c->uses_hash_tags));
    TRY(get_flag(s, "group_hash_tags", r->group_hash_tags, &c->shards_by_key));
    if (c->shards_by_key &&
        (c->uses_hash_tags || c->shards == 1 || c->shards_into != 0 ||
         cluster_sharing_members(c) != 0 ||
         cluster_parts(c, (uint32_t)greater(c->groups_n, c->split_into)) > PARTS_MAX)) {
        return schema_refuse(
            s, "group_hash_tags", r->group_hash_tags,
            "no, unless there are several shards, at most 512 groups times shards, "
            "and no hash_tags");
    }
    c->uses_hash_tags |= c->shards_by_key;
    return OK;
}

static enum err get_return(const struct schema *s, const struct raw *r, struct cluster *c)
{
    const uint64_t places = (UINT64_C(1) << c->members_n) - 1;
    const uint64_t groups = UINT64_MAX >> (64 - c->groups_n);
    struct cluster_return *to = &c->returning;

    TRY(schema_get_u32(
        s, &(struct schema_number){"return_successors", r->return_successors, 1, places, false},
        &to->heirs));
    TRY(schema_get_u32(s,
                       &(struct schema_number){"return_sources", r->return_sources, 0,
                                               to->heirs == 0 ? 0 : places, false},
                       &to->sources));
    return schema_get_number(s,
                             &(struct schema_number){"return_groups", r->return_groups, 0,
                                                     to->heirs == 0 ? 0 : groups, false},
                             &to->groups);
}

static enum err get_eviction(const struct schema *s, const char *text, struct eviction *ret)
{
    const char *permitted = text == NULL ? NULL : eviction_parse(text, ret);

    return permitted == NULL ? OK : schema_refuse(s, "eviction", text, permitted);
}

static enum err get_cluster(struct schema *s, const struct raw *r, struct cluster *ret)
{
    const uint64_t mib = UINT64_C(1) << 20;
    struct cluster c = {
        .datagram_bytes = DATAGRAM_DEFAULT,
        .value_max = VALUE_MAX_DEFAULT,
        .enclave_memory = ENCLAVE_MEMORY_DEFAULT,
        .host_memory = HOST_MEMORY_DEFAULT,
    };
    uint64_t version = 0;

    TRY(schema_get_number(s, &(struct schema_number){"version", r->version, 1, 1, false},
                          &version));
    TRY(schema_get_id(s, r->cluster, c.id));
    TRY(schema_get_name(s, r->name, c.name));
    TRY(schema_get_number(s, &(struct schema_number){"epoch", r->epoch, 1, INT64_MAX, false},
                          &c.epoch));
    TRY(schema_get_u32(
        s,
        &(struct schema_number){"replication_factor", r->replication_factor, 1, NODES_MAX, false},
        &c.replication_factor));
    TRY(schema_get_u32(s, &(struct schema_number){"shards", r->shards, 1, SHARDS_MAX, false},
                       &c.shards));
    TRY(schema_get_u32(s,
                       &(struct schema_number){"datagram_bytes", r->datagram_bytes, DATAGRAM_MIN,
                                               DATAGRAM_MAX, false},
                       &c.datagram_bytes));
    TRY(schema_get_u32(s, &(struct schema_number){"value_max", r->value_max, 1, VALUE_MAX, true},
                       &c.value_max));
    TRY(schema_get_number(s,
                          &(struct schema_number){"enclave_memory", r->enclave_memory, 8 * mib,
                                                  c.shards * ENCLAVE_MEMORY_SHARD_MAX, true},
                          &c.enclave_memory));
    TRY(schema_get_number(
        s, &(struct schema_number){"host_memory", r->host_memory, 8 * mib, mib << 24, true},
        &c.host_memory));
    TRY(schema_get_u32(s, &(struct schema_number){"level", r->level, 0, LEVEL_LIMIT, false},
                       &c.level));
    TRY(schema_get_number(s,
                          &(struct schema_number){"data_since", r->data_since, 1, INT64_MAX, false},
                          &c.data_since));
    TRY(get_members(s, r, &c));
    TRY(get_groups(s, r, &c));
    TRY(get_split(s, r, &c));
    TRY(get_due_split(s, r->split_into, &c));
    TRY(get_split_shards(s, r, &c));
    TRY(get_due_shards(s, r->split_shards_into, &c));
    TRY(get_sharing(s, r, &c));
    TRY(get_hash_tags(s, r, &c));
    TRY(get_flag(s, "require_post_quantum", r->require_post_quantum, &c.requires_post_quantum));
    TRY(get_return(s, r, &c));
    TRY(get_eviction(s, r->eviction, &c.eviction));
    *ret = c;
    return OK;
}

/* The length of the marker "#@N " at the start of a line, if this build knows level N; else 0. */
static size_t known_marker(const char *line, size_t n)
{
    uint32_t level = 0;
    size_t at = 2;

    if (n < 2 || line[0] != '#' || line[1] != '@') {
        return 0;
    }
    while (at < n && line[at] >= '0' && line[at] <= '9' && level <= LEVEL_LIMIT) {
        level = 10 * level + (uint32_t)(line[at++] - '0');
    }
    return at < n && line[at] == ' ' && level >= 1 && level <= LEVEL_NEWEST ? at + 1 : 0;
}

/* LVL-2: copies the text without the markers of known levels, so that their lines become keys.
 * Lines of later levels stay comments. Returns the length of the copy. */
static size_t strip_markers(const char *text, size_t n, char *to)
{
    size_t len = 0;

    for (size_t at = 0; at < n;) {
        at += known_marker(text + at, n - at);
        for (bool ended = false; at < n && !ended; at++) {
            ended = text[at] == '\n';
            to[len++] = text[at];
        }
    }
    return len;
}

enum err cluster_parse(const char *yaml, size_t n, struct cluster *ret, struct explain *why)
{
    struct schema s = {.manual = "docs/reference/configuration.md", .why = why};
    char *text = calloc(1, n + 1);
    void *raw = NULL;
    enum err err;

    if (text == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    err = schema_load(&s, text, strip_markers(yaml, n, text), &cluster_schema, &raw);
    if (err == OK) {
        err = get_cluster(&s, raw, ret);
        schema_free(&cluster_schema, raw);
    }
    free(text);
    return err;
}
