// SPDX-License-Identifier: Apache-2.0
/* avocado member: who belongs to a cluster, and orders to change that. */
#include "admin/cluster_dir.h"
#include "admin/order_estimate.h"
#include "admin/owner.h"
#include "admin/progress_wait.h"
#include "admin/status_health.h"
#include "admin/supervisor/local/up_view.h"
#include "admin/supervisor/machine/machine.h"
#include "cli/commands.h"
#include "cli/data/check_cluster.h"
#include "cli/status/source.h"
#include "cli/status/status_print.h"
#include "common/decimal.h"
#include "os/json_field.h"
#include "os/net/ports.h"
#include "trusted/membership/register.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { WAIT_MS = 120000, PAUSE_MS = 50, ZONE_OPERANDS_MAX = 2 * CLUSTER_MAX };
enum { SURVIVORS_MS = 15000 };

struct member {
    struct cli *cli;
    const struct owner *owner;
    const char *dir;
    bool is_list;
    char told[512]; /* the last line of progress */
    bool no_wait, skips_repair, is_dry_run, is_forced;
    bool accepts_loss;            /* until that shows in what the CAS says */
    json_t *survivors;            /* of an accepted loss: the nodes whose data is left */
    int leaving;                  /* the node that is being removed or replaced; 0: none */
    const struct cluster_dir *up; /* the folder, if it is one of `avocado up` */
    struct cas_link cas;
    const char *address; /* of a node that is started by hand */
    const char *zone;
    uint64_t port, data_port;
};

/* The view of `avocado status`, after what the CAS says of a change. Returns its exit code. */
static int show(const struct member *m, const json_t *a)
{
    struct cli c = *m->cli;
    struct owner owner = *m->owner;

    if (!field_is(a, "health", "whole") && !field_is(a, "what", field_text(a, "advice")) &&
        !field_is(a, "what", m->told)) {
        cli_print("%s\n", field_text(a, "what"));
    }
    if (m->dir != NULL) { /* The orders went there, whatever --cluster says. */
        owner.dir = m->dir;
        c.cluster = NULL;
    }
    c.timeout_ms = 0;
    return status_show(&c, &owner);
}

/* Takes `q` over. The answer's "status" is OK or the name of an error, with "why". */
static json_t *call(const void *member, json_t *q)
{
    const struct member *m = member;
    static const char *const unwanted[] = {"ca", "cluster", "signature", "state_mark"};
    struct cas_link_ask question = {"POST", "/v1/member", q, CAS_LINK_TIMEOUT};
    struct explain why = {{0}};
    json_t *a = NULL;
    enum err err;

    if (m->up != NULL && field_is(q, "do", "accept-loss")) {
        (void)up_report_ends(m->dir, &m->cas, &why); /* The order meets the same trouble. */
    }
    if (field_is(q, "do", "status")) {
        json_decref(q);
        question = (struct cas_link_ask){"GET", "/v1/members", NULL, CAS_LINK_TIMEOUT};
    }
    err = m->up != NULL ? up_ask_members(m->dir, &m->cas, &question, &a, &why)
                        : cas_link_call(&m->cas, &question, &a, &why);
    if (err != OK) {
        const bool lacks_supervisor = m->up != NULL && !supervision_runs(m->up->fd);

        return json_pack("{s:s,s:s}", "status", lacks_supervisor ? "NO_SUPERVISOR" : err_name(err),
                         "why", why.text);
    }
    for (size_t i = 0; i < countof(unwanted); i++) {
        (void)json_object_del(a, unwanted[i]);
    }
    (void)json_object_set_new(a, "status", json_string("OK"));
    return a;
}

static int exit_of(const char *status)
{
    if (strcmp(status, "OK") == 0) {
        return CLI_OK;
    }
    if (strcmp(status, "USAGE") == 0) {
        return CLI_USAGE;
    }
    return strcmp(status, "POLICY") == 0 || strcmp(status, "AUTH") == 0 ? CLI_REFUSED
                                                                        : CLI_UNAVAILABLE;
}

