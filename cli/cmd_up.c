// SPDX-License-Identifier: Apache-2.0
/*
 * avocado up: founds a cluster on this machine, or says why it must not: CAS, LAS and replicas, in
 * software mode.
 *
 *   the folder         its processes            what happens
 *   ----------         -------------            ------------
 *   absent or empty    -                        the first epoch is founded
 *   present            some run                 their supervisor is started if it does not run; it
 *                                               starts the others again as new members
 *   present            none, but disks          they return from their disks
 *   present            none, after `down`       the next epoch is founded, empty
 *   present            none, without `down`     refused unless the loss is accepted
 *
 * The processes are started by the supervisor (up_supervisor.h), which outlives this command.
 */
#include "admin/cas_link.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/local/up.h"
#include "admin/supervisor/local/up_supervisor.h"
#include "admin/supervisor/local/up_view.h"
#include "admin/supervisor/machine/recover.h"
#include "admin/supervisor/room.h"
#include "admin/upgrade/upgrade.h"
#include "cli/commands.h"
#include "cli/data/check_cluster.h"
#include "os/clock.h"
#include "os/net/ports.h"
#include "os/replace.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum {
    READY_TIMEOUT_MS = 30000,
    ENCLAVE_READY_TIMEOUT_MS = 120000, /* Each start hashes all of an enclave's files. */
    PAUSE_MS = 20,
    MENTION_MS = 5000,
    STOP_MS = 5000,
    DISK_LEAST = 1 << 20,
};

static int conclude(const struct up *u, bool has_gateway, const char *what)
{
    if (!has_gateway) {
        return cli_fail(u->cli, CLI_UNAVAILABLE, "NO_GATEWAY",
                        "the replicas %s, but not the gateway for Redis clients: %s", what,
                        u->gateway.note.text);
    }
    return up_report(u, what);
}

/* What the CAS gave: incarnations and epoch. */
static void look_again(struct up *u)
{
    struct cluster_dir now;
    struct explain why = {{0}};

    if (cluster_dir_look(u->dir, &now, &why) == OK) {
        u->folder.cluster = now.cluster;
        cluster_dir_close(&now);
    }
}

/* From a folder to a cluster that serves. A folder that is new goes away again if that fails; one
 * that was there stays, stopped. */
static int bring_up(struct up *u, const struct cluster *wanted, bool is_new)
{
    struct explain why = {{0}};
    bool has_gateway = false;
    enum err err;

    u->folder.cluster = *wanted;
    err = up_start_supervisor(u, &why);
    if (err == OK) {
        err = up_wait(u, up_have_all_joined, &why);
    }
    if (err == OK) { /* The nodes connect to each other meanwhile. */
        has_gateway = up_gateway_arrange(&u->gateway, u->folder.fd);
        err = up_wait(u, up_is_ready, &why);
        avo_close(u->client);
    }
    if (err == OK) {
        look_again(u);
        return conclude(u, has_gateway, "are up");
    }
    (void)node_process_stop_all(u->folder.fd, STOP_MS);
    (void)unlinkat(u->folder.fd, "wanted.yaml", 0);
    if (is_new) {
        enclave_forget(u->folder.fd);
        cluster_dir_remove(&u->folder);
    }
    return cli_fail(u->cli, CLI_UNAVAILABLE, err_name(err),
                    "%s; all that was started is stopped again", why.text);
}

/* The CAS keeps its place; if somebody else has taken it meanwhile, it gets another. */
static enum err place_cas(struct up *u, struct explain *why)
{
    char address[CAS_ADDRESS_MAX];
    struct https_peer at;
    uint16_t busy = 0;
    int n;

