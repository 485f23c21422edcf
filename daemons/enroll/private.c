// SPDX-License-Identifier: Apache-2.0
#include "daemons/enroll/private.h"

#include "os/enclave.h"
#include "os/log.h"
#include "trusted/port/port.h"

static bool is_locked;

bool private_start(void)
{
    port_harden();
    if (!port_memory_choose(PORT_MEMORY_AUTO)) {
        return false;
    }
    is_locked = port_memory_lock_all();
    return true;
}

void private_warn(void)
{
    const char *why = port_memory_why();

    if (enclave_runs_us()) { /* No setting of the host helps there. */
        return;
    }
    if (why != NULL) {
        node_log("warning", "keys lie in %s memory, readable by root through /proc: %s",
                 port_memory_name(), why);
    }
    if (!is_locked) {
        node_log("warning",
                 "keys may be swapped to disk: raise the limit of locked memory "
                 "(LimitMEMLOCK=infinity, ulimit -l unlimited), or encrypt the swap device");
    }
}
