// SPDX-License-Identifier: Apache-2.0
#include "cli/data/records.h"

#include "admin/escape.h"
#include "admin/utf.h"
#include "common/decimal.h"
#include "common/limits.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static const char export_word[] = "#avocado export ", export_first[] = "#avocado export 1",
                  export_last[] = "#end ", export_ttl[] = "\tttl_ms=";

/* How a line is taken, besides as a fault. */
enum taken { TAKEN_RECORD, TAKEN_NOTHING, TAKEN_FAULT };

static enum taken fault(struct explain *why, const char *what)
{
    explain(why, "%s", what);
    return TAKEN_FAULT;
}

static bool begins(const struct line *l, const char *with)
{
    return l->n >= strlen(with) && memcmp(l->p, with, strlen(with)) == 0;
}

static enum taken check_sizes(const struct record *r, struct explain *why)
{
    if (r->key_len == 0 || r->key_len > KEY_MAX) {
        explain(why, "a key has 1 to %d bytes, this one has %zu", KEY_MAX, r->key_len);
        return TAKEN_FAULT;
    }
    if (r->value_len > VALUE_MAX) {
        explain(why, "the value has %zu bytes, the most that any cluster takes is %d", r->value_len,
                VALUE_MAX);
        return TAKEN_FAULT;
    }
    return TAKEN_RECORD;
}

/* ---- KEY<tab>VALUE ---- */

static enum taken take_plain(const struct line *l, struct record *ret, struct explain *why)
{
    const uint8_t *tab = memchr(l->p, '\t', l->n);

    if (tab == NULL) {
        return fault(why,
                     memchr(l->p, '\0', l->n) != NULL
                         ? "no tab between key and value, but zero bytes: is it UTF-16 without "
                           "a mark? Save it as UTF-8"
                         : "no tab between key and value: a line is KEY<tab>VALUE");
    }
    ret->key = l->p;
    ret->key_len = (size_t)(tab - l->p);
    ret->value = tab + 1;
    ret->value_len = l->n - ret->key_len - 1;
    return check_sizes(ret, why);
}

/* ---- export ---- */

static enum taken take_mark(struct records *r, const struct line *l, struct explain *why)
{
    char end[32];

    if (!r->is_open && begins(l, export_word)) {
        if (l->n != strlen(export_first) || !begins(l, export_first)) {
            return fault(why, "this avocado reads exports of form 1 only; take a newer one");
        }
        r->is_open = true;
        r->n = 0;
        return TAKEN_NOTHING;
    }
    (void)snprintf(end, sizeof(end), "%s%" PRIu64, export_last, r->n);
    if (!r->is_open || !begins(l, export_last)) {
        return fault(why, r->is_open ? "neither KEY<tab>VALUE nor the last line of an export"
                                     : "something stands behind the last line of the export");
    }
    if (l->n != strlen(end) || !begins(l, end)) {
        explain(why,
                "lines are missing or too many: %" PRIu64
                " records stand above the last line; if that is meant, make it '%s'",
                r->n, end);
        return TAKEN_FAULT;
    }
    r->is_open = false;
    return TAKEN_NOTHING;
}

/* Takes a third column off the value. False: it is no time to live. */
static bool take_ttl(struct record *r)
{
    const char *value = r->value, *tab = memchr(value, '\t', r->value_len);
    size_t n = tab == NULL ? 0 : r->value_len - (size_t)(tab - value);
    char column[32] = "";

    if (n == 0 || n >= sizeof(column)) {
        return n == 0;
    }
    memcpy(column, tab, n);
    r->value_len -= n;
    return strncmp(column, export_ttl, strlen(export_ttl)) == 0 &&
           decimal_parse(column + strlen(export_ttl), UINT64_MAX, &r->ttl_ms) &&
           r->ttl_ms <= INT64_MAX;
}

static enum taken take_export(struct records *r, const struct line *l, struct record *ret,
                              struct explain *why)
{
    uint8_t *tab = memchr(l->p, '\t', l->n), *value = tab == NULL ? NULL : tab + 1;

    if (tab == NULL || !r->is_open) {
        return take_mark(r, l, why);
    }
    ret->key = l->p;
    ret->key_len = (size_t)(tab - l->p);
    ret->value = value;
    ret->value_len = l->n - ret->key_len - 1;
    if (!take_ttl(ret)) {
        return fault(why, "a second tab without ttl_ms=N: remove the added column, or write "
                          "\\t for a tab in the value");
    }
    if (!r->is_judged && utf8_bad_line(l->p, l->n) != 0) {
        return fault(why, "not UTF-8, as every export is: an editor has saved it in a code page; "
                          "take the file as it was exported, or save it as UTF-8");
    }
    if (!unescape(l->p, &ret->key_len) || !unescape(value, &ret->value_len)) {
        return fault(why, "a backslash that is none of \\n \\r \\t \\\\ \\xHH");
    }
    r->n++;
    return check_sizes(ret, why);
}

