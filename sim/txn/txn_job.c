// SPDX-License-Identifier: Apache-2.0
#include "sim/txn/txn_job.h"

#include "client/core/core_intent.h"
#include "sim/faults/splits.h"
#include "sim/grow.h"
#include "sim/shards.h"

enum { MS = 1000000 };

static struct bytes bytes_of(const struct sim_key *key)
{
    return (struct bytes){key->b, SIM_KEY_LEN};
}

static const struct action *action_of(const struct worker *w)
{
    return &w->job.actions[w->at];
}

static uint64_t now_of(const struct worker *w)
{
    return w->run->world.now_ns;
}

static enum err submit(struct worker *w, struct core_request q)
{
    q.timeout_ms = w->job.timeout_ms;
    q.user = w->user;
    q.shard = run_shard_of_group(w->run, q.group);
    return splits_address(w->run, w->client->core, &q) ? core_submit(w->client->core, now_of(w), &q)
                                                       : ERR_UNAVAILABLE;
}

int64_t job_log_write(const struct worker *w, size_t entry, const struct action *a)
{
    /* Where a majority of clocks may lie, a key may expire at once. */
    uint64_t ttl_ns = (uint64_t)a->ttl_ms * (w->run->swarm.true_clocks_n != 0 ? MS : 1);

    if (a->kind != ACTION_APPEND) {
        txn_log_clear(w->log, entry, a->key);
    }
    return a->kind == ACTION_DELETE ? 0 : txn_log_append(w->log, entry, a->key, ttl_ns);
}

static uint8_t draw_kind(const struct worker *w, int64_t number)
{
    const bool has_kind = w->run->swarm.txn.has_kinds;
    const uint8_t kind = has_kind && number % 2 != 0 ? (uint8_t)(1 + number % VALUE_KIND_MAX) : 0;

    txn_log_set_kind(w->log, number, kind);
    return kind;
}

/* ---- scans and multi-gets ---- */

static uint32_t unread_in_group(const struct worker *w)
{
    uint32_t keys = 0;

    for (uint32_t i = 0; i < SERIAL_SEARCH_KEYS; i++) {
        struct sim_key key = job_key(i);

        keys |= (uint32_t)(run_group_of(w->run, bytes_of(&key)) == w->group) << i;
    }
    return keys & w->unread;
}

static void enter_group(struct worker *w, uint32_t group)
{
    struct sim_key low = job_key(action_of(w)->key);

    w->group = group;
    memcpy(w->low, low.b, SIM_KEY_LEN);
    w->low_n = SIM_KEY_LEN;
}

static enum err ask_for_page(struct worker *w)
{
    struct sim_key high = job_key(action_of(w)->end);
    const struct scan_ask ask = {.values = true,
                                 .versions = w->txn != NULL,
                                 .passes = w->txn == NULL,
                                 .own = w->txn != NULL ? txn_ticket(w->txn) : 0,
                                 .keys_max = (uint16_t)(1 + w->entry % 4),
                                 .bytes_max = BATCH_BYTES,
                                 .low = {w->low, w->low_n},
                                 .high = bytes_of(&high)};
    uint8_t body[SCAN_ASK_MAX];
    size_t n = scan_ask_encode(&ask, false, (struct mbytes){body, sizeof(body)});

    return submit(w,
                  (struct core_request){.op = CLIENT_SCAN, .value = {body, n}, .group = w->group});
}

/* A multi-get reads those keys of its range that are in the group of the first. */
static enum err ask_for_keys(struct worker *w)
{
    uint8_t body[2 + SERIAL_SEARCH_KEYS * (2 + SIM_KEY_LEN)];
    struct writer to = {.to = {body, sizeof(body)}};
    struct sim_key key = job_key(action_of(w)->key);

    w->group = run_group_of(w->run, bytes_of(&key));
    w->unread = unread_in_group(w);
    put_u16(&to, (uint16_t)__builtin_popcount(w->unread));
    for (uint32_t left = w->unread; left != 0; left &= left - 1) {
        key = job_key((uint32_t)__builtin_ctz(left));
        batch_item_put(&to, BATCH_MGET, &(struct batch_item){.key = bytes_of(&key)});
    }
    return submit(
        w, (struct core_request){.op = CLIENT_MGET, .value = {body, to.len}, .group = w->group});
}

static enum err begin_batch(struct worker *w)
{
    const struct action *a = action_of(w);
    enum err err = w->txn != NULL ? txn_range_open(w->txn, &w->range) : OK;

    if (err != OK) {
        return err;
    }
    w->unread = (1U << a->end) - (1U << a->key);
    w->call_ns = now_of(w);
    enter_group(w, 0);
    return a->kind == ACTION_SCAN ? ask_for_page(w) : ask_for_keys(w);
}

/* Outside of a transaction each key is read at an instant of its own (SCAN-6). Inside, the library
 * shows the transaction's own writes in place of what the page says. */
