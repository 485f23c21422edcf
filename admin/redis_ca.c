// SPDX-License-Identifier: Apache-2.0
#include "admin/redis_ca.h"

#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

enum { PEM_MAX = 16 << 10 };

static const char *read_regular(const char *path, char to[static PEM_MAX])
{
    struct stat st;

    to[0] = '\0';
    if (stat(path, &st) == 0 && S_ISREG(st.st_mode)) {
        (void)slurp_into(AT_FDCWD, path, to, PEM_MAX);
    }
    return to;
}

enum ca_kind ca_file_kind(const char *path)
{
    char pem[PEM_MAX];

    return ca_kind_of(read_regular(path, pem));
}

enum err ca_file_refuse_redis(const char *path, struct explain *why)
{
    char pem[PEM_MAX];

    return ca_kind_refuse_redis(read_regular(path, pem), path, why);
}

enum err ca_file_update(int dir, const char *path, const char *pem, struct explain *why)
{
    char present[PEM_MAX] = "";

    (void)slurp_into(dir, path, present, sizeof(present));
    if (strcmp(present, pem) != 0 && !replace_file(dir, path, 0644, pem, strlen(pem))) {
        explain(why, "%s cannot be written: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

enum err redis_ca_fetch(const struct cas_link *cas, int dir, const char *path, struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/issuer", NULL, CAS_LINK_TIMEOUT};
    json_t *answer = NULL;
    enum err err = ERR_POLICY;

    TRY(cas_link_call(cas, &ask, &answer, why));
    if (field_is(answer, "redis_ca", "")) {
        explain(why, "the CAS has not made the CA for Redis clients yet; try again");
    } else {
        err = ca_file_update(dir, path, field_text(answer, "redis_ca"), why);
    }
    json_decref(answer);
    return err;
}
