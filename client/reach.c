// SPDX-License-Identifier: Apache-2.0
/* Whether the client reaches its cluster, and if not, why. */
#include "client/client.h"
#include "client/embed.h"
#include "client/life.h"
#include "os/clock.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

static const uint64_t MS = UINT64_C(1000000);

enum { RENEWAL_POLL_MS = 10 };

static bool is_refused(const struct link *l)
{
    return l->err == ERR_AUTH || l->err == ERR_POLICY;
}

static uint32_t nodes_known(const struct avo_client *c)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        n += c->profile.members[i].node != 0;
    }
    return n;
}

/* How many nodes were reached and said no, or showed a certificate that is not theirs. */
static uint32_t refusals(const struct avo_client *c)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        n += is_refused(&c->links[i]) ? 1 : 0;
    }
    return n;
}

/* The failure to tell about: a refusal says more than a silence. */
const char *client_first_why(const struct avo_client *c)
{
    const char *why = NULL;

    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        const struct link *l = &c->links[i];

        if (is_refused(l)) {
            return l->why.text;
        }
        if (l->err == ERR_FULL || (l->err != OK && why == NULL)) {
            why = l->why.text;
        }
    }
    return why == NULL ? "no answer" : why;
}

/* Every node was tried, none let us in, and some because they have no place: that lasts. */
static bool is_full(const struct avo_client *c)
{
    bool found = false;

    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        const struct link *l = &c->links[i];

        if (c->profile.members[i].node != 0 && (l->err == OK || l->state == LINK_STANDING)) {
            return false;
        }
        found = found || l->err == ERR_FULL;
    }
    return found;
}

static bool is_in(const struct avo_client *c)
{
    bool stands = c->core != NULL && core_sessions_up(c->core) > 0;

    for (uint32_t i = 0; c->env.reports_only && i < c->profile.members_n; i++) {
        stands = stands || c->links[i].state == LINK_STANDING;
    }
    return stands && c->map_epoch != 0;
}

bool client_is_refused(const struct avo_client *c)
{
    return !is_in(c) && refusals(c) > 0 && !renewer_is_checking(c->renewer);
}

static bool any_failed_with(const struct avo_client *c, enum err err)
{
    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        if (c->links[i].err == err) {
            return true;
        }
    }
    return false;
}

bool client_lacks_descriptors(struct explain *why)
{
    int fd = eventfd(0, EFD_CLOEXEC);

    if (fd >= 0) {
        (void)close(fd);
        return false;
    }
    if (errno != EMFILE && errno != ENFILE) {
        return false;
    }
    explain(why, "no file descriptor is left, and a client needs one for each node and four more; "
                 "close some, or raise the limit (ulimit -n)");
    return true;
}

static bool all_rest(const struct avo_client *c)
{
    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        if (c->links[i].state != LINK_RESTING) {
            return false;
        }
    }
    return true;
}

/* A reason why no node lets us in that waiting will not remove; AVO_OK: none is known. */
static enum avo_status obstacle(const struct avo_client *c, bool is_late, struct explain *why)
{
    /* CLI-22: another cluster may be at the addresses that our nodes have left. */
    bool may_have_moved = c->profile.cas[0] != '\0' && !c->follow.has_asked;

    if ((refusals(c) == nodes_known(c) && !may_have_moved) || (refusals(c) > 0 && is_late)) {
        explain(why, "%s; compare the identity in the client's files with the cluster",
                client_first_why(c));
        return AVO_REFUSED;
    }
    if (any_failed_with(c, ERR_HOST_MEMORY)) {
        explain(why, "this process is out of memory");
        return AVO_NO_MEMORY;
    }
    if (all_rest(c) && any_failed_with(c, ERR_IO) && client_lacks_descriptors(why)) {
        return AVO_NO_MEMORY;
    }
    if (is_full(c)) {
        explain(why, "%s", client_first_why(c));
        return AVO_UNAVAILABLE;
    }
    return AVO_OK;
}

enum avo_status client_connect(struct avo_client *c, uint32_t timeout_ms, struct explain *why)
{
    uint64_t until_ns = clock_now_ns() + timeout_ms * MS;

