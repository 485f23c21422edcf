// SPDX-License-Identifier: Apache-2.0
/* avocado join: this machine becomes a node, or comes back as the one that it was. */
#include "cli/cmd_join.h"

#include "admin/durable.h"
#include "admin/invite.h"
#include "admin/nearest.h"
#include "cli/commands.h"
#include "cli/join_member.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/net/ports.h"
#include "trusted/config/explain.h"
#include "trusted/membership/default_workers.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ENROLL_MS = 20000, RETRY_US = 500000, FINGERPRINT_DIGITS = 2 * HTTPS_KEY_HASH_LEN };

static json_t *if_given(uint64_t n)
{
    return n == 0 ? NULL : json_integer((json_int_t)n);
}

static enum err try_enroll(struct machine *m, const struct join *o, const struct invite *invite,
                           struct explain *why)
{
    json_t *health = NULL;
    char *ca = NULL;
    uint16_t shards, spacing;
    bool may_start;
    enum err err;

    TRY(invite_fetch_ca(invite, o->cas, cas_link_wait_ms(CAS_LINK_POLL_MS), &ca, why));
    err = machine_write(m, "ca/ca.crt", ca, strlen(ca), why);
    free(ca);
    TRY(err);
    if (m->is_cas) {
        return machine_take_seat(m, o->cas, invite->secret, why);
    }
    TRY(machine_health(m, &health, why));
    shards = (uint16_t)field_number(health, "shards");
    spacing = field_flag(health, "chooses_workers") ? DEFAULT_WORKERS_MAX : shards;
    err = machine_check_disk(m, health, why);
    json_decref(health);
    TRY(err);
    (void)json_object_set_new(m->settings, "shards", json_integer(shards));
    if (field_number(m->settings, "port") == 0) {
        /* Whoever tries this out on one machine has several nodes at one address. */
        bool is_trial = o->address == NULL && strncmp(o->cas, "127.", 4) == 0;

        (void)json_object_set_new(
            m->settings, "port",
            json_integer(is_trial ? ports_find(spacing, spacing) : MACHINE_PORT));
    }
    return machine_enroll(m, invite->secret, &may_start, why);
}

/* Process 1 of a container gets only the signals that it handles. Nothing is started yet. */
static void on_end(int number)
{
    (void)number;
    /* NOLINTNEXTLINE(bugprone-signal-handler,cert-sig30-c): it calls only getpid and poll */
    log_queue_flush();
    _exit(CLI_OK);
}

/* Units and containers start in any order, so in the foreground this waits as long as it takes.
 * Without an invite the machine shows only its key. */
static enum err enroll_patiently(struct machine *m, const struct join *o,
                                 const struct invite *invite, struct explain *why)
{
    uint64_t until_ms = clock_now_ms() + (m->cli->timeout_ms == 0 ? ENROLL_MS : m->cli->timeout_ms);
    struct explain said = {{0}};
    bool may_start;
    enum err err;

    if (m->is_foreground) {
        (void)signal(SIGTERM, on_end);
        (void)signal(SIGINT, on_end);
        node_log_reopens();
    }
    while ((err = invite == NULL ? machine_enroll(m, NULL, &may_start, why)
                                 : try_enroll(m, o, invite, why)) == ERR_UNAVAILABLE &&
           (m->is_foreground || clock_now_ms() < until_ms)) {
        if (m->is_foreground && strcmp(said.text, why->text) != 0) {
            node_log("warning", "waiting to join: %s", why->text);
            said = *why;
        }
        (void)usleep(RETRY_US);
    }
    return err;
}

static enum err enroll(struct machine *m, const struct join *o, struct explain *why)
{
    if (o->known_invite != NULL) {
        m->invite = *o->known_invite;
    } else {
        TRY(invite_read(o->invite, &m->invite, why));
    }
    TRY(m->is_cas || machine_has(m, "machine.key") ? OK : machine_make_key(m, "machine.key", why));
    return enroll_patiently(m, o, &m->invite, why);
}

/* ---- a pod of a StatefulSet, ADR 262 ---- */

/* 0: the name does not end in an ordinal. */
static uint32_t node_of_pod(const char *name)
{
    const char *dash = strrchr(name, '-');
    uint64_t ordinal = 0;
    const char *end = dash == NULL ? NULL : decimal_prefix(dash + 1, INT32_MAX - 1, &ordinal);

    return end != NULL && *end == '\0' ? (uint32_t)ordinal + 1 : 0;
}

