// SPDX-License-Identifier: Apache-2.0
/* The commands of Redis Cluster. The primary has all slots, and the other gateways stand as its
 * replicas. None ever redirects, so keys of different slots can be used together. */
#include "gateway/commands/cluster/gateways.h"
#include "gateway/engine/call.h"

enum { REDIS_SLOTS = 16384, CRC_POLYNOMIAL = 0x1021, BUS_PORT = 0 };

/* NULL: it has replied. Clients take this error for a sign that the server stands alone. */
static const struct engine_cluster *cluster_of(struct call *c)
{
    if (!cluster_is_enabled(c->session->engine)) {
        reply_error(&c->reply, "ERR This instance has cluster support disabled");
        return NULL;
    }
    return c->session->engine->cluster;
}

static void cmd_accept(struct call *c)
{
    if (cluster_of(c) != NULL) {
        reply_ok(&c->reply);
    }
}

/* What stands between the first brace and the next closing one, if anything does. */
static struct bytes hash_tag(struct bytes key)
{
    size_t from = 0, to;

    while (from < key.n && key.p[from] != '{') {
        from++;
    }
    for (to = from + 1; to < key.n && key.p[to] != '}';) {
        to++;
    }
    return to < key.n && to > from + 1 ? (struct bytes){key.p + from + 1, to - from - 1} : key;
}

/* The checksum is that of XMODEM. */
static void cmd_keyslot(struct call *c)
{
    const struct bytes tag = hash_tag(c->argv[2]);
    unsigned crc = 0;

    for (size_t i = 0; i < tag.n; i++) {
        crc ^= (unsigned)tag.p[i] << 8;
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc << 1 ^ ((crc & 0x8000) != 0 ? CRC_POLYNOMIAL : 0U)) & UINT16_MAX;
        }
    }
    if (cluster_of(c) != NULL) {
        reply_integer(&c->reply, crc % REDIS_SLOTS);
    }
}

static void cmd_myid(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);

    if (k != NULL) {
        reply_text(&c->reply, k->self.id);
    }
}

static void cmd_cluster_info(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);
    struct buffer text = {.memory = &c->session->memory};

    if (k == NULL) {
        return;
    }
    buffer_format(&text,
                  "cluster_state:ok\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%d\r\n"
                  "cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:%zu\r\n"
                  "cluster_size:1\r\ncluster_current_epoch:%llu\r\ncluster_my_epoch:%llu\r\n",
                  REDIS_SLOTS, REDIS_SLOTS, k->nodes_n, (unsigned long long)k->epoch,
                  (unsigned long long)k->epoch);
    reply_verbatim(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static void cmd_slots(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);
    struct reply *r = &c->reply;

    if (k == NULL) {
        return;
    }
    reply_array(r, 1);
    reply_array(r, 2 + k->nodes_n);
    reply_integer(r, 0);
    reply_integer(r, REDIS_SLOTS - 1);
    for (size_t i = 0; i < k->nodes_n; i++) {
        reply_array(r, 4);
        reply_text(r, k->nodes[i].host);
        reply_integer(r, k->nodes[i].port);
        reply_text(r, k->nodes[i].id);
        reply_map(r, 0);
    }
}

static void reply_pair(struct reply *r, const char *name, const char *value)
{
    reply_text(r, name);
    reply_text(r, value);
}

static void cmd_shards(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);
    struct reply *r = &c->reply;

    if (k == NULL) {
        return;
    }
    reply_array(r, 1);
    reply_map(r, 2);
    reply_text(r, "slots");
    reply_array(r, 2);
    reply_integer(r, 0);
    reply_integer(r, REDIS_SLOTS - 1);
    reply_text(r, "nodes");
    reply_array(r, k->nodes_n);
    for (size_t i = 0; i < k->nodes_n; i++) {
        reply_map(r, 7);
        reply_pair(r, "id", k->nodes[i].id);
        reply_text(r, "port");
        reply_integer(r, k->nodes[i].port);
        reply_pair(r, "ip", k->nodes[i].host);
        reply_pair(r, "endpoint", k->nodes[i].host);
        reply_pair(r, "role", i == 0 ? "master" : "replica");
        reply_text(r, "replication-offset");
        reply_integer(r, 0);
        reply_pair(r, "health", "online");
    }
}

