// SPDX-License-Identifier: Apache-2.0
/* avocado guests init: the owner's keys and the first policy. It asks nobody. */
#include "cli/owner/owner_home.h"

#include "admin/supervisor/found.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/utf.h"
#include "cli/cmd_quorum.h"
#include "cli/commands.h"
#include "cli/image/boot.h"
#include "common/hex.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/pki/wrap.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

enum { TEXT_MAX = 64 << 10, HOLDERS_MAX = 9 };

struct init {
    const char *dir, *cas, *nodes, *accept, *software, *gateway, *holders;
    uint64_t need;
    struct found_wishes cluster;
    struct cluster first;
    /* On the heap: */
    char *root_pem, *holders_pem, *policy, *settings;
    char *owner_key, *owner_pub, *recovery_key, *recovery_pub;
};

static enum err read_text(const char *path, char **ret, struct explain *why)
{
    size_t n = 0;
    enum slurp_result got = slurp_at(AT_FDCWD, path, TEXT_MAX, (uint8_t **)ret, &n);
    struct explain flaw;

    explain(&flaw, "%s", strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
    if (got != SLURP_OK || utf_decode((uint8_t **)ret, &n, &flaw) != OK) {
        explain(why, "%s: %s", path, flaw.text);
        return ERR_USAGE;
    }
    return OK;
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
        explain(why, "--nodes: '%.80s' is neither an IP address nor IP:PORT", text);
        return ERR_USAGE;
    }
    m->control_port = m->data_port = at.port;
    return OK;
}

static enum err describe_cluster(struct init *o, struct explain *why)
{
    struct found_wishes *w = &o->cluster;
    const char *word = o->nodes;
    uint16_t unused;

    w->is_vacant = true;
    w->nodes = 1;
    for (const char *at = word; *at != '\0'; at++) {
        w->nodes += *at == ',';
    }
    if (w->nodes > CLUSTER_MAX || w->factor > w->nodes || (w->factor != 0 && w->factor % 2 == 0)) {
        explain(why, "--nodes takes up to %d addresses, and --rf is 1, 3, 5 or 7 of them",
                CLUSTER_MAX);
        return ERR_USAGE;
    }
    TRY(found_describe(w, NULL, &o->first, &unused, why));
    for (uint32_t i = 0; i < o->first.members_n; i++) {
        size_t n = strcspn(word, ",");

        TRY(place_node(word, n, &o->first.members[i], why));
        word += n + (word[n] == ',');
    }
    return OK;
}

/* ---- the policy ---- */

static void print_addresses(FILE *f, const char *list)
{
    (void)fputs("    addresses: [\"", f);
    for (const char *at = list; *at != '\0'; at++) {
        (void)(*at == ',' ? fputs("\", \"", f) : fputc(*at, f));
    }
    (void)fputs("\"]\n", f);
}

/* owner_apply_rules fills in the evidence. */
static void print_roles(FILE *f, const struct init *o)
{
    (void)fputs("roles:\n", f);
    for (size_t i = 0; i < BOOT_ROLES_N; i++) {
        if (o->gateway == NULL && strcmp(boot_roles[i], "gateway") == 0) {
            continue;
        }
        (void)fprintf(f, "  - role: %s\n", boot_roles[i]);
        if (strcmp(boot_roles[i], "cas") == 0) {
            print_addresses(f, o->cas);
        }
        (void)fputs("    evidence: |\n", f);
    }
    if (o->gateway != NULL) {
        (void)fprintf(f, "gateway: |\n  hosts: [\"%s\"]\n  users: []\n", o->gateway);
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
    explain(why, "--accept %s: a section `software` and the option --software need each other",
            o->accept);
    return good ? OK : ERR_USAGE;
}

static enum err prepare_policy(struct init *o, struct explain *why)
{
    struct attest_roots roots = {0};

    TRY(describe_cluster(o, why));
    if (o->software != NULL) {
        TRY(read_text(o->software, &o->root_pem, why));
        if (attest_roots_add(
                &roots, (struct bytes){(const uint8_t *)o->root_pem, strlen(o->root_pem)}) != OK) {
            explain(why, "--software %s: no certificate; name root/root_ca.pem", o->software);
            return ERR_USAGE;
        }
    }
    TRY(make_policy(o, &roots, why));
    TRY(owner_apply_rules(&o->policy, o->gateway != NULL, o->accept, why));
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
        file_of("owner.key", true, o->owner_key),
        file_of("owner.pub", false, o->owner_pub),
        file_of("recovery.key", true, o->recovery_key),
        file_of("recovery.pub", false, o->recovery_pub),
        file_of("holders.pub", false, o->holders == NULL ? o->recovery_pub : o->holders_pem),
        file_of("policy.yaml", true, o->policy),
        {"cas/address", false, {(const uint8_t *)o->cas, first_n}},
    };
    struct cluster_dir d;

    TRY(cluster_dir_create(o->dir, files, sizeof(files) / sizeof(files[0]), &d, why));
    cluster_dir_close(&d);
    return OK;
}

