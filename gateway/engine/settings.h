// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_SETTINGS_H
#define GATEWAY_ENGINE_SETTINGS_H

/* The values of the settings in settings.def. They lie below the server, which parses them, so that
 * commands can read them too. */

#include "common/bytes.h"

enum { GATEWAY_LISTENERS_MAX = 8, GATEWAY_THREADS_MAX = 16, GATEWAY_HOST_MAX = 253 };

enum gateway_io { GATEWAY_IO_SOCKETS, GATEWAY_IO_RING }; /* in the order of --io */

enum gateway_scaling { SCALING_AUTO, SCALING_ALL, SCALING_SHUFFLE }; /* as in --scaling */

struct gateway_options {
#define SETTING(type, member, initial) type member;
#include "gateway/engine/settings.def"
    /* The rest is parsed by functions of server/main.c, or computed at the start. */
    const char *listen[GATEWAY_LISTENERS_MAX], *sentinel_name;
    size_t listen_n;
    bool has_tls;
    char announced_host[GATEWAY_HOST_MAX + 1]; /* empty: none */
    uint16_t announced_port;
    size_t memory_max;
    size_t fibers_max;    /* 0: the default */
    uint32_t surplus_max; /* connections beyond connections_max (GW-56) */
};

extern const struct gateway_options gateway_defaults;

/* The settings of CONFIG SET that take effect, for one user at one gateway. */
struct user_numbers {
#define USER_SETTING(name, member, ...) int64_t member;
#include "gateway/engine/settings.def"
};

#endif