    TRY(cas_link_peer(u->folder.fd, address, &at, why));
    if (node_process_peek(u->folder.fd, NODE_CAS).state == NODE_ALIVE ||
        ports_are_free(at.port, 1, 1, &busy)) {
        return OK;
    }
    n = snprintf(address, sizeof(address), "127.0.0.1:%u\n", (unsigned)ports_find(1, 1));
    if (!replace_file(u->folder.fd, "cas/address", 0644, address, (size_t)n)) {
        (void)snprintf(why->text, sizeof(why->text), "cas/address: %s", strerror(errno));
        return ERR_IO;
    }
    return OK;
}

/* Does this machine have what the cluster takes? */
static enum err check_room(struct up *u, bool is_new, struct cluster *c, struct explain *why)
{
    const struct room_wishes w = {.host_memory = u->wishes.host_memory != 0 || !is_new,
                                  .files = u->arena_dir != NULL};
    struct quota q;

    quota_of_process(&q);
    return room_check(&q, &w, c, &u->note, why);
}

/* The next epoch, empty: what is wanted goes into a file, which the supervisor hands to the CAS. */
static enum err want(struct up *u, struct cluster *ret, struct explain *why)
{
    uint16_t unused;
    char *text;
    bool good;

    TRY(found_describe(&u->wishes, &u->folder.cluster, ret, &unused, why));
    TRY(check_room(u, false, ret, why));
    TRY(place_cas(u, why));
    text = cluster_format(ret);
    good = text != NULL && replace_file(u->folder.fd, "wanted.yaml", 0644, text, strlen(text));
    if (!good) {
        (void)snprintf(why->text, sizeof(why->text), "wanted.yaml: %s", strerror(errno));
    }
    /* Whoever waits for the new epoch must not take the old one for it. */
    (void)unlinkat(u->folder.fd, "client.yaml", 0);
    free(text);
    return good ? OK : ERR_IO;
}

static int found_anew(struct up *u)
{
    struct cluster wanted = {0};
    struct explain why = {{0}};
    enum err err;

    (void)node_process_stop_all(
        u->folder.fd, STOP_MS); /* records of processes that are gone, and perhaps the supervisor */
    (void)unlinkat(u->folder.fd, UPGRADE_RECORD, 0); /* it speaks of those processes */
    err = want(u, &wanted, &why);
    if (err != OK) {
        return cli_fail(u->cli, CLI_UNAVAILABLE, err_name(err), "%s", why.text);
    }
    if (!cluster_is_divided(&u->folder.cluster)) {
        found_warn_of_choices(&wanted);
    }
    if (!u->cli->json) {
        (void)printf("creating an empty cluster in epoch %llu: what was stored before is gone\n",
                     (unsigned long long)wanted.epoch);
    }
    return bring_up(u, &wanted, false);
}

static void list_missing(const struct up *u, char *to, size_t size)
{
    const struct cluster *c = &u->folder.cluster;
    size_t len = 0;

    for (uint32_t i = 0; i < c->members_n && len < size; i++) {
        if (node_process_peek(u->folder.fd, c->members[i].node).state != NODE_ALIVE) {
            len += (size_t)snprintf(to + len, size - len, "%s%u", len == 0 ? "" : ", ",
                                    c->members[i].node);
        }
    }
}

static enum err accept_loss(const struct up *u, struct explain *why)
{
    struct cas_link_ask ask = {"POST", "/v1/member", NULL, CAS_LINK_TIMEOUT};
    json_t *answer = NULL;
    struct cas_link cas;
    enum err err;

    TRY(cas_link_open(u->folder.fd, &cas, why));
    err = up_report_ends(u->folder.path, &cas, why);
    if (err == OK) {
        ask.body = json_pack("{s:s}", "do", "accept-loss");
        err = cas_link_call(&cas, &ask, &answer, why);
    }
    json_decref(answer);
    cas_link_close(&cas);
    return err;
}

