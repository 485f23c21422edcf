// SPDX-License-Identifier: Apache-2.0
/* The commands of Redis Cluster. The primary has all slots, and the other gateways stand as its
 * replicas. None ever redirects, so keys of different slots can be used together. */
#include "gateway/commands/cluster/gateways.h"
#include "gateway/engine/call.h"

enum { REDIS_SLOTS = 16384, CRC_POLYNOMIAL = 0x1021, BUS_PORT = 0 };
/* No gateway lags behind another. Clients may take a replica with offset 0 for an empty one. */
enum { OFFSET = 1 };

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

static void cmd_read_mode(struct call *c)
{
    c->session->is_read_only =
        cluster_is_enabled(c->session->engine) && word_is(c->argv[0], "readonly");
    cmd_accept(c);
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

static void reply_slot_node(struct reply *r, const struct gateway_node *n)
{
    reply_array(r, 4);
    reply_text(r, n->host);
    reply_integer(r, n->port);
    reply_text(r, n->id);
    reply_map(r, 0);
}

static void cmd_slots(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);
    /* node-redis keeps its startup nodes anyway, and would wait for a replica that is down. */
    const bool is_node_redis =
        word_has_prefix(buffer_bytes(&c->session->library_name), word_of("node-redis"));
    const struct gateway_node *departed = k == NULL || is_node_redis ? NULL : gateways_departed(k);
    struct reply *r = &c->reply;

    if (k == NULL) {
        return;
    }
    reply_array(r, 1);
    reply_array(r, 2 + k->nodes_n + (departed != NULL));
    reply_integer(r, 0);
    reply_integer(r, REDIS_SLOTS - 1);
    for (size_t i = 0; i < k->nodes_n; i++) {
        reply_slot_node(r, &k->nodes[i]);
    }
    if (departed != NULL) {
        reply_slot_node(r, departed);
    }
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
        reply_integer_pair(r, "port", k->nodes[i].port);
        reply_pair(r, "ip", k->nodes[i].host);
        reply_pair(r, "endpoint", k->nodes[i].host);
        reply_pair(r, "role", i == 0 ? "master" : "replica");
        reply_integer_pair(r, "replication-offset", OFFSET);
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

/* ---- roles ---- */

static size_t replicas_of_self(const struct engine_cluster *k)
{
    return k != NULL && memcmp(k->nodes[0].id, k->self.id, GATEWAY_ID_LEN) == 0 ? k->nodes_n - 1
                                                                                : 0;
}

void cluster_put_replication(struct buffer *to, const struct session *s)
{
    const struct engine_cluster *k = s->engine->cluster;

    if (gateway_is_replica(s->engine)) {
        buffer_format(to,
                      "role:slave\r\nmaster_host:%s\r\nmaster_port:%u\r\nmaster_link_status:up\r\n"
                      "master_sync_in_progress:0\r\nslave_repl_offset:%d\r\nslave_read_only:0\r\n",
                      k->nodes[0].host, k->nodes[0].port, OFFSET);
    } else {
        buffer_format(to, "role:master\r\n");
    }
    buffer_format(to, "connected_slaves:%zu\r\n", replicas_of_self(k));
    for (size_t i = 1; i <= replicas_of_self(k); i++) {
        buffer_format(to, "slave%zu:ip=%s,port=%u,state=online,offset=%d,lag=0\r\n", i - 1,
                      k->nodes[i].host, k->nodes[i].port, OFFSET);
    }
    buffer_format(to, "master_repl_offset:%d\r\n", k != NULL && k->nodes_n > 1 ? OFFSET : 0);
}

static void cmd_role(struct call *c)
{
    const struct engine_cluster *k = c->session->engine->cluster;
    uint8_t digits[WORD_INTEGER_MAX];
    struct reply *r = &c->reply;

    if (k != NULL && c->session->is_at_sentinel_port) {
        reply_array(r, 2);
        reply_text(r, "sentinel");
        reply_array(r, 1);
        reply_text(r, k->primary_name);
    } else if (k != NULL && gateway_is_replica(k->engine)) {
        reply_array(r, 5);
        reply_pair(r, "slave", k->nodes[0].host);
        reply_integer(r, k->nodes[0].port);
        reply_text(r, "connected");
        reply_integer(r, OFFSET);
    } else {
        reply_array(r, 3);
        reply_text(r, "master");
        reply_integer(r, replicas_of_self(k) > 0 ? OFFSET : 0);
        reply_array(r, replicas_of_self(k));
        for (size_t i = 1; i <= replicas_of_self(k); i++) {
            reply_array(r, 3);
            reply_text(r, k->nodes[i].host);
            reply_bulk(r, word_from_integer(k->nodes[i].port, digits));
            reply_bulk(r, word_from_integer(OFFSET, digits));
        }
    }
}

static const struct command rows[] = {
    {"asking", 1, KEYS_NONE, 0, CAT_CONNECTION | CAT_FAST, cmd_accept, "",
     "Is not needed, since no gateway redirects."},
    {"cluster", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_SLOW, NULL, "",
     "Describes the gateways as a Redis Cluster. It needs --redis-cluster."},
    {"cluster|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"cluster|info", 2, KEYS_NONE, 0, CAT_SLOW, cmd_cluster_info, "", "Counts gateways and slots."},
    {"cluster|keyslot", 3, KEYS_NONE, 0, CAT_SLOW, cmd_keyslot, "key",
     "Returns Redis' hash slot of a key."},
    {"cluster|myid", 2, KEYS_NONE, 0, CAT_SLOW, cmd_myid, "", "Returns the id of this gateway."},
    {"cluster|nodes", 2, KEYS_NONE, 0, CAT_SLOW, cmd_nodes, "",
     "Lists the gateways, one in each line."},
    {"cluster|replicas", 3, KEYS_NONE, 0, CAT_ADMIN, cmd_replicas, "id",
     "Lists the gateways other than the primary."},
    {"cluster|shards", 2, KEYS_NONE, 0, CAT_SLOW, cmd_shards, "",
     "Lists the gateways as one shard."},
    {"cluster|slaves", 3, KEYS_NONE, 0, CAT_ADMIN, cmd_replicas, "id", "As CLUSTER REPLICAS."},
    {"cluster|slots", 2, KEYS_NONE, 0, CAT_SLOW, cmd_slots, "",
     "Lists the gateways for all slots."},
    {"readonly", 1, KEYS_NONE, 0, CAT_CONNECTION | CAT_FAST, cmd_read_mode, "",
     "Is not needed: every gateway serves reads."},
    {"readwrite", 1, KEYS_NONE, 0, CAT_CONNECTION | CAT_FAST, cmd_read_mode, "",
     "Is not needed: every gateway serves writes."},
    {"role", 1, KEYS_NONE, 0, CAT_ADMIN | CAT_FAST, cmd_role, "",
     "Says whether this gateway is called the primary."},
};

static void share(struct engine *e, struct engine *extra)
{
    extra->copied.offers_failover = gateways_offer_failover(e);
}

const struct family cluster_family = {
    .share = share, .group = "cluster", FAMILY_COMMANDS(rows), .end_engine = gateways_end};
