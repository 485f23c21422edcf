// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/cluster/gateways.h"

#include "gateway/engine/call.h"
#include "gateway/pubsub/outbox.h"

/* An announcement is began_unix_ms u64 | port u16 | id | host. */
enum { ANNOUNCEMENT_MAX = 8 + 2 + GATEWAY_ID_LEN + GATEWAY_HOST_MAX, REFRESH_MS = 250 };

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
    copy_text(k->primary_name, word_of(options->primary_name));
    k->self.began_unix_ms = (uint64_t)e->unix_us / 1000;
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

    ret->began_unix_ms = get_u64(&r);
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
    return a->began_unix_ms != b->began_unix_ms ? a->began_unix_ms < b->began_unix_ms
                                                : memcmp(a->id, b->id, GATEWAY_ID_LEN) < 0;
}

static bool have_one_address(const struct gateway_node *a, const struct gateway_node *b)
{
    return a->port == b->port && bytes_equal(word_of(a->host), word_of(b->host));
}

/* Several users of a gateway announce it, and several gateways may stand behind one address. */
static void add_node(struct engine_cluster *k, const struct gateway_node *node)
{
    size_t at = k->nodes_n;

    for (size_t i = 0; i < k->nodes_n; i++) {
        if (have_one_address(&k->nodes[i], node)) {
            return;
        }
    }
    if (k->nodes_n == GATEWAYS_MAX) {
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
    pubsub_tell_locally(k->engine, word_of("+switch-master"), buffer_bytes(&text));
    buffer_clear(&text);
}

/* While the broker does not answer, the last list stays. */
static void on_list(void *arg, size_t note, enum avo_status status, struct bytes result)
{
    struct engine_cluster *k = arg;
    const struct gateway_node former = k->nodes[0];
    struct reader r = {.rest = result};
    struct gateway_node node;
    struct channel_item item;

    (void)note;
    k->is_asking = false;
    if (status != AVO_OK) {
        return;
    }
    (void)get_u32(&r);
    k->nodes_n = 0;
    add_node(k, &k->self);
    while (channel_item_next(&r, &item)) {
        if (read_announcement(item.name, &node)) {
            add_node(k, &node);
        }
    }
    if (!have_one_address(&former, &k->nodes[0])) {
        tell_of_switch(k, &former);
    }
}

void gateways_refresh(struct engine *e, struct user *u)
{
    struct engine_cluster *k = e->cluster;
    uint8_t room[ANNOUNCEMENT_MAX];
    struct writer w = {.to = {room, sizeof(room)}};

    if (k == NULL || !k->announces) {
        return;
    }
    if (access_lacks_key(&u->access, ACCESS_READ | ACCESS_WRITE, (struct bytes){0}) == 0) {
        put_u64(&w, k->self.began_unix_ms);
        put_u16(&w, k->self.port);
        put_bytes(&w, word_of(k->self.id));
        put_bytes(&w, word_of(k->self.host));
        pubsub_announce(e, u, (struct bytes){room, w.len});
    }
    if (!k->is_asking && e->now_ms - k->asked_ms >= REFRESH_MS) {
        k->is_asking = true;
        k->asked_ms = e->now_ms;
        outbox_add(e, u, &(struct channel_item){.op = CHANNEL_LIST, .kind = CHANNEL_GATEWAY},
                   on_list, k, 0);
    }
}
