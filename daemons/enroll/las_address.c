// SPDX-License-Identifier: Apache-2.0
#include "daemons/enroll/las_address.h"

#include "trusted/config/explain.h"
#include "trusted/https/https.h"

#include <string.h>

static enum err parse_path(const char *text, struct las_address *ret, struct explain *why)
{
    if (!address_of_path(text, &ret->name)) {
        explain(why, "%s: the path of a socket has at most %zu bytes", text,
                sizeof(ret->name.local.sun_path) - 1);
        return ERR_USAGE;
    }
    return OK;
}

RESULT las_address_parse(const char *text, bool in_enclave, struct las_address *ret,
                         struct explain *why)
{
    struct las_address a = {0};
    struct https_peer at;

    if (!in_enclave) {
        TRY(parse_path(text, &a, why));
        *ret = a;
        return OK;
    }
    a.is_tcp = true;
    if (strchr(text, '/') != NULL || https_peer_parse(text, &at, why) != OK) {
        explain(why,
                "%s: an SGX enclave has no Unix sockets to other processes; give the LAS's address "
                "and TCP port, such as 127.0.0.1:7001, on both sides",
                text);
        return ERR_USAGE;
    }
    if (!address_parse(at.host, at.port, &a.name)) {
        explain(why, "%s: permitted is an IPv4 or IPv6 address with a port", text);
        return ERR_USAGE;
    }
    *ret = a;
    return OK;
}

int las_address_socket(const struct las_address *a, int flags)
{
    return socket(a->name.any.sa_family,
                  (a->is_tcp ? SOCK_STREAM : SOCK_SEQPACKET) | SOCK_CLOEXEC | flags, 0);
}