static enum err check_pod(const struct machine *m, const struct join *o, struct explain *why)
{
    if (m->is_cas || o->node != 0 || !m->is_foreground) {
        explain(why, "--pod needs --foreground, and goes with neither --cas nor --node");
        return ERR_USAGE;
    }
    explain(why, "--pod %.80s: must end in its ordinal, as the names in a StatefulSet do", o->pod);
    return node_of_pod(o->pod) == 0 ? ERR_USAGE : OK;
}

/* Kubernetes keeps the volume of a pod that was scaled away, with the key of a removed node. */
static enum err enroll_pod(struct machine *m, const struct join *o, struct explain *why)
{
    const uint32_t node = node_of_pod(o->pod);

    /* The supervisor meets any other trouble again, and reports it. */
    if (field_flag(m->settings, "enrolled") &&
        (enroll_patiently(m, o, NULL, why) != OK || !m->is_removed)) {
        if (machine_number(m) != node) {
            node_log("warning", "%s is node %u by its volume, and would be node %u without it",
                     o->pod, machine_number(m), node);
        }
        return OK;
    }
    (void)json_object_del(m->settings, "enrolled");
    (void)json_object_set_new(m->settings, "node", json_integer(node));
    return enroll(m, o, why);
}

/* ---- a machine that its owner does not trust ---- */

static bool fetches_collateral(const struct join *o)
{
    for (size_t i = 0; i < MACHINE_CAS_OPTIONS; i++) {
        if (strcmp(machine_cas_options[i][0], "--pcs") == 0) {
            return o->for_cas[i] != NULL;
        }
    }
    return false;
}

static enum err check_listed(const struct machine *m, const struct join *o, struct explain *why)
{
    const bool is_sgx = o->evidence != NULL && strcmp(o->evidence, "sgx") == 0;
    const bool is_agent = o->evidence != NULL && strncmp(o->evidence, "agent:", 6) == 0;

    if (strlen(o->owner) != FINGERPRINT_DIGITS ||
        hex_span(o->owner, HEX_LOWER) != FINGERPRINT_DIGITS) {
        explain(why, "--owner needs the 64 hex digits that 'avocado owner settings' prints");
    } else if (is_agent != (o->guest != NULL) ||
               (is_agent && (o->guest[0] != '/' || !(m->is_cas || m->is_foreground)))) {
        explain(
            why,
            "--guest and --evidence agent:DIR need each other, absolute paths and --foreground");
    } else if (!is_sgx && !is_agent &&
               (o->evidence == NULL || strncmp(o->evidence, "software:", 9) != 0)) {
        explain(why, "--owner needs --evidence sgx or software:DIR; for SEV-SNP and TDX, boot the "
                     "guest image (docs/operate/guests.md)");
    } else if (is_sgx && o->in_enclave.bundle == NULL) {
        explain(why, "SGX needs --bundle, with the signed enclaves that the owner has admitted; "
                     "see docs/operate/confidential.md");
    } else if (o->pod != NULL || o->las != NULL || (!m->is_cas && o->zone.name != NULL)) {
        explain(why, "--owner goes with neither --pod nor --las, and the owner sets a node's zone "
                     "with 'avocado member zone'");
    } else if (m->is_cas && o->address == NULL && o->listen == NULL) {
        explain(why, "--cas --owner needs --address: this member's HOST:PORT in the owner's list");
    } else if (m->is_cas && is_sgx && o->collateral == NULL && !fetches_collateral(o)) {
        explain(why, "the CAS needs Intel's collateral: give --pcs with the URL of your PCCS, or "
                     "--collateral with a folder that you fill (docs/security/collateral.md)");
    } else {
        return OK;
    }
    return ERR_USAGE;
}

/* With --owner the command names all members of the CAS. *ret is the first. */
static enum err read_cas(const struct join *o, char ret[static CAS_ADDRESS_MAX],
                         struct explain *why)
{
    struct https_peer at;

    if (o->owner == NULL) {
        (void)snprintf(ret, CAS_ADDRESS_MAX, "%s", o->cas);
        return https_peer_parse(o->cas, &at, why);
    }
    for (const char *end = o->cas + strlen(o->cas), *word;; end = word - 1) {
        const char *comma = memrchr(o->cas, ',', (size_t)(end - o->cas));

        word = comma == NULL ? o->cas : comma + 1;
        (void)snprintf(ret, CAS_ADDRESS_MAX, "%.*s", (int)(end - word), word);
        TRY(https_peer_parse(ret, &at, why));
        if (comma == NULL) {
            return OK;
        }
    }
}

