// SPDX-License-Identifier: Apache-2.0
#ifndef OS_ADDRESS_H
#define OS_ADDRESS_H

/* Socket addresses: from text, from names, and to text. */

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/un.h>

enum {
    ADDRESS_IP_TEXT = 64,  /* an IPv6 address with its scope, and a zero byte */
    ADDRESS_TEXT = 120,    /* what address_format writes */
    ADDRESS_LIST_MAX = 32, /* addresses of one name; further ones are dropped */
};

/* `&a.any, a.len` is what bind and connect take. */
struct address {
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
        struct sockaddr_un local;
    };
    socklen_t len;
};

struct address_list {
    struct address at[ADDRESS_LIST_MAX];
    size_t n;
};

/* False unless `ip` is an IPv4 or IPv6 literal, without brackets or scope. */
bool address_parse(const char *ip, uint16_t port, struct address *ret);
/* A Unix socket. False: the path is too long. */
bool address_of_path(const char *path, struct address *ret);
/* Splits HOST:PORT or [HOST]:PORT at the last colon. False: no host, no port from 0 to 65535, or
 * the host does not fit. */
bool address_split(const char *text, char *host, size_t host_size, uint16_t *ret_port);
/* Asks the resolver, which may block. If that fails, the last good answer counts where one is kept
 * (address_cache.h). Returns NULL with at least one address, or else why not. */
const char *address_resolve(const char *host, uint16_t port, struct address_list *ret);
/* The address that a socket is bound to. False: errno says why. */
bool address_of_socket(int fd, struct address *ret);

bool address_is_loopback(const struct address *a);
/* 0 for a Unix socket. */
uint16_t address_port(const struct address *a);
/* "127.0.0.1", "::1", "fe80::1%eth0". False: it is no IP address, or does not fit. */
bool address_ip_text(const struct address *a, char *to, size_t size);
/* "127.0.0.1:7000", "[::1]:7000", "unix:PATH". Returns `to`. */
const char *address_format(const struct address *a, char to[static ADDRESS_TEXT]);

#endif
