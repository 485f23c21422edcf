// SPDX-License-Identifier: Apache-2.0
/* Shows and accepts the values that are known only after a VM has booted (ADR 296). Only the
 * registers in cloud_platform.firmware are read here, so none of the image's can be offered. */
#include "cli/attest/firmware_check.h"
#include "cli/owner/cloud.h"
#include "cli/owner/vms.h"
#include "os/json_field.h"

#include <stdlib.h>
#include <strings.h>
#include <time.h>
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

/* `old` has the items of --accept-firmware that old processors need. */
static void print_review(const struct vms *v, const struct found_values *all, const json_t *old)
{
    const struct cloud_platform *p = v->home->cloud;

    cli_print("%d of %u VMs gave fresh evidence that %s vouches for, and report the release's "
              "image.\nTheir processors have these security versions:\n\n",
              __builtin_popcount(vms_attested(v)), vms_count(v),
              p->kind == ATTEST_SNP ? "AMD" : "Intel");
    old_firmware_print_versions(v);
    if (json_object_size(old) > 0) {
        old_firmware_print_effect(v, old);
    }
    if (all->new_n > 0) {
        cli_print("\nNo release can name these values of the provider's:\n\n");
        print_values(v, all);
        cli_print(
            "\n%s\nA value that is NOT VERIFIED comes from whoever answered at that address.\n",
            p->vtpm == ATTEST_VTPM_HOST
                ? "You trust the provider: it runs these TPMs, so it can admit any program."
                : "You trust this firmware: it measures the image, and could read your data.");
    }
    (void)fflush(stdout);
}

static enum err ask_owner(bool has_new_values, bool has_old_firmware, struct explain *why)
{
    char answer[16] = "";

    (void)fprintf(stderr, "Accept %s%s%s? [y/N] ", has_old_firmware ? "the old firmware" : "",
                  has_old_firmware && has_new_values ? " and " : "",
                  has_new_values ? "the new values" : "");
    if (fgets(answer, sizeof(answer), stdin) != NULL &&
        (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0)) {
        return OK;
    }
    explain(why, "you have not accepted the firmware, so the policy still refuses it");
    return ERR_POLICY;
}

/* Tells the value of --accept-firmware that accepts exactly what the review shows. */
static void offer_option(struct vms *v, const struct found_values *all, json_t *old)
{
    const char *item, *separator = "";
    const json_t *unused;
    char *option = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&option, &n);

    if (f == NULL) {
        return;
    }
    json_object_foreach(old, item, unused)
    {
        (void)fprintf(f, "%s%s", separator, item);
        separator = ",";
    }
    for (size_t i = 0; i < all->n; i++) {
        if (all->at[i].is_new) {
            (void)fprintf(f, "%s%s", separator, all->at[i].value.hex);
            separator = ",";
        }
    }
    if (fclose(f) == 0) {
        vms_add_detail(v, "accept_firmware", json_string(option));
        if (!v->cli->json) {
            cli_print("\nThis option accepts all of the above:\n  --accept-firmware %s\n", option);
            (void)fflush(stdout);
        }
    }
    free(option);
}

/* Rates the new values. *refused describes the first that the option does not cover. POLICY */
static enum err check_values(const struct vms *v, struct found_values *all, struct explain *refused,
                             struct explain *why)
{
    for (struct found_value *f = all->at; f < all->at + all->n; f++) {
        if (f->is_new) {
            firmware_check(v->home->cloud, &f->value);
        }
        if (f->value.rating == FIRMWARE_UNSAFE) {
            explain(why, "the %s of VM %d cannot be accepted (%s); replace that VM", f->value.name,
                    __builtin_ctz(f->vms) + 1, f->value.finding.text);
            return ERR_POLICY;
        }
        if (f->is_new && refused->text[0] == '\0' &&
            !firmware_option_accepts(v->accept_firmware, &f->value)) {
            explain(refused, "%s %s (%s)", f->value.name, f->value.hex, f->value.finding.text);
        }
    }
    return OK;
}

/* Returns the items that all VMs need. If the option lacks any, *refused describes one. */
static json_t *check_versions(const struct vms *v, struct explain *refused)
{
    json_t *all = json_object();

    for (uint32_t i = 0; i < vms_count(v); i++) {
        json_t *items = old_firmware_items(v, i);
        const json_t *unused;
        const char *item;

        json_object_foreach(items, item, unused)
        {
            if (refused->text[0] == '\0' && !firmware_option_covers(v->accept_firmware, item)) {
                explain(refused, "%s of VM %u", item, i + 1);
            }
        }
        (void)json_object_update_new(all, items);
    }
    return all;
}

