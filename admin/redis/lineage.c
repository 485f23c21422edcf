// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/lineage.h"

#include "admin/redis/primary.h"
#include "os/clock.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>

/* The applications are stopped while the import waits, so it gives up after so long without
 * progress. */
constexpr uint64_t PROOF_MS = 10000;
constexpr int UPSTREAM_TIMEOUT_MS = 5000;
constexpr int PEER_TIMEOUT_MS = 1000;
constexpr int RETRY_MS = 50;
constexpr int CHAIN_MAX = 8;
constexpr size_t PEERS_MAX = 4096;

struct peer {
    struct server_address address;
    bool is_attached; /* The last INFO of the primary lists it. */
    int64_t lag_s;
    /* How many replicas the primary had when it last listed this one. */
    size_t replicas_n;
    /* Sentinel named it from the start, so it is probably the primary under another address. */
    bool is_alias;
    /* Any client can publish an announcement, so such an address is not given the password. */
    bool is_only_announced;
};

/* ---- the peers ---- */

static struct peer *find_peer(const struct lineage *l, const struct server_address *address)
{
    for (size_t i = 0; i < l->peers_n; i++) {
        if (server_address_equal(&l->peers[i].address, address)) {
            return &l->peers[i];
        }
    }
    return nullptr;
}

/* Returns nullptr after it has failed the outcome. */
static struct peer *note_peer(struct primary *p, const struct server_address *address)
{
    struct lineage *l = &p->lineage;
    struct peer *peer = find_peer(l, address), *all;

    if (peer != nullptr) {
        peer->is_alias = peer->is_only_announced = false;
        return peer;
    }
    all = l->peers_n == PEERS_MAX ? nullptr : reallocarray(l->peers, l->peers_n + 1, sizeof(*all));
    if (all == nullptr) {
        (void)outcome_fail(p->outcome, AVO_NO_MEMORY,
                           "there is no memory to remember the %zu replicas of %s", l->peers_n,
                           p->name);
        return nullptr;
    }
    l->peers = all;
    all[l->peers_n] = (struct peer){.address = *address, .replicas_n = SIZE_MAX};
    return &all[l->peers_n++];
}

static size_t count_attached(const struct lineage *l)
{
    size_t n = 0;

    for (size_t i = 0; i < l->peers_n; i++) {
        n += l->peers[i].is_attached;
    }
    return n;
}

static void note_replicas(struct primary *p, const struct primary *top)
{
    struct lineage *l = &p->lineage;
    struct bytes rest = buffer_bytes(&top->info_text);
    struct listed_replica listed;

    for (size_t i = 0; i < l->peers_n; i++) {
        l->peers[i].is_attached = false;
    }
    while (server_info_next_replica(&rest, &listed)) {
        struct peer *peer = listed.address.port == 0 ? nullptr : note_peer(p, &listed.address);

        if (peer != nullptr) {
            peer->is_attached = true;
            peer->lag_s = listed.is_online ? listed.lag_s : -1;
        }
    }
    const size_t attached_n = count_attached(l);

    for (size_t i = 0; i < l->peers_n; i++) {
        if (l->peers[i].is_attached) {
            l->peers[i].replicas_n = attached_n;
        }
    }
}

/* Sentinel raises the epoch with each failover. */
void lineage_note_hello(struct primary *p, struct bytes message)
{
    struct lineage *l = &p->lineage;
    struct server_address address;
    int64_t epoch;

    if (!sentinel_hello_parse(message, &address, &epoch) ||
        (l->has_announcement && epoch <= l->announced_epoch)) {
        return;
    }
    const struct peer *known = find_peer(l, &address);
    const bool is_only_announced = known == nullptr || known->is_only_announced;
    struct peer *peer = note_peer(p, &address);

    if (peer != nullptr) {
        peer->is_only_announced = is_only_announced;
        peer->is_alias = is_only_announced && !l->has_announcement;
        peer->replicas_n = SIZE_MAX;
    }
    l->has_announcement = true;
    l->announced_epoch = epoch;
}

