// SPDX-License-Identifier: Apache-2.0
/*
 * Finds files that can be read in two ways. Plain lines may be a spreadsheet's TSV, or lines of an
 * export. One line that neither could have written settles it for the whole file. A file in doubt
 * is refused until an option says which reading is meant.
 */
#include "admin/escape.h"
#include "admin/utf.h"
#include "cli/data/records_internal.h"
#include "common/decimal.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdcountof.h>

static void note_first(uint64_t *first, bool is_so, uint64_t line)
{
    *first = *first == 0 && is_so ? line : *first;
}

static bool is_common_header(const struct record *r)
{
    const struct bytes value = {r->value, r->value_len};

    return records_is_common_title((struct bytes){r->key, r->key_len}) &&
           (records_is_common_title(value) || records_is_ttl_title(value));
}

/* The value of a plain record has all further cells of its line. */
static struct bytes second_cell_of(const struct record *r)
{
    const uint8_t *value = r->value, *tab = memchr(value, '\t', r->value_len);

    return (struct bytes){value, tab == NULL ? r->value_len : (size_t)(tab - value)};
}

/* Spreadsheets write these labels with a capital, whereas the keys of scripts seldom have one. */
static bool is_row_of_totals(const struct record *r, const struct line *l)
{
    static const char *const labels[] = {"total", "totals", "grand total", "subtotal", "sum"};
    const uint8_t *key = r->key;
    const struct bytes label = {key, r->key_len - (key[r->key_len - 1] == ':')};
    bool is_label = false, has_digit = false;

    for (size_t i = 0; isupper(key[0]) && i < countof(labels); i++) {
        is_label |= records_is_title(label, labels[i]);
    }
    for (size_t i = 0; is_label && i < l->n; i++) { /* The sum may stand in any column. */
        has_digit |= decimal_is_digit(l->p[i]);
    }
    return has_digit;
}

static void add_quotes(struct survey *s, const struct line *l)
{
    struct explain unused;
    enum err err;

    s->cells.separator = '\t';
    err = cells_add_line(&s->cells, (struct bytes){l->p, l->n}, &unused);
    s->is_no_table = (err != OK && err != ERR_BUSY) || s->cells.has_bare_quote;
    note_first(&s->quoted_line, s->cells.has_quoted, l->number);
}

/* JSON has the same escapes, so those in a line with quotes are no sign of an export. */
static void add_escapes(struct survey *s, const struct line *l, bool has_quote)
{
    for (size_t i = 0; i < l->n && !s->is_no_export; i++) {
        uint8_t escape[4];
        size_t n = i + 4 <= l->n && l->p[i + 1] == 'x' ? 4 : i + 2 <= l->n ? 2 : 1;

        if (l->p[i] == '\\') {
            memcpy(escape, l->p + i, n);
            i += n - 1;
            s->is_no_export = !unescape(escape, &n);
        }
    }
    note_first(&s->escaped_line, !has_quote, l->number);
}

static void add_first(struct survey *s, const struct record *record, const struct line *l)
{
    const unsigned separators = cells_separators((struct bytes){l->p, l->n});

    note_first(&s->csv_line, separators != 0 && !(separators & CELLS_TAB), l->number);
    note_first(
        &s->titles_line,
        records_may_be_header((struct bytes){record->key, record->key_len}, second_cell_of(record)),
        l->number);
}

static void add_plain(struct survey *s, const struct record *record, const struct line *l)
{
    const uint8_t *tab = memchr(record->value, '\t', record->value_len), *end = l->p + l->n;
    const bool has_quote = memchr(l->p, '"', l->n) != NULL;

    if (has_quote && !s->is_no_table) {
        add_quotes(s, l);
    }
    if (memchr(l->p, '\\', l->n) != NULL) {
        add_escapes(s, l, has_quote);
    }
    if (tab != NULL) {
        note_first(&s->tabbed_line, true, l->number);
        note_first(&s->ttl_line,
                   records_begins_with_ttl((struct bytes){tab + 1, (size_t)(end - tab - 1)}),
                   l->number);
    }
}

static void add_text(struct survey *s, const uint8_t *p, size_t n, uint64_t line)
{
    uint8_t high = 0;

    for (size_t i = 0; i < n; i++) {
        const bool is_control = (p[i] < ' ' && p[i] != '\t') || p[i] == 0x7f;

        s->has_controls |= is_control;
        s->has_other_controls |= is_control && p[i] != '\r';
        high |= p[i];
    }
    note_first(&s->foreign_line, high >= 0x80 && utf8_bad_line(p, n) != 0, line);
}

