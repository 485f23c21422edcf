// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/log_keeper.h"

#include "common/arithmetic.h"
#include "gateway/commands/server/log_writer.h"
#include "gateway/resp/word.h"
#include "gateway/server/directory.h"
#include "gateway/server/report.h"
#include "os/log.h"
#include "trusted/crypto/entropy.h"

#include <stdlib.h>

enum { STALLED_MS = 5000 };

struct log_keeper {
    struct gateway *gateway;
    struct account *account; /* NULL: none is open */
    json_t *name;            /* It is kept, because a gateway that stops has no port any more. */
    enum avo_status reported_failure;
    struct log_writer writer;
};

static bool is_user(void *server, struct bytes name)
{
    return account_by_name(server, name) != NULL || directory_knows(server, name);
}

static struct log_keeper *new_keeper(struct gateway *g)
{
    struct log_keeper *k = calloc(1, sizeof(*k));
    uint64_t run;

    if (k != NULL) {
        entropy_fill(&run, sizeof(run));
        log_writer_init(&k->writer, &g->engine, run);
        k->gateway = g;
        k->writer.may_overlap = g->options.reuses_port;
        k->writer.log.is_user = is_user;
        k->writer.log.server = g;
    }
    return k;
}

bool log_keeper_configure(struct gateway *g, const struct access_log_settings *settings)
{
    struct log_keeper *k = g->log_keeper;

    if (k == NULL && settings->bytes == 0) {
        return true;
    }
    if (k == NULL && (k = g->log_keeper = new_keeper(g)) == NULL) {
        return false;
    }
    log_writer_configure(&k->writer, settings);
    /* The log may have been turned on between this gateway's start and its first list (LOG-3). */
    if (g->directory_changes == 0) {
        k->writer.log.dropped = (uint32_t)lesser(g->engine.counters.commands, UINT32_MAX);
        k->writer.log.dropped_clock_ms = (uint32_t)g->engine.began_ms;
        access_log_add_dropped(&k->writer.log);
    }
    return true;
}

static void open_account(struct log_keeper *k)
{
    if (k->account != NULL && k->account->is_retired && log_writer_is_idle(&k->writer)) {
        k->account->driver.user.references--;
        k->account = NULL;
    }
    if (k->account == NULL && (k->account = directory_open_log_account(k->gateway)) != NULL) {
        k->account->driver.user.references++;
    }
    if (k->name == NULL && (k->name = report_name(k->gateway)) != NULL) {
        k->writer.name = word_of(json_string_value(k->name));
    }
}

static void report_failure(struct log_keeper *k)
{
    if (k->writer.failure == k->reported_failure) {
        return;
    }
    k->reported_failure = k->writer.failure;
    if (k->reported_failure == AVO_OK) {
        node_log("info", "the access log is written again");
    } else {
        node_log("warning", "cannot write the access log: %s; trying again",
                 avo_status_text(k->reported_failure));
    }
}

void log_keeper_begin_turn(struct log_keeper *k)
{
    log_writer_begin_turn(&k->writer);
}

void log_keeper_serve(struct log_keeper *k)
{
    bool has_account;

    report_failure(k);
    if (log_writer_due_ms(&k->writer) <= k->gateway->engine.now_ms) {
        open_account(k);
    }
    has_account = k->account != NULL && !k->account->is_retired;
    log_writer_serve(&k->writer, has_account ? &k->account->driver.user : NULL);
}

uint64_t log_keeper_due_ms(const struct log_keeper *k)
{
    return log_writer_due_ms(&k->writer);
}

bool log_keeper_is_stalled(const struct gateway *g)
{
    return g->engine.counters.access_log_delay_ms > STALLED_MS;
}

bool log_keeper_finish(struct log_keeper *k)
{
    const enum log_finish state = k == NULL ? LOG_FINISHED : log_writer_finish(&k->writer);

    if (state == LOG_GIVEN_UP) {
        node_log("warning", "stopping with events that could not be written to the access log");
    }
    return state != LOG_FINISHING;
}

void log_keeper_free(struct log_keeper *k)
{
    if (k != NULL) {
        log_writer_fini(&k->writer);
        json_decref(k->name);
        free(k);
    }
}
