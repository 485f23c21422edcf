// SPDX-License-Identifier: Apache-2.0
#include "cli/gateway_ca.h"

#include "admin/cli.h"
#include "admin/redis_ca.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

enum { BESIDE_MAX = PATH_MAX + sizeof(REDIS_CA_FILE) };

static const char *redis_ca_beside(const char *file, char to[static BESIDE_MAX])
{
    (void)snprintf(to, BESIDE_MAX, "%.*s" REDIS_CA_FILE, (int)(basename(file) - file), file);
    return to;
}

static bool wants_redis_ca(const struct gateway_ca_options *o)
{
    if (o->choice != GATEWAY_CA_AUTO) {
        return o->choice == GATEWAY_CA_REDIS;
    }
    return o->out == nullptr || ca_file_kind(o->out) != CA_KIND_CLUSTER;
}

static bool is_same_file(const char *a, const char *b)
{
    char real_a[PATH_MAX], real_b[PATH_MAX];

    return realpath(a, real_a) != NULL && realpath(b, real_b) != NULL &&
           strcmp(real_a, real_b) == 0;
}

static enum err resolve(const char *path, struct gateway_ca *to, struct explain *why)
{
    if (realpath(path, to->path) == NULL) {
        explain(why, "%s: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

static enum err provide_redis_ca(const struct cas_link *cas, const char *cluster_ca,
                                 const char *out, struct gateway_ca *ret, struct explain *why)
{
    char beside[BESIDE_MAX];
    const char *path = out != NULL ? out : redis_ca_beside(cluster_ca, beside);

    if (is_same_file(path, cluster_ca)) {
        explain(why,
                "%s is the CA by which this command verifies the CAS; give --ca-out another file",
                path);
        return ERR_USAGE;
    }
    TRY(redis_ca_fetch(cas, AT_FDCWD, path, why));
    ret->is_redis_ca = true;
    return resolve(path, ret, why);
}

enum err gateway_ca_provide(const struct cas_link *cas, const char *cluster_ca,
                            const struct gateway_ca_options *o, struct gateway_ca *ret,
                            struct explain *why)
{
    const char *path = o->out != NULL ? o->out : cluster_ca;

    if (wants_redis_ca(o)) {
        const enum err err = provide_redis_ca(cas, cluster_ca, o->out, ret, why);
        /* The cluster is still being upgraded, or its folder is read-only. */
        const bool can_fall_back = err == ERR_POLICY || (err == ERR_IO && o->out == NULL);

        if (o->choice != GATEWAY_CA_AUTO || !can_fall_back) {
            return err;
        }
        cli_error("%s", why->text);
    }
    if (o->out != NULL) {
        TRY(ca_file_update(AT_FDCWD, path, cas->ca_pem, why));
    }
    if (o->choice == GATEWAY_CA_AUTO) {
        cli_error("warning: %s is the cluster's CA, which also certifies replicas and clients, so "
                  "applications must check the host name. '--ca-kind redis' gives " REDIS_CA_FILE
                  ", under which only gateways are valid; '--ca-kind cluster' omits this warning",
                  path);
    }
    ret->is_redis_ca = false;
    return resolve(path, ret, why);
}