/* Returns the answer, or NULL after it has reported its error. */
static json_t *check_answer(const struct member *m, json_t *a, int *ret_code)
{
    *ret_code = CLI_OK;
    if (strcmp(field_text(a, "status"), "OK") != 0) {
        *ret_code = cli_fail(m->cli, exit_of(field_text(a, "status")), field_text(a, "status"),
                             "%s", field_text(a, "why"));
        json_decref(a);
        a = NULL;
    }
    return a;
}

static json_t *ask(const struct member *m, json_t *q, int *ret_code)
{
    return check_answer(m, call(m, q), ret_code);
}

/* The order was taken, and the CAS may still say what it said before. */
static bool is_under_way(struct member *m, const json_t *a)
{
    const char *health = field_text(a, "health");

    m->accepts_loss = m->accepts_loss && strcmp(health, "majority_lost") == 0;
    return m->accepts_loss || strcmp(health, "changing") == 0;
}

/* An object's pages are spread over all groups, so a loss breaks objects of other groups too. The
 * repair also counts the keys. */
static void repair_objects(const struct member *m, json_t *a)
{
    if (m->survivors == NULL) {
        return;
    }
    (void)json_object_set(a, "survivors", m->survivors);
    if (a != NULL && !m->skips_repair && status_health_serves(a)) {
        repair_after_loss(m->cli, &m->cas, -1, a);
    } else if (json_array_size(m->survivors) != 0) {
        advise_repair("this command has not waited for the cluster");
    }
}

/* It claims only what was counted: a survivor may have failed since the order. */
static void print_what_was_kept(const struct member *m, const json_t *a)
{
    const bool is_counted = json_object_get(a, "keys_kept") != NULL;
    char nodes[ORDER_NODES_TEXT];

    (void)order_nodes_text(m->survivors, nodes);
    if (json_array_size(m->survivors) == 0 && field_number(a, "keys_kept") == 0) {
        cli_print(
            "no node has kept its data, so the cluster goes on empty; see 'avocado restore'\n");
    } else if (!is_counted) {
        cli_print("the loss is accepted, but what is left on %s could not be counted yet; run "
                  "'avocado check' once the cluster serves\n",
                  nodes);
    } else {
        cli_print("the cluster goes on with what %s held: %" PRId64 " keys\n",
                  json_array_size(m->survivors) == 0 ? "a standby" : nodes,
                  field_number(a, "keys_kept"));
    }
}

/* Whether somebody has taken back the removal that this command waits for. */
static bool is_cancelled(const struct member *m, const json_t *a)
{
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(a, "members"), i, member)
    {
        if (field_number(member, "node") == m->leaving) {
            return json_is_false(json_object_get(member, "leaving"));
        }
    }
    return false;
}

/* Shows how far it is until nothing changes any more. */
static int follow(struct member *m, json_t *a)
{
    struct progress_wait wait = progress_wait_begin(m->cli->timeout_ms, WAIT_MS);
    int code = CLI_OK;

    while (a != NULL && !m->no_wait && is_under_way(m, a)) {
        if (!m->cli->json && !m->accepts_loss && strcmp(m->told, field_text(a, "what")) != 0) {
            (void)snprintf(m->told, sizeof(m->told), "%s", field_text(a, "what"));
            (void)printf("%s\n", m->told);
            (void)fflush(stdout);
        }
        (void)progress_wait_note(&wait, a);
        if (progress_wait_is_over(&wait)) {
            repair_objects(m, a);
            json_decref(a);
            return cli_fail(m->cli, CLI_UNAVAILABLE, "TIMEOUT",
                            "timed out; the change continues, see 'avocado member list'%s",
                            m->leaving != 0 ? " and 'avocado member cancel'" : "");
        }
        (void)usleep(PAUSE_MS * 1000);
        json_decref(a);
        a = ask(m, json_pack("{s:s}", "do", "status"), &code);
        if (is_cancelled(m, a)) {
            json_decref(a);
            return cli_fail(m->cli, CLI_REFUSED, "CANCELLED",
                            "node %d stays, because its removal was cancelled meanwhile",
                            m->leaving);
        }
    }
    repair_objects(m, a);
    if (a == NULL) {
        return code;
    }
    if (m->cli->json) {
        if (m->up != NULL) {
            (void)up_ask_nodes(m->dir, a);
        }
        code = m->is_list && !status_health_serves(a) ? CLI_UNAVAILABLE : CLI_OK;
        cli_json_print(a);
    } else {
        int shown = show(m, a);

        code = m->is_list ? shown : CLI_OK;
        if (m->survivors != NULL) {
            print_what_was_kept(m, a);
        }
        json_decref(a);
    }
    return code;
}

