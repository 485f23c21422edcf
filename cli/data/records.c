// SPDX-License-Identifier: Apache-2.0
/* Tells the format of a file of records, and reads it twice. */
#include "admin/backup/scratch.h"
#include "admin/utf.h"
#include "cli/data/records_internal.h"
#include "common/arithmetic.h"
#include "common/limits.h"
#include "os/clock.h"
#include "trusted/wire/key_space.h"

#include <inttypes.h>

bool records_options_name_table(const struct records_options *o)
{
    return o->format == RECORDS_CSV || o->format == RECORDS_TSV || o->separator != 0 || o->header ||
           o->no_header || o->columns[COLUMN_KEY] != 0;
}

/* ---- the format ---- */

static bool names_separator(struct bytes line)
{
    return line.n == 5 && memcmp(line.p, "sep=", 4) == 0;
}

/* NOT_FOUND: the line is Excel's "sep=;", and no row. */
static enum err begin_table(struct records *r, struct bytes first, struct explain *why)
{
    const struct records_options *o = &r->options;
    const unsigned found = cells_separators(first);
    const bool is_named = names_separator(first);
    /* A file that is called TSV, but has no tab between key and value, may have commas. */
    const bool is_tsv =
        o->format == RECORDS_TSV &&
        (r->has_tabs || (o->columns[COLUMN_KEY] == 1 && o->columns[COLUMN_VALUE] == 1));

    r->format = RECORDS_CSV;
    if (o->separator != 0 || is_named) {
        r->cells.separator = o->separator != 0 ? o->separator : first.p[4];
    } else if (is_tsv || (o->format == RECORDS_AUTO && (found & CELLS_TAB))) {
        r->cells.separator = '\t';
    } else if ((found & CELLS_COMMA) && (found & CELLS_SEMICOLON)) {
        return records_fault(why, "both commas and semicolons may separate its cells; give "
                                  "--separator , or --separator ';'");
    } else {
        r->cells.separator = (found & CELLS_SEMICOLON) ? ';' : ',';
    }
    return is_named ? ERR_NOT_FOUND : OK;
}

static enum records_format guess_format(struct bytes first)
{
    size_t i = 0;

    if (memchr(first.p, '\t', first.n) != NULL) {
        return records_is_json(first) ? RECORDS_JSON : RECORDS_PLAIN;
    }
    while (i + 1 < first.n && (first.p[i] == ' ' || first.p[i] == '[')) {
        i++;
    }
    if (first.p[i] == '{' || first.p[i] == '[') {
        return RECORDS_JSON;
    }
    return cells_separators(first) != 0 || names_separator(first) ? RECORDS_CSV : RECORDS_PLAIN;
}

/* `l` is not empty, and has its CR. */
static enum err begin(struct records *r, const struct line *l, struct explain *why)
{
    const struct records_options *o = &r->options;
    const struct bytes first = {l->p, l->n - (l->p[l->n - 1] == '\r')};

    if (r->lines.is_array) {
        r->format = RECORDS_JSON;
        return OK;
    }
    if (records_options_name_table(o)) {
        return begin_table(r, first, why);
    }
    r->format = o->raw ? RECORDS_PLAIN : o->format;
    if (r->format == RECORDS_EXPORT) {
        r->cells.separator = '\t';
        r->cells.ignores_quotes = true;
        (void)records_begin_export(r, l);
    }
    if (r->format != RECORDS_AUTO) {
        return OK;
    }
    if (records_begin_export(r, l)) {
        r->format = RECORDS_EXPORT;
    } else {
        r->format = r->has_titles ? RECORDS_CSV : guess_format(first);
    }
    return r->format == RECORDS_CSV ? begin_table(r, first, why) : OK;
}

/* ---- one line ---- */

/* Nothing at all, or what editors and spreadsheets leave of rows without anything in them. A key of
 * spaces with its tab is a record. */
static bool is_empty_row(const struct line *l)
{
    size_t i = 0;

    while (i < l->n && (l->p[i] == ' ' || l->p[i] == '\r')) {
        i++;
    }
    while (i < l->n && l->p[0] == '\t' && (l->p[i] == ' ' || l->p[i] == '\t' || l->p[i] == '\r')) {
        i++;
    }
    return i == l->n;
}

static enum err take_plain(const struct records *r, struct line *l, struct record *ret,
                           struct explain *why)
{
    const bool has_cr = !r->options.raw && l->p[l->n - 1] == '\r';
    const uint8_t *tab = memchr(l->p, '\t', l->n);