/* Returns the cluster's health, and in `what` the reason. */
static const char *look_at_health(struct up *u, uint64_t *told_ms, struct explain *what)
{
    const char *health = "changing";
    json_t *a = NULL;

    if (up_ask_standing(u, &a, what) == OK) {
        explain(what, "%s", field_text(a, "what"));
    } else if (strstr(what->text, "'avocado recover'") != NULL &&
               faccessat(u->folder.fd, RECOVER_FILE, F_OK, 0) != 0) {
        return "needs_recovery"; /* No waiting would help. */
    }
    if (progress_wait_note(&u->wait, a) && clock_now_ms() - *told_ms >= MENTION_MS &&
        !u->cli->json && isatty(STDOUT_FILENO)) {
        (void)puts(what->text);
        *told_ms = clock_now_ms();
    }
    if (field_is(a, "health", "majority_lost")) {
        health = "majority_lost";
    } else if (field_is(a, "health", "whole") && field_is(a, "state", "whole")) {
        health = "whole";
    }
    json_decref(a);
    return health;
}

/* Some members run and the supervisor is at work on the others. */
static int wait_whole(struct up *u)
{
    struct explain what = {"the supervisor has not started the CAS yet"};
    const char *health = "changing";
    uint64_t told_ms = clock_now_ms();
    bool has_lost = false;

    while (strcmp(health, "changing") == 0 && !progress_wait_is_over(&u->wait) &&
           !up_is_interrupted()) {
        (void)usleep(PAUSE_MS * 1000);
        health = look_at_health(u, &told_ms, &what);
        /* The majority counts as lost until every survivor has heard that the loss is accepted. */
        if (strcmp(health, "majority_lost") == 0 && u->accept_data_loss) {
            has_lost = has_lost || accept_loss(u, &what) == OK;
            if (has_lost) {
                explain(&what, "the loss is accepted, but a node that is left has not answered; "
                               "see 'avocado status'");
            }
            health = "changing";
        }
    }
    if (has_lost && strcmp(health, "whole") != 0) {
        advise_repair("this command has not waited for the cluster");
    } else if (has_lost) {
        repair_after_loss(u->cli, NULL, u->folder.fd, NULL);
    }
    if (strcmp(health, "whole") == 0) {
        look_again(u);
        return conclude(u, up_gateway_arrange(&u->gateway, u->folder.fd), "are up");
    }
    if (strcmp(health, "majority_lost") == 0) {
        return cli_fail(u->cli, CLI_REFUSED, "DATA_AT_RISK", "%s", what.text);
    }
    return cli_fail(u->cli, CLI_UNAVAILABLE, "TIMEOUT", "not all members are back in time: %s",
                    what.text);
}

/* A disk that is merely not mounted must not lead to a founding, which would destroy its key. */
static bool needs_disks(const struct up *u)
{
    return durable_has_disks(u->folder.fd) ||
           (!u->accept_data_loss && durable_is_on_in_policy(u->folder.fd));
}

static int return_from_disks(struct up *u)
{
    struct explain why = {{0}};
    int code;

    if (!durable_has_disks(u->folder.fd)) {
        return cli_fail(
            u->cli, CLI_REFUSED, "DATA_AT_RISK",
            "data at risk: the cluster is durable, but %s/disk has no logs; put them back, or "
            "create a new, empty cluster with --accept-data-loss",
            u->folder.path);
    }
    (void)node_process_stop_all(u->folder.fd, STOP_MS);
    code = up_check_running(u);
    if (code != CLI_OK) {
        return code;
    }
    if (place_cas(u, &why) != OK || up_start_supervisor(u, &why) != OK) {
        return cli_fail_err(u->cli, ERR_IO, why.text);
    }
    return wait_whole(u);
}

static void admit_rebuilt_programs(const struct up *u)
{
    struct cas_link cas = {0};
    char programs[PATH_MAX];
    struct explain why;

    (void)up_supervisor_programs(u->folder.fd, programs);
    if (programs[0] != '\0' && (cas_link_open(u->folder.fd, &cas, &why) != OK ||
                                up_admit_programs(u->folder.fd, &cas, programs, &why) != OK)) {
        cli_error("warning: %s", why.text);
    }
    cas_link_close(&cas);
}

