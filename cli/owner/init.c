// SPDX-License-Identifier: Apache-2.0
/* avocado owner init: the owner's keys and the first policy. It asks nobody. */
#include "cli/owner/cloud.h"
#include "cli/owner/diagnosis.h"

#include "admin/gateways.h"
#include "admin/owner_key.h"
#include "admin/quorum.h"
#include "admin/role_rules.h"
#include "admin/supervisor/found.h"
#include "admin/supervisor/machine/machine.h"
#include "cli/commands.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "trusted/config/explain.h"
#include "trusted/membership/register.h"
#include "trusted/pki/wrap.h"

#include <stdcountof.h>
#include <stdlib.h>

enum { CAS_MEMBERS = 3, CAS_PORT = 7000, LIST_MAX = 4096, CLOUD_BACKUPS_KEPT = 28 };

struct init {
    bool is_guests; /* `avocado guests init`, whose gateways demand certificates of their clients */
    const char *dir, *machines, *kubernetes, *cas, *nodes, *accept, *software, *gateway, *holders;
    const char *zones, *backup_every, *backup_s3;
    uint64_t need;
    struct cloud_init cloud;
    bool has_host_guests; /* The machines are guests that run all roles. */
    struct owner_key_options key;
    struct found_wishes cluster;
    struct cluster first;
    char cas_list[LIST_MAX],
        gateway_list[LIST_MAX]; /* for `cas` and `gateway`, if we choose them */
    /* On the heap: */
    struct owner_rules rules;
    char *root_pem, *holders_pem, *policy, *settings;
    struct new_owner_key owner;
    char *recovery_key, *recovery_pub;
};

static const char *platform_of(const struct init *o)
{
    if (o->machines != NULL) {
        return "machines";
    }
    return o->kubernetes != NULL ? "kubernetes" : "guests";
}

/* Machines and pods each run a gateway beside their node. Guests have a role for it. */
static bool has_node_gateways(const struct init *o)
{
    return o->machines != NULL || o->kubernetes != NULL;
}

/* ---- the configuration ---- */

static enum err place_node(const char *word, size_t n, struct cluster_member *m,
                           struct explain *why)
{
    char text[CAS_ADDRESS_MAX];
    struct https_peer at;

    (void)snprintf(text, sizeof(text), "%.*s", (int)n, word);
    m->control_port = m->data_port = MACHINE_PORT;
    if (cluster_address(text, m->address) == OK) {
        return OK;
    }
    if (https_peer_parse(text, &at, why) != OK || cluster_address(at.host, m->address) != OK) {
        explain(why, "the node '%.80s' is neither an IP address nor IP:PORT", text);
        return ERR_USAGE;
    }
    m->control_port = m->data_port = at.port;
    return OK;
}

static enum err count_nodes(struct init *o, struct explain *why)
{
    struct found_wishes *w = &o->cluster;

    w->nodes = o->kubernetes != NULL ? CAS_MEMBERS : 1;
    if (o->kubernetes == NULL) {
        for (const char *at = o->nodes; *at != '\0'; at++) {
            w->nodes += *at == ',';
        }
    } else if (o->nodes != NULL &&
               (!decimal_parse(o->nodes, CLUSTER_MAX, &w->nodes) || w->nodes == 0)) {
        explain(why, "with --kubernetes, --nodes is a number from 1 to %d", CLUSTER_MAX);
        return ERR_USAGE;
    }
    if (w->nodes > CLUSTER_MAX || w->factor > w->nodes || (w->factor != 0 && w->factor % 2 == 0)) {
        explain(why, "a cluster has up to %d nodes, and --rf is 1, 3, 5 or 7 of them", CLUSTER_MAX);
        return ERR_USAGE;
    }
    return OK;
}

/* Pods have no addresses yet, so they take vacant seats. */
static enum err describe_cluster(struct init *o, struct explain *why)
{
    const char *word = o->nodes;
    uint16_t unused;

    o->cluster.is_vacant = true;
    TRY(count_nodes(o, why));
    TRY(found_describe(&o->cluster, NULL, &o->first, &unused, why));
    TRY(found_check_sizes(&o->first, why));
    for (uint32_t i = 0; o->kubernetes == NULL && i < o->first.members_n; i++) {
        size_t n = strcspn(word, ",");

        TRY(place_node(word, n, &o->first.members[i], why));
        word += n + (word[n] == ',');
    }
    return OK;
}

