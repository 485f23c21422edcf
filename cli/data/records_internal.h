// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_RECORDS_INTERNAL_H
#define CLI_DATA_RECORDS_INTERNAL_H

/* The readers of the formats. Each answers OK with a record, NOT_FOUND for a line or row that holds
 * none, or an error whose text does not name the place. */

#include "cli/data/records.h"

#include <string.h>

static inline enum err records_fault(struct explain *why, const char *what)
{
    explain(why, "%s", what);
    return ERR_MALFORMED;
}

/* The next two read the row in r->cells. */
enum err records_take_table(struct records *r, struct record *ret, struct explain *why);
enum err records_take_export(struct records *r, struct record *ret, struct explain *why);
enum err records_take_json(struct records *r, struct bytes line, struct record *ret,
                           struct explain *why);

/* Whether the line begins an export; if so, r->cells is set up for it. */
bool records_begin_export(struct records *r, const struct line *first);
enum err records_end_export(const struct records *r, struct explain *why);
/* Whether the cells behind a value are those of an export's key that expires. */
bool records_begins_with_ttl(struct bytes cells);

/* Whether a plain record has a CR that may have ended a line, with another record behind it. */
bool records_may_be_joined(const struct record *r);

/* Whether the line is an object that `avocado scan --json` could have printed. */
bool records_is_json(struct bytes line);
void records_forget_json(struct records *r);

/* records_preamble.c. The first sets `preamble_lines`, `has_tabs` and `has_titles`, and rewinds
 * the lines. */
void records_look_ahead(struct records *r);
bool records_is_comment(struct bytes line);
/* MALFORMED if the file begins with Redis commands, as one types them; *why says how to load them.
 * Otherwise it rewinds the lines. */
enum err records_refuse_commands(struct records *r, uint64_t *ret_line, struct explain *why);

/* What can only be said of all records together. An all-zero struct is empty. */
struct survey {
    uint64_t cr_line, lf_line;            /* the first one that ends so, else 0; likewise below */
    uint64_t foreign_line;                /* is no UTF-8 */
    bool has_controls;                    /* so it is no text */
    bool has_other_controls;              /* than CR */
    uint64_t inner_cr_line;               /* has a CR before its end */
    uint64_t joined_line;                 /* The same, and what follows that CR may be a record. */
    uint64_t records_n, late_titles_line; /* A record after the first looks like a header. */
    uint64_t totals_line;                 /* One looks like a table's totals. */

    /* Signs that plain lines are something else, and that they are not. */
    struct cells cells;
    uint64_t quoted_line, tabbed_line, ttl_line, escaped_line, titles_line, csv_line;
    /* The first rows, while they could be a title above a table, and the header behind them. */
    uint64_t captions_n, late_header_line;
    bool is_past_captions, has_caption_value, has_caption_prose;
    bool is_no_table, is_no_export;
};

/* `l` is the record's line, without the CR that `has_cr` tells of. */
void survey_add(struct survey *s, const struct records *r, const struct record *record,
                const struct line *l, bool has_cr);
/* MALFORMED: the file has two meanings, which show in *ret_line. */
enum err survey_judge(const struct survey *s, const struct records *r, struct records_judgement *to,
                      uint64_t *ret_line, struct explain *why);

/* records_table.c: whether a cell could name a column. */
bool records_may_be_title(struct bytes cell);
/* Whether a first row with this key and value may be a header. The rule is the same for commas and
 * tabs. */
bool records_may_be_header(struct bytes key, struct bytes value);
/* Whether the cell is a word that often names a column, such as "id". */
bool records_is_common_title(struct bytes cell);
/* Whether a column or a member of this name seems to say when a key expires. */
bool records_names_ttl(struct bytes name);
/* The same for a cell that may also be a value, such as "expired", so fewer names count. */
bool records_is_ttl_title(struct bytes cell);
/* Ignores case, and spaces and quotes at both ends. */
bool records_is_title(struct bytes cell, const char *title);

#endif
