// SPDX-License-Identifier: Apache-2.0
/*
 * avocado owner replace, and owner upgrade in a cloud: replaces one VM at a time, each only while
 * all others are healthy. An upgrade reads from each VM's evidence which image it runs, so it can
 * be repeated after an interruption, or be given the old list to go back. Before the bootstrap
 * there is no cluster to wait for.
 */
#include "admin/upgrade/upgrade.h"
#include "cli/image/boot.h"
#include "cli/owner/cloud.h"
#include "cli/owner/diagnosis.h"
#include "common/decimal.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <errno.h>
#include <sys/file.h>

enum { BOOT_MS = 900000 };

struct replacement {
    const struct owner_command *command;
    struct owner_home home;
    struct vms vms;
    struct upgrade upgrade;
    struct replace_tool tool;
    struct explain why;
    unsigned pending; /* the set of VMs that are not done yet */

    /* Of an upgrade; otherwise `image` is NULL. */
    const char *list_file;
    struct cloud_list list;
    struct cloud_release release;
    json_t *image;

    /* The VM that is being replaced, and what ran on it before. */
    uint32_t index;
    uint8_t former_key[HTTPS_KEY_HASH_LEN];
    int64_t former_incarnation;
    char former_supervisor[128];
};

/* Turns an error with p->why into the roll's. */
static bool check(struct replacement *p, enum err err)
{
    int code = err == ERR_USAGE ? CLI_USAGE : CLI_UNAVAILABLE;

    if (err == ERR_POLICY || err == ERR_AUTH) {
        code = CLI_REFUSED;
    }
    return err == OK || roll_fail(&p->upgrade.roll, code, err_name(err), "%s", p->why.text);
}

static bool uses_tofu(const struct replacement *p)
{
    return p->command->replace_with == NULL;
}

static bool runs_new_image(const struct replacement *p, uint32_t i)
{
    const json_t *values;
    const char *name;

    json_object_foreach(p->image, name, values)
    {
        if (!cloud_is_firmware(p->home.cloud, name) &&
            !cloud_registers_have(p->image, name, field_text(p->vms.at[i].registers, name))) {
            return false;
        }
    }
    return p->image != NULL;
}

/* ---- what to wait for ---- */

static const json_t *current_node(const struct replacement *p)
{
    return vms_node(&p->vms, p->upgrade.roll.status, p->index);
}

static const json_t *current_supervisor(const struct replacement *p)
{
    const json_t *entry;
    size_t i;

    json_array_foreach(json_object_get(p->upgrade.roll.heard, "supervisors"), i, entry)
    {
        if (field_number(entry, "node") == field_number(current_node(p), "node")) {
            return entry;
        }
    }
    return NULL;
}

/* The CAS notices a failure only after some seconds, so the other VMs are also asked directly. */
static bool do_others_answer(struct replacement *p, struct explain *why)
{
    for (uint32_t i = 0; i < vms_count(&p->vms); i++) {
        if (i == p->index) {
            continue;
        }
        vms_attest(&p->vms, i);
        if (!p->vms.at[i].has_state) {
            explain(why, "VM %u has just failed or restarted. %s", i + 1, p->vms.at[i].why.text);
            return false;
        }
    }
    return true;
}

static bool are_other_nodes_up(const struct replacement *p, struct explain *why)
{
    const json_t *node;
    size_t i;

    json_array_foreach(json_object_get(p->upgrade.roll.status, "members"), i, node)
    {
        if (node != current_node(p) && (!field_flag(node, "live") || field_flag(node, "copying"))) {
            explain(why, "node %d is down or still copies", (int)field_number(node, "node"));
            return false;
        }
    }
    return true;
}