    l->n -= has_cr;
    if (tab == NULL && memchr(l->p, '\0', l->n) != NULL) {
        return records_fault(why, "no tab between key and value, but zero bytes: is it UTF-16 "
                                  "without a mark, or a workbook? Save it as CSV in UTF-8");
    }
    if (tab == NULL && r->options.format == RECORDS_AUTO && !r->options.raw && r->position == 0) {
        return records_fault(why, "this is no record, because no tab, comma or semicolon separates "
                                  "key and value; delete it if it is a title or a comment, or give "
                                  "--separator. A file of Redis commands is for redis-cli --pipe");
    }
    if (tab == NULL) {
        return records_fault(why, "no tab between key and value: a line is KEY<tab>VALUE; for a "
                                  "spreadsheet's table give --format tsv or --separator, and "
                                  "delete any title above it");
    }
    ret->key = l->p;
    ret->key_len = (size_t)(tab - l->p);
    ret->value = tab + 1;
    ret->value_len = l->n - ret->key_len - 1;
    return OK;
}

static enum err take_row(struct records *r, const struct line *l, struct record *ret,
                         struct explain *why)
{
    const struct bytes line = {l->p, l->n - (l->n > 0 && l->p[l->n - 1] == '\r')};
    enum err err;

    /* Files that were joined may each begin with Excel's line. */
    if (r->format == RECORDS_CSV && r->cells.state != CELL_QUOTED && names_separator(line) &&
        line.p[4] == r->cells.separator) {
        return ERR_NOT_FOUND;
    }
    err = cells_add_line(&r->cells, (struct bytes){l->p, l->n}, why);
    if (err == ERR_BUSY || (err == OK && r->cells.filled == 0)) {
        return ERR_NOT_FOUND;
    }
    TRY(err);
    return r->format == RECORDS_EXPORT ? records_take_export(r, ret, why)
                                       : records_take_table(r, ret, why);
}

static enum err check_sizes(const struct record *r, struct explain *why)
{
    if (r->key_len == 0 || r->key_len > KEY_MAX) {
        explain(why, "a key has 1 to %d bytes, this one has %zu", KEY_MAX, r->key_len);
        return ERR_MALFORMED;
    }
    if (r->value_len > VALUE_MAX) {
        explain(why, "the value has %zu bytes, the most that any cluster takes is %d", r->value_len,
                VALUE_MAX);
        return ERR_MALFORMED;
    }
    return OK;
}

/* NOT_FOUND: the line completes no record. */
static enum err take(struct records *r, struct line *l, struct record *ret, struct explain *why)
{
    if (r->cells.state != CELL_QUOTED) {
        r->row_line = l->number;
        /* Files that were joined have a byte-order mark at the start of each. */
        if (!r->options.raw && r->format != RECORDS_EXPORT && utf_mark_of(l->p, l->n) == UTF_8) {
            l->p += 3;
            l->n -= 3;
        }
        if (is_empty_row(l) || l->number <= r->preamble_lines ||
            (r->format == RECORDS_JSON && records_is_comment((struct bytes){l->p, l->n}))) {
            return ERR_NOT_FOUND;
        }
    }
    if (r->format == RECORDS_AUTO) {
        TRY(begin(r, l, why));
    }
    *ret = (struct record){.line = r->row_line};
    TRY(r->format == RECORDS_PLAIN  ? take_plain(r, l, ret, why)
        : r->format == RECORDS_JSON ? records_take_json(r, (struct bytes){l->p, l->n}, ret, why)
                                    : take_row(r, l, ret, why));
    r->position++;
    return check_sizes(ret, why);
}

/* ---- the two readings ---- */

/* Puts the place before what is wrong there. */
static enum err blame(const struct records *r, uint64_t line, struct explain *why, enum err err)
{
    struct explain what = *why;

    if (line == 0) {
        explain(why, "%s: %s", r->name, what.text);
    } else {
        explain(why, "%s, line %" PRIu64 ": %s", r->name, line, what.text);
    }
    return err;
}

/* NOT_FOUND if the file may end here. */
static enum err end(const struct records *r, struct explain *why)
{
    if (r->cells.state == CELL_QUOTED) {
        return blame(r, r->row_line, why,
                     records_fault(why, "a quote opens a cell, and none closes it"));
    }
    return records_end_export(r, why) == OK ? ERR_NOT_FOUND : blame(r, 0, why, ERR_MALFORMED);
}

/* `survey` may be NULL. */
static enum err next(struct records *r, struct survey *survey, struct record *ret,
                     struct explain *why)
{
    for (;;) {
        struct line l;
        enum err err = lines_next(&r->lines, &l, why);
        bool has_cr;

        if (err != OK) {
            return err == ERR_NOT_FOUND ? end(r, why) : blame(r, 0, why, err);
        }
        has_cr = l.n > 0 && l.p[l.n - 1] == '\r';
        err = take(r, &l, ret, why);
        if (err == OK && survey != NULL) {
            survey_add(survey, r, ret, &l, has_cr);
        }
        if (err != ERR_NOT_FOUND) {
            return err == OK ? OK : blame(r, r->row_line, why, err);
        }
    }
}

/* Shortens the time to live so that it ends by the record's date. Returns false if that has passed.
 * The time to live stays a limit, in case this clock is behind the one that wrote the date. */
