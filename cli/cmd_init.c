// SPDX-License-Identifier: Apache-2.0
/* avocado init: roots, owner's key, policy and CAS of a cluster that machines will join. */
#include "admin/nearest.h"
#include "admin/policy_edit.h"
#include "admin/quorum.h"
#include "admin/supervisor/found.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/supervisor/room.h"
#include "cli/cmd_join.h"
#include "cli/commands.h"
#include "cli/init_gateways.h"
#include "common/arithmetic.h"
#include "os/json_field.h"
#include "os/log_queue.h"
#include "os/net/probe.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { CERTIFICATE_S = 30 * 86400, REPLACE_MIN_MS = 8000 };

struct init {
    const char *dir, *listen, *address, *accept, *evidence, *for_cas[MACHINE_CAS_OPTIONS];
    struct accepted accepted;
    struct init_gateways gateways;
    struct machine_enclave in_enclave;
    struct machine_zone zone;
    const char *or_join, *invite;
    const char *holders;
    char *holders_pem; /* heap */
    uint64_t need;
    struct found_wishes cluster;
    uint64_t certificate_ms, replace_ms;
    bool has_replace, allows_small_disk;
};

/* Options that count only for the founding, in the order of wishes_of. */
static const char *const fixed[] = {"nodes",
                                    "rf",
                                    "groups",
                                    "workers",
                                    "value-max",
                                    "enclave-memory",
                                    "host-memory",
                                    "certificate-lifetime",
                                    "replace-after",
                                    "accept",
                                    "recovery-keys",
                                    "recovery-need",
                                    "eviction",
                                    "hash-tags",
                                    NULL};

static json_t *wishes_of(const struct init *o)
{
    const struct found_wishes *w = &o->cluster;
    const uint64_t numbers[] = {
        w->nodes,     w->factor,         w->groups,      w->workers,
        w->value_max, w->enclave_memory, w->host_memory, o->certificate_ms / 1000};
    json_t *wishes = json_pack("{s:s,s:s*,s:s*,s:s*}", "listen", o->listen, "address", o->address,
                               "accept", o->accepted.rules, "evidence", o->evidence);

    for (size_t i = 0; i < countof(numbers); i++) {
        if (numbers[i] != 0) {
            field_set_unsigned(wishes, fixed[i], numbers[i]);
        }
    }
    if (w->eviction != NULL) {
        (void)json_object_set_new(wishes, "eviction", json_string(w->eviction));
    }
    if (w->hash_tags) {
        (void)json_object_set_new(wishes, "hash-tags", json_true());
    }
    machine_cas_wishes(o->for_cas, wishes);
    if (o->holders != NULL) {
        (void)json_object_set_new(wishes, "recovery-keys", json_string(o->holders_pem));
        (void)json_object_set_new(wishes, "recovery-need",
                                  json_sprintf("%u", o->need == 0 ? 1 : (unsigned)o->need));
    }
    if (o->has_replace) {
        (void)json_object_set_new(wishes, "replace-after",
                                  json_integer((json_int_t)(o->replace_ms / 1000)));
    }
    return wishes;
}

static enum err check(const struct init *o, struct explain *why)
{
    const struct found_wishes *w = &o->cluster;

    if (o->listen == NULL) {
        explain(
            why,
            "--listen HOST:PORT is required: the address at which other machines reach this one");
        return ERR_USAGE;
    }
    TRY(machine_check_cas_address(o->listen, o->address, why));
    TRY(machine_check_listen(o->listen, o->dir, why));
    TRY(found_eviction(w, &(struct eviction){0}, why));
    TRY(durable_check(&w->durable, why));
    TRY(machine_check_zone(&o->zone, why));
    if ((o->or_join == NULL) != (o->invite == NULL)) {
        explain(why, "--or-join and --invite go together");
    } else if (o->need != 0 && o->holders == NULL) {
        explain(why, "--recovery-need counts the keys of --recovery-keys");
    } else if (w->factor != 0 && (w->factor % 2 == 0 || (w->nodes != 0 && w->factor > w->nodes))) {
        explain(why, "--rf must be 1, 3, 5 or 7, and at most --nodes");
    } else if (o->evidence != NULL && strncmp(o->evidence, "sgx", 3) == 0 &&
               o->in_enclave.bundle == NULL) {
        explain(why, "--evidence sgx needs the --bundle with the CAS's enclave; see "
                     "docs/operate/confidential.md");
    } else if (o->evidence != NULL && o->accept == NULL) {
        explain(why, "--evidence is the CAS's own; say with --accept what replicas must show");
    } else if (o->replace_ms != 0 && o->replace_ms < REPLACE_MIN_MS) {
        explain(why, "--replace-after must be %d s or more, or 0 for never", REPLACE_MIN_MS / 1000);
    } else {
        return OK;
    }
    return ERR_USAGE;
}

