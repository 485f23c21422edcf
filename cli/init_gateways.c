// SPDX-License-Identifier: Apache-2.0
#include "cli/init_gateways.h"

#include "admin/role_rules.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <stdlib.h>

enum err init_gateways_check(struct init_gateways *g, const struct accepted *replicas,
                             struct explain *why)
{
    char unused[2 * MEASUREMENT_LEN + 1];
    struct accepted own = {0};
    enum err err = OK;

    if (!g->is_on) {
        explain(why, "the options --gateway-... go with --gateways");
        return g->port == 0 && g->names == NULL && g->password_file == NULL && g->accept == NULL
                   ? OK
                   : ERR_USAGE;
    }
    TRY(gateways_check_names(g->names, why));
    TRY(gateways_read_password(AT_FDCWD, g->password_file, g->password, why));
    if (g->accept != NULL) {
        err = accept_read("--gateway-accept", g->accept, "gateway", &own, why);
    } else if (replicas->names_programs) {
        explain(why, "--accept names the replica's program, and a gateway is another; give its "
                     "measurement with --gateway-accept");
        err = ERR_USAGE;
    } else if (replicas->rules == NULL) {
        err = measure_program("avocado-gateway", unused, why);
    } else {
        char *checked = NULL;

        err = role_rules_make(replicas->rules, "gateway", CAS_AMD_DEFAULT_PRODUCTS, &checked, why);
        free(checked);
    }
    g->settings = json_pack("{s:i,s:s*,s:s*}", "port", (int)g->port, "names", g->names, "accept",
                            own.rules != NULL ? own.rules : replicas->rules);
    free(own.rules);
    return err;
}

/* A unit or pod gives its options at every start, so changed ones must not keep the CAS down. */
enum err init_gateways_store(const struct init_gateways *g, struct machine *m, struct explain *why)
{
    if (g->is_on && machine_cas_is_new(m)) {
        (void)json_object_set(m->settings, "gateways", g->settings);
        return machine_write(m, GATEWAYS_PASSWORD, g->password, strlen(g->password), why);
    }
    if (g->is_on && !json_equal(g->settings, json_object_get(m->settings, "gateways"))) {
        cli_error("warning: --gateways and its options count only for a new cluster; 'avocado "
                  "gateway on' applies them to this one");
    }
    return OK;
}