/* ---- the primaries above a replica ---- */

static bool open_upstream(struct primary *p, struct outcome *why)
{
    if (p->upstream != nullptr && server_address_equal(&p->upstream->address, &p->info.primary)) {
        return true;
    }
    primary_close_upstream(p);
    p->upstream = malloc(sizeof(*p->upstream));
    if (p->upstream == nullptr) {
        (void)outcome_fail(why, AVO_NO_MEMORY, "there is no memory");
        return false;
    }
    primary_init_like(p->upstream, p, &p->info.primary);
    p->upstream->timeout_ms = UPSTREAM_TIMEOUT_MS;
    p->upstream->is_followed = p->is_followed;
    return true;
}

static bool read_upstream(struct primary *p, struct outcome *why)
{
    struct outcome failure = {};

    if (!p->info.is_link_up) {
        return outcome_fail(why, AVO_UNAVAILABLE,
                            "%s is a replica that has lost its primary, so its data may be stale; "
                            "name the primary",
                            p->name);
    }
    if (!open_upstream(p, why)) {
        return false;
    }
    if (!primary_read_info(p->upstream, &failure)) {
        return outcome_fail(why, failure.status,
                            "%s is a replica, and only its primary can tell whether it has all "
                            "writes (%.400s); name the primary",
                            p->name, failure.why);
    }
    return strcmp(p->info.history, p->upstream->info.history) == 0 ||
           outcome_fail(why, AVO_UNAVAILABLE,
                        "%s is a replica, but does not have the data of %s, which it calls its "
                        "primary; name the primary",
                        p->name, p->upstream->name);
}

static bool read_chain(struct primary *p, struct outcome *why)
{
    struct primary *at = p;

    if (!primary_read_info(p, why)) {
        return false;
    }
    for (int depth = 0; at->info.is_replica; depth++, at = at->upstream) {
        if (depth == CHAIN_MAX) {
            return outcome_fail(why, AVO_UNAVAILABLE,
                                "%s is a replica of replicas, and no primary was found above them; "
                                "name the primary",
                                p->name);
        }
        if (!read_upstream(at, why)) {
            return false;
        }
        (void)note_peer(p, &at->upstream->address);
    }
    primary_close_upstream(at);
    note_replicas(p, at);
    return true;
}

bool lineage_read(struct primary *p, struct outcome *why)
{
    p->busy_n++;
    const bool is_read = read_chain(p, why);

    p->busy_n--;
    return is_read;
}

struct primary *lineage_top(struct primary *p)
{
    while (p->upstream != nullptr) {
        p = p->upstream;
    }
    return p;
}

const char *lineage_ask(struct primary *p, struct buffer *room, const struct bytes *argv,
                        size_t argc)
{
    p->busy_n++;
    const char *text = primary_ask(lineage_top(p), room, argv, argc);

    p->busy_n--;
    return text;
}

/* Returns whether to try again. */
static bool pause_before_retry(struct primary *p, uint64_t progress_ms, struct outcome *why)
{
    if (why->status != AVO_UNAVAILABLE || clock_now_ms() - progress_ms > PROOF_MS ||
        p->lost[0] != '\0' || !outcome_is_good(p->outcome)) {
        return false;
    }
    (void)poll(nullptr, 0, RETRY_MS);
    p->meanwhile(p->arg);
    return true;
}

static bool has_reached(struct primary *p, int64_t *wanted, struct outcome *why)
{
    const struct primary *top = lineage_top(p);

    if (p->is_streaming && strcmp(p->history, p->info.history) != 0) {
        *wanted = -1;
        p->needed = INT64_MAX; /* Only a new PSYNC tells whether the history goes on. */
        return outcome_fail(why, AVO_UNAVAILABLE,
                            "%s has been restarted, or has got another primary", p->name);
    }
    *wanted = *wanted < 0 ? top->info.offset : *wanted;
    return p->info.offset >= *wanted ||
           outcome_fail(why, AVO_UNAVAILABLE,
                        "%s is a replica that stays %" PRId64 " bytes behind its primary %s",
                        p->name, *wanted - p->info.offset, top->name);
}

