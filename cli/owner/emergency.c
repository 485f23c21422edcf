// SPDX-License-Identifier: Apache-2.0
/* avocado owner emergency: admits demoted firmware in every role, for a limited time. CAS-13 */
#include "cli/owner/owner_home.h"

#include "admin/owner.h"
#include "admin/policy_edit.h"
#include "admin/roster_report.h"
#include "admin/utf.h"
#include "cli/commands.h"
#include "cli/owner/emergency_rules.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { RETRY_US = 250000 };

struct emergency {
    struct cli *cli;
    struct owner owner;
    const char *duration, *reason;
    bool ends, is_offline, allows_unknown_advisories;
    char until[32];
    char file[OWNER_PATH_MAX]; /* the folder's policy.yaml; empty if there is no folder */

    struct cas_link cas;
    char *policy;
    json_t *health, *firmware, *rules, *answer;
    struct explain silence; /* Why a machine has not shown its firmware. */
};

static const char *check_options(struct emergency *e)
{
    uint32_t seconds = 0;

    if (e->is_offline && owner_folder(&e->owner) == NULL) {
        return "--offline changes the owner's folder; give --dir instead of --cas";
    }
    if (e->ends) {
        return e->duration == NULL && e->reason == NULL && !e->allows_unknown_advisories
                   ? NULL
                   : "--end takes no --for, --reason or --allow-unknown-advisories";
    }
    if (e->duration == NULL || e->reason == NULL) {
        return "say how long and why, as in --for 7d --reason 'firmware comes on Friday'; or give "
               "--end";
    }
    if (!cas_policy_read_time(e->duration, &seconds) ||
        seconds > CAS_EMERGENCY_DAYS_MAX * UINT32_C(86400)) {
        return "--for takes a number with s, m, h or d, from 10s to 30d; repeat the command to "
               "extend an emergency";
    }
    if (e->reason[0] == '\0' || strlen(e->reason) > CAS_REASON_LEN) {
        return "--reason takes 1 to 200 bytes, which go into the audit log";
    }
    if (utf8_bad_line((const uint8_t *)e->reason, strlen(e->reason)) != 0) {
        return "--reason must be text in UTF-8";
    }
    (void)attest_time_format((uint64_t)time(NULL) + seconds, e->until);
    return NULL;
}

static enum err ask(const struct emergency *e, const char *path, json_t *body, json_t **ret,
                    struct explain *why)
{
    const struct cas_link_ask request = {body == NULL ? "GET" : "POST", path, body,
                                         CAS_LINK_TIMEOUT};
    struct explain flaw = {{0}};
    const enum err err = cas_link_call(&e->cas, &request, ret, &flaw);

    explain(why, "%s%s", flaw.text,
            err == ERR_UNAVAILABLE ? "; to prepare 'avocado recover', add --offline" : "");
    return err;
}

/* This command often follows a power cut or a recovery, while the CAS is still starting. */
static enum err await_health(struct emergency *e, struct explain *why)
{
    const uint64_t deadline_ms = clock_now_ms() + cas_link_wait_ms(CAS_LINK_TIMEOUT);
    enum err err;

    while ((err = ask(e, "/v1/health", NULL, &e->health, why)) == ERR_UNAVAILABLE &&
           clock_now_ms() < deadline_ms) {
        (void)usleep(RETRY_US);
    }
    return err;
}

static enum err read_policy(struct emergency *e, struct explain *why)
{
    json_t *in_force = NULL;

    if (e->is_offline) {
        return owner_read_text(e->file, &e->policy, why);
    }
    TRY(await_health(e, why));
    TRY(ask(e, "/v1/policy", NULL, &in_force, why));
    e->policy = policy_edit_next(field_text(in_force, "text"));
    json_decref(in_force);
    explain(why, "cannot raise the policy's version; use 'avocado policy edit'");
    return e->policy == NULL ? ERR_USAGE : OK;
}

/* Returns NULL if nothing is known of the machines. */
static json_t *learn_firmware(struct emergency *e, const struct cas_policy *policy)
{
    char path[OWNER_PATH_MAX], via[CAS_ADDRESS_MAX] = "";

    if (!e->is_offline) {
        return json_incref(json_object_get(e->health, "firmware"));
    }
    (void)slurp_into(AT_FDCWD, owner_home_path(owner_folder(&e->owner), "cas/address", path), via,
                     sizeof(via));
    via[strcspn(via, "\r\n")] = '\0';
    return emergency_ask_machines(policy, via, &e->silence);
}

/* Sets e->rules, unless the emergency is to end. */
static enum err choose_rules(struct emergency *e, struct explain *why)
{
    struct cas_policy *policy = NULL;
    bool has_effect;

