// SPDX-License-Identifier: Apache-2.0
/* The options of `avocado join` that are for its replica: checked, and made into a command line. */
#include "admin/supervisor/machine/machine.h"

#include "admin/supervisor/enclave.h"
#include "admin/supervisor/io_kind.h"
#include "admin/supervisor/room.h"
#include "os/address.h"
#include "os/cpus.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PORTS_MAX = 9, PORTS_TEXT_MAX = 4096, CA_MAX = 64 << 10 };

/* For `--enclave PATH`: where the manual tells the user's manifest to mount them. */
static const char enclave_ca_outside[] = "/etc/avocado/trust/ca.pem";
static const char enclave_ca_inside[] = "/trust/ca.pem";
static const char enclave_arena[] = "/dev/shm/avocado";

static const char *setting(const json_t *settings, const char *name)
{
    return json_string_value(json_object_get(settings, name));
}

static enum err find_program(const char *name, char to[static PATH_MAX], struct explain *why)
{
    explain(why, "%s is neither beside this program nor in PATH; install it", name);
    return cli_find_program(name, to) ? OK : ERR_USAGE;
}

/* ---- checks ---- */

static enum err check_choice(const json_t *settings, const char *name, const char *const choices[],
                             struct explain *why)
{
    char list[64] = "";
    size_t n = 0;

    for (size_t i = 0; choices[i] != NULL; i++) {
        if (setting(settings, name) == NULL || field_is(settings, name, choices[i])) {
            return OK;
        }
        n += (size_t)snprintf(list + n, sizeof(list) - n, "%s%s", i == 0 ? "" : ", ", choices[i]);
    }
    explain(why, "--%s %s: must be one of %s", name, field_text(settings, name), list);
    return ERR_USAGE;
}

/* Paths are absolute because the processes start in the machine's folder. */
static enum err check_folder(const json_t *settings, const char *name, int mode,
                             struct explain *why)
{
    const char *path = setting(settings, name);

    if (path != NULL && (path[0] != '/' || access(path, mode | X_OK) != 0)) {
        explain(why, "--%s %s: must be the absolute path of a %s folder", name, path,
                mode == W_OK ? "writable" : "readable");
        return ERR_USAGE;
    }
    return OK;
}

static enum err check_enclave(const json_t *settings, struct explain *why)
{
    const char *enclave = field_text(settings, "enclave");
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s.manifest.sgx", enclave);
    if (!field_is(settings, "evidence", "sgx") || enclave[0] != '/' || access(path, R_OK) != 0) {
        explain(why, "--evidence sgx goes with --enclave --bundle DIR, or with --enclave PATH for "
                     "a signed PATH.manifest.sgx of your own; see docs/operate/confidential.md");
    } else if ((setting(settings, "io") != NULL && !field_is(settings, "io", "udp")) ||
               setting(settings, "collateral") != NULL) {
        explain(why, "--enclave PATH goes with --io udp, and with collateral that the CAS has");
    } else if (access("/etc/avocado/trust", W_OK) != 0) {
        explain(why, "the enclave reads the CA from %s; make that folder, writable for this user",
                enclave_ca_outside);
    } else {
        return find_program("gramine-sgx", path, why);
    }
    return ERR_USAGE;
}

enum err machine_check_evidence(const json_t *settings, struct explain *why)
{
    static const uint8_t report_data[EVIDENCE_REPORT_DATA_LEN] = {0};
    const char *text = setting(settings, "evidence");
    struct evidence_source source = {0};
    struct evidence trial = {0};

    TRY(check_folder(settings, "collateral", R_OK, why));
    TRY(text == NULL ? OK : evidence_source_parse(text, &source, why));
    if (field_flag(settings, "in-enclave")) {
        return machine_check_enclave(settings, why);
    }
    if (setting(settings, "enclave") != NULL || (text != NULL && source.kind == ATTEST_SGX)) {
        return check_enclave(settings, why);
    }
    if (text == NULL || setting(settings, "las") != NULL) { /* A LAS makes the evidence. */
        return OK;
    }
    if (source.path[0] != '/') {
        explain(why, "--evidence %s: the folder must be an absolute path", text);
        return ERR_USAGE;
    }
    if (source.is_agent) { /* The agents do not serve the supervisor. */
        return OK;
    }
    TRY(evidence_make(&source, report_data, &trial, why));
    evidence_free(&trial);
    return OK;
}

