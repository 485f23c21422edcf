// SPDX-License-Identifier: Apache-2.0
/* avocado owner init --cloud: checks its options, and chooses the defaults. */
#include "cli/owner/cloud.h"

#include "admin/supervisor/room.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/address.h"
#include "os/replace.h"
#include "trusted/cas/policy/cas_amd_fixes.h"
#include "trusted/crypto/entropy.h"

#include <errno.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    RESERVED_GIB = 4, /* for the kernel and its I/O buffers, the gateway, the CAS and a backup */
    VCPUS_MAX = 1024,
    DISK_MIN_GB = 64,
    DISK_PER_MEMORY = 6, /* five for the journal (docs/operate/sizing.md), and one for a backup */
    NAME_LEN_MAX = 63,
    ACCOUNT_LEN_MAX = 24,
};

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyz0123456789"

static bool is_cloud(const struct cloud_init *o, const char *name)
{
    return strcmp(o->name, name) == 0;
}

bool cloud_init_has_options(const struct cloud_init *o)
{
    return o->tee != NULL || o->region != NULL || o->project != NULL || o->machine_type != NULL ||
           o->balancer != NULL || o->bucket != NULL || o->tofu_dir != NULL || o->subnet != NULL ||
           o->peer_network != NULL || o->has_peer_vpn || o->jump_host != NULL ||
           o->jump_host_from != NULL || o->has_own_route;
}

static bool is_name(const char *text, const char *permitted, size_t max)
{
    const size_t n = strspn(text, permitted);

    return text[n] == '\0' && n >= 3 && n <= max;
}

static size_t count_items(const char *list)
{
    size_t n = 1;

    for (; *list != '\0'; list++) {
        n += *list == ',';
    }
    return n;
}

/* Returns what is wrong with the options, or NULL. */
static const char *find_error(const struct cloud_init *o)
{
    if (cloud_platform_find(o->name, NULL) == NULL) {
        return "--cloud takes azure, google or aws";
    }
    if (o->platform == NULL || o->platform->kind == ATTEST_SOFTWARE) {
        return "--tee takes snp or tdx on Azure, tdx on Google, and snp on AWS";
    }
    if (o->region == NULL || !is_name(o->region, ALPHANUMERIC "-", NAME_LEN_MAX)) {
        return "--cloud needs a --region with confidential VMs in three zones, such as westeurope "
               "(Azure), us-central1 (Google) or us-east-2 (AWS)";
    }
    if (o->project != NULL && !is_cloud(o, "google")) {
        return "--project is only for --cloud google";
    }
    if (!cloud_has_module(o->name) &&
        (o->tofu_dir != NULL || o->subnet != NULL || o->peer_network != NULL)) {
        return "AWS has no module, so leave out --tofu-dir, --subnet and --peer-network";
    }
    if (o->subnet != NULL && (o->addresses == NULL || o->peer_network != NULL)) {
        return "--subnet needs --machines and --balancer with free addresses of that subnet, and "
               "takes no --peer-network";
    }
    if (o->addresses != NULL && o->balancer == NULL && cloud_has_module(o->name)) {
        return "with --machines, also give --balancer: a free address in the same subnet";
    }
    if (o->zones != NULL && count_items(o->zones) != CLOUD_VMS) {
        return "with --cloud, --zones takes three of the cloud's zones";
    }
    if (o->bucket != NULL &&
        !(is_cloud(o, "azure") ? is_name(o->bucket, ALPHANUMERIC, ACCOUNT_LEN_MAX)
                               : is_name(o->bucket, ALPHANUMERIC "-", NAME_LEN_MAX))) {
        return "--bucket takes 3 to 63 lower-case letters, digits and hyphens; on Azure at most "
               "24, and no hyphens";
    }
    return NULL;
}

/* ---- the network ---- */

static enum err check_addresses(const struct cloud_init *o, struct explain *why)
{
    struct address seen[CLOUD_VMS + 1];
    char all[CLOUD_TEXT_SIZE], *rest = all;
    bool is_valid = count_items(o->addresses) == CLOUD_VMS;

    (void)snprintf(all, sizeof(all), o->balancer == NULL ? "%s" : "%s,%s", o->addresses,
                   o->balancer);
    for (size_t n = 0; is_valid && rest != NULL; n++) {
        is_valid = n <= CLOUD_VMS && address_parse(strsep(&rest, ","), 0, &seen[n]) &&
                   seen[n].any.sa_family == AF_INET;
        for (size_t i = 0; is_valid && i < n; i++) {
            is_valid = seen[i].v4.sin_addr.s_addr != seen[n].v4.sin_addr.s_addr;
        }
    }
    explain(why, "with --cloud, --machines takes three different IPv4 addresses, and --balancer "
                 "a fourth; give host names with --gateway");
    return is_valid ? OK : ERR_USAGE;
}

