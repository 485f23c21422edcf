// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_RECORDS_H
#define CLI_DATA_RECORDS_H

/*
 * Files of records, in three forms; the first line tells which:
 *
 *   plain   KEY<tab>VALUE, any bytes but newlines, and tabs in a key: for scripts and spreadsheets
 *   export  "#avocado export 1", then KEY<tab>VALUE with what is no plain text escaped (escape.h),
 *           and <tab>ttl_ms=N behind the value of a key that expires,
 *           then "#end N": any bytes at all, and a file that was cut is noticed
 *   JSON    an object a line, as `avocado scan --values --json` prints them
 *
 * A plain line has a tab, and neither "#avocado" nor "{" with a line of JSON has one, so no plain
 * file can be taken for another form. The first reading judges all of the file, so that a file with
 * a fault is refused before anything is done with it; the second hands out the records.
 */

#include "cli/data/lines.h"

#include <jansson.h>
#include <stdio.h>

enum records_form { RECORDS_PLAIN, RECORDS_EXPORT, RECORDS_JSON };

struct record {
    const void *key, *value; /* stay until the next call */
    size_t key_len, value_len;
    uint64_t line;
    uint64_t ttl_ms; /* 0: for ever */
};

struct records {
    struct lines lines;
    const char *name; /* of the file, for messages */
    enum records_form form;
    bool raw;       /* plain, and every byte as it stands there */
    bool is_known;  /* the form is */
    bool is_judged; /* this is the second reading */
    bool drops_cr;  /* lines end as Windows writes them */
    bool is_open;   /* an export whose last line has not come */
    uint64_t n;     /* records since the first line of an export, or the last one of JSON */
    json_t *object; /* of the last record, as `owned` */
    void *owned[2];
};

enum { RECORDS_NOTES = 3 };

/* What the first reading found. */
struct records_judgement {
    uint64_t n;
    size_t longest; /* value, and the line where it stands */
    uint64_t longest_line;
    char notes[RECORDS_NOTES][256]; /* what may not be meant so, though it can be read; "" */
};

/* Reads all of `path` ("-": standard input) and judges it. Anything but OK: nothing is open, and
 * *why names the file, the line and what is permitted. */
RESULT records_open(const char *path, bool raw, struct records *ret,
                    struct records_judgement *ret_judgement, struct explain *why);
/* The next record of the second reading. NOT_FOUND: there are no more. */
RESULT records_next(struct records *r, struct record *ret, struct explain *why);
void records_close(struct records *r);

/* Writing the form `export`. */
void records_write_first(FILE *to);
void records_write(FILE *to, const struct record *r);
void records_write_last(FILE *to, uint64_t n);
/* Whether the record comes back when it is written as it is, as KEY<tab>VALUE. */
bool records_is_plain(const struct record *r);

#endif