/* A spreadsheet saves a title as a row with one cell, or as a label with a date or the like. */
static void look_for_late_header(struct survey *s, const struct records *r,
                                 const struct record *record)
{
    enum { CAPTIONS_MAX = 8 };
    const struct bytes key = {record->key, record->key_len};
    const struct bytes value = second_cell_of(record);
    const bool is_prose =
        key.n > 0 && (memchr(key.p, ' ', key.n) != NULL || key.p[key.n - 1] == ':' ||
                      (key.p[0] >= 'A' && key.p[0] <= 'Z'));
    const bool is_common = records_is_common_title(key) && records_is_common_title(value);
    const bool follows_title =
        r->caption_line != 0 || (s->has_caption_prose && !s->has_caption_value);

    if ((is_common && (s->captions_n > 0 || r->options.header)) ||
        (follows_title && records_may_be_title(key) && records_may_be_title(value))) {
        s->late_header_line = record->line;
    }
    s->has_caption_value |= value.n > 0;
    s->has_caption_prose |= is_prose;
    s->is_past_captions =
        s->late_header_line != 0 || ++s->captions_n > CAPTIONS_MAX || (value.n > 0 && !is_prose);
}

void survey_add(struct survey *s, const struct records *r, const struct record *record,
                const struct line *l, bool has_cr)
{
    if (r->options.raw || r->format == RECORDS_JSON) {
        return;
    }
    if (r->format == RECORDS_EXPORT) { /* A spreadsheet has doubled quotes, but padded no row. */
        note_first(&s->quoted_line,
                   r->saved_line == 0 && memmem(l->p, l->n, "\t\"", 2) != NULL &&
                       memmem(l->p, l->n, "\"\"", 2) != NULL,
                   record->line);
        return;
    }
    if (!s->is_past_captions && !r->options.no_header && r->header_line == 0) {
        look_for_late_header(s, r, record);
    }
    note_first(&s->totals_line,
               s->records_n > 0 && !r->options.allows_totals && is_row_of_totals(record, l),
               record->line);
    note_first(&s->late_titles_line,
               s->records_n++ > 0 && is_common_header(record) &&
                   (record->key_len != record->value_len ||
                    memcmp(record->key, record->value, record->key_len) != 0),
               record->line);
    add_text(s, record->key, record->key_len, record->line);
    add_text(s, record->value, record->value_len, record->line);
    if (r->format == RECORDS_PLAIN) {
        if (s->cr_line + s->lf_line == 0) {
            add_first(s, record, l);
        }
        note_first(has_cr ? &s->cr_line : &s->lf_line, l->is_ended || has_cr, l->number);
        note_first(&s->inner_cr_line, memchr(l->p, '\r', l->n) != NULL, l->number);
        note_first(&s->joined_line, records_may_be_joined(record), l->number);
        add_plain(s, record, l);
    } else if (r->cells.separator == '\t' && !records_options_name_table(&r->options) &&
               memchr(l->p, '\\', l->n) != NULL) {
        add_escapes(s, l, memchr(l->p, '"', l->n) != NULL);
    }
}

/* ---- the verdict ---- */

struct doubt {
    uint64_t line; /* 0: there is none */
    const char *text;
};

/* No spreadsheet or export has control characters. */
static bool may_be_other_than_plain(const struct survey *s, const struct records *r)
{
    return r->format == RECORDS_PLAIN && r->options.format == RECORDS_AUTO && !s->has_controls;
}

static struct doubt first_of(const struct doubt *doubts, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (doubts[i].line != 0) {
            return doubts[i];
        }
    }
    return (struct doubt){0};
}

static const char late_header[] = "it looks like a header below a title; delete the lines above "
                                  "it, or give --no-header or --format plain if all are records";
static const char late_titles[] = "it looks like the header of another file; delete it, or give "
                                  "--no-header or --format plain if all lines are records";
static const char totals[] = "it looks like a row of totals, which would become a key; delete it, "
                             "or give --allow-totals if it is a record";

