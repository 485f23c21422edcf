// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_FAMILIES_H
#define GATEWAY_COMMANDS_FAMILIES_H

/* Each family NAME is defined as NAME_family, beside its handlers. */
#define FAMILIES(X)                                                                                \
    X(acl)                                                                                         \
    X(bits)                                                                                        \
    X(blocking)                                                                                    \
    X(client)                                                                                      \
    X(cluster)                                                                                     \
    X(config)                                                                                      \
    X(databases)                                                                                   \
    X(describe)                                                                                    \
    X(dump)                                                                                        \
    X(expiry)                                                                                      \
    X(functions)                                                                                   \
    X(geo)                                                                                         \
    X(handshake)                                                                                   \
    X(hashes)                                                                                      \
    X(hyperloglog)                                                                                 \
    X(info)                                                                                        \
    X(inspect)                                                                                     \
    X(keys)                                                                                        \
    X(key_watches)                                                                                 \
    X(lists)                                                                                       \
    X(monitor)                                                                                     \
    X(notify)                                                                                      \
    X(pages)                                                                                       \
    X(refusals)                                                                                    \
    X(scripts)                                                                                     \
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

#endif