/* The survivors take an accepted loss in with their next reports. Until then the CAS says `lost`;
 * without survivors it says so until machines come. */
static json_t *await_service(struct member *m, json_t *a, int *ret_code)
{
    struct progress_wait wait = progress_wait_begin(m->cli->timeout_ms, SURVIVORS_MS);

    while (a != NULL && !status_health_serves(a) && json_array_size(m->survivors) != 0 &&
           !progress_wait_is_over(&wait)) {
        (void)progress_wait_note(&wait, a);
        (void)usleep(PAUSE_MS * 1000);
        json_decref(a);
        a = ask(m, json_pack("{s:s}", "do", "status"), ret_code);
    }
    return a;
}

/* From the answer to accept-loss. The members that start empty have not joined by then. */
static json_t *list_survivors(const json_t *a)
{
    json_t *nodes = json_array();
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(a, "members"), i, member)
    {
        if (!field_flag(member, "lost") && !json_is_false(json_object_get(member, "joined")) &&
            field_is(member, "role", "voter")) {
            (void)json_array_append(nodes, json_object_get(member, "node"));
        }
    }
    return nodes;
}

/* Prints what the order will cost. Returns false if the command ends here, with *ret_code. The CAS
 * checks the order again when it gets it, and reports any other error then. */
static bool preview(const struct member *m, const json_t *q, int *ret_code)
{
    json_t *a = order_estimate(m->cli, q, call, m);

    if (!m->cli->json) {
        order_estimate_print(json_object_get(a, "estimate"));
    }
    if (m->is_dry_run) {
        a = check_answer(m, a, ret_code);
        *ret_code = a == NULL ? *ret_code : order_estimate_conclude(m->cli, a, json_object());
    }
    json_decref(a);
    return !m->is_dry_run;
}

/* Takes `q` over. */
static int carry_out(struct member *m, json_t *q)
{
    const bool has_preview = !m->is_list && (m->is_dry_run || !field_is(q, "do", "replace-after"));
    int code = CLI_OK;
    json_t *a;

    if (m->is_forced) {
        (void)json_object_set_new(q, "force", json_true());
    }
    if (has_preview && !preview(m, q, &code)) {
        json_decref(q);
        return code;
    }
    a = ask(m, q, &code);
    if (a != NULL && m->accepts_loss) {
        m->survivors = list_survivors(a);
        a = m->up == NULL ? await_service(m, a, &code) : a;
    }
    return a == NULL ? code : follow(m, a);
}

/* A whole number from 1 to 2^31-1; 0: it is none. */
static int node_of(const char *word)
{
    uint64_t n = 0;

    return *word != '0' && decimal_parse(word, INT32_MAX, &n) ? (int)n : 0;
}

static void set_place(json_t *q, const char *address, uint64_t port, uint64_t data_port)
{
    (void)json_object_update_new(q, json_pack("{s:s,s:i,s:i}", "address", address, "control_port",
                                              (int)port, "data_port", (int)data_port));
}

/* A new node of `avocado up` gets free ports of this machine. */
static int choose_place(const struct member *m, json_t *q)
{
    const uint16_t workers = (uint16_t)m->up->cluster.shards, port = ports_find(workers, workers);

    set_place(q, "127.0.0.1", port, port);
    return port != 0 ? CLI_OK
                     : cli_fail(m->cli, CLI_UNAVAILABLE, "IO", "found no %u free ports in a row",
                                workers);
}

