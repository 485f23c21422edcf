// SPDX-License-Identifier: Apache-2.0
#include "common/siphash.h"
#include "trusted/control/control_internal.h"

#include "common/check.h"
#include "common/index_shard.h"
#include "trusted/crypto/key_exchange.h"

#include <openssl/crypto.h>

#include <stdio.h>

void control_name(const struct identity_name *n, char to[static 96])
{
    if (n->role == ROLE_REPLICA) {
        (void)snprintf(to, 96, "node %u (incarnation %u)", n->node, n->incarnation);
    } else {
        (void)snprintf(to, 96, "%s %s", n->role == ROLE_SERVICE ? "service" : "client", n->client);
    }
}

static uint8_t place_of(const struct cluster *cluster, uint32_t node)
{
    for (uint32_t i = 0; i < cluster->members_n; i++) {
        if (cluster->members[i].node == node) {
            return (uint8_t)i;
        }
    }
    return NO_MEMBER;
}

/* CTL-4. The first boot id of an incarnation is pinned; any other is another process. */
static bool pin(struct member *m, const uint8_t boot[static BOOT_ID_LEN])
{
    if (!m->is_pinned) {
        memcpy(m->boot, boot, BOOT_ID_LEN);
        m->is_pinned = true;
    }
    return memcmp(m->boot, boot, BOOT_ID_LEN) == 0;
}

#define CLONE_TEXT                                                                                 \
    "another process already ran under incarnation %u of node %u: a restarted or cloned member "   \
    "must join as a new one"

/* LVL-5 */
static bool check_level(struct control *c, struct stream *s, uint32_t known)
{
    if (known < c->cluster.level) {
        control_refuse(c, s, ERR_POLICY,
                       "its program knows levels up to %u and the cluster is at level %u; run the "
                       "release that the other members run",
                       known, c->cluster.level);
        return false;
    }
    return true;
}

bool control_check_key_exchange(struct control *c, struct stream *s)
{
    if (c->cluster.requires_post_quantum && !s->is_hybrid) {
        control_refuse(c, s, ERR_POLICY, KEY_EXCHANGE_REQUIRED);
        return false;
    }
    return true;
}

/* CTL-3, a replica that dialed us. True: member and epoch are right; otherwise refused. */
static bool check_replica(struct control *c, struct stream *s, const struct control_message *hello)
{
    const struct identity_name *peer = tls_peer(s->tls);
    const struct cluster *cluster = c->c.cluster;
    uint8_t place = place_of(cluster, peer->node);

    if (peer->epoch > cluster->epoch || hello->epoch != cluster->epoch) {
        if (hello->epoch < cluster->epoch) {
            control_tell_config(c, s); /* CTL-13: it will come again, or stop */
        }
        control_refuse(
            c, s, ERR_EPOCH,
            "it is of configuration epoch %llu, we are of epoch %llu; the older one "
            "needs the newer configuration",
            (unsigned long long)(peer->epoch > cluster->epoch ? peer->epoch : hello->epoch),
            (unsigned long long)cluster->epoch);
        return false;
    }
    if (place == NO_MEMBER || peer->incarnation != cluster->members[place].incarnation ||
        hello->incarnation != peer->incarnation) {
        control_refuse(c, s, ERR_POLICY,
                       "incarnation %u of node %u is no member of this configuration; a restarted "
                       "member must join as a new one",
                       hello->incarnation, peer->node);
        return false;
    }
    if (place == c->self) {
        control_refuse(c, s, ERR_POLICY,
                       "a second process runs under our own incarnation %u of node %u: a restarted "
                       "or cloned member must join as a new one",
                       peer->incarnation, peer->node);
        return false;
    }
    if (place > c->self) {
        control_refuse(c, s, ERR_POLICY, "of two members the one with the smaller node dials");
        return false;
    }
    if (hello->shards_n != cluster->shards) {
        control_refuse(c, s, ERR_POLICY, "it has %u shards, the configuration says %u",
                       (unsigned)hello->shards_n, cluster->shards);
        return false;
    }
    if (!check_level(c, s, tls_level(s->tls))) {
        return false;
    }
    if (!pin(&c->members[place], hello->boot)) {
        control_refuse(c, s, ERR_POLICY, CLONE_TEXT, peer->incarnation, peer->node);
        return false;
    }
    s->member = place;
    control_raise_floor(c, s->floor_heard); /* ACL-18: before there are sessions with it */
    return true;
}

