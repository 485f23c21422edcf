// SPDX-License-Identifier: Apache-2.0
/* avocadod: one replica. */
#include "daemons/enroll/las_ask.h"
#include "daemons/replica/admission.h"
#include "daemons/replica/join.h"
#include "daemons/replica/node.h"
#include "daemons/replica/shard_memory.h"
#include "os/address.h"
#include "os/begin.h"
#include "os/enclave.h"
#include "os/log_queue.h"
#include "os/options.h"
#include "trusted/config/explain.h"
#include "trusted/port/port.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum exit_code {
    EXIT_USAGE = 2,
    EXIT_UNAVAILABLE = 3,
    EXIT_REFUSED = 5,
};

enum io { IO_UDP, IO_SHM, IO_RING, IO_DPDK }; /* in the order of --io */
_Static_assert(PORT_MEMORY_HUGE == 1 && PORT_MEMORY_MUST_HIDE == 2, "the order of --memory");

struct options {
    const char *arena_dir, *disk_dir, *ring_file;
    struct join_options join;
    uint32_t sync_pages, collect_rounds, leave_s;
    uint32_t listen_port, ring_fd; /* UINT32_MAX: no --ring-fd */
    enum io io;
    bool wants_levels;
    struct node_dpdk_options dpdk;
    enum shard_loop_polling polling;
    struct cpus cpus;
    enum port_memory_choice memory;
};

static const char usage[] =
    "Usage: avocadod --cas HOST:PORT --cas-ca FILE --node N (--las PATH | --evidence KIND[:DIR])\n"
    "                [options]\n"
    "\n"
    "One replica of an Avocado cluster. `avocado up` starts replicas; run this by hand only\n"
    "to supervise one yourself.\n";
static const char notes[] =
    "Exit: 0 graceful stop, 2 usage or configuration, 3 ports or memory unavailable, 5\n"
    "identity refused, or replaced by a newer incarnation.\n";

static int fail(enum exit_code code, const char *what)
{
    return node_log_exit((int)code, what);
}

static const char *take_listen(void *ctx, const char *text)
{
    *(const char **)ctx = text;
    return address_parse(text, 0, &(struct address){0}) ? NULL : "must be an IP address";
}

static const char *take_disk(void *ctx, const char *text)
{
    *(const char **)ctx = text;
    return text[0] != '\0' ? NULL : "must name a folder";
}

static const char *take_cpus(void *ctx, const char *text)
{
    return cpus_parse(text, ctx) ? NULL : "must be a list such as 0-3,8";
}