static enum err choose_cas_machines(struct init *o, struct explain *why)
{
    size_t n = 0;

    if (o->first.members_n < CAS_MEMBERS) {
        explain(why, "--machines needs three addresses or more, so that one may fail");
        return ERR_USAGE;
    }
    for (uint32_t i = 0; i < CAS_MEMBERS; i++) {
        char address[GATEWAYS_ADDRESS_MAX];

        n += (size_t)snprintf(o->cas_list + n, LIST_MAX - n, i == 0 ? "%s" : ",%s",
                              gateways_address(o->first.members[i].address, CAS_PORT, address));
    }
    o->cas = o->cas_list;
    return OK;
}

/* The owner's names come first, for the URL. */
static void add_gateway_names(struct init *o, const char *names)
{
    (void)snprintf(o->gateway_list, LIST_MAX, "%.2048s%s%.1024s",
                   o->gateway == NULL ? "" : o->gateway, o->gateway == NULL ? "" : ",", names);
    o->gateway = o->gateway_list;
}

static enum err describe_kubernetes(struct init *o, struct explain *why)
{
    struct kubernetes_names names;

    TRY(kubernetes_names_read(o->kubernetes, &names, why));
    (void)snprintf(o->cas_list, LIST_MAX, "%s", names.cas);
    o->cas = o->cas_list;
    add_gateway_names(o, names.gateways);
    return OK;
}

/* Turns --cloud into the options and the rules for three machines. */
static enum err describe_cloud(struct init *o, struct explain *why)
{
    struct cloud_init *cloud = &o->cloud;
    struct cloud_list *list = &o->rules.guests;

    cloud->addresses = o->machines;
    cloud->zones = o->zones;
    TRY(owner_read_cloud_lists(&o->accept, 1, list, why));
    TRY(cloud_init_prepare(cloud, o->accept, list->is_emulated, &o->cluster, why));
    o->machines = cloud->addresses;
    o->zones = cloud->zones;
    o->backup_s3 = cloud->backup_url;
    if (cloud->balancer != NULL) {
        char names[CLOUD_TEXT_SIZE]; /* Clients behind an SSH tunnel check the name localhost. */

        (void)snprintf(names, sizeof(names), "%s%s", cloud->balancer,
                       cloud->jump_host != NULL ? ",localhost" : "");
        add_gateway_names(o, names);
    }
    return cloud_list_rules(list, cloud->platform, &o->rules.text, why);
}

static enum err describe_hosts(struct init *o, struct explain *why)
{
    if (o->machines != NULL) {
        o->nodes = o->machines;
    }
    TRY(describe_cluster(o, why));
    if (o->kubernetes != NULL) {
        TRY(describe_kubernetes(o, why));
    } else if (o->cas == NULL) {
        TRY(choose_cas_machines(o, why));
    }
    return gateways_check_names(o->gateway, why);
}

/* ---- the policy ---- */

static void print_list(FILE *f, const char *key, const char *list)
{
    (void)fprintf(f, "%s: [\"", key);
    for (const char *at = list; *at != '\0'; at++) {
        (void)(*at == ',' ? fputs("\", \"", f) : fputc(*at, f));
    }
    (void)fputs("\"]\n", f);
}

static bool has_backup_program(const struct init *o)
{
    return o->has_host_guests || strstr(o->rules.text, "@backup:") != NULL;
}

/* The attested program takes no backups if a recovery needs several holders. */
static bool takes_backups_by_default(const struct init *o)
{
    return o->backup_s3 != NULL ||
           (durable_is_wanted(&o->cluster.durable) && has_backup_program(o) && o->need <= 1);
}

static unsigned roles_of(const struct init *o)
{
    unsigned roles = OWNER_ROLE(CAS_ROLE_REPLICA) | OWNER_ROLE(CAS_ROLE_CAS);
    enum cas_role_kind backup;

    if (o->gateway != NULL || has_node_gateways(o)) {
        roles |= OWNER_ROLE(CAS_ROLE_GATEWAY);
    }
    if (has_backup_program(o) && cas_role_parse("backup", &backup)) {
        roles |= OWNER_ROLE(backup);
    }
    return roles;
}