/* avocadod judges the ports themselves, before it joins. */
static enum err check_dpdk(const json_t *settings, struct explain *why)
{
    char ports[PORTS_TEXT_MAX], *rest = ports;
    bool is_dpdk = field_is(settings, "io", "dpdk");
    size_t n = 0;

    (void)snprintf(ports, sizeof(ports), "%s", field_text(settings, "dpdk-ports"));
    while (strtok_r(rest, " ", &rest) != NULL) {
        n++;
    }
    if (is_dpdk ? n == 0 || n > PORTS_MAX || setting(settings, "listen") != NULL ||
                      field_number(settings, "listen-port") != 0
                : n != 0 || setting(settings, "dpdk-eal") != NULL) {
        explain(why, "--io dpdk, 1 to 9 --dpdk-ports and --dpdk-eal go together, and without "
                     "--listen and --listen-port");
        return ERR_USAGE;
    }
    return OK;
}

enum err machine_check_replica(const json_t *settings, struct explain *why)
{
    const char *listen_at = setting(settings, "listen"), *list = setting(settings, "cpus");
    char program[PATH_MAX];
    struct address ip;
    struct cpus cpus;

    TRY(check_choice(settings, "poll", (const char *const[]){"adaptive", "busy", "never", NULL},
                     why));
    TRY(check_choice(settings, "memory", (const char *const[]){"auto", "secret", "huge", NULL},
                     why));
    TRY(check_choice(settings, "io",
                     (const char *const[]){"udp", "shm", "ring", "ring+shm", "dpdk", NULL}, why));
    TRY(check_folder(settings, "arena-dir", W_OK, why));
    TRY(check_dpdk(settings, why));
    TRY(machine_check_gateway(settings, why));
    TRY(io_is_split(field_text(settings, "io")) ? find_program("avocado-hostd", program, why) : OK);
    if (listen_at != NULL && !address_parse(listen_at, 0, &ip)) {
        explain(why, "--listen %s: must be an IP address without a port; see --listen-port",
                listen_at);
    } else if (list != NULL && !cpus_parse(list, &cpus)) {
        explain(why, "--cpus %s: must be a list such as 0-3,8", list);
    } else if (setting(settings, "collateral") != NULL && setting(settings, "evidence") == NULL) {
        explain(why, "--collateral goes with --evidence");
    } else if (setting(settings, "las") != NULL && field_text(settings, "las")[0] != '/') {
        explain(why, "--las %s: must be the absolute path of a socket",
                field_text(settings, "las"));
    } else {
        return machine_check_evidence(settings, why);
    }
    return ERR_USAGE;
}

/* ---- the command line ---- */

/* DPDK needs a port for each worker, and nothing is known of the threads of a user's own manifest.
 * Signed enclaves have threads for the most default workers, but a fixed memory. */
void machine_describe_size(const struct machine *m, json_t *to)
{
    const bool is_signed =
        machine_text(m, "bundle") != NULL || field_is(m->settings, "evidence", "sgx");
    struct machine_size size;
    struct quota q;

    if (field_is(m->settings, "io", "dpdk") || machine_text(m, "enclave") != NULL) {
        return;
    }
    quota_of_process(&q);
    size = room_of_replica(q.memory, machine_text(m, "cpus"), 1);
    field_set_unsigned(to, "cores", size.cores);
    field_set_unsigned(to, "memory", is_signed ? 0 : size.memory);
}

bool machine_learn_workers(struct machine *m, const json_t *answer)
{
    static const char *const keys[] = {"shards", "level"};
    bool has_changed = false;

    for (size_t i = 0; i < countof(keys); i++) {
        const uint64_t value = field_unsigned(answer, keys[i]);

        if (value != 0 && value != field_unsigned(m->settings, keys[i])) {
            field_set_unsigned(m->settings, keys[i], value);
            has_changed = true;
        }
    }
    return has_changed;
}

uint16_t machine_listen_port(const struct machine *m)
{
    int64_t port = field_number(m->settings, "listen-port");

    return (uint16_t)(port != 0 ? port : field_number(m->settings, "port"));
}

/* An enclave sees only what its manifest mounts, and not the machine's folder. */
static enum err prepare_enclave(const struct machine *m, struct explain *why)
{
    uint8_t *ca = NULL;
    size_t n = 0;
    bool good = (mkdir(enclave_arena, 0700) == 0 || errno == EEXIST) &&
                slurp_at(m->fd, "ca/ca.crt", CA_MAX, &ca, &n) == SLURP_OK &&
                replace_file(AT_FDCWD, enclave_ca_outside, 0644, ca, n);