/* Adds the options to an order. */
static int complete(struct member *m, json_t *q)
{
    const bool adds_node = field_is(q, "do", "add") || field_is(q, "do", "replace");
    const bool needs_place = m->up == NULL && adds_node;
    bool is_about_silence = field_is(q, "do", "lost") || field_is(q, "do", "replace-after");
    uint64_t port = m->port == 0 ? MACHINE_PORT : m->port;

    if (needs_place && m->address == NULL) {
        return cli_fail(
            m->cli, CLI_USAGE, "USAGE",
            "say with --address where the new node will be; or just give 'avocado "
            "join' on its machine. 'avocado member cancel N' keeps a node that is being removed");
    }
    if (!needs_place && (m->address != NULL || m->port != 0 || m->data_port != 0)) {
        return cli_fail(
            m->cli, CLI_USAGE, "USAGE",
            "--address and ports go with add and replace, in a cluster of several machines");
    }
    if (m->zone != NULL && !adds_node) {
        return cli_fail(
            m->cli, CLI_USAGE, "USAGE",
            "--zone goes with add and replace; 'avocado member zone N=NAME' changes one");
    }
    (void)json_object_set_new(q, "zone", json_string(m->zone));
    if (needs_place) {
        set_place(q, m->address, port, m->data_port == 0 ? port : m->data_port);
    }
    if (field_is(q, "do", "replace-after")) {
        (void)json_object_set(q, "seconds", json_object_get(q, "node"));
    }
    /* These changes end only when some machine comes, which may be days later. */
    m->no_wait |=
        needs_place || is_about_silence || (m->up == NULL && field_is(q, "do", "accept-loss"));
    return m->up != NULL && adds_node ? choose_place(m, q) : CLI_OK;
}

/* MEMBER=ZONE, or MEMBER= for none. All are one order, so that no group moves twice. */
static int order_zones(struct member *m, char **words, int n)
{
    json_t *q = json_pack("{s:s,s:{}}", "do", "zone", "zones");
    json_t *zones = json_object_get(q, "zones");
    int code = complete(m, q);
    struct explain why;

    for (int i = 0; code == CLI_OK && (i == 0 || i < n); i++) {
        const char *equals = i < n ? strchr(words[i], '=') : NULL;
        size_t len = equals == NULL ? 0 : (size_t)(equals - words[i]);

        if (len != 0 && equals[1] != '\0' && register_check_zone(equals + 1, &why) != OK) {
            code = cli_fail_err(m->cli, ERR_USAGE, why.text);
        } else if (len == 0 || json_object_getn(zones, words[i], len) != NULL ||
                   json_object_setn_new(zones, words[i], len,
                                        equals[1] == '\0' ? json_null()
                                                          : json_string(equals + 1)) != 0) {
            code = cli_fail(m->cli, CLI_USAGE, "USAGE",
                            "give MEMBER=ZONE once for each member, such as 'avocado member zone "
                            "1=a 2=b 3=c 10.0.0.1:7000=a'");
        }
    }
    if (code != CLI_OK) {
        json_decref(q);
        return code;
    }
    return carry_out(m, q);
}

static int order(struct member *m, char **words, int n)
{
    static const struct {
        const char *name;
        int min, max; /* operands after it */
    } orders[] = {{"list", 0, 0},    {"add", 0, 1},           {"remove", 1, 1},
                  {"replace", 1, 2}, {"factor", 1, 1},        {"accept-loss", 0, 0},
                  {"lost", 1, 1},    {"replace-after", 1, 1}, {"cancel", 1, 1}};
    int numbers[2] = {0}, code;
    size_t k = 0;
    json_t *q;

    while (k < countof(orders) && strcmp(orders[k].name, words[0]) != 0) {
        k++;
    }
    if (k == countof(orders) || n - 1 < orders[k].min || n - 1 > orders[k].max) {
        return cli_fail(m->cli, CLI_USAGE, "USAGE",
                        "unknown subcommand, or wrong number of operands; see avocado member "
                        "--help");
    }
    for (int i = 1; i < n; i++) {
        numbers[i - 1] = node_of(words[i]);
        if (numbers[i - 1] == 0 &&
            (strcmp(words[0], "replace-after") != 0 || strcmp(words[i], "0") != 0)) {
            return cli_fail(m->cli, CLI_USAGE, "USAGE", "'%s' is no number of %s", words[i],
                            strcmp(words[0], "replace-after") == 0 ? "seconds" : "a node");
        }
    }
    q = json_pack("{s:s,s:i,s:i}", "do", k == 0 ? "status" : orders[k].name, "node", numbers[0],
                  "by", numbers[1]);
    code = complete(m, q);
    if (code != CLI_OK) {
        json_decref(q);
        return code;
    }
    m->is_list = k == 0;
    m->no_wait |= m->is_list;
    m->accepts_loss = strcmp(orders[k].name, "accept-loss") == 0;
    m->leaving = field_is(q, "do", "remove") || field_is(q, "do", "replace") ? numbers[0] : 0;
    return carry_out(m, q);
}