/* owner_apply_rules fills in the evidence. */
static void print_roles(FILE *f, const struct init *o)
{
    (void)fputs("roles:\n", f);
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        if ((roles_of(o) & OWNER_ROLE(role)) == 0) {
            continue;
        }
        (void)fprintf(f, "  - role: %s\n", cas_role_name(role));
        if (role == CAS_ROLE_CAS) {
            print_list(f, "    addresses", o->cas);
        }
        (void)fputs("    evidence: |\n", f);
    }
}

static void print_services(FILE *f, const struct init *o)
{
    if ((roles_of(o) & OWNER_ROLE(CAS_ROLE_GATEWAY)) != 0) {
        (void)fputs("gateway: |\n", f);
        if (o->gateway != NULL) {
            print_list(f, "  hosts", o->gateway);
        }
        if (has_node_gateways(o)) {
            (void)fprintf(f, "  port: %d\n", GATEWAYS_PORT);
        }
        (void)fprintf(f, "%s  users: []\n",
                      o->is_guests ? "" : "  client_certificates: optional\n");
    }
    if (o->kubernetes != NULL) {
        (void)fputs("operator: yes\n", f);
    }
    if (o->backup_every != NULL) {
        (void)fprintf(f, "backup:\n  every: \"%s\"\n", o->backup_every);
        if (o->cloud.name != NULL) {
            (void)fprintf(f, "  keep: %d\n", CLOUD_BACKUPS_KEPT);
        }
        if (o->backup_s3 != NULL) {
            (void)fprintf(f, "  s3: \"%s\"\n", o->backup_s3);
        } else {
            (void)fprintf(f, "  folder: %s\n", o->kubernetes != NULL ? "/data/backups" : "backups");
        }
    }
}

static enum err make_policy(struct init *o, const struct attest_roots *roots, struct explain *why)
{
    char pin[2 * ATTEST_PIN_LEN + 1], *configuration = found_configuration(&o->first);
    size_t n = 0;
    FILE *f = configuration == NULL ? NULL : open_memstream(&o->policy, &n);
    bool good = f != NULL;

    if (good) {
        (void)fputs("# Who may be what in this cluster: docs/reference/policy.md\n"
                    "version: 1\npolicy: 1\ncertificate_lifetime: 30d\n",
                    f);
        if (roots->n > 0) {
            (void)hex_encode(roots->pin[0], ATTEST_PIN_LEN, pin);
            (void)fprintf(f, "software_roots: [\"%s\"]\n", pin);
        }
        (void)fprintf(f, "configuration: |\n%s", configuration);
        print_roles(f, o);
        print_services(f, o);
        good = !ferror(f);
        good = fclose(f) == 0 && good;
    }
    free(configuration);
    explain(why, "out of memory");
    return good ? OK : ERR_IO;
}

static enum err check_policy(const struct init *o, struct explain *why)
{
    struct cas_policy *parsed = NULL;
    const char *emulated =
        o->rules.is_list ? "a list of emulated enclaves" : "a section `software`";
    struct explain flaw;
    bool good;

    if (cas_policy_parse(o->policy, strlen(o->policy), &parsed, &flaw) != OK) {
        explain(why, "these options make no valid policy: %s", flaw.text);
        return ERR_USAGE;
    }
    good =
        parsed->role[CAS_ROLE_CAS].evidence.section[ATTEST_SOFTWARE].given == (o->software != NULL);
    if (good) {
        owner_warn(parsed);
    }
    cas_policy_free(parsed);
    explain(why, "--accept %s: %s and the option --software need each other", o->accept,
            o->cloud.name != NULL ? "a list of emulated guests" : emulated);
    return good ? OK : ERR_USAGE;
}

static enum err detect_host_guests(struct init *o, struct explain *why)
{
    struct attest_policy *parsed = calloc(1, sizeof(*parsed));
    char *text = NULL;

    o->has_host_guests = parsed != NULL &&
                         role_rules_select(o->rules.text, "cas", &text, parsed, why) == OK &&
                         owner_rules_bind_roles(parsed);
    free(text);
    free(parsed);
    if (o->has_host_guests && o->machines == NULL) {
        explain(why, "rules with `role_binding: required` are for guests that run all roles; give "
                     "their addresses with --machines");
        return ERR_USAGE;
    }
    return OK;
}

