// SPDX-License-Identifier: Apache-2.0
#include "trusted/control/control_internal.h"

#include "common/check.h"
#include "trusted/config/explain.h"

#include <stdio.h>
#include <stdlib.h>

/* After a start or a change, members look for each other at once: they arrive within moments. */
static const uint64_t CHANGE_REDIAL_NS = UINT64_C(2000000);

static bool read_address(const char *text, struct abi_addr *ret)
{
    *ret = (struct abi_addr){0};
    ret->family = cluster_ip(text, ret->ip);
    return ret->family != 0;
}

void control_keep_config(struct control *c, struct bytes text, struct bytes sig)
{
    CHECK(text.n > 0 && sig.n <= sizeof(c->config_sig));
    free(c->config);
    c->config = malloc(text.n);
    CHECK(c->config != NULL);
    memcpy(c->config, text.p, text.n);
    c->config_n = text.n;
    memcpy(c->config_sig, sig.p, sig.n);
    c->config_sig_n = sig.n;
}

enum err control_meet_members(struct control *c, struct explain *why)
{
    for (unsigned i = 0; i < c->cluster.members_n; i++) {
        if (!read_address(c->cluster.members[i].address, &c->addr[i])) {
            explain(why, "member %u: '%s' is no address", c->cluster.members[i].node,
                    c->cluster.members[i].address);
            return ERR_MALFORMED;
        }
        c->members[i].live = 0;
        c->members[i].pause_ns = CHANGE_REDIAL_NS;
        c->members[i].dial = i > c->self ? DIAL_WAIT : DIAL_NEVER;
        c->members[i].dial_at_ns = 0;
    }
    return OK;
}

enum err control_check_level(const struct cluster *cluster, struct explain *why)
{
    if (cluster->level > LEVEL_NEWEST) {
        explain(why,
                "the cluster is at level %u and this program knows levels %d to %d; run the "
                "release that the other members run",
                cluster->level, LEVEL_FLOOR, LEVEL_NEWEST);
        return ERR_POLICY;
    }
    return OK;
}

void control_tell_config(struct control *c, struct stream *s)
{
    struct control_message m = {
        .kind = CONTROL_CONFIG,
        .text = {.p = (const uint8_t *)c->config, .n = c->config_n},
        .sig = {.p = c->config_sig, .n = c->config_sig_n},
    };

    if (c->config_n > 0 && frames_send(s->tls, &m) != OK) {
        control_end(c, s);
    }
}

/* Boot ids stay pinned to incarnations (CTL-4), wherever their places are now. */
static void move_members(struct control *c, const struct cluster *next)
{
    struct member moved[CLUSTER_MAX] = {0};

    for (uint32_t k = 0; k < next->members_n; k++) {
        for (uint32_t i = 0; i < c->cluster.members_n; i++) {
            if (c->cluster.members[i].incarnation == next->members[k].incarnation) {
                moved[k] = c->members[i];
            }
        }
    }
    memcpy(c->members, moved, sizeof(moved));
}

/* Streams with members end: their keys are of the epoch that is over. Those that have not said
 * HELLO yet may be of the new one. Clients stay, and hear of it. */
static void end_epoch(struct control *c)
{
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (s != NULL && s->phase != STREAM_CLOSING && (s->is_dialed || s->member != NO_MEMBER)) {
            control_end(c, s);
            s->member = NO_MEMBER; /* places mean something else from now on */
        }
    }
}

/* GROW-9. A client connects again at once, and then hears of the split before it asks anything. */
static void end_clients(struct control *c)
{
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (s != NULL && s->has_sessions && s->role == ROLE_CLIENT) {
            control_end(c, s);
        }
    }
}

uint32_t control_clients(const struct control *c)
{
    return c->clients_n;
}

uint64_t control_first_client_expiry(const struct control *c)
{
    uint64_t first_s = 0;

    for (uint32_t i = 0; i < c->streams_end; i++) {
        const struct stream *s = c->streams[i];

        if (s != NULL && s->phase == STREAM_LIVE && s->has_sessions && s->role == ROLE_CLIENT &&
            (first_s == 0 || tls_peer_until(s->tls) < first_s)) {
            first_s = tls_peer_until(s->tls);
        }
    }
    return first_s;
}

void control_each_classical(const struct control *c, void (*on)(void *arg, const char *peer),
                            void *arg)
{
    for (uint32_t i = 0; i < c->streams_end; i++) {
        const struct stream *s = c->streams[i];
        char peer[96];

        if (s == NULL || s->phase != STREAM_LIVE || !s->has_sessions || s->is_hybrid) {
            continue;
        }
        if (s->role == ROLE_CLIENT) {
            control_name(tls_peer(s->tls), peer);
        } else {
            (void)snprintf(peer, sizeof(peer), "node %u", c->cluster.members[s->member].node);
        }
        on(arg, peer);
    }
}