bool lineage_await_primary(struct primary *p, struct outcome *why)
{
    uint64_t progress_ms = clock_now_ms();
    int64_t wanted = -1, reached = -1;

    do {
        *why = (struct outcome){};
        if (primary_sample(p, why)) {
            if (has_reached(p, &wanted, why)) {
                p->needed = p->info.offset;
                return true;
            }
            if (wanted >= 0 && p->info.offset > reached) {
                reached = p->info.offset;
                progress_ms = clock_now_ms();
            }
        }
    } while (pause_before_retry(p, progress_ms, why));
    return false;
}

/* ---- has a peer become a primary? ---- */

enum standing : uint8_t {
    HARMLESS,  /* It has no write that the primary lacks. */
    DIVERGED,  /* It has. */
    UNRELATED, /* It answers, but its data has another origin. */
    SILENT,
};

/* A server that becomes a primary begins a new history, and remembers where it has left the old. */
static enum standing compare_histories(const struct server_info *peer,
                                       const struct server_info *top)
{
    if (strcmp(peer->history, top->history) == 0) {
        return HARMLESS;
    }
    if (strcmp(peer->former_history, top->history) == 0) {
        return peer->offset >= peer->fork_offset ? DIVERGED : HARMLESS;
    }
    if (strcmp(peer->history, top->former_history) == 0) {
        return peer->offset >= top->fork_offset ? DIVERGED : HARMLESS;
    }
    return peer->is_replica && !peer->is_link_up ? HARMLESS : UNRELATED;
}

static bool is_harmless(struct primary *p, struct peer peer, uint64_t since_ms, struct outcome *why)
{
    const struct primary *top = lineage_top(p);
    struct outcome failure = {};
    enum standing standing = SILENT;
    struct primary other;

    if (server_address_equal(&peer.address, &top->address) ||
        (peer.is_attached && peer.lag_s >= 0 && top->asked_ms >= since_ms &&
         (uint64_t)peer.lag_s < (top->asked_ms - since_ms) / 1000)) {
        return true; /* It is the primary, or has acknowledged to it since then. */
    }
    primary_init_like(&other, p, &peer.address);
    other.timeout_ms = PEER_TIMEOUT_MS;
    other.is_untrusted = peer.is_only_announced;
    if (primary_read_info(&other, &failure)) {
        standing = compare_histories(&other.info, &top->info);
    } else if (other.refuses_connections && !peer.is_attached && !peer.is_only_announced) {
        standing = HARMLESS; /* It has stopped. */
    }
    primary_close(&other);
    if (standing == DIVERGED) {
        return outcome_fail(why, AVO_NOT_FOUND,
                            "there was a failover, and %s has taken writes that %s lacks",
                            other.name, top->name);
    }
    /* A failover leaves the old primary with fewer replicas, and a replacement does not. */
    if (standing == HARMLESS || peer.is_alias ||
        (!peer.is_attached && count_attached(&p->lineage) >= peer.replicas_n)) {
        return true;
    }
    return outcome_fail(why, AVO_UNAVAILABLE,
                        "%s no longer replicates with %s, and may have taken its place (%.400s)",
                        other.name, top->name,
                        standing == SILENT ? failure.why : "it has other data now");
}

static bool are_peers_harmless(struct primary *p, uint64_t since_ms, struct outcome *why)
{
    bool is_good = true;

    p->busy_n++;
    for (size_t i = 0; is_good && i < p->lineage.peers_n; i++) {
        is_good = is_harmless(p, p->lineage.peers[i], since_ms, why);
    }
    p->busy_n--;
    return is_good;
}

bool lineage_await_peers(struct primary *p, uint64_t since_ms, struct outcome *why)
{
    const uint64_t began_ms = clock_now_ms();

    do {
        *why = (struct outcome){};
        if (lineage_read(p, why) && are_peers_harmless(p, since_ms, why)) {
            return true;
        }
    } while (pause_before_retry(p, began_ms, why));
    return false;
}