/* ---- JSON ---- */

/* The string `name`, or the bytes of `name_hex`. */
static bool take_member(struct records *r, const char *name, int place, const void **ret,
                        size_t *ret_n)
{
    const json_t *text = json_object_get(r->object, name);
    char hex_name[16];

    if (json_is_string(text)) {
        *ret = json_string_value(text);
        *ret_n = json_string_length(text);
        return true;
    }
    (void)snprintf(hex_name, sizeof(hex_name), "%s_hex", name);
    text = json_object_get(r->object, hex_name);
    if (!json_is_string(text)) {
        return false;
    }
    r->owned[place] = from_hex(json_string_value(text), ret_n);
    *ret = r->owned[place];
    return *ret != NULL;
}

/* The last line of a scan. */
static enum taken take_end(struct records *r, struct explain *why)
{
    const char *status = json_string_value(json_object_get(r->object, "status"));
    const char *error = json_string_value(json_object_get(r->object, "error"));
    const json_t *count = json_object_get(r->object, "count");
    uint64_t n = r->n;

    if (status == NULL || (strcmp(status, "OK") == 0 && !json_is_integer(count))) {
        return fault(why, "neither a record with key and value, nor the last line of a scan");
    }
    if (strcmp(status, "OK") != 0) {
        explain(why, "the scan that wrote this ended with %s%s%s", status,
                error == NULL ? "" : ": ", error == NULL ? "" : error);
        return TAKEN_FAULT;
    }
    r->n = 0;
    if ((uint64_t)json_integer_value(count) != n) {
        explain(why,
                "lines are missing or too many: the scan had %" JSON_INTEGER_FORMAT
                " keys, and %" PRIu64 " stand above; if that is meant, remove this line",
                json_integer_value(count), n);
        return TAKEN_FAULT;
    }
    return TAKEN_NOTHING;
}

static enum taken take_json(struct records *r, const struct line *l, struct record *ret,
                            struct explain *why)
{
    json_error_t error;
    const json_t *ttl;

    r->object =
        json_loadb((const char *)l->p, l->n, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    if (!json_is_object(r->object)) {
        explain(why, "no whole JSON object on this line: %s",
                r->object == NULL ? error.text : "another value");
        return TAKEN_FAULT;
    }
    if (!take_member(r, "key", 0, &ret->key, &ret->key_len)) {
        return take_end(r, why);
    }
    if (!take_member(r, "value", 1, &ret->value, &ret->value_len)) {
        return fault(why, "a key without a value, which must be a string: scan with --values");
    }
    ttl = json_object_get(r->object, "ttl_ms");
    if (ttl != NULL && (!json_is_integer(ttl) || json_integer_value(ttl) < 0)) {
        return fault(why, "ttl_ms must be a whole number of milliseconds, or 0 for no end");
    }
    ret->ttl_ms = (uint64_t)json_integer_value(ttl);
    r->n++;
    return check_sizes(ret, why);
}

/* ---- any of them ---- */

/* Nothing at all, or what editors and spreadsheets leave of rows without anything in them. A key of
 * spaces with its tab is a record. */
static bool is_empty_row(const struct line *l)
{
    size_t i = 0;

    while (i < l->n && (l->p[i] == ' ' || l->p[i] == '\r')) {
        i++;
    }
    while (i < l->n && l->p[0] == '\t' && (l->p[i] == ' ' || l->p[i] == '\t')) {
        i++;
    }
    return i == l->n;
}

static void forget_last(struct records *r)
{
    json_decref(r->object);
    free(r->owned[0]);
    free(r->owned[1]);
    r->object = NULL;
    r->owned[0] = r->owned[1] = NULL;
}

static enum records_form form_of(const struct records *r, const struct line *first)
{
    if (r->raw || memchr(first->p, '\t', first->n) != NULL) {
        return RECORDS_PLAIN;
    }
    return begins(first, export_word) ? RECORDS_EXPORT
           : begins(first, "{")       ? RECORDS_JSON
                                      : RECORDS_PLAIN;
}

/* Carriage returns are no part of escaped lines and JSON; of plain ones only if some have none. */
static bool drop_cr(const struct records *r, struct line *l)
{
    bool has_cr = l->n > 0 && l->p[l->n - 1] == '\r';

    if (has_cr && !r->raw && (!r->is_judged || r->drops_cr || r->form != RECORDS_PLAIN)) {
        l->n--;
    }
    return has_cr;
}

static enum taken take(struct records *r, struct line *l, struct record *ret, struct explain *why)
{
    bool has_cr = drop_cr(r, l);

