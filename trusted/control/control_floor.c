// SPDX-License-Identifier: Apache-2.0
/*
 * A gateway checks passwords and rules itself, and its host can keep it from hearing of changes. So
 * a replica refuses gateways whose access list is below the floor that the CAS has set (ACL-16).
 *
 * That host may cut off its own replica too. Members therefore pass the floor on, and stop working
 * with one that does not confirm it (ACL-18). Neither rule reads a clock of that host.
 */
#include "trusted/control/control_internal.h"

#include "common/check.h"

#include <stdio.h>

static const uint64_t CONFIRM_NS = UINT64_C(3000000000);
/* A refused gateway connects again after at most 3.2 s. */
static const uint64_t LAGGING_NS = UINT64_C(10000000000);

static bool is_live_client(const struct stream *s)
{
    return s != NULL && s->phase == STREAM_LIVE && s->role == ROLE_CLIENT;
}

/* A client that is no gateway reaches every floor. An attested gateway that has named no list yet
 * has that of its certificate. */
static struct acl_floor versions_of(const struct stream *s)
{
    const struct identity_name *peer = tls_peer(s->tls);
    struct acl_floor have = {ACL_VERSION_MAX, ACL_VERSION_MAX};

    if (peer->gateway_version != 0 || strcmp(peer->client, IDENTITY_GATEWAY_CLIENT) == 0) {
        have.list = have.certificate = peer->gateway_version;
    }
    if (s->gateway_list != 0) {
        have.list = s->gateway_list;
    }
    return have;
}

static void note_lagging(struct control *c, const struct stream *s)
{
    struct lagging_gateway next = {.until_ns = c->now_ns + LAGGING_NS}, *slot = c->lagging;

    if (s->gateway_name[0] != '\0') {
        memcpy(next.name, s->gateway_name, sizeof(next.name));
    } else {
        (void)snprintf(next.name, sizeof(next.name), "of client %s", tls_peer(s->tls)->client);
    }
    for (struct lagging_gateway *g = c->lagging; g < c->lagging + ACL_LAGGING_MAX; g++) {
        if (strcmp(g->name, next.name) == 0) {
            slot = g;
            break;
        }
        if (g->until_ns < slot->until_ns) {
            slot = g;
        }
    }
    *slot = next;
}

static enum err send_floor(const struct control *c, struct stream *s)
{
    if (s->is_dialed) {
        return dialer_send_floor(s->dialer, c->floor);
    }
    return frames_send(s->tls, &(struct control_message){.kind = CONTROL_FLOOR, .floor = c->floor});
}

/* LOG-3: a gateway without a list does not know that the access log is on. Its client's rights do
 * not matter, because another of its clients may be the one that writes the log. */
static bool would_bypass_log(const struct control *c, const struct stream *s)
{
    return s->gateway_list == ACL_VERSION_MAX && c->acl != NULL && c->acl->log.bytes != 0;
}

bool control_check_gateway(struct control *c, struct stream *s)
{
    const struct acl_floor have = versions_of(s);
    enum err err = ERR_POLICY;

    if (would_bypass_log(c, s)) {
        control_refuse(c, s, ERR_UNAVAILABLE,
                       "the access log is on, and this gateway has not heard from the CAS what to "
                       "record; it must reach the CAS");
        return false;
    }
    if (acl_floor_reaches(have, c->floor)) {
        return true;
    }
    if (have.list < c->floor.list) {
        note_lagging(c, s);
    }
    /* Such a gateway concludes from the floor whether it must stop, or only connect again with the
     * new certificate that it already has. */
    if (s->gateway_list != 0) {
        (void)send_floor(c, s);
        err = ERR_UNAVAILABLE;
    }
    control_refuse(c, s, err,
                   "this gateway has missed a change of access rights; it must reach the CAS");
    return false;
}

