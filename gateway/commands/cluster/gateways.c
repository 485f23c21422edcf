// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/cluster/gateways.h"

#include "gateway/engine/call.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/group.h"
#include "gateway/pubsub/outbox.h"

/* An announcement is rank u64 | port u16 | id | host. */
enum { ANNOUNCEMENT_MAX = 8 + 2 + GATEWAY_ID_LEN + GATEWAY_HOST_MAX, REFRESH_MS = 250 };
/* The number of an announcement. */
enum { WITHDRAWN, CONFIRMED, UNCONFIRMED };
enum { DEPARTED_MS = 60000 };

bool gateways_is_good_name(struct bytes name, size_t most)
{
    for (size_t i = 0; i < name.n; i++) {
        const uint8_t c = name.p[i], lower = c | 0x20;

        if ((lower < 'a' || lower > 'z') && (c < '0' || c > ':') && c != '.' && c != '-' &&
            c != '_') {
            return false;
        }
    }
    return name.n > 0 && name.n <= most;
}

static void copy_text(char *to, struct bytes text)
{
    bytes_copy((uint8_t *)to, text);
    to[text.n] = '\0';
}

bool gateways_start(struct engine *e, const struct cluster_options *options)
{
    struct engine_cluster *k = memory_take(&e->memory, sizeof(*k));

    if (k == NULL) {
        return false;
    }
    memset(k, 0, sizeof(*k));
    k->engine = e;
    k->announces = options->announces;
    k->is_cluster = options->is_cluster;
    k->is_always_primary = options->is_always_primary;
    copy_text(k->primary_name, word_of(options->primary_name));
    k->self.port = options->port;
    copy_text(k->self.id, word_of(e->run_id));
    copy_text(k->self.host, word_of(options->host));
    k->nodes[k->nodes_n++] = k->self;
    k->epoch = 1;
    e->cluster = k;
    return true;
}

bool cluster_is_enabled(const struct engine *e)
{
    return e->cluster != NULL && e->cluster->is_cluster;
}

void gateways_end(struct engine *e)
{
    memory_give(&e->memory, e->cluster, sizeof(*e->cluster));
    e->cluster = NULL;
}

static bool read_announcement(struct bytes from, struct gateway_node *ret)
{
    struct reader r = {.rest = from};
    struct bytes id, host;

    ret->rank = get_u64(&r);
    ret->port = get_u16(&r);
    id = get_bytes(&r, GATEWAY_ID_LEN);
    host = get_rest(&r);
    if (!reader_done(&r) || !gateways_is_good_name(id, GATEWAY_ID_LEN) ||
        !gateways_is_good_name(host, GATEWAY_HOST_MAX)) {
        return false;
    }
    copy_text(ret->id, id);
    copy_text(ret->host, host);
    return true;
}

static bool is_older(const struct gateway_node *a, const struct gateway_node *b)
{
    return a->rank != b->rank ? a->rank < b->rank : memcmp(a->id, b->id, GATEWAY_ID_LEN) < 0;
}

static bool have_one_address(const struct gateway_node *a, const struct gateway_node *b)
{
    return a->port == b->port && bytes_equal(word_of(a->host), word_of(b->host));
}

static bool is_among(const struct gateway_node *node, const struct gateway_node *all, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (have_one_address(&all[i], node)) {
            return true;
        }
    }
    return false;
}

/* Several users of a gateway announce it, and several gateways may stand behind one address. */
static void add_node(struct engine_cluster *k, const struct gateway_node *node)
{
    size_t at = k->nodes_n;

    if (k->nodes_n == GATEWAYS_MAX || is_among(node, k->nodes, k->nodes_n)) {
        return;
    }
    for (; at > 0 && is_older(node, &k->nodes[at - 1]); at--) {
        k->nodes[at] = k->nodes[at - 1];
    }
    k->nodes[at] = *node;
    k->nodes_n++;
}

static void tell_of_switch(struct engine_cluster *k, const struct gateway_node *former)
{
    struct buffer text = {.memory = &k->engine->memory};

    k->epoch++;
    buffer_format(&text, "%s %s %u ", k->primary_name, former->host, former->port);
    buffer_format(&text, "%s %u", k->nodes[0].host, k->nodes[0].port);
    pubsub_tell_of_gateways(k->engine, word_of("+switch-master"), buffer_bytes(&text));
    buffer_clear(&text);
}

/* Clients of Sentinel read the list of replicas again after such a message. */
static void tell_of_replica(const struct engine_cluster *k, const char *event,
                            const struct gateway_node *n)
{
    struct buffer text = {.memory = &k->engine->memory};

    buffer_format(&text, "slave %s %s %u ", n->id, n->host, n->port);
    buffer_format(&text, "@ %s %s %u", k->primary_name, k->nodes[0].host, k->nodes[0].port);
    pubsub_tell_of_gateways(k->engine, word_of(event), buffer_bytes(&text));
    buffer_clear(&text);
}