static enum err run(struct init *o, struct explain *why)
{
    if (o->cas == NULL || o->nodes == NULL || o->accept == NULL) {
        explain(why, "--cas, --nodes or --accept is missing; see avocado guests init --help");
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
    TRY(wrap_make_key(&o->owner_key, &o->owner_pub, why));
    TRY(wrap_make_key(&o->recovery_key, &o->recovery_pub, why));
    if (asprintf(&o->settings, "{\"command\": \"" MACHINE_OF_GUESTS "\", \"recovery-need\": %u}\n",
                 o->need == 0 ? 1 : (unsigned)o->need) < 0) {
        o->settings = NULL;
        explain(why, "out of memory");
        return ERR_IO;
    }
    return write_folder(o, why);
}

static void release(struct init *o)
{
    char *const texts[] = {o->root_pem,  o->holders_pem, o->policy,       o->settings,
                           o->owner_key, o->owner_pub,   o->recovery_key, o->recovery_pub};

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (texts[i] != NULL) {
            wipe(texts[i], strlen(texts[i]));
        }
        free(texts[i]);
    }
}

int owner_init(struct cli *c, int argc, char **argv)
{
    const uint64_t mib = UINT64_C(1) << 20;
    struct init o = {.dir = cli_default_dir};
    struct found_wishes *w = &o.cluster;
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &o.dir, "for the keys and the policy (default ./avocado-data)"),
        TEXT_OPTION("cas", "LIST", &o.cas, "HOST:PORT of each CAS guest, with commas"),
        TEXT_OPTION("nodes", "LIST", &o.nodes, "IP or IP:PORT of node 1, 2, ... (port 7101)"),
        TEXT_OPTION("accept", "FILE", &o.accept, "rules of evidence that name the image"),
        TEXT_OPTION("gateway", "NAME", &o.gateway, "admit gateways under this host name"),
        TEXT_OPTION("software", "FILE", &o.software,
                    "accept software evidence under this root: not protected"),
        TEXT_OPTION("recovery-keys", "FILE", &o.holders,
                    "public keys that recover the CAS (default: D/recovery.pub)"),
        {"recovery-need", "M", "how many of them it takes", OPTION_NUMBER, &o.need, 1, HOLDERS_MAX,
         NULL},
        EVICTION_OPTION(w),
        DURABLE_OPTIONS(&w->durable),
        {"rf", "R", "nodes that keep each key: 1, 3, 5 or 7 (default 3)", OPTION_NUMBER, &w->factor,
         1, NODES_MAX, NULL},
        {"workers", "W", "worker threads of a node, for good (default 1)", OPTION_NUMBER,
         &w->workers, 1, SHARDS_MAX, NULL},
        {"enclave-memory", "BYTES", "of a node (default 94M)", OPTION_BYTES, &w->enclave_memory,
         8 * mib, mib << 20, NULL},
        {"host-memory", "BYTES", "for the values of a node (default 1G)", OPTION_BYTES,
         &w->host_memory, 8 * mib, mib << 24, NULL},
        {0},
    };
    struct explain why = {{0}};
    int rest, code;

    if (cli_parse(c, &(struct cli_line){"guests", specs, 0, 0}, argc, argv, &rest, &code)) {
        enum err err = run(&o, &why);

        code = err == OK ? owner_print_settings(c, o.dir) : cli_fail_err(c, err, why.text);
    }
    release(&o);
    return code;
}
