// SPDX-License-Identifier: Apache-2.0
/* avocado owner diagnose, and the same findings when a bootstrap fails. */
#include "cli/owner/diagnosis.h"

#include "cli/attest/event_diff.h"
#include "cli/owner/cloud.h"
#include "os/json_field.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>

/* ---- one VM ---- */

/* Asks the process that has sent the evidence. A member of the CAS that has a state has no such
 * route. */
static json_t *fetch_logs(const struct vms *v, uint32_t i)
{
    const struct cas_link_ask ask = {"GET", "/v1/event-logs", NULL, CAS_LINK_POLL_MS};
    struct owner_home *g = v->home;
    struct explain unused;
    json_t *logs = NULL;

    if (https_peer_parse(vms_address(v, i), &g->cas.at, &unused) == OK) {
        g->cas.at.key_hash = v->at[i].key_hash;
        if (cas_link_call(&g->cas, &ask, &logs, &unused) != OK) {
            json_decref(logs);
            logs = NULL;
        }
    }
    g->cas.at = (struct https_peer){0};
    return logs;
}

/* Adds "register" and the result of event_diff to the failure of a register. */
static void add_events(const struct vms *v, uint32_t i, const json_t *logs, json_t *failure)
{
    const char *found = field_text(failure, "found"); /* "NAME is VALUE" */
    char name[ATTEST_REGISTER_LEN + 1], *list = diagnosis_read_lists(v->home->dir);
    json_t *accepted = cloud_policy_registers(v->home, CAS_ROLE_CAS);
    struct event_diff d = {.name = name,
                           .list = list == NULL ? "" : list,
                           .cloud = v->home->cloud->cloud,
                           .accepted = accepted};
    const char *encoded;
    uint8_t *log;
    size_t n = 0;

    (void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(found, " "), found);
    d.quoted = field_text(json_object_get(v->at[i].machine, "fields"), name);
    encoded = field_text(logs, strncmp(name, "pcr", 3) == 0 ? "tpm" : "tdx");
    log = evidence_unbase64(encoded, strlen(encoded), &n);
    d.log = (struct bytes){log, log == NULL ? 0 : n};
    if (d.quoted[0] != '\0') {
        (void)json_object_set_new(failure, "register", json_string(name));
        (void)json_object_update_new(failure, event_diff(&d));
    }
    free(log);
    free(list);
    json_decref(accepted);
}

static json_t *examine_vm(const struct vms *v, uint32_t i, const json_t *logs)
{
    const struct vm *vm = &v->at[i];
    json_t *failures = vm->failures == NULL ? json_array() : json_deep_copy(vm->failures);
    json_t *findings, *failure;
    size_t k;

    json_array_foreach(failures, k, failure)
    {
        if (field_is(failure, "rule", attest_rule_name(ATTEST_RULE_MEASUREMENT))) {
            add_events(v, i, logs, failure);
        }
    }
    findings = json_pack("{s:i,s:s,s:s,s:s*,s:o,s:O*}", "vm", (int)i + 1, "address",
                         vms_address(v, i), "status", vm->err == OK ? "OK" : err_name(vm->err),
                         "error", vm->err == OK ? NULL : vm->why.text, "failures", failures,
                         "machine", vm->machine);
    if (vm->machine != NULL && v->home->cloud->kind != ATTEST_SOFTWARE) {
        (void)json_object_update_new(findings, old_firmware_describe(vm->machine));
    }
    return findings;
}

/* ---- all VMs ---- */

/* A wrong prediction of RTMR1 can give different values, but the same event differs in each. */
static bool has_same_failure(const json_t *vm, const json_t *wanted)
{
    const json_t *failure;
    size_t i;

    json_array_foreach(json_object_get(vm, "failures"), i, failure)
    {
        if (field_is(failure, "register", field_text(wanted, "register")) &&
            (field_is(failure, "found", field_text(wanted, "found")) ||
             json_equal(json_object_get(failure, "logged"), json_object_get(wanted, "logged")))) {
            return true;
        }
    }
    return false;
}

