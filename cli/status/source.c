// SPDX-License-Identifier: Apache-2.0
#include "cli/status/source.h"

#include "admin/certificates.h"
#include "admin/cluster_dir.h"
#include "admin/durable.h"
#include "admin/folder_space.h"
#include "admin/owner_files.h"
#include "admin/owner_key.h"
#include "admin/policy_witness.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/folder_copy.h"
#include "admin/supervisor/kept_files.h"
#include "admin/supervisor/machine/machine.h"
#include "cli/status/status_udp.h"
#include "common/arithmetic.h"
#include "common/level.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

/* Whoever was silent gets less time, so that it does not hold up every survey. The CAS gets more
 * than a node, because it may have to ask its other members. */
enum {
    ASK_MS = 1000,
    ASK_SILENT_MS = 250,
    ASK_SLOW_MS = 2500,
    ASK_CAS_MS = 3000,
    HEALTH_MS = 10000
};

/* ---- finding ---- */

static void take_folder(struct source *s, const char *path)
{
    (void)snprintf(s->folder, sizeof(s->folder), "%s", path);
    (void)snprintf(s->ca, sizeof(s->ca), "%s/ca/ca.crt", s->folder);
    (void)snprintf(s->owner_key, sizeof(s->owner_key), "%s/owner.key", s->folder);
    if (access(s->owner_key, R_OK) != 0) {
        s->owner_key[0] = '\0';
    }
}

static int take_client(const struct cli *c, const char *yaml, struct source *s)
{
    struct explain why;

    if (cli_is_missing(yaml, why.text, sizeof(why.text)) ||
        profile_load(yaml, &s->profile, &why) != OK) {
        return cli_fail(c, CLI_USAGE, "USAGE", "%s", why.text);
    }
    (void)snprintf(s->yaml, sizeof(s->yaml), "%s", yaml);
    if (s->ca[0] == '\0') {
        (void)snprintf(s->ca, sizeof(s->ca), "%s", s->profile.ca_file);
        (void)snprintf(s->cas, sizeof(s->cas), "%.*s", (int)sizeof(s->cas) - 1, s->profile.cas);
    }
    return CLI_OK;
}

/* A client of the same cluster adds what only the nodes know. */
static void add_client(const struct cli *c, struct source *s)
{
    const char *yaml = cli_cluster_path(c);
    char own[PATH_MAX];

    if (s->folder[0] != '\0' && !owner_is_client_of(yaml, s->ca)) {
        yaml = owner_client_in(c, s->folder, own);
    }
    s->is_client_optional = true;
    if (owner_is_client_of(yaml, s->ca) && take_client(c, yaml, s) == CLI_OK &&
        access(s->profile.key_file, R_OK) != 0) {
        s->yaml[0] = '\0';
    }
}

static int take_local(const struct cli *c, const char *dir, struct source *s)
{
    struct explain why = {{0}};
    char yaml[sizeof(s->yaml)];
    struct cluster_dir d;
    enum err err;

    owner_become_user_of(dir);
    err = cluster_dir_look(dir, &d, &why);
    if (err != OK) {
        return cli_fail(c, err == ERR_AUTH ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err), "%s",
                        why.text);
    }
    take_folder(s, d.path);
    cluster_dir_close(&d);
    s->is_local = true;
    (void)snprintf(yaml, sizeof(yaml), "%s/client.yaml", s->folder);
    return take_client(c, yaml, s);
}

static int take_deployed(const struct cli *c, const char *dir, struct source *s)
{
    struct owner_files files;

    take_folder(s, dir);
    cluster_dir_keep_addresses(dir);
    (void)owner_files_in(dir, &files);
    memcpy(s->cas, files.address, sizeof(s->cas));
    memcpy(s->cas_published, files.published, sizeof(s->cas_published));
    add_client(c, s);
    return CLI_OK;
}

static int take_machine(struct machine *m, const void *source)
{
    return take_deployed(m->cli, m->path, *(struct source *const *)source);
}

