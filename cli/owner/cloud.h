// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_CLOUD_H
#define CLI_OWNER_CLOUD_H

/*
 * Three confidential VMs that each run all roles (docs/operate/clouds/README.md). For all other
 * commands they are machines of `avocado host`. The folder's machine.json also has an object
 * "cloud", with "name", "evidence", "balancer", "bucket_endpoint", "tofu_dir" and "ssh_key".
 *
 *   cloud_init.c    the options and defaults of `owner init --cloud`
 *   cloud_access.c  how the owner reaches the VMs
 *   cloud_tofu.c    writes the root configuration
 *   cloud_policy.c  changes the registers in the policy
 *   firmware.c      shows and accepts the values that are known only after a boot
 *   old_firmware.c  does the same for the processors' security versions
 *   replace.c       replaces one VM at a time
 *   replace_tool.c  runs OpenTofu, Terraform or the user's command for that
 *   diagnosis.h     explains refused VMs, and packs a bug report
 *   vms.h           evidence, health and recovery of the VMs
 */

#include "admin/supervisor/found.h"
#include "cli/owner/owner_home.h"

enum { CLOUD_VMS = 3, CLOUD_TEXT_SIZE = 256, CLOUD_SSH_KEY_SIZE = 3072 };

#define CLOUD_AZURE_ID "/subscriptions/" /* how the id of a resource begins */

/* The absolute paths of a release's files for one cloud; empty where that cloud needs none. */
struct cloud_release {
    char image[OWNER_PATH_MAX], certificate[OWNER_PATH_MAX], module[OWNER_PATH_MAX];
};

/* The options of `owner init --cloud`. cloud_init_prepare fills in those that are NULL. */
struct cloud_init {
    const char *name, *tee, *region, *project, *machine_type, *balancer, *bucket, *tofu_dir;
    const char *subnet, *peer_network, *jump_host;
    const char *addresses, *zones, *jump_host_from; /* with commas */
    bool has_peer_vpn, has_own_route, allows_milan;

    const struct cloud_platform *platform;
    struct cloud_release release;
    uint64_t disk_gb;
    char default_zones[CLOUD_TEXT_SIZE], default_bucket[32], tofu_path[OWNER_PATH_MAX];
    char backup_url[CLOUD_TEXT_SIZE], bucket_endpoint[CLOUD_TEXT_SIZE];
    char ssh_key[CLOUD_SSH_KEY_SIZE], ssh_key_path[PATH_MAX]; /* of --jump-host */
};

/* clang-format off */
#define CLOUD_OPTIONS(o)                                                                           \
    TEXT_OPTION("cloud", "NAME", &(o)->name, "azure, google or aws: three confidential VMs"), \
    TEXT_OPTION("region", "NAME", &(o)->region, "cloud: the region"), \
    TEXT_OPTION("project", "ID", &(o)->project, "cloud: Google's project"), \
    TEXT_OPTION("tee", "KIND", &(o)->tee, "cloud: snp (default) or tdx, on Azure"), \
    TEXT_OPTION("machine-type", "TYPE", &(o)->machine_type, "cloud: default 4 vCPUs and 16 GiB"), \
    TEXT_OPTION("balancer", "IP", &(o)->balancer, "cloud: the load balancer's address"), \
    TEXT_OPTION("subnet", "ID", &(o)->subnet, "cloud: use this subnet, not a new network"), \
    TEXT_OPTION("peer-network", "ID", &(o)->peer_network, "cloud: peer the new network with it"), \
    FLAG_OPTION("peer-vpn", &(o)->has_peer_vpn, "cloud: use the VPN of the peered network"), \
    TEXT_OPTION("jump-host", "KEY.pub", &(o)->jump_host, "cloud: create one for this SSH key"), \
    TEXT_OPTION("jump-host-from", "RANGES", &(o)->jump_host_from, "cloud: limit SSH to these"), \
    FLAG_OPTION("own-route", &(o)->has_own_route, "cloud: you connect the new network yourself"), \
    TEXT_OPTION("bucket", "NAME", &(o)->bucket, "cloud: for backups (default: a random name)"), \
    TEXT_OPTION("tofu-dir", "D", &(o)->tofu_dir, "cloud: for main.tf (default ./avocado-tofu)")