static struct doubt doubt_of_plain(const struct survey *s, const struct records *r,
                                   uint64_t records_n)
{
    const bool is_quoted_table = !s->is_no_table && s->cells.state != CELL_QUOTED;
    const struct doubt doubts[] = {
        {s->late_header_line, late_header},
        {s->ttl_line, "it has ttl_ms=N, as lines of an export do; give --format export, or "
                      "--format plain if that belongs to the value"},
        {is_quoted_table ? s->quoted_line : 0,
         "a cell is in quotes, as spreadsheets save some; give --format tsv to take them off, or "
         "--format plain to keep them"},
        {s->csv_line, "its tabs are in quotes; give --format csv to read cells, or --format plain "
                      "if the first tab ends the key"},
        {s->tabbed_line, "it has more than one tab; give --format tsv to read cells, or --format "
                         "plain if the value is all behind the first"},
        {s->foreign_line, "not UTF-8; name its code page, as in --encoding CP1252, or give "
                          "--format plain to take it byte for byte"},
        {records_n > 1 ? s->titles_line : 0,
         "it may be a header; give --header to skip it, or --format plain if it is a record"},
        {s->late_titles_line, late_titles},
        {s->is_no_export ? 0 : s->escaped_line,
         "it has escapes such as \\n, as lines of an export do; give --format export to undo "
         "them, or --format plain to keep the backslashes"},
        {s->totals_line, totals},
    };

    if (s->joined_line != 0) {
        return (struct doubt){s->joined_line,
                              "a CR seems to end a record, as on old Macs, in a file that also has "
                              "LF; make the line ends alike, or give --raw if the CR is data"};
    }
    if (r->options.format == RECORDS_AUTO && !s->has_other_controls && s->inner_cr_line != 0) {
        return (struct doubt){s->inner_cr_line, "it has a CR before its end; remove it, or give "
                                                "--format plain if the CR is data"};
    }
    return first_of(doubts, may_be_other_than_plain(s, r) ? countof(doubts) : 0);
}

static struct doubt doubt_of_table(const struct survey *s, const struct records *r,
                                   uint64_t records_n)
{
    const struct doubt doubts[] = {
        {s->late_header_line, late_header},
        {s->foreign_line, "not UTF-8; save it so, or name its code page, as in --encoding CP1252 "
                          "for Excel in Western Europe"},
        {records_n > 1 ? r->titles_line : 0,
         "it may be a header; give --header to skip it, or --no-header if it is a record"},
        {r->options.no_header ? 0 : s->late_titles_line, late_titles},
        {s->is_no_export ? 0 : s->escaped_line,
         "it has escapes such as \\n, as databases print them; delete the header and give --format "
         "export to undo them, or give --format tsv to keep the backslashes"},
        {s->totals_line, totals},
    };

    return first_of(doubts, countof(doubts));
}

static struct doubt doubt_of_export(const struct survey *s, const struct records *r)
{
    const struct doubt doubts[] = {
        {r->saved_line,
         "a spreadsheet has saved this export, and may have changed what it took for numbers or "
         "dates; import the original, or give --format export if you have checked the values"},
        {s->quoted_line, "a cell is in quotes, as spreadsheets save some; remove them, or give "
                         "--format export if they are part of the value"},
    };

    return first_of(doubts, r->options.format == RECORDS_AUTO ? countof(doubts) : 0);
}

static struct doubt doubt_of(const struct survey *s, const struct records *r, uint64_t records_n)
{
    if (r->format == RECORDS_PLAIN) {
        return doubt_of_plain(s, r, records_n);
    }
    return r->format == RECORDS_EXPORT ? doubt_of_export(s, r) : doubt_of_table(s, r, records_n);
}

static void add_note(struct records_judgement *to, const struct records *r, uint64_t line,
                     const char *text)
{
    for (size_t i = 0; i < RECORDS_NOTES && line != 0; i++) {
        if (to->notes[i][0] == '\0') {
            (void)snprintf(to->notes[i], sizeof(to->notes[i]), "%s, line %" PRIu64 ": %s", r->name,
                           line, text);
            return;
        }
    }
}

enum err survey_judge(const struct survey *s, const struct records *r, struct records_judgement *to,
                      uint64_t *ret_line, struct explain *why)
{
    const struct doubt doubt = doubt_of(s, r, to->n);

    if (s->cr_line != 0 && s->lf_line != 0) {
        explain(why,
                "ends in CR LF, as Windows writes it, and line %" PRIu64
                " in LF alone; make them alike, or give --raw if the CR belongs to the value",
                s->lf_line);
        *ret_line = s->cr_line;
        return ERR_MALFORMED;
    }
    if (doubt.line != 0) {
        *ret_line = doubt.line;
        return records_fault(why, doubt.text);
    }
    if (to->n == 0 && r->format != RECORDS_EXPORT && r->format != RECORDS_JSON &&
        r->options.format == RECORDS_AUTO && !r->options.raw) {
        return records_fault(why, "it has no record, whereas even the export of an empty store has "
                                  "two lines; check what made it, or name its --format if it may "
                                  "be empty");
    }
    add_note(to, r, r->repeat_line, "skipped, like every row that repeats the header");
    add_note(to, r, r->preamble_lines, "skipped as a title or comment, like all lines above it");
    add_note(to, r, r->header_line,
             r->cells.skips_spaces ? "skipped as the header, and so are the spaces after separators"
                                   : "skipped as the header");
    return OK;
}