static int up_present(struct up *u)
{
    const struct cluster *c = &u->folder.cluster;
    struct explain why = {{0}};
    char missing[64] = "";
    uint32_t alive;
    int code;
    enum err err = cluster_dir_open(u->dir, &u->folder, &why);

    if (err != OK) {
        return cli_fail(u->cli, err == ERR_AUTH ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err),
                        "%s", why.text);
    }
    if (cluster_dir_check_access(u->folder.fd, u->folder.path, &why) != OK) {
        return cli_fail_err(u->cli, ERR_IO, why.text);
    }
    if (c->epoch == 0) {
        return cli_fail(
            u->cli, CLI_UNAVAILABLE, "UNFINISHED",
            "%s has an owner's key but no cluster that 'avocado up' finished creating; it may "
            "belong to a cluster that was started in another way, so keep it, and choose "
            "another --dir",
            u->folder.path);
    }
    if (durable_check_policy(&u->wishes.durable, u->folder.fd, &why) != OK) {
        return cli_fail_err(u->cli, ERR_USAGE, why.text);
    }
    alive = node_process_count(u->folder.fd, c, NODE_ALIVE);
    list_missing(u, missing, sizeof(missing));
    if (alive == 0 && needs_disks(u)) {
        return return_from_disks(u);
    }
    if (alive == 0 && node_process_count(u->folder.fd, c, NODE_DEAD) > 0 && !u->accept_data_loss) {
        return cli_fail(
            u->cli, CLI_REFUSED, "DATA_AT_RISK",
            "data at risk: all replicas lost their memory (they ended without 'avocado down'); "
            "to create a new, empty cluster, pass --accept-data-loss");
    }
    if (alive == 0) {
        return found_anew(u);
    }
    code = up_check_running(u);
    if (code != CLI_OK) {
        return code;
    }
    if (node_process_peek(u->folder.fd, NODE_SUPERVISOR).state == NODE_ALIVE) {
        admit_rebuilt_programs(u);
    } else if (up_start_supervisor(u, &why) != OK) {
        return cli_fail(u->cli, CLI_UNAVAILABLE, "IO", "%s", why.text);
    }
    if (alive == c->members_n) {
        u->is_swappable = up_ask_nodes(u->folder.path, NULL).is_swappable;
        return conclude(u, up_gateway_arrange(&u->gateway, u->folder.fd), "are already running");
    }
    if (u->restart == NULL || strcmp(u->restart, "no") != 0) {
        return wait_whole(u);
    }
    if (alive > c->members_n / 2) {
        return cli_fail(
            u->cli, CLI_UNAVAILABLE, "MEMBER_LOST",
            "the cluster runs and serves without node %s, whose memory is lost; without "
            "--restart no it comes back as a new member",
            missing);
    }
    return cli_fail(
        u->cli, CLI_UNAVAILABLE, "MAJORITY_LOST",
        "data at risk: majority lost: node %s lost its memory; see 'avocado member list'", missing);
}

/* Without room for the CAS's state and the logs nothing starts, and nothing could say why. */
static enum err check_disk(const struct up *u, struct explain *why)
{
    char path[PATH_MAX];
    const char *at = path;
    struct statvfs fs;

    (void)snprintf(path, sizeof(path), "%s", u->dir);
    if (access(path, F_OK) != 0) {
        at = dirname(path); /* where it will be made */
    }
    if (statvfs(at, &fs) != 0 || fs.f_blocks == 0 || fs.f_bavail * fs.f_frsize >= DISK_LEAST) {
        return OK;
    }
    (void)snprintf(
        why->text, sizeof(why->text),
        "no space left on device: %.200s has %llu KiB free, and the state of the CAS and "
        "the logs take %d KiB to begin with",
        at, (unsigned long long)(fs.f_bavail * fs.f_frsize >> 10), DISK_LEAST >> 10);
    return ERR_UNAVAILABLE;
}