/* A subnet of AWS lies in one zone. The range avoids those that the clouds use by default. */
static void choose_network(struct cloud_init *o)
{
    const char *dash = is_cloud(o, "google") ? "-" : "";

    if (o->addresses == NULL) {
        o->addresses = is_cloud(o, "aws") ? "10.77.1.11,10.77.2.11,10.77.3.11"
                                          : "10.77.0.11,10.77.0.12,10.77.0.13";
    }
    if (o->balancer == NULL && cloud_has_module(o->name)) {
        o->balancer = "10.77.0.100";
    }
    if (o->zones == NULL) {
        (void)snprintf(o->default_zones, sizeof(o->default_zones), "%s%sa,%s%sb,%s%sc", o->region,
                       dash, o->region, dash, o->region, dash);
        o->zones = is_cloud(o, "azure") ? "1,2,3" : o->default_zones;
    }
}

/* ---- sizes ---- */

static const char *default_machine_type(const struct cloud_init *o)
{
    if (is_cloud(o, "azure")) {
        return o->platform->kind == ATTEST_TDX ? "Standard_DC4es_v6" : "Standard_DC4as_v6";
    }
    return is_cloud(o, "google") ? "c3-standard-4" : "m6a.xlarge";
}

/* The policy would refuse these VMs, but only after they have been created. */
static enum err check_processor(const struct cloud_init *o, struct explain *why)
{
    const bool is_azure = is_cloud(o, "azure");

    if (o->allows_milan || o->platform->kind != ATTEST_SNP ||
        strstr(o->machine_type, is_azure ? "_v5" : "6a.") == NULL) {
        return OK;
    }
    explain(why, "%.80s has an AMD Milan: " CAS_MILAN_RISK ". Choose %s, or add --allow-milan",
            o->machine_type, is_azure ? "a size of v6" : "another cloud");
    return ERR_USAGE;
}

/* `size` is "large", "xlarge" or "Nxlarge" on AWS, and elsewhere begins with the number. */
static uint64_t count_vcpus(const char *size)
{
    uint64_t n = 0;
    const char *rest = decimal_prefix(size, VCPUS_MAX, &n);

    if (rest != NULL) {
        return strcmp(rest, "xlarge") == 0 ? 4 * n : n;
    }
    if (strcmp(size, "xlarge") == 0) {
        return 4;
    }
    return strcmp(size, "large") == 0 ? 2 : 0;
}

/* Returns zeroes for an unknown machine type. */
static struct machine_size size_of_type(const struct cloud_init *o)
{
    static const struct {
        const char *cloud, *prefix;
        uint64_t gib_per_vcpu;
    } families[] = {
        {"azure", "Standard_DC", 4}, {"azure", "Standard_EC", 8}, {"google", "c3-standard-", 4},
        {"aws", "c6a.", 2},          {"aws", "m6a.", 4},          {"aws", "r6a.", 8},
    };

    for (size_t i = 0; i < countof(families); i++) {
        const size_t n = strlen(families[i].prefix);

        if (is_cloud(o, families[i].cloud) &&
            strncmp(o->machine_type, families[i].prefix, n) == 0) {
            const uint64_t vcpus = count_vcpus(o->machine_type + n);

            return (struct machine_size){(uint32_t)vcpus, vcpus * families[i].gib_per_vcpu << 30};
        }
    }
    return (struct machine_size){0};
}

/* A sixth stays free, because the largest sizes of a family have less memory for each vCPU. */
static enum err choose_sizes(struct cloud_init *o, struct found_wishes *w, struct explain *why)
{
    const struct machine_size size = size_of_type(o);
    const uint64_t gib = size.memory >> 30;
    const uint64_t usable_mib = (MAX(gib, RESERVED_GIB) - RESERVED_GIB) << 10;

    if (gib == 0 && (w->host_memory == 0 || w->enclave_memory == 0)) {
        explain(why,
                "--machine-type %.80s is not known as a confidential VM of this cloud; check the "
                "name, or give --host-memory and --enclave-memory",
                o->machine_type);
        return ERR_USAGE;
    }
    if (w->host_memory == 0) {
        w->host_memory = (usable_mib * 2 / 3) << 20;
    }
    if (w->enclave_memory == 0) {
        w->enclave_memory = (usable_mib / 6) << 20;
    }
    if (gib != 0 && (usable_mib == 0 || w->host_memory + w->enclave_memory > usable_mib << 20)) {
        explain(why,
                "%.80s has %" PRIu64 " GiB of memory, and the system and the other roles need %d; "
                "choose a larger --machine-type, or less --host-memory and --enclave-memory",
                o->machine_type, gib, RESERVED_GIB);
        return ERR_USAGE;
    }
    if (w->workers == 0) {
        TRY(found_choose_workers(w, size, why));
        w->workers = MAX(w->workers, room_workers(w->enclave_memory, w->host_memory));
    }
    o->disk_gb = MAX((DISK_PER_MEMORY * (w->host_memory + w->enclave_memory)) >> 30, DISK_MIN_GB);
    return OK;
}

