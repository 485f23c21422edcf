// SPDX-License-Identifier: Apache-2.0
/* avocado owner settings: tells how to start the hosts. Nothing here is secret. */
#include "cli/owner/owner_home.h"

#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <stdlib.h>

struct settings {
    char cas[CAS_GUESTS_MAX * (CAS_GUEST_ADDRESS_LEN + 1)];
    char owner[2 * HTTPS_KEY_HASH_LEN + 1];
    json_t *command; /* that starts the hosts; NULL for guests */
};

static enum err describe(const struct owner_home *g, struct settings *s, struct explain *why)
{
    char path[OWNER_PATH_MAX], quoted[CLI_QUOTED_MAX];
    uint8_t hash[HTTPS_KEY_HASH_LEN];
    struct kubernetes_names names;
    int n = 0;

    explain(why, "the owner's key cannot be hashed");
    TRY(https_key_hash(g->cas.cert, hash));
    (void)hex_encode(hash, sizeof(hash), s->owner);
    for (uint32_t i = 0; i < g->policy->guests_n; i++) {
        n += snprintf(s->cas + n, sizeof(s->cas) - (size_t)n, i == 0 ? "%s" : ",%s",
                      g->policy->guest[i]);
    }
    if (field_is(g->settings, "platform", "machines")) {
        s->command = json_sprintf(
            "avocado host %s --owner %s --bundle BUNDLE %s", cli_quote(s->cas, quoted), s->owner,
            owner_home_is_emulated(g) ? "--evidence software:PLATFORM" : "--pcs PCCS_URL");
    } else if (field_is(g->settings, "platform", "kubernetes")) {
        const char *platform = owner_home_is_emulated(g)
                                   ? "attestation.emulation.platformSecret=SECRET,"
                                     "attestation.emulation.seccompProfile=PROFILE"
                                   : "attestation.aesmd.image=AESMD_IMAGE,"
                                     "attestation.aesmd.configMap=AESMD_CONFIG";

        TRY(kubernetes_names_read(field_text(g->settings, "kubernetes"), &names, why));
        TRY(kubernetes_values_write(g, s->owner, why));
        s->command =
            json_sprintf("helm install %s CHART --namespace %s -f %s "
                         "--set image.repository=IMAGE,image.tag=TAG,%s",
                         names.release, names.namespace,
                         cli_quote(owner_home_path(g->dir, "values.yaml", path), quoted), platform);
    }
    return OK;
}

static void print_text(const struct owner_home *g, const struct settings *s)
{
    char quoted[CLI_QUOTED_MAX];

    if (s->command == NULL) {
        cli_print("Start each guest with its role and these settings; none is secret:\n"
                  "  cas=%s\n  owner=%s\n",
                  s->cas, s->owner);
    } else {
        cli_print("%s; nothing in this is secret:\n  %s\n",
                  field_is(g->settings, "platform", "machines") ? "Run on each machine"
                                                                : "Install the chart",
                  json_string_value(s->command));
    }
    cli_print("Then run here:\n  avocado owner bootstrap --dir %s%s\n", cli_quote(g->dir, quoted),
              field_is(g->settings, "platform", "kubernetes") ? " --via HOST:PORT" : "");
}

int owner_print_settings(const struct cli *c, const char *dir)
{
    struct explain why = {{0}};
    struct owner_home g = {0};
    struct settings s = {0};
    char ca[OWNER_PATH_MAX];
    enum err err = owner_home_open(&g, dir, &why);

    if (err == OK) {
        err = describe(&g, &s, &why);
    }
    if (err == OK && c->json) {
        json_t *o = json_pack("{s:s,s:s,s:s,s:O*}", "status", "OK", "cas", s.cas, "owner", s.owner,
                              "command", s.command);

        (void)owner_home_path(dir, "ca.crt", ca);
        cli_json_bytes(o, "ca_file", ca, strlen(ca));
        cli_json_print(o);
    } else if (err == OK) {
        print_text(&g, &s);
    }
    json_decref(s.command);
    owner_home_close(&g);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
