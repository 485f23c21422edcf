// SPDX-License-Identifier: Apache-2.0
/* avocado owner settings: tells how to start the hosts. Nothing here is secret. */
#include "cli/owner/owner_home.h"

#include "os/json_field.h"
#include "os/replace.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <stdlib.h>

struct settings {
    char cas[CAS_GUESTS_MAX * (CAS_GUEST_ADDRESS_LEN + 1)];
    char owner[OWNER_FINGERPRINT_SIZE];
    json_t *command;   /* that starts the hosts; NULL for guests without a module */
    json_t *user_data; /* of guests that run all roles; otherwise NULL */
};

static const char user_data_file[] = "user-data.txt";

/* A module makes the user data itself. Without one, it is written into the folder. */
static enum err describe_host_guests(const struct owner_home *g, struct settings *s,
                                     struct explain *why)
{
    const json_t *cloud = json_object_get(g->settings, "cloud");
    char path[OWNER_PATH_MAX], quoted[CLI_QUOTED_MAX], bucket[320] = "", balancer[64] = "";

    if (cloud != NULL) {
        (void)snprintf(bucket, sizeof(bucket), "bucket-endpoint=%s\n",
                       field_text(cloud, "bucket_endpoint"));
    }
    if (field_is(cloud, "name", "google")) {
        (void)snprintf(balancer, sizeof(balancer), "balancer=%s\n", field_text(cloud, "balancer"));
    }
    s->user_data = json_sprintf("role=host\ncas=%s\nowner=%s\ndisk=auto\n%s%s", s->cas, s->owner,
                                balancer, bucket);
    if (!field_is(cloud, "tofu_dir", "")) {
        const char *dir = cli_quote(field_text(cloud, "tofu_dir"), quoted);

        s->command = json_sprintf("tofu -chdir=%s init && tofu -chdir=%s apply", dir, dir);
    } else if (!replace_file(AT_FDCWD, owner_home_path(g->dir, user_data_file, path), 0644,
                             json_string_value(s->user_data), json_string_length(s->user_data))) {
        explain(why, "cannot write %s: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

static enum err describe(const struct owner_home *g, struct settings *s, struct explain *why)
{
    char path[OWNER_PATH_MAX], quoted[CLI_QUOTED_MAX];
    struct kubernetes_names names;
    int n = 0;

    TRY(owner_fingerprint(g->cas.cert, s->owner, why));
    for (uint32_t i = 0; i < g->policy->guests_n; i++) {
        n += snprintf(s->cas + n, sizeof(s->cas) - (size_t)n, i == 0 ? "%s" : ",%s",
                      g->policy->guest[i]);
    }
    if (owner_home_has_host_guests(g)) {
        return describe_host_guests(g, s, why);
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

    if (s->user_data != NULL && s->command != NULL) {
        cli_print(
            "Create the VMs with OpenTofu or Terraform, which need none of your keys:\n  %s\n",
            json_string_value(s->command));
    } else if (s->user_data != NULL) {
        cli_print("Start each guest with a data disk and these settings, which are also in\n"
                  "%s/%s; none is secret:\n\n%s\n",
                  g->dir, user_data_file, json_string_value(s->user_data));
    } else if (s->command == NULL) {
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
        json_t *o = json_pack("{s:s,s:s,s:s,s:O*,s:O*}", "status", "OK", "cas", s.cas, "owner",
                              s.owner, "command", s.command, "user_data", s.user_data);

        (void)owner_home_path(dir, "ca.crt", ca);
        cli_json_bytes(o, "ca_file", ca, strlen(ca));
        cli_json_print(o);
    } else if (err == OK) {
        print_text(&g, &s);
    }
    json_decref(s.command);
    json_decref(s.user_data);
    owner_home_close(&g);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