/* The folder of `avocado up` knows more than its client.yaml: addresses and processes. */
static int find_by_client(const struct cli *c, const char *yaml, struct source *s)
{
    const char *slash = strrchr(yaml, '/');
    char dir[PATH_MAX] = ".";

    if (slash != NULL) {
        (void)snprintf(dir, sizeof(dir), "%.*s", (int)(slash - yaml + 1), yaml);
    }
    if (strcmp(slash == NULL ? yaml : slash + 1, "client.yaml") == 0 &&
        (cluster_dir_probe(dir) == CLUSTER_DIR_PRESENT || folder_is_in_use(dir)) &&
        !machine_is_folder(dir)) {
        return take_local(c, dir, s);
    }
    return take_client(c, yaml, s);
}

static int find_by_key(const struct cli *c, const struct owner *o, struct source *s)
{
    struct cas_link link = {0};
    struct owner_files files;
    int code = owner_open(c, o, &link);

    cas_link_close(&link);
    if (code == CLI_OK) {
        (void)owner_find_files(c, o, &files);
        (void)snprintf(s->cas, sizeof(s->cas), "%s", files.address);
        (void)snprintf(s->ca, sizeof(s->ca), "%s", files.ca);
        (void)snprintf(s->owner_key, sizeof(s->owner_key), "%s", o->files.key);
        add_client(c, s);
    }
    return code;
}

int source_find(const struct cli *c, const struct owner *o, struct source *ret)
{
    const char *dir = owner_folder(o), *named = getenv("AVOCADO_CLUSTER");
    char yaml[sizeof(ret->yaml)];

    memset(ret, 0, sizeof(*ret));
    if (dir == NULL) {
        return find_by_key(c, o, ret);
    }
    if (o->dir != NULL && c->cluster != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give --dir or --cluster, not both");
    }
    if (o->dir == NULL && (c->cluster != NULL || (named != NULL && named[0] != '\0'))) {
        return find_by_client(c, cli_cluster_path(c), ret);
    }
    if (machine_is_of_guests(dir)) {
        struct cli own = *c;

        (void)snprintf(yaml, sizeof(yaml), "%s/ca.crt", dir);
        if (access(yaml, F_OK) != 0) {
            return cli_fail(
                c, CLI_UNAVAILABLE, "UNAVAILABLE",
                "%s has no cluster yet; start the machines, and run 'avocado owner bootstrap'",
                dir);
        }
        (void)snprintf(yaml, sizeof(yaml), "%s/client.yaml", dir);
        own.cluster = yaml;
        return take_deployed(&own, dir, ret);
    }
    if (machine_is_folder(dir)) {
        struct cli copy = *c;

        owner_become_user_of(dir);
        return machine_command(&copy, dir, take_machine, &ret);
    }
    if (cluster_dir_probe(dir) == CLUSTER_DIR_PRESENT || folder_is_in_use(dir)) {
        return take_local(c, dir, ret);
    }
    (void)snprintf(yaml, sizeof(yaml), "%s/client.yaml", dir);
    if (access(yaml, F_OK) == 0) {
        return take_client(c, yaml, ret);
    }
    if (o->dir == NULL && cluster_dir_probe(dir) != CLUSTER_DIR_CLOSED &&
        access(cli_cluster_path(c), F_OK) == 0) {
        return take_client(c, cli_cluster_path(c), ret);
    }
    return cli_no_cluster(
        c, dir,
        "create one with 'avocado up', or give the --dir of 'avocado init', 'join' or 'login', "
        "or --cluster FILE");
}

static const char *cas_name(const struct source *s)
{
    return s->cas_published[0] != '\0' ? s->cas_published : s->cas;
}

int source_needs_client(const struct cli *c, const struct source *s, const char *option)
{
    return cli_fail(
        c, CLI_USAGE, "USAGE",
        "%s needs a client, because only clients can query the nodes: run 'avocado login %s "
        "--invite FILE' here, or give --cluster FILE",
        option, cas_name(s));
}

const char *source_owner_key(const struct source *s)
{
    return s->owner_key[0] != '\0' && owner_key_is_available(s->owner_key) ? s->owner_key : NULL;
}

void source_close(struct source *s)
{
    avo_close(s->client);
    s->client = NULL;
}

/* ---- asking ---- */

/* NULL if there is no room. */
static struct survey_node *row_of(struct survey *v, uint32_t node, const char *host, unsigned port)
{
    const struct survey_node *known = survey_find(v, node);
    struct survey_node *n;