/* Looking takes no key. */
static int list_without_key(const struct cli *c, const struct owner *o)
{
    json_t *health = NULL;
    int code = c->json ? source_health(c, o, &health) : status_show(c, o);

    if (health != NULL) {
        code = status_health_serves(health) ? CLI_OK : CLI_UNAVAILABLE;
        (void)json_object_set(health, "members", json_object_get(health, "nodes"));
        (void)json_object_del(health, "nodes");
        (void)json_object_set_new(health, "status", json_string("OK"));
        cli_json_print(health);
    }
    return code;
}

int cmd_member(struct cli *c, int argc, char **argv)
{
    struct member m = {.cli = c};
    struct owner owner = {0};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] =
            FLAG_OPTION("no-wait", &m.no_wait, "return without waiting for the change to complete"),
        FLAG_OPTION("dry-run", &m.is_dry_run,
                    "only print how much memory and disk the nodes would use"),
        FLAG_OPTION("force", &m.is_forced,
                    "continue even if the data would not fit, or a missing node could still "
                    "return"),
        TEXT_OPTION("address", "IP", &m.address,
                    "address of the new node, in a cluster of several machines"),
        TEXT_OPTION("zone", "NAME", &m.zone, "the new node's availability zone"),
        {"port", "P", "the new node's TCP port (default 7101)", OPTION_NUMBER, &m.port, 1,
         UINT16_MAX, NULL},
        {"data-port", "P", "the new node's first UDP port (default: --port)", OPTION_NUMBER,
         &m.data_port, 1, UINT16_MAX, NULL},
        {0},
    };
    struct cluster_dir d = {.fd = -1};
    struct explain why = {{0}};
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"member", specs, 1, ZONE_OPERANDS_MAX}, argc, argv, &rest,
                   &code)) {
        return code;
    }
    if (m.zone != NULL && register_check_zone(m.zone, &why) != OK) {
        return cli_fail_err(c, ERR_USAGE, why.text);
    }
    m.owner = &owner;
    m.skips_repair = m.no_wait;
    m.dir = owner_folder(&owner);
    if (m.dir != NULL && cluster_dir_probe(m.dir) != CLUSTER_DIR_PRESENT && argc - rest == 1 &&
        strcmp(argv[rest], "list") == 0) {
        return list_without_key(c, &owner);
    }
    if (m.dir != NULL && cluster_dir_probe(m.dir) == CLUSTER_DIR_PRESENT) {
        enum err err = cluster_dir_look(m.dir, &d, &why);

        if (err != OK) {
            return cli_fail_err(c, err, why.text);
        }
        m.up = d.cluster.epoch != 0 ? &d : NULL; /* only `avocado up` keeps a configuration there */
    }
    code = owner_open(c, &owner, &m.cas);
    if (code == CLI_OK) {
        code = strcmp(argv[rest], "zone") == 0 ? order_zones(&m, argv + rest + 1, argc - rest - 1)
                                               : order(&m, argv + rest, argc - rest);
    }
    json_decref(m.survivors);
    cas_link_close(&m.cas);
    cluster_dir_close(&d);
    return code;
}
