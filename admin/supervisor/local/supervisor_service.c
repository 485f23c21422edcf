// SPDX-License-Identifier: Apache-2.0
/* The processes of CAS and LAS, and what the policy says of the programs. */
#include "admin/supervisor/local/supervisor.h"

#include "admin/cli.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/found.h"
#include "admin/supervisor/machine/recover.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { POLICY_MAX = 1 << 20, MEASURED_MAX = 4096 };

enum err supervisor_service_open(struct supervisor *s, struct explain *why)
{
    s->has_las = !enclave_is_chosen(s->folder.fd);
    TRY(supervision_service(s->supervision, NODE_CAS, &s->cas_service, why));
    return supervision_service(s->supervision, NODE_LAS, &s->las_service, why);
}

void supervisor_service_step(struct supervisor *s)
{
    struct service *cas = s->cas_service, *las = s->las_service;

    recover_hurry(cas);
    if (service_is_due(cas)) {
        struct node_words w = {.start = {.dir = s->folder.fd}};

        node_words_cas(cas->program, s->wishes.cas, s->founds, &w);
        s->founds = false;
        service_start(cas, &w);
    }
    /* The LAS waits for the CAS's CA, and until the policy names the programs of now. */
    if (s->has_las && service_is_due(las) && s->cas.is_up && s->adopted) {
        struct node_words w = {.start = {.dir = s->folder.fd}};

        node_words_las(las->program, s->wishes.cas, "las.local", &w);
        service_start(las, &w);
    }
}

/* ---- measurements ---- */

/* Programs that were built anew since have other measurements. The owner's other rules stay as he
 * wrote them. */
static enum err renew_policy(struct supervisor *s, const struct found_measured *now,
                             const char *former_text, struct explain *why)
{
    struct found_measured former;
    uint8_t *policy = NULL;
    size_t n = 0;
    char *next = NULL, *measured = found_measured_format(now);
    json_t *answer = NULL;
    enum err err = ERR_IO;

    (void)snprintf(why->text, sizeof(why->text),
                   "policy.yaml does not name the programs that this machine has now; name them, "
                   "see 'avocado measure'");
    if (slurp_at(s->folder.fd, "policy.yaml", POLICY_MAX, &policy, &n) == SLURP_OK &&
        found_measured_parse(former_text, &former)) {
        next = found_policy_renew((const char *)policy, &former, now);
    }
    if (next != NULL && measured != NULL) {
        err =
            supervisor_cas_call(s, "/v1/policy", json_pack("{s:s}", "policy", next), &answer, why);
    }
    if (err == OK) {
        node_log("info", "the programs were built anew: the policy names the new ones");
        json_decref(answer);
        err = replace_file(s->folder.fd, "policy.yaml", 0600, next, strlen(next)) &&
                      replace_file(s->folder.fd, "measured", 0644, measured, strlen(measured))
                  ? OK
                  : ERR_IO;
    }
    free(next);
    free(policy);
    free(measured);
    return err;
}

void supervisor_service_measure(struct supervisor *s)
{
    struct found_measured now;
    struct explain why = {{0}};
    char *text = NULL;
    uint8_t *former = NULL;
    size_t n = 0;
    enum err err = found_measure(enclave_is_chosen(s->folder.fd), &now, &why);

    if (err == OK) {
        text = found_measured_format(&now);
    }
    if (text != NULL && slurp_at(s->folder.fd, "measured", MEASURED_MAX, &former, &n) == SLURP_OK &&
        strcmp((const char *)former, text) != 0) {
        err = renew_policy(s, &now, (const char *)former, &why);
    }
    if (err != OK) {
        node_log("error", "%s", why.text);
    }
    free(former);
    free(text);
}