/* clang-format on */

/* ---- cloud_init.c ---- */

/* Whether any option is given that needs --cloud. */
bool cloud_init_has_options(const struct cloud_init *o);
/* Checks the options, and chooses memory and workers for the machine type. USAGE */
enum err cloud_init_prepare(struct cloud_init *o, const char *list, bool is_emulated,
                            struct found_wishes *cluster, struct explain *why);
/* The object "cloud" of machine.json. */
json_t *cloud_init_settings(const struct cloud_init *o);
/* Adds the bucket's settings to the new folder, and writes the root configuration. IO */
enum err cloud_init_write(const struct cloud_init *o, const char *dir, const char *owner,
                          struct explain *why);

/* ---- cloud_access.c ---- */

/* Checks the options for a jump host and for peering, and reads the SSH key. USAGE */
enum err cloud_access_prepare(struct cloud_init *o, struct explain *why);
/* Creates the jump host's own key beside main.tf. IO */
enum err cloud_access_write(const struct cloud_init *o, struct explain *why);
/* Says how the owner will reach the VMs. */
void cloud_access_describe(const struct cloud_init *o);
/* Prints the commands for a first Redis client, if this command uses a jump host. */
void cloud_access_print_tunnel(const struct owner_home *g);

/* ---- cloud_tofu.c ---- */

bool cloud_has_module(const char *cloud);
/* Finds the files beside the release's list. USAGE */
enum err cloud_release_find(const char *list, const struct cloud_platform *p,
                            struct cloud_release *ret, struct explain *why);
/* Writes main.tf. `owner` is the fingerprint of the owner's key. IO */
enum err cloud_tofu_write(const struct cloud_init *o, const char *owner, struct explain *why);
/* Sets the owner in main.tf, and the release unless it is NULL. USAGE, IO */
enum err cloud_tofu_update(const char *dir, const struct cloud_release *release, const char *owner,
                           struct explain *why);

/* Before the bootstrap, the owner may choose other zones in main.tf. This copies them into the
 * settings and machine.json. IO */
enum err cloud_tofu_adopt_zones(struct owner_home *g, struct explain *why);

/* ---- replace_tool.c: the tools print to standard error. UNAVAILABLE: one has failed. ---- */

struct replace_tool {
    const char *cloud, *dir; /* The folder is empty if there is no module. */
    char program[PATH_MAX];
};

/* Sets the program. USAGE */
enum err replace_tool_find(struct replace_tool *t, struct explain *why);
enum err replace_tool_init(const struct replace_tool *t, struct explain *why);
/* Plans to replace the VM with this index, or with -1 none. POLICY: the plan would also destroy a
 * data disk, or could stop another VM. */
enum err replace_tool_plan(const struct replace_tool *t, int64_t index, struct explain *why);
enum err replace_tool_apply(const struct replace_tool *t, struct explain *why);

struct replace_target {
    uint32_t index;
    const char *address, *zone, *image;
};
enum err replace_tool_run_command(const char *command, const struct replace_target *vm,
                                  struct explain *why);

/* ---- cloud_policy.c ---- */

/* The set of registers (cloud_list.h) that this role accepts, without placeholders. */
json_t *cloud_policy_registers(const struct owner_home *g, enum cas_role_kind role);
/* Gives each role these values, either beside its present ones or instead of them. Other registers
 * and rules stay as they are. This changes g->policy and its text, and stores nothing. USAGE */
enum err cloud_policy_set(struct owner_home *g, json_t *registers, bool keeps_present,
                          struct explain *why);
/* The same for the registers that name the list's image. */
enum err cloud_policy_set_image(struct owner_home *g, const struct cloud_list *list,
                                bool keeps_present, struct explain *why);

#endif
