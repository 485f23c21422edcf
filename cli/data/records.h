// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_RECORDS_H
#define CLI_DATA_RECORDS_H

/*
 * Files of records. Unless the caller names the format, the first line tells it:
 *
 *   plain     KEY<tab>VALUE, any bytes but newlines, and tabs in a key: for scripts
 *   csv, tsv  a table as spreadsheets save it (cells.h)
 *   export    "#avocado export 1", then KEY<tab>VALUE with escapes (escape.h), then "#end N": any
 *             bytes, and a file that was cut is noticed. The cells db=N, kind=NAME and page=NAME
 *             mark all but strings of database 0 (KND-9). A key that expires has ttl_ms=N before
 *             these, and its date expires_at_ms=N after them.
 *   json      an object a line, as `avocado scan --values --json` prints them, or an array of those
 *
 * The first reading judges all of the file, so that one with a fault, or a table with two meanings,
 * is refused before anything is done with it (ADR 260). The second hands out the records.
 */

#include "admin/objects/record_spool.h"
#include "cli/data/cells.h"
#include "cli/data/lines.h"
#include "client/avocado.h"
#include "common/limits.h"

#include <jansson.h>
#include <stdio.h>

#define RECORDS_FORMATS "auto|plain|csv|tsv|export|json"
#define RECORDS_DATE "expires_at_ms"
enum records_format {
    RECORDS_AUTO,
    RECORDS_PLAIN,
    RECORDS_CSV,
    RECORDS_TSV,
    RECORDS_EXPORT,
    RECORDS_JSON
};

enum { COLUMN_KEY, COLUMN_VALUE, COLUMN_TTL, COLUMN_KINDS };

/* What the user says of the file; zeros leave it to the file. */
struct records_options {
    enum records_format format;
    bool raw;               /* plain, and every byte as it stands there */
    const char *encoding;   /* a name that iconv knows */
    bool allows_unread_ttl; /* A column or member that seems to hold a time to live is ignored. */
    bool allows_totals;     /* A row that looks like a table's totals is a record. */
    /* Each of these says that the file is a table. */
    uint8_t separator;
    bool header, no_header;
    uint32_t columns[COLUMN_KINDS]; /* from 1; other columns are ignored */
};

struct record {
    const void *key, *value; /* stay until the next call; the key is the stored one */
    size_t key_len, value_len;
    uint64_t line;
    uint64_t ttl_ms; /* 0: for ever */
    enum avo_kind kind;
    uint64_t expires_at_ms; /* Unix time, or 0. records_next shortens ttl_ms to end by then. */
};

struct records {
    struct lines lines;
    const char *name; /* of the file, for messages */
    struct records_options options;
    enum records_format format; /* AUTO until the first line */
    bool is_judged;             /* this is the second reading */
    uint64_t preamble_lines;    /* a title or comments above the records, which are skipped */
    uint64_t position;          /* records so far, in this reading */
    bool has_tabs;              /* in its first lines */
    bool has_titles;            /* `key` and `value`, in its first row, with more rows below */
    uint64_t n; /* records since the first line of an export, or the last one of JSON */

    /* Records whose date has passed are skipped. So are the earlier ones of their keys, because the
     * last record of a key counts. The spool has the position of such a record in `expires_ms`. */
    struct record_spool expired;
    uint64_t expired_n; /* skipped in this reading */

    /* Tables and exports */
    struct cells cells;
    uint64_t row_line; /* where the row begins */
    uint64_t rows_n;
    uint32_t columns[COLUMN_KINDS];
    uint64_t header_line;  /* of a first row that was taken for a header */
    uint64_t caption_line; /* of a row that --header has skipped, although it has only one cell */
    uint64_t titles_line;  /* of one that was not, but may be one */
    struct cells header;   /* that row; `count` is 0 if there is none */
    uint64_t repeat_line;  /* of the first row that was skipped because it repeats the header */
    bool is_open;          /* an export whose last line has not come */
    uint64_t saved_line;   /* the first line of an export that a spreadsheet has saved */
    uint8_t stored_key[KEY_MAX];

    /* JSON */
    json_t *object; /* of the last record, as `owned` */
    void *owned[2];
};

enum { RECORDS_NOTES = 4 };

/* What the first reading found. */
struct records_judgement {
    uint64_t n;
    size_t longest; /* value, and the line where it stands */
    uint64_t longest_line;
    bool needs_level_8;
    char notes[RECORDS_NOTES][512]; /* how the file was read, such as skipped lines; or "" */
};

bool records_options_name_table(const struct records_options *o);

/* Reads all of `path` ("-": standard input) and judges it. Anything but OK: nothing is open, and
 * *why names the file, the line and what is permitted. */
enum err records_open(const char *path, const struct records_options *o, struct records *ret,
                      struct records_judgement *ret_judgement, struct explain *why);
/* The next record of the second reading that has not expired. NOT_FOUND: there are no more. */
enum err records_next(struct records *r, struct record *ret, struct explain *why);
/* Begins the second reading again. */
void records_rewind(struct records *r);
void records_close(struct records *r);

/* As Redis' TYPE says it, or "large-string", "json" or "long-key". */
const char *records_kind_name(enum avo_kind kind);
/* The same for a kind as the replicas report it for this stored key. */
const char *records_kind_name_at(const void *key, size_t key_len, enum avo_kind kind);

/* Writing an export. No cell of it is a formula to a spreadsheet. */
void records_write_first(FILE *to);
void records_write(FILE *to, const struct record *r);
void records_write_last(FILE *to, uint64_t n);
/* Whether the record comes back from the plain format when it is written as it is. */
bool records_is_plain(const struct record *r);

#endif