/* Returns a register that is wrong in the same way on all VMs, or NULL. */
static const char *find_common_register(const json_t *vms)
{
    const json_t *failure;
    size_t i;

    json_array_foreach(json_object_get(json_array_get(vms, 0), "failures"), i, failure)
    {
        bool is_common = !field_is(failure, "register", "");

        for (size_t k = 1; k < json_array_size(vms); k++) {
            is_common &= has_same_failure(json_array_get(vms, k), failure);
        }
        if (is_common) {
            return field_text(failure, "register");
        }
    }
    return NULL;
}

static void add_advice(const struct vms *v, const json_t *vms, json_t *advice)
{
    const char *common = find_common_register(vms);
    unsigned unreachable = 0;

    if (common != NULL) {
        (void)json_array_append_new(
            advice,
            json_sprintf("All VMs show the same unexpected %s, so the release's prediction is "
                         "probably wrong, and new VMs would be refused too. Check that the VMs "
                         "boot the image of the list that you have accepted. If they do, report "
                         "this as a bug, with the file of 'avocado owner diagnose'.",
                         common));
        return;
    }
    for (uint32_t i = 0; i < vms_count(v); i++) {
        unreachable |= (unsigned)v->at[i].is_unreachable << i;
        if (v->at[i].err == ERR_AUTH && v->at[i].evidence != NULL) {
            (void)json_array_append_new(
                advice, json_sprintf("'avocado owner replace %u' creates VM %u anew, with the "
                                     "configured image and perhaps on another host.",
                                     i + 1, i + 1));
        }
    }
    if (unreachable == vms_all(v)) {
        (void)json_array_append_new(
            advice, json_string("No VM can be reached, so check the route from this machine to "
                                "their network first (docs/operate/clouds/troubleshooting.md)."));
    } else if (unreachable != 0) {
        (void)json_array_append_new(
            advice, json_string("Another VM can be reached, so the route to their network works. "
                                "A VM that cannot is probably off, or has no address yet."));
    }
}

/* ---- printing ---- */

static void print_failure(const json_t *failure)
{
    const json_t *event;
    size_t i;

    cli_print("  rule %s: %s; wanted is %s\n", field_text(failure, "rule"),
              field_text(failure, "found"), field_text(failure, "wanted"));
    if (!field_is(failure, "finding", "")) {
        cli_print("    %s\n", field_text(failure, "finding"));
    }
    if (!field_is(failure, "logged", "")) {
        cli_print("      logged:   %s\n      expected: %s\n", field_text(failure, "logged"),
                  field_text(failure, "expected"));
        return;
    }
    json_array_foreach(json_object_get(failure, "events"), i, event)
    {
        cli_print("      %s\n", json_string_value(event));
    }
}

static void print_vm(const json_t *vm)
{
    const json_t *failures = json_object_get(vm, "failures"), *failure;
    size_t i;

    if (!field_is(vm, "error", "") &&
        (json_array_size(failures) == 0 || !field_is(vm, "status", err_name(ERR_AUTH)))) {
        cli_print("%s\n", field_text(vm, "error"));
        return;
    }
    cli_print("VM %d at %s %s\n", (int)field_number(vm, "vm"), field_text(vm, "address"),
              json_array_size(failures) == 0 ? "has genuine evidence of an accepted image."
                                             : "fails these rules:");
    json_array_foreach(failures, i, failure)
    {
        print_failure(failure);
    }
}

static void print_findings(const json_t *vms, const json_t *advice)
{
    const json_t *each;
    size_t i;

    cli_print("\n");
    json_array_foreach(vms, i, each)
    {
        print_vm(each);
    }
    json_array_foreach(advice, i, each)
    {
        cli_print("\n%s\n", json_string_value(each));
    }
}

