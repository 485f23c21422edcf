// SPDX-License-Identifier: Apache-2.0
/* Tells status, `owner accept` and `verify` what the roster has found. ROS-9 */
#include "trusted/cas/roster/roster_internal.h"

#include "trusted/membership/keeping.h"

/* A member of the CAS may have moved since its row was written. */
static const char *address_of(const struct cas *c, const json_t *row)
{
    const struct cas_id seat = cas_id_read(row, "key");
    const int place = cas_seats_find(&c->seats, &seat);

    return place == CAS_NO_SEAT ? field_text(row, "address") : c->seats.at[place].address;
}

static json_t *name_of(const json_t *row, const char *address)
{
    const enum cas_role_kind role = roster_role(row);

    if (role == CAS_ROLE_REPLICA) {
        return json_sprintf("node %s at %s", field_text(row, "key"), address);
    }
    if (role == CAS_ROLE_LAS) {
        return json_sprintf("the LAS %s", address);
    }
    return json_sprintf("the %s at %s", role == CAS_ROLE_CAS ? "CAS" : "gateway", address);
}

static json_t *begin_entry(const struct cas *c, const json_t *row, const char *reason)
{
    const char *address = address_of(c, row);

    return json_pack("{s:s,s:o,s:s,s:s*}", "role", field_text(row, "role"), "name",
                     name_of(row, address), "address", address, "reason", reason);
}

/* Whether some replica may still accept the certificates that gateways of this program have. */
static bool gateways_have_access(const struct cas *c, const json_t *program)
{
    return c->clock.time_s <= field_unsigned(program, "until") &&
           !field_flag(json_object_get(program, "out"), "confirmed");
}

/* For a process whose program is refused. Such a LAS cannot vouch any more, and has no data. */
static bool has_access(const struct cas *c, const json_t *row)
{
    const uint32_t incarnation = cas_number(row, "incarnation");
    const enum cas_role_kind role = roster_role(row);

    if (role == CAS_ROLE_REPLICA) {
        return keeping_place(&c->reg.current, incarnation) >= 0 ||
               keeping_place(&c->cluster, incarnation) >= 0;
    }
    if (role == CAS_ROLE_GATEWAY) {
        return gateways_have_access(
            c, json_object_get(c->roster.programs, field_text(row, "program")));
    }
    return role == CAS_ROLE_CAS;
}

/* A gateway stays listed long after it has stopped, and its firmware then matters to nobody. */
static bool is_expected_to_run(const struct cas *c, const json_t *row)
{
    return roster_role(row) != CAS_ROLE_GATEWAY ||
           cas_gateways_is_live(c, json_object_get(c->gateways, field_text(row, "key")));
}

static int add_firmware(const struct cas *c, json_t *list, const json_t *row, json_t *finding)
{
    const json_t *record = json_object_get(row, "record");
    json_t *entry = begin_entry(c, row, NULL);
    int failed = json_object_update(entry, finding);

    failed |= json_object_update_new(entry, json_pack("{s:s,s:O*,s:O*}", "kind",
                                                      field_text(record, "kind"), "product",
                                                      json_object_get(record, "product"), "numbers",
                                                      json_object_get(record, "numbers")));
    return failed | json_array_append_new(list, entry);
}

static int describe_processes(const struct cas *c, json_t *unfit, json_t *firmware)
{
    const char *id;
    int failed = 0;
    json_t *row;

    json_object_foreach(c->roster.processes, id, row)
    {
        json_t *finding = json_object_get(c->roster.findings, id);
        const char *refusal = roster_refusal(c, id);

        if (finding == NULL || !roster_is_listed(c, row)) {
            continue;
        }
        if (refusal != NULL && has_access(c, row)) {
            failed |= json_array_append_new(unfit, begin_entry(c, row, refusal));
        } else if (refusal == NULL && is_expected_to_run(c, row)) {
            failed |= add_firmware(c, firmware, row, json_object_get(finding, "firmware"));
        }
    }
    return failed;
}

static int add_keys(const struct cas *c, json_t *list, const json_t *program, const char *refusal)
{
    const uint64_t ca_ends = field_unsigned(json_object_get(program, "out"), "ca_ends");
    bool is_rotated = ca_ends != 0 && c->ca_step.n >= ca_ends;
    json_t *entry = begin_entry(c, program, refusal);
    int failed;

    if (roster_role(program) == CAS_ROLE_GATEWAY) {
        is_rotated |= c->clock.time_s > field_unsigned(program, "until");
        failed = json_object_set(entry, "until", json_object_get(program, "until"));
    } else {
        failed = json_object_set_new(entry, "root_rotated", json_boolean(ca_ends != 0));
    }
    failed |= json_object_set_new(entry, "rotated", json_boolean(is_rotated));
    return failed | json_array_append_new(list, entry);
}

static int describe_programs(const struct cas *c, json_t *unfit, json_t *keys)
{
    const char *id;
    int failed = 0;
    json_t *row;

    json_object_foreach(c->roster.programs, id, row)
    {
        const char *refusal = roster_refusal(c, id);

        if (refusal == NULL || roster_role(row) == CAS_ROLE_BACKUP) {
            continue;
        }
        failed |= add_keys(c, keys, row, refusal);
        /* A gateway that another one has replaced in the list may still be running. */
        if (roster_role(row) == CAS_ROLE_GATEWAY && gateways_have_access(c, row) &&
            !roster_is_in_use(c, id)) {
            failed |= json_array_append_new(unfit, begin_entry(c, row, refusal));
        }
    }
    return failed;
}

int cas_roster_describe(struct cas *c, json_t *health)
{
    json_t *unfit = json_array(), *firmware = json_array(), *keys = json_array();
    int failed = roster_review(c) ? 0 : -1;

    failed |= describe_processes(c, unfit, firmware);
    failed |= describe_programs(c, unfit, keys);
    failed |= json_object_set_new(health, "unfit", unfit);
    failed |= json_object_set_new(health, "firmware", firmware);
    return failed | json_object_set_new(health, "exposed_keys", keys);
}

int cas_roster_describe_process(struct cas *c, enum cas_role_kind role, const char *key,
                                json_t *member)
{
    const struct roster_id id = roster_process_id(role, key);
    const json_t *row = json_object_get(c->roster.processes, id.text);
    const json_t *fields = json_object_get(json_object_get(row, "record"), "fields");

    if (row == NULL || !c->policy->role[role].given ||
        (role == CAS_ROLE_REPLICA && !has_access(c, row))) {
        return 0;
    }
    if (cas_roster_refusal(c, role, key) != NULL) {
        return json_object_set_new(member, "fits", json_false());
    }
    return json_object_update_new(member, json_pack("{s:b,s:O*}", "fits", true, "program",
                                                    json_object_get(fields, "mrenclave")));
}
