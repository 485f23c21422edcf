// SPDX-License-Identifier: Apache-2.0
/* Shows and accepts the values that are known only after a VM has booted (ADR 296). Only the
 * registers in cloud_platform.firmware are read here, so none of the image's can be offered. */
#include "cli/attest/firmware_check.h"
#include "cli/owner/cloud.h"
#include "cli/owner/vms.h"
#include "os/json_field.h"

#include <strings.h>
#include <unistd.h>

enum { VALUES_MAX = 2 * CAS_GUESTS_MAX };

/* The distinct values of the attested VMs. */
struct found_values {
    size_t n, new_n;
    struct found_value {
        struct firmware_value value;
        unsigned vms;
        bool is_new;
    } at[VALUES_MAX];
};

static bool is_in_policy(const struct owner_home *g, const struct firmware_value *value)
{
    bool is_accepted = true;

    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        if (g->policy->role[role].given && role != CAS_ROLE_LAS) {
            json_t *registers = cloud_policy_registers(g, role);

            is_accepted &= cloud_registers_have(registers, value->name, value->hex);
            json_decref(registers);
        }
    }
    return is_accepted;
}

static void collect_register(const struct vms *v, const char *name, struct found_values *all)
{
    struct found_value *first = all->at + all->n;

    for (uint32_t i = 0; i < vms_count(v); i++) {
        const char *hex = field_text(v->at[i].registers, name);
        struct found_value *f = first;

        if (hex[0] == '\0') {
            continue;
        }
        while (f < all->at + all->n && strcmp(f->value.hex, hex) != 0) {
            f++;
        }
        if (f == all->at + all->n) {
            *f = (struct found_value){.value = {.name = name, .hex = hex}};
            f->is_new = !is_in_policy(v->home, &f->value);
            all->n++;
            all->new_n += f->is_new;
        }
        f->vms |= 1U << i;
    }
}

static void collect(const struct vms *v, struct found_values *ret)
{
    const struct cloud_platform *p = v->home->cloud;

    ret->n = ret->new_n = 0;
    for (size_t i = 0; p != NULL && p->firmware[i] != NULL; i++) {
        collect_register(v, p->firmware[i], ret);
    }
}

/* ---- consent ---- */

static void print_values(const struct vms *v, const struct found_values *all)
{
    for (const struct found_value *f = all->at; f < all->at + all->n; f++) {
        const bool is_on_all = f->vms == vms_all(v);

        cli_print("  %s, %s, %s", f->value.name, f->is_new ? "new" : "accepted",
                  is_on_all ? "the same on all VMs" : "only on VM");
        for (uint32_t i = 0; !is_on_all && i < vms_count(v); i++) {
            if ((f->vms >> i & 1) != 0) {
                cli_print(" %u%s", i + 1, f->vms >> i > 1 ? "," : "");
            }
        }
        cli_print("\n    %s\n", f->value.hex);
        if (f->is_new) {
            cli_print("    %s\n", f->value.finding.text);
        }
    }
}

static void print_review(const struct vms *v, const struct found_values *all)
{
    const struct cloud_platform *p = v->home->cloud;

    cli_print("%d of %u VMs gave fresh evidence that %s vouches for. Their processors' security\n"
              "versions meet your policy, and they report the release's image.\n"
              "No release can name these values of the provider's:\n\n",
              __builtin_popcount(vms_attested(v)), vms_count(v),
              p->kind == ATTEST_SNP ? "AMD" : "Intel");
    print_values(v, all);
    cli_print("\n%s\nA value that is NOT VERIFIED comes from whoever answered at that address.\n",
              p->vtpm == ATTEST_VTPM_HOST
                  ? "You trust the provider: it runs these TPMs, so it can admit any program."
                  : "You trust this firmware: it measures the image, and could read your data.");
    (void)fflush(stdout);
}

static enum err ask_owner(struct explain *why)
{
    char answer[16] = "";

    (void)fputs("Accept the new values? [y/N] ", stderr);
    if (fgets(answer, sizeof(answer), stdin) != NULL &&
        (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0)) {
        return OK;
    }
    explain(why, "you have not accepted the firmware, so the policy still refuses it");
    return ERR_POLICY;
}

RESULT firmware_confirm(const struct vms *v, struct explain *why)
{
    const struct firmware_value *refused = NULL;
    struct found_values all;

    collect(v, &all);
    for (struct found_value *f = all.at; f < all.at + all.n; f++) {
        if (f->is_new) {
            firmware_check(v->home->cloud, &f->value);
        }
        if (f->value.rating == FIRMWARE_UNSAFE) {
            explain(why, "the %s of VM %d cannot be accepted (%s); replace that VM", f->value.name,
                    __builtin_ctz(f->vms) + 1, f->value.finding.text);
            return ERR_POLICY;
        }
        if (f->is_new && refused == NULL &&
            !firmware_option_accepts(v->accept_firmware, &f->value)) {
            refused = &f->value;
        }
    }
    if (all.new_n > 0 && !v->cli->json) {
        print_review(v, &all);
    }
    if (refused == NULL) {
        return OK;
    }
    if (v->accept_firmware == NULL && !v->cli->json && isatty(STDIN_FILENO)) {
        return ask_owner(why);
    }
    explain(
        why, "%s. Not accepted: %s %s (%s)",
        v->accept_firmware == NULL
            ? "new firmware needs your consent; repeat this on a terminal, or give "
              "--accept-firmware with the new values or 'endorsed'"
            : "--accept-firmware does not cover the new firmware; add the values that you trust",
        refused->name, refused->hex, refused->finding.text);
    return ERR_POLICY;
}

