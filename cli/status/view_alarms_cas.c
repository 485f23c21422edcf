// SPDX-License-Identifier: Apache-2.0
/* The alarms that rest on the report of the CAS: about the CAS itself, and about disks, backups,
 * zones and machines. Their names appear in JSON, and must not change. */
#include "cli/status/view.h"

#include "admin/roster_report.h"
#include "cli/status/alarm_list.h"
#include "common/slots.h"
#include "os/json_field.h"
#include "trusted/attest/attest.h"
#include "trusted/config/explain.h"

#include <stdcountof.h>
#include <stdio.h>

struct expiry {
    uint64_t at_s; /* 0: none is known */
    const char *holder;
};

static void keep_earlier(struct expiry *first, uint64_t at_s, const char *holder)
{
    if (at_s != 0 && (first->at_s == 0 || at_s < first->at_s)) {
        *first = (struct expiry){at_s, holder};
    }
}

/* Nothing is renewed without the CAS, so the first expiry is the operator's deadline. */
static void add_missing_cas(json_t *list, const struct view *v)
{
    const struct survey *s = v->survey;
    struct explain deadline = {""};
    struct expiry first = {0};
    char date[32];

    keep_earlier(&first, s->certificate.until_s, "yours");
    for (size_t i = 0; i < v->nodes_n; i++) {
        const struct node_report *r = v->nodes[i].report;

        keep_earlier(&first, r->certificate_until, "a node's");
        keep_earlier(&first, r->client_certificate_until, "a gateway's or client's");
    }
    if (first.at_s > s->now_s) {
        explain(&deadline, "%s the first certificate (%s) expires at %s",
                v->reports_n > 0 ? "; reads and writes continue until" : ";", first.holder,
                attest_time_format(first.at_s, date));
    } else if (first.at_s != 0) {
        explain(&deadline, "; the first certificate (%s) expired at %s, so requests may fail",
                first.holder, attest_time_format(first.at_s, date));
    }
    alarm_add(
        list, "NO CAS", ALARM_WARNING, NULL,
        "the configuration and attestation service does not answer. Until it is back, no node "
        "can start or be replaced, and no certificate is renewed%s.",
        deadline.text);
}

static void add_policy_risks(json_t *list, const json_t *health)
{
    if (!field_is(health, "policy_milan", "")) {
        alarm_add(list, "MILAN ACCEPTED", ALARM_WARNING, NULL, "%s.",
                  field_text(health, "policy_milan"));
    }
    if (!field_is(health, "policy_old_firmware", "")) {
        alarm_add(list, "OLD FIRMWARE ACCEPTED", ALARM_WARNING, NULL, "%s.",
                  field_text(health, "policy_old_firmware"));
    }
    if (!field_is(health, "policy_mixed_roles", "")) {
        alarm_add(list, "ROLES NOT SEPARATED", ALARM_WARNING, NULL, "%s.",
                  field_text(health, "policy_mixed_roles"));
    }
}

static void add_cas(json_t *list, const struct view *v)
{
    const struct survey *s = v->survey;
    char silent[512] = "";
    const json_t *member;
    size_t i, at = 0;

    if (s->rollback_alarm != NULL) {
        alarm_add(list, s->rollback_alarm, ALARM_CRITICAL, NULL, "%s.", s->rollback.text);
    }
    if (s->needs_recovery) {
        alarm_add(
            list, "RECOVERY NEEDED", ALARM_CRITICAL, NULL,
            "most members of the CAS have lost their state; the owner must run 'avocado recover'.");
    }
    if (s->cas[0] != '\0' && s->health == NULL && (!s->is_local || s->cas_process != NODE_NONE)) {
        add_missing_cas(list, v);
    }
    json_array_foreach(json_object_get(s->health, "cas_members"), i, member)
    {
        if (!field_flag(member, "live") && at < sizeof(silent)) {
            at += (size_t)snprintf(silent + at, sizeof(silent) - at, "%s%s", at == 0 ? "" : ", ",
                                   field_text(member, "address"));
        }
    }
    if (at > 0 ||
        field_number(s->health, "cas_voters_live") < field_number(s->health, "cas_voters")) {
        alarm_add(list, "CAS MEMBER SILENT", ALARM_WARNING, NULL,
                  "%s %s. Start that member before another one fails, or remove it with "
                  "'avocado quorum remove'.",
                  at > 0 ? "no answer from" : "a restarted member",
                  at > 0 ? silent : "has no vote yet");
    }
    if (field_flag(s->health, "cas_changes_lost")) {
        alarm_add(list, "CAS CHANGES LOST", ALARM_CRITICAL, NULL,
                  "the CAS was restarted from an outdated disk, and has forgotten recent "
                  "changes; see 'avocado policy audit'. Check revocations and invites, then set "
                  "the policy again to clear this alarm.");
    }
    add_policy_risks(list, s->health);
    if (!field_is(s->health, "emergency_until", "")) {
        alarm_add(
            list, "EMERGENCY", ALARM_WARNING, NULL,
            "until %s machines may join under relaxed rules; 'avocado policy audit' shows the "
            "reason and who joined.",
            field_text(s->health, "emergency_until"));
    }
}

