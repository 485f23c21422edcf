// SPDX-License-Identifier: Apache-2.0
#include "cli/data/check_cluster.h"

#include "admin/backup/backup_scan.h"
#include "admin/backup/object_tools.h"
#include "admin/owner_identity.h"
#include "client/embed.h"
#include "os/json_field.h"
#include "trusted/wire/page_keys.h"

#include <inttypes.h>
#include <stdlib.h>

enum { AFTER_LOSS_TIMEOUT_MS = 10000 };

enum { LARGEST_SHOWN = 5 };

struct large_key {
    uint64_t bytes;
    struct key_label label;
    json_t *json;
};

struct findings {
    struct broken_list broken; /* It comes first, for it is the context of the check. */
    struct large_key largest[LARGEST_SHOWN]; /* In descending order; unused ones have no bytes. */
};

static void rank_key(void *findings, const struct stored_record *r, uint64_t bytes)
{
    struct large_key *largest = ((struct findings *)findings)->largest;
    size_t at = LARGEST_SHOWN - 1;
    json_t *json;

    if (bytes <= largest[at].bytes) {
        return;
    }
    json = key_json_of(r);
    field_set_unsigned(json, "bytes", bytes);
    for (size_t i = 0; i < LARGEST_SHOWN; i++) { /* A second snapshot brings the keys again. */
        at = json_equal(json, largest[i].json) ? i : at;
    }
    json_decref(largest[at].json);
    for (; at > 0 && largest[at - 1].bytes < bytes; at--) {
        largest[at] = largest[at - 1];
    }
    largest[at] = (struct large_key){bytes, key_label_of(r), json};
}

static enum avo_status run_check(struct object_check *k, struct tool_client *t, struct bytes prefix,
                                 bool repairs)
{
    enum avo_status status = object_check_cluster(k, t, prefix);

    if (status == AVO_OK && repairs) {
        status = object_check_repair(k, t, prefix);
    }
    backup_progress_end();
    record_spool_clear(&k->spool);
    return status;
}

static void print_repair(const struct object_check *k)
{
    cli_print("removed %" PRIu64 " broken objects, and freed %" PRIu64 " unused pages\n",
              k->removed_n, k->freed_n);
    if (k->removed_n != 0) {
        cli_print("'avocado restore FILE --existing keep' brings them back from a backup\n");
    }
}

static void print_json(const struct object_check *k, const struct findings *f, bool is_good)
{
    json_t *largest = json_array();
    json_t *o = json_pack("{s:s}", "status", avo_status_name(is_good ? AVO_OK : AVO_INTEGRITY));

    field_set_unsigned(o, "keys", k->keys_n);
    field_set_unsigned(o, "objects", k->objects_n);
    field_set_unsigned(o, "pages", k->pages_n);
    field_set_unsigned(o, "unused_pages", k->unused_n);
    field_set_unsigned(o, "unused_bytes", k->unused_bytes);
    field_set_unsigned(o, "removed", k->removed_n);
    field_set_unsigned(o, "freed_pages", k->freed_n);
    broken_list_to_json(&f->broken, o);
    for (size_t i = 0; i < LARGEST_SHOWN && f->largest[i].bytes != 0; i++) {
        (void)json_array_append(largest, f->largest[i].json);
    }
    (void)json_object_set_new(o, "largest", largest);
    cli_json_print(o);
}

static void print_text(const struct object_check *k, const struct findings *f, bool repairs)
{
    for (size_t i = 0; i < LARGEST_SHOWN && f->largest[i].bytes != 0; i++) {
        cli_print("%s%12" PRIu64 "  %s\n", i == 0 ? "       BYTES  LARGEST KEYS\n" : "",
                  f->largest[i].bytes, f->largest[i].label.text);
    }
    cli_print("check: %" PRIu64 " keys, of which %" PRIu64 " are objects with %" PRIu64
              " pages; %" PRIu64 " broken\n",
              k->keys_n, k->objects_n, k->pages_n, k->broken_n);
    if (repairs) {
        print_repair(k);
    } else if (k->broken_n != 0) {
        cli_print("'avocado restore FILE --existing keep' replaces broken objects from a backup, "
                  "and 'avocado check --repair' removes them\n");
    } else if (k->unused_n != 0) {
        cli_print("%" PRIu64 " pages (%" PRIu64 " bytes) are no longer used; a gateway frees those "
                  "of deleted objects, and 'avocado check --repair' frees all\n",
                  k->unused_n, k->unused_bytes);
    }
}