void control_on_gateway(struct control *c, struct stream *s, const struct control_message *m)
{
    CHECK(m->floor.list != 0 && m->text.n < sizeof(s->gateway_name));
    s->gateway_list = m->floor.list;
    for (size_t i = 0; i < m->text.n; i++) { /* The name ends up on the owner's terminal. */
        s->gateway_name[i] =
            (char)(m->text.p[i] >= ' ' && m->text.p[i] <= '~' ? m->text.p[i] : '?');
    }
    s->gateway_name[m->text.n] = '\0';
    if (is_live_client(s)) {
        (void)control_check_gateway(c, s);
    }
}

/* A member confirms a floor by sending it back. */
static void update_member(struct control *c, struct stream *s)
{
    CHECK(s->phase == STREAM_LIVE && s->role == ROLE_REPLICA);
    if (acl_floor_reaches(s->floor_heard, c->floor)) {
        s->floor_due_ns = 0;
    } else if (s->floor_due_ns == 0) {
        s->floor_due_ns = c->now_ns + CONFIRM_NS;
    }
    if (!acl_floor_reaches(s->floor_told, c->floor)) {
        s->floor_told = c->floor;
        if (send_floor(c, s) != OK) {
            control_end(c, s);
        }
        control_touch(c, s);
    }
}

void control_raise_floor(struct control *c, struct acl_floor floor)
{
    if (acl_floor_reaches(c->floor, floor)) {
        return;
    }
    c->floor = acl_floor_max(c->floor, floor);
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (is_live_client(s)) {
            (void)control_check_gateway(c, s);
        } else if (s != NULL && s->phase == STREAM_LIVE) {
            update_member(c, s);
        }
    }
}

void control_on_floor(struct control *c, struct stream *s, struct acl_floor floor)
{
    s->floor_heard = floor;
    if (s->phase != STREAM_LIVE || s->role != ROLE_REPLICA) {
        return;
    }
    control_raise_floor(c, floor);
    if (s->phase == STREAM_LIVE) {
        update_member(c, s);
    }
}

/* A member's former stream needs no deadline, because it ends sooner anyway. */
static struct stream *unconfirmed_stream(const struct control *c, uint32_t member)
{
    const uint32_t id = c->members[member].live;
    struct stream *s = id == 0 ? NULL : c->streams[control_slot(id)];

    return s != NULL && s->floor_due_ns != 0 ? s : NULL;
}

void control_floor_tick(struct control *c)
{
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        struct stream *s = unconfirmed_stream(c, i);

        if (s != NULL && s->floor_due_ns <= c->now_ns) {
            control_refuse(c, s, ERR_TIMEOUT,
                           "it has not confirmed a change of access rights within 3 s, and must "
                           "connect again");
        }
    }
}

uint64_t control_floor_deadline(const struct control *c)
{
    uint64_t at_ns = UINT64_MAX;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct stream *s = unconfirmed_stream(c, i);

        if (s != NULL) {
            at_ns = lesser(at_ns, s->floor_due_ns);
        }
    }
    return at_ns;
}

bool control_gateways(const struct control *c, struct acl_gateways *ret)
{
    *ret = (struct acl_gateways){.version = c->acl == NULL ? 0 : c->acl->version,
                                 .floor = c->floor,
                                 .oldest = {ACL_VERSION_MAX, ACL_VERSION_MAX}};
    for (uint32_t i = 0; i < c->streams_end; i++) {
        if (is_live_client(c->streams[i])) {
            const struct acl_floor have = versions_of(c->streams[i]);

            ret->oldest.list = lesser(ret->oldest.list, have.list);
            ret->oldest.certificate = lesser(ret->oldest.certificate, have.certificate);
        }
    }
    CHECK(acl_floor_reaches(ret->oldest, c->floor));
    for (size_t i = 0; i < ACL_LAGGING_MAX; i++) {
        if (c->now_ns < c->lagging[i].until_ns) {
            memcpy(ret->lagging[i], c->lagging[i].name, sizeof(ret->lagging[i]));
        }
    }
    return c->acl != NULL && c->acl->is_floor_rising;
}
