// SPDX-License-Identifier: Apache-2.0
/* Prints what `avocado verify` has proven, and what it cannot prove, as text or JSON. */
#include "admin/roster_report.h"
#include "cli/attest/firmware_check.h"
#include "cli/attest/verify.h"
#include "os/json_field.h"
#include "trusted/cas/policy/cas_amd_fixes.h"

#include <stdio.h>

static bool has_hardware_evidence(const struct verify *v)
{
    return v->is_judged && v->proof.verdict.kind != ATTEST_SOFTWARE;
}

/* With --accept this covers the whole cluster, and otherwise only the CAS. */
static bool is_protected(const struct verify *v)
{
    if (!has_hardware_evidence(v) || v->proof.verdict.debug || v->has_unverified_firmware) {
        return false;
    }
    return v->accept == NULL || (!verify_admits_more(v) && field_flag(v->health, "protected"));
}

static const char *trusted_party(const struct verify *v)
{
    return has_hardware_evidence(v) ? firmware_trusted_party(&v->proof.verdict, v->cloud) : NULL;
}

/* A CAS on Milan may be forged, and deny it. So its evidence and its rules count as well as
 * its word. Returns NULL if nothing points to Milan. */
static const char *milan_warning(const struct verify *v, struct explain *to)
{
    bool admits_milan = !field_is(v->health, "policy_milan", "");
    const json_t *role;
    const char *name;

    json_object_foreach(json_object_get(v->admission, "roles"), name, role)
    {
        const json_t *snp = json_object_get(json_object_get(role, "evidence"), "snp");

        admits_milan |= json_object_get(json_object_get(snp, "products"), "Milan") != NULL;
    }
    if (!admits_milan && !(v->is_judged && v->proof.verdict.product == ATTEST_MILAN)) {
        return NULL;
    }
    cas_milan_explain(to);
    return to->text;
}

static const char *present_fingerprint(const struct verify *v, char to[static INVITE_PIN_LEN + 1])
{
    return verify_fingerprint(v->issuer == NULL ? v->pinned_ca : field_text(v->issuer, "ca"), to);
}

static json_t *list_limits(const struct verify *v)
{
    json_t *list =
        json_pack("[s,s]", "what the owner has admitted before, or will admit later",
                  "who has a client's key or a recovery key; the owner can read all data");

    if (json_array_size(v->cloud_firmware) > 0) {
        (void)json_array_append_new(
            list, json_string("what the provider's firmware does; it measures the image"));
    }
    if (firmware_has_acpi(&v->proof.verdict)) {
        (void)json_array_append_new(
            list, json_string("what the bytecode in a guest's ACPI tables does, if it runs"));
    }
    if (v->fingerprint == NULL && v->ca == NULL) {
        (void)json_array_append_new(
            list, json_string("whose cluster this is; pass the owner's --fingerprint"));
    }
    return list;
}

static json_t *report_json(const struct verify *v)
{
    const char *cluster = field_text(v->health, "cluster");
    char fingerprint[INVITE_PIN_LEN + 1];
    json_t *o =
        json_pack("{s:s,s:s,s:s,s:b,s:O?,s:s*,s:s}", "status", "OK", "cas", v->address, "evidence",
                  v->is_judged ? attest_kind_name(v->proof.verdict.kind) : "none", "protected",
                  is_protected(v), "epoch", json_object_get(v->health, "epoch"), "trusts",
                  trusted_party(v), "fingerprint", present_fingerprint(v, fingerprint));
    struct explain milan;

    cli_json_bytes(o, "cluster", cluster, strlen(cluster));
    if (milan_warning(v, &milan) != NULL) {
        (void)json_object_set_new(o, "policy_milan", json_string(milan.text));
    }
    (void)json_object_set(o, "emergency_until", json_object_get(v->health, "emergency_until"));
    (void)json_object_set(o, "policy_old_firmware",
                          json_object_get(v->health, "policy_old_firmware"));
    (void)json_object_set(o, "exposed_keys", json_object_get(v->health, "exposed_keys"));
    (void)json_object_set(o, "founded_with", v->proof.founded_with);
    (void)json_object_set(o, "cloud_firmware", v->cloud_firmware);
    if (v->accept != NULL) {
        (void)json_object_update_new(o, json_pack("{s:O,s:O,s:O,s:o}", "admission", v->admission,
                                                  "excess", v->admitted.excess, "unchecked",
                                                  v->admitted.unchecked, "not_proven",
                                                  list_limits(v)));
    }
    return o;
}

static void print_founding(const json_t *with)
{
    if (with == NULL) {
        return;
    }
    cli_print("This process founded the cluster, from files with these SHA-256:\n"
              "  %s  policy\n  %s  owner's key\n",
              field_text(with, "policy"), field_text(with, "owner_key"));
    if (field_text(with, "recovery_keys")[0] != '\0') {
        cli_print("  %s  recovery keys, of which it takes %lld\n",
                  field_text(with, "recovery_keys"),
                  (long long)field_number(with, "recovery_need"));
    }
}

