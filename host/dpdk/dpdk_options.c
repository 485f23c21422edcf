// SPDX-License-Identifier: Apache-2.0
#include "common/decimal.h"
#include "common/hex.h"
#include "host/dpdk/dpdk.h"
#include "host/dpdk/frame/link.h"
#include "host/net/addr.h"

#include <stdio.h>
#include <string.h>

enum { SPEC_MAX = 1024 };

/* A/BITS; `text` is cut up. */
static bool parse_prefix(char *text, struct link_prefix *ret)
{
    char *bits = strchr(text, '/');
    uint64_t n;

    if (bits == NULL) {
        return false;
    }
    *bits++ = 0;
    if (!addr_parse(text, 0, &ret->ip) ||
        !decimal_parse(bits, ret->ip.family == 4 ? 32 : 128, &n)) {
        return false;
    }
    ret->bits = (uint8_t)n;
    return true;
}

/* A/BITS or A/BITS@P-Q */
static bool parse_route(char *text, struct dpdk_route *ret)
{
    char *first = strchr(text, '@'), *last = NULL;
    uint64_t p = 0, q = UINT16_MAX;

    if (first != NULL) {
        *first++ = 0;
        last = strchr(first, '-');
    }
    if (last != NULL) {
        *last++ = 0;
    }
    if (first != NULL && (last == NULL || !decimal_parse(first, UINT16_MAX, &p) ||
                          !decimal_parse(last, UINT16_MAX, &q) || q < p)) {
        return false;
    }
    ret->port_first = (uint16_t)p;
    ret->port_last = (uint16_t)q;
    return parse_prefix(text, &ret->prefix);
}

static bool parse_mac(const char *text, struct frame_mac *ret)
{
    if (strlen(text) != sizeof("00:00:00:00:00:00") - 1) {
        return false;
    }
    for (int i = 0; i < FRAME_MAC_LEN; i++, text += 3) {
        if (!hex_decode(text, 2, HEX_ANY, &ret->b[i], 1) ||
            text[2] != (i + 1 < FRAME_MAC_LEN ? ':' : 0)) {
            return false;
        }
    }
    return !frame_mac_is_group(ret);
}

static bool parse_gateway(const char *text, struct dpdk_port_options *p)
{
    struct abi_addr a;

    if (!addr_parse(text, 0, &a)) {
        return false;
    }
    *(a.family == 4 ? &p->gateway4 : &p->gateway6) = a;
    return true;
}

static bool take_name(const char *text, char to[DPDK_NAME_MAX])
{
    return text[0] != 0 && snprintf(to, DPDK_NAME_MAX, "%s", text) < DPDK_NAME_MAX;
}

/* What is wrong with key=value; NULL: nothing. `value` is cut up. */
static const char *take_word(const char *key, char *value, struct dpdk_port_options *p)
{
    uint64_t n;

    if (strcmp(key, "ip") == 0) {
        return p->own_n < LINK_OWN_MAX && parse_prefix(value, &p->own[p->own_n++])
                   ? NULL
                   : "up to 4 addresses of this port, like 10.0.0.1/24 or fd00::1/64";
    }
    if (strcmp(key, "to") == 0) {
        return p->routes_n < DPDK_ROUTES_MAX && parse_route(value, &p->routes[p->routes_n++])
                   ? NULL
                   : "up to 8 destinations, like 10.0.0.0/24 or 10.0.0.2/32@7000-7003";
    }
    if (strcmp(key, "via") == 0) {
        return parse_gateway(value, p) ? NULL : "the address of a router on this link";
    }
    if (strcmp(key, "mac") == 0) {
        p->is_pair = true;
        return parse_mac(value, &p->peer) ? NULL
                                          : "the MAC of the only other end, like 02:00:00:00:00:01";
    }
    if (strcmp(key, "mtu") == 0) {
        p->mtu = decimal_parse(value, LINK_MTU_MAX, &n) ? (uint32_t)n : 0;
        return p->mtu >= 1280 ? NULL : "bytes of an IP packet, 1280 to 16384";
    }
    if (strcmp(key, "kernel") == 0) {
        return take_name(value, p->kernel) ? NULL : "the name of a device of DPDK";
    }
    return "no such word; there are ip, via, to, mac, mtu, kernel";
}

enum err dpdk_port_parse(const char *text, struct dpdk_options *o, char why[static DPDK_WHY])
{
    struct dpdk_port_options *p = &o->ports[o->ports_n];
    char copy[SPEC_MAX], *rest = copy, *word;

    if (strcmp(text, "kernel") == 0) {
        o->has_kernel = true;
        return OK;
    }
    if (o->ports_n == DPDK_PORTS_MAX || strlen(text) >= sizeof(copy)) {
        (void)snprintf(why, DPDK_WHY, "at most %d ports, each described by less than %d bytes",
                       DPDK_PORTS_MAX, SPEC_MAX);
        return ERR_USAGE;
    }
    *p = (struct dpdk_port_options){.own_n = 0};
    memcpy(copy, text, strlen(text) + 1);
    word = strsep(&rest, ",");
    if (!take_name(word, p->device)) {
        (void)snprintf(why, DPDK_WHY, "port '%.64s' does not begin with the name of a device",
                       text);
        return ERR_USAGE;
    }
    while ((word = strsep(&rest, ",")) != NULL) {
        char *value = strchr(word, '='), shown[64];
        const char *wrong;

        (void)snprintf(shown, sizeof(shown), "%s", word);
        if (value != NULL) {
            *value++ = 0;
        }
        wrong = value == NULL ? "not of the form word=value" : take_word(word, value, p);
        if (wrong != NULL) {
            (void)snprintf(why, DPDK_WHY, "port %s: '%s': %s", p->device, shown, wrong);
            return ERR_USAGE;
        }
    }
    if (p->own_n == 0) {
        (void)snprintf(why, DPDK_WHY, "port %s has no address; add ip=ADDRESS/BITS", p->device);
        return ERR_USAGE;
    }
    o->ports_n++;
    return OK;
}

const char *dpdk_port_option(void *options, const char *text)
{
    static char why[DPDK_WHY]; /* Options are read before there are threads. */

    return dpdk_port_parse(text, options, why) == OK ? NULL : why;
}