    explain(why, "cannot make %s or %s for the enclave: %s", enclave_arena, enclave_ca_outside,
            strerror(errno));
    free(ca);
    return good ? OK : ERR_IO;
}

/* Beside an enclave, avocado-hostd has the network unless the replica is told --io udp. */
static bool is_split(const struct machine *m)
{
    return field_flag(m->settings, "in-enclave") ? !field_is(m->settings, "io", "udp")
                                                 : io_is_split(field_text(m->settings, "io"));
}

/* The words point into `room`. */
static void add_network(const struct machine *m, char room[static PORTS_TEXT_MAX],
                        struct node_words *w)
{
    const char *port;

    if (field_is(m->settings, "io", "dpdk")) {
        node_words_add(w, "--io", "dpdk");
        node_words_add(w, "--dpdk-mesh", m->is_of_up ? "run" : NULL);
        node_words_add(w, "--dpdk-eal", machine_text(m, "dpdk-eal"));
        (void)snprintf(room, PORTS_TEXT_MAX, "%s", field_text(m->settings, "dpdk-ports"));
        while ((port = strtok_r(room, " ", &room)) != NULL) {
            node_words_add(w, "--dpdk-port", port);
        }
    } else if (!is_split(m)) {
        (void)snprintf(room, PORTS_TEXT_MAX, "%u", machine_listen_port(m));
        node_words_add(w, "--listen", machine_text(m, "listen"));
        node_words_add(w, "--listen-port", room);
    }
}

static void fit_enclave(const struct machine *m, uint32_t workers)
{
    struct explain unused; /* Without the CAS the replica cannot join either. */
    json_t *health = NULL;

    if (enclave_is_chosen(m->fd) && machine_health(m, &health, &unused) == OK) {
        enclave_fit_replica(m->fd, field_unsigned(health, "enclave_memory"), workers);
    }
    json_decref(health);
}

enum err machine_start_replica(const struct machine *m, struct service *replica,
                               struct explain *why)
{
    struct node_wishes wishes = {.cas = machine_text(m, "cas"),
                                 .program = replica->program,
                                 .poll = machine_text(m, "poll"),
                                 .cpus = machine_text(m, "cpus"),
                                 .arena_dir = machine_text(m, "arena-dir"),
                                 .memory = machine_text(m, "memory"),
                                 .shards = (uint32_t)field_number(m->settings, "shards"),
                                 .evidence = machine_text(m, "evidence"),
                                 .enclave = machine_text(m, "enclave")};
    struct cluster_member bound = {.node = machine_number(m),
                                   .control_port = machine_listen_port(m),
                                   .data_port = machine_listen_port(m)};
    const char *listen_at = machine_text(m, "listen");
    struct node_words w = {.start = {.dir = m->fd}};
    char starter[PATH_MAX], room[PORTS_TEXT_MAX];

    (void)snprintf(bound.address, sizeof(bound.address), "%s",
                   listen_at != NULL ? listen_at : m->address);
    if (wishes.enclave != NULL) {
        TRY(find_program("gramine-sgx", starter, why));
        TRY(prepare_enclave(m, why));
        wishes.program = starter;
        wishes.arena_dir = wishes.arena_dir != NULL ? wishes.arena_dir : enclave_arena;
    } else if (is_split(m)) {
        TRY(find_program("avocado-hostd", starter, why));
        wishes.hostd = starter;
    }
    wishes.evidence = machine_text(m, "las") == NULL ? wishes.evidence : NULL;
    wishes.is_shm = io_has_shm(field_text(m->settings, "io"));
    fit_enclave(m, wishes.shards);
    node_words_member(&wishes, &bound, &w);
    node_words_replace(&w, "--las", machine_text(m, "las"));
    node_words_replace(&w, "--cas-ca", wishes.enclave != NULL ? enclave_ca_inside : NULL);
    node_words_add(&w, "--collateral", machine_text(m, "collateral"));
    /* The kubelet enforces a pod's grace period, so its replica sets no shorter limit. */
    node_words_add(&w, "--leave", machine_text(m, "pod") != NULL ? "86400" : NULL);
    add_network(m, room, &w);
    service_start(replica, &w);
    return OK;
}