/* More workers would move the ports that follow a --base-port, and DPDK needs a port for each. */
static enum err choose_workers(const struct up *u, struct found_wishes *w, struct explain *why)
{
    const uint32_t nodes = w->nodes == 0 ? 3 : (uint32_t)w->nodes;
    struct quota q;

    if (w->base_port != 0 || (u->io != NULL && strcmp(u->io, "dpdk") == 0)) {
        return OK;
    }
    quota_of_process(&q);
    return found_choose_workers(w, room_of_replica(q.memory_free, u->cpus, nodes), why);
}

static int up_absent(struct up *u)
{
    struct found_wishes wishes = u->wishes;
    struct foundation f = {.durable = u->wishes.durable};
    struct found_measured m;
    struct cluster wanted = {0};
    struct explain why = {{0}};
    uint16_t cas_port = 0;
    enum err err = check_disk(u, &why);

    if (err == OK) {
        err = choose_workers(u, &wishes, &why);
    }
    if (err == OK) {
        err = found_describe(&wishes, NULL, &wanted, &cas_port, &why);
    }
    if (err == OK) {
        err = check_room(u, true, &wanted, &why);
    }
    if (err == OK) {
        err = found_measure(u->in_enclave, &m, &why);
    }
    if (err == OK) {
        err = found_first(&wanted, cas_port, &m, &f, &why);
    }
    if (err == OK) {
        found_warn_of_choices(&wanted);
        err = cluster_dir_create(u->dir, f.files, f.n, &u->folder, &why);
    }
    foundation_free(&f);
    if (err != OK) {
        return cli_fail(u->cli, err == ERR_USAGE ? CLI_USAGE : CLI_UNAVAILABLE, err_name(err), "%s",
                        why.text);
    }
    return bring_up(u, &wanted, true);
}

static int go(struct up *u)
{
    int code = up_check_wishes(u);
    struct explain why = {{0}};
    enum err err;

    if (code != 0) {
        return code;
    }
    if (machine_is_folder(u->dir)) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE",
                        "%s belongs to a cluster of several machines; the 'avocado init' or "
                        "'join' that made it starts it again",
                        u->dir);
    }
    err = up_gateway_check(&u->gateway, u->dir, &why);
    err = err == OK ? up_foreground_begin(u, &why) : err;
    if (err != OK) {
        return cli_fail(u->cli, err == ERR_USAGE ? CLI_USAGE : CLI_UNAVAILABLE, err_name(err), "%s",
                        why.text);
    }
    up_catch_signals(u);
    u->gateway.timeout_ms = u->cli->timeout_ms != 0 ? u->cli->timeout_ms
                            : u->in_enclave         ? ENCLAVE_READY_TIMEOUT_MS
                                                    : READY_TIMEOUT_MS;
    u->wait = progress_wait_begin(u->cli->timeout_ms, u->gateway.timeout_ms);
    switch (cluster_dir_probe(u->dir)) {
    case CLUSTER_DIR_ABSENT:
        return up_absent(u);
    case CLUSTER_DIR_PRESENT:
        return up_present(u);
    case CLUSTER_DIR_CLOSED:
        return cli_no_cluster(u->cli, u->dir, "");
    case CLUSTER_DIR_FOREIGN:
        break;
    }
    return cli_fail(u->cli, CLI_USAGE, "USAGE",
                    "%s holds something other than a cluster; choose another --dir", u->dir);
}