static void print_cas(const struct verify *v)
{
    char fingerprint[INVITE_PIN_LEN + 1];
    struct explain milan;

    cli_print("%s is the CAS of cluster %s: %s\n", v->address, field_text(v->health, "cluster"),
              v->is_judged ? "its evidence holds, and is bound to its key and to this moment"
                           : "its certificate is of the CA that you gave");
    if (!v->is_judged) {
        (void)puts(
            "What it runs was not looked at: --accept, --measurement or --policy does that.");
    } else if (!has_hardware_evidence(v)) {
        (void)puts("SOFTWARE, NOT PROTECTED: no hardware vouches for it.");
    } else if (v->proof.verdict.debug) {
        (void)puts("NOT PROTECTED: its host can debug it.");
    }
    if (trusted_party(v) != NULL) {
        cli_print("That trusts %s.\n", trusted_party(v));
    }
    cli_print("The cluster's fingerprint is %s.\n", present_fingerprint(v, fingerprint));
    print_founding(v->proof.founded_with);
    if (!field_is(v->health, "emergency_until", "")) {
        cli_print("EMERGENCY: until %s the cluster admits machines under relaxed rules%s.\n",
                  field_text(v->health, "emergency_until"),
                  verify_admits_more(v) && !v->allows_emergency ? "; see --allow-emergency" : "");
    }
    if (milan_warning(v, &milan) != NULL) {
        cli_print("MILAN ACCEPTED: %s.\n", milan.text);
    }
    roster_print(v->admission != NULL ? v->admission : v->health, ROSTER_FIRMWARE_ANNOUNCED,
                 ROSTER_KEYS_ROTATED);
}

static void print_open_parts(json_t *parts)
{
    const char *name;
    json_t *is_closed;

    json_object_foreach(parts, name, is_closed)
    {
        if (!json_is_true(is_closed)) {
            cli_print("NOT PROTECTED: the cluster's %s.\n", name);
        }
    }
}

static void print_limits(const struct verify *v)
{
    json_t *limits = list_limits(v);
    const json_t *each;
    size_t i;

    cli_print("The cluster admits nothing beyond %s%s.\n", v->accept,
              v->allows_emergency && !field_is(v->health, "emergency_until", "")
                  ? " and the emergency"
                  : "");
    json_array_foreach(v->cloud_firmware, i, each)
    {
        cli_print("%s  %s\n    %s\n    %s\n", i == 0 ? "That list cannot name the firmware:\n" : "",
                  field_text(each, "register"), field_text(each, "value"),
                  field_text(each, "finding"));
    }
    if (v->has_unverified_firmware) {
        (void)puts("NOT PROTECTED for certain: unverified firmware could forge all of this.");
    } else if (is_protected(v)) {
        cli_print("PROTECTED: its replicas, CAS members and gateways run in TEEs.%s\n",
                  milan_warning(v, &(struct explain){{0}}) != NULL
                      ? " That does not hold against the administrator of an AMD Milan."
                      : "");
    } else if (has_hardware_evidence(v)) {
        print_open_parts(json_object_get(v->health, "protected_parts"));
    }
    if (!field_is(v->health, "policy_old_firmware", "")) {
        cli_print("Warning: %s.\n", field_text(v->health, "policy_old_firmware"));
    }
    (void)puts("This does not prove:");
    json_array_foreach(limits, i, each)
    {
        cli_print("  - %s\n", json_string_value(each));
    }
    if (json_array_size(v->admitted.unchecked) > 0) {
        (void)puts("  - which programs these run, if they have joined under an earlier policy:");
    }
    json_array_foreach(v->admitted.unchecked, i, each)
    {
        cli_print("      %s\n", json_string_value(each));
    }
    json_decref(limits);
}

int verify_report_excess(const struct verify *v)
{
    struct explain error;
    const json_t *each;
    json_t *o;
    size_t i;

    explain(&error,
            "the cluster admits more than %s; check that this is the list of its release, or ask "
            "its owner to remove the rest",
            v->accept);
    if (v->cli->json) {
        o = report_json(v);
        (void)json_object_set_new(o, "status", json_string("ADMITS_MORE"));
        cli_json_bytes(o, "error", error.text, strlen(error.text));
        cli_json_print(o);
        return CLI_ADMITS_MORE;
    }
    print_cas(v);
    admission_print(v->admission);
    (void)puts("MORE THAN YOU ACCEPT:");
    json_array_foreach(v->admitted.excess, i, each)
    {
        cli_print("  - %s\n", field_text(each, "message"));
    }
    (void)fflush(stdout);
    return cli_fail(v->cli, CLI_ADMITS_MORE, "ADMITS_MORE", "%s", error.text);
}

void verify_report(const struct verify *v, const struct verify_written *w)
{
    if (v->cli->json) {
        json_t *o = report_json(v);

        verify_files_json(w, o);
        if (v->ca_out != NULL) {
            cli_json_bytes(o, "ca_out", v->ca_out, strlen(v->ca_out));
        }
        cli_json_print(o);
        return;
    }
    print_cas(v);
    if (v->accept != NULL) {
        admission_print(v->admission);
        print_limits(v);
    }
    verify_files_print(w);
    if (v->ca_out != NULL) {
        cli_print("Wrote %s, the CA file for Redis clients.\n", v->ca_out);
    }
}