/* CTL-9: who names no place for datagrams wants none. */
static bool is_watcher(const struct control_message *hello)
{
    uint32_t any = 0;

    for (uint32_t i = 0; i < hello->shards_n; i++) {
        any |= hello->index[i];
    }
    return any == 0;
}

/* CTL-5 */
static bool check_room(struct control *c, struct stream *s)
{
    if (s->is_watcher) {
        if (c->watchers_n < CONTROL_WATCHERS_MAX) {
            return true;
        }
        control_refuse(c, s, ERR_FULL, "%u others ask for reports already", c->watchers_n);
        return false;
    }
    if (c->clients_n < c->c.clients_max) {
        return true;
    }
    control_refuse(c, s, ERR_FULL,
                   "this node has its greatest number of clients, %u; close some that are not "
                   "needed%s",
                   c->clients_n,
                   c->c.clients_max < CONTROL_CLIENTS_MAX
                       ? ", or raise `enclave_memory` with 'avocado grow'"
                       : "");
    return false;
}

static bool check_client(struct control *c, struct stream *s, const struct control_message *hello)
{
    const char *refusal = acl_judge(c->acl, tls_peer(s->tls), &(struct access){0});

    if (refusal != NULL) {
        control_refuse(c, s, ERR_POLICY, "%s", refusal);
        return false;
    }
    if (!control_check_gateway(c, s)) {
        return false;
    }
    if (hello->epoch != 0 && hello->epoch != c->c.cluster->epoch) {
        control_refuse(c, s, ERR_EPOCH,
                       "it expects configuration epoch %llu, we are of epoch %llu; read the newer "
                       "configuration",
                       (unsigned long long)hello->epoch, (unsigned long long)c->c.cluster->epoch);
        return false;
    }
    if (hello->shards_n < c->c.cluster->shards) {
        control_refuse(c, s, ERR_POLICY, "it is ready for %u shards, this node has %u",
                       (unsigned)hello->shards_n, c->c.cluster->shards);
        return false;
    }
    s->is_watcher = is_watcher(hello);
    if (tls_level(s->tls) < LEVEL_FLOOR) { /* LVL-5 */
        control_refuse(c, s, ERR_POLICY,
                       "this program is too old for the cluster; upgrade it or its "
                       "libavocado to release 0.8 or later");
        return false;
    }
    return check_room(c, s);
}

/* ONCE-17. The owner gives out the names, so no client can choose to share another's account. */
static uint8_t account_of(const char *client)
{
    static const uint8_t key[SIPHASH_KEY_LEN];

    return (uint8_t)siphash(key, (struct bytes){(const uint8_t *)client, strlen(client)});
}

/* Queues SESSION_OPEN for session i of the stream; takes the secrets out of *p. */
static void open_session(struct control *c, struct stream *s, uint32_t i,
                         struct rpc_session_params *p)
{
    struct queued *e = control_queue_add(c, CONTROL_ACT_SESSION_OPEN);

    e->stream = s->id;
    e->shard = control_shard_of(c, s, i);
    e->cluster_shard = (uint8_t)i;
    e->index = p->index;
    e->member = s->member;
    e->role = s->role;
    if (s->role == ROLE_CLIENT) {
        (void)acl_judge(c->acl, tls_peer(s->tls), &e->access);
        e->log_access = acl_log_access(c->acl, tls_peer(s->tls), s->gateway_list != 0);
        e->member = account_of(tls_peer(s->tls)->client);
    }
    e->params = *p;
    OPENSSL_cleanse(p, sizeof(*p));
    c->counters.sessions++;
}

/* CTL-8: the stream that is live with a member will end soon, for another takes its place. False:
 * there is none. */
static bool replace(struct control *c, uint8_t member)
{
    struct stream *s = control_stream(c, c->members[member].live);

    for (uint32_t i = 0; s != NULL && i < c->streams_end; i++) {
        struct stream *t = c->streams[i];

        if (t != NULL && t->phase == STREAM_LIVE && t->is_former && t->member == member) {
            control_end(c, t); /* one is enough, however often a member comes */
        }
    }
    if (s != NULL) {
        s->is_former = true;
        control_due(c, s, c->now_ns + FORMER_NS);
    }
    return s != NULL;
}

