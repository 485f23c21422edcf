// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/machine.h"

#include "admin/invite.h"
#include "admin/quorum.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/machine/recover.h"
#include "admin/supervisor/room.h"
#include "common/decimal.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum { FILE_MAX = 16 << 10 };

const char *const machine_cas_options[MACHINE_CAS_OPTIONS][2] = {
    {"--collateral", "DIR"}, {"--pcs", "URL"},          {"--pcs-root-crl", "URL"},
    {"--kds", "URL"},        {"--tcb-update", "WHICH"}, {"--vendor-ca", "FILE"}};

static const char *const cas_option_help[MACHINE_CAS_OPTIONS] = {
    "folder with Intel's and AMD's certificates and revocation lists",
    "download Intel's collateral from this PCS or PCCS",
    "download the revocation list of Intel's root certificate from here",
    "download AMD's collateral from this KDS",
    "use Intel's standard (default) or early ratings of firmware",
    "trust this CA for those downloads, instead of the system's CAs"};

void machine_cas_specs(const char *values[static MACHINE_CAS_OPTIONS],
                       struct option_spec specs[static OPTIONS_MAX])
{
    for (size_t i = 0; i < MACHINE_CAS_OPTIONS; i++) {
        const char *name = machine_cas_options[i][0] + strlen("--");
        struct option_spec *s = specs;

        while (s->name != NULL && strcmp(s->name, name) != 0) {
            s++;
        }
        if (s->name == NULL) {
            *s = (struct option_spec){.name = name,
                                      .value_name = machine_cas_options[i][1],
                                      .help = cas_option_help[i],
                                      .kind = OPTION_TEXT,
                                      .to = &values[i]};
        }
    }
}

void machine_cas_wishes(const char *const values[static MACHINE_CAS_OPTIONS], json_t *wishes)
{
    for (size_t i = 0; i < MACHINE_CAS_OPTIONS; i++) {
        if (values[i] != NULL) {
            (void)json_object_set_new(wishes, machine_cas_options[i][0] + strlen("--"),
                                      json_string(values[i]));
        }
    }
}

