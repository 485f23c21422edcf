// SPDX-License-Identifier: Apache-2.0
#include "cli/gateway_ca.h"

#include "admin/redis_ca.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BESIDE_MAX = PATH_MAX + sizeof(REDIS_CA_FILE) };

static const char *redis_ca_beside(const char *file, char to[static BESIDE_MAX])
{
    (void)snprintf(to, BESIDE_MAX, "%.*s" REDIS_CA_FILE, (int)(basename(file) - file), file);
    return to;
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
    enum err err;

    if (is_same_file(path, cluster_ca)) {
        explain(why,
                "%s is the CA by which this command verifies the CAS; give --ca-out another file",
                path);
        return ERR_USAGE;
    }
    err = redis_ca_fetch(cas, AT_FDCWD, path, why);
    if (err == ERR_IO || err == ERR_POLICY) {
        const struct explain cause = *why;

        explain(why, "%.300s%s", cause.text,
                err == ERR_IO ? "; name a file that you may write with --ca-out"
                              : ", or give --ca-kind cluster and let clients check the host name");
    }
    TRY(err);
    ret->is_redis_ca = true;
    return resolve(path, ret, why);
}

enum err gateway_ca_provide(const struct cas_link *cas, const char *cluster_ca,
                            const struct gateway_ca_options *o, struct gateway_ca *ret,
                            struct explain *why)
{
    const char *path = o->out != NULL ? o->out : cluster_ca;

    if (o->choice == GATEWAY_CA_AUTO && o->out != NULL && ca_file_kind(path) == CA_KIND_CLUSTER) {
        explain(why,
                "%.200s has the cluster's CA, under which replicas are valid servers too; give "
                "--ca-kind redis to replace it with the CA for Redis clients, or --ca-kind cluster "
                "if the file is for an option --ca",
                path);
        return ERR_USAGE;
    }
    if (o->choice != GATEWAY_CA_CLUSTER) {
        return provide_redis_ca(cas, cluster_ca, o->out, ret, why);
    }
    if (o->out != NULL) {
        TRY(ca_file_update(AT_FDCWD, path, cas->ca_pem, why));
    }
    ret->is_redis_ca = false;
    return resolve(path, ret, why);
}