static void describe_node(struct buffer *to, const struct engine_cluster *k, size_t i)
{
    const struct gateway_node *n = &k->nodes[i];

    buffer_format(to, "%s %s:%u@%d %s%s %s 0 0 %llu connected", n->id, n->host, n->port, BUS_PORT,
                  memcmp(n->id, k->self.id, GATEWAY_ID_LEN) == 0 ? "myself," : "",
                  i == 0 ? "master" : "slave", i == 0 ? "-" : k->nodes[0].id,
                  (unsigned long long)k->epoch);
    if (i == 0) {
        buffer_format(to, " 0-%d", REDIS_SLOTS - 1);
    }
}

static void cmd_nodes(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);
    struct buffer text = {.memory = &c->session->memory};

    if (k == NULL) {
        return;
    }
    for (size_t i = 0; i < k->nodes_n; i++) {
        describe_node(&text, k, i);
        buffer_append(&text, word_of("\n"));
    }
    reply_verbatim(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static void cmd_replicas(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);
    struct buffer text = {.memory = &c->session->memory};

    if (k == NULL) {
        return;
    }
    if (!bytes_equal(c->argv[2], word_of(k->nodes[0].id))) {
        reply_error(&c->reply, "ERR The specified node is not a master");
        return;
    }
    reply_array(&c->reply, k->nodes_n - 1);
    for (size_t i = 1; i < k->nodes_n; i++) {
        describe_node(&text, k, i);
        reply_bulk(&c->reply, buffer_bytes(&text));
        buffer_clear(&text);
    }
}

/* Every gateway takes writes. */
static void cmd_role(struct call *c)
{
    reply_array(&c->reply, 3);
    reply_text(&c->reply, "master");
    reply_integer(&c->reply, 0);
    reply_array(&c->reply, 0);
}

static const struct command rows[] = {
    {"asking", 1, KEYS_NONE, 0, cmd_accept, "", "Is not needed, since no gateway redirects."},
    {"cluster", -2, KEYS_NONE, COMMAND_CONTAINER, NULL, "",
     "Describes the gateways as a Redis Cluster. It needs --redis-cluster."},
    {"cluster|help", 2, KEYS_NONE, 0, cmd_help, "", "Lists the subcommands."},
    {"cluster|info", 2, KEYS_NONE, 0, cmd_cluster_info, "", "Counts gateways and slots."},
    {"cluster|keyslot", 3, KEYS_NONE, 0, cmd_keyslot, "key", "Returns Redis' hash slot of a key."},
    {"cluster|myid", 2, KEYS_NONE, 0, cmd_myid, "", "Returns the id of this gateway."},
    {"cluster|nodes", 2, KEYS_NONE, 0, cmd_nodes, "", "Lists the gateways, one in each line."},
    {"cluster|replicas", 3, KEYS_NONE, 0, cmd_replicas, "id",
     "Lists the gateways other than the primary."},
    {"cluster|shards", 2, KEYS_NONE, 0, cmd_shards, "", "Lists the gateways as one shard."},
    {"cluster|slaves", 3, KEYS_NONE, 0, cmd_replicas, "id", "As CLUSTER REPLICAS."},
    {"cluster|slots", 2, KEYS_NONE, 0, cmd_slots, "", "Lists the gateways for all slots."},
    {"readonly", 1, KEYS_NONE, 0, cmd_accept, "", "Is not needed: every gateway serves reads."},
    {"readwrite", 1, KEYS_NONE, 0, cmd_accept, "", "Is not needed: every gateway serves writes."},
    {"role", 1, KEYS_NONE, 0, cmd_role, "", "Says master, at every gateway."},
};

const struct family cluster_family = {
    .group = "cluster", FAMILY_COMMANDS(rows), .end_engine = gateways_end};