/* A broken VM may be replaced although the cluster is degraded, because that is the repair. */
static bool may_replace(struct roll *r, void *replacement, struct explain *why)
{
    struct replacement *p = replacement;
    const unsigned self = 1U << p->index;
    const bool is_broken = !vms_are_healthy(&p->vms, r->status, self, why);

    return vms_are_healthy(&p->vms, r->status, vms_all(&p->vms) & ~self, why) &&
           (is_broken ? are_other_nodes_up(p, why) : roll_is_whole(r, NULL, why)) &&
           do_others_answer(p, why);
}

/* For a while the CAS still describes the node and the gateway of the former VM. */
static bool has_rejoined(struct roll *r, void *replacement, struct explain *why)
{
    const struct replacement *p = replacement;
    const json_t *supervisor = current_supervisor(p);

    if (!vms_are_healthy(&p->vms, r->status, 1U << p->index, why)) {
        return false;
    }
    explain(why, "VM %u: its node and its gateway have not joined yet", p->index + 1);
    return field_number(current_node(p), "incarnation") != p->former_incarnation &&
           supervisor != NULL && !field_is(supervisor, "run", p->former_supervisor) &&
           (field_number(r->status, "gateway_port") == 0 ||
            field_is(supervisor, "gateway", "serving"));
}

static bool is_all_healthy(struct roll *r, void *replacement, struct explain *why)
{
    const struct replacement *p = replacement;

    return vms_are_healthy(&p->vms, r->status, vms_all(&p->vms), why) &&
           roll_is_whole(r, NULL, why);
}

static enum err await_boot(struct replacement *p, struct explain *why)
{
    const uint64_t timeout_ms = p->vms.cli->timeout_ms;
    struct vms_wait wait = {.until_ms = clock_now_ms() + (timeout_ms == 0 ? BOOT_MS : timeout_ms)};
    const struct vm *vm = &p->vms.at[p->index];
    enum err err;

    do {
        vms_attest(&p->vms, p->index);
        err = vm->err;
        *why = vm->why;
        if (vm->evidence != NULL &&
            memcmp(vm->key_hash, p->former_key, sizeof(p->former_key)) == 0) {
            explain(why, "the former VM %u still runs", p->index + 1);
            err = ERR_UNAVAILABLE;
        }
    } while (err == ERR_UNAVAILABLE && vms_wait_more(&p->vms, &wait, why));
    if (err == OK && p->image != NULL && !runs_new_image(p, p->index)) {
        explain(why, "VM %u has come back with another image than %s", p->index + 1,
                p->release.image);
        return ERR_POLICY;
    }
    return err;
}

/* A new VM may have other firmware. The CAS may still be electing a leader, so this is repeated. */
static bool is_firmware_admitted(struct roll *r, void *replacement, struct explain *why)
{
    struct replacement *p = replacement;
    enum err err = owner_policy_fetch(&p->home, &r->cas, &p->why);

    if (err == OK) {
        err = firmware_admit(&p->vms, &r->cas, false, &p->why);
    }
    *why = p->why;
    r->is_refused = err != ERR_UNAVAILABLE && !check(p, err);
    return err == OK;
}

/* ---- the steps ---- */

static bool plan_vm(struct replacement *p)
{
    return !uses_tofu(p) || check(p, replace_tool_plan(&p->tool, p->index, &p->why));
}

static bool recreate_vm(struct replacement *p)
{
    struct roll *r = &p->upgrade.roll;
    const json_t *zone = json_array_get(json_object_get(p->home.settings, "zones"), p->index);
    char host[HTTPS_HOST_MAX + 1];
    const struct replace_target target = {p->index, vms_host(&p->vms, p->index, host),
                                          json_is_string(zone) ? json_string_value(zone) : "",
                                          p->release.image};

    memcpy(p->former_key, p->vms.at[p->index].key_hash, sizeof(p->former_key));
    roll_tell(r, "replacing VM %u of %u, at %s\n", p->index + 1, vms_count(&p->vms), host);
    r->restarted++;
    return check(p, uses_tofu(p)
                        ? replace_tool_apply(&p->tool, &p->why)
                        : replace_tool_run_command(p->command->replace_with, &target, &p->why)) &&
           check(p, await_boot(p, &p->why));
}

