// SPDX-License-Identifier: Apache-2.0
/* Which nodes there are and which keys they hold: what the newest signed configuration says. CLI-18
 */
#include "client/client.h"
#include "client/discovery/node_cache.h"
#include "client/embed.h"
#include "os/clock.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/pki/pki_link.h"

#include <stdio.h>

enum { CA_BYTES_MAX = 64 << 10 };

static uint32_t place_of(const struct avo_client *c, uint32_t node)
{
    uint32_t i = 0;

    while (i < c->profile.members_n && c->profile.members[i].node != node) {
        i++;
    }
    return i;
}

static bool fill(struct profile_member *to, const struct cluster_member *m)
{
    struct profile_member p = {.node = m->node, .control_port = m->control_port};

    p.host.family = cluster_ip(m->address, p.host.ip);
    if (p.host.family == 0) {
        return false;
    }
    (void)snprintf(p.address, sizeof(p.address), "%s", m->address);
    *to = p;
    return true;
}

bool client_is_same_member(const struct profile_member *a, const struct profile_member *b)
{
    return a->node == b->node && a->control_port == b->control_port &&
           a->host.family == b->host.family && memcmp(a->host.ip, b->host.ip, 16) == 0;
}

/* The place is nobody's from now on. */
static void leave(struct avo_client *c, uint32_t place, uint64_t now_ns)
{
    if (c->core != NULL) {
        core_node_down(c->core, now_ns, place, true);
    }
    link_leave(&c->links[place], &c->env, OK, "the node is no member any more");
    link_fini(&c->links[place]);
    link_init(&c->links[place], place);
    c->links[place].wake_at_ns = UINT64_MAX;
    c->profile.members[place] = (struct profile_member){0};
    c->follow.is_cached = false;
}

/* A node that we know under that number and address stays where it is. */
static bool enter(struct avo_client *c, const struct cluster_member *m, uint64_t now_ns)
{
    uint32_t place = place_of(c, m->node);
    struct profile_member p;

    if (!fill(&p, m)) {
        return false;
    }
    if (place < c->profile.members_n && client_is_same_member(&c->profile.members[place], &p)) {
        if (c->map_epoch != 0) { /* CLI-12: a new configuration often means that a node is back. */
            link_retry(&c->links[place], now_ns);
        }
        return true;
    }
    if (place < c->profile.members_n) {
        leave(c, place, now_ns);
    } else {
        place = place_of(c, 0); /* one that nobody has any more */
    }
    if (place == CLUSTER_MAX) {
        return false;
    }
    if (place == c->profile.members_n) {
        c->profile.members_n++;
    }
    c->profile.members[place] = p;
    link_init(&c->links[place], place);
    c->follow.is_cached = false;
    return true;
}

static bool is_member(const struct cluster *k, uint32_t node)
{
    for (uint32_t i = 0; i < k->members_n; i++) {
        if (k->members[i].node == node) {
            return true;
        }
    }
    return false;
}

void client_add_nodes(struct avo_client *c, const struct cluster *k, uint64_t now_ns)
{
    for (uint32_t i = 0; i < k->members_n; i++) {
        (void)enter(c, &k->members[i], now_ns);
    }
}

void client_set_nodes(struct avo_client *c, const struct cluster *k, uint64_t now_ns)
{
    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        if (c->profile.members[i].node != 0 && !is_member(k, c->profile.members[i].node)) {
            leave(c, i, now_ns);
        }
    }
    client_add_nodes(c, k, now_ns);
    memset(c->follow.other, 0, sizeof(c->follow.other));
}

static void apply(struct avo_client *c, const struct cluster *k, uint64_t now_ns)
{
    enum { ENCLAVE_BYTES_PER_SLOT = 64 << 10 }; /* CLI-6: this leaves room for other clients. */
    struct core_map map = {.groups_n = k->groups_n,
                           .uses_hash_tags = k->uses_hash_tags,
                           .shards_by_key = k->shards_by_key,
                           .shares_threads = cluster_sharing_members(k) != 0};
    uint32_t places[CLUSTER_MAX];

    client_set_nodes(c, k, now_ns);
    for (uint32_t i = 0; i < k->members_n; i++) {
        places[i] = place_of(c, k->members[i].node);
    }
    for (uint32_t g = 0; g < k->groups_n; g++) {
        for (uint32_t i = 0; i < k->members_n; i++) {
            if ((k->groups[g].voters >> i & 1) != 0 && places[i] < c->profile.members_n) {
                map.at[g] |= UINT32_C(1) << places[i];
            }
        }
    }
    core_set_map(c->core, now_ns, &map);
    c->map_epoch = k->epoch;
    c->level = k->level;
    c->net->sender.packs = k->level >= LEVEL_0_9;
    c->slots_max = (uint32_t)(k->enclave_memory / k->shards / ENCLAVE_BYTES_PER_SLOT);
    c->factor = k->replication_factor;
    c->profile.host_memory = k->host_memory;
    c->profile.eviction = k->eviction;
    c->profile.requires_post_quantum = k->requires_post_quantum;
    core_raise_value_max(c->core, k->value_max);
}

enum err client_read_ca(struct avo_client *c, struct explain *why)
{
    char *pem = NULL;
    size_t len = 0;

    TRY(file_read(c->profile.ca_file, FILE_PUBLIC, CA_BYTES_MAX, &pem, &len, why));
    file_free(c->ca_pem, c->ca_pem_len);
    c->ca_pem = pem;
    c->ca_pem_len = len;
    return OK;
}

