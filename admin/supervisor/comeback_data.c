// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/comeback_data.h"

#include "admin/cas_link.h"
#include "admin/durable.h"
#include "admin/node_report.h"
#include "admin/supervisor/kept_files.h"
#include "admin/supervisor/node_process.h"
#include "client/profile.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <unistd.h>

enum { WAIT_MS = 10000, ASK_MS = 2000, PAUSE_US = 200000 };

enum journal { JOURNAL_UNKNOWN, JOURNAL_NONE, JOURNAL_LOST, JOURNAL_WRITTEN };

/* What one attempt has found out. */
struct attempt {
    const struct comeback_data *folder;
    json_t *health; /* NULL: the CAS does not answer */
    uint32_t replicas[NODE_REPLICAS_MAX];
    unsigned replicas_n; /* that may hold data */
};

bool comeback_waits_to_join(int dir, uint32_t node)
{
    static const char waiting[] = " warning waiting to join: ";
    char last[128];

    node_process_last_words(dir, node, last, sizeof(last));
    return strncmp(last + strcspn(last, " "), waiting, strlen(waiting)) == 0;
}

static void list_replicas(struct attempt *a)
{
    const int dir = a->folder->dir;
    const unsigned n = node_process_list_replicas(dir, a->replicas);

    a->replicas_n = 0;
    for (unsigned i = 0; i < n; i++) {
        if (node_process_peek(dir, a->replicas[i]).state == NODE_ALIVE &&
            !comeback_waits_to_join(dir, a->replicas[i])) {
            a->replicas[a->replicas_n++] = a->replicas[i];
        }
    }
}

static json_t *ask_cas(const struct comeback_data *c)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, ASK_MS};
    const struct cas_link_files files = {c->cas, "ca/ca.crt", NULL};
    struct cas_link cas = {0};
    struct explain unused;
    json_t *health = NULL;

    if (cas_link_open_files(c->dir, &files, &cas, &unused) == OK &&
        cas_link_call(&cas, &ask, &health, &unused) != OK) {
        json_decref(health);
        health = NULL;
    }
    cas_link_close(&cas);
    return health;
}

/* ---- journals ---- */

/* A node examines its files when it is asked, so this is the best source. */
static enum journal journal_by_report(struct avo_client *client, uint32_t node)
{
    enum journal journal = JOURNAL_UNKNOWN;

    for (size_t i = 0; client != NULL && i < avo_nodes(client); i++) {
        struct node_report r = {0};
        const json_t *disk;

        if (client_node_at(client, i) != node) {
            continue;
        }
        node_report_ask(client, i, ASK_MS, &r);
        disk = json_object_get(r.json, "disk");
        if (disk != NULL) {
            journal = field_flag(disk, "journal_lost") ? JOURNAL_LOST : JOURNAL_WRITTEN;
        }
        node_report_free(&r);
    }
    return journal;
}

/* What the CAS has heard is a few seconds old, so the files are looked for, too. */
static enum journal journal_by_cas(const json_t *health, uint32_t node)
{
    const json_t *entry;
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, entry)
    {
        if (field_number(entry, "node") != node) {
            continue;
        }
        if (field_is(entry, "journal", "lost")) {
            return JOURNAL_LOST;
        }
        return field_flag(entry, "live") ? JOURNAL_WRITTEN : JOURNAL_UNKNOWN;
    }
    return JOURNAL_WRITTEN; /* A former member has handed its data over. */
}

/* The policy can ask for journals that the nodes begin only when they are restarted. */
static bool awaits_journals(const json_t *health)
{
    return field_flag(health, "durable") && field_flag(health, "disks_outdated") &&
           field_number(health, "disks") < field_number(health, "members");
}

static enum journal journal_of(const struct attempt *a, struct avo_client *client, uint32_t node)
{
    enum journal journal = journal_by_report(client, node);

    if (awaits_journals(a->health)) {
        return JOURNAL_NONE;
    }
    if (journal != JOURNAL_UNKNOWN) {
        return journal;
    }
    if (!durable_has_journal(a->folder->dir, node)) {
        return a->health == NULL || field_flag(a->health, "durable") ? JOURNAL_LOST : JOURNAL_NONE;
    }
    /* The machines of a cluster may be stopped in any order, so a node needs no CAS for that. */
    return a->health == NULL ? JOURNAL_WRITTEN : journal_by_cas(a->health, node);
}

