// SPDX-License-Identifier: Apache-2.0
/* avocado status: what every node says of itself, and of those that say nothing why. */
#include "admin/certificates.h"
#include "admin/cli.h"
#include "admin/cluster_dir.h"
#include "admin/node_report.h"
#include "admin/status_health.h"
#include "admin/status_services.h"
#include "admin/status_troubles.h"
#include "admin/supervisor/folder_space.h"
#include "admin/supervisor/machine/machine.h"
#include "admin/supervisor/node_process.h"
#include "cli/status/status_print.h"
#include "cli/status/status_udp.h"
#include "client/profile.h"
#include "os/clock.h"

#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum {
    TIMEOUT_MS = 5000,
    ASK_MS_MAX = 1000,
};

struct view {
    bool connections, metrics;
};

/* What the cluster's folder on this machine knows. */
static void add_folder(struct status *s, const struct cluster_dir *d)
{
    s->n = d->cluster.members_n;
    s->folder = d->path;
    s->is_folder_full = folder_space_is_full(d->fd);
    for (uint32_t i = 0; i < s->n; i++) {
        const struct cluster_member *m = &d->cluster.members[i];
        struct node_process p = node_process_find(d->fd, m->node);
        struct status_row *r = &s->rows[i];

        (void)snprintf(r->node, sizeof(r->node), "%u", m->node);
        (void)snprintf(r->address, sizeof(r->address), "%s:%u", m->address, (unsigned)m->data_port);
        r->process = p.state;
        r->process_is_known = true;
        node_process_close(&p);
    }
}

/* The row of a node, which is added if the folder did not name it. NULL if there is no room. */
static struct status_row *row_of(struct status *s, uint32_t node)
{
    char name[sizeof(s->rows[0].node)] = {0};

    (void)snprintf(name, sizeof(name), "%u", node);
    for (uint32_t i = 0; i < s->n; i++) {
        if (strcmp(s->rows[i].node, name) == 0) {
            return &s->rows[i];
        }
    }
    if (s->n == CLUSTER_MAX) {
        return NULL;
    }
    memcpy(s->rows[s->n].node, name, sizeof(name));
    return &s->rows[s->n++];
}

static void set_address(struct status_row *r, const struct profile_member *m)
{
    if (r != NULL && r->address[0] == '\0') {
        (void)snprintf(r->address, sizeof(r->address), m->host.family == 6 ? "[%.60s]:%u" : "%s:%u",
                       m->address, (unsigned)m->control_port);
    }
}

/* Only the CAS can tell nodes that are out of reach from nodes that have lost their memory. */
static void add_profile(struct status *s, const char *path, bool needs_rows)
{
    struct explain why;
    struct profile p;

    if (profile_load(path, &p, &why) != OK || p.cas[0] == '\0') {
        return;
    }
    s->health = status_health_ask(&p, ASK_MS_MAX);
    s->misses_cas = s->health == NULL;
    for (uint32_t i = 0; needs_rows && i < p.members_n; i++) {
        set_address(row_of(s, p.members[i].node), &p.members[i]);
    }
}

static void ask_all(struct status *s, struct avo_client *client, uint64_t until_ms)
{
    for (size_t i = 0; i < avo_nodes(client); i++) {
        uint32_t node = client_node_at(client, i);
        struct status_row *r = node == 0 ? NULL : row_of(s, node);
        uint64_t now = clock_now_ms(), left = now < until_ms ? until_ms - now : 1;

        set_address(r, client_member_at(client, i));
        if (r != NULL && !r->report.is_up) {
            node_report_ask(client, i, (int)(left > ASK_MS_MAX ? ASK_MS_MAX : left), &r->report);
            certificates_add(&s->certificates, &r->report, s->now_s);
        }
    }
}

static void check_udp(struct status *s, const struct avo_client *client, const char *path,
                      uint32_t timeout_ms)
{
    uint32_t places = 0;

    for (size_t i = 0; i < avo_nodes(client); i++) {
        const struct status_row *r =
            client_node_at(client, i) == 0 ? NULL : row_of(s, client_node_at(client, i));

        places |= r != NULL && r->report.is_up ? UINT32_C(1) << i : 0;
    }
    (void)status_udp_try(path, places, timeout_ms, s->udp);
    for (uint32_t i = 0; i < s->n; i++) {
        for (uint32_t k = 0; k < s->n; k++) {
            status_udp_among(&s->rows[i].report, &s->rows[k].report, s->udp);
        }
    }
}

