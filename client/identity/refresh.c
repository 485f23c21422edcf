// SPDX-License-Identifier: Apache-2.0
/*
 * The files of our identity may be exchanged while we run (CLI-17), and keys serve for an hour at
 * most (CTL-17).
 *
 * A connection ends with the certificate that it was made with, and then what is under way on it is
 * lost. So connections are made anew before, one node after the other: new operations go elsewhere,
 * those that are at the node end, it is dialed anew, and the next one is not touched before it
 * stands.
 */
#include "client/client.h"

#include <stdcountof.h>
#include <stdio.h>
#include <time.h>

static const uint64_t MS = UINT64_C(1000000);

enum {
    LOOK_MIN_MS =
        200, /* between two looks at the files, which come sooner as the end comes nearer */
    LOOK_MAX_MS = 60000,
    LOOKS = 16,     /* in what is left of the certificate's life */
    MOVE_MS = 2000, /* patience with operations at a node that is left, and then with the node */
    POLL_MS = 5,
    DOUBT_MS = 60000,      /* so long after a sign of another CA the files are checked often */
    DOUBT_PAUSE_MS = 2000, /* between two questions to the CAS about it */
};

/* Changes when one of the files was written or replaced. */
static bool stamp_of(const struct avo_client *c, struct client_stamp *ret)
{
    const char *const paths[] = {c->profile.ca_file, c->profile.cert_file, c->profile.key_file};
    struct client_stamp s = {0};

    for (unsigned i = 0; i < countof(paths); i++) {
        if (!file_stamp(paths[i], &s.at[i])) {
            return false;
        }
    }
    *ret = s;
    return true;
}

/* A renewal writes the certificate first and then moves its key into place (renew.h). */
enum err client_read_identity(const struct profile *p, struct identity **ret, struct explain *why)
{
    uint64_t now_s = (uint64_t)time(NULL);
    char next[PROFILE_PATH_MAX + 8];
    struct explain unused;

    (void)snprintf(next, sizeof(next), "%s.next", p->key_file);
    if (p->cas[0] != '\0' &&
        (identity_from_files(p->ca_file, p->cert_file, p->key_file, now_s, ret, &unused) == OK ||
         identity_from_files(p->ca_file, p->cert_file, next, now_s, ret, &unused) == OK)) {
        return OK;
    }
    return identity_from_files(p->ca_file, p->cert_file, p->key_file, now_s, ret, why);
}

void client_set_identity(struct avo_client *c, struct identity *id)
{
    identity_free(c->identity); /* connections keep what they need of it */
    c->identity = id;
    c->env.identity = id;
    c->env.identity_serial++;
    c->moving = CLUSTER_MAX;
    for (struct link *l = c->links; l < c->links + CLUSTER_MAX; l++) {
        if (l->state == LINK_RESTING && l->err == ERR_AUTH) { /* That was the former identity. */
            l->err = OK;
            l->failures = 0;
            l->wake_at_ns = 0;
        }
    }
}

void client_doubt_ca(struct avo_client *c, uint64_t now_ns)
{
    if (c->doubted_ns == 0 || now_ns >= c->doubted_ns + DOUBT_PAUSE_MS * MS) {
        c->doubted_ns = c->look_at_ns = now_ns;
        renewer_check_ca(c->renewer);
    }
}

enum err client_load_identity(struct avo_client *c, struct explain *why)
{
    struct identity *id = NULL;
    struct client_stamp stamp = {0};
    bool has_stamp = stamp_of(c, &stamp); /* before they are read: a change meanwhile is seen */

    TRY(client_read_identity(&c->profile, &id, why));
    client_set_identity(c, id);
    if (has_stamp) {
        c->stamp = stamp;
    }
    return OK;
}

void client_refresh_identity(struct avo_client *c)
{
    struct client_stamp stamp;
    struct explain why;

    if (stamp_of(c, &stamp) && memcmp(&stamp, &c->stamp, sizeof(stamp)) != 0) {
        (void)client_load_identity(c, &why); /* half-written files are looked at again */
    }
}

static uint64_t next_look_ns(const struct avo_client *c, uint64_t now_ns)
{
    uint64_t until_s = identity_until(c->identity), now_s = (uint64_t)time(NULL);
    uint64_t left_ms = until_s > now_s ? (until_s - now_s) * 1000 / LOOKS : 0;

    if (left_ms < LOOK_MIN_MS || (c->doubted_ns != 0 && now_ns < c->doubted_ns + DOUBT_MS * MS)) {
        left_ms = LOOK_MIN_MS;
    }
    return (left_ms > LOOK_MAX_MS ? LOOK_MAX_MS : left_ms) * MS;
}

/* Old keys alone are no reason to give up the last connection: perhaps there is no way to another.
 */
static bool is_old(const struct avo_client *c, const struct link *l, bool has_others,
                   uint64_t now_ns)
{
    return l->identity != c->env.identity_serial || (has_others && now_ns >= l->renew_at_ns);
}

/* How many stand; 0 also if one is being dialed, for two never change at once. */
static uint32_t standing(const struct avo_client *c)
{
    uint32_t n = 0;

    for (uint32_t place = 0; place < c->profile.members_n; place++) {
        const struct link *l = &c->links[place];

        if (l->state == LINK_CONNECTING || l->state == LINK_SHAKING) {
            return 0;
        }
        n += l->state == LINK_STANDING;
    }
    return n;
}

/* One that stands under an older identity or old keys. */
static uint32_t next_to_move(const struct avo_client *c, uint64_t now_ns)
{
    uint32_t n = standing(c), found = CLUSTER_MAX;
    bool has_others = n > 1 || c->profile.members_n == 1;

    for (uint32_t place = 0; n > 0 && place < c->profile.members_n; place++) {
        const struct link *l = &c->links[place];

        if (l->state == LINK_STANDING && is_old(c, l, has_others, now_ns)) {
            found = place;
        }
    }
    return found;
}

/* True when the move is over, well or not. */
static bool move(struct avo_client *c, uint64_t now_ns)
{
    struct link *l = &c->links[c->moving];

    if (l->state == LINK_STANDING && !is_old(c, l, true, now_ns)) {
        return true;
    }
    if (l->state != LINK_STANDING) {
        return now_ns >= c->move_by_ns;
    }
    if (core_node_idle(c->core, c->moving) || now_ns >= c->move_by_ns) {
        core_node_down(c->core, now_ns, c->moving, true);
        link_drop(l, &c->env, now_ns, ERR_CLOSED, "we come again with new keys");
        l->wake_at_ns = now_ns;
        c->move_by_ns = now_ns + MOVE_MS * MS;
    }
    return false;
}

void client_rotate(struct avo_client *c, uint64_t now_ns)
{
    if (now_ns >= c->look_at_ns) {
        client_refresh_identity(c);
        c->look_at_ns = now_ns + next_look_ns(c, now_ns);
    }
    if (c->moving != CLUSTER_MAX && !move(c, now_ns)) {
        return;
    }
    c->moving = next_to_move(c, now_ns);
    if (c->moving != CLUSTER_MAX) {
        core_node_leave(c->core, c->moving);
        c->move_by_ns = now_ns + MOVE_MS * MS;
    }
}

uint64_t client_rotate_at(const struct avo_client *c)
{
    if (c->core == NULL) {
        return UINT64_MAX;
    }
    return c->moving == CLUSTER_MAX ? c->look_at_ns : c->links_at_ns + POLL_MS * MS;
}