static void log_item(struct worker *w, uint32_t key, const struct batch_item *item)
{
    if ((w->unread >> key & 1) == 0) {
        run_fault(w->run, VERDICT_WRONG, "a scan lists key %u twice, or outside its range", key);
        return;
    }
    w->unread &= ~(1U << key);
    txn_log_check_kind(w->run, w->log, item->value, item->kind);
    if (w->txn == NULL) {
        size_t entry = txn_log_begin(w->run, w->log, "item", w->call_ns);

        txn_log_read(w->run, w->log, entry, key, item->value, item->tag);
        txn_log_end(w->run, w->log, entry, OK);
    } else if (!txn_log_has_written(w->log, w->entry, key)) {
        txn_log_read(w->run, w->log, w->entry, key, item->value, item->tag);
    }
}

static void take_keys(struct worker *w, struct bytes answer)
{
    struct batch_list list;
    struct batch_item item;

    CHECK(batch_list_decode(answer, BATCH_VALUES, ERR_N, &list) == OK);
    for (uint32_t left = w->unread; left != 0; left &= left - 1) {
        CHECK(batch_list_next(&list, &item));
        if (item.state == OK || item.state == ERR_NOT_FOUND) {
            log_item(w, (uint32_t)__builtin_ctz(left), &item);
        }
    }
}

/* Returns whether the scan needs another page. */
static bool take_page(struct worker *w, struct bytes answer)
{
    struct scan_page page;
    struct batch_item item;

    CHECK(scan_page_decode(answer, false, &page) == OK);
    if (w->txn != NULL) {
        txn_range_page(w->range, run_part_of_group(w->run, w->group), &page);
    }
    while (batch_list_next(&page.list, &item)) {
        CHECK(item.key.n == SIM_KEY_LEN && item.key.p[1] < SERIAL_SEARCH_KEYS);
        log_item(w, item.key.p[1], &item);
        if (w->txn != NULL) {
            txn_range_item(w->range, &item);
        }
    }
    if (page.more) {
        memcpy(w->low, page.next.p, page.next.n);
        w->low_n = page.next.n;
        return true;
    }
    for (uint32_t absent = unread_in_group(w); absent != 0; absent &= absent - 1) {
        log_item(w, (uint32_t)__builtin_ctz(absent), &(struct batch_item){0});
    }
    enter_group(w, w->group + 1);
    return w->group < run_groups(w->run);
}

/* ---- transactions ---- */

static enum err write_behind(struct worker *w, struct bytes old)
{
    const struct action *a = action_of(w);
    struct sim_key key = job_key(a->key);
    int64_t number = job_log_write(w, w->entry, a);
    struct writer value = {.to = {zeroed(old.n + sizeof(number), 1), old.n + sizeof(number)}};
    struct txn_write write = {
        .key = bytes_of(&key), .is_delete = a->kind == ACTION_DELETE, .ttl_ms = a->ttl_ms};
    enum err err;

    if (!write.is_delete) {
        put_bytes(&value, old);
        put_bytes(&value, (struct bytes){(const uint8_t *)&number, sizeof(number)});
        write.value = (struct bytes){value.to.p, value.len};
        write.kind = draw_kind(w, number);
    }
    err = txn_write(w->txn, &write);
    free(value.to.p);
    return err;
}

static bool wants_ttl(const struct worker *w)
{
    return w->run->swarm.ttl_ms_max != 0 && w->entry % 2 == 0;
}

static enum err get(struct worker *w, const struct action *a, bool is_ahead)
{
    struct sim_key key = job_key(a->key);

    /* An eager job gets each key again later, and may leave the value until then (CLI-41). */
    if (w->run->swarm.txn.window != 0 && is_ahead && (w->entry + a->key) % 3 == 0) {
        return txn_get_version(w->txn, bytes_of(&key), false, w->user);
    }
    return txn_get_any_kind(w->txn, bytes_of(&key), wants_ttl(w), w->user);
}

/* Goes on to the next action that has to wait for an answer. */
static enum err proceed(struct worker *w)
{
    for (; w->at < w->job.n; w->at++) {
        const struct action *a = action_of(w);
        enum err err;

        if (a->kind != ACTION_PUT && a->kind != ACTION_DELETE) {
            return a->kind == ACTION_SCAN ? begin_batch(w) : get(w, a, false);
        }
        err = write_behind(w, (struct bytes){0});
        if (err != OK) {
            return err;
        }
    }
    if (w->job.gives_up) {
        return ERR_CONFLICT;
    }
    txn_log_end(w->run, w->log, w->entry, ERR_INDETERMINATE); /* The client may vanish now. */
    return txn_commit(w->txn, now_of(w), w->user);
}

static enum err begin_attempt(struct worker *w)
{
    struct txn *former = w->txn;
    const struct txn_options options = {.timeout_ms = w->job.timeout_ms,
                                        .is_read_only = w->job.is_read_only,
                                        .after = former,
                                        .is_for_update = w->job.is_for_update};
    enum err err = OK;