static enum err prepare_policy(struct init *o, struct explain *why)
{
    struct attest_roots roots = {0};

    TRY(o->cloud.name != NULL ? describe_cloud(o, why)
                              : owner_read_rules(&o->accept, 1, &o->rules, why));
    TRY(describe_hosts(o, why));
    TRY(detect_host_guests(o, why));
    o->cluster.durable = durable_by_default(o->cluster.durable, &o->first.eviction);
    if (o->backup_every == NULL && takes_backups_by_default(o)) {
        o->backup_every = DURABLE_BACKUP_EVERY;
    }
    if (o->backup_every != NULL && !has_backup_program(o)) {
        explain(why,
                "--backup-every and --backup-s3 need the enclave avocado-backup in --accept; with "
                "guests, run 'avocado backup' from a timer on this machine");
        return ERR_USAGE;
    }
    if (o->software != NULL) {
        TRY(owner_read_text(o->software, &o->root_pem, why));
        if (attest_roots_add(
                &roots, (struct bytes){(const uint8_t *)o->root_pem, strlen(o->root_pem)}) != OK) {
            explain(why, "--software %s: no certificate; name root/root_ca.pem", o->software);
            return ERR_USAGE;
        }
    }
    TRY(make_policy(o, &roots, why));
    o->rules.allows_milan = o->cloud.allows_milan;
    TRY(owner_apply_rules(&o->policy, roles_of(o), &o->rules, why));
    TRY(durable_add_to_policy(&o->cluster.durable, &o->policy, why));
    return check_policy(o, why);
}

/* ---- the folder ---- */

static struct cluster_dir_file file_of(const char *name, bool is_secret, const char *text)
{
    return (struct cluster_dir_file){name, is_secret, {(const uint8_t *)text, strlen(text)}};
}

static enum err write_folder(const struct init *o, struct explain *why)
{
    const size_t first_n = strcspn(o->cas, ",");
    const struct cluster_dir_file files[] = {
        file_of("machine.json", false, o->settings),
        file_of("owner.key", true, o->owner.text),
        file_of("owner.pub", false, o->owner.public_pem),
        file_of("recovery.key", true, o->recovery_key),
        file_of("recovery.pub", false, o->recovery_pub),
        file_of("holders.pub", false, o->holders == NULL ? o->recovery_pub : o->holders_pem),
        file_of("policy.yaml", true, o->policy),
        {"cas/address", false, {(const uint8_t *)o->cas, first_n}},
    };
    struct cluster_dir d;

    TRY(cluster_dir_create(o->dir, files, countof(files), &d, why));
    cluster_dir_close(&d);
    return OK;
}

static enum err write_cloud_files(const struct init *o, struct explain *why)
{
    char owner[OWNER_FINGERPRINT_SIZE];
    struct explain cause = {{0}};
    X509 *cert = NULL;
    const bool is_written = https_show_key(o->owner.key, &cert, &cause) == OK &&
                            owner_fingerprint(cert, owner, &cause) == OK &&
                            cloud_init_write(&o->cloud, o->dir, owner, &cause) == OK;

    X509_free(cert);
    diagnosis_keep_lists(o->dir, &o->accept, 1);
    explain(why, "%s; correct that, delete the new folder %s, and repeat this command", cause.text,
            o->dir);
    return is_written ? OK : ERR_IO;
}

static enum err read_zones(const char *list, json_t *to, struct explain *why)
{
    for (const char *at = list; at != NULL;
         at = strchr(at, ',') == NULL ? NULL : strchr(at, ',') + 1) {
        char zone[128];
        struct explain flaw;

        (void)snprintf(zone, sizeof(zone), "%.*s", (int)strcspn(at, ","), at);
        if (register_check_zone(zone, &flaw) != OK) {
            explain(why, "--zones: %s", flaw.text);
            return ERR_USAGE;
        }
        (void)json_array_append_new(to, json_string(zone));
    }
    return OK;
}

static enum err make_settings(struct init *o, struct explain *why)
{
    json_t *settings = json_pack("{s:s,s:i,s:s,s:s*,s:[]}", "command", MACHINE_OF_GUESTS,
                                 "recovery-need", o->need == 0 ? 1 : (int)o->need, "platform",
                                 platform_of(o), "kubernetes", o->kubernetes, "zones");
    enum err err = read_zones(o->zones, json_object_get(settings, "zones"), why);