/* If the cluster exists already, a mistake shows at once. Otherwise the supervisor waits for it. */
static enum err prepare_listed_node(struct machine *m, struct explain *why)
{
    const char *peers = field_text(m->settings, "peers");
    enum err err;

    TRY(machine_write(m, "ca/ca.crt.cas", peers, strlen(peers), why));
    if (machine_is_guest(m)) { /* Nobody watches its start, and its member of the CAS must run. */
        return OK;
    }
    err = machine_find_place(m, why);
    return err == ERR_UNAVAILABLE ? OK : err;
}

/* The CAS gets its state by itself, so the folder only needs to say where it listens. */
static enum err prepare_listed_cas(struct machine *m, struct explain *why)
{
    if (machine_text(m, "listen") == NULL) {
        (void)json_object_set(m->settings, "listen", json_object_get(m->settings, "address"));
    }
    if (machine_text(m, "collateral") == NULL &&
        (machine_text(m, "pcs") != NULL || machine_text(m, "kds") != NULL)) {
        (void)json_object_set_new(m->settings, "collateral",
                                  json_sprintf("%s/collateral", m->path));
        (void)mkdirat(m->fd, "collateral", 0700);
    }
    TRY(machine_save(m, why));
    return machine_write(m, "cas/founded", "", 0, why);
}

/* ---- the folder ---- */

/* Takes `wishes` over. The folder is one of `init` without the owner's files. */
static enum err prepare_cas(struct machine *m, const struct join *o, json_t *wishes,
                            struct explain *why)
{
    static const char *const fixed[] = {NULL};
    const char *name, *listen = o->listen != NULL ? o->listen : o->address;
    enum err err = listen == NULL ? OK : machine_check_cas_address(listen, o->address, why);
    json_t *value;

    err = err == OK && listen != NULL ? machine_check_listen(listen, o->dir, why) : err;
    (void)json_object_del(wishes, "cas");
    json_object_foreach(wishes, name, value)
    {
        if (strcmp(name, "address") != 0 && strcmp(name, "listen") != 0 &&
            strcmp(name, "evidence") != 0 && strcmp(name, "collateral") != 0 &&
            strcmp(name, "owner") != 0 && strcmp(name, "peers") != 0 &&
            strcmp(name, "guest") != 0) {
            explain(why, "--%s is for nodes; with --cas, --listen and --address take HOST:PORT",
                    name);
            err = ERR_USAGE;
        }
    }
    if (err != OK) {
        json_decref(wishes);
        return err;
    }
    machine_cas_wishes(o->for_cas, wishes);
    TRY(machine_bundle_wishes(o->dir, &o->in_enclave, wishes, why));
    TRY(machine_prepare(m, o->dir, wishes, fixed, why));
    TRY(machine_has(m, "cas/founded") ? OK : machine_write(m, MACHINE_JOINED, "", 0, why));
    TRY(machine_prepare_enclave(m, why));
    TRY(machine_set_zone(m, &o->zone, why));
    if (machine_is_listed(m)) {
        TRY(prepare_listed_cas(m, why));
    } else if (!machine_has(m, "cas/founded") || machine_has(m, "cas/cas.db.invite")) {
        TRY(enroll(m, o, why));
    }
    listen = field_text(m->settings, "listen");
    return machine_write(m, "cas/address", listen, strlen(listen), why);
}

enum err join_prepare(struct machine *m, const struct join *o, struct explain *why)
{
    static const char *const fixed[] = {"node", NULL};
    char cas[CAS_ADDRESS_MAX];
    json_t *wishes;