static enum err check(struct avo_client *c, struct bytes text, struct bytes sig,
                      struct cluster *ret)
{
    struct explain why = {0};

    /* A configuration comes only once. If no descriptor is free now, the last copy serves. */
    (void)client_read_ca(c, &why);
    TRY(cluster_check(text, sig, (struct bytes){(const uint8_t *)c->ca_pem, c->ca_pem_len}, ret,
                      &why));
    return memcmp(ret->id, c->profile.cluster, sizeof(ret->id)) == 0 ? OK : ERR_POLICY;
}

/* CAS-45: of two CAs that we trust, the configuration is signed by the one that did not issue our
 * certificate. */
static bool is_of_other_ca(const struct avo_client *c, struct bytes text, struct bytes sig)
{
    static const char end[] = "-----END CERTIFICATE-----\n";
    const char *rest = strstr(c->ca_pem, end);
    struct explain why;
    struct cluster k;

    if (rest == NULL || strstr(rest, "-----BEGIN CERTIFICATE") == NULL) {
        return false;
    }
    return pki_is_issuer(c->ca_pem, identity_certificate(c->identity)) !=
           (cluster_check(text, sig,
                          (struct bytes){(const uint8_t *)c->ca_pem,
                                         (size_t)(rest - c->ca_pem) + strlen(end)},
                          &k, &why) == OK);
}

/* GROW-9: nodes that have not split yet number the groups otherwise, and are not used again. */
static void forget_former_groups(struct avo_client *c, uint64_t epoch, uint64_t now_ns)
{
    c->epoch = epoch > c->epoch ? epoch : c->epoch;
    for (uint32_t place = 0; place < c->profile.members_n; place++) {
        struct link *l = &c->links[place];

        core_node_down(c->core, now_ns, place, true);
        if (l->state == LINK_STANDING &&
            !(l->awaits_config && dialer_welcome(l->dialer)->epoch >= epoch)) {
            l->awaits_config = false;
            link_drop(l, &c->env, now_ns, ERR_EPOCH, "the groups were split");
        }
    }
}

bool client_take_config(struct avo_client *c, struct link *l, uint64_t now_ns)
{
    struct bytes text, sig;
    struct cluster k;
    enum err err;

    if (c->core == NULL || l->dialer == NULL || !dialer_take_config(l->dialer, &text, &sig)) {
        return false;
    }
    err = check(c, text, sig, &k);
    if (err != OK || is_of_other_ca(c, text, sig)) {
        client_doubt_ca(c, now_ns);
    }
    if (err == OK && k.level < LEVEL_FLOOR) { /* LVL-9: its programs may be newer than its level. */
        link_drop(l, &c->env, now_ns, ERR_POLICY, LEVEL_FLOOR_REFUSAL);
        return false;
    }
    if (err == OK && k.epoch > c->map_epoch) {
        uint64_t generation = k.data_since == 0 ? 1 : k.data_since; /* CLI-32 */

        c->generation = generation > c->generation ? generation : c->generation;
        if (c->map_epoch == 0 ? k.groups_first != 0 : k.groups_n != core_groups(c->core)) {
            forget_former_groups(c, k.epoch, now_ns);
        }
        apply(c, &k, now_ns);
        if (!c->follow.is_cached) {
            node_cache_write(&c->profile, text, sig);
            c->follow.is_cached = true;
        }
    }
    return true;
}

bool client_take_papers(struct avo_client *c, const struct client_papers *papers)
{
    const struct cluster *k = papers->cluster;
    char *ca_pem = strdup(papers->ca_pem);

    client_set_identity(c, papers->identity);
    if (ca_pem == NULL) {
        return false;
    }
    file_free(c->ca_pem, c->ca_pem_len);
    c->ca_pem = ca_pem;
    c->ca_pem_len = strlen(ca_pem);
    memcpy(c->profile.cluster, k->id, sizeof(k->id));
    memcpy(c->profile.name, k->name, sizeof(k->name));
    if (k->epoch > c->map_epoch) {
        client_set_nodes(c, k, clock_now_ns());
    }
    return true;
}

bool client_requires_post_quantum(const struct avo_client *c)
{
    return c->profile.requires_post_quantum;
}

const struct eviction *client_eviction(const struct avo_client *c, uint64_t *ret_host_memory)
{
    *ret_host_memory = c->profile.host_memory;
    return &c->profile.eviction;
}

uint32_t client_replication_factor(const struct avo_client *c)
{
    return c->factor;
}

bool client_stages_commits(const struct avo_client *c)
{
    return c->core != NULL && core_stages_commits(c->core);
}

struct partitioning client_partitioning(const struct avo_client *c)
{
    return c->core == NULL ? (struct partitioning){0} : core_commit_partitioning(c->core);
}

bool client_stages_puts(const struct avo_client *c)
{
    return c->core != NULL && core_stages_puts(c->core);
}

bool client_stages_single_keys(const struct avo_client *c)
{
    return c->core != NULL && core_stages_single_keys(c->core);
}

uint64_t client_nearest_ns(const struct avo_client *c)
{
    return c->core == NULL ? 0 : core_nearest_ns(c->core);
}

uint64_t client_round_trip_ns(const struct avo_client *c)
{
    return c->core == NULL ? 0 : core_round_trip_ns(c->core);
}

const struct profile_member *client_member_at(const struct avo_client *c, size_t place)
{
    return &c->profile.members[place];
}