static int read_options(int argc, char **argv, struct options *o)
{
    struct join_options *j = &o->join;
    const char *ignored = NULL;
    const struct option_spec specs[] = {
        U32_OPTION("node", "N", &j->node, 1, UINT32_MAX, "which node this is"),
        TEXT_OPTION("cas", "HOST:PORT", &j->cas,
                    "join through this CAS, which gives certificate and configuration to a "
                    "replica that its policy accepts"),
        TEXT_OPTION("cas-ca", "FILE", &j->cas_ca,
                    "certificate of the CA of the cluster that the CAS must belong to"),
        TEXT_OPTION("las", "PATH", &j->las,
                    "socket of the machine's LAS (in an SGX enclave ADDRESS:PORT), which "
                    "attests this replica"),
        TEXT_OPTION("evidence", "KIND[:DIR]", &j->evidence,
                    "attest without a LAS: sgx, snp, tdx, software:DIR"),
        TEXT_OPTION("collateral", "DIR", &j->collateral, "collateral to send along with it"),
        CALL_OPTION("listen", "ADDRESS", take_listen, &j->listen,
                    "bind this address, such as 0.0.0.0, instead of the one at which the others "
                    "reach this node (NAT, containers); with --io udp or shm"),
        U32_OPTION("listen-port", "P", &o->listen_port, 1, UINT16_MAX,
                   "likewise bind TCP and UDP port P"),
        CHOICE_OPTION("io", "udp|shm|ring|dpdk", &o->io,
                      "udp: through the kernel (default); shm: as udp, but through shared memory "
                      "with clients and members on this machine; ring: through avocado-hostd, "
                      "and this process makes no network call; dpdk: kernel bypass"),
        DPDK_OPTIONS(node_dpdk_take_port, &o->dpdk),
        TEXT_OPTION("dpdk-mesh", "DIR", &o->dpdk.mesh_dir,
                    "instead of ports: shared memory with the other members, all of them on this "
                    "machine, sockets in DIR; clients through the kernel"),
        U32_OPTION("ring-fd", "FD", &o->ring_fd, 0, 1 << 20,
                   "with --io ring: the rings of avocado-hostd, which gives both options"),
        TEXT_OPTION("ring-file", "NAME", &o->ring_file,
                    "the same in an enclave: their file in --arena-dir"),
        CHOICE_OPTION("poll", "adaptive|busy|never", &o->polling,
                      "how to wait for packets (default adaptive)"),
        CALL_OPTION("cpus", "LIST", take_cpus, &o->cpus,
                    "bind shards to processors, such as 0-3,8: those of node 1 to its first "
                    "entries, those of node 2 to the next, and so on round the list"),
        TEXT_OPTION("homes", "LIST", &ignored, "has no effect; --cpus pins shards"),
        U32_OPTION("sync", "N", &o->sync_pages, 0, SYNC_PAGES_MAX,
                   "anti-entropy: each shard compares N batches (64 keys, 16 KiB) a second "
                   "with other replicas (default 50; 0: never)"),
        U32_OPTION("collect", "N", &o->collect_rounds, 0, COLLECT_ROUNDS_MAX,
                   "tombstone collection: N rounds (1,024 keys) a second in each shard, while "
                   "all members are up (default 50; 0: never)"),
        U32_OPTION("leave", "SECONDS", &o->leave_s, 0, LEAVE_MAX_S,
                   "SIGTERM waits until the other members can do without this one, or have "
                   "made no progress in loading or copying for so long "
                   "(default 60; 0: not at all); a second SIGTERM ends it at once"),
        CHOICE_OPTION("memory", "auto|huge|secret", &o->memory,
                      "kind of enclave memory: the best available (default), "
                      "ordinary memory with huge pages, or only memfd_secret"),
        TEXT_OPTION("arena-dir", "DIR", &o->arena_dir,
                    "put the host memory arena in a file there (hugetlbfs, tmpfs); default: "
                    "anonymous memory; needed under Gramine"),
        CALL_OPTION("disk", "DIR", take_disk, &o->disk_dir,
                    "for the sealed log, if the policy says `durable: yes` (default disk/node-N)"),
        FINAL_OPTION("levels", &o->wants_levels,
                     "print the oldest and the newest cluster level that it knows"),
        {0},
    };
    const struct program program = {usage, notes, specs, "avocadod " AVOCADO_VERSION,
                                    .usage_code = EXIT_USAGE};

    return options_of_program(&program, argc, argv);
}

/* NULL if the options fit together. */
static const char *misfit(const struct options *o)
{
    const struct join_options *j = &o->join;
    bool has_ports = o->dpdk.ports != NULL;

    if (j->node == 0 || j->cas == NULL || j->cas_ca == NULL ||
        (j->las != NULL) == (j->evidence != NULL)) {
        return "--cas, --cas-ca, --node and one of --las and --evidence are needed; see "
               "`avocadod --help`";
    }
    if (o->arena_dir == NULL && (las_in_gramine() || enclave_runs_us())) {
        return "under Gramine anonymous memory is the enclave's: --arena-dir is needed, a mount "
               "of untrusted_shm for host memory";
    }
    if ((!dpdk_is_linked() || enclave_runs_us()) &&
        (o->io == IO_SHM || o->io == IO_DPDK || o->ring_fd != UINT32_MAX)) {
        return "an enclave has --io udp, and split mode: avocado-hostd --arena-dir DIR, to which "
               "--io shm and --io dpdk can be given";
    }
    if ((j->listen != NULL || j->listen_port != 0) && !j->binds) {
        return "--listen and --listen-port go with --io udp or shm only";
    }
    if (o->io == IO_DPDK ? has_ports == (o->dpdk.mesh_dir != NULL)
                         : has_ports || o->dpdk.mesh_dir != NULL || o->dpdk.eal != NULL) {
        return "--io dpdk needs --dpdk-port or --dpdk-mesh, one of the two, and neither goes with "
               "anything else";
    }
    if ((o->io == IO_RING) != (o->ring_fd != UINT32_MAX) + (o->ring_file != NULL)) {
        return "--io ring and one of --ring-fd and --ring-file go together: start avocadod through "
               "avocado-hostd, which gives both";
    }
    if (o->ring_file != NULL && o->arena_dir == NULL) {
        return "--arena-dir is needed: the folder that avocado-hostd was given, as this process "
               "sees it";
    }
    return NULL;
}