static bool replace_vm(struct replacement *p)
{
    if (!plan_vm(p) || !roll_wait(&p->upgrade.roll, may_replace, p)) {
        return false;
    }
    if (field_flag(current_node(p), "joined")) { /* Otherwise the new VM gets this incarnation. */
        p->former_incarnation = field_number(current_node(p), "incarnation");
    }
    (void)snprintf(p->former_supervisor, sizeof(p->former_supervisor), "%s",
                   field_text(current_supervisor(p), "run"));
    return recreate_vm(p);
}

/* A broken VM comes first, because no other may be replaced before it is back. */
static uint32_t choose_vm(struct replacement *p)
{
    (void)vms_attest_all(&p->vms, 0, &p->why);
    for (uint32_t i = 0; i < vms_count(&p->vms); i++) {
        if ((p->pending >> i & 1) != 0 &&
            (!p->vms.at[i].has_state ||
             !vms_are_healthy(&p->vms, p->upgrade.roll.status, 1U << i, &p->why))) {
            return i;
        }
    }
    return (uint32_t)__builtin_ctz(p->pending);
}

static bool replace_pending(struct replacement *p)
{
    struct roll *r = &p->upgrade.roll;

    while (p->pending != 0) {
        p->index = choose_vm(p);
        p->former_incarnation = 0;
        p->former_supervisor[0] = '\0';
        if ((!runs_new_image(p, p->index) && !replace_vm(p)) ||
            !check(p, firmware_confirm(&p->vms, &p->why)) ||
            !roll_wait(r, is_firmware_admitted, p) || !roll_wait(r, has_rejoined, p)) {
            return false;
        }
        roll_tell(r, "VM %u serves%s\n", p->index + 1,
                  p->image != NULL ? " with the list's image" : "");
        p->pending &= ~(1U << p->index);
    }
    return roll_wait(r, is_all_healthy, p);
}

static enum err accept_both_images(struct replacement *p, struct explain *why)
{
    struct roll *r = &p->upgrade.roll;
    json_t *answer = NULL;
    enum err err;

    TRY(cloud_policy_set_image(&p->home, &p->list, true, why));
    err = owner_policy_send(&p->home, &r->cas, &answer, why);
    json_decref(answer);
    roll_tell(r, "%s", err == OK ? "the policy accepts the old and the new image\n" : "");
    return err;
}

/* The first plan of an upgrade uploads the image, so that no VM is down meanwhile. If one is down
 * already, its replacement does that. */
static enum err update_configuration(struct replacement *p, struct explain *why)
{
    char owner[OWNER_FINGERPRINT_SIZE];

    if (p->tool.dir[0] == '\0') {
        return OK;
    }
    TRY(owner_fingerprint(p->home.cas.cert, owner, why));
    TRY(cloud_tofu_update(p->tool.dir, p->image == NULL ? NULL : &p->release, owner, why));
    if (!uses_tofu(p) || p->image == NULL) {
        return OK;
    }
    TRY(replace_tool_init(&p->tool, why));
    if (vms_attest_all(&p->vms, 0, why) != OK) {
        return OK;
    }
    roll_tell(&p->upgrade.roll, "uploading %s\n", p->release.image);
    TRY(replace_tool_plan(&p->tool, -1, why));
    return replace_tool_apply(&p->tool, why);
}