static void add_cas_files(json_t *list, const json_t *health)
{
    if (!field_is(health, "cas_state_lost", "")) {
        alarm_add(
            list, "CAS STATE LOST", ALARM_CRITICAL, NULL,
            "the files of the CAS at %s were deleted, replaced or hidden by a mount, and it cannot "
            "write them again. Keep it running; its log says why.",
            field_text(health, "cas_state_lost"));
    }
    if (!field_is(health, "cas_state_rewritten", "")) {
        alarm_add(
            list, "CAS STATE REWRITTEN", ALARM_WARNING, NULL,
            "the files of the CAS at %s were deleted, replaced or hidden within the last day, and "
            "it has written them again; find the job or mount that did it.",
            field_text(health, "cas_state_rewritten"));
    }
}

static void add_claimants(json_t *list, const json_t *health)
{
    const json_t *each;
    size_t i;

    json_array_foreach(json_object_get(health, "claimants"), i, each)
    {
        const json_int_t node = field_number(each, "node");

        if (json_object_get(each, "address") == NULL) {
            alarm_add(
                list, "CLONED MACHINE", ALARM_WARNING, node == 0 ? NULL : json_pack("[I]", node),
                "two machines run from copies of the folder of %s%s. Run 'avocado down' on the "
                "copy, and delete its folder.",
                node == 0 ? "the CAS at " : "this node", field_text(each, "cas"));
        } else if (field_flag(each, "copy")) {
            alarm_add(
                list, "CLONED MACHINE", ALARM_WARNING, json_pack("[I]", node),
                "a copy of its machine runs at %s, and is kept out; the CAS's log shows where its "
                "requests come from. Run 'avocado down' there, and delete that folder.",
                field_text(each, "address"));
        } else {
            alarm_add(
                list, "MACHINE WAITS", ALARM_WARNING, json_pack("[I]", node),
                "a machine at %s has this node's key, but the node may still run elsewhere. If "
                "that is a copy, stop it. If the node has ended, run 'avocado member lost %lld'.",
                field_text(each, "address"), (long long)node);
        }
    }
}

void view_alarms_of_cas(json_t *list, const struct view *v)
{
    add_cas(list, v);
    add_cas_files(list, v->survey->health);
    add_claimants(list, v->survey->health);
}

static void add_backups(json_t *list, const json_t *health)
{
    static const char *const steps[][2] = {
        {"backup", "the last backup could not be taken"},
        {"folder", "the newest backup is not in the backup folder"},
        {"s3", "the newest backup is not in the bucket"},
        {"command", "the backup command has not taken the newest "
                    "backup"},
        {"check", "no machine can check that the last backup exists"}};

    for (size_t i = 0; i < countof(steps); i++) {
        const json_t *f = json_object_get(json_object_get(health, "backup_failures"), steps[i][0]);

        if (f != NULL) {
            alarm_add(list, "BACKUP FAILED", ALARM_WARNING, NULL, "%s: %s.", steps[i][1],
                      field_is(f, "error", "")
                          ? "run 'avocado status' with the owner's key to see why, or read "
                            "the log on the machine of the CAS"
                          : field_text(f, "error"));
        }
    }
    if (!field_is(health, "backup_before_shrink", "")) {
        alarm_add(
            list, "BACKUP SHRANK", ALARM_WARNING, NULL,
            "the last backup is less than half as large as %s. If keys were deleted by mistake, "
            "restore that one; it is kept for 7 days after the deletion.",
            field_text(health, "backup_before_shrink"));
    }
    if (!field_is(health, "backup_obstacle", "")) {
        alarm_add(list, "NO BACKUPS", ALARM_WARNING, NULL, "%s.",
                  field_text(health, "backup_obstacle"));
    } else if (field_flag(health, "backup_missing")) {
        alarm_add(
            list, "BACKUP MISSING", ALARM_WARNING, NULL,
            "no machine finds the last backup. On a machine of the CAS, 'avocado backup "
            "--scheduled D --find-last' says why; without --find-last it takes a new backup. D "
            "is the folder of the CAS.");
    } else if (field_flag(health, "backup_overdue")) {
        alarm_add(list, "BACKUP OVERDUE", ALARM_WARNING, NULL,
                  "the last good backup is missing or too old. The log on the machine of the "
                  "CAS says why (log/supervisor.log and backup.log, journalctl, kubectl logs, "
                  "or a confidential VM's serial console).");
    }
}

