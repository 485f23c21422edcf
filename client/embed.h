// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_EMBED_H
#define CLIENT_EMBED_H

/* What the programs of this tree need of a client beyond avocado.h. It is not exported. */

#include "client/avocado.h"
#include "client/near.h"
#include "client/txn/fallback.h"
#include "trusted/control/identity.h"
#include "trusted/wire/key_slot.h"

struct core_read;

/* What client.yaml and its files would say, for a key that must not be written to a file. */
struct client_papers {
    const struct cluster *cluster;
    const char *ca_pem;
    struct identity *identity; /* taken over in any case */
};

/* As avo_open. The caller renews the certificate, and hands it over with client_take_papers. */
enum avo_status client_open_with(const struct client_papers *papers,
                                 const struct avo_options *options, struct avo_client **ret,
                                 struct explain *why);
/* Connections move to the new identity as in CLI-17. False: out of memory. */
bool client_take_papers(struct avo_client *c, const struct client_papers *papers);

/* Lets a given timeout_ms leave time for long values, as the default does (CLI-1). Call it after an
 * opening with no_wait, before anything else. */
void client_extend_timeouts(struct avo_client *c);
/* A get that ends AVO_NOT_FOUND then has the tag of the key's tombstone as its version, or zero. */
void client_show_tombstones(struct avo_client *c);

/* As avo_start, but it also takes the flags of near.h. */
enum avo_status client_start(struct avo_client *c, const struct avo_request *request,
                             uint64_t user);

/* As client_start, for a get whose check has failed. It asks these places last. */
enum avo_status client_start_after_check(struct avo_client *c, const struct avo_request *request,
                                         uint32_t late_places, uint64_t user);

/* ---- reads from the cache: docs/internals/protocol/checks.md ---- */

struct client_read {
    const struct bytes *keys; /* Their bytes are borrowed until its results are taken. */
    uint32_t n;
    uint32_t flags;      /* of a get for client_start */
    struct avo_txn *txn; /* It is to have read the one key; or NULL. */
    bool is_plain;       /* as client_txn_set_plain */
    uint64_t user;
};

/* A read that has ended. */
struct client_read_end {
    struct core_read *read;
    uint64_t user;
    uint32_t late_places;
    /* So many keys, the first ones, have results. These are of one instant. With `ends_later` the
     * last of them is instead of a later one, before the read has ended. */
    uint32_t found_n;
    bool ends_later;
    size_t value_bytes; /* of those */
    size_t held_bytes;  /* of the client's heap, until the read is freed */
};

bool client_has_checks(const struct avo_client *c);
/* Whether a quorum read takes no longer than a near one (CLI-42). */
bool client_majorities_are_near(const struct avo_client *c);
/* False: the keys have to be read in another way. */
bool client_start_read(struct avo_client *c, const struct client_read *read);
/* After avo_collect. False: no read has ended. Otherwise client_free_read is owed. */
bool client_take_read(struct avo_client *c, struct client_read_end *ret);
/* What a get with these flags would have returned for key i. It lasts as long as the read. */
void client_read_result(const struct core_read *read, uint32_t i, uint32_t flags,
                        struct avo_result *ret);
/* Records the result of the one key in its transaction. False: that has to read the key itself. */
bool client_read_enter(const struct core_read *read, struct avo_txn *txn);
void client_free_read(struct avo_client *c, struct core_read *read);

/* avo_txn_request for a write, which may have a date (near.h). */
enum avo_status client_txn_write(struct avo_txn *t, const struct avo_request *request);
/* TXN-27: whether the nearest replica may answer the next gets of this life alone. */
void client_txn_read_near(struct avo_txn *t, bool is_allowed);
/* STG-30: whether this life only bundles plain reads and writes, which a power cut may undo. If it
 * is a single put, it ends AVO_CONFLICT unless it can be staged at once. */
void client_txn_set_plain(struct avo_txn *t, bool is_plain);
/* STG-60, before it names a key: it reads the writes of `parent`, whose commit has begun, and
 * commits behind it. It ends AVO_CONFLICT if that fails, or if it cannot be staged. */
void client_txn_follow(struct avo_txn *t, struct avo_txn *parent);
/* Before the commit: another transaction may follow this one. */
void client_txn_expect_child(struct avo_txn *t);

/* No node is connected, and some refuse this identity: it is revoked, or has expired. */
bool client_is_refused(const struct avo_client *c);
/* How many replicas keep each key; 0 until a node has answered. */
uint32_t client_replication_factor(const struct avo_client *c);
/* The longest round trip to the nearest majority of any key (CLI-34); 0: unknown. */
uint64_t client_round_trip_ns(const struct avo_client *c);
/* The same to the nearest replica. */
uint64_t client_nearest_ns(const struct avo_client *c);
/* STG-1: whether a transaction commits in one round trip. */
bool client_stages_commits(const struct avo_client *c);
/* The keys of such a commit must lie in one of these parts. */
struct partitioning client_partitioning(const struct avo_client *c);
/* STG-19: whether a transaction is faster than a conditional write of its one key. */
bool client_stages_single_keys(const struct avo_client *c);
/* Whether it is even faster than a plain put. */
bool client_stages_puts(const struct avo_client *c);
/* As txns_take_fallbacks (txn.h). */
bool client_take_fallbacks(struct avo_client *c, struct txn_fallbacks *ret);

