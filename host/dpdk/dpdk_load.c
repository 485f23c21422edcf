// SPDX-License-Identifier: Apache-2.0
/* DPDK and its dozen of libraries come into a process only when they are asked for. */
#include "host/dpdk/dpdk.h"
#include "host/dpdk/dpdk_flags.h"
#include "os/slurp.h"

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char file_name[] = "avocado-dpdk.so";
static const struct dpdk_module *module;

static enum err load(char why[static DPDK_WHY])
{
    char path[PATH_MAX];
    void *so;

    if (!path_beside_program(file_name, F_OK, path)) { /* where a build leaves it */
        (void)snprintf(path, sizeof(path), "%s/%s", AVOCADO_LIBDIR, file_name);
    }
    if (access(path, F_OK) != 0) {
        (void)snprintf(
            why, DPDK_WHY,
            "there is no %s; install libdpdk-dev (scripts/packages dpdk) and build again "
            "(meson setup --reconfigure), or use --io udp",
            file_name);
        return ERR_IO;
    }
    so = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    module = so == NULL ? NULL : dlsym(so, "dpdk_module");
    if (module == NULL) {
        (void)snprintf(why, DPDK_WHY, "%.300s; install the libraries of DPDK 22.11", dlerror());
        return ERR_IO;
    }
    if (strcmp(module->version, AVOCADO_VERSION) != 0) {
        (void)snprintf(why, DPDK_WHY, "%.256s is of version %.32s, this is %s", path,
                       module->version, AVOCADO_VERSION);
        module = NULL;
        return ERR_IO;
    }
    return OK;
}

bool dpdk_is_linked(void)
{
    return true;
}

enum err dpdk_open(const struct dpdk_options *o, const struct dpdk_node *node, struct dpdk **ret,
                   char why[static DPDK_WHY])
{
    *ret = NULL;
    TRY(module == NULL ? load(why) : OK);
    return module->open(o, node, ret, why);
}

enum err pktio_dpdk_open(struct dpdk *d, uint32_t shard, struct abi_regions *regions,
                         struct pktio **ret, char why[static DPDK_WHY])
{
    return module->open_shard(d, shard, regions, ret, why);
}

void dpdk_close(struct dpdk *d)
{
    if (d != NULL) {
        module->close(d);
    }
}