/* How the replicas use the network, the processors and the memory. */
// clang-format off
#define UP_TUNING_OPTIONS(u) \
    TEXT_OPTION( \
        "io", "KIND", &(u)->io, \
        "how replicas communicate: udp (default); ring, through a separate process that " \
        "owns the sockets; shm, through shared memory; ring+shm, both of these; or dpdk, " \
        "with DPDK over shared memory"), \
    TEXT_OPTION("poll", "KIND", &(u)->poll, \
                "how workers wait for packets: adaptive (default); busy, which never " \
                "sleeps; or never, with which the gateway does not poll either"), \
    TEXT_OPTION( \
        "cpus", "LIST", &(u)->cpus, \
        "pin the workers to these processors, such as 0-3,8; or auto (default); or any, " \
        "which pins none"), \
    TEXT_OPTION("arena-dir", "DIR", &(u)->arena_dir, \
                "keep the encrypted values in files in DIR, for example on hugetlbfs"), \
    TEXT_OPTION("memory", "KIND", &(u)->memory, \
                "kind of memory for the keys and the index: auto (default), secret (requires " \
                "memfd_secret) or huge (huge pages)")
// clang-format on

int cmd_up(struct cli *c, int argc, char **argv)
{
    const uint64_t mib = UINT64_C(1) << 20;
    struct up *u = calloc(1, sizeof(*u));
    struct found_wishes *w;
    int rest, code;

    if (u == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    u->cli = c;
    u->dir = cli_default_dir;
    u->folder.fd = -1;
    w = &u->wishes;
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &u->dir, "folder of the cluster (default ./avocado-data)"),
        {"nodes", "N", "number of nodes, 1 to 32 (default 3)", OPTION_NUMBER, &w->nodes, 1,
         CLUSTER_MAX, NULL},
        {"rf", "R",
         "how many nodes store each key: 1, 3, 5 or 7 (default 3, or 1 with fewer than 3 "
         "nodes)",
         OPTION_NUMBER, &w->factor, 1, NODES_MAX, NULL},
        {"groups", "G",
         "number of groups into which the keys are divided (default 1 if every node stores "
         "every key, otherwise 16 to 64)",
         OPTION_NUMBER, &w->groups, 1, GROUPS_MAX, NULL},
        {"workers", "W",
         "worker threads on each node (default: one for every two of its share of the cores)",
         OPTION_NUMBER, &w->workers, 1, SHARDS_MAX, NULL},
        UP_TUNING_OPTIONS(u),
        TEXT_OPTION("restart", "yes|no", &u->restart, "restart nodes that exit (default yes)"),
        {"base-port", "P", "first of the ports to use (default: free ones)", OPTION_NUMBER,
         &w->base_port, 1024, UINT16_MAX, NULL},
        UP_GATEWAY_OPTIONS(&u->gateway),
        FLAG_OPTION("foreground", &u->is_foreground,
                    "run in the foreground, and stop the cluster on SIGTERM"),
        {"value-max", "BYTES", "largest value, e.g. 64k (default 1M)", OPTION_BYTES, &w->value_max,
         1, VALUE_MAX, NULL},
        {"enclave-memory", "BYTES",
         "each node's protected memory, for keys and index (default 94M)", OPTION_BYTES,
         &w->enclave_memory, 8 * mib, mib << 20, NULL},
        {"host-memory", "BYTES",
         "each node's memory for encrypted values (default 1G, or less if that does not fit)",
         OPTION_BYTES, &w->host_memory, 8 * mib, mib << 24, NULL},
        FLAG_OPTION("enclave", &u->in_enclave,
                    "run the replicas, the CAS and the gateway in Gramine, which uses SGX if "
                    "this machine has it"),
        EVICTION_OPTION(w),
        HASH_TAGS_OPTION(&w->hash_tags),
        DURABLE_OPTIONS(&w->durable),
        FLAG_OPTION("accept-data-loss", &u->accept_data_loss,
                    "start an empty cluster after all replicas have lost their data"),
        {0},
    };

    if (cli_parse(c, &(struct cli_line){"up", specs, 0, 0}, argc, argv, &rest, &code)) {
        code = go(u);
        https_line_close(&u->line);
        code = u->is_foreground ? up_foreground_run(u, code) : code;
    }
    cluster_dir_close(&u->folder);
    free(u);
    return code;
}