static bool apply_date(struct record *r)
{
    const uint64_t now_ms = r->expires_at_ms == 0 ? 0 : clock_wall_ms();

    if (r->expires_at_ms > now_ms) {
        r->ttl_ms = lesser(r->ttl_ms == 0 ? UINT64_MAX : r->ttl_ms, r->expires_at_ms - now_ms);
    }
    return r->expires_at_ms == 0 || r->expires_at_ms > now_ms;
}

static bool is_replaced_by_expired(struct records *r, const struct record *record)
{
    struct stored_record later;
    uint32_t index;

    return record_spool_find(&r->expired, (struct bytes){record->key, record->key_len}, &index) &&
           record_spool_get(&r->expired, index, &later) && later.expires_ms > r->position;
}

static enum err check_spool(const struct records *r, struct explain *why)
{
    return record_spool_status(&r->expired, why) == AVO_OK ? OK : blame(r, 0, why, ERR_FULL);
}

enum err records_next(struct records *r, struct record *ret, struct explain *why)
{
    for (;; r->expired_n++) {
        TRY(next(r, NULL, ret, why));
        if (apply_date(ret) && !is_replaced_by_expired(r, ret)) {
            return check_spool(r, why);
        }
    }
}

static enum err judge(struct records *r, struct survey *s, struct records_judgement *to,
                      struct explain *why)
{
    struct record record = {0};
    uint64_t line = 0;
    enum err err;

    while ((err = next(r, s, &record, why)) == OK) {
        to->n++;
        if (!apply_date(&record)) {
            record_spool_add(&r->expired, &(struct stored_record){{record.key, record.key_len},
                                                                  .expires_ms = r->position});
        }
        to->needs_level_8 |= stored_needs_level_8(&(struct stored_record){
            {record.key, record.key_len}, {record.value, record.value_len}, .kind = record.kind});
        if (record.value_len > to->longest) {
            to->longest = record.value_len;
            to->longest_line = record.line;
        }
    }
    if (err != ERR_NOT_FOUND) {
        return err;
    }
    TRY(check_spool(r, why));
    err = survey_judge(s, r, to, &line, why);
    return err == OK ? OK : blame(r, line, why, err);
}

void records_rewind(struct records *r)
{
    cells_free(&r->cells);
    cells_free(&r->header);
    r->format = RECORDS_AUTO;
    r->is_open = false;
    r->n = r->rows_n = r->position = r->expired_n = 0;
    lines_rewind(&r->lines);
}

enum err records_open(const char *path, const struct records_options *o, struct records *ret,
                      struct records_judgement *ret_judgement, struct explain *why)
{
    struct survey survey = {0};
    uint64_t line = 0;
    enum err err;

    *ret = (struct records){.name = strcmp(path, "-") == 0 ? "standard input" : path,
                            .options = *o,
                            .expired.create_file = scratch_open};
    *ret_judgement = (struct records_judgement){0};
    err = lines_open(path, o->raw, &ret->lines, why);
    if (err == OK && o->encoding != NULL) {
        err = lines_set_encoding(&ret->lines, o->encoding, why);
    }
    if (err == OK && !o->raw) {
        err = lines_find_form(&ret->lines,
                              !records_options_name_table(o) &&
                                  (o->format == RECORDS_AUTO || o->format == RECORDS_JSON),
                              why);
    }
    if (err == OK && !o->raw && !ret->lines.is_array) {
        records_look_ahead(ret);
    }
    if (err == OK && !o->raw && !ret->lines.is_array && o->format == RECORDS_AUTO &&
        !records_options_name_table(o) && ret->preamble_lines == 0) {
        err = records_refuse_commands(ret, &line, why);
    }
    err = err == OK ? judge(ret, &survey, ret_judgement, why) : blame(ret, line, why, err);
    cells_free(&survey.cells);
    if (err != OK) {
        records_close(ret);
        return err;
    }
    ret->is_judged = true;
    records_rewind(ret);
    return OK;
}

void records_close(struct records *r)
{
    records_forget_json(r);
    cells_free(&r->cells);
    cells_free(&r->header);
    record_spool_clear(&r->expired);
    lines_close(&r->lines);
}

bool records_may_be_joined(const struct record *r)
{
    const uint8_t *value = r->value;
    const uint8_t *cr = r->value_len == 0 ? NULL : memchr(value, '\r', r->value_len);

    return memchr(r->key, '\r', r->key_len) != NULL ||
           (cr != NULL && memchr(cr, '\t', r->value_len - (size_t)(cr - value)) != NULL);
}

bool records_is_plain(const struct record *r)
{
    const uint8_t *key = r->key, *value = r->value;

    return memchr(key, '\t', r->key_len) == NULL && memchr(key, '\n', r->key_len) == NULL &&
           utf_mark_of(key, r->key_len) == UTF_NO_MARK && !records_may_be_joined(r) &&
           (r->value_len == 0 ||
            (memchr(value, '\n', r->value_len) == NULL && value[r->value_len - 1] != '\r'));
}
