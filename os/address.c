// SPDX-License-Identifier: Apache-2.0
#include "os/address.h"

#include "common/decimal.h"
#include "os/address_cache.h"
#include "os/clock.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>

bool address_parse(const char *ip, uint16_t port, struct address *ret)
{
    memset(ret, 0, sizeof(*ret));
    if (strchr(ip, ':') == NULL) {
        ret->v4 = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port)};
        ret->len = sizeof(ret->v4);
        return inet_pton(AF_INET, ip, &ret->v4.sin_addr) == 1;
    }
    ret->v6 = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(port)};
    ret->len = sizeof(ret->v6);
    return inet_pton(AF_INET6, ip, &ret->v6.sin6_addr) == 1;
}

bool address_of_path(const char *path, struct address *ret)
{
    *ret = (struct address){.local.sun_family = AF_UNIX, .len = sizeof(ret->local)};
    return (size_t)snprintf(ret->local.sun_path, sizeof(ret->local.sun_path), "%s", path) <
           sizeof(ret->local.sun_path);
}

bool address_split(const char *text, char *host, size_t host_size, uint16_t *ret_port)
{
    const char *colon = strrchr(text, ':');
    size_t n = colon == NULL ? 0 : (size_t)(colon - text);
    uint64_t port = 0;

    if (n >= 2 && text[0] == '[' && text[n - 1] == ']') {
        text++;
        n -= 2;
    }
    if (n == 0 || n >= host_size || !decimal_parse_padded(colon + 1, UINT16_MAX, &port)) {
        return false;
    }
    memcpy(host, text, n);
    host[n] = '\0';
    *ret_port = (uint16_t)port;
    return true;
}

static const char *ask_resolver(const char *host, uint16_t port, struct address_list *ret)
{
    /* With one type of socket, each address is listed once. It serves for datagrams, too. */
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    char service[8];
    int code;

    ret->n = 0;
    (void)snprintf(service, sizeof(service), "%u", (unsigned)port);
    code = getaddrinfo(host, service, &hints, &list);
    if (code != 0) {
        return gai_strerror(code);
    }
    for (const struct addrinfo *a = list; a != NULL && ret->n < ADDRESS_LIST_MAX; a = a->ai_next) {
        if (a->ai_addrlen <= sizeof(struct sockaddr_in6)) {
            ret->at[ret->n] = (struct address){.len = a->ai_addrlen};
            memcpy(&ret->at[ret->n++].v6, a->ai_addr, a->ai_addrlen);
        }
    }
    freeaddrinfo(list);
    return ret->n > 0 ? NULL : gai_strerror(EAI_NONAME);
}

const char *address_resolve(const char *host, uint16_t port, struct address_list *ret)
{
    enum { TIMEOUT_MS = 900 }; /* A resolver waits for a second or more. */
    const uint64_t began_ms = clock_now_ms();
    const char *failure;

    if (address_cache_has_timed_out(host) && address_cache_load(host, port, ret)) {
        return NULL;
    }
    failure = ask_resolver(host, port, ret);
    if (clock_now_ms() - began_ms >= TIMEOUT_MS) {
        address_cache_note_timeout(host);
    }
    if (failure == NULL) {
        address_cache_store(host, ret);
        return NULL;
    }
    return address_cache_load(host, port, ret) ? NULL : failure;
}

uint16_t address_port(const struct address *a)
{
    return ntohs(a->any.sa_family == AF_INET    ? a->v4.sin_port
                 : a->any.sa_family == AF_INET6 ? a->v6.sin6_port
                                                : 0);
}

bool address_ip_text(const struct address *a, char *to, size_t size)
{
    return a->any.sa_family != AF_UNIX &&
           getnameinfo(&a->any, a->len, to, (socklen_t)size, NULL, 0, NI_NUMERICHOST) == 0;
}

/* Leaves out the scope: to name an interface takes a socket, which a sandbox does not allow. */
const char *address_format(const struct address *a, char to[static ADDRESS_TEXT])
{
    char ip[INET6_ADDRSTRLEN] = "";

    if (a->any.sa_family == AF_INET) {
        (void)inet_ntop(AF_INET, &a->v4.sin_addr, ip, sizeof(ip));
        (void)snprintf(to, ADDRESS_TEXT, "%s:%u", ip, address_port(a));
    } else if (a->any.sa_family == AF_INET6) {
        (void)inet_ntop(AF_INET6, &a->v6.sin6_addr, ip, sizeof(ip));
        (void)snprintf(to, ADDRESS_TEXT, "[%s]:%u", ip, address_port(a));
    } else {
        (void)snprintf(to, ADDRESS_TEXT, "unix:%.107s", a->local.sun_path);
    }
    return to;
}
