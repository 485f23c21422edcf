// SPDX-License-Identifier: Apache-2.0
/*
 * QRM-7: the state as it travels between members of the CAS. Rows travel sealed as they are stored,
 * so that all members have the same digests, names and marks.
 *
 *   copy   = u8 is_whole, the digest of the result, record...
 *   record = text table, text id, u64 version, u32 n, n bytes
 *
 * A record without bytes removes its row. Each commit ends with the record of the head.
 */
#include "trusted/cas/store/cas_store_internal.h"

#include "common/codec.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/ct.h"

#include <stdlib.h>

bool cas_record_write(FILE *to, const struct cas_row *sealed, uint64_t version)
{
    uint8_t head[2 + CAS_TABLE_LEN + CAS_ROW_ID_LEN + 12];
    struct writer w = {.to = {head, sizeof(head)}};
    size_t n = 0;

    put_u8(&w, (uint8_t)strlen(sealed->table));
    put_bytes(&w, (struct bytes){(const uint8_t *)sealed->table, strlen(sealed->table)});
    put_u8(&w, (uint8_t)strlen(sealed->id));
    put_bytes(&w, (struct bytes){(const uint8_t *)sealed->id, strlen(sealed->id)});
    put_u64(&w, version);
    put_u32(&w, (uint32_t)sealed->value.n);
    return writer_done(&w, &n) && fwrite(head, n, 1, to) == 1 &&
           (sealed->value.n == 0 || fwrite(sealed->value.p, sealed->value.n, 1, to) == 1);
}

static void get_text(struct reader *r, char *to, size_t room)
{
    size_t n = get_u8(r);

    r->failed |= n >= room;
    get_array(r, (uint8_t *)to, r->failed ? 0 : n);
}

static bool read_record(struct reader *r, struct cas_row *ret, uint64_t *ret_version)
{
    *ret = (struct cas_row){0};
    get_text(r, ret->table, sizeof(ret->table));
    get_text(r, ret->id, sizeof(ret->id));
    *ret_version = get_u64(r);
    ret->value = get_bytes(r, get_u32(r));
    return !r->failed && (ret->value.n == 0 || ret->value.n >= CAS_ROW_OVERHEAD);
}

void cas_recent_add(struct cas_store *s, struct bytes records)
{
    struct cas_recent *r = &s->recent[s->version % CAS_RECENT_MAX];

    free(r->p);
    *r = (struct cas_recent){.p = malloc(records.n), .n = records.n};
    if (r->p != NULL) { /* otherwise whoever lacks this commit gets the whole state */
        r->version = s->version;
        memcpy(r->p, records.p, records.n);
    }
}

void cas_recent_clear(struct cas_store *s)
{
    for (size_t i = 0; i < CAS_RECENT_MAX; i++) {
        free(s->recent[i].p);
        s->recent[i] = (struct cas_recent){0};
    }
}

/* ---- giving ---- */

static bool has_commits_since(const struct cas_store *s, uint64_t version, const uint8_t *mark)
{
    bool has = version / CAS_LINE == s->version / CAS_LINE &&
               cas_store_seen(s, version, mark) == CAS_SEEN_OURS;

    for (uint64_t v = version + 1; has && v <= s->version; v++) {
        has = s->recent[v % CAS_RECENT_MAX].version == v;
    }
    return has && version >= s->history.first;
}

static enum err write_row(struct cas_check *c, sqlite3_stmt *q, struct explain *why)
{
    struct cas_row row = {0};
    uint64_t version = 0;

    (void)why;
    return cas_row_found(q, &row, &version) && cas_record_write(c->ctx, &row, version) ? OK
                                                                                       : ERR_IO;
}

enum err cas_store_export(struct cas_store *s, uint64_t version,
                          const uint8_t mark[static CAS_MARK_LEN], struct mbytes *ret)
{
    bool is_whole = !has_commits_since(s, version, mark);
    char *p = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&p, &n);
    bool good =
        f != NULL && fputc(is_whole, f) != EOF && fwrite(s->digest.now, SHA256_LEN, 1, f) == 1;
    struct explain why;

    if (good && is_whole) {
        good = cas_read_rows(&(struct cas_check){.s = s, .ctx = f},
                             CAS_SELECT "WHERE NOT " CAS_IS_PROMISE, write_row, &why) == OK;
    }
    for (uint64_t v = version + 1; good && !is_whole && v <= s->version; v++) {
        const struct cas_recent *r = &s->recent[v % CAS_RECENT_MAX];

        good = fwrite(r->p, r->n, 1, f) == 1;
    }
    if (f == NULL || fclose(f) != 0 || !good) {
        free(p);
        return ERR_IO;
    }
    *ret = (struct mbytes){(uint8_t *)p, n};
    return OK;
}

/* ---- taking ---- */

/* The head must name the state that its commit has made of ours. */
static bool follow_head(struct cas_store *s, const struct cas_row *head, uint64_t version)
{
    uint8_t name[SHA256_LEN];
    size_t n = 0;
    uint8_t *value = cas_row_open(s, head, version, &n);
    bool good;

    cas_history_next(s, s->version + 1, s->digest.now, name);
    good = value != NULL && n == CAS_HEAD_LEN &&
           ct_equal(value + CAS_OLD_HEAD_LEN, name, SHA256_LEN) && cas_history_reserve(&s->history);
    if (good) {
        memcpy(s->history.name[s->history.n++], name, sizeof(name));
        s->version++;
    }
    free(value);
    return good;
}

static bool take_records(struct cas_store *s, struct reader *r, bool is_whole)
{
    const uint8_t *commit = r->rest.p;
    struct cas_row row;
    uint64_t version;
    size_t dropped = 0; /* names that this commit has removed, CAS-90 */

    while (r->rest.n > 0) {
        if (!read_record(r, &row, &version) ||
            !cas_row_store(s, &row, version, is_whole ? NULL : &s->digest)) {
            return false;
        }
        dropped += row.value.n == 0 && strcmp(row.table, CAS_HISTORY_TABLE) == 0;
        if (!is_whole && strcmp(row.table, CAS_HEAD_TABLE) == 0) {
            if (!follow_head(s, &row, version) || dropped >= s->history.n) {
                return false;
            }
            cas_history_drop(&s->history, dropped);
            dropped = 0;
            cas_recent_add(s, (struct bytes){commit, (size_t)(r->rest.p - commit)});
            commit = r->rest.p;
        }
    }
    return is_whole || commit == r->rest.p;
}

enum err cas_store_import(struct cas_store *s, struct bytes copy, struct explain *why)
{
    struct reader r = {.rest = copy};
    bool is_whole = get_u8(&r) != 0;
    struct bytes digest = get_bytes(&r, SHA256_LEN);
    bool good = !s->broken && !r.failed && cas_sql_run(s, "BEGIN IMMEDIATE") &&
                (!is_whole || cas_sql_run(s, CAS_DELETE_ALL)) && take_records(s, &r, is_whole);

    s->broken = true; /* until memory and disk agree again */
    if (good && is_whole) {
        cas_recent_clear(s);
        TRY(cas_store_adopt(s, why));
    }
    if (!good || !ct_equal(digest.p, s->digest.now, SHA256_LEN) || !cas_sql_run(s, "COMMIT")) {
        return cas_sql_error(s, "the leader's state cannot be stored", why);
    }
    TRY(cas_anchor_write(s, why));
    s->broken = false;
    return OK;
}