    if (o->cloud.name != NULL &&
        json_object_set_new(settings, "cloud", cloud_init_settings(&o->cloud)) != 0) {
        explain(why, "the path of --tofu-dir or --jump-host is not UTF-8 text; choose another");
        err = ERR_USAGE;
    }
    o->settings = json_dumps(settings, JSON_INDENT(2));
    json_decref(settings);
    if (err == OK && o->settings == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    return err;
}

static const char *misfit_of_hosts(const struct init *o)
{
    if (o->cloud.name != NULL) {
        if (o->kubernetes != NULL || o->nodes != NULL || o->cas != NULL) {
            return "--cloud takes no --kubernetes, --nodes or --cas; --machines sets the addresses";
        }
        return o->backup_s3 != NULL ? "with --cloud, name the bucket with --bucket" : NULL;
    }
    if (cloud_init_has_options(&o->cloud)) {
        return "an option for clouds is given, but --cloud is missing";
    }
    if (o->machines != NULL ? o->kubernetes != NULL || o->nodes != NULL
                            : (o->kubernetes != NULL) == (o->cas != NULL) ||
                                  (o->kubernetes == NULL && o->nodes == NULL)) {
        return "say where the cluster will run: either --cloud, --machines, --cas with --nodes for "
               "guests with one role each, or --kubernetes";
    }
    if (!o->is_guests && !has_node_gateways(o) && o->gateway == NULL) {
        return "--gateway is missing: the name at which Redis clients reach the gateway guests";
    }
    return NULL;
}

/* What is wrong with the combination of options; NULL if nothing is. */
static const char *misfit(const struct init *o)
{
    if (o->is_guests && (o->cas == NULL || o->nodes == NULL || o->accept == NULL)) {
        return "--cas, --nodes or --accept is missing; see avocado guests init --help";
    }
    if (o->accept == NULL) {
        return "--accept is missing: the list of measurements of the programs that may see your "
               "data; see docs/operate/confidential.md";
    }
    if (misfit_of_hosts(o) != NULL) {
        return misfit_of_hosts(o);
    }
    if (o->kubernetes != NULL && o->zones != NULL) {
        return "pods take their zones from Kubernetes; leave out --zones";
    }
    if (o->key.source != NULL && o->key.has_passphrase) {
        return "--passphrase is for a key that this command makes; --owner-key is taken as it is";
    }
    return NULL;
}

static enum err run(struct init *o, struct explain *why)
{
    if (misfit(o) != NULL) {
        explain(why, "%s", misfit(o));
        return ERR_USAGE;
    }
    if (o->need != 0 && o->holders == NULL) {
        explain(why, "--recovery-need counts the keys of --recovery-keys");
        return ERR_USAGE;
    }
    if (cluster_dir_probe(o->dir) != CLUSTER_DIR_ABSENT) {
        explain(why, "%s is not empty, and no key is overwritten; choose another --dir", o->dir);
        return ERR_USAGE;
    }
    TRY(prepare_policy(o, why));
    TRY(o->holders == NULL ? OK : quorum_read_keys(o->holders, o->need, &o->holders_pem, why));
    TRY(owner_key_prepare(&o->key, &o->owner, why));
    TRY(wrap_make_key(&o->recovery_key, &o->recovery_pub, why));
    TRY(make_settings(o, why));
    found_warn_of_choices(&o->first);
    TRY(write_folder(o, why));
    TRY(o->cloud.name == NULL ? OK : write_cloud_files(o, why));
    if (o->holders == NULL && owner_key_kind_of(o->owner.key) != OWNER_KEY_PLAIN) {
        cli_error("note: %s/recovery.key has no passphrase, and can replace the owner's key; move "
                  "it off this machine",
                  o->dir);
    }
    return OK;
}

static void release(struct init *o)
{
    char *const texts[] = {o->root_pem,     o->holders_pem,  o->policy,    o->settings,
                           o->recovery_key, o->recovery_pub, o->rules.text};

    for (size_t i = 0; i < countof(texts); i++) {
        if (texts[i] != NULL) {
            wipe(texts[i], strlen(texts[i]));
        }
        free(texts[i]);
    }
    cloud_list_free(&o->rules.guests);
    new_owner_key_free(&o->owner);
}

int owner_init(struct cli *c, bool is_guests, int argc, char **argv)
{
    const uint64_t mib = UINT64_C(1) << 20;
    struct init o = {.is_guests = is_guests, .dir = cli_default_dir};
    struct found_wishes *w = &o.cluster;
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &o.dir, "for the keys and the policy (default ./avocado-data)"),
        TEXT_OPTION("accept", "FILE", &o.accept,
                    "the release's list of measurements, or rules of evidence for guests"),
        FLAG_OPTION("allow-milan", &o.cloud.allows_milan,
                    "trust AMD Milan, although its administrator can forge evidence"),
        CLOUD_OPTIONS(&o.cloud),
        TEXT_OPTION("machines", "LIST", &o.machines,
                    "the IP of each machine or VM, with commas; three also run the CAS"),
        TEXT_OPTION("kubernetes", "NAMESPACE/RELEASE", &o.kubernetes, "for the Helm chart in SGX"),
        TEXT_OPTION("cas", "LIST", &o.cas, "HOST:PORT of each member of the CAS, with commas"),
        TEXT_OPTION("nodes", "LIST", &o.nodes,
                    "for guests: IP or IP:PORT of each node; for Kubernetes: their number"),
        TEXT_OPTION("gateway", "NAMES", &o.gateway, "the host names that Redis clients use"),
        TEXT_OPTION("zones", "LIST", &o.zones, "the zones of the first, second, ... host, in turn"),
        TEXT_OPTION("backup-every", "TIME", &o.backup_every, "time between backups (default 6h)"),
        TEXT_OPTION("backup-s3", "URL", &o.backup_s3, "s3://BUCKET/PREFIX (default: a folder)"),
        TEXT_OPTION("software", "FILE", &o.software,
                    "accept software evidence under this root: not protected"),
        FLAG_OPTION("passphrase", &o.key.has_passphrase, "encrypt the owner's key"),
        TEXT_OPTION("owner-key", "FILE|URI", &o.key.source,
                    "take this key, such as one in a PKCS #11 token"),
        TEXT_OPTION("recovery-keys", "FILE", &o.holders,
                    "public keys that recover the CAS (default: D/recovery.pub)"),
        {"recovery-need", "M", "how many of them it takes", OPTION_NUMBER, &o.need, 1, HOLDERS_MAX,
         NULL},
        EVICTION_OPTION(w),
        HASH_TAGS_OPTION(&w->hash_tags),
        DURABLE_OPTIONS(&w->durable),
        {"rf", "R", "nodes that keep each key: 1, 3, 5 or 7 (default 3)", OPTION_NUMBER, &w->factor,
         1, NODES_MAX, NULL},
        {"workers", "W", "worker threads of a node (default 1; with --cloud, by the machine type)",
         OPTION_NUMBER, &w->workers, 1, SHARDS_MAX, NULL},
        {"enclave-memory", "BYTES", "of a node (default 94M)", OPTION_BYTES, &w->enclave_memory,
         8 * mib, mib << 20, NULL},
        {"host-memory", "BYTES", "for the values of a node (default 1G)", OPTION_BYTES,
         &w->host_memory, 8 * mib, mib << 24, NULL},
        {0},
    };
    struct explain why = {{0}};
    int rest, code;

    if (cli_parse(c, &(struct cli_line){is_guests ? "guests" : "owner", specs, 0, 0}, argc, argv,
                  &rest, &code)) {
        enum err err = run(&o, &why);

        code = err == OK ? owner_print_settings(c, o.dir) : cli_fail_err(c, err, why.text);
        if (code == CLI_OK && o.cloud.name != NULL && !c->json) {
            cloud_access_describe(&o.cloud);
        }
        if (code == CLI_OK && o.backup_s3 != NULL && !o.has_host_guests && !c->json) {
            cli_print("Backups need the bucket's endpoint and credentials %s; see "
                      "docs/operate/recovery.md.\n",
                      o.kubernetes != NULL
                          ? "in the chart's value backup.s3"
                          : "in avocado-data/cas-member/s3.env on each host of the CAS");
        }
    }
    release(&o);
    return code;
}
