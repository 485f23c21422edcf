// SPDX-License-Identifier: Apache-2.0
/*
 * avocado-lease stands between the guest's DHCP client and the script that applies leases as root
 * (packaging/guest/root/dhcp). It reads the client's lines, and writes each lease anew from its
 * numbers. So no byte of the client or of the server reaches root's shell.
 */
#include "guest/dhcp/lease.h"

#include <stdio.h>

enum { LINE_BYTES_MAX = 2048 }; /* The rest of a longer line is ignored. */

static void pass_on(struct bytes line)
{
    char text[LEASE_TEXT_MAX];
    struct lease lease;

    if (lease_parse(line, &lease)) {
        lease_format(&lease, text);
        (void)puts(text);
        (void)fflush(stdout);
    } else {
        (void)fputs("guest: DHCP gave no usable address\n", stderr);
    }
}

int main(void)
{
    uint8_t line[LINE_BYTES_MAX];
    size_t n = 0;

    for (int c = getchar(); c != EOF; c = getchar()) {
        if (c == '\n') {
            pass_on((struct bytes){line, n});
            n = 0;
        } else if (n < sizeof(line)) {
            line[n++] = (uint8_t)c;
        }
    }
    return 0;
}