/* Without a TEE, a machine proves itself with these files: {name: base64}. NULL: unreadable. */
static json_t *read_platform(const struct machine *m)
{
    int fd = openat(m->fd, "sw/platform", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *d = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *e;
    json_t *files;

    if (d == NULL) {
        return NULL;
    }
    files = json_object();
    while ((e = readdir(d)) != NULL) {
        uint8_t *p = NULL;
        size_t n = 0;

        if (e->d_name[0] != '.' && slurp_at(fd, e->d_name, FILE_MAX, &p, &n) == SLURP_OK) {
            char *text = evidence_base64((struct bytes){p, n});

            (void)json_object_set_new(files, e->d_name, json_string(text));
            free(text);
            free(p);
        }
    }
    (void)closedir(d);
    return files;
}

/* With --accept the nodes bring evidence of their own. Further members still need these files,
 * unless the CAS runs in a TEE too. */
static json_t *platform_to_share(const struct machine *m)
{
    json_t *files;

    if (machine_text(m, "accept") == NULL) {
        return read_platform(m);
    }
    if (machine_text(m, "evidence") != NULL) {
        return json_null();
    }
    files = read_platform(m);
    (void)json_object_set_new(files, "only-for-cas", json_string("eWVz")); /* "yes" in base64 */
    return files;
}

static enum err set_up_gateways(const struct machine *m, const struct cas_link *cas,
                                struct explain *why)
{
    const json_t *given = json_object_get(m->settings, "gateways");
    const struct gateways_settings s = {field_unsigned(given, "port"),
                                        json_string_value(json_object_get(given, "names")),
                                        json_string_value(json_object_get(given, "accept"))};
    char password[PASSWORD_MAX + 1];

    if (given == NULL) {
        return OK;
    }
    TRY(gateways_read_password(m->fd, GATEWAYS_PASSWORD, password, why));
    TRY(gateways_add_default_user(cas, password, &(bool){false}, why));
    return gateways_enable(cas, &s, m->fd, why);
}

/* BAK-25: with holders of its own, the CAS was not started with the keys that open backups. */
static enum err set_up_recipients(const struct machine *m, const struct cas_link *cas,
                                  struct explain *why)
{
    struct cas_link_ask ask = {"POST", "/v1/holders", nullptr, MACHINE_ANSWER_MS};
    json_t *answer = nullptr;
    char pem[FILE_MAX];
    uint64_t need = 0;
    enum err err;

    if (machine_text(m, "recovery-keys") == nullptr ||
        decimal_prefix(field_text(m->settings, "recovery-need"), UINT8_MAX, &need) == nullptr ||
        need == 1 || slurp_into(m->fd, "recovery.pub", pem, sizeof(pem)) <= 0) {
        return OK;
    }
    ask.body = json_pack("{s:s,s:i,s:s}", "keys", machine_text(m, "recovery-keys"), "need",
                         (int)need, "recipients", pem);
    err = cas_link_call(cas, &ask, &answer, why);
    json_decref(answer);
    return err;
}

/* What only a running CAS can be told: the end of the founding. */
static enum err set_up(struct machine *m, const struct cas_link *cas, struct explain *why)
{
    json_t *seconds = json_object_get(m->settings, "replace-after"), *answer = NULL;
    char line[128];

    TRY(set_up_gateways(m, cas, why));
    TRY(set_up_recipients(m, cas, why));
    if (seconds != NULL) {
        const struct cas_link_ask ask = {
            "POST", "/v1/member", json_pack("{s:s,s:O}", "do", "replace-after", "seconds", seconds),
            MACHINE_ANSWER_MS};

        TRY(cas_link_call(cas, &ask, &answer, why));
        json_decref(answer);
    }
    TRY(invite_make(cas,
                    json_pack("{s:b,s:b,s:i,s:i,s:o}", "cas", true, "machines", true, "uses",
                              INVITE_USES, "valid_s", INVITE_VALID_S, "platform",
                              platform_to_share(m)),
                    &answer, why));
    (void)snprintf(line, sizeof(line), "%s\n", field_text(answer, "invite"));
    json_decref(answer);
    TRY(machine_write(m, "invite", line, strlen(line), why));
    return machine_write(m, "cas/founded", "", 0, why);
}

/* CAS-4: where there ever was a cluster, a missing state is no reason for a new one. */
bool machine_cas_is_new(const struct machine *m)
{
    return !machine_is_listed(m) && !machine_has(m, "ca/ca.crt") && !machine_has(m, "cas/cas.db") &&
           !machine_has(m, RECOVER_FILE);
}

/* An enclave has no libcurl. It leaves its requests in the folder, and we fetch them. */
static enum err keep_collateral(struct machine *m, struct explain *why)
{
    const struct collateral_keeper_options o = {.dir = machine_text(m, "collateral"),
                                                .sources = machine_collateral_sources(m->settings),
                                                .log = node_log};

    if (m->collateral != NULL || (o.sources.pcs == NULL && o.sources.kds == NULL)) {
        return OK;
    }
    return collateral_keeper_start(&o, &m->collateral, why);
}

static enum err start_cas(struct machine *m, struct service *process, struct explain *why)
{
    struct node_words w = {.start = {.dir = m->fd}};
    const bool founds = machine_cas_is_new(m);
    struct https_peer at;

    TRY(https_peer_parse(machine_cas_address(m), &at, why));
    node_words_cas(process->program, machine_text(m, "listen"), founds, &w);
    node_words_add(&w, "--name", m->is_of_up ? NULL : at.host);
    node_words_add(&w, "--address", machine_text(m, "address"));
    if (founds && machine_text(m, "recovery-keys") != NULL) {
        node_words_replace(&w, "--recovery-keys", "holders.pub");
        node_words_add(&w, "--recovery-need", machine_text(m, "recovery-need"));
    }
    if (machine_is_listed(m)) {
        node_words_add(&w, "--owner", machine_text(m, "owner"));
        node_words_add(&w, "--peers", machine_text(m, "peers"));
        node_words_add(&w, "--operator-out", "operator.key");
    }
    if (machine_is_guest(m)) {
        machine_guest_clear_cas(m);
        node_words_remove(&w, "--seal-key");
        node_words_flag(&w, "--guest");
    }
    node_words_replace(&w, "--evidence",
                       node_words_evidence(&w, machine_text(m, "evidence"), "cas"));
    if (enclave_is_chosen(m->fd)) {
        TRY(keep_collateral(m, why));
        node_words_add(&w, "--collateral", machine_text(m, "collateral"));
    }
    for (size_t i = 0; !enclave_is_chosen(m->fd) && i < MACHINE_CAS_OPTIONS; i++) {
        node_words_add(&w, machine_cas_options[i][0],
                       machine_text(m, machine_cas_options[i][0] + strlen("--")));
    }
    service_start(process, &w);
    return OK;
}

enum err machine_keep_cas(struct supervision *v, void *machine, struct explain *why)
{
    struct service *process;

    TRY(supervision_service(v, NODE_CAS, &process, why));
    recover_hurry(process);
    return service_is_due(process) ? start_cas(machine, process, why) : OK;
}

enum err machine_cas_step(struct supervision *v, void *machine, struct explain *why)
{
    struct machine *m = machine;
    struct cas_link cas;
    enum err err;

    if (machine_has(m, "cas/cas.db.removed") && !machine_has(m, RECOVER_FILE)) {
        m->is_removed = true;
        return OK;
    }
    TRY(machine_keep_cas(v, m, why));
    if (machine_has(m, "cas/founded") || !machine_has(m, "ca/ca.crt")) {
        return recover_inherit(m, why);
    }
    TRY(machine_link(m, "owner.key", &cas, why));
    err = set_up(m, &cas, why);
    cas_link_close(&cas);
    return err;
}

static void print_next_steps(const struct machine *m, const json_t *health)
{
    char quoted[CLI_QUOTED_MAX], path[PATH_MAX + 8], quoted_path[CLI_QUOTED_MAX];
    const char *cas = cli_quote(machine_cas_address(m), quoted), *invite;
    uint8_t *text = NULL;
    size_t n = 0;

    (void)snprintf(path, sizeof(path), "%s/invite", m->path);
    invite = cli_quote(path, quoted_path);
    cli_print("On each of %lld or more machines, with a copy of the invite's file:\n"
              "  avocado join %s --invite %s%s%s\n",
              (long long)field_number(health, "vacancies"), cas, invite,
              enclave_is_chosen(m->fd) ? " --enclave" : "",
              machine_text(m, "accept") == NULL ? "" : " --evidence KIND");
    if (enclave_is_chosen(m->fd) || machine_text(m, "accept") != NULL) {
        cli_print("To replicate the CAS, run that with --cas on two machines that you trust.\n"
                  "When all have joined, run 'avocado policy pin', or anybody's processor can.\n");
    }
    if (field_number(health, "gateway_port") != 0) {
        cli_print("Then here, for the URL of Redis clients:\n  avocado gateway --dir %s\n",
                  cli_quote(m->path, quoted));
    } else {
        cli_print("Then here, for your own client ('avocado client add' makes others):\n"
                  "  avocado login --dir %s --out client.yaml\n",
                  cli_quote(m->path, quoted));
    }
    cli_print("The invite is in %s. Keep it secret: for 24 hours it lets any machine in.\n", path);
    /* What a unit or container prints goes to logs that many can read. */
    if (!m->is_foreground && slurp_at(m->fd, "invite", FILE_MAX, &text, &n) == SLURP_OK) {
        cli_print("It is: %.*s\n", (int)strcspn((const char *)text, "\n"), (const char *)text);
    }
    free(text);
}

static void print_durability(const struct machine *m, const json_t *health)
{
    if (!field_flag(health, "durable")) {
        cli_print("The data is IN MEMORY ONLY, so a power cut loses it.\n");
    } else if (field_number(health, "flush_ms") != 0) {
        cli_print("The cluster is durable, but a power cut can lose the last %lld ms of writes.\n",
                  (long long)field_number(health, "flush_ms"));
    } else {
        cli_print("The cluster is durable: each write is flushed before its reply.\n");
    }
    if (machine_has(m, "recovery.key")) {
        cli_print("Copy %s/recovery.key to another place, with owner.key and ca/ca.crt: "
                  "they are lost with this machine.\n",
                  m->path);
    }
}

/* Of the CAS alone: no replica need have joined yet. */
static bool is_protected(const json_t *health)
{
    return field_flag(json_object_get(health, "cas_self"), "protected");
}

static void print_limits(const json_t *health)
{
    const uint64_t workers = field_unsigned(health, "shards");
    const uint64_t host = field_unsigned(health, "host_memory");
    const uint64_t enclave = field_unsigned(health, "enclave_memory");
    char host_text[ROOM_SIZE], enclave_text[ROOM_SIZE], most[ROOM_SIZE];

    if (field_flag(health, "chooses_workers")) {
        cli_print(
            "Each node gets a worker for every two cores of the smallest machine, up to %d.\n",
            DEFAULT_WORKERS_MAX);
    } else {
        cli_print("Each node has %llu worker%s (--workers), which can use up to %s for values.\n",
                  (unsigned long long)workers, workers == 1 ? "" : "s",
                  room_size(room_host_max(workers, workers * ENCLAVE_MEMORY_SHARD_MAX), most));
    }
    if (field_unsigned(health, "groups") > 1 && !field_flag(health, "hash_tags")) {
        cli_print("With several groups, a commit of several keys takes about three round trips.\n"
                  "With --hash-tags it takes one within a {hash tag}.\n");
    }
    if (host != 0) {
        cli_print("Each node has %s for values and %s of enclave memory. 'avocado grow' raises "
                  "those,\nand lets further machines hold a share of the keys.\n",
                  room_size(host, host_text), room_size(enclave, enclave_text));
    }
}

enum err machine_cas_announce(const struct machine *m, struct explain *why)
{
    json_t *health = NULL;

    if (!machine_has(m, "cas/founded")) {
        explain(why, "the CAS has not made the first invite yet");
        return ERR_UNAVAILABLE;
    }
    TRY(machine_health(m, &health, why));
    if (machine_seat(m, health) == NULL) {
        explain(why, "the other members of the CAS do not reach this one at %s yet",
                machine_cas_address(m));
        json_decref(health);
        return ERR_UNAVAILABLE;
    }
    if (m->cli->json) {
        cli_json_print(json_pack(
            "{s:s,s:s,s:o?,s:b}", "status", "OK", "cas", machine_cas_address(m), "invite_file",
            machine_has(m, "invite") ? json_sprintf("%s/invite", m->path) : NULL, "protected",
            is_protected(health)));
    } else {
        cli_print("The CAS serves at %s.%s\n", machine_cas_address(m),
                  is_protected(health) ? "" : " SOFTWARE, NOT PROTECTED.");
        enclave_print(m->fd);
        quorum_print(health);
        print_limits(health);
        print_durability(m, health);
        if (field_number(health, "vacancies") > 0 && machine_has(m, "invite")) {
            print_next_steps(m, health);
        }
    }
    json_decref(health);
    return OK;
}