    forget_last(r);
    *ret = (struct record){.line = l->number};
    if (is_empty_row(l)) {
        return TAKEN_NOTHING;
    }
    if (!r->is_known) {
        r->form = form_of(r, l);
        r->is_known = true;
    }
    switch (r->form) {
    case RECORDS_EXPORT:
        return take_export(r, l, ret, why);
    case RECORDS_JSON:
        return take_json(r, l, ret, why);
    case RECORDS_PLAIN:
        break;
    }
    if (r->is_judged && !r->raw && l->is_ended && has_cr != r->drops_cr) {
        return fault(why, "it ends otherwise than the lines above: in CR LF, or in LF alone");
    }
    return take_plain(l, ret, why);
}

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

RESULT records_next(struct records *r, struct record *ret, struct explain *why)
{
    for (;;) {
        struct line l;
        enum err err = lines_next(&r->lines, &l, why);

        if (err == ERR_NOT_FOUND) {
            return err;
        }
        if (err != OK) {
            return blame(r, 0, why, err);
        }
        switch (take(r, &l, ret, why)) {
        case TAKEN_RECORD:
            return OK;
        case TAKEN_NOTHING:
            break;
        case TAKEN_FAULT:
        default:
            return blame(r, l.number, why, ERR_MALFORMED);
        }
    }
}

/* ---- the first reading ---- */

/* What can only be said of all lines together. */
struct survey {
    uint64_t cr_line, lf_line; /* the first one that ends so, else 0 */
    uint64_t foreign_line;     /* the first that is no UTF-8 */
    bool has_controls;         /* so it is no text */
    uint64_t quoted_line;
    uint64_t tabbed_n; /* values with a tab */
};

/* "key", or "say ""hi""": a spreadsheet doubles the quotes in a cell, and puts it into quotes. */
static bool is_quoted(const struct record *r)
{
    const char *p = r->value;
    bool doubled = false;

    if (((const char *)r->key)[0] == '"') {
        return true;
    }
    if (r->value_len < 4 || p[0] != '"' || p[r->value_len - 1] != '"') {
        return false;
    }
    for (size_t i = 1; i < r->value_len - 1; i++) {
        if (p[i] == '"') {
            doubled = true;
            if (p[++i] != '"' || i == r->value_len - 1) {
                return false;
            }
        }
    }
    return doubled;
}

static void look_at_text(struct survey *s, const struct record *r)
{
    const uint8_t *p = r->key;
    size_t n = r->key_len + 1 + r->value_len; /* a plain line is one piece */

    for (size_t i = 0; i < n; i++) {
        s->has_controls = s->has_controls || (p[i] < ' ' && p[i] != '\t') || p[i] == 0x7f;
    }
    if (s->foreign_line == 0 && utf8_bad_line(p, n) != 0) {
        s->foreign_line = r->line;
    }
    s->tabbed_n += memchr(r->value, '\t', r->value_len) != NULL ? 1 : 0;
}

static void look_at_end(struct survey *s, const struct line *l, bool has_cr)
{
    uint64_t *to = has_cr ? &s->cr_line : &s->lf_line;

    if (l->is_ended && l->n > 0 && *to == 0) {
        *to = l->number;
    }
}

static enum err judge_ends(struct records *r, const struct survey *s, struct explain *why)
{
    if (r->form == RECORDS_EXPORT && r->is_open && !r->lines.has_more) {
        explain(why,
                "the last line of the export is missing: the file was cut, or the export "
                "failed; to take what is there, add the line '%s%" PRIu64 "'",
                export_last, r->n);
        return blame(r, 0, why, ERR_MALFORMED);
    }
    r->drops_cr = s->cr_line != 0;
    if (r->form == RECORDS_PLAIN && !r->raw && s->cr_line != 0 && s->lf_line != 0) {
        explain(why,
                "ends in CR LF, as Windows writes it, and line %" PRIu64
                " in LF alone; make them alike, or give --raw if the CR belongs to the value",
                s->lf_line);
        return blame(r, s->cr_line, why, ERR_MALFORMED);
    }
    return OK;
}

/* The only line, without a newline but with carriage returns, is a file of an old Mac. */
static enum err judge_first(const struct records *r, const struct line *l, struct explain *why)
{
    if (r->raw || l->is_ended || l->number != 1 || memchr(l->p, '\r', l->n) == NULL) {
        return OK;
    }
    explain(why, "lines end in CR alone, as old Macs wrote them; save it with LF or CR LF, or give "
                 "--raw if the CR belongs to the value");
    return blame(r, 1, why, ERR_MALFORMED);
}

static enum err read_all(struct records *r, struct survey *s, struct records_judgement *to,
                         struct explain *why)
{
    struct record record;
    struct line l;
    enum err err;