    if (known != NULL || v->nodes_n == CLUSTER_MAX) {
        return known == NULL ? NULL : &v->nodes[known - v->nodes];
    }
    n = &v->nodes[v->nodes_n++];
    n->node = node;
    (void)snprintf(n->address, sizeof(n->address), strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u",
                   host, port);
    return n;
}

static enum node_state process_of(int dir, uint32_t node)
{
    struct node_process p = node_process_find(dir, node);

    node_process_close(&p);
    return p.state;
}

static void ask_folder(struct source *s, struct survey *v)
{
    int dir = open(s->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct explain unused; /* Without the configuration the client still knows the nodes. */
    struct cluster_dir d;

    v->folder = s->folder;
    if (dir < 0) {
        return;
    }
    v->is_folder_full = folder_space_is_full(dir);
    v->missing_file = folder_is_in_use(s->folder) ? kept_files_find_missing(dir) : NULL;
    v->is_local = s->is_local;
    if (s->is_local && cluster_dir_look(s->folder, &d, &unused) == OK) {
        for (uint32_t i = 0; i < d.cluster.members_n; i++) {
            const struct cluster_member *m = &d.cluster.members[i];

            (void)row_of(v, m->node, m->address, m->data_port);
        }
        cluster_dir_close(&d);
    }
    if (s->is_local) {
        cas_link_address(dir, s->cas);
        v->has_disks = durable_has_disks(dir);
        v->has_las = !enclave_is_chosen(dir); /* Enclaves bring evidence of their own. */
        v->cas_process = process_of(dir, NODE_CAS);
        v->gateway_process = process_of(dir, NODE_GATEWAY);
        v->las_process = process_of(dir, NODE_LAS);
    }
    (void)close(dir);
}

static void ask_processes(const struct source *s, struct survey *v)
{
    int dir = v->is_local ? open(s->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;

    for (size_t i = 0; dir >= 0 && i < v->nodes_n; i++) {
        v->nodes[i].process = process_of(dir, v->nodes[i].node);
    }
    if (dir >= 0) {
        (void)close(dir);
    }
}

static void ask_node(struct source *s, const struct source_options *o, size_t place,
                     uint64_t wait_ms, struct survey_node *n)
{
    const struct survey_node *before = o->before == NULL ? NULL : survey_find(o->before, n->node);

    if (before != NULL && !before->report.is_up && wait_ms > ASK_SILENT_MS) {
        wait_ms = ASK_SILENT_MS;
    }
    client_want_hot_keys(s->client, place,
                         o->with_hot_keys && before != NULL && before->report.is_up);
    node_report_ask(s->client, place, (int)wait_ms, &n->report);
    n->at_ms = clock_now_ms();
    if (s->cas[0] == '\0') { /* Not every client.yaml names the CAS. */
        (void)snprintf(s->cas, sizeof(s->cas), "%s", field_text(n->report.json, "cas"));
    }
}

static uint32_t left_ms(uint64_t until_ms, uint32_t most_ms)
{
    uint64_t now_ms = clock_now_ms(), left = now_ms < until_ms ? until_ms - now_ms : 1;

    return left < most_ms ? (uint32_t)left : most_ms;
}

/* Asks those that have not answered yet, each for `wait_ms`. */
static void ask_nodes(struct source *s, const struct source_options *o, uint64_t until_ms,
                      uint32_t wait_ms, struct survey *v)
{
    const struct avo_options options = {.connect_ms = left_ms(until_ms, wait_ms),
                                        .reports_only = 1};

    if (s->client == NULL) {
        v->client_status =
            avo_open(s->yaml, &options, &s->client, v->client_why.text, sizeof(v->client_why.text));
    }
    for (size_t i = 0; i < avo_nodes(s->client); i++) {
        const struct profile_member *m = client_member_at(s->client, i);
        struct survey_node *n =
            m->node == 0 ? NULL : row_of(v, m->node, m->address, m->control_port);

        if (n != NULL && !n->report.is_up && !n->report.is_refused) {
            ask_node(s, o, i, left_ms(until_ms, wait_ms), n);
            if (o->extends_timeout && n->report.is_up) {
                until_ms = greater(until_ms, clock_now_ms() + wait_ms);
            }
        }
    }
}

/* A node that the CAS hears and we did not may only be far away or busy. */
static bool has_slow_node(const struct survey *v)
{
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(v->health, "nodes"), i, member)
    {
        const struct survey_node *n = survey_find(v, (uint32_t)field_number(member, "node"));

        if (field_flag(member, "live") &&
            (n == NULL || (!n->report.is_up && !n->report.is_refused &&
                           (!v->is_local || n->process == NODE_ALIVE)))) {
            return v->client_status == AVO_OK || v->client_status == AVO_UNAVAILABLE;
        }
    }
    return false;
}

static void ask_udp(const struct source *s, const struct source_options *o, struct survey *v)
{
    uint32_t places = 0;

    for (size_t i = 0; o->with_udp && i < avo_nodes(s->client); i++) {
        const struct survey_node *n = survey_find(v, client_member_at(s->client, i)->node);

        places |= (uint32_t)(n != NULL && (n->report.is_up || n->report.is_refused)) << i;
    }
    if (places != 0) {
        (void)status_udp_try(s->yaml, places, o->timeout_ms < ASK_MS ? o->timeout_ms : ASK_MS,
                             v->udp);
    }
    for (size_t i = 0; i < v->nodes_n; i++) {
        for (size_t k = 0; k < v->nodes_n; k++) {
            status_udp_among(&v->nodes[i].report, &v->nodes[k].report, v->udp);
        }
    }
}

static void drop_prefix(struct explain *why, const char *prefix)
{
    size_t n = strlen(prefix);

    if (strncmp(why->text, prefix, n) == 0) {
        memmove(why->text, why->text + n, strlen(why->text + n) + 1);
    }
}

/* QRM-35: a member without a state says so in its certificate. */
static bool has_no_state(const struct cas_link *cas, const char *address)
{
    const struct https_ask ask = {.method = "GET", .path = "/v1/health", .timeout_ms = ASK_MS};
    struct https_answer answer = {0};
    struct https_peer peer = {0};
    struct explain unused;
    bool is_occupied = false;
    enum err err = https_peer_parse(address, &peer, &unused);

    if (err == OK) {
        peer.ca_pem = cas->ca_pem;
        peer.ret_is_occupied = &is_occupied;
        err = https_call(&peer, &ask, &answer, &unused);
    }
    https_answer_free(&answer);
    return err == ERR_UNAVAILABLE && is_occupied;
}

/* Whether the other members could not form a majority, even if the silent ones came back. */
static bool needs_recovery(const struct cas_link *cas)
{
    char list[HTTPS_MEMBERS_MAX], *rest = list, *address;
    json_t *asked = json_object();
    size_t without_state = 0, all;

    (void)snprintf(list, sizeof(list), "%s",
                   cas->at.members[0] != '\0' ? cas->at.members : cas->address);
    while ((address = strsep(&rest, ",\n")) != NULL) {
        if (address[0] != '\0' && json_object_get(asked, address) == NULL) {
            (void)json_object_set_new(asked, address, json_true());
            without_state += has_no_state(cas, address);
        }
    }
    all = json_object_size(asked);
    json_decref(asked);
    return without_state > 0 && 2 * without_state >= all;
}

/* CAS-94. The number is public, so this works while the owner's key is locked. A lower number is
 * asked again, because another command may have set and recorded a policy in the meantime. */
static void compare_policy(const struct source *s, const struct cas_link *cas, uint32_t timeout_ms,
                           struct survey *v)
{
    const struct cas_link_ask ask = {"GET", "/v1/admission", NULL, timeout_ms};
    struct policy_versions known, shown = policy_witness_read(v->health);
    char folder[PATH_MAX];
    enum err err;

    policy_witness_folder(s->owner_key, s->ca, folder);
    err = policy_witness_update_own(folder, shown, &known, &v->rollback);
    if (err == OK && policy_witness_is_older(shown, known)) {
        json_t *answer = NULL;
        struct explain why;

        if (cas_link_call(cas, &ask, &answer, &why) != OK) {
            return;
        }
        shown = policy_witness_read(answer);
        json_decref(answer);
        err = policy_witness_update_own(folder, shown, &(struct policy_versions){0}, &v->rollback);
    }
    if (err != OK) {
        v->rollback_alarm = policy_witness_unusable_alarm;
    } else if (policy_witness_is_older(shown, known)) {
        v->rollback_alarm = policy_witness_alarm(shown, known);
        policy_witness_explain(folder, shown, known, &v->rollback);
    }
}

static void ask_cas(const struct source *s, uint32_t timeout_ms, struct survey *v)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, timeout_ms};
    const struct cas_link_files files = {s->cas, s->ca, source_owner_key(s)};
    const struct cas_link_files keyless = {s->cas, s->ca, NULL}; /* A key only adds figures. */
    bool is_occupied = false;
    struct cas_link cas;

    memcpy(v->cas, cas_name(s), sizeof(v->cas));
    if (s->cas[0] == '\0') {
        explain(&v->cas_why, "its address is not known");
    } else if (cas_link_open_files(AT_FDCWD, &files, &cas, &v->cas_why) == OK ||
               cas_link_open_files(AT_FDCWD, &keyless, &cas, &v->cas_why) == OK) {
        cas.at.ret_is_occupied = &is_occupied;
        if (cas_link_call(&cas, &ask, &v->health, &v->cas_why) != OK) {
            v->needs_recovery = is_occupied && needs_recovery(&cas);
            v->health = NULL;
            drop_prefix(&v->cas_why, "nothing was done: "); /* Nothing was ordered. */
        } else if (s->owner_key[0] != '\0') {
            compare_policy(s, &cas, timeout_ms, v);
        } else if (s->folder[0] == '\0') {
            https_members_write(field_text(v->health, "cas_addresses"), AT_FDCWD, s->ca);
        }
        cas_link_close(&cas);
    }
}

