// SPDX-License-Identifier: Apache-2.0
/* --enclave and --bundle of `avocado init` and `join`. */
#include "admin/supervisor/machine/machine.h"

#include "admin/supervisor/enclave.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

enum err machine_enclave_wishes(const struct machine_enclave *e, json_t *wishes,
                                struct explain *why)
{
    char path[PATH_MAX];

    if (e->bundle != NULL && realpath(e->bundle, path) == NULL) {
        explain(why, "--bundle %s: %s; 'avocado-enclave build' makes one", e->bundle,
                strerror(errno));
        json_decref(wishes);
        return ERR_USAGE;
    }
    if (e->bundle != NULL) {
        (void)json_object_set_new(wishes, "bundle", json_string(path));
    }
    if (e->bundle != NULL || e->is_wanted) {
        (void)json_object_set_new(wishes, "in-enclave", json_true());
    }
    return OK;
}

static const char *setting(const json_t *settings, const char *name)
{
    return json_string_value(json_object_get(settings, name));
}

struct collateral_sources machine_collateral_sources(const json_t *settings)
{
    return (struct collateral_sources){.pcs = setting(settings, "pcs"),
                                       .pcs_root_crl = setting(settings, "pcs-root-crl"),
                                       .kds = setting(settings, "kds"),
                                       .tcb_update = setting(settings, "tcb-update"),
                                       .vendor_ca = setting(settings, "vendor-ca")};
}

enum err machine_check_enclave(const json_t *settings, struct explain *why)
{
    const char *evidence = field_text(settings, "evidence");
    const bool is_sgx = strcmp(evidence, "sgx") == 0;
    const struct collateral_sources sources = machine_collateral_sources(settings);

    TRY(collateral_sources_check(&sources, why));
    if (json_object_get(settings, "enclave") != NULL) {
        explain(why, "--enclave PATH names a manifest of your own; leave out PATH or --bundle");
    } else if (!is_sgx && evidence[0] != '\0' && strncmp(evidence, "software:/", 10) != 0) {
        explain(why, "--evidence %s: an enclave shows sgx, or software:DIR with an absolute path",
                evidence);
    } else if (is_sgx && json_object_get(settings, "bundle") == NULL) {
        explain(why, "--evidence sgx needs the --bundle that the policy names; see "
                     "docs/operate/confidential.md");
    } else if (json_object_get(settings, "las") != NULL || field_is(settings, "io", "shm")) {
        explain(why, "an enclave reaches no Unix socket; leave out --las, and give --io ring+shm "
                     "for shm");
    } else if ((sources.pcs != NULL || sources.kds != NULL) &&
               setting(settings, "collateral") == NULL && setting(settings, "owner") == NULL) {
        explain(why, "--pcs and --kds need --collateral, the folder to fetch into");
    } else {
        return enclave_check_programs(why);
    }
    return ERR_USAGE;
}

enum err machine_prepare_enclave(const struct machine *m, struct explain *why)
{
    if (machine_is_supervised(m)) {
        return OK;
    }
    if (!field_flag(m->settings, "in-enclave")) {
        enclave_forget(m->fd); /* of an attempt that failed */
        return OK;
    }
    return enclave_choose(m->fd, machine_text(m, "bundle"),
                          field_is(m->settings, "evidence", "sgx"), why);
}
