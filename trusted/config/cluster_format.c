// SPDX-License-Identifier: Apache-2.0
/* Writes the text that cluster_parse.c reads. Clients and gateways do not link it. */
#include "common/arithmetic.h"
#include "common/hex.h"
#include "trusted/config/cluster.h"
#include "trusted/config/eviction_text.h"

#include <stdio.h>
#include <stdlib.h>

/* A size as people write it. */
static const char *format_size(uint64_t v, char to[32])
{
    static const char *const units[] = {"", "KiB", "MiB", "GiB"};
    unsigned unit = 0;

    while (unit < 3 && v != 0 && v % 1024 == 0) {
        v /= 1024;
        unit++;
    }
    (void)snprintf(to, 32, "%llu%s", (unsigned long long)v, units[unit]);
    return to;
}

static bool format_nodes(FILE *f, const struct cluster *c, const char *key, uint32_t set)
{
    bool failed = false;
    const char *before = "";

    if (set == 0) {
        return true;
    }
    failed |= fprintf(f, "%s\"", key) < 0;
    for (uint32_t i = 0; i < c->members_n; i++) {
        if ((set >> i & 1) != 0) {
            failed |= fprintf(f, "%s%u", before, c->members[i].node) < 0;
            before = " ";
        }
    }
    return !failed && fprintf(f, "\"\n") >= 0;
}

static bool format_group(FILE *f, const struct cluster *c, const struct cluster_group *g)
{
    return format_nodes(f, c, "  - voters: ", g->voters) &&
           format_nodes(f, c, "    learners: ", g->learners) &&
           (!g->settle || fprintf(f, "    settle: yes\n") >= 0);
}

/* GROW-6: after a split the list keeps its length. */
static bool format_groups(FILE *f, const struct cluster *c)
{
    const uint32_t step = c->groups_first == 0 ? 1 : c->groups_n / c->groups_first;
    bool failed = fprintf(f, "groups:\n") < 0;

    for (uint32_t i = 0; i < c->groups_n && i < GROUPS_MAX; i += step) {
        const struct cluster_group asked = {.voters = c->groups[i].voters};

        failed |= !format_group(f, c, step == 1 ? &c->groups[i] : &asked);
    }
    if (step == 1) {
        return !failed;
    }
    failed |= fprintf(f, "#@2 split_groups: \"") < 0;
    for (uint32_t i = 0; i < c->groups_n && i < GROUPS_MAX; i++) {
        failed |= fprintf(f, "%s%u:%u:%d", i == 0 ? "" : " ", c->groups[i].voters,
                          c->groups[i].learners, c->groups[i].settle) < 0;
    }
    return !failed && fprintf(f, "\"\n") >= 0;
}

/* GROW-19: the key `enclave_memory` goes with `shards`, which stays as the cluster was founded. */
static uint64_t first_enclave_memory(const struct cluster *c)
{
    const uint64_t least = UINT64_C(8) << 20;

    if (c->shards_first == 0) {
        return c->enclave_memory;
    }
    return greater(least, c->enclave_memory / c->shards * c->shards_first);
}

static bool format_split_shards(FILE *f, const struct cluster *c)
{
    const uint32_t sharing = cluster_sharing_members(c);
    char enclave[32];
    bool failed = false;

    if (c->shards_first != 0) {
        failed |= fprintf(f, "#@7 split_shards: %u\n#@7 split_enclave_memory: %s\n", c->shards,
                          format_size(c->enclave_memory, enclave)) < 0;
    }
    if (c->shards_into != 0) {
        failed |= fprintf(f, "#@7 split_shards_into: %u\n", c->shards_into) < 0;
    }
    if (sharing != 0) {
        failed |= fprintf(f, "#@7 sharing_members: %u\n#@7 sharing_threads: %u\n", sharing,
                          c->members[__builtin_ctz(sharing)].threads) < 0;
    }
    return !failed;
}

char *cluster_format(const struct cluster *c)
{
    char hex[2 * CLUSTER_ID_LEN + 1];
    char value_max[32], enclave[32], host[32], eviction[EVICTION_TEXT_MAX];
    char *text = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&text, &n);
    bool failed = false;

    if (f == NULL) {
        return NULL;
    }
    (void)hex_encode(c->id, CLUSTER_ID_LEN, hex);
    failed |=
        fprintf(f,
                "version: 1\ncluster: \"%s\"\nname: \"%s\"\nepoch: %llu\n"
                "replication_factor: %u\nshards: %u\ndatagram_bytes: %u\nvalue_max: %s\n"
                "enclave_memory: %s\nhost_memory: %s\nmembers:\n",
                hex, c->name, (unsigned long long)c->epoch, c->replication_factor,
                cluster_first_shards(c), c->datagram_bytes, format_size(c->value_max, value_max),
                format_size(first_enclave_memory(c), enclave),
                format_size(c->host_memory, host)) < 0;
    for (uint32_t i = 0; i < c->members_n && i < CLUSTER_MAX; i++) {
        const struct cluster_member *m = &c->members[i];

        failed |= fprintf(f,
                          "  - node: %u\n    incarnation: %u\n    address: \"%s\"\n"
                          "    control_port: %u\n    data_port: %u\n",
                          m->node, m->incarnation, m->address, (unsigned)m->control_port,
                          (unsigned)m->data_port) < 0;
    }
    failed |= !format_groups(f, c);
    if (c->level != 0) { /* LVL-2 */
        failed |= fprintf(f, "#@1 level: %u\n", c->level) < 0;
    }
    if (c->data_since != 0) {
        failed |= fprintf(f, "#@1 data_since: %llu\n", (unsigned long long)c->data_since) < 0;
    }
    if (c->returning.heirs != 0) {
        failed |=
            fprintf(f,
                    "#@2 return_successors: %u\n#@2 return_sources: %u\n#@2 return_groups: %llu\n",
                    c->returning.heirs, c->returning.sources,
                    (unsigned long long)c->returning.groups) < 0;
    }
    if (c->split_into != 0) {
        failed |=
            fprintf(f, "#@%d split_into: %u\n", cluster_is_divided(c) ? 5 : 4, c->split_into) < 0;
    }
    failed |= !format_split_shards(f, c);
    if (c->shards_by_key) {
        failed |= fprintf(f, "#@7 group_hash_tags: yes\n") < 0;
    } else if (c->uses_hash_tags) {
        failed |= fprintf(f, "#@5 hash_tags: yes\n") < 0;
    }
    if (c->requires_post_quantum) {
        failed |= fprintf(f, "#@6 require_post_quantum: yes\n") < 0;
    }
    if (c->eviction.mode != EVICTION_NONE) {
        failed |= fprintf(f, "#@2 eviction: \"%s\"\n", eviction_format(&c->eviction, eviction)) < 0;
    }
    failed |= fclose(f) != 0;
    if (failed) {
        free(text);
        return NULL;
    }
    return text;
}