static enum err get_consent(struct vms *v, const struct found_values *all, json_t *old,
                            const struct explain *refused, struct explain *why)
{
    if ((all->new_n > 0 || json_object_size(old) > 0) && !v->cli->json) {
        print_review(v, all, old);
    }
    if (refused->text[0] == '\0') {
        return OK;
    }
    if (v->accept_firmware == NULL && !v->cli->json && isatty(STDIN_FILENO)) {
        return ask_owner(all->new_n > 0, json_object_size(old) > 0, why);
    }
    offer_option(v, all, old);
    explain(
        why, "%s. Not accepted: %s",
        v->accept_firmware == NULL
            ? "the VMs' firmware needs your consent; repeat this on a terminal, or give "
              "--accept-firmware as this command has printed it"
            : "--accept-firmware does not cover the VMs' firmware; add the items that you trust",
        refused->text);
    return ERR_POLICY;
}

enum err firmware_confirm(struct vms *v, struct explain *why)
{
    struct explain refused = {""};
    struct found_values all;
    json_t *old;
    enum err err;

    collect(v, &all);
    TRY(check_values(v, &all, &refused, why));
    old = check_versions(v, &refused);
    err = get_consent(v, &all, old, &refused, why);
    v->accepts_old_firmware = err == OK && json_object_size(old) > 0;
    json_decref(old);
    return err;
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

enum err firmware_admit(const struct vms *v, const struct cas_link *cas, bool prunes,
                        struct explain *why)
{
    const bool relaxes = v->accepts_old_firmware && old_firmware_is_refused(v);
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
    if (!relaxes && all.new_n == 0 && (!prunes || count_in_policy(g) == all.n)) {
        return OK;
    }
    if (relaxes) {
        TRY(old_firmware_admit(v, why));
    }
    registers = registers_of(&all);
    err = cloud_policy_set(g, registers, !prunes, why);
    if (err == OK) {
        err = cas == NULL ? owner_policy_store(g, why) : owner_policy_send(g, cas, &answer, why);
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
    if (g->policy->emergency.until_s > (uint64_t)time(NULL)) {
        cli_print(" --allow-emergency");
    }
}

/* ---- avocado owner firmware ---- */

static json_t *list_versions(const struct vms *v)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < vms_count(v); i++) {
        (void)json_array_append_new(list, old_firmware_describe(v->at[i].machine));
    }
    return list;
}

static void report(const struct vms *v, bool is_in_force)
{
    struct found_values all;

    collect(v, &all);
    if (v->cli->json) {
        cli_json_print(json_pack("{s:s,s:I,s:b,s:o,s:o}", "status", "OK", "policy",
                                 (json_int_t)v->home->policy->version, "in_force", is_in_force,
                                 "firmware", registers_of(&all), "vms", list_versions(v)));
        return;
    }
    cli_print("The %s accepts the firmware of all VMs:\n",
              is_in_force ? "cluster" : "folder's policy");
    old_firmware_print_versions(v);
    print_values(v, &all);
    cli_print("For 'avocado verify', these are all values of the policy:\n ");
    firmware_print_option(v->home);
    cli_print("\n");
}

/* One VM that is down must not keep the owner from accepting the firmware of another. */
static enum err review(struct vms *v, const struct cas_link *cas, bool prunes, struct explain *why)
{
    struct explain cause = {{0}};
    enum err err = cas == NULL ? OK : owner_policy_fetch(v->home, cas, &cause);

    if (err != OK) {
        explain(why, "%s%s", cause.text,
                err == ERR_UNAVAILABLE ? "; 'avocado recover' also asks about new firmware" : "");
        return err;
    }
    err = vms_attest_all(v, cas_link_wait_ms(CAS_LINK_TIMEOUT), &cause);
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
    struct cas_link cas;
    enum err err;

    TRY(owner_home_open(v->home, k->dir, why));
    if (v->home->cloud == NULL || v->home->cloud->firmware[0] == NULL) {
        explain(why, "this cluster has no firmware of a cloud; see docs/operate/firmware.md");
        return ERR_USAGE;
    }
    TRY(owner_home_set_address(v->home, k->via, why));
    if (k->is_offline || !owner_home_is_bootstrapped(k->dir)) {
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
    const int code = err == OK ? CLI_OK : vms_fail_err(&v, err, why.text);

    vms_free(&v);
    owner_home_close(&g);
    return code;
}