static int run_upgrade(struct replacement *p)
{
    struct upgrade *u = &p->upgrade;
    struct roll *r = &u->roll;
    const bool holds_level = p->command->holds_level;

    if (!upgrade_ask_level(u) || !check(p, accept_both_images(p, &p->why))) {
        return roll_report(r);
    }
    diagnosis_keep_lists(r->dir, &p->list_file, 1);
    if (!upgrade_set_hold(u, true) || !check(p, update_configuration(p, &p->why)) ||
        !replace_pending(p) || (!holds_level && !upgrade_release_level(u))) {
        return vms_fail(&p->vms, r->trouble.code, r->trouble.name,
                        "%s. The policy accepts both releases. Repeat this command to continue, "
                        "or give it the old list to go back",
                        r->trouble.text);
    }
    roll_tell(r, "all VMs run that image; the cluster is at level %u%s\n", u->level,
              holds_level ? ", which is held until 'avocado upgrade --finish'" : "");
    return CLI_OK;
}

static int run_replace(struct replacement *p)
{
    struct roll *r = &p->upgrade.roll;
    char numbers[2 * CAS_GUESTS_MAX + 1] = "", *end = numbers;

    if (check(p, update_configuration(p, &p->why)) && replace_pending(p)) {
        roll_tell(r, "the cluster is healthy\n");
        if (r->cli->json) {
            cli_json_print(json_pack("{s:s,s:i}", "status", "OK", "replaced", r->restarted));
        }
        return CLI_OK;
    }
    for (unsigned rest = p->pending; rest != 0; rest &= rest - 1) {
        *end++ = ' ';
        *end++ = (char)('1' + __builtin_ctz(rest));
    }
    return vms_fail(&p->vms, r->trouble.code, r->trouble.name, "%s%s%s", r->trouble.text,
                    p->pending == 0 ? "" : ". To continue, repeat this command for the VMs",
                    numbers);
}

/* ---- before the bootstrap ---- */

/* This folder may be an old copy, and then replacing VMs unchecked could stop a cluster. */
static enum err check_no_cluster(struct replacement *p, struct explain *why)
{
    (void)vms_attest_all(&p->vms, 0, why);
    for (uint32_t i = 0; i < vms_count(&p->vms); i++) {
        if (p->vms.at[i].claims_state) {
            explain(why,
                    "VM %u belongs to a cluster, but %s has no CA; finish 'avocado owner "
                    "bootstrap', or use the folder that has run it",
                    i + 1, p->home.dir);
            return ERR_POLICY;
        }
    }
    return OK;
}

static enum err accept_new_image(struct replacement *p, struct explain *why)
{
    TRY(cloud_policy_set_image(&p->home, &p->list, false, why));
    diagnosis_keep_lists(p->home.dir, &p->list_file, 1);
    return owner_policy_store(&p->home, why);
}

static bool replace_before_bootstrap(struct replacement *p)
{
    if (!check(p, check_no_cluster(p, &p->why)) ||
        (p->image != NULL && !check(p, accept_new_image(p, &p->why))) ||
        !check(p, update_configuration(p, &p->why))) {
        return false;
    }
    for (; p->pending != 0; p->pending &= p->pending - 1) {
        p->index = (uint32_t)__builtin_ctz(p->pending);
        if (p->image != NULL) { /* The former policy may have refused the new image. */
            vms_attest(&p->vms, p->index);
        }
        if (!runs_new_image(p, p->index) &&
            (!plan_vm(p) || !check(p, check_no_cluster(p, &p->why)) || !recreate_vm(p))) {
            return false;
        }
    }
    return true;
}

static int run_before_bootstrap(struct replacement *p)
{
    struct roll *r = &p->upgrade.roll;

    if (!replace_before_bootstrap(p)) {
        return roll_report(r);
    }
    if (p->image != NULL) {
        return CLI_OK; /* owner_accept reports. */
    }
    roll_tell(r, "the new VMs have booted; run 'avocado owner bootstrap'\n");
    if (r->cli->json) {
        cli_json_print(json_pack("{s:s,s:i}", "status", "OK", "replaced", r->restarted));
    }
    return CLI_OK;
}

/* ---- the command ---- */

