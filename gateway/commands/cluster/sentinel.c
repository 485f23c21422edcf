// SPDX-License-Identifier: Apache-2.0
/* The commands of Redis Sentinel. Every gateway is a sentinel as well as a server. */
#include "gateway/commands/cluster/gateways.h"
#include "gateway/engine/call.h"

/* NULL: it has replied. */
static const struct engine_cluster *cluster_of(struct call *c)
{
    const struct engine_cluster *k = c->session->engine->cluster;

    if (k == NULL) {
        reply_error(&c->reply, "ERR This gateway does not know by which address clients reach it; "
                               "start it with --announce HOST:PORT");
    }
    return k;
}

static bool is_named(const struct call *c, const struct engine_cluster *k)
{
    return bytes_equal(c->argv[2], word_of(k->primary_name));
}

static const struct engine_cluster *named_cluster(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);

    if (k != NULL && !is_named(c, k)) {
        reply_error(&c->reply, "ERR No such master with that name");
        return NULL;
    }
    return k;
}

/* Sentinel sends its numbers as strings. */
static void reply_digits(struct reply *r, uint64_t number)
{
    uint8_t digits[WORD_INTEGER_MAX];

    reply_bulk(r, word_from_integer((int64_t)number, digits));
}

static void reply_number(struct reply *r, const char *name, uint64_t number)
{
    reply_text(r, name);
    reply_digits(r, number);
}

/* The caller adds `more` pairs. */
static void describe(struct reply *r, const struct gateway_node *n, const char *name,
                     const char *flags, size_t more)
{
    reply_map(r, 5 + more);
    reply_pair(r, "name", name);
    reply_pair(r, "ip", n->host);
    reply_number(r, "port", n->port);
    reply_pair(r, "runid", n->id);
    reply_pair(r, "flags", flags);
}

static void describe_primary(struct reply *r, const struct engine_cluster *k)
{
    describe(r, &k->nodes[0], k->primary_name, "master", 5);
    reply_pair(r, "role-reported", "master");
    reply_number(r, "config-epoch", k->epoch);
    reply_number(r, "num-slaves", k->nodes_n - 1);
    reply_number(r, "num-other-sentinels", k->nodes_n - 1);
    reply_number(r, "quorum", 1);
}

static void cmd_masters(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);

    if (k != NULL) {
        reply_array(&c->reply, 1);
        describe_primary(&c->reply, k);
    }
}

static void cmd_master(struct call *c)
{
    const struct engine_cluster *k = named_cluster(c);

    if (k != NULL) {
        describe_primary(&c->reply, k);
    }
}

static void cmd_address(struct call *c)
{
    const struct engine_cluster *k = cluster_of(c);

    if (k != NULL && !is_named(c, k)) {
        reply_null_array(&c->reply);
    } else if (k != NULL) {
        reply_array(&c->reply, 2);
        reply_text(&c->reply, k->nodes[0].host);
        reply_digits(&c->reply, k->nodes[0].port);
    }
}

static void cmd_replicas(struct call *c)
{
    const struct engine_cluster *k = named_cluster(c);
    struct reply *r = &c->reply;

    if (k == NULL) {
        return;
    }
    reply_array(r, k->nodes_n - 1);
    for (size_t i = 1; i < k->nodes_n; i++) {
        describe(r, &k->nodes[i], k->nodes[i].id, "slave", 5);
        reply_pair(r, "role-reported", "slave");
        reply_pair(r, "master-link-status", "ok");
        reply_pair(r, "master-host", k->nodes[0].host);
        reply_number(r, "master-port", k->nodes[0].port);
        reply_number(r, "slave-priority", 100);
    }
}

static void cmd_sentinels(struct call *c)
{
    const struct engine_cluster *k = named_cluster(c);

    if (k == NULL) {
        return;
    }
    reply_array(&c->reply, k->nodes_n - 1);
    for (size_t i = 0; i < k->nodes_n; i++) {
        if (memcmp(k->nodes[i].id, k->self.id, GATEWAY_ID_LEN) != 0) {
            describe(&c->reply, &k->nodes[i], k->nodes[i].id, "sentinel", 0);
        }
    }
}

static void cmd_myid(struct call *c)
{
    reply_text(&c->reply, c->session->engine->run_id);
}

static const struct command rows[] = {
    {"sentinel", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_SLOW, NULL, "",
     "Describes the gateways as Redis Sentinel would."},
    {"sentinel|get-master-addr-by-name", 3, KEYS_NONE, 0, CAT_SLOW, cmd_address, "name",
     "Returns the address of the oldest gateway."},
    {"sentinel|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"sentinel|master", 3, KEYS_NONE, 0, CAT_SLOW, cmd_master, "name",
     "Describes the oldest gateway."},
    {"sentinel|masters", 2, KEYS_NONE, 0, CAT_SLOW, cmd_masters, "",
     "As SENTINEL MASTER, in a list."},
    {"sentinel|myid", 2, KEYS_NONE, 0, CAT_SLOW, cmd_myid, "", "Returns the id of this gateway."},
    {"sentinel|replicas", 3, KEYS_NONE, 0, CAT_SLOW, cmd_replicas, "name",
     "Lists the gateways other than the oldest."},
    {"sentinel|sentinels", 3, KEYS_NONE, 0, CAT_SLOW, cmd_sentinels, "name",
     "Lists the other gateways."},
    {"sentinel|slaves", 3, KEYS_NONE, 0, CAT_SLOW, cmd_replicas, "name", "As SENTINEL REPLICAS."},
};

const struct family sentinel_family = {.group = "sentinel", FAMILY_COMMANDS(rows)};
