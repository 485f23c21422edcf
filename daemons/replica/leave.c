// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/leave.h"

#include "os/clock.h"
#include "os/log.h"

#include <signal.h>
#include <stdio.h>

static const struct timeval POLL_EVERY = {.tv_usec = 20000};
/* Clients whose answers were lost ask again so soon. */
static const uint64_t IDLE_NS = UINT64_C(300000000);
static const uint64_t MOST_NS = UINT64_C(3000000000);
/* The successor of a node that was restarted is up so soon. */
static const uint64_t SUCCESSOR_NS = UINT64_C(3000000000);
static const uint64_t SECOND_NS = UINT64_C(1000000000);

/* Clients are sent elsewhere from now on. */
static void go(struct leave *l, struct node *n, const char *why)
{
    const struct shard_command leave = {.kind = SHARD_LEAVE};

    node_log("info", "stopping on %s: clients are sent elsewhere; the data of this replica %s", why,
             disk_is_in_use(n->options.disk) ? "stays on its disk" : "is gone with it");
    l->since_ns = clock_now_ns();
    disk_leave(n->options.disk);
    node_post_all(n, &leave);
}

/* Where each key is kept once nobody can take it over, and waiting helps nobody. */
static bool may_be_replaced(const struct cluster *c)
{
    return c->members_n > 1 && c->replication_factor > 1;
}

/* RING-12 */
static bool is_interrupted(const struct node *n)
{
    return n->rings != NULL && handover_is_interrupted(n->rings);
}

void leave_begin(struct leave *l, struct node *n, int sig)
{
    sig = is_interrupted(n) ? SIGINT : sig;
    if (l->since_ns != 0 || l->asked_ns != 0) {
        (void)event_base_loopbreak(l->base);
        return;
    }
    if (sig == SIGTERM && n->options.leave_s > 0 && may_be_replaced(&n->cluster)) {
        l->asked_ns = l->progress_ns = clock_now_ns();
    } else {
        go(l, n, sig == SIGTERM ? "SIGTERM" : "SIGINT");
    }
    if (event_add(l->look, &POLL_EVERY) != 0) {
        (void)event_base_loopbreak(l->base);
    }
}

/* Members without which a majority of one of our groups would be gone with us: those that are not
 * up and those that still copy. 0: the others can do without us. */
static uint32_t missing(const struct node *n, uint32_t up)
{
    const struct cluster *c = &n->cluster;
    uint32_t self = UINT32_C(1) << n->self, set = 0;

    for (uint32_t i = 0; i < n->shards_n; i++) {
        up &= n->shards[i].report.members_up;
    }
    for (uint32_t i = 0; i < c->groups_n; i++) {
        uint32_t voters = c->groups[i].voters;

        if ((voters & self) != 0 &&
            __builtin_popcount(voters & up & ~self) <= __builtin_popcount(voters) / 2) {
            set |= (voters & ~up) | c->groups[i].learners;
            set |= (set & ~self) == 0 ? voters : 0;
        }
    }
    return set & ~self;
}

/* A durable node waits only so that the cluster keeps serving, which is in vain unless a new member
 * is about to vote. */
static bool waits_in_vain(struct leave *l, const struct node *n, uint32_t whom, uint32_t up)
{
    const struct cluster *c = &n->cluster;
    bool has_successor = false;

    for (uint32_t i = 0; i < c->groups_n; i++) {
        has_successor |= (c->groups[i].learners & whom & up) != 0 &&
                         (uint32_t)__builtin_popcount(c->groups[i].voters) < c->replication_factor;
    }
    if (whom == 0 || has_successor || l->hoped_ns == 0) {
        l->hoped_ns = clock_now_ns();
    }
    return disk_is_in_use(n->options.disk) && clock_now_ns() - l->hoped_ns >= SUCCESSOR_NS;
}

static void say(struct leave *l, const struct node *n, uint32_t whom)
{
    const struct cluster *c = &n->cluster;
    char text[256] = "another node that leaves";
    size_t at = 0;

    for (uint32_t i = 0; i < c->members_n && at < sizeof(text); i++) {
        if ((whom >> i & 1) != 0) {
            at += (size_t)snprintf(text + at, sizeof(text) - at, "%s%u",
                                   at == 0 ? "the copy of node " : ", ", c->members[i].node);
        }
    }
    l->said = true;
    node_log("warning",
             "SIGTERM: without this node a majority would be %s. It serves on "
             "and waits for %s, %u s at most without progress; %s ends it at once",
             disk_is_in_use(n->options.disk) ? "down" : "lost, and with it data", text,
             n->options.leave_s,
             n->rings != NULL && n->rings->is_enclave ? "SIGINT" : "a second SIGTERM");
}

/* The CAS lets one go at a time. Where it cannot be asked, what we see of the others decides. */
static void wait_for_others(struct leave *l, struct node *n, uint32_t up)
{
    uint32_t whom = missing(n, up);
    enum renewal_leave answer = renewal_leave(n->options.renewal);
    const struct renewal_others others = renewal_await_others(n->options.renewal);

    if (others.progress != l->progress) {
        l->progress = others.progress;
        l->progress_ns = clock_now_ns();
    }
    if (waits_in_vain(l, n, whom, up | others.starting) ||
        (whom == 0 && l->wants && answer == RENEWAL_MAY_LEAVE)) {
        go(l, n, "SIGTERM");
        return;
    }
    l->wants = whom == 0;
    if (clock_now_ns() - l->progress_ns >= n->options.leave_s * SECOND_NS) {
        node_log("error",
                 "%u s are over without progress: this node ends although a majority is %s with it",
                 n->options.leave_s, disk_is_in_use(n->options.disk) ? "down" : "lost");
        go(l, n, "SIGTERM");
    } else if (!l->said && (whom != 0 || answer == RENEWAL_MUST_STAY)) {
        say(l, n, whom);
    }
}

void leave_advance(struct leave *l, struct node *n, uint32_t up)
{
    uint64_t now_ns = clock_now_ns();
    uint64_t pending = node_pending(n);

    if (l->since_ns == 0) {
        if (l->asked_ns != 0 && is_interrupted(n)) {
            (void)event_base_loopbreak(
                l->base); /* a second signal, which Gramine does not deliver */
        } else if (l->asked_ns != 0) {
            wait_for_others(l, n, up);
        }
        return;
    }
    l->idle_since_ns = pending != 0 ? 0 : l->idle_since_ns == 0 ? now_ns : l->idle_since_ns;
    if ((l->idle_since_ns != 0 && now_ns - l->idle_since_ns >= IDLE_NS) ||
        now_ns - l->since_ns >= MOST_NS) {
        node_log(pending == 0 ? "info" : "warning",
                 "stopped: %llu operations of clients were not finished",
                 (unsigned long long)pending);
        (void)event_base_loopbreak(l->base);
    }
}