int source_health(const struct cli *c, const struct owner *o, json_t **ret)
{
    static struct source from;
    static struct survey s;
    int code = source_find(c, o, &from);

    if (code != CLI_OK) {
        return code;
    }
    ask_cas(&from, c->timeout_ms == 0 ? HEALTH_MS : (uint32_t)c->timeout_ms, &s);
    *ret = s.health;
    return s.health != NULL ? CLI_OK : cli_fail_err(c, ERR_UNAVAILABLE, s.cas_why.text);
}

void source_survey(struct source *s, const struct source_options *o, struct survey *ret)
{
    bool is_cas_optional = s->yaml[0] != '\0' && !s->is_client_optional;
    const uint64_t until_ms = clock_now_ms() + o->timeout_ms;
    uint32_t cas_ms = o->before != NULL && o->before->now_s != 0 && o->before->health == NULL
                          ? ASK_MS
                          : ASK_CAS_MS;

    memset(ret, 0, sizeof(*ret));
    ret->now_s = (uint64_t)time(NULL);
    ret->udp = json_array();
    if (s->folder[0] != '\0') {
        ask_folder(s, ret);
    }
    if (s->yaml[0] != '\0') {
        ret->has_client = true;
        certificate_of_client(s->yaml, &ret->certificate);
        ask_nodes(s, o, until_ms, ASK_MS, ret);
    }
    ask_cas(s, is_cas_optional && o->timeout_ms > cas_ms ? cas_ms : o->timeout_ms, ret);
    ask_processes(s, ret);
    /* In a series of surveys the next one asks again, unless connecting is what takes long. */
    if (ret->has_client && (o->before == NULL || s->client == NULL) && has_slow_node(ret)) {
        const uint64_t extended_ms = o->extends_timeout ? clock_now_ms() + o->timeout_ms : until_ms;

        ask_nodes(s, o, extended_ms, ASK_SLOW_MS, ret);
        ask_processes(s, ret);
    }
    ask_udp(s, o, ret);
    /* The addresses in client.yaml are those of the day of its login, so they come last. */
    if (ret->nodes_n == 0 && json_object_get(ret->health, "nodes") == NULL && ret->has_client) {
        for (uint32_t i = 0; i < s->profile.members_n; i++) {
            const struct profile_member *m = &s->profile.members[i];

            (void)row_of(ret, m->node, m->address, m->control_port);
        }
    }
}
