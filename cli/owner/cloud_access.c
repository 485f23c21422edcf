// SPDX-License-Identifier: Apache-2.0
/* How the owner reaches VMs that have no public addresses: the options of `owner init` for that,
 * and what the commands say about it. */
#include "cli/owner/cloud.h"

#include "admin/gateways.h"
#include "admin/redis_ca.h"
#include "cli/cloud/jump_host.h"
#include "cli/cloud/tofu.h"
#include "cli/cloud/tunnel.h"
#include "common/decimal.h"
#include "os/json_field.h"

#include <stdlib.h>
#include <unistd.h>

enum { TUNNEL_PORT = 16379 };

/* ---- owner init ---- */

static bool are_ranges(const char *list)
{
    char all[1024], *rest = all;
    bool is_valid = snprintf(all, sizeof(all), "%s", list) < (int)sizeof(all);

    while (is_valid && rest != NULL) {
        char *bits = strsep(&rest, ",");
        const char *ip = strsep(&bits, "/");
        struct address a;

        is_valid = bits != NULL && decimal_parse(bits, 32, &(uint64_t){0}) &&
                   address_parse(ip, 0, &a) && a.any.sa_family == AF_INET;
    }
    return is_valid;
}

static const char *find_error(const struct cloud_init *o)
{
    if (o->jump_host != NULL && !cloud_has_module(o->name)) {
        return "AWS has no module that could create a jump host, so leave out --jump-host";
    }
    if (o->jump_host_from != NULL && o->jump_host == NULL) {
        return "--jump-host-from needs --jump-host";
    }
    if (o->jump_host_from != NULL && !are_ranges(o->jump_host_from)) {
        return "--jump-host-from takes IPv4 ranges with commas, such as 203.0.113.7/32";
    }
    if (o->has_peer_vpn && o->peer_network == NULL) {
        return "--peer-vpn needs --peer-network, the network in which the VPN ends";
    }
    if (o->peer_network != NULL && strcmp(o->name, "azure") == 0 &&
        strncmp(o->peer_network, CLOUD_AZURE_ID, strlen(CLOUD_AZURE_ID)) != 0) {
        return "--peer-network takes the whole id that 'az network vnet show --query id' prints";
    }
    if (cloud_has_module(o->name) && o->jump_host == NULL && o->peer_network == NULL &&
        o->subnet == NULL && !o->has_own_route) {
        return "the VMs' new network would have no way in, so 'avocado owner bootstrap' could not "
               "reach them; add --jump-host ~/.ssh/id_ed25519.pub, --peer-network or --subnet, or "
               "--own-route if you will connect that network yourself";
    }
    return NULL;
}

static enum err read_user_key(struct cloud_init *o, struct explain *why)
{
    char *text = NULL;
    struct explain cause;
    size_t n;

    if (owner_read_text(o->jump_host, &text, &cause) != OK) {
        explain(why, "--jump-host takes your public SSH key, which ssh-keygen creates: %s",
                cause.text);
        return ERR_USAGE;
    }
    n = jump_host_key_length(text);
    (void)snprintf(o->ssh_key, sizeof(o->ssh_key), "%.*s", (int)n, text);
    free(text);
    if (n == 0 || n >= sizeof(o->ssh_key) || realpath(o->jump_host, o->ssh_key_path) == NULL) {
        explain(why, "--jump-host %s is no public SSH key; give the file that ends in .pub",
                o->jump_host);
        return ERR_USAGE;
    }
    return OK;
}

enum err cloud_access_prepare(struct cloud_init *o, struct explain *why)
{
    char program[PATH_MAX];

    if (find_error(o) != NULL) {
        explain(why, "%s", find_error(o));
        return ERR_USAGE;
    }
    if (o->jump_host == NULL) {
        return OK;
    }
    if (!cli_find_program("ssh", program) || !cli_find_program("ssh-keygen", program)) {
        explain(why, "--jump-host needs ssh and ssh-keygen in PATH; install the client of OpenSSH");
        return ERR_USAGE;
    }
    return read_user_key(o, why);
}

/* The host's key is made here, so that even the first login can verify it. */
enum err cloud_access_write(const struct cloud_init *o, struct explain *why)
{
    char path[OWNER_PATH_MAX];
    const char *const argv[] = {"ssh-keygen", "-q", "-t", "ed25519", "-N", "",
                                "-C",         "",   "-f", path,      NULL};

    (void)owner_home_path(o->tofu_dir, "jump_host_key", path);
    if (o->jump_host != NULL && access(path, F_OK) != 0 && !tofu_spawn(argv, STDERR_FILENO)) {
        explain(why, "ssh-keygen has not created %s", path);
        return ERR_IO;
    }
    return OK;
}

void cloud_access_describe(const struct cloud_init *o)
{
    if (o->jump_host != NULL) {
        cli_print(
            "You will reach the VMs through a jump host, which admits your SSH key from %s.\n",
            o->jump_host_from != NULL ? o->jump_host_from : "any address");
    } else if (o->has_peer_vpn) {
        cli_print("You will reach the VMs through the VPN of the peered network. It must route %s "
                  "and %s.\n",
                  o->addresses, o->balancer);
    } else if (o->peer_network != NULL) {
        cli_print("You will reach the VMs only from a machine in the peered network. A VPN into it "
                  "needs --peer-vpn, and other machines need --jump-host.\n");
    } else {
        cli_print("You will reach the VMs only from a machine with a route to %s.\n", o->addresses);
    }
}

/* ---- owner bootstrap ---- */

void cloud_access_print_tunnel(const struct owner_home *g)
{
    char path[OWNER_PATH_MAX], quoted[CLI_QUOTED_MAX];

    if (!tunnel_is_chosen()) {
        return;
    }
    cli_print("On this machine, open a tunnel through the jump host, and connect to that:\n"
              "  ssh -F %s -fN -L %d:%s:%d " JUMP_HOST_ALIAS "\n",
              cli_quote(owner_home_path(g->dir, JUMP_HOST_CONFIG, path), quoted), TUNNEL_PORT,
              field_text(json_object_get(g->settings, "cloud"), "balancer"), GATEWAYS_PORT);
    cli_print("  redis-cli --tls -h localhost -p %d --askpass --cacert %s PING\n", TUNNEL_PORT,
              cli_quote(owner_home_path(g->dir, REDIS_CA_FILE, path), quoted));
}