static int parse_options(int argc, char **argv, struct options *o)
{
    int code = read_options(argc, argv, o);
    struct explain why;
    const char *wrong;
    uint16_t bad;

    if (code != OPTIONS_RUN) {
        return code;
    }
    if (o->wants_levels) {
        (void)printf("%d %d\n", LEVEL_FLOOR, LEVEL_NEWEST);
        return 0;
    }
    if (o->polling == SHARD_LOOP_NEVER) {
        courtesy_turn_off();
    }
    o->join.listen_port = (uint16_t)o->listen_port;
    o->join.binds = o->io == IO_UDP || o->io == IO_SHM;
    wrong = misfit(o);
    if (wrong == NULL && !cpus_allowed(&o->cpus, &bad)) {
        explain(&why,
                "--cpus: this process may not run on processor %u; `taskset -pc $$` shows "
                "where it may",
                bad);
        wrong = why.text;
    }
    return wrong == NULL ? OPTIONS_RUN : fail(EXIT_USAGE, wrong);
}

/* The certificate must be that of the member we were told to be, in this very configuration. */
static bool find_self(const struct cluster *c, const struct identity *id, uint32_t node,
                      uint8_t *ret_self, struct explain *why)
{
    const struct identity_name *name = identity_self(id);

    for (uint32_t i = 0; i < c->members_n; i++) {
        const struct cluster_member *m = &c->members[i];

        if (m->node != node) {
            continue;
        }
        if (name->role != ROLE_REPLICA || name->node != node ||
            name->incarnation != m->incarnation || name->epoch > c->epoch ||
            memcmp(name->cluster, c->id, CLUSTER_ID_LEN) != 0) {
            explain(why,
                    "the certificate is not for node %u, incarnation %u, epoch %llu of this "
                    "cluster; issue a new identity for the present configuration",
                    node, m->incarnation, (unsigned long long)c->epoch);
            return false;
        }
        *ret_self = (uint8_t)i;
        return true;
    }
    explain(why, "node %u is not a member of this configuration", node);
    return false;
}

/* Everything comes from the CAS. Before port_harden: a LAS that is not root could not see who we
 * are after it, and whoever could look at us now could have started us himself. */
static int join(const struct options *o, struct join *ret)
{
    struct explain why = {0};
    enum err err = join_cas(&o->join, ret, &why);

    if (err != OK) {
        return fail(err == ERR_POLICY || err == ERR_AUTH ? EXIT_REFUSED
                    : err == ERR_USAGE                   ? EXIT_USAGE
                                                         : EXIT_UNAVAILABLE,
                    why.text);
    }
    return 0;
}

static void log_memory(void)
{
    const char *why = port_memory_why();

    admission_log();
    if (strcmp(admission_tee(), "sgx") == 0 || enclave_runs_us()) {
        return; /* Gramine has no memfd_secret, and in SGX the processor hides the memory. */
    }
    if (why == NULL) {
        node_log("info", "enclave memory: secret (memfd_secret: hidden from other processes, never "
                         "swapped, never dumped)");
    } else {
        node_log("warning", "enclave memory: %s, readable by root through /proc: %s",
                 port_memory_name(), why);
    }
}

static enum err map_memory(const struct node_options *o, struct explain *why)
{
    TRY(node_check_quota(o, why));
    return shard_memory_map(o->memory, o->cluster->enclave_memory,
                            cluster_threads(o->cluster, o->self), why);
}

static int run(const struct node_options *o)
{
    const struct cluster *c = o->cluster;
    struct explain why;
    struct node *node;
    enum err err = map_memory(o, &why);

    if (err == OK) {
        err = node_start(o, &node, &why);
    }
    if (err != OK) {
        return fail(EXIT_UNAVAILABLE, why.text);
    }
    node_log(
        "info",
        "avocadod %s: cluster %s, epoch %llu, node %u, incarnation %u, %u shards, AES-256-GCM by "
        "%s",
        AVOCADO_VERSION, c->name, (unsigned long long)c->epoch, c->members[o->self].node,
        c->members[o->self].incarnation, node->threads, shard_aead_name(node->shards[0].shard));
    log_memory();
    err = node_serve(node, &why);
    node_stop(node);
    return err == OK ? 0 : fail(err == ERR_POLICY ? EXIT_REFUSED : EXIT_UNAVAILABLE, why.text);
}

/* GROW-21: an heir may have fewer threads than the host has rings. It then uses those that its
 * datagrams are steered to, which takes a single port. */
static enum err check_rings(const struct handover *rings, const struct cluster *c, uint8_t self,
                            struct explain *why)
{
    const volatile struct ring_page *page = (const void *)rings->memory;
    const uint32_t threads = cluster_threads(c, self);
    const bool may_have_more =
        rings->shards == c->shards && (threads == 1 || page->shares_port != 0);

    return join_check_rings(rings, may_have_more ? c->shards : threads, why);
}