static void go_live(struct control *c, struct stream *s)
{
    s->has_sessions = s->has_indices;
    s->phase = STREAM_LIVE;
    c->counters.handshakes_ok++;
    if (!s->is_dialed) {
        c->unproven_n--;
    }
    control_due(c, s, UINT64_MAX);
    if (s->role == ROLE_CLIENT) {
        s->live_ns = s->heard_ns = c->now_ns;
        control_attend(c, s);
        (*(s->is_watcher ? &c->watchers_n : &c->clients_n))++;
    } else {
        c->members[s->member].live = s->id;
    }
}

/* RPC-34: the index that a member has chosen for a shard says whether that has its own port. */
static uint16_t port_of(const struct cluster *c, uint32_t place, uint32_t shard, uint32_t index)
{
    const uint32_t thread = shard * cluster_threads(c, place) / c->shards;

    return (uint16_t)(c->members[place].data_port +
                      ((index & INDEX_SHARED_PORT) != 0 ? 0 : thread));
}

/* CTL-6, CTL-7: the acceptor's end of every session of a stream. False: refused. */
static bool open_sessions(struct control *c, struct stream *s, const struct control_message *hello)
{
    bool is_replica = s->role == ROLE_REPLICA;
    struct tls_binding b = {
        .epoch = c->c.cluster->epoch,
        .dialer_incarnation = hello->incarnation,
        .acceptor_incarnation = c->c.cluster->members[c->self].incarnation,
        .dialer_role = s->role,
    };
    struct rpc_session_params p[SHARDS_MAX] = {0};
    enum err err = OK;

    memcpy(b.cluster, c->c.cluster->id, sizeof(b.cluster));
    memcpy(b.dialer_boot, hello->boot, sizeof(b.dialer_boot));
    memcpy(b.acceptor_boot, c->c.boot, sizeof(b.acceptor_boot));
    for (uint32_t i = 0; i < s->index_n && err == OK; i++) {
        b.shard = (uint16_t)i;
        p[i].index = s->index[i];
        p[i].peer_index = hello->index[i];
        p[i].slots = rpc_slots_for(is_replica);
        p[i].replay_bits = is_replica ? REPLAY_BITS_PEER : REPLAY_BITS_CLIENT;
        if (is_replica) {
            p[i].addr = c->addr[s->member];
            p[i].addr.port = port_of(&c->cluster, s->member, i, hello->index[i]);
        }
        err = tls_export(s->tls, &b, &p[i].recv, &p[i].send);
    }
    if (err != OK) {
        OPENSSL_cleanse(p, sizeof(p));
        control_refuse(c, s, err, "keys cannot be made");
        return false;
    }
    for (uint32_t i = 0; i < s->index_n; i++) {
        open_session(c, s, i, &p[i]);
    }
    return true;
}

static void welcome(struct control *c, struct stream *s)
{
    const struct cluster *cluster = c->c.cluster;
    const struct cluster_member *self = &cluster->members[c->self];
    struct control_message m = {
        .kind = CONTROL_WELCOME,
        .version = CONTROL_VERSION,
        .epoch = cluster->epoch,
        .incarnation = self->incarnation,
        .datagram_bytes = cluster->datagram_bytes,
        .value_max = cluster->value_max,
        .shards_n = (uint16_t)(s->has_indices ? s->index_n : cluster->shards),
    };

    memcpy(m.boot, c->c.boot, sizeof(m.boot));
    for (uint32_t i = 0; i < m.shards_n; i++) {
        m.index[i] = s->index[i];
        m.port[i] = port_of(cluster, c->self, i * cluster->shards / m.shards_n, m.index[i]);
    }
    if (frames_send(s->tls, &m) != OK) {
        control_end(c, s);
    }
}

