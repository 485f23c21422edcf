// SPDX-License-Identifier: Apache-2.0
/* The input is a line of the guest's DHCP client. Root's shell must get only numbers from it, each
 * in its own position, and only addresses that the C library reads alike. */
#include "common/check.h"
#include "guest/dhcp/lease.h"

#include <arpa/inet.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_address(const char *word, uint32_t expected)
{
    struct in_addr address;

    CHECK(word != NULL);
    if (expected == 0) {
        CHECK(strcmp(word, "-") == 0);
        return;
    }
    CHECK(inet_pton(AF_INET, word, &address) == 1 && ntohl(address.s_addr) == expected);
    CHECK(!IN_MULTICAST(expected) && expected >> 24 != IN_LOOPBACKNET);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[LEASE_TEXT_MAX], *rest = text;
    struct lease lease;

    if (!lease_parse((struct bytes){data, size}, &lease)) {
        return 0;
    }
    CHECK(lease.address != 0 && lease.bits <= 32 && (lease.mtu == 0 || lease.mtu >= 1280));
    lease_format(&lease, text);
    CHECK(strspn(text, "0123456789. -") == strlen(text));
    check_address(strsep(&rest, " "), lease.address);
    CHECK(strsep(&rest, " ") != NULL); /* the bits */
    CHECK(strsep(&rest, " ") != NULL); /* the MTU */
    check_address(strsep(&rest, " "), lease.router);
    for (size_t i = 0; i < LEASE_SERVERS_MAX && lease.name_servers[i] != 0; i++) {
        check_address(strsep(&rest, " "), lease.name_servers[i]);
    }
    CHECK(rest == NULL);
    return 0;
}