/* The format level and the epoch of the configuration that the client goes by. */
uint32_t client_format_level(const struct avo_client *c);
uint64_t client_config_epoch(const struct avo_client *c);

/* As avo_scan_next, but it moves no packets. So the requests of many scans share datagrams. */
enum avo_status client_scan_take(struct avo_scan *s, struct avo_entry *ret);
/* Before the first entry of an upward scan of one key: it begins at a random key (SCAN-14). Its
 * transaction, if any, does not check what it finds. AVO_NOT_FOUND: the level is below 8. */
enum avo_status client_scan_start_at_random(struct avo_scan *s);
/* Sends the requests that wait to leave, and receives nothing. */
void client_send_requests(struct avo_client *c);
/* What the scan finds from now on survives a power cut (DUR-20). */
void client_scan_read_flushed(struct avo_scan *s);
/* Before its first entry: the scan is background work (TXN-33). */
void client_scan_yield(struct avo_scan *s);
/* When the last entry of a scan with AVO_SCAN_TTL expires, on clock_now_ms; 0: never. The time
 * counts from when its page was asked for, so a slow reader does not prolong it. */
uint64_t client_scan_expires_ms(const struct avo_scan *s);

/* Whether the last AVO_HOST_MEMORY was for lack of disk space. */
bool client_are_disks_full(const struct avo_client *c);
/* What the last AVO_UNAVAILABLE has waited for, until the next call. NULL: for a majority. */
const char *client_wait_text(struct avo_client *c);
/* As avo_status_text, but it says that, and whether disks or memory are full. */
const char *client_status_text(struct avo_client *c, enum avo_status status);

/* The UDP ports of a node that do not answer, although its control connection stands. */
struct udp_silence {
    uint32_t node;
    const char *address; /* good until the client is served again */
    uint16_t first_port, last_port;
    bool has_answered; /* earlier on */
};

bool client_udp_silent_at(const struct avo_client *c, size_t place, struct udp_silence *ret);
void udp_silence_explain(const struct udp_silence *s, struct explain *why);
/* Whether there is such a node; `why` tells of the first. */
bool client_udp_is_silent(const struct avo_client *c, struct explain *why);
/* Sends a datagram to each port that has never answered. False: there is none. */
bool client_udp_greet(struct avo_client *c);
/* Greets until all have answered and the nodes at `places` (bits) are connected or have failed. */
void client_udp_check(struct avo_client *c, uint32_t places, uint32_t timeout_ms);

/* CTL-19. A node's Unix time less clock_now_ms lies between the two offsets. */
struct client_node_date {
    int64_t least_ms, most_ms;
};

struct client_node_dates {
    size_t nodes_n, dates_n;
    size_t pending_n; /* Further nodes that are expected to tell it soon. */
};

/* Asks the nodes for their time, now and whenever one is connected. They are told by how much this
 * machine's clock is known to be wrong. */
void client_ask_dates(struct avo_client *c, uint64_t clock_error_ms);
/* The last answer of each node, as avo_collect has received them. `dates` has room for all. */
void client_node_dates(const struct avo_client *c, struct client_node_date *dates,
                       struct client_node_dates *ret);

/* Asks the nodes that are connected for their reports, and returns their places (bits). */
uint32_t client_ask_reports(struct avo_client *c);
/* NULL until avo_collect has received it. The text is good until the client is served again. */
const char *client_take_report(struct avo_client *c, size_t place, size_t *ret_n);

/* As avo_watch_next, but it moves no packets. */
bool client_take_event(struct avo_client *c, struct avo_event *ret);
/* Whether events are left, or watches have something to send at once. */
bool client_has_watch_work(const struct avo_client *c);
/* WCH-14, for the watcher of one key. */
bool client_watch_is_unbroken(const struct avo_watcher *w);

/* TXN-26: the transaction holds the keys that it reads. Call this before its first read, and before
 * a restart. Then call client_txn_keep_alive every 50 ms, which returns what has spoilt it. */
void client_txn_declare_long(struct avo_txn *t);
enum avo_status client_txn_keep_alive(struct avo_txn *t);
/* TXN-8: a commit of it has failed because absence could not be proven. */
bool client_txn_lacks_proofs(const struct avo_txn *t);
/* How often an operation has waited on because the holder of its key was alive (TXN-22). */
uint64_t client_heartbeats_heard(const struct avo_client *c);

/* A sweep that clears, and txns_records_left (txn.h). The result comes through avo_collect. */
enum avo_status client_start_sweep(struct avo_client *c);
uint32_t client_records_left(const struct avo_client *c);

#endif