static const char snp_warning[] =
    "an SEV-SNP measurement names Avocado only in a guest that is booted directly, with hashes of "
    "its kernel. On AWS, Azure and Google it covers only the provider's firmware, and would admit "
    "any program. Accept only a value that 'avocado measure' has computed from the image, or "
    "add `vtpm` and PCRs (docs/reference/policy.md)";

static enum err describe_cluster(const struct init *o, struct cluster *ret, struct explain *why)
{
    struct found_wishes w = o->cluster;
    uint16_t unused;

    w.is_vacant = true;
    w.nodes = w.nodes == 0 ? w.factor : w.nodes;
    w.workers = w.workers == 0 ? room_workers(w.enclave_memory, w.host_memory) : w.workers;
    TRY(found_describe(&w, NULL, ret, &unused, why));
    if (o->in_enclave.bundle == NULL) { /* The enclaves of a bundle have a fixed size. */
        found_raise_defaults(&w, ret);
    }
    return OK;
}

/* The bytes of values that fill the cluster. With one group, further nodes are standbys. */
static uint64_t capacity_of(const struct cluster *c)
{
    const uint64_t factor = c->replication_factor;

    return c->host_memory * lesser(c->members_n, c->groups_n * factor) / factor;
}

static enum err write_foundation(struct machine *m, const struct init *o, struct explain *why)
{
    struct foundation f = {.certificate_s =
                               o->certificate_ms == 0 ? CERTIFICATE_S : o->certificate_ms / 1000};
    struct found_measured measured;
    struct cluster first;
    enum err err = OK;

    f.accepted = o->accepted.rules;
    if (o->holders != NULL) {
        TRY(machine_write(m, "holders.pub", o->holders_pem, strlen(o->holders_pem), why));
    }
    TRY(found_measure(field_flag(m->settings, "in-enclave"), &measured, why));
    TRY(describe_cluster(o, &first, why));
    /* The enclaves of a bundle have a fixed size, so the default memory cannot grow. */
    f.chooses_workers = found_leaves_workers_open(&o->cluster, &first) &&
                        (o->in_enclave.bundle == NULL || o->cluster.enclave_memory != 0);
    f.durable = durable_by_default(o->cluster.durable, &first.eviction);
    /* Beside a CAS in a TEE only an attested program may read the data, and the controller of the
     * chart keeps the schedule itself. */
    f.takes_backups = durable_is_wanted(&f.durable) && o->evidence == NULL && o->or_join == NULL;
    if (f.takes_backups && !o->allows_small_disk) {
        TRY(durable_check_space(m->fd, m->path, DURABLE_BACKUPS, capacity_of(&first), why));
    }
    found_warn_of_choices(&first);
    TRY(found_first(&first, 0, &measured, &f, why));
    policy_warn_of_firmware(f.policy);
    for (size_t i = 0; i < f.n && err == OK; i++) {
        err = machine_write(m, f.files[i].name, f.files[i].content.p, f.files[i].content.n, why);
    }
    foundation_free(&f);
    return err == OK ? machine_save(m, why) : err;
}

static enum err prepare(struct machine *m, struct init *o, struct explain *why)
{
    struct https_peer at;
    json_t *wishes;