int check_cluster(const struct cli *c, const struct check_options *o)
{
    struct findings found = {0};
    struct object_check check = object_check_for(&found.broken);
    struct tool_client tool = tool_client_of(NULL, c->timeout_ms);
    struct backup_head range = {0};
    enum avo_status status;
    int code;

    if (backup_read_prefix(o->prefix, o->key_hex, &range, &tool.why) != OK) {
        return cli_fail_err(c, ERR_USAGE, tool.why.text);
    }
    if (range.prefix_len > PAGE_OWNER_MAX) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--prefix has at most %d bytes", PAGE_OWNER_MAX);
    }
    tool.client = cli_open(c, NULL, &code);
    if (tool.client == NULL) {
        return code;
    }
    check.measured = rank_key;
    status = run_check(&check, &tool, (struct bytes){range.prefix, range.prefix_len}, o->repairs);
    avo_close(tool.client);
    code = o->repairs || found.broken.n == 0 ? CLI_OK : CLI_INTEGRITY;
    if (status != AVO_OK) {
        code = cli_fail_status(c, status, tool.why.text);
    } else if (c->json) {
        print_json(&check, &found, code == CLI_OK);
    } else {
        print_text(&check, &found, o->repairs);
    }
    broken_list_clear(&found.broken);
    for (size_t i = 0; i < LARGEST_SHOWN; i++) {
        json_decref(found.largest[i].json);
    }
    return code;
}

/* ---- after an accepted loss ---- */

static bool fetch_configuration(const struct cas_link *cas, struct cluster *ret,
                                struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/members", NULL, CAS_LINK_TIMEOUT};
    json_t *answer = NULL;
    bool is_good = cas_link_call(cas, &ask, &answer, why) == OK;
    const char *text = field_text(answer, "cluster");

    is_good = is_good && cluster_parse(text, strlen(text), ret, why) == OK;
    json_decref(answer);
    return is_good;
}

/* The owner's machine need not have a client.yaml. */
static struct avo_client *open_as_owner(const struct cas_link *cas, struct explain *why)
{
    struct cluster *cluster = malloc(sizeof(*cluster));
    struct client_papers papers = {.cluster = cluster, .ca_pem = cas->ca_pem};
    struct avo_client *client = NULL;
    struct pki_pair pair = {0};

    explain(why, "this process is out of memory");
    if (cluster != NULL && fetch_configuration(cas, cluster, why) &&
        owner_identity(cas, &pair, &papers.identity, why) == OK) {
        (void)client_open_with(&papers, NULL, &client, why);
    }
    pki_pair_free(&pair);
    free(cluster);
    return client;
}

void advise_repair(const char *why)
{
    cli_error("warning: large objects may have lost pages, and were not repaired (%s); give "
              "'avocado check --repair' once the cluster serves",
              why);
}

void repair_after_loss(const struct cli *c, const struct cas_link *cas, int dir, json_t *report)
{
    struct tool_client tool = tool_client_of(NULL, AFTER_LOSS_TIMEOUT_MS);
    struct broken_list broken = {0};
    struct object_check check = object_check_for(&broken);
    struct cas_link local = {0};
    bool is_repaired;

    if (cas != NULL || cas_link_open(dir, &local, &tool.why) == OK) {
        tool.client = open_as_owner(cas != NULL ? cas : &local, &tool.why);
    }
    is_repaired =
        tool.client != NULL && run_check(&check, &tool, (struct bytes){0}, true) == AVO_OK;
    if (!is_repaired) {
        advise_repair(tool.why.text);
    } else if (!c->json && check.removed_n + check.freed_n != 0) {
        print_repair(&check);
    }
    if (is_repaired) {
        field_set_unsigned(report, "keys_kept", check.keys_n - check.removed_n);
    }
    (void)json_object_set_new(report, "repaired", json_boolean(is_repaired));
    broken_list_to_json(&broken, report);
    broken_list_clear(&broken);
    avo_close(tool.client);
    cas_link_close(&local);
}