    while ((err = lines_next(&r->lines, &l, why)) == OK) {
        bool has_cr = l.n > 0 && l.p[l.n - 1] == '\r';
        enum taken taken;

        TRY(judge_first(r, &l, why));
        taken = take(r, &l, &record, why);
        if (taken == TAKEN_FAULT) {
            return blame(r, l.number, why, ERR_MALFORMED);
        }
        if (taken == TAKEN_NOTHING) {
            continue;
        }
        to->n++;
        if (record.value_len > to->longest) {
            to->longest = record.value_len;
            to->longest_line = record.line;
        }
        if (r->form != RECORDS_JSON && !r->raw && s->quoted_line == 0 && is_quoted(&record)) {
            s->quoted_line = record.line;
        }
        if (r->form == RECORDS_PLAIN && !r->raw) {
            look_at_end(s, &l, has_cr);
            look_at_text(s, &record);
        }
    }
    return err == ERR_NOT_FOUND ? OK : blame(r, 0, why, err);
}

static void write_notes(const struct records *r, const struct survey *s,
                        struct records_judgement *to)
{
    if (to->n == 0 && r->form == RECORDS_PLAIN) {
        (void)snprintf(to->notes[0], sizeof(to->notes[0]),
                       "%s has no record in it, and no export of an empty store either, which has "
                       "a first and a last line",
                       r->name);
    }
    if (s->foreign_line != 0 && !s->has_controls) {
        (void)snprintf(to->notes[0], sizeof(to->notes[0]),
                       "%s, line %" PRIu64 ": not UTF-8 but perhaps a code page of Windows; it is "
                       "taken byte for byte ('iconv -f CP1252 -t UTF-8' converts it)",
                       r->name, s->foreign_line);
    }
    if (s->quoted_line != 0) {
        (void)snprintf(to->notes[1], sizeof(to->notes[1]),
                       "%s, line %" PRIu64
                       ": in quotes, as spreadsheets write some cells; they are "
                       "taken as part of the key or value",
                       r->name, s->quoted_line);
    }
    if (s->tabbed_n > 1 && s->tabbed_n == to->n) {
        (void)snprintf(to->notes[2], sizeof(to->notes[2]),
                       "%s: every line has more than one tab; the value is all behind the first",
                       r->name);
    }
}

RESULT records_open(const char *path, bool raw, struct records *ret,
                    struct records_judgement *ret_judgement, struct explain *why)
{
    struct survey survey = {0};
    enum err err;

    *ret = (struct records){.name = strcmp(path, "-") == 0 ? "standard input" : path, .raw = raw};
    *ret_judgement = (struct records_judgement){0};
    err = lines_open(path, raw, &ret->lines, why);
    if (err != OK) {
        err = blame(ret, 0, why, err);
    } else {
        err = read_all(ret, &survey, ret_judgement, why);
    }
    if (err == OK) {
        err = judge_ends(ret, &survey, why);
    }
    if (err != OK) {
        records_close(ret);
        return err;
    }
    write_notes(ret, &survey, ret_judgement);
    ret->is_judged = true;
    ret->is_open = false;
    ret->n = 0;
    lines_again(&ret->lines);
    return OK;
}

void records_close(struct records *r)
{
    forget_last(r);
    lines_close(&r->lines);
}

/* ---- writing ---- */

void records_write_first(FILE *to)
{
    (void)fprintf(to, "%s\n", export_first);
}

void records_write(FILE *to, const struct record *r)
{
    escape_write(to, r->key, r->key_len, ESCAPE_FILE);
    (void)putc('\t', to);
    escape_write(to, r->value, r->value_len, ESCAPE_FILE);
    if (r->ttl_ms != 0) {
        (void)fprintf(to, "%s%" PRIu64, export_ttl, r->ttl_ms);
    }
    (void)putc('\n', to);
}

void records_write_last(FILE *to, uint64_t n)
{
    (void)fprintf(to, "%s%" PRIu64 "\n", export_last, n);
}

bool records_is_plain(const struct record *r)
{
    const uint8_t *key = r->key, *value = r->value;

    return memchr(key, '\t', r->key_len) == NULL && memchr(key, '\n', r->key_len) == NULL &&
           utf_mark_of(key, r->key_len) == UTF_NO_MARK &&
           (r->value_len == 0 ||
            (memchr(value, '\n', r->value_len) == NULL && value[r->value_len - 1] != '\r'));
}