static void tell_of_changes(struct engine_cluster *k, const struct gateway_node *before, size_t n)
{
    if (!have_one_address(&before[0], &k->nodes[0])) {
        tell_of_switch(k, &before[0]);
    }
    for (size_t i = 1; i < n; i++) {
        if (!is_among(&before[i], k->nodes, k->nodes_n)) {
            tell_of_replica(k, "+sdown", &before[i]);
        }
    }
    for (size_t i = 1; i < k->nodes_n; i++) {
        if (!is_among(&k->nodes[i], before, n)) {
            tell_of_replica(k, "+slave", &k->nodes[i]);
        }
    }
}

static bool next_node(struct reader *r, struct gateway_node *ret)
{
    struct channel_item item;

    while (channel_item_next(r, &item)) {
        if (read_announcement(item.name, ret)) {
            ret->is_confirmed = item.number != UNCONFIRMED;
            return true;
        }
    }
    return false;
}

/* A new gateway ranks behind all that it finds, whatever its clock says. Unconfirmed addresses
 * count only if all are, as behind a NAT through which no gateway reaches itself. */
static void take_list(struct engine_cluster *k, struct reader list)
{
    bool has_confirmed = k->self.is_confirmed;
    struct gateway_node node;

    for (struct reader r = list; next_node(&r, &node);) {
        has_confirmed |= node.is_confirmed;
        if (!k->has_rank && node.rank >= k->self.rank) {
            k->self.rank = node.rank + (node.rank < UINT64_MAX);
        }
    }
    k->has_rank = true;
    k->nodes[0] = k->self;
    k->nodes_n = 1;
    if (k->is_leaving || k->self.is_confirmed != has_confirmed) {
        k->nodes[0].rank = UINT64_MAX;
    }
    while (next_node(&list, &node)) {
        if (node.is_confirmed == has_confirmed) {
            add_node(k, &node);
        }
    }
}

/* While the broker does not answer, the last list stays. */
static void on_list(void *arg, size_t note, enum avo_status status, struct bytes result)
{
    struct engine_cluster *k = arg;
    const size_t before_n = k->nodes_n;
    struct reader r = {.rest = result};

    (void)note;
    k->is_asking = false;
    if (status != AVO_OK) {
        return;
    }
    (void)get_u32(&r);
    if (k->nodes_n > 1) {
        k->departed = k->nodes[have_one_address(&k->nodes[0], &k->self)];
        k->departed_until_ms = k->engine->now_ms + DEPARTED_MS;
    }
    memcpy(k->before, k->nodes, before_n * sizeof(k->nodes[0]));
    take_list(k, r);
    tell_of_changes(k, k->before, before_n);
}

bool gateways_offer_failover(const struct engine *e)
{
    if (engine_is_extra(e)) {
        return e->copied.offers_failover;
    }
    return e->cluster != NULL && e->cluster->nodes_n > 1 && !e->cluster->is_always_primary;
}

void gateways_step_down(struct engine *e)
{
    struct engine_cluster *k = e->cluster;
    const struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        if (u->quorum == QUORUM_PRESENT) {
            return;
        }
    }
    if (have_one_address(&k->nodes[0], &k->self)) {
        memmove(k->nodes, k->nodes + 1, (k->nodes_n - 1) * sizeof(k->nodes[0]));
        k->nodes[k->nodes_n - 1] = k->self;
        tell_of_switch(k, &k->self);
    }
}

/* Some clients replace their list of nodes only after an error. If the last gateway named only
 * itself, they would not find the other one again when that has restarted and this one stops. */
const struct gateway_node *gateways_departed(const struct engine_cluster *k)
{
    return k->nodes_n == 1 && k->engine->now_ms < k->departed_until_ms &&
                   k->departed.is_confirmed >= k->self.is_confirmed
               ? &k->departed
               : NULL;
}

bool gateway_is_replica(const struct engine *e)
{
    const struct engine_cluster *k = e->cluster;

    return k != NULL && !k->is_always_primary && !have_one_address(&k->self, &k->nodes[0]);
}

void gateways_refresh(struct engine *e, struct user *u)
{
    struct engine_cluster *k = e->cluster;
    uint8_t room[ANNOUNCEMENT_MAX];
    struct writer w = {.to = {room, sizeof(room)}};

    if (k == NULL || !k->announces) {
        return;
    }
    if (!k->has_rank) { /* This orders the gateways that start before they see each other. */
        k->self.rank = (uint64_t)dates_cluster_ms(e, u);
    }
    if (k->has_rank &&
        access_lacks_key(&u->copied.access, ACCESS_READ | ACCESS_WRITE, (struct bytes){0}) == 0) {
        put_u64(&w, k->self.rank);
        put_u16(&w, k->self.port);
        put_bytes(&w, word_of(k->self.id));
        put_bytes(&w, word_of(k->self.host));
        pubsub_announce(e, u, (struct bytes){room, w.len},
                        k->is_leaving          ? WITHDRAWN
                        : k->self.is_confirmed ? CONFIRMED
                                               : UNCONFIRMED);
    }
    if (!k->is_asking && e->now_ms - k->asked_ms >= REFRESH_MS) {
        k->is_asking = true;
        k->asked_ms = e->now_ms;
        outbox_add(e, u, &(struct channel_item){.op = CHANNEL_LIST, .kind = CHANNEL_GATEWAY},
                   on_list, k, 0);
    }
}
