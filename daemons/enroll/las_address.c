// SPDX-License-Identifier: Apache-2.0
#include "daemons/enroll/las_address.h"

#include "trusted/config/explain.h"
#include "trusted/https/https.h"

#include <string.h>

enum err las_address_parse(const char *text, bool in_enclave, struct las_address *ret,
                           struct explain *why)
{
    struct las_address a = {.is_tcp = in_enclave};
    struct https_peer at;

    if (!in_enclave && !address_of_path(text, &a.name)) {
        explain(why, "%s: the path of a socket has at most %zu bytes", text,
                sizeof(a.name.local.sun_path) - 1);
        return ERR_USAGE;
    }
    if (in_enclave && (strchr(text, '/') != NULL || https_peer_parse(text, &at, why) != OK)) {
        explain(why,
                "%s: an SGX enclave has no Unix sockets to other processes; give the LAS's address "
                "and TCP port, such as 127.0.0.1:7001, on both sides",
                text);
        return ERR_USAGE;
    }
    if (in_enclave && !address_parse(at.host, at.port, &a.name)) {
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