    if (cas_policy_parse(e->policy, strlen(e->policy), &policy, why) != OK) {
        return ERR_USAGE;
    }
    if (e->ends) {
        has_effect = policy->emergency.until_s != 0;
        explain(why, "the policy has no emergency");
    } else {
        e->firmware = learn_firmware(e, policy);
        e->rules = emergency_rules(policy, e->firmware);
        has_effect = json_object_size(e->rules) > 0 &&
                     (e->firmware == NULL || json_array_size(e->firmware) > 0);
        explain(
            why,
            "no machine is known to have firmware that the policy refuses, so there is nothing to "
            "relax; to admit another machine, write the emergency into the policy "
            "(docs/reference/policy.md), or in a cloud run 'avocado owner firmware'");
    }
    cas_policy_free(policy);
    return has_effect ? OK : ERR_POLICY;
}

static enum err check_advisories(const struct emergency *e, struct explain *why)
{
    if (e->allows_unknown_advisories || !emergency_rules_are_unlimited(e->rules)) {
        return OK;
    }
    explain(why,
            "this emergency would admit firmware with any published flaw, which needs "
            "--allow-unknown-advisories, because %.300s",
            e->firmware == NULL && e->silence.text[0] != '\0'
                ? e->silence.text
                : "the machines' advisories are not all known, or too many to list");
    return ERR_POLICY;
}

static enum err apply(struct emergency *e, struct explain *why)
{
    TRY(read_policy(e, why));
    TRY(choose_rules(e, why));
    TRY(check_advisories(e, why));
    TRY(emergency_write(&e->policy, &(struct emergency_block){e->until, e->reason, e->rules}, why));
    if (!e->is_offline) {
        TRY(ask(e, "/v1/policy", json_pack("{s:s}", "policy", e->policy), &e->answer, why));
    }
    /* `avocado recover` judges a member of the CAS by this copy. */
    if (access(e->file, F_OK) == 0 &&
        !replace_file(AT_FDCWD, e->file, 0600, e->policy, strlen(e->policy))) {
        explain(why, "cannot write %s: %s; repeat this command with --offline", e->file,
                strerror(errno));
        return ERR_IO;
    }
    return OK;
}

static void report(const struct emergency *e)
{
    if (e->cli->json) {
        cli_json_print(json_pack("{s:s,s:b,s:O*,s:s?,s:O*,s:O*}", "status", "OK", "in_force",
                                 !e->is_offline, "policy", json_object_get(e->answer, "policy"),
                                 "emergency_until", e->ends ? NULL : e->until, "rules", e->rules,
                                 "firmware", json_object_get(e->answer, "firmware")));
        return;
    }
    if (e->is_offline) {
        cli_print("%s is changed. %s\n%s", e->file,
                  owner_home_is_bootstrapped(owner_folder(&e->owner))
                      ? "After 'avocado recover', repeat this without --offline."
                      : "'avocado owner bootstrap' puts it in force.",
                  e->ends ? "" : "Check that your machines need what it admits:\n");
    } else if (e->ends) {
        cli_print("The emergency has ended.\n");
    } else {
        cli_print("Until %s the cluster admits demoted firmware, which may have known flaws:\n",
                  e->until);
    }
    emergency_rules_print(e->rules);
    roster_print(e->answer, ROSTER_FIRMWARE_REFUSED, ROSTER_FIRMWARE_EXCUSED);
}

static int run(struct emergency *e)
{
    const char *mistake = check_options(e);
    struct explain why = {{0}};
    enum err err;
    int code;

    if (mistake != NULL) {
        return cli_fail(e->cli, CLI_USAGE, "USAGE", "%s", mistake);
    }
    if (owner_folder(&e->owner) != NULL) {
        (void)owner_home_path(owner_folder(&e->owner), "policy.yaml", e->file);
    }
    code = e->is_offline ? CLI_OK : owner_open(e->cli, &e->owner, &e->cas);
    if (code != CLI_OK) {
        return code;
    }
    err = apply(e, &why);
    if (err == OK) {
        report(e);
    }
    cas_link_close(&e->cas);
    json_decref(e->health);
    json_decref(e->firmware);
    json_decref(e->rules);
    json_decref(e->answer);
    free(e->policy);
    return err == OK ? CLI_OK : cli_fail_err(e->cli, err, why.text);
}

int owner_emergency(struct cli *c, int argc, char **argv)
{
    enum { OWN_OPTIONS = 5 };
    struct emergency e = {.cli = c};
    struct option_spec specs[OWN_OPTIONS + OWNER_OPTIONS + 1] = {
        TEXT_OPTION("for", "TIME", &e.duration, "how long it lasts, such as 7d; at most 30d"),
        TEXT_OPTION("reason", "TEXT", &e.reason, "why, for the audit log"),
        FLAG_OPTION("allow-unknown-advisories", &e.allows_unknown_advisories,
                    "admit any advisory if those of the machines are not all known"),
        FLAG_OPTION("end", &e.ends, "end the emergency now"),
        FLAG_OPTION("offline", &e.is_offline,
                    "change only the folder's policy, before a bootstrap or recovery"),
    };
    int rest, code;

    owner_options(&e.owner, specs + OWN_OPTIONS);
    if (!cli_parse(c, &(struct cli_line){"owner", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    return run(&e);
}