static int show(struct cli *c, const char *path, const struct cluster_dir *d, struct view view)
{
    struct status s = {.cli = c, .connections = view.connections, .now_s = (uint64_t)time(NULL)};
    struct avo_client *client = NULL;
    uint32_t timeout_ms = c->timeout_ms == 0 ? TIMEOUT_MS : (uint32_t)c->timeout_ms;
    uint64_t until_ms = clock_now_ms() + timeout_ms;
    struct avo_options options = {.connect_ms = timeout_ms > ASK_MS_MAX ? ASK_MS_MAX : timeout_ms,
                                  .reports_only = 1};
    enum avo_status status;
    bool majority;

    if (d != NULL) {
        add_folder(&s, d);
        status_services_ask(d->fd, (uint32_t)options.connect_ms, &s.services);
    }
    certificates_own(&s.certificates, path);
    status = avo_open(path, &options, &client, s.why, sizeof(s.why));
    if (d != NULL) {
        s.health = json_incref(s.services.health);
    } else {
        add_profile(&s, path, status == AVO_UNAVAILABLE);
    }
    if (status == AVO_OK) {
        s.why[0] = '\0';
        ask_all(&s, client, until_ms);
    } else if (s.n == 0 || status != AVO_UNAVAILABLE) {
        status_services_free(&s.services);
        json_decref(s.health);
        return cli_fail_status(c, status, s.why);
    }
    s.udp = json_array();
    if (status == AVO_OK && !view.metrics) {
        check_udp(&s, client, path, options.connect_ms);
    }
    if (c->json) {
        status_print_json(&s);
    } else if (view.metrics) {
        status_print_metrics(&s);
    } else {
        status_print_table(&s);
    }
    majority = status_unserved(&s) == 0;
    for (uint32_t i = 0; i < s.n; i++) {
        node_report_free(&s.rows[i].report);
    }
    status_services_free(&s.services);
    json_decref(s.health);
    json_decref(s.udp);
    avo_close(client);
    return majority ? CLI_OK : CLI_UNAVAILABLE;
}

/* Root acts as the folder's owner: it must not trust another user's files, and needs no more
 * rights than the owner has. */
static void become_owner(const char *dir)
{
    struct stat st;

    if (geteuid() == 0 && stat(dir, &st) == 0 && st.st_uid != 0) {
        (void)(setgroups(0, NULL) == 0 && setresgid(st.st_gid, st.st_gid, st.st_gid) == 0 &&
               setresuid(st.st_uid, st.st_uid, st.st_uid) == 0);
    }
}

/* The folder of a local cluster knows more than its client.yaml: addresses and processes. */
static int show_folder(struct cli *c, const char *dir, struct view view)
{
    char path[PATH_MAX + 32];
    struct explain why = {{0}};
    struct cluster_dir d;
    enum err err;
    int code;

    become_owner(dir);
    err = cluster_dir_look(dir, &d, &why);

    if (err != OK) {
        return cli_fail(c, err == ERR_AUTH ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err), "%s",
                        why.text);
    }
    (void)snprintf(path, sizeof(path), "%s/client.yaml", d.path);
    code = show(c, path, &d, view);
    cluster_dir_close(&d);
    return code;
}

static int show_cluster(struct cli *c, const char *path, struct view view)
{
    const char *slash = strrchr(path, '/');
    char dir[PATH_MAX] = ".";

    if (slash != NULL) {
        (void)snprintf(dir, sizeof(dir), "%.*s", (int)(slash - path + 1), path);
    }
    if (strcmp(slash == NULL ? path : slash + 1, "client.yaml") == 0 &&
        cluster_dir_probe(dir) == CLUSTER_DIR_PRESENT && !machine_is_folder(dir)) {
        return show_folder(c, dir, view);
    }
    return show(c, path, NULL, view);
}

static int needs_client(const struct cli *c)
{
    return cli_fail(c, CLI_USAGE, "USAGE",
                    "nodes tell that only to a client: give --cluster FILE, from 'avocado login'");
}

static int show_machine(struct cli *c, const char *dir)
{
    int code = machine_command(c, dir, machine_status, NULL);

    if (!c->json) {
        status_troubles_print_folder(dir);
    }
    return code;
}

int cmd_status(struct cli *c, int argc, char **argv)
{
    struct owner owner = {0};
    const char *dir;
    struct view view = {0};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = FLAG_OPTION("connections", &view.connections,
                                      "show every data session, too: round trips, losses"),
        FLAG_OPTION("metrics", &view.metrics,
                    "print all counters in the text format of Prometheus"),
        {0},
    };
    int rest, code;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"status", specs, 0, 0}, argc, argv, &rest, &code)) {
        return code;
    }
    if (view.metrics && (c->json || view.connections)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give --metrics without --json and --connections");
    }
    if (owner_folder(&owner) == NULL) {
        return view.metrics || view.connections ? needs_client(c)
                                                : status_health_for_owner(c, &owner);
    }
    dir = owner.dir;
    if (dir != NULL && c->cluster != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give --dir or --cluster, not both");
    }
    if (dir == NULL && (c->cluster != NULL || getenv("AVOCADO_CLUSTER") != NULL)) {
        return show_cluster(c, cli_cluster_path(c), view);
    }
    dir = dir == NULL ? cli_default_dir : dir;
    if (machine_is_folder(dir)) {
        become_owner(dir);
        return view.metrics || view.connections ? needs_client(c) : show_machine(c, dir);
    }
    if (cluster_dir_probe(dir) != CLUSTER_DIR_PRESENT) {
        return cli_no_cluster(c, dir, "found one with 'avocado up', or give --dir or --cluster");
    }
    return show_folder(c, dir, view);
}