    for (;;) {
        uint64_t now_ns = clock_now_ns();
        enum avo_status status;
        bool may_renew;

        client_serve(c, now_ns);
        client_arm(c, now_ns);
        if (is_in(c)) {
            return AVO_OK;
        }
        /* CAS-45: a refusal is not final while a certificate of a new CA may be on its way. */
        may_renew = renewer_is_checking(c->renewer) && now_ns < until_ns;
        if (c->doubted_ns != 0) {
            client_refresh_identity(c);
        }
        status = may_renew ? AVO_OK : obstacle(c, now_ns >= until_ns, why);
        if (status != AVO_OK) {
            return status;
        }
        if (now_ns >= until_ns) {
            break;
        }
        client_wait(c, now_ns, may_renew ? now_ns + RENEWAL_POLL_MS * MS : until_ns);
    }
    if (timeout_ms == 0) {
        explain(why, "none of the %u nodes of cluster '%s' has answered yet (%s)", nodes_known(c),
                c->profile.name, client_first_why(c));
    } else {
        explain(why,
                "none of the %u nodes of cluster '%s' answered within %u ms (%s); is it running?",
                nodes_known(c), c->profile.name, timeout_ms, client_first_why(c));
    }
    return AVO_UNAVAILABLE;
}

enum avo_status client_admit_slowly(struct avo_client *c, uint32_t timeout_ms)
{
    struct explain why;
    enum avo_status status;

    if (client_is_dead(c)) {
        return AVO_USAGE;
    }
    if (c->env.reports_only) {
        return client_refuse(c, AVO_USAGE, "this client was opened for reports alone");
    }
    status = client_connect(c, timeout_ms, &why);
    return status == AVO_OK ? AVO_OK : client_refuse(c, status, why.text);
}

/* CLI-31: a node that is dialed for the first time, or again for new keys, has not failed. */
static uint32_t places_reached(const struct avo_client *c)
{
    uint32_t places = core_places_up(c->core);

    for (uint32_t i = 0; places != 0 && i < c->profile.members_n; i++) {
        const struct link *l = &c->links[i];

        if ((l->state != LINK_STANDING || l->awaits_config) && (l->err == OK || c->moving == i)) {
            places |= UINT32_C(1) << i;
        }
    }
    return places;
}

static enum avo_status refuse_minority(struct avo_client *c)
{
    uint32_t places = places_reached(c), nodes = 0, reached = 0;
    struct explain why, missing = {0};

    if (any_failed_with(c, ERR_POLICY)) { /* A revocation reaches the nodes one after the other. */
        return client_refuse(c, AVO_UNAVAILABLE, client_first_why(c));
    }
    for (uint32_t i = 0; i < c->profile.members_n; i++) {
        uint32_t node = c->profile.members[i].node;

        if (node == 0) {
            continue;
        }
        nodes++;
        if ((places >> i & 1) != 0) {
            reached++;
        } else if (c->links[i].state == LINK_STANDING || c->links[i].err == OK) {
            struct udp_silence udp;

            explain(&missing, "node %u does not answer", node);
            if (client_udp_silent_at(c, i, &udp) && !udp.has_answered) {
                udp_silence_explain(&udp, &missing);
            }
        } else {
            missing = c->links[i].why;
        }
    }
    explain(&why,
            "no majority at the moment: %u of %u nodes can be reached (%s); see `avocado status`",
            reached, nodes, missing.text);
    return client_refuse(c, AVO_UNAVAILABLE, why.text);
}

AVO_API enum avo_status avo_ready(struct avo_client *c, int timeout_ms)
{
    enum avo_status status;
    uint64_t until_ns;
    uint32_t wait_ms;

    if (c == NULL) {
        return AVO_USAGE;
    }
    wait_ms = timeout_ms < 0 ? c->options.connect_ms : (uint32_t)timeout_ms;
    until_ns = clock_now_ns() + wait_ms * MS;
    status = client_admit(c, wait_ms);
    while (status == AVO_OK) {
        uint64_t now_ns = clock_now_ns();

        /* A busy client is up to date, and its requests should go on sharing datagrams. */
        if (wait_ms > 0 || now_ns - c->links_at_ns >= CLIENT_LINKS_EVERY_MS * MS) {
            client_serve(c, now_ns);
            client_arm(c, now_ns);
        }
        if (core_is_majority(c->core, places_reached(c))) {
            break;
        }
        if (now_ns >= until_ns) {
            return refuse_minority(c);
        }
        client_wait(c, now_ns, until_ns);
    }
    return status;
}

AVO_API uint64_t avo_generation(const struct avo_client *c)
{
    return c == NULL || !life_goes_on(c->life) ? 0 : c->generation;
}