    TRY(o->accept == NULL ? OK : accept_read("--accept", o->accept, "replica", &o->accepted, why));
    TRY(init_gateways_check(&o->gateways, &o->accepted, why));
    TRY(o->holders == NULL ? OK : quorum_read_keys(o->holders, o->need, &o->holders_pem, why));
    wishes = wishes_of(o);
    TRY(machine_enclave_wishes(&o->in_enclave, wishes, why));
    TRY(machine_prepare(m, o->dir, wishes, fixed, why));
    TRY(machine_prepare_enclave(m, why));
    if (machine_has(m, "ca/ca.crt") &&
        durable_check_policy(&o->cluster.durable, m->fd, why) != OK) {
        TRY(machine_ignore_option(m, why));
    }
    TRY(machine_set_zone(m, &o->zone, why));
    TRY(init_gateways_store(&o->gateways, m, why));
    if (machine_is_supervised(m)) {
        return OK;
    }
    /* Keys are made anew only as long as no CAS has ever used them. */
    if (machine_cas_is_new(m)) {
        TRY(https_peer_parse(o->listen, &at, why));
        if (!probe_ports(&(struct probe){.address = at.host, .tcp = at.port}, why->text,
                         sizeof(why->text))) {
            return ERR_IO;
        }
        TRY(write_foundation(m, o, why));
    }
    return machine_write(m, "cas/address", o->listen, strlen(o->listen), why);
}

static bool folder_has(const struct init *o, const char *name)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof(path), "%s/%s", o->dir, name) < PATH_MAX &&
           access(path, F_OK) == 0;
}

/* An invite shows that the cluster exists. So a pod that has lost its volume founds no second
 * one. ADR 262 */
static bool joins(const struct init *o)
{
    return o->or_join != NULL && (folder_has(o, MACHINE_JOINED) ||
                                  (access(o->invite, F_OK) == 0 && !folder_has(o, "ca/ca.crt") &&
                                   !folder_has(o, "cas/cas.db")));
}

/* The same command also starts a cluster that exists, whatever its sizes are. */
static enum err check_sizes(const struct init *o, struct explain *why)
{
    struct cluster first;

    if (folder_has(o, "machine.json") || folder_has(o, "ca/ca.crt")) {
        return OK;
    }
    TRY(describe_cluster(o, &first, why));
    return found_check_sizes(&first, why);
}

static int run(struct machine *m, struct init *o)
{
    struct explain why = {{0}};
    enum err err = check(o, &why);

    if (m->is_foreground) {
        log_queue_start_with_stdout();
    }
    if (err == OK && joins(o)) {
        struct join j = {.cas = o->or_join,
                         .dir = o->dir,
                         .invite = o->invite,
                         .address = o->address,
                         .listen = o->listen,
                         .evidence = o->evidence,
                         .in_enclave = o->in_enclave,
                         .zone = o->zone};

        memcpy(j.for_cas, o->for_cas, sizeof(j.for_cas));
        return join_run(m, &j);
    }
    err = err == OK ? check_sizes(o, &why) : err;
    err = err == OK ? prepare(m, o, &why) : err;
    if (err == OK && o->accepted.has_bare_snp) {
        (void)fprintf(stderr, "avocado: warning: %s\n", snp_warning);
    }
    return err == OK ? machine_start(m, NULL) : cli_fail_err(m->cli, err, why.text);
}

static void free_options(struct init *o)
{
    free(o->accepted.rules);
    free(o->holders_pem);
    json_decref(o->gateways.settings);
}

/* Inside the folder of a CAS, the command starts that CAS, and founds no second cluster. */
static const char *default_dir(void)
{
    const bool is_inside = access("cas/address", F_OK) == 0 && machine_is_folder(cli_nearest_dir());

    return is_inside ? cli_nearest_dir() : cli_default_dir;
}

/* The size of the cluster, and of each node. */
// clang-format off
#define INIT_SIZE_OPTIONS(w, mib) \
    {"nodes", "N", "machines that must join before the cluster serves (default: --rf)", \
     OPTION_NUMBER, &(w)->nodes, 1, CLUSTER_MAX, NULL}, \
    {"rf", "R", "how many nodes store each key: 1, 3, 5 or 7 (default 3)", OPTION_NUMBER, \
     &(w)->factor, 1, NODES_MAX, NULL}, \
    {"groups", "G", \
     "number of groups into which the keys are divided. With 1, nodes beyond --rf are " \
     "standbys; with more, all nodes share the data (default 1 if --nodes equals --rf, " \
     "otherwise 16 to 64)", \
     OPTION_NUMBER, &(w)->groups, 1, GROUPS_MAX, NULL}, \
    {"workers", "W", \
     "worker threads on each node (default: one for every two cores of the smallest machine, " \
     "up to 8)", \
     OPTION_NUMBER, &(w)->workers, 1, SHARDS_MAX, NULL}, \
    {"value-max", "BYTES", "largest value (default 1M)", OPTION_BYTES, &(w)->value_max, 1, \
     VALUE_MAX, NULL}, \
    {"enclave-memory", "BYTES", \
     "each node's protected memory, for keys and index (default 94M for each default " \
     "worker, or what the other sizes need)", OPTION_BYTES, \
     &(w)->enclave_memory, 8 * (mib), (mib) << 20, NULL}, \
    {"host-memory", "BYTES", "each node's memory for encrypted values (default 1G)", \
     OPTION_BYTES, &(w)->host_memory, 8 * (mib), (mib) << 24, NULL}