    w->entry = txn_log_begin(w->run, w->log, former == NULL ? "txn" : "restart", now_of(w));
    w->at = w->eager_n = 0;
    CHECK(txn_begin(w->client->engine, now_of(w), &options, &w->txn) == OK);
    txn_read_near(w->txn, former == NULL && !w->job.is_repeated && !options.is_read_only &&
                              !options.is_for_update && options.timeout_ms % 2 == 0);
    if (former != NULL) {
        txn_free(former);
    }
    for (uint32_t i = 0; w->job.is_eager && err == OK && i < w->job.n; i++) {
        if (w->job.actions[i].kind == ACTION_GET || w->job.actions[i].kind == ACTION_APPEND) {
            err = get(w, &w->job.actions[i], true);
            w->eager_n++;
        }
    }
    return w->eager_n == 0 ? proceed(w) : err;
}

/* ---- jobs ---- */

static void end_attempt(struct worker *w, enum err status)
{
    txn_log_end(w->run, w->log, w->entry, status);
    while (status == ERR_CONFLICT && w->restarts_n < w->job.restarts_max) {
        w->restarts_n++;
        status = begin_attempt(w);
        if (status == OK) {
            return;
        }
        txn_log_end(w->run, w->log, w->entry, status);
    }
    if (w->txn != NULL) {
        w->run->commits_n += status == OK;
        txn_free(w->txn);
    }
    w->status = status;
    w->is_busy = false;
}

static void end_if_failed(struct worker *w, enum err err)
{
    if (err != OK) {
        end_attempt(w, err);
    }
}

static enum err begin_plain(struct worker *w)
{
    const struct action *a = action_of(w);
    struct sim_key key = job_key(a->key);
    struct core_request q = {.op = CLIENT_GET, .key = bytes_of(&key), .terms.ttl_ms = a->ttl_ms};
    int64_t number;

    w->entry = txn_log_begin(w->run, w->log, "plain", now_of(w));
    if (a->kind < ACTION_APPEND) {
        q.terms.flags = w->run->swarm.txn.has_kinds && w->entry % 4 != 0 ? CLIENT_ANY_KIND : 0;
        return a->kind == ACTION_GET ? submit(w, q) : begin_batch(w);
    }
    number = job_log_write(w, w->entry, a);
    txn_log_end(w->run, w->log, w->entry, ERR_INDETERMINATE); /* The client may vanish now. */
    q.op = a->kind == ACTION_DELETE ? CLIENT_DELETE : CLIENT_PUT;
    if (a->kind != ACTION_DELETE) {
        q.value = (struct bytes){(const uint8_t *)&number, sizeof(number)};
    }
    if (a->kind == ACTION_APPEND) {
        q.op = CLIENT_RMW;
        q.rmw = CLIENT_RMW_APPEND;
    } else if (a->kind == ACTION_PUT) {
        q.terms.kind = draw_kind(w, number);
    }
    return submit(w, q);
}

void job_start(struct worker *w)
{
    w->is_busy = true;
    w->txn = NULL;
    w->restarts_n = w->at = 0;
    end_if_failed(w, w->job.is_plain ? begin_plain(w) : begin_attempt(w));
}

void job_on_event(struct worker *w, const struct txn_event *e)
{
    enum err err = OK;

    if (e->kind == TXN_ENDED || (e->status != OK && e->status != ERR_NOT_FOUND)) {
        end_attempt(w, e->status);
        return;
    }
    if (w->eager_n != 0) {
        w->eager_n--; /* Its action will get the key again, from the engine's memory. */
    } else {
        txn_log_read(w->run, w->log, w->entry, action_of(w)->key, e->value, e->version);
        txn_log_check_kind(w->run, w->log, e->value, e->value_kind);
        if (wants_ttl(w)) {
            txn_log_check_ttl(w->run, w->log, w->entry, e->ttl_ms != 0);
        }
        err = action_of(w)->kind == ACTION_APPEND ? write_behind(w, e->value) : OK;
        w->at++;
    }
    end_if_failed(w, err == OK && w->eager_n == 0 ? proceed(w) : err);
}

void job_on_completion(struct worker *w, const struct core_completion *done)
{
    const struct action *a = action_of(w);
    struct sim_key low = job_key(a->key), high = job_key(a->end);

    if (a->kind == ACTION_GET && (done->status == OK || done->status == ERR_NOT_FOUND)) {
        txn_log_read(w->run, w->log, w->entry, a->key, done->value, done->tag);
        txn_log_check_kind(w->run, w->log, done->value, done->kind);
        end_attempt(w, OK);
    } else if (done->status != OK || a->kind >= ACTION_APPEND) {
        end_attempt(w, done->status);
    } else if (a->kind == ACTION_MGET) {
        take_keys(w, done->value);
        end_attempt(w, OK);
    } else if (take_page(w, done->value)) {
        end_if_failed(w, ask_for_page(w));
    } else if (w->txn == NULL) {
        end_attempt(w, OK);
    } else {
        txn_range_cover(w->range, bytes_of(&low), bytes_of(&high));
        w->at++;
        end_if_failed(w, proceed(w));
    }
}