void control_admit(struct control *c, struct stream *s, const struct control_message *hello)
{
    const struct identity_name *peer = tls_peer(s->tls);
    char name[96];
    bool is_again;

    if (memcmp(peer->cluster, c->c.cluster->id, sizeof(peer->cluster)) != 0) {
        control_refuse(c, s, ERR_POLICY,
                       "its certificate is of another cluster; correct the address or the "
                       "configuration");
        return;
    }
    if (hello->role != peer->role) {
        control_refuse(c, s, ERR_POLICY, "it says that it is a %s, its certificate does not",
                       hello->role == ROLE_REPLICA ? "replica" : "client");
        return;
    }
    s->role = peer->role;
    s->is_hybrid = tls_is_hybrid(s->tls);
    if (!control_check_key_exchange(c, s)) {
        return;
    }
    if (!(s->role == ROLE_REPLICA ? check_replica(c, s, hello) : check_client(c, s, hello))) {
        return;
    }
    control_name(peer, name);
    if (!s->is_watcher &&
        !control_take_indices(c, s, s->role == ROLE_REPLICA ? 0 : 2 * CLUSTER_MAX)) {
        control_refuse(c, s, ERR_FULL, "a shard of this node has its greatest number of sessions");
        return;
    }
    if (!s->is_watcher && !open_sessions(c, s, hello)) {
        return;
    }
    is_again = s->role == ROLE_REPLICA && replace(c, s->member); /* CTL-8 */
    control_say_connected(c, s, name, is_again);
    go_live(c, s);
    control_on_floor(c, s, s->floor_heard); /* ACL-18: a member gets ours before WELCOME. */
    welcome(c, s);
    if (s->role == ROLE_CLIENT) {
        control_tell_config(c, s);
    }
}

/* CTL-17: the next stream with this member follows in time. */
static void renew_later(struct control *c, const struct stream *s)
{
    struct member *m = &c->members[s->member];

    m->pause_ns = c->c.redial_ns;
    m->dial = DIAL_WAIT;
    m->dial_at_ns = c->now_ns + CONTROL_RENEW_NS + prng_below(&c->jitter, CONTROL_RENEW_SPREAD_NS);
}

void control_admit_dialed(struct control *c, struct stream *s)
{
    const struct control_message *m = dialer_welcome(s->dialer);
    const struct cluster_member *peer = &c->c.cluster->members[s->member];
    struct rpc_session_params p[SHARDS_MAX] = {0};
    enum err err = OK;

    s->is_hybrid = dialer_is_hybrid(s->dialer);
    if (!check_level(c, s, dialer_level(s->dialer)) || !control_check_key_exchange(c, s)) {
        return;
    }
    if (!pin(&c->members[s->member], m->boot)) {
        control_refuse(c, s, ERR_POLICY, CLONE_TEXT, peer->incarnation, peer->node);
        return;
    }
    for (uint32_t i = 0; i < c->c.cluster->shards && err == OK; i++) {
        const unsigned port = port_of(&c->cluster, s->member, i, m->index[i]);

        if (m->port[i] != port) {
            control_refuse(c, s, ERR_POLICY,
                           "node %u says data port %u for shard %u, the configuration says %u",
                           peer->node, (unsigned)m->port[i], i, port);
            err = ERR_POLICY;
            break;
        }
        err = dialer_session(s->dialer, i, c->addr[s->member], &p[i]);
    }
    if (err != OK) {
        OPENSSL_cleanse(p, sizeof(p));
        control_end(c, s);
        return;
    }
    control_raise_floor(c, dialer_floor(s->dialer)); /* ACL-18 */
    for (uint32_t i = 0; i < c->c.cluster->shards; i++) {
        open_session(c, s, i, &p[i]);
    }
    (void)replace(c, s->member);
    go_live(c, s);
    renew_later(c, s);
    control_say(c, "connected to node %u (incarnation %u)", peer->node, peer->incarnation);
}

/* ACL-5: who may not ask gets an answer that says so. ACL-6: hot keys are for the owner. */
void control_ask_report(struct control *c, const struct stream *s, bool with_keys)
{
    static const char no[] = CONTROL_REPORT_REFUSED;
    const struct identity_name *peer = tls_peer(s->tls);
    struct queued *ask;

    if (access_lacks(&peer->access, ACCESS_STATUS) != 0) {
        control_report(c, s->id, (struct bytes){(const uint8_t *)no, sizeof(no) - 1});
        return;
    }
    ask = control_queue_add(c, CONTROL_ACT_REPORT);
    ask->stream = s->id;
    ask->with_keys = with_keys && peer->role == ROLE_CLIENT && peer->access.rules_n == 0 &&
                     strcmp(peer->client, "owner") == 0;
}