    if (m->is_cas && o->is_only_node) {
        explain(why, "--cas and --no-cas contradict each other; give one of them");
        return ERR_USAGE;
    }
    TRY(read_cas(o, cas, why));
    TRY(o->owner == NULL ? OK : check_listed(m, o, why));
    TRY(machine_check_zone(&o->zone, why));
    TRY(o->pod == NULL ? OK : check_pod(m, o, why));
    for (size_t i = 0; !m->is_cas && i < MACHINE_CAS_OPTIONS; i++) {
        if (o->for_cas[i] != NULL) {
            explain(why, "%s goes with --cas", machine_cas_options[i][0]);
            return ERR_USAGE;
        }
    }
    wishes = json_pack(
        "{s:s,s:s*,s:s*,s:o*,s:o*,s:o*,s:s*,s:s*,s:s*,s:s*,s:s*,s:s*,s:s*,s:s*,s:s*,s:s*}", "cas",
        cas, "address", o->address, "listen", o->listen, "node", if_given(o->node), "port",
        if_given(o->port), "listen-port", if_given(o->listen_port), "poll", o->poll, "cpus",
        o->cpus, "arena-dir", o->arena_dir, "memory", o->memory, "io", o->io, "dpdk-ports",
        o->dpdk_ports, "dpdk-eal", o->dpdk_eal, "evidence", o->evidence, "collateral",
        o->collateral, "enclave", o->enclave);
    (void)json_object_set_new(wishes, "las", json_string(o->las));
    (void)json_object_set_new(wishes, "pod", json_string(o->pod));
    (void)json_object_set_new(wishes, "gateway-port", if_given(o->gateway_port));
    (void)json_object_set_new(wishes, "gateway-options", json_string(o->gateway_options));
    if (o->owner != NULL) {
        (void)json_object_update_new(wishes, json_pack("{s:s,s:s,s:s*}", "owner", o->owner, "peers",
                                                       o->cas, "guest", o->guest));
    }
    if (m->is_cas) {
        return prepare_cas(m, o, wishes, why);
    }
    if (o->allows_small_disk) {
        (void)json_object_set_new(wishes, "allow-small-disk", json_true());
    }
    TRY(machine_bundle_wishes(o->dir, &o->in_enclave, wishes, why));
    TRY(machine_prepare(m, o->dir, wishes, fixed, why));
    TRY(machine_prepare_enclave(m, why));
    TRY(machine_set_zone(m, &o->zone, why));
    if (o->pod != NULL) {
        return enroll_pod(m, o, why);
    }
    if (machine_is_listed(m)) {
        return prepare_listed_node(m, why);
    }
    /* From then on its key lets it in. With the invite a removed machine would come back. */
    m->has_just_enrolled = !field_flag(m->settings, "enrolled");
    return m->has_just_enrolled ? enroll(m, o, why) : OK;
}

int join_run(struct machine *m, const struct join *o)
{
    struct explain why = {{0}};
    const enum err err = join_prepare(m, o, &why);

    return err == OK ? join_member_start_with_node(m, o) : cli_fail_err(m->cli, err, why.text);
}

/* --enclave also takes the absolute path of a manifest. No address of a CAS begins with a slash. */
static struct option_spec enclave_option(int argc, char **argv, struct join *o)
{
    static const char help[] =
        "run in Gramine, which uses SGX if this machine has it; with a /PATH, gramine-sgx runs "
        "your own PATH.manifest.sgx";

    for (int i = 0; i < argc; i++) {
        if (strncmp(argv[i], "--enclave=", strlen("--enclave=")) == 0 ||
            (strcmp(argv[i], "--enclave") == 0 && i + 1 < argc && argv[i + 1][0] == '/')) {
            return (struct option_spec)TEXT_OPTION("enclave", "PATH", &o->enclave, help);
        }
    }
    return (struct option_spec)FLAG_OPTION("enclave", &o->in_enclave.is_wanted, help);
}

/* How the replica uses the network, the processors and the memory. */
// clang-format off
#define JOIN_TUNING_OPTIONS(o) \
    TEXT_OPTION("io", "KIND", &(o)->io, \
                "how the replica communicates: udp (default), shm, ring (default in an " \
                "enclave), ring+shm or dpdk"), \
    TEXT_OPTION("dpdk-ports", "PORTS", &(o)->dpdk_ports, \
                "network ports for DPDK, separated by spaces; see --dpdk-port in avocadod(8)"), \
    TEXT_OPTION("dpdk-eal", "WORDS", &(o)->dpdk_eal, \
                "arguments for DPDK's EAL, separated by spaces"), \
    TEXT_OPTION("poll", "KIND", &(o)->poll, \
                "how workers wait for packets: adaptive (default), busy, or never, with " \
                "which the gateway does not poll either"), \
    TEXT_OPTION("cpus", "LIST", &(o)->cpus, "pin the workers to these processors, such as 0-3,8"), \
    TEXT_OPTION("arena-dir", "DIR", &(o)->arena_dir, \
                "keep the encrypted values in a file in DIR, for example on hugetlbfs"), \
    TEXT_OPTION("memory", "KIND", &(o)->memory, \
                "kind of memory for the keys and the index: auto (default), secret or huge")
