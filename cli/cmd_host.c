// SPDX-License-Identifier: Apache-2.0
/*
 * avocado host: everything that one untrusted machine runs. It is `join --owner` for the node, and
 * `join --owner --cas` in a subfolder if the machine has one of the addresses of the CAS.
 */
#include "admin/durable.h"
#include "admin/supervisor/enclave.h"
#include "cli/cmd_join.h"
#include "cli/commands.h"
#include "os/log_queue.h"
#include "trusted/config/explain.h"

#include <unistd.h>

struct host {
    bool is_foreground;
    struct join node, member;
    char member_dir[PATH_MAX], member_address[CAS_ADDRESS_MAX];
    char member_listen[GATEWAYS_ADDRESS_MAX];
};

/* Leaves h->member_address empty if this machine is no member of the CAS. */
static enum err find_member_address(struct host *h, struct explain *why)
{
    for (const char *rest = h->node.cas; *rest != '\0'; rest += *rest == ',') {
        const size_t n = strcspn(rest, ",");
        char word[CAS_ADDRESS_MAX];
        struct https_peer at;

        (void)snprintf(word, sizeof(word), "%.*s", (int)n, rest);
        rest += n;
        TRY(https_peer_parse(word, &at, why));
        if (!machine_has_address(at.host, h->node.address)) {
            continue;
        }
        if (h->member_address[0] != '\0') {
            explain(why, "this machine has both %.100s and %.100s; choose one with --address",
                    h->member_address, word);
            return ERR_USAGE;
        }
        memcpy(h->member_address, word, sizeof(word));
        (void)gateways_address(h->node.listen != NULL ? h->node.listen : at.host, at.port,
                               h->member_listen);
    }
    return OK;
}

static enum err prepare(struct host *h, struct machine *node, struct machine *member,
                        struct explain *why)
{
    if (h->node.owner == NULL) {
        explain(why, "--owner is missing; 'avocado owner settings' prints the whole command");
        return ERR_USAGE;
    }
    TRY(find_member_address(h, why));
    TRY(join_prepare(node, &h->node, why));
    if (h->member_address[0] == '\0') {
        return OK;
    }
    (void)snprintf(h->member_dir, sizeof(h->member_dir), "%s/" MACHINE_MEMBER_FOLDER, h->node.dir);
    h->member.cas = h->node.cas;
    h->member.dir = h->member_dir;
    h->member.owner = h->node.owner;
    h->member.guest = h->node.guest;
    h->member.evidence = h->node.evidence;
    h->member.in_enclave = h->node.in_enclave;
    h->member.address = h->member_address;
    h->member.listen = h->member_listen;
    return join_prepare(member, &h->member, why);
}

/* The node's supervisor is this process, and it starts that of the member. */
static int run_in_foreground(const struct host *h, struct machine *node)
{
    struct explain why = {{0}};

    if (h->member_address[0] == '\0') {
        (void)unlinkat(node->fd, MACHINE_KEEPS_MEMBER, 0);
    } else if (machine_write(node, MACHINE_KEEPS_MEMBER, "", 0, &why) != OK) {
        return cli_fail_err(node->cli, ERR_IO, why.text);
    }
    return machine_start(node, NULL);
}

static int run(struct cli *c, struct host *h)
{
    struct machine node = {.cli = c, .fd = -1, .is_foreground = h->is_foreground};
    struct machine member = {.cli = c, .fd = -1, .is_cas = true, .is_quiet = c->json};
    struct explain why = {{0}};
    const enum err err = prepare(h, &node, &member, &why);
    int code = err == OK ? CLI_OK : cli_fail_err(c, err, why.text);

    if (code == CLI_OK && !c->json &&
        json_object_size(json_object_get(node.settings, MACHINE_REPLACED_BUNDLES)) > 0) {
        cli_print("The owner has upgraded this machine to the bundle %s.\n",
                  machine_text(&node, "bundle"));
    }
    if (code == CLI_OK && !h->is_foreground && h->member_address[0] != '\0') {
        code = machine_start(&member, NULL);
    }
    /* The node can do without this member, so it is started in any case. */
    if (err == OK && code != CLI_OK) {
        struct node_process supervisor = {.pidfd = -1};

        if (!machine_is_supervised(&node) && machine_launch(&node, NULL, &supervisor, &why) == OK) {
            node_process_close(&supervisor);
        }
    } else if (err == OK) {
        code = h->is_foreground ? run_in_foreground(h, &node) : machine_start(&node, NULL);
    }
    machine_close(&member);
    machine_close(&node);
    return code;
}

int cmd_host(struct cli *c, int argc, char **argv)
{
    struct host h = {.node = {.dir = cli_default_dir, .evidence = "sgx"}};
    struct join *o = &h.node;
    struct option_spec specs[OPTIONS_MAX] = {
        TEXT_OPTION("owner", "HEX", &o->owner, "fingerprint of the owner's public key"),
        TEXT_OPTION("bundle", "DIR", &o->in_enclave.bundle, "folder with the signed enclaves"),
        TEXT_OPTION("dir", "D", &o->dir,
                    "folder for encrypted state and logs (default ./avocado-data)"),
        TEXT_OPTION("address", "HOST", &o->address,
                    "this machine's address in the owner's list of machines (default: detected)"),
        TEXT_OPTION("listen", "ADDRESS", &o->listen, "address to bind, if that differs (NAT)"),
        TEXT_OPTION("evidence", "KIND", &o->evidence,
                    "sgx (default), or software:DIR to try it without protection"),
        TEXT_OPTION("guest", "DIR", &o->guest,
                    "used by the image for confidential VMs, with --evidence agent:DIR: the "
                    "folder on its data disk"),
        FLAG_OPTION("foreground", &h.is_foreground,
                    "run in the foreground, and stop on SIGTERM: use this in systemd units and "
                    "containers"),
        DURABLE_SMALL_DISK_OPTION(&o->allows_small_disk),
        TEXT_OPTION("gateway-options", "WORDS", &o->gateway_options,
                    "more options for avocado-gateway, separated by spaces"),
        TEXT_OPTION("io", "KIND", &o->io,
                    "how the replica communicates; see 'avocado join --help'"),
        TEXT_OPTION("cpus", "LIST", &o->cpus, "pin the workers to these processors, such as 0-3,8"),
        TEXT_OPTION("arena-dir", "DIR", &o->arena_dir,
                    "keep the encrypted values in a file in DIR, for example on hugetlbfs"),
        TEXT_OPTION("collateral", "DIR", &h.member.collateral,
                    "folder with Intel's certificates and revocation lists, if you download "
                    "them yourself"),
        {0},
    };
    int rest, code;

    machine_cas_specs(h.member.for_cas, specs);
    if (cli_parse(c, &(struct cli_line){"host", specs, 1, 1}, argc, argv, &rest, &code)) {
        if (h.is_foreground) {
            log_queue_start_with_stdout();
        }
        o->cas = argv[rest];
        code = run(c, &h);
    }
    return code;
}
