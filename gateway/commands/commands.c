// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/commands.h"

#include "gateway/commands/server/access_log.h"
#include "gateway/commands/server/admin.h"
#include "gateway/commands/server/audit.h"
#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/pages/large.h"
#include "gateway/forward/forward.h"
#include "gateway/pubsub/events.h"

/* Each family NAME is defined as NAME_family, beside its handlers. */
#define FAMILIES(X)                                                                                \
    X(acl)                                                                                         \
    X(bits)                                                                                        \
    X(blocking)                                                                                    \
    X(client)                                                                                      \
    X(cluster)                                                                                     \
    X(compaction)                                                                                  \
    X(config)                                                                                      \
    X(databases)                                                                                   \
    X(describe)                                                                                    \
    X(dump)                                                                                        \
    X(expiry)                                                                                      \
    X(field_expiry)                                                                                \
    X(field_sweep)                                                                                 \
    X(field_ttl)                                                                                   \
    X(forwarding)                                                                                  \
    X(functions)                                                                                   \
    X(geo)                                                                                         \
    X(handshake)                                                                                   \
    X(hashes)                                                                                      \
    X(hyperloglog)                                                                                 \
    X(info)                                                                                        \
    X(inspect)                                                                                     \
    X(json)                                                                                        \
    X(keys)                                                                                        \
    X(key_watches)                                                                                 \
    X(leases)                                                                                      \
    X(lists)                                                                                       \
    X(monitor)                                                                                     \
    X(notify)                                                                                      \
    X(pages)                                                                                       \
    X(refusals)                                                                                    \
    X(scripts)                                                                                     \
    X(search)                                                                                      \
    X(sentinel)                                                                                    \
    X(set_algebra)                                                                                 \
    X(sets)                                                                                        \
    X(slowlog)                                                                                     \
    X(sort)                                                                                        \
    X(stats)                                                                                       \
    X(streams)                                                                                     \
    X(string_parts)                                                                                \
    X(strings)                                                                                     \
    X(tracking)                                                                                    \
    X(pubsub)                                                                                      \
    X(transactions)                                                                                \
    X(zset_algebra)                                                                                \
    X(zset_pops)                                                                                   \
    X(zset_ranges)                                                                                 \
    X(zsets)

#define DECLARE(name) extern const struct family name##_family;
#define LIST(name) &name##_family,
FAMILIES(DECLARE)
static const struct family *const families[] = {FAMILIES(LIST) NULL};

const struct command_set redis_commands = {
    .families = families,
    .observer = {.needs_existence = notify_needs_existence,
                 .needs_versions = tracking_needs_versions,
                 .request_ended = notify_note_request,
                 .dispatching = tracking_note_dispatch,
                 .evaluated = tracking_note_evaluation,
                 .replied = tracking_note_reply,
                 .committed = notify_note_commit,
                 .effects_ended = tracking_note_writes,
                 .replying = stats_note,
                 .audit = audit_note},
    .blocker = &wait_queues,
    .pager = &pager,
    .forwarder = &forwarder,
    .recorder = &access_log_recorder,
};
