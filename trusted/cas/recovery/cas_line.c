// SPDX-License-Identifier: Apache-2.0
/* QRM-24 to QRM-26: the first state of a new line, made of the newest that a recovery has found. */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

void cas_line_mark(const struct cas *c, const struct cas_line *l,
                   char ret[static 2 * CAS_MARK_LEN + 1])
{
    uint8_t mark[CAS_MARK_LEN];

    cas_store_line_mark(c->store, l->number, l->name, mark);
    (void)hex_encode(mark, sizeof(mark), ret);
}

bool cas_line_has_missed(const struct cas *c, uint64_t ours, uint64_t seen)
{
    return c->alone_from != 0 && seen > c->alone_from && seen / CAS_LINE < ours / CAS_LINE;
}

/* Every incarnation may have been given away unseen, so none of them is given to anybody again. */
static void put_claims(struct cas *c, const struct cluster *base, struct cas_batch *b)
{
    for (uint32_t i = 0; cas_vacancies(c) == 0 && i < base->members_n; i++) {
        const struct cas_claim unknown = {.incarnation = base->members[i].incarnation};
        const struct cas_claim *known = cas_find_claim(c, unknown.incarnation);

        cas_put_claim(b, known == NULL ? &unknown : known);
    }
}

/* QRM-31: like any guest, we inherit the zone of the seat that had our address. */
static void inherit_zone(const struct cas *c, struct cas_batch *b)
{
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        const char *zone = cas_zone_of_seat(c, &c->seats.at[i].id);

        if (strcmp(c->seats.at[i].address, c->self.address) == 0 && zone[0] != '\0') {
            json_t *request = json_pack("{s:s}", "zone", zone);

            json_decref(cas_zones_take_seat(c, &c->self.seat, request, b));
            json_decref(request);
            return;
        }
    }
}

/* We count alone. The others stand by, and get votes again if they turn up. */
static void put_seats(const struct cas *c, struct cas_batch *b)
{
    struct cas_seats s = {.at[0] = {.id = c->self.seat, .counts = true}};
    int n = 1;

    memcpy(s.at[0].address, c->self.address, CAS_SEAT_ADDRESS_MAX);
    for (int i = 0; i < CAS_SEATS_MAX && n < CAS_SEATS_MAX; i++) {
        const struct cas_seat *was = &c->seats.at[i];

        if (was->id.hex[0] != '\0' && !was->leaves && !cas_id_is(&was->id, &c->self.seat)) {
            s.at[n].id = was->id;
            memcpy(s.at[n++].address, was->address, CAS_SEAT_ADDRESS_MAX);
        }
    }
    if (cas_seats_taken(&c->seats) != 0) {
        cas_seats_put(b, &s);
    }
}

static enum err put_changes(struct cas *c, const struct cas_line *l, uint64_t now_s,
                            struct cas_batch *b, struct explain *why)
{
    static const uint8_t nobody[EVIDENCE_KEY_HASH_LEN];
    bool has_heir = memcmp(l->owner, nobody, sizeof(nobody)) != 0;
    uint64_t from = field_unsigned(l->core, "version");
    char *yaml = NULL, *signature = NULL, owner[2 * EVIDENCE_KEY_HASH_LEN + 1];
    struct config_register next = c->reg;

    TRY(register_resume(&next, &l->base, l->number, why));
    TRY(cas_sign_cluster(&c->ca, register_latest(&next), &yaml, &signature, why));
    cas_put_register(b, &next);
    cas_put_epoch(b, yaml, signature);
    free(yaml);
    free(signature);
    put_claims(c, &l->base, b);
    put_seats(c, b);
    inherit_zone(c, b);
    (void)hex_encode(has_heir ? l->owner : c->owner_hash, sizeof(nobody), owner);
    cas_batch_put(b, "meta", "owner", json_pack("{s:s}", "key", owner));
    cas_batch_put(b, "meta", "line",
                  json_pack("{s:I,s:I}", "alone_from", (json_int_t)(l->is_alone ? from : 0), "from",
                            (json_int_t)from));
    cas_batch_audit(b, now_s, "recover", l->by,
                    "line %" PRIu64 " follows state version %" PRIu64 " and epoch %" PRIu64
                    ", %s; the owner's key is %.16s",
                    l->number, from, l->base.epoch,
                    l->is_alone ? "WITHOUT a majority of the nodes: a fork is possible"
                                : "witnessed by a majority of the nodes",
                    owner);
    return b->failed ? ERR_IO : OK;
}

/* ---- the audit log ---- */

struct log {
    json_t *rows;
    char last[24]; /* the one entry that a core has */
    bool is_whole;
};

static enum err keep_entry(void *ctx, const struct cas_row *row)
{
    struct log *log = ctx;
    const char *last = field_text(json_object_get(log->rows, "audit"), log->last);

    if (strcmp(row->table, "audit") != 0) {
        return OK;
    }
    log->is_whole |= row->value.n == strlen(last) && memcmp(row->value.p, last, row->value.n) == 0;
    return strcmp(row->id, log->last) < 0 ? cas_annex_enter(log->rows, row) : OK;
}

/* The entries of the copy stay. If it does not have the newest one, that one says so. */
static enum err keep_log(const struct cas *c, json_t *rows, struct cas_batch *b,
                         struct explain *why)
{
    struct log log = {.rows = rows};
    json_t *entry;

    (void)snprintf(log.last, sizeof(log.last), "%020" PRIu64, c->audit_n);
    TRY(cas_store_version(c->store) == 0 ? OK : cas_store_read(c->store, keep_entry, &log, why));
    if (!log.is_whole) {
        entry = json_loads(field_text(json_object_get(rows, "audit"), log.last), 0, NULL);
        b->failed |= json_object_set_new(entry, "after_gap", json_true()) != 0;
        cas_batch_put(b, "audit", log.last, entry);
    }
    return OK;
}

enum err cas_line_begin(struct cas *c, const struct cas_line *l, uint64_t now_s,
                        struct explain *why)
{
    struct cas_rows all = {0};
    struct cas_batch b;
    json_t *rows;
    enum err err;

    if (c->cluster.level == 0) {
        explain(why, "this state is of release 0.1, whose nodes keep nothing for a recovery; only "
                     "the newest copy of the state brings its CAS back");
        return ERR_POLICY;
    }
    explain(why, "out of memory");
    rows = json_deep_copy(json_object_get(l->core, "rows"));
    (void)json_object_del(rows, "claim");
    cas_batch_start(c, &b);
    err = keep_log(c, rows, &b, why);
    err = err == OK ? put_changes(c, l, now_s, &b, why) : err;
    for (size_t i = 0; err == OK && i < b.n; i++) {
        err = cas_annex_enter(rows, &b.row[i]);
    }
    err = err == OK ? cas_annex_each(rows, cas_rows_append, &all) : err;
    err = err == OK ? cas_store_begin_line(c->store, l->number, l->name, all.row, all.n, why) : err;
    free(all.row);
    cas_batch_free(&b);
    json_decref(rows);
    return err;
}