// clang-format on

/* What a machine does beside running a node. */
// clang-format off
#define JOIN_ROLE_OPTIONS(o, is_cas) \
    FLAG_OPTION("cas", is_cas, \
                "join only as a member of the CAS; --listen and --address then take HOST:PORT"), \
    FLAG_OPTION("no-cas", &(o)->is_only_node, \
                "run no member of the CAS beside the node, even if it has fewer than three"), \
    DURABLE_SMALL_DISK_OPTION(&(o)->allows_small_disk)
// clang-format on

int cmd_join(struct cli *c, int argc, char **argv)
{
    struct machine m = {.cli = c, .fd = -1};
    struct join o = {.dir = cli_default_dir};
    struct option_spec specs[OPTIONS_MAX] = {
        INVITE_OPTION(&o.invite,
                      "the file with the invite of 'avocado init' or 'avocado invite', or - for "
                      "standard input; needed only the first time"),
        TEXT_OPTION("owner", "HEX", &o.owner,
                    "fingerprint of the owner's public key, instead of an invite; HOST:PORT "
                    "then lists all members of the CAS"),
        JOIN_ROLE_OPTIONS(&o, &m.is_cas),
        TEXT_OPTION("dir", "D", &o.dir,
                    "folder for this machine's key and logs (default ./avocado-data)"),
        MACHINE_ZONE_OPTIONS(&o.zone),
        TEXT_OPTION("address", "HOST", &o.address,
                    "name or address at which nodes and clients reach this machine (default: "
                    "the address from which it reaches the CAS)"),
        TEXT_OPTION("listen", "ADDRESS", &o.listen,
                    "address to bind, if that differs (NAT, containers), such as 0.0.0.0"),
        {"port", "P", "TCP and UDP port (default 7101)", OPTION_NUMBER, &o.port, 1, UINT16_MAX,
         NULL},
        {"listen-port", "P", "port to bind, if that differs from the published --port",
         OPTION_NUMBER, &o.listen_port, 1, UINT16_MAX, NULL},
        {"gateway-port", "P", "port of this machine's gateway, if not the cluster's", OPTION_NUMBER,
         &o.gateway_port, 1, UINT16_MAX, NULL},
        TEXT_OPTION("gateway-options", "WORDS", &o.gateway_options,
                    "more options for avocado-gateway, separated by spaces"),
        TEXT_OPTION("evidence", "KIND[:DIR]", &o.evidence,
                    "how this machine proves what it runs: sgx, snp, tdx or software:DIR "
                    "(default: software, which protects nothing)"),
        TEXT_OPTION("collateral", "DIR", &o.collateral,
                    "folder with the vendor's certificates, to send with the evidence"),
        enclave_option(argc, argv, &o),
        TEXT_OPTION("bundle", "DIR", &o.in_enclave.bundle,
                    "like --enclave, but with the signed enclaves in DIR"),
        TEXT_OPTION("las", "PATH", &o.las,
                    "use the local attestation service (LAS) at this socket instead of starting "
                    "one"),
        JOIN_TUNING_OPTIONS(&o),
        {"node", "N",
         "the node's number: a new one, or that of a dead machine (default: chosen by the CAS)",
         OPTION_NUMBER, &o.node, 1, INT32_MAX, NULL},
        TEXT_OPTION("pod", "NAME", &o.pod,
                    "take the node's number from the name of this StatefulSet pod, even if its "
                    "volume was lost: avocado-0 is node 1"),
        FLAG_OPTION("foreground", &m.is_foreground,
                    "run in the foreground, and stop on SIGTERM: use this in systemd units and "
                    "containers"),
        {0},
    };
    char listen[ADDRESS_TEXT];
    int rest, code;

    machine_cas_specs(o.for_cas, specs);
    if (cli_parse(c, &(struct cli_line){"join", specs, 1, 1}, argc, argv, &rest, &code)) {
        if (m.is_foreground) {
            log_queue_start_with_stdout();
        }
        o.cas = argv[rest];
        if (o.dir == cli_default_dir && o.invite == NULL && machine_is_folder(cli_nearest_dir())) {
            o.dir = cli_nearest_dir(); /* It is run again, inside the machine's folder. */
        }
        o.listen = machine_pod_listen(o.listen, o.address, listen);
        code = join_run(&m, &o);
    }
    machine_close(&m);
    return code;
}