static enum err check_journal(enum journal journal, uint32_t node, struct explain *why)
{
    switch (journal) {
    case JOURNAL_WRITTEN:
        return OK;
    case JOURNAL_NONE:
        explain(why, "the policy's setting `durable` is not in force yet, and not every node "
                     "writes a journal; run 'avocado restart' first");
        return ERR_POLICY;
    case JOURNAL_LOST:
        explain(why,
                "the journal of node %u was deleted, replaced or hidden, and is not written again "
                "yet; see log/node-%u.log",
                node, node);
        return ERR_BUSY;
    case JOURNAL_UNKNOWN:
        break;
    }
    explain(why, "node %u does not answer, so its journal cannot be checked; see 'avocado status'",
            node);
    return ERR_BUSY;
}

static enum err check_journals(const struct attempt *a, struct explain *why)
{
    const struct avo_options options = {.connect_ms = ASK_MS, .reports_only = 1};
    struct avo_client *client = NULL;
    enum err err = OK;

    if (a->folder->client_yaml != NULL && a->replicas_n > 0) {
        (void)avo_open(a->folder->client_yaml, &options, &client, why->text, sizeof(why->text));
    }
    for (unsigned i = 0; i < a->replicas_n && err == OK; i++) {
        err = check_journal(journal_of(a, client, a->replicas[i]), a->replicas[i], why);
    }
    avo_close(client);
    return err;
}

/* ---- the folder ---- */

static bool has_lost_cas_state(const struct attempt *a)
{
    if (a->folder->own_cas != NULL) {
        return field_is(a->health, "cas_state_lost", a->folder->own_cas);
    }
    return !field_is(a->health, "cas_state_lost", "");
}

/* Such a cluster loses its data by design. */
static bool is_in_memory(const struct attempt *a)
{
    if (durable_has_disks(a->folder->dir)) {
        return false;
    }
    return a->health != NULL ? !field_flag(a->health, "durable")
                             : durable_is_off_in_policy(a->folder->dir);
}

/* Returns BUSY for an obstacle that may pass by itself. */
static enum err check_once(struct attempt *a, struct explain *why)
{
    const struct comeback_data *c = a->folder;
    const bool has_cas = node_process_peek(c->dir, NODE_CAS).state == NODE_ALIVE;
    const bool is_whole_cluster = c->client_yaml != NULL;
    const char *missing;

    list_replicas(a);
    if (!has_cas && a->replicas_n == 0) {
        return OK;
    }
    json_decref(a->health);
    a->health = has_cas || !is_whole_cluster ? ask_cas(c) : NULL;
    if (has_cas && has_lost_cas_state(a)) {
        explain(why, "the files of the CAS were deleted, replaced or hidden, and it cannot write "
                     "them again; log/cas.log says why");
        return ERR_BUSY;
    }
    if (is_whole_cluster && is_in_memory(a)) {
        return OK;
    }
    missing = kept_files_find_missing(c->dir);
    if (missing != NULL) {
        explain(why, "%s is missing or empty, and the next start needs it; put it back", missing);
        return ERR_BUSY;
    }
    if (is_whole_cluster && a->replicas_n > 0 && a->health == NULL) {
        explain(why, "the CAS does not answer, so it is unknown whether the nodes could return; "
                     "'avocado up' starts it again, and log/cas.log says why it fails");
        return ERR_BUSY;
    }
    return check_journals(a, why);
}

enum err comeback_check_data(const struct comeback_data *c, struct explain *why)
{
    const uint64_t until_ms = clock_now_ms() + (c->wait_ms == 0 ? WAIT_MS : c->wait_ms);
    struct attempt a = {.folder = c};
    enum err err;

    while ((err = check_once(&a, why)) == ERR_BUSY && clock_now_ms() < until_ms) {
        (void)usleep(PAUSE_US);
    }
    if (err != OK) {
        const struct explain reason = *why;

        explain(why, "everything keeps running, because stopping could lose data: %.400s",
                reason.text);
    } else if (c->start != NULL && a.replicas_n > 0 && !is_in_memory(&a)) {
        err = comeback_check(c->start, a.health, why);
    }
    json_decref(a.health);
    return err == OK ? OK : ERR_POLICY;
}