/* ---- backups and files ---- */

/* On Azure the name is that of a storage account, which has the container "backups". */
static void choose_bucket(struct cloud_init *o)
{
    if (o->bucket == NULL) {
        uint8_t suffix[8];
        char hex[2 * sizeof(suffix) + 1];

        entropy_fill(suffix, sizeof(suffix));
        (void)snprintf(o->default_bucket, sizeof(o->default_bucket), "avocado%s",
                       hex_encode(suffix, sizeof(suffix), hex));
        o->bucket = o->default_bucket;
    }
    (void)snprintf(o->backup_url, CLOUD_TEXT_SIZE, "s3://%s/avocado",
                   is_cloud(o, "azure") ? "backups" : o->bucket);
    if (is_cloud(o, "azure")) {
        (void)snprintf(o->bucket_endpoint, CLOUD_TEXT_SIZE, "https://%s.blob.core.windows.net",
                       o->bucket);
    } else if (is_cloud(o, "google")) {
        (void)snprintf(o->bucket_endpoint, CLOUD_TEXT_SIZE, "https://storage.googleapis.com");
    } else {
        (void)snprintf(o->bucket_endpoint, CLOUD_TEXT_SIZE, "https://s3.%s.amazonaws.com",
                       o->region);
    }
}

static enum err choose_tofu_dir(struct cloud_init *o, struct explain *why)
{
    const char *dir = o->tofu_dir == NULL ? "avocado-tofu" : o->tofu_dir;
    char here[PATH_MAX] = "", file[OWNER_PATH_MAX];

    if (dir[0] != '/' && getcwd(here, sizeof(here)) == NULL) {
        explain(why, "cannot find the current folder: %s", strerror(errno));
        return ERR_USAGE;
    }
    o->tofu_dir = dir[0] == '/' ? dir : owner_home_path(here, dir, o->tofu_path);
    if (access(owner_home_path(o->tofu_dir, "main.tf", file), F_OK) == 0) {
        explain(why, "%s exists, and may describe another cluster; choose another --tofu-dir",
                file);
        return ERR_USAGE;
    }
    return OK;
}

enum err cloud_init_prepare(struct cloud_init *o, const char *list, bool is_emulated,
                            struct found_wishes *cluster, struct explain *why)
{
    o->platform = cloud_platform_find(o->name, o->tee);
    if (find_error(o) != NULL) {
        explain(why, "%s", find_error(o));
        return ERR_USAGE;
    }
    o->tee = attest_kind_name(o->platform->kind);
    if (o->machine_type == NULL) {
        o->machine_type = default_machine_type(o);
    }
    if (is_emulated) {
        o->platform = cloud_platform_find(o->name, "software");
    }
    choose_network(o);
    choose_bucket(o);
    TRY(check_addresses(o, why));
    TRY(cloud_access_prepare(o, why));
    TRY(choose_sizes(o, cluster, why));
    TRY(check_processor(o, why));
    TRY(cloud_release_find(list, o->platform, &o->release, why));
    return cloud_has_module(o->name) ? choose_tofu_dir(o, why) : OK;
}

json_t *cloud_init_settings(const struct cloud_init *o)
{
    return json_pack("{s:s,s:s,s:s*,s:s,s:s*,s:s*}", "name", o->name, "evidence",
                     attest_kind_name(o->platform->kind), "balancer", o->balancer,
                     "bucket_endpoint", o->bucket_endpoint, "tofu_dir", o->tofu_dir, "ssh_key",
                     o->jump_host == NULL ? NULL : o->ssh_key_path);
}

/* On AWS the owner's environment has the bucket's settings, which an s3.env would hide. */
enum err cloud_init_write(const struct cloud_init *o, const char *dir, const char *owner,
                          struct explain *why)
{
    char path[OWNER_PATH_MAX], line[2 * CLOUD_TEXT_SIZE];

    if (!cloud_has_module(o->name)) {
        return OK;
    }
    (void)snprintf(line, sizeof(line), "AWS_ENDPOINT_URL=%s\n", o->bucket_endpoint);
    if (!replace_file(AT_FDCWD, owner_home_path(dir, "s3.env", path), 0600, line, strlen(line))) {
        explain(why, "cannot write %s: %s", path, strerror(errno));
        return ERR_IO;
    }
    TRY(cloud_tofu_write(o, owner, why));
    return cloud_access_write(o, why);
}
