// SPDX-License-Identifier: Apache-2.0
#include "cli/status/watch.h"

#include "cli/status/view.h"
#include "common/level.h"
#include "os/json_field.h"

enum { TIMEOUT_MS = 5000 };

void watch_options(struct watch *w, struct option_spec to[static WATCH_OPTIONS])
{
    const struct option_spec specs[WATCH_OPTIONS] = {
        TEXT_OPTION("dir", "D", &w->dir,
                    "folder of 'up', 'init', 'join' or 'login', instead of --cluster"),
        {"interval", "TIME", "time between updates (default 1s)", OPTION_MS, &w->interval_ms, 100,
         60000, NULL},
        FLAG_OPTION("keys", &w->with_keys,
                    "show the busiest keys, and the keys of slow commands; only the client "
                    "'owner' may"),
    };

    w->interval_ms = 1000;
    memcpy(to, specs, sizeof(specs));
}

void watch_look(struct watch *w)
{
    const struct source_options options = {
        .before = &w->before, .timeout_ms = TIMEOUT_MS, .with_hot_keys = w->with_keys};

    survey_free(&w->before);
    w->before = w->now;
    source_survey(&w->source, &options, &w->now);
    if (w->now.health != NULL) {
        gateway_reports_refresh(&w->gateways, &w->source, w->with_keys);
    } else {
        gateway_reports_clear(&w->gateways);
    }
}

/* Nodes tell the rights of a client only by what they answer. */
static int check_rights(const struct cli *c, const struct watch *w)
{
    const char *why;

    if ((!w->source.is_client_optional || w->with_keys) && view_is_refused(&w->now, &why)) {
        return cli_fail_status(
            c, w->now.client_status == AVO_OK ? AVO_REFUSED : w->now.client_status, why);
    }
    for (size_t i = 0; w->with_keys && i < w->now.nodes_n; i++) {
        const struct survey_node *n = &w->now.nodes[i];

        if (watch_before(w, n) != NULL && json_object_get(n->report.json, "hot_keys") == NULL) {
            return cli_fail_status(c, AVO_REFUSED,
                                   "only a client named owner, without rules, sees hot keys; "
                                   "leave out --keys, or run 'avocado login --out "
                                   "owner/client.yaml' in the folder of 'init', and add "
                                   "--cluster owner/client.yaml");
        }
    }
    return CLI_OK;
}

int watch_open(const struct cli *c, struct watch *w)
{
    int code = source_find(c, &(struct owner){.dir = w->dir}, &w->source);

    if (code != CLI_OK) {
        return code;
    }
    if (w->with_keys && w->source.yaml[0] == '\0') {
        return source_needs_client(c, &w->source, "--keys");
    }
    watch_look(w);
    if (w->with_keys) { /* The first survey told which nodes can count; this one makes them. */
        watch_look(w);
    }
    return check_rights(c, w);
}

void watch_close(struct watch *w)
{
    survey_free(&w->now);
    survey_free(&w->before);
    gateway_reports_clear(&w->gateways);
    source_close(&w->source);
}