static enum err read_list(struct replacement *p, const char *path, struct explain *why)
{
    p->list_file = path;
    TRY(owner_read_cloud_lists(&path, 1, &p->list, why));
    TRY(cloud_list_image(&p->list, p->home.cloud, &p->image, why));
    if (json_array_size(json_object_get(p->image, "pcr4")) > 1 ||
        json_array_size(json_object_get(p->image, "rtmr1")) > BOOT_VALUES_MAX) {
        explain(why, "%s names several images; give the list of one release", path);
        return ERR_USAGE;
    }
    return cloud_release_find(path, p->home.cloud, &p->release, why);
}

static enum err read_numbers(struct replacement *p, const char *const *words, struct explain *why)
{
    for (; *words != NULL; words++) {
        uint64_t number = 0;

        if (!decimal_parse(*words, vms_count(&p->vms), &number) || number == 0) {
            explain(why, "replace takes numbers of VMs from 1 to %u, or none for all",
                    vms_count(&p->vms));
            return ERR_USAGE;
        }
        p->pending |= 1U << (number - 1);
    }
    return OK;
}

static enum err prepare(struct replacement *p, const char *list, const char *const *numbers,
                        struct explain *why)
{
    const struct owner_command *k = p->command;
    const json_t *cloud;

    TRY(owner_home_open(&p->home, k->dir, why));
    if (!owner_home_has_host_guests(&p->home)) {
        explain(why, "this command is for guests that run all roles; see 'avocado restart'");
        return ERR_USAGE;
    }
    TRY(list != NULL ? read_list(p, list, why) : read_numbers(p, numbers, why));
    if (p->pending == 0) {
        p->pending = vms_all(&p->vms);
    }
    cloud = json_object_get(p->home.settings, "cloud");
    p->tool.cloud = field_text(cloud, "name");
    p->tool.dir = k->tofu_dir != NULL ? k->tofu_dir : field_text(cloud, "tofu_dir");
    if (field_is(cloud, "tofu_dir", "") && (uses_tofu(p) || k->tofu_dir != NULL)) {
        explain(why, "no module has created these VMs; give --replace-with a command that replaces "
                     "VM number $AVOCADO_VM and keeps its data disk, and no --tofu-dir");
        return ERR_USAGE;
    }
    TRY(uses_tofu(p) ? replace_tool_find(&p->tool, why) : OK);
    return owner_home_set_address(&p->home, k->via, why);
}

static int run(struct replacement *p)
{
    struct roll *r = &p->upgrade.roll;
    int code;

    if (!owner_home_is_bootstrapped(r->dir)) {
        return run_before_bootstrap(p);
    }
    code = roll_open_remote(r, &(struct owner){.dir = r->dir});
    if (code != CLI_OK) {
        return code;
    }
    /* Two commands at once could each see a healthy cluster, and stop two VMs. */
    if (flock(r->folder.fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return cli_fail(r->cli, CLI_UNAVAILABLE, "BUSY",
                        "another command is replacing VMs of %s; wait until it ends", r->dir);
    }
    if (!roll_check(r) || !check(p, owner_policy_fetch(&p->home, &r->cas, &p->why))) {
        return roll_report(r);
    }
    return p->image != NULL ? run_upgrade(p) : run_replace(p);
}

int owner_replace(struct cli *c, const struct owner_command *k, const char *list,
                  const char *const *numbers)
{
    struct replacement p = {.command = k,
                            .vms = {.cli = c, .accept_firmware = k->accept_firmware},
                            .upgrade.roll = {.cli = c, .dir = k->dir, .folder = {.fd = -1}}};
    enum err err;
    int code;

    p.vms.home = &p.home;
    err = prepare(&p, list, numbers, &p.why);
    code = err == OK ? run(&p) : cli_fail_err(c, err, p.why.text);
    roll_close(&p.upgrade.roll);
    cloud_list_free(&p.list);
    vms_free(&p.vms);
    owner_home_close(&p.home);
    return code == CLI_OK && list != NULL ? owner_accept_upgrade(c, k, list) : code;
}