/* ---- the whole ---- */

/* The rules are in the form that the CAS shows to anyone. The policy's text may have secrets. */
static bool save_summary(const struct vms *v, json_t *vms, json_t *advice)
{
    const struct owner_home *g = v->home;
    char now[32];
    json_t *summary =
        json_pack("{s:s,s:s,s:s,s:b,s:o,s:O,s:O}", "release", avo_version(), "time",
                  attest_time_format((uint64_t)time(NULL), now), "cloud", g->cloud->cloud,
                  "bootstrapped", owner_home_is_bootstrapped(g->dir), "rules",
                  cas_evidence_rules_json(&g->policy->role[CAS_ROLE_CAS].evidence), "vms", vms,
                  "advice", advice);
    const bool is_saved = diagnosis_save_summary(g->dir, summary);

    json_decref(summary);
    return is_saved;
}

bool diagnosis_run(struct vms *v)
{
    json_t *vms = json_array(), *advice = json_array();
    const char *dir = v->home->dir;
    int error = 0;

    for (uint32_t i = 0; i < vms_count(v); i++) {
        const struct vm *vm = &v->at[i];
        json_t *logs = vm->evidence == NULL ? NULL : fetch_logs(v, i);
        json_t *findings = examine_vm(v, i, logs);

        /* A silent VM keeps its earlier files, so that they outlast its deletion. */
        if (vm->evidence != NULL &&
            !diagnosis_save_vm(dir, i, &(struct diagnosis_vm){vm->evidence, logs, findings})) {
            error = errno;
        }
        (void)json_array_append_new(vms, findings);
        json_decref(logs);
    }
    add_advice(v, vms, advice);
    if (!save_summary(v, vms, advice)) {
        error = errno;
    }
    if (!v->cli->json) {
        print_findings(vms, advice);
        if (error == 0) {
            cli_print("\nThese findings, the evidence and the event logs are in %s/diagnosis.\n",
                      dir);
        }
        (void)fflush(stdout);
    }
    if (error != 0) {
        cli_error("warning: cannot write into %s/diagnosis: %s", dir, strerror(error));
    }
    vms_add_detail(v, "vms", vms);
    vms_add_detail(v, "advice", advice);
    return error == 0;
}

/* ---- avocado owner diagnose ---- */

static enum err run(struct vms *v, const struct owner_command *k, struct explain *why)
{
    char archive[OWNER_PATH_MAX];

    TRY(owner_home_open(v->home, k->dir, why));
    if (v->home->cloud == NULL) {
        explain(why, "this command is for a folder of 'avocado owner init --cloud'; see 'avocado "
                     "status' and 'avocado doctor'");
        return ERR_USAGE;
    }
    TRY(owner_home_set_address(v->home, k->via, why));
    (void)vms_attest_all(v, v->cli->timeout_ms, why);
    if (!diagnosis_run(v)) {
        explain(why, "the diagnosis is not packed; make %s writable, and repeat this", k->dir);
        return ERR_IO;
    }
    if (!diagnosis_pack(k->dir, owner_home_path(k->dir, "diagnosis.tar", archive))) {
        explain(why, "cannot write %s/diagnosis.tar: %s", k->dir, strerror(errno));
        return ERR_IO;
    }
    if (v->cli->json) {
        json_t *result = json_pack("{s:s}", "status", "OK");

        cli_json_bytes(result, "file", archive, strlen(archive));
        (void)json_object_update(result, v->details);
        cli_json_print(result);
    } else {
        cli_print("For a bug report, send %s. It has no key and no password.\n", archive);
    }
    return OK;
}

int owner_diagnose(const struct cli *c, const struct owner_command *k)
{
    struct owner_home g = {0};
    struct vms v = {.cli = c, .home = &g};
    struct explain why = {{0}};
    const enum err err = run(&v, k, &why);

    vms_free(&v);
    owner_home_close(&g);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
