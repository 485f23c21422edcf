// SPDX-License-Identifier: Apache-2.0
#include "cli/status/gateway_reports.h"

#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <fcntl.h>

/* The CAS logs each refusal, so a refused request is seldom repeated. */
enum { TIMEOUT_MS = 2000, REFUSED_PAUSE_MS = 30000 };

static enum err call_as_client(const struct cas_link *cas, const struct profile *client,
                               const char *path, json_t **ret, struct explain *why)
{
    struct cas_ask ask = {.method = "GET", .path = path, .timeout_ms = TIMEOUT_MS, .refused = ""};
    struct identity *id = NULL;
    enum err err;

    TRY(identity_from_files(client->ca_file, client->cert_file, client->key_file,
                            clock_wall_ms() / 1000, &id, why));
    ask.cert = identity_certificate(id);
    ask.key = SSL_CTX_get0_privatekey(identity_ssl_ctx(id));
    err = cas_call(&cas->at, &ask, ret, why);
    identity_free(id);
    return err;
}

static enum err fetch(const struct source *s, bool with_keys, json_t **ret, struct explain *why)
{
    const char *path = with_keys ? "/v1/gateway-reports?keys=1" : "/v1/gateway-reports";
    const struct cas_link_files files = {s->cas, s->ca, source_owner_key(s)};
    struct cas_link cas;
    enum err err;

    if (files.key == NULL && s->yaml[0] == '\0') {
        explain(why, "it needs the owner's key, or a client with the right 'status'");
        return ERR_USAGE;
    }
    TRY(cas_link_open_files(AT_FDCWD, &files, &cas, why));
    if (files.key != NULL) {
        err = cas_link_call(&cas, &(struct cas_link_ask){"GET", path, NULL, TIMEOUT_MS}, ret, why);
    } else {
        err = call_as_client(&cas, &s->profile, path, ret, why);
    }
    cas_link_close(&cas);
    return err;
}

/* Gateways report at their own pace, so the CAS may give us the same report several times. */
static void parse_row(json_t *row, const json_t *known)
{
    json_t *report = json_loads(field_text(row, "report"), 0, NULL);
    json_t *before = json_object_get(known, "report");

    if (field_number(report, "uptime_ms") == field_number(before, "uptime_ms")) {
        before = json_object_get(known, "before");
    }
    (void)json_object_set(row, "before", before == NULL ? json_null() : before);
    (void)json_object_set_new(row, "report", report);
    (void)json_object_set_new(row, "keys", json_loads(field_text(row, "keys"), 0, NULL));
}

void gateway_reports_refresh(struct gateway_reports *r, const struct source *s, bool with_keys)
{
    json_t *answer = NULL, *all, *row;
    struct explain why = {{0}};
    enum err err;
    size_t i;

    if (clock_now_ms() < r->retry_ms) {
        return;
    }
    err = fetch(s, with_keys, &answer, &why);
    if (err != OK) {
        gateway_reports_clear(r);
        r->why = why;
        r->retry_ms = err == ERR_POLICY ? clock_now_ms() + REFUSED_PAUSE_MS : 0;
        return;
    }
    all = json_object();
    json_array_foreach(json_object_get(answer, "reports"), i, row)
    {
        json_t *name = json_sprintf("%s %s", field_text(row, "reporter"), field_text(row, "id"));

        parse_row(row, json_object_get(r->all, json_string_value(name)));
        (void)json_object_set(all, json_string_value(name), row);
        json_decref(name);
    }
    gateway_reports_clear(r);
    r->all = all;
    r->has_more = field_flag(answer, "more");
    r->is_starting = field_flag(answer, "starting");
    json_decref(answer);
}

void gateway_reports_clear(struct gateway_reports *r)
{
    json_decref(r->all);
    *r = (struct gateway_reports){0};
}

/* The CAS vouches for `reporter`, so no client can replace the series of another. Gateways behind a
 * load balancer may have the same name and reporter, and differ only in `process`. */
bool gateway_reports_labels(const json_t *row, char to[static METRICS_LABELS_MAX])
{
    to[0] = '\0';
    return metrics_add_label(to, "gateway", field_text(json_object_get(row, "report"), "name")) &&
           metrics_add_label(to, "reporter", field_text(row, "reporter")) &&
           metrics_add_label(to, "process", field_text(row, "id"));
}
