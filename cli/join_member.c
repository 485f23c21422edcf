// SPDX-License-Identifier: Apache-2.0
#include "cli/join_member.h"

#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <poll.h>

enum { CAS_MEMBERS = 3, ADMISSION_MS = 30000, POLL_MS = 100 };

struct member_folder {
    char path[PATH_MAX + sizeof(MACHINE_MEMBER_FOLDER)];
};

static struct member_folder member_folder_of(const struct machine *node)
{
    struct member_folder folder;

    (void)snprintf(folder.path, sizeof(folder.path), "%s/" MACHINE_MEMBER_FOLDER, node->path);
    return folder;
}

/* In a trial all nodes share a loopback address, and the first stands for the machine of `init`. */
static bool is_on_this_machine(const struct machine *node, const char *member_address)
{
    struct https_peer member;

    if (strncmp(node->address, "127.", 4) == 0) {
        return machine_number(node) == 1;
    }
    return https_peer_parse(member_address, &member, &(struct explain){}) == OK &&
           (machine_has_address(member.host, nullptr) ||
            machine_has_address(member.host, node->address));
}

/* The CAS needs three members. With one in each zone, it can keep any zone from having two. */
static bool is_needed(const struct machine *node, const char *zone, const json_t *health)
{
    bool is_zone_covered = zone == nullptr || zone[0] == '\0';
    const json_t *member;
    unsigned live = 0;
    size_t i;

    if (is_on_this_machine(node, machine_text(node, "cas"))) { /* A single member is not listed. */
        return false;
    }
    json_array_foreach(json_object_get(health, "cas_members"), i, member)
    {
        if (is_on_this_machine(node, field_text(member, "address"))) {
            return false;
        }
        live += field_flag(member, "live");
        is_zone_covered = is_zone_covered || field_is(member, "zone", zone);
    }
    return live < CAS_MEMBERS || !is_zone_covered;
}

/* A member holds the cluster's keys. A machine that has to bring evidence is not trusted with them,
 * and a pod leaves the CAS to the chart. */
static bool may_be_member(const struct machine *node, const struct join *o)
{
    return !o->is_only_node && o->evidence == nullptr && o->owner == nullptr && o->pod == nullptr &&
           !field_flag(node->settings, "in-enclave");
}

static enum err prepare(const struct machine *node, const struct join *o, struct explain *why)
{
    const struct member_folder folder = member_folder_of(node);
    struct machine member = {.cli = node->cli, .fd = -1, .is_cas = true};
    struct join as_member = {
        .cas = o->cas, .dir = folder.path, .known_invite = &node->invite, .zone = o->zone};
    char address[GATEWAYS_ADDRESS_MAX], listen[GATEWAYS_ADDRESS_MAX];
    struct https_peer cas;
    enum err err;

    TRY(https_peer_parse(o->cas, &cas, why));
    if (o->address != nullptr && strncmp(node->address, "127.", 4) != 0) {
        as_member.address = gateways_address(o->address, cas.port, address);
        as_member.listen =
            gateways_address(o->listen != nullptr ? o->listen : node->address, cas.port, listen);
    }
    err = join_prepare(&member, &as_member, why);
    machine_close(&member);
    return err;
}

/* The node's own output stands, so this prints no JSON. */
static int fail_without_member(const char *cause)
{
    cli_error("this machine is a node, but no member of the CAS: %s. The CAS needs three to "
              "survive the loss of a machine; see 'avocado quorum' and 'avocado join --cas'",
              cause);
    return CLI_UNAVAILABLE;
}

/* An invite that is only for machines is the owner's choice, and so no failure. */
static enum err add_member(const struct machine *node, const struct join *o, struct explain *why)
{
    json_t *health = nullptr;
    enum err err;

    if (!may_be_member(node, o)) {
        return OK;
    }
    err = machine_health(node, &health, why);
    if (err == OK && is_needed(node, o->zone.name, health)) {
        err = prepare(node, o, why);
    }
    json_decref(health);
    if (err == ERR_AUTH || err == ERR_POLICY) {
        cli_error("this machine is a node, but no member of the CAS: %s", why->text);
        return OK;
    }
    return err;
}

static int launch(struct machine *member, const void *)
{
    struct node_process supervisor = {.pidfd = -1};
    struct explain why = {};

    if (!machine_is_supervised(member) &&
        machine_launch(member, nullptr, &supervisor, &why) != OK) {
        cli_error("warning: cannot start this machine's member of the CAS: %s", why.text);
    }
    node_process_close(&supervisor);
    return CLI_OK;
}

static int await_admission(struct machine *member, const void *)
{
    const struct progress_wait wait = progress_wait_begin(member->cli->timeout_ms, ADMISSION_MS);
    struct explain why = {};

    while (!machine_is_ready(member, &why)) {
        if (progress_wait_is_over(&wait)) {
            const struct explain cause = why;

            explain(&why, "it has not been admitted yet (%.200s; see %.100s/log)", cause.text,
                    member->path);
            return fail_without_member(why.text);
        }
        (void)poll(nullptr, 0, POLL_MS);
    }
    if (!member->cli->json) {
        cli_print("This machine is also a member of the CAS, at %s.\n",
                  machine_cas_address(member));
    }
    return CLI_OK;
}

int join_member_start_with_node(struct machine *node, const struct join *o)
{
    const struct member_folder folder = member_folder_of(node);
    const bool is_new = node->has_just_enrolled;
    struct explain why = {};
    int code;

    /* The node has its number by now, so it starts in any case. */
    if (is_new && add_member(node, o, &why) != OK) {
        code = fail_without_member(why.text);
        const int node_code = machine_start(node, nullptr);

        return node_code != CLI_OK || node->is_foreground ? node_code : code;
    }
    if (!machine_has_member(node)) {
        return machine_start(node, nullptr);
    }
    if (node->is_foreground) {
        return machine_write(node, MACHINE_KEEPS_MEMBER, "", 0, &why) == OK
                   ? machine_start(node, nullptr)
                   : cli_fail_err(node->cli, ERR_IO, why.text);
    }
    /* A member that returns is not awaited, because it may have no majority before other machines
     * are back. */
    (void)machine_command(node->cli, folder.path, launch, nullptr);
    code = machine_start(node, nullptr);
    return code == CLI_OK && is_new
               ? machine_command(node->cli, folder.path, await_admission, nullptr)
               : code;
}