/* What the options say, once there are memory, configuration and identity. */
static int run_as(const struct options *o, const struct cluster *cluster,
                  const struct cluster_signed *config, const struct identity *identity,
                  struct renewal *renewal, struct cas_bridge *bridge)
{
    struct node_options n = {.cluster = cluster,
                             .config = config,
                             .identity = identity,
                             .polling = o->polling,
                             .cpus = &o->cpus,
                             .arena_dir = o->arena_dir,
                             .listen = o->join.listen,
                             .listen_port = o->join.listen_port,
                             .rings = o->join.rings,
                             .has_shm = o->io == IO_SHM,
                             .sync_pages = o->sync_pages,
                             .collect_rounds = o->collect_rounds,
                             .leave_s = o->leave_s,
                             .cas = o->join.cas,
                             .renewal = renewal,
                             .disk = o->join.disk,
                             .memory = o->join.memory,
                             .bridge = bridge};
    struct explain why = {0};

    if (!find_self(cluster, identity, o->join.node, &n.self, &why)) {
        return fail(EXIT_REFUSED, why.text);
    }
    if (n.rings != NULL && check_rings(n.rings, cluster, n.self, &why) != OK) {
        return fail(EXIT_UNAVAILABLE, why.text);
    }
    n.dpdk = o->io == IO_DPDK ? &o->dpdk : NULL;
    return run(&n);
}

static int join_and_run(const struct options *o)
{
    struct join j = {0};
    struct renewal *renewal = NULL;
    struct cas_bridge *bridge = NULL;
    struct explain why = {.text = "out of memory"};
    int code = join(o, &j);

    if (code != 0) {
        return code;
    }
    port_harden();
    if ((o->io == IO_RING && cas_bridge_open(&bridge) != OK) ||
        renewal_start(&j, bridge == NULL ? NULL : cas_bridge_via(bridge), &renewal, &why) != OK) {
        code = fail(EXIT_UNAVAILABLE, why.text);
    } else {
        code = run_as(o, &j.cluster, &j.config, j.identity, renewal, bridge);
    }
    renewal_stop(renewal);
    cas_bridge_close(bridge);
    identity_free(j.identity);
    cluster_signed_free(&j.config);
    /* Service managers take EXIT_REFUSED for final. In split mode we have no socket to ask with. */
    if (code == EXIT_REFUSED && o->io != IO_RING && join_may_return(&o->join)) {
        return fail(EXIT_UNAVAILABLE,
                    "this node may have been replaced for its silence; start it again, and "
                    "it joins as a new member");
    }
    return code;
}

/* Before joining, so that a failure costs no incarnation. */
static int open_rings_and_run(struct options *o)
{
    static struct handover rings;
    char what[HANDOVER_WHY];
    struct explain why;
    int code;

    if (o->io != IO_RING) {
        return join_and_run(o);
    }
    if ((o->ring_file != NULL ? handover_take_file(o->arena_dir, o->ring_file, &rings, what)
                              : handover_take((int)o->ring_fd, &rings, what)) != OK) {
        explain(&why, "no rings from avocado-hostd: %s%s", what,
                o->ring_file != NULL ? "" : " (for an enclave, give avocado-hostd --arena-dir)");
        return fail(EXIT_UNAVAILABLE, why.text);
    }
    o->join.rings = &rings;
    code = join_and_run(o);
    handover_close(&rings);
    return code;
}

int main(int argc, char **argv)
{
    static struct shard_memory memory;
    struct options o = {.ring_fd = UINT32_MAX,
                        .sync_pages = SYNC_PAGES_DEFAULT,
                        .collect_rounds = COLLECT_ROUNDS_DEFAULT,
                        .leave_s = LEAVE_DEFAULT_S};
    struct explain why = {0};
    int code = parse_options(argc, argv, &o);

    if (code != OPTIONS_RUN) {
        return code;
    }
    daemon_begin();
    log_queue_start();
    if (!port_memory_choose(o.memory)) {
        explain(&why, "no enclave memory to be had: %s%s%s", strerror(errno),
                port_memory_why() == NULL ? "" : "; ",
                port_memory_why() == NULL ? "" : port_memory_why());
        return fail(EXIT_UNAVAILABLE, why.text);
    }
    o.join.disk = disk_new(o.disk_dir, o.join.node);
    if (o.join.disk == NULL) {
        return fail(EXIT_UNAVAILABLE, "out of memory");
    }
    o.join.memory = &memory;
    code = open_rings_and_run(&o);
    shard_memory_unmap(&memory);
    disk_free(o.join.disk);
    return code;
}