// clang-format on

int cmd_init(struct cli *c, int argc, char **argv)
{
    const uint64_t mib = UINT64_C(1) << 20, year_ms = UINT64_C(366) * 86400000;
    struct machine m = {.cli = c, .fd = -1, .is_cas = true};
    struct init o = {.dir = default_dir()};
    struct found_wishes *w = &o.cluster;
    struct option_spec specs[OPTIONS_MAX] = {
        TEXT_OPTION("listen", "HOST:PORT", &o.listen, "address on which the CAS listens"),
        TEXT_OPTION("address", "HOST:PORT", &o.address,
                    "address at which other machines reach the CAS, if it differs from "
                    "--listen, as with NAT or 0.0.0.0"),
        MACHINE_ZONE_OPTIONS(&o.zone),
        INIT_GATEWAYS_OPTIONS(&o.gateways),
        TEXT_OPTION("dir", "D", &o.dir,
                    "folder for the state of the CAS and the owner's key (default "
                    "./avocado-data)"),
        FLAG_OPTION("foreground", &m.is_foreground,
                    "run in the foreground, and stop on SIGTERM: use this in systemd units and "
                    "containers"),
        TEXT_OPTION("or-join", "HOST:PORT", &o.or_join,
                    "if D is empty and the file of --invite exists, join the CAS at this "
                    "address instead of creating a cluster"),
        TEXT_OPTION("invite", "FILE", &o.invite,
                    "with --or-join: an invite for a new member of the CAS"),
        TEXT_OPTION("accept", "HEX|FILE", &o.accept,
                    "admit only replicas in TEEs that have this measurement (SGX, SEV-SNP), or "
                    "meet the rules in this file"),
        TEXT_OPTION("evidence", "KIND", &o.evidence,
                    "the TEE in which the CAS itself runs: sgx, snp or tdx"),
        FLAG_OPTION("enclave", &o.in_enclave.is_wanted,
                    "run the CAS in Gramine, and admit replicas that run in Gramine"),
        TEXT_OPTION("bundle", "DIR", &o.in_enclave.bundle,
                    "like --enclave, but with the signed enclaves in DIR"),
        TEXT_OPTION("recovery-keys", "FILE", &o.holders,
                    "public keys that recover the CAS (default: D/recovery.pub)"),
        {"recovery-need", "M", "how many of these keys a recovery needs", OPTION_NUMBER, &o.need, 1,
         9, NULL},
        {"replace-after", "TIME",
         "replace a node that is unreachable for this long (default 60s; 0: never)", OPTION_MS,
         &o.replace_ms, 0, year_ms, &o.has_replace},
        {"certificate-lifetime", "TIME", "lifetime of certificates (default 30d)", OPTION_MS,
         &o.certificate_ms, 10000, year_ms, NULL},
        EVICTION_OPTION(w),
        HASH_TAGS_OPTION(&w->hash_tags),
        DURABLE_OPTIONS(&w->durable),
        DURABLE_SMALL_DISK_OPTION(&o.allows_small_disk),
        INIT_SIZE_OPTIONS(w, mib),
        {0},
    };
    char listen[ADDRESS_TEXT];
    int rest, code;

    machine_cas_specs(o.for_cas, specs);
    if (cli_parse(c, &(struct cli_line){"init", specs, 0, 0}, argc, argv, &rest, &code)) {
        o.listen = machine_pod_listen(o.listen, o.address, listen);
        code = run(&m, &o);
    }
    free_options(&o);
    machine_close(&m);
    return code;
}
