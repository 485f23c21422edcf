// SPDX-License-Identifier: Apache-2.0
/*
 * A chart cannot know the address families of its pods, and [::] fails on a kernel without IPv6. So
 * it always says 0.0.0.0, and lists the pod's addresses in AVOCADO_POD_IPS (ADR 262).
 */
#include "admin/supervisor/machine/machine.h"

#include <stdlib.h>

bool machine_pod_has_ipv6(void)
{
    const char *addresses = getenv("AVOCADO_POD_IPS");

    return addresses != NULL && strchr(addresses, ':') != NULL;
}

/* The CAS and the metrics accept both families at [::]. */
static const char *widen(const char *at, char room[static ADDRESS_TEXT])
{
    static const char any[] = "0.0.0.0:";

    if (strncmp(at, any, strlen(any)) != 0) {
        return at;
    }
    (void)snprintf(room, ADDRESS_TEXT, "[::]:%s", at + strlen(any));
    return room;
}

const char *machine_pod_listen(const char *listen, const char *address,
                               char room[static ADDRESS_TEXT])
{
    const char *metrics = getenv("AVOCADO_METRICS");

    if (listen == NULL || !machine_pod_has_ipv6()) {
        return listen;
    }
    if (metrics != NULL && widen(metrics, room) == room) {
        (void)setenv("AVOCADO_METRICS", room, 1);
    }
    /* A replica uses only the family of the address at which the others know it. */
    if (strcmp(listen, "0.0.0.0") == 0 && address != NULL && strchr(address, ':') != NULL) {
        return "::";
    }
    return widen(listen, room);
}