static void add_storage(json_t *list, const struct survey *s)
{
    const json_t *health = s->health;

    if (field_number(health, "old_disk_node") != 0) {
        alarm_add(
            list, "DATA LOST", ALARM_CRITICAL, NULL,
            "node %lld returned from an old disk, so acknowledged writes may be missing. A kept "
            "journal may have them: see docs/operate/recovery.md.",
            (long long)field_number(health, "old_disk_node"));
    }
    if (field_number(health, "unflushed_generation") != 0) {
        alarm_add(list, "UNFLUSHED WRITES", ALARM_WARNING, NULL,
                  "a power cut or crash may have lost plain writes, such as SET, of the last flush "
                  "interval; generation %lld of the cluster's data began after that. Run "
                  "'avocado journal dismiss' to clear this alarm.",
                  (long long)field_number(health, "unflushed_generation"));
    }
    if (field_number(health, "disks_refused") > 0) {
        alarm_add(list, "DISKS REFUSED", ALARM_WARNING, NULL,
                  "%lld were outdated or damaged. 'avocado policy audit' says why, and "
                  "docs/operate/recovery.md says what to do.",
                  (long long)field_number(health, "disks_refused"));
    }
    if (field_number(health, "backup_broken") != 0) {
        alarm_add(list, "BROKEN OBJECTS", ALARM_WARNING, NULL,
                  "some collections or large values lack a part, and scheduled backups fail until "
                  "they are restored or removed. 'avocado check' lists them.");
    }
    if (field_flag(health, "paused")) {
        alarm_add(list, "PAUSED", ALARM_CRITICAL, NULL,
                  "applications are blocked, and no scheduled backup is taken. After the "
                  "restore, run 'avocado client resume'.");
    }
    add_backups(list, health);
    if (s->missing_file != NULL) {
        alarm_add(list, "FILE MISSING", ALARM_CRITICAL, NULL,
                  "%s is missing or empty in %s, and the next start needs it. Keep the processes "
                  "running, and put it back from a copy.",
                  s->missing_file, s->folder);
    }
    if (s->is_folder_full) {
        alarm_add(list, "DISK FULL", ALARM_CRITICAL, NULL,
                  "the disk of %s is full. Until you free some space, no process can start, the "
                  "CAS cannot store changes, and log lines are lost.",
                  s->folder);
    }
}

/* While a node is away or copies, that is the cause, and the state of the cluster tells it. */
static void add_zones(json_t *list, const struct view *v)
{
    const json_t *health = v->survey->health, *zone;
    size_t i;

    if (!field_is(health, "state", "whole") || v->silent_n > 0) {
        return;
    }
    json_array_foreach(json_object_get(health, "zones"), i, zone)
    {
        if (field_number(zone, "slots_at_risk") != 0) {
            alarm_add(
                list, "ZONE AT RISK", ALARM_WARNING, json_deep_copy(json_object_get(zone, "nodes")),
                "the loss of zone %s would stop %lld of %d slots; see the line 'zones'.",
                field_text(zone, "zone"), (long long)field_number(zone, "slots_at_risk"), SLOTS_N);
            return;
        }
    }
}

static void add_roster(json_t *list, const json_t *health)
{
    for (enum roster_topic topic = ROSTER_UNFIT; topic <= ROSTER_KEYS_EXPOSED; topic++) {
        json_t *text = roster_topic_text(health, topic);

        if (text != NULL) {
            alarm_add(list, roster_topic_name(topic),
                      topic == ROSTER_FIRMWARE_REFUSED ? ALARM_CRITICAL : ALARM_WARNING, NULL, "%s",
                      json_string_value(text));
        }
        json_decref(text);
    }
}

static void add_shared_machines(json_t *list, const json_t *health)
{
    const json_t *each, *address;
    size_t i, k;

    json_array_foreach(json_object_get(health, "shared_machines"), i, each)
    {
        char addresses[512] = "";
        size_t at = 0;

        json_array_foreach(json_object_get(each, "addresses"), k, address)
        {
            if (json_is_string(address) && at < sizeof(addresses)) {
                at += (size_t)snprintf(addresses + at, sizeof(addresses) - at, "%s%s",
                                       at == 0 ? "" : ", ", json_string_value(address));
            }
        }
        alarm_add(
            list, "MAJORITY ON ONE MACHINE", ALARM_WARNING,
            json_deep_copy(json_object_get(each, "nodes")),
            "the %s at %s run on one physical machine (id %.16s), and are a majority. Its host "
            "alone can stop them, and controls their clocks and disks; move them apart.",
            field_is(each, "role", "cas") ? "members of the CAS" : "replicas", addresses,
            field_text(each, "machine"));
    }
}

void view_alarms_of_data(json_t *list, const struct view *v)
{
    add_storage(list, v->survey);
    add_zones(list, v);
    add_roster(list, v->survey->health);
    add_shared_machines(list, v->survey->health);
}
