// SPDX-License-Identifier: Apache-2.0
/* A scan as a transaction sees it: with its own writes merged in, and with every key that has
 * passed shown to the range that the commit validates (TXN-9). A snapshot is such a transaction. */
#include "client/scan/scan_view.h"

#include "client/status.h"
#include "client/txn/transaction.h"
#include "trusted/wire/key_space.h"

#include <stdlib.h>

static int compare_writes(const void *x, const void *y)
{
    return bytes_compare(((const struct txn_write *)x)->key, ((const struct txn_write *)y)->key);
}

/* The bound between the keys that have passed and the others. */
static struct bytes behind_last(struct avo_scan *s)
{
    s->last[s->last_n] = 0;
    return (struct bytes){s->last, s->last_n + (s->down ? 0U : 1U)};
}

static enum avo_status attach(struct avo_scan *s, struct avo_txn *t)
{
    uint32_t n = txn_list_writes(t->life, NULL);
    struct scan_view *v = calloc(1, sizeof(*v) + n * sizeof(struct txn_write));

    if (v == NULL || txn_range_open(t->life, &v->range) != OK) {
        free(v);
        return client_refuse(s->client, AVO_NO_MEMORY, "scan: this process is out of memory");
    }
    if (s->spaces) {
        txn_range_take_spaces(v->range);
    }
    v->low = (struct bytes){s->low, s->low_n};
    v->high = (struct bytes){s->high, s->high_n};
    if (s->last_n != 0) {
        *(s->down ? &v->high : &v->low) = (struct bytes){v->cursor, behind_last(s).n};
        memcpy(v->cursor, s->last, sizeof(v->cursor));
    }
    (void)txn_list_writes(t->life, v->writes);
    for (uint32_t i = 0; i < n; i++) {
        if (bytes_compare(v->writes[i].key, v->low) >= 0 &&
            (s->spaces || key_space_of(v->writes[i].key) == 0) &&
            (v->high.n == 0 || bytes_compare(v->writes[i].key, v->high) < 0)) {
            v->writes[v->writes_n++] = v->writes[i];
        }
    }
    qsort(v->writes, v->writes_n, sizeof(struct txn_write), compare_writes);
    v->txn = t;
    v->next = t->views;
    t->views = s->view = v;
    return AVO_OK;
}

enum avo_status scan_view_snapshot(struct avo_scan *s)
{
    struct avo_txn *t;
    enum avo_status status = avo_txn_begin(s->client, AVO_TXN_READ_ONLY, &t);

    status = status == AVO_OK ? attach(s, t) : status;
    if (status != AVO_OK) {
        avo_txn_free(t);
        return status;
    }
    s->view->is_snapshot = true;
    return AVO_OK;
}

/* The transaction is to say what its scan has said. */
static enum avo_status spoil(struct avo_txn *t, enum avo_status status)
{
    enum err why = OK;

    while (why < ERR_N && status_of(why) != status) {
        why++;
    }
    return transaction_spoil(t, why);
}

AVO_API enum avo_status avo_txn_scan(struct avo_txn *t, const struct avo_scan_options *options,
                                     struct avo_scan **ret_scan)
{
    struct avo_scan_options o = {0};
    enum avo_status status = transaction_admit(t);

    CLEAR_OUT(ret_scan);
    if (status != AVO_OK) {
        return status;
    }
    if (options != NULL) {
        o = *options;
        o.flags &= ~(uint32_t)AVO_SCAN_SNAPSHOT; /* The commit sees to that. */
    }
    status = avo_scan_open(t->client, &o, ret_scan);
    if (status == AVO_OK && ret_scan != NULL && attach(*ret_scan, t) != AVO_OK) {
        avo_scan_close(*ret_scan);
        *ret_scan = NULL;
        status = AVO_NO_MEMORY;
    }
    return status == AVO_OK ? status : spoil(t, status);
}

void scan_view_close(struct scan_view *v)
{
    if (v != NULL && v->is_snapshot) {
        avo_txn_free(v->txn);
    } else if (v != NULL && v->txn != NULL) {
        struct scan_view **at = &v->txn->views;

        while (*at != v) {
            at = &(*at)->next;
        }
        *at = v->next;
    }
    free(v);
}

uint64_t scan_view_ticket(const struct scan_view *v)
{
    return v == NULL || v->txn == NULL ? 0 : txn_ticket(v->txn->life);
}

void scan_view_page(struct scan_view *v, uint32_t part, const struct scan_page *page)
{
    if (v != NULL && v->txn != NULL) {
        txn_range_page(v->range, part, page);
    }
}

/* Passes the first of the stream's key and the next own write. False: there is neither. */
static bool pass(struct avo_scan *s, struct stream *t, struct batch_item *ret)
{
    struct scan_view *v = s->view;
    const struct txn_write *w = NULL;
    int order = t == NULL ? 1 : -1;

    if (v->written < v->writes_n) {
        w = &v->writes[s->down ? v->writes_n - 1 - v->written : v->written];
    }
    if (t != NULL && w != NULL) {
        order = s->down ? bytes_compare(w->key, t->item.key) : bytes_compare(t->item.key, w->key);
    }
    if (order <= 0) {
        txn_range_item(v->range, &t->item);
        t->has_item = false;
        *ret = t->item;
    }
    if (order >= 0 && w != NULL) {
        v->written++;
        *ret =
            (struct batch_item){.state = w->is_delete ? BATCH_TOMBSTONE : BATCH_LIVE,
                                .key = w->key,
                                .kind = w->kind,
                                .value = s->values ? w->value : (struct bytes){0},
                                .ttl_ms = w->keeps_ttl && order == 0 ? t->item.ttl_ms : w->ttl_ms};
    }
    return t != NULL || w != NULL;
}

static enum avo_status next_key(struct avo_scan *s, struct avo_entry *ret, uint64_t until_ns)
{
    struct scan_view *v = s->view;
    struct batch_item item = {.state = BATCH_TOMBSTONE};

    while (item.state == BATCH_TOMBSTONE) {
        enum avo_status status;
        struct stream *t = scan_peek(s, until_ns, &status);

        if (t == NULL && status != AVO_NOT_FOUND) {
            return status;
        }
        if (!pass(s, t, &item)) {
            txn_range_cover(v->range, v->low, v->high);
            s->left = 0;
            return AVO_NOT_FOUND;
        }
        scan_hand_out(s, &item, ret);
        txn_range_cover(v->range, s->down ? behind_last(s) : v->low,
                        s->down ? v->high : behind_last(s));
    }
    return AVO_OK;
}

enum avo_status scan_view_next(struct avo_scan *s, struct avo_entry *ret, uint64_t until_ns)
{
    struct scan_view *v = s->view;
    enum avo_status status;

    if (v->txn == NULL) {
        return client_refuse(s->client, AVO_USAGE, "scan: its transaction was restarted or freed");
    }
    status = v->is_snapshot ? AVO_OK : transaction_admit(v->txn);
    if (status != AVO_OK) {
        return status;
    }
    status = s->left == 0 ? AVO_NOT_FOUND : next_key(s, ret, until_ns);
    if (status == AVO_OK || status == AVO_BUSY) {
        return status;
    }
    if (!v->is_snapshot) {
        return status == AVO_NOT_FOUND ? status : spoil(v->txn, status);
    }
    status = status == AVO_NOT_FOUND ? transaction_commit(v->txn, until_ns) : status;
    if (status == AVO_CONFLICT) {
        return client_refuse(s->client, status,
                             "scan: keys of the range were written meanwhile, so this was no "
                             "snapshot; try again");
    }
    return status == AVO_OK ? AVO_NOT_FOUND : status;
}
