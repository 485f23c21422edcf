// SPDX-License-Identifier: Apache-2.0
#include "cli/status/watch.h"

#include "admin/status_health.h"
#include "admin/supervisor/machine/machine.h"
#include "common/level.h"
#include "os/clock.h"
#include "os/json_field.h"

/* A node that was silent gets less time, so that it does not hold up every look. */
enum { CONNECT_MS = 2000, ASK_MS = 1000, ASK_SILENT_MS = 250 };

void watch_options(struct watch *w, struct option_spec to[static WATCH_OPTIONS])
{
    const struct option_spec specs[WATCH_OPTIONS] = {
        TEXT_OPTION("dir", "D", &w->dir, "folder of 'avocado up', instead of --cluster"),
        {"interval", "TIME", "between two looks (default 1s)", OPTION_MS, &w->interval_ms, 100,
         60000, NULL},
        FLAG_OPTION("keys", &w->with_keys,
                    "show the keys that are used most; for the client named owner"),
    };

    w->interval_ms = 1000;
    memcpy(to, specs, sizeof(specs));
}

static void forget(struct watch_look *look)
{
    while (look->nodes_n > 0) {
        node_report_free(&look->nodes[--look->nodes_n].report);
    }
}

static bool knows_hot_keys(const struct watch_node *n)
{
    return n != NULL && field_number(n->report.json, "level") >= LEVEL_0_2;
}

static void ask(struct watch *w, const struct profile_member *m, size_t place)
{
    const struct watch_node *before = watch_find(&w->before, m->node);
    struct watch_node *n = &w->now.nodes[w->now.nodes_n++];

    *n = (struct watch_node){.node = m->node};
    (void)snprintf(n->address, sizeof(n->address), m->host.family == 6 ? "[%s]:%u" : "%s:%u",
                   m->address, (unsigned)m->control_port);
    if (w->client != NULL) {
        client_want_hot_keys(w->client, place, w->with_keys && knows_hot_keys(before));
        node_report_ask(w->client, place,
                        before == NULL || before->report.is_up ? ASK_MS : ASK_SILENT_MS,
                        &n->report);
    }
    n->at_ms = clock_now_ms();
    if (w->profile.cas[0] == '\0') { /* Not every client.yaml names the CAS. */
        (void)snprintf(w->profile.cas, sizeof(w->profile.cas), "%s",
                       field_text(n->report.json, "cas"));
    }
}

static enum avo_status connect_nodes(struct watch *w, struct explain *why)
{
    const struct avo_options options = {.connect_ms = CONNECT_MS, .reports_only = 1};

    return avo_open(w->path, &options, &w->client, why->text, sizeof(why->text));
}

void watch_look(struct watch *w)
{
    struct explain why;
    bool is_open = w->client != NULL || connect_nodes(w, &why) == AVO_OK;

    forget(&w->before);
    w->before = w->now;
    w->now.nodes_n = 0;
    for (size_t i = 0; i < (is_open ? avo_nodes(w->client) : w->profile.members_n); i++) {
        const struct profile_member *m =
            is_open ? client_member_at(w->client, i) : &w->profile.members[i];

        if (m->node != 0 && watch_find(&w->now, m->node) == NULL) {
            ask(w, m, i);
        }
    }
    json_decref(w->health);
    w->health = w->profile.cas[0] == '\0' ? NULL : status_health_ask(&w->profile, ASK_MS);
}

/* Nodes tell the rights of a client only by what they answer. */
static int check_rights(const struct cli *c, const struct watch *w)
{
    for (size_t i = 0; i < w->now.nodes_n; i++) {
        const struct watch_node *n = &w->now.nodes[i];

        if (n->report.is_refused) {
            return cli_fail_status(c, AVO_REFUSED, n->report.why);
        }
        if (w->with_keys && watch_before(w, n) != NULL &&
            json_object_get(n->report.json, "hot_keys") == NULL) {
            return cli_fail_status(c, AVO_REFUSED,
                                   knows_hot_keys(n)
                                       ? "only a client named owner, without rules, sees hot keys; "
                                         "leave out --keys, or use 'avocado login --client owner'"
                                       : "--keys needs a cluster at level 1; finish its upgrade");
        }
    }
    return CLI_OK;
}

int watch_open(const struct cli *c, struct watch *w)
{
    struct explain why = {{0}};
    enum avo_status status;

    if (w->dir != NULL && c->cluster != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give --dir or --cluster, not both");
    }
    if (w->dir != NULL && machine_is_folder(w->dir)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "nodes tell that only to a client: give --cluster FILE, from "
                        "'avocado login'");
    }
    (void)snprintf(w->path, sizeof(w->path), w->dir == NULL ? "%s" : "%s/client.yaml",
                   w->dir == NULL ? cli_cluster_path(c) : w->dir);
    if (cli_is_missing(w->path, why.text, sizeof(why.text)) ||
        profile_load(w->path, &w->profile, &why) != OK) {
        return cli_fail(c, CLI_USAGE, "USAGE", "%s", why.text);
    }
    status = connect_nodes(w, &why);
    if (status != AVO_OK && status != AVO_UNAVAILABLE) {
        return cli_fail_status(c, status, why.text);
    }
    watch_look(w);
    if (w->with_keys) { /* The first look told which nodes can count; this one makes them. */
        watch_look(w);
    }
    return check_rights(c, w);
}

void watch_close(struct watch *w)
{
    forget(&w->now);
    forget(&w->before);
    json_decref(w->health);
    avo_close(w->client);
}