/* ---- the policy ---- */

static size_t count_in_policy(const struct owner_home *g)
{
    json_t *registers = cloud_policy_registers(g, CAS_ROLE_CAS);
    size_t n = 0;

    for (const char *const *name = g->cloud->firmware; *name != NULL; name++) {
        n += json_array_size(json_object_get(registers, *name));
    }
    json_decref(registers);
    return n;
}

static json_t *registers_of(const struct found_values *all)
{
    json_t *registers = json_object();

    for (size_t i = 0; i < all->n; i++) {
        cloud_registers_add(registers, all->at[i].value.name, all->at[i].value.hex);
    }
    return registers;
}

RESULT firmware_admit(const struct vms *v, const struct cas_link *cas, bool prunes,
                      struct explain *why)
{
    struct owner_home *g = v->home;
    json_t *registers, *answer = NULL;
    struct found_values all;
    enum err err;

    collect(v, &all);
    if (g->cloud == NULL || all.n == 0) {
        return OK;
    }
    /* A vTPM's key ends with its instance, so the keys of replaced VMs are always removed. */
    prunes = (prunes || cloud_is_firmware(g->cloud, "vtpm_key")) && vms_attested(v) == vms_all(v);
    if (all.new_n == 0 && (!prunes || count_in_policy(g) == all.n)) {
        return OK;
    }
    registers = registers_of(&all);
    err = cloud_policy_set(g, registers, !prunes, why);
    if (err == OK) {
        err = cas == NULL ? owner_policy_store(g, why)
                          : owner_policy_send(v->cli, g, cas, &answer, why);
    }
    json_decref(answer);
    json_decref(registers);
    return err;
}

void firmware_print_option(const struct owner_home *g)
{
    json_t *registers = g->cloud == NULL ? NULL : cloud_policy_registers(g, CAS_ROLE_CAS);
    const char *name, *separator = " --accept-firmware ";
    const json_t *values;

    json_object_foreach(registers, name, values)
    {
        for (size_t i = 0; cloud_is_firmware(g->cloud, name) && i < json_array_size(values); i++) {
            cli_print("%s%s", separator, json_string_value(json_array_get(values, i)));
            separator = ",";
        }
    }
    json_decref(registers);
}

/* ---- avocado owner firmware ---- */

static void report(const struct vms *v, bool is_in_force)
{
    struct found_values all;

    collect(v, &all);
    if (v->cli->json) {
        cli_json_print(json_pack("{s:s,s:I,s:b,s:o}", "status", "OK", "policy",
                                 (json_int_t)v->home->policy->version, "in_force", is_in_force,
                                 "firmware", registers_of(&all)));
        return;
    }
    cli_print("The %s accepts the firmware of all VMs:\n",
              is_in_force ? "cluster" : "folder's policy");
    print_values(v, &all);
    cli_print("For 'avocado verify', these are all values of the policy:\n ");
    firmware_print_option(v->home);
    cli_print("\n");
}

/* One VM that is down must not keep the owner from accepting the firmware of another. */
static enum err review(struct vms *v, const struct cas_link *cas, bool prunes, struct explain *why)
{
    struct explain cause = {{0}};
    enum err err = cas == NULL ? OK : owner_policy_fetch(v->cli, v->home, cas, &cause);

    if (err != OK) {
        explain(why, "%s%s", cause.text,
                err == ERR_UNAVAILABLE ? "; 'avocado recover' also asks about new firmware" : "");
        return err;
    }
    err = vms_attest_all(v, v->cli->timeout_ms == 0 ? OWNER_ANSWER_MS : v->cli->timeout_ms, &cause);
    TRY(firmware_confirm(v, why));
    TRY(firmware_admit(v, cas, prunes, why));
    if (err != OK) {
        explain(why, "the firmware of only %d VMs is accepted%s. %s",
                __builtin_popcount(vms_attested(v)), prunes ? ", and nothing was removed" : "",
                cause.text);
        return err;
    }
    report(v, cas != NULL);
    return OK;
}

static enum err run(struct vms *v, const struct owner_command *k, struct explain *why)
{
    char ca[OWNER_PATH_MAX];
    struct cas_link cas;
    enum err err;

    TRY(owner_home_open(v->home, k->dir, why));
    if (v->home->cloud == NULL || v->home->cloud->firmware[0] == NULL) {
        explain(why, "this cluster has no firmware of a cloud; see docs/operate/firmware.md");
        return ERR_USAGE;
    }
    TRY(owner_home_set_address(v->home, k->via, why));
    if (k->is_offline || access(owner_home_path(k->dir, "ca.crt", ca), F_OK) != 0) {
        return review(v, NULL, k->prunes, why);
    }
    TRY(owner_home_link(v->home, &cas, why));
    err = review(v, &cas, k->prunes, why);
    cas_link_close(&cas);
    return err;
}

int owner_firmware(const struct cli *c, const struct owner_command *k)
{
    struct owner_home g = {0};
    struct vms v = {.cli = c, .home = &g, .accept_firmware = k->accept_firmware};
    struct explain why = {{0}};
    const enum err err = run(&v, k, &why);

    vms_free(&v);
    owner_home_close(&g);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
