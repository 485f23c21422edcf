// SPDX-License-Identifier: Apache-2.0
/* What `avocado recover` does for guests that run all roles, besides recovering the CAS. */
#include "cli/owner/vms.h"

#include "admin/progress_wait.h"
#include "os/clock.h"
#include "os/json_field.h"

enum { BOOT_MS = 60000, STALL_MS = 300000 };

/* Only a CAS that has a quorum describes the nodes. */
static bool cas_serves(const struct cas_link *cas)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, CAS_LINK_POLL_MS};
    struct explain unused;
    json_t *health = NULL;
    const bool serves = cas_link_call(cas, &ask, &health, &unused) == OK &&
                        json_object_get(health, "nodes") != NULL;

    json_decref(health);
    return serves;
}

enum err vms_begin_recovery(struct vms *v, bool *ret_serves, struct explain *why)
{
    struct cas_link cas;
    enum err err;

    TRY(owner_home_link(v->home, &cas, why));
    err = vms_attest_all(v, v->cli->timeout_ms == 0 ? BOOT_MS : v->cli->timeout_ms, why);
    *ret_serves = cas_serves(&cas);
    cas_link_close(&cas);
    if (vms_attested(v) == 0) {
        return err;
    }
    if (err != OK) {
        cli_error("warning: continuing without %s", why->text);
    }
    TRY(firmware_confirm(v, why));
    return firmware_admit(v, NULL, false, why);
}

/* The disks' copy lacks the zones if the VMs were lost within seconds of the bootstrap. */
static enum err restore_zones(const struct vms *v, const struct cas_link *cas, struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, CAS_LINK_POLL_MS};
    json_t *health = NULL;
    enum err err;

    TRY(cas_link_call(cas, &ask, &health, why));
    err = owner_home_set_zones(v->home, cas, health, why);
    json_decref(health);
    return err;
}

/* The recovered policy lacks the firmware that was just accepted. UNAVAILABLE: not yet. */
static enum err poll_cluster(struct vms *v, const struct cas_link *cas, json_t **ret_members,
                             struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/members", NULL, CAS_LINK_POLL_MS};

    TRY(owner_policy_fetch(v->home, cas, why));
    TRY(firmware_admit(v, cas, false, why));
    TRY(cas_link_call(cas, &ask, ret_members, why));
    explain(why, "%s", field_text(*ret_members, "advice"));
    if (field_is(*ret_members, "state", "lost")) {
        return ERR_POLICY;
    }
    if (vms_attested(v) != vms_all(v) && field_is(*ret_members, "state", "degraded")) {
        return OK;
    }
    return field_is(*ret_members, "state", "whole") &&
                   vms_are_healthy(v, *ret_members, vms_all(v), why)
               ? restore_zones(v, cas, why)
               : ERR_UNAVAILABLE;
}

enum err vms_finish_recovery(struct vms *v, struct explain *why)
{
    const uint64_t stall_ms = v->cli->timeout_ms == 0 ? STALL_MS : v->cli->timeout_ms;
    struct vms_wait wait = {.until_ms = clock_now_ms() + stall_ms};
    struct progress_wait progress = {0};
    struct explain cause = {{0}};
    struct cas_link cas;
    enum err err;

    TRY(owner_home_link(v->home, &cas, why));
    do {
        json_t *members = NULL;

        err = poll_cluster(v, &cas, &members, &cause);
        if (progress_wait_note(&progress, members)) {
            wait.until_ms = clock_now_ms() + stall_ms;
        }
        json_decref(members);
    } while (err == ERR_UNAVAILABLE && vms_wait_more(v, &wait, &cause));
    cas_link_close(&cas);
    explain(why, "the CAS is back, but the cluster is not: %s%s", cause.text,
            err == ERR_UNAVAILABLE ? "; repeat this command to wait longer" : "");
    return err;
}