/* CTL-13: members that dial us would otherwise hear of the new epoch only when they dial again,
 * and our clients would wait for that long. */
static void tell_dialers(struct control *c)
{
    for (uint8_t i = 0; i < c->self; i++) {
        struct stream *s = control_stream(c, c->members[i].live);

        if (s != NULL) {
            control_tell_config(c, s);
        }
    }
}

void control_tell_clients(struct control *c)
{
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (s != NULL && s->phase == STREAM_LIVE && s->role == ROLE_CLIENT) {
            if (control_check_key_exchange(c, s)) {
                control_tell_config(c, s);
            }
            control_touch(c, s);
        }
    }
}

/* Our place in `next`; NO_MEMBER: none. */
static uint8_t find_us(const struct control *c, const struct cluster *next)
{
    for (uint32_t i = 0; i < next->members_n; i++) {
        if (next->members[i].incarnation == c->cluster.members[c->self].incarnation) {
            return (uint8_t)i;
        }
    }
    return NO_MEMBER;
}

static void fence(struct control *c, const struct cluster *next)
{
    struct queued *e = control_queue_add(c, CONTROL_ACT_FENCED);
    struct explain why = {0};

    explain(
        &why,
        "incarnation %u of node %u is no member of configuration epoch %llu: it was replaced or "
        "removed, and stops",
        c->cluster.members[c->self].incarnation, c->cluster.members[c->self].node,
        (unsigned long long)next->epoch);
    c->fenced = true;
    e->text = strdup(why.text);
    CHECK(e->text != NULL);
}

/* GROW-21 */
static enum err check_threads(const struct control *c, const struct cluster *next, uint8_t self,
                              struct explain *why)
{
    if (cluster_threads(next, self) != c->threads) {
        explain(why, "the configuration is of another number of shards than our %u", c->threads);
        return ERR_POLICY;
    }
    return OK;
}

enum err control_configure(struct control *c, uint64_t now_ns, struct bytes text, struct bytes sig,
                           struct explain *why)
{
    struct bytes ca = {.p = (const uint8_t *)c->ca_pem, .n = c->ca_pem_n};
    struct cluster next = {0};
    uint8_t self;

    if (text.n == c->config_n && memcmp(text.p, c->config, text.n) == 0) {
        explain(why, "it is the configuration in force");
        return ERR_EPOCH;
    }
    if (c->ca_pem_n == 0) {
        explain(why, "this node takes no configurations");
        return ERR_POLICY;
    }
    TRY(cluster_check(text, sig, ca, &next, why));
    if (memcmp(next.id, c->cluster.id, sizeof(next.id)) != 0) {
        explain(why, "the configuration is of another cluster");
        return ERR_POLICY;
    }
    if (next.epoch <= c->cluster.epoch || c->fenced) {
        explain(why, "configuration epoch %llu is not newer than ours, %llu",
                (unsigned long long)next.epoch, (unsigned long long)c->cluster.epoch);
        return ERR_EPOCH;
    }
    if (next.level < c->cluster.level) { /* LVL-4 */
        explain(why, "it would lower the level from %u to %u", c->cluster.level, next.level);
        return ERR_POLICY;
    }
    self = find_us(c, &next);
    if (self != NO_MEMBER) { /* a replaced member stops, whatever the level has become */
        TRY(control_check_level(&next, why));
        TRY(check_threads(c, &next, self, why));
        control_keep_config(c, text, sig);
        tell_dialers(c);
    }
    end_epoch(c);
    if (self == NO_MEMBER) {
        fence(c, &next);
        return OK;
    }
    if (next.groups_n != c->cluster.groups_n || next.shards != c->cluster.shards) {
        end_clients(c);
    }
    move_members(c, &next);
    c->cluster = next;
    c->self = self;
    TRY(control_meet_members(c, why)); /* cannot fail: the reader has checked the addresses */
    (void)control_queue_add(c, CONTROL_ACT_RECONFIGURE);
    control_say(c, "configuration epoch %llu is in force here: %u members, %d vote",
                (unsigned long long)next.epoch, next.members_n,
                __builtin_popcount(cluster_voters(&next)));
    control_tell_clients(c);
    control_tick(c, now_ns); /* dials what is to be dialed */
    return OK;
}

void control_on_config(struct control *c, struct stream *s, const struct control_message *m)
{
    struct explain why = {0};
    enum err err = control_configure(c, c->now_ns, m->text, m->sig, &why);

    if (err != OK && err != ERR_EPOCH) {
        control_refuse(c, s, err, "its configuration is not taken: %s", why.text);
    }
}

const struct cluster *control_cluster(const struct control *c)
{
    return &c->cluster;
}

uint8_t control_self(const struct control *c)
{
    return c->self;
}
