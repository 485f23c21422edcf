// SPDX-License-Identifier: Apache-2.0
/* Whether the machine or the container has what a replica takes. An enclave has a stub. */
#include "daemons/enroll/las_enclave.h"
#include "daemons/replica/node.h"
#include "os/quota.h"

#include <stdio.h>

/* Memory is mapped at the start and touched with use: what the machine or the container does not
 * have would end the process later, and not with an error. Gramine tells of its own memory only. */
enum err node_check_quota(const struct node_options *o, struct explain *why)
{
    const struct cluster *c = o->cluster;
    uint64_t host = o->arena_dir == NULL ? c->host_memory : 0;
    const char *whose;
    struct quota q;

    quota_of_process(&q);
    whose = q.is_limited ? "this control group (container, unit)" : "this machine";
    if (q.memory == 0 || las_in_gramine()) {
        return OK;
    }
    if (c->enclave_memory > q.memory) {
        (void)snprintf(
            why->text, sizeof(why->text),
            "%llu MiB of enclave memory are configured, and %s has %llu MiB; give it more, "
            "or lower `enclave_memory`",
            (unsigned long long)c->enclave_memory >> 20, whose, (unsigned long long)q.memory >> 20);
        return ERR_ENCLAVE_MEMORY;
    }
    if (c->enclave_memory + host > q.memory) {
        node_log(
            "warning",
            "%s has %llu MiB of memory, and this replica may take %llu: the kernel will kill it "
            "when the store fills; give it more, or lower `host_memory`",
            whose, (unsigned long long)q.memory >> 20,
            (unsigned long long)(c->enclave_memory + host) >> 20);
    }
    if (q.cpu_milli != 0 && q.cpu_milli < c->shards * 1000) {
        node_log("warning", "%s may use %u.%u processors, and this replica has %u workers", whose,
                 q.cpu_milli / 1000, q.cpu_milli % 1000 / 100, c->shards);
    }
    return OK;
}
