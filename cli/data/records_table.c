// SPDX-License-Identifier: Apache-2.0
/* Makes records of the rows of CSV and TSV: finds the header, and the columns that count. */
#include "cli/data/records_internal.h"
#include "common/decimal.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdcountof.h>
#include <strings.h>

enum { NAME_LETTERS_MAX = 64, TITLE_SHOWN_MAX = 40, TITLE_MAX = 1024 };

/* A quote after a space has not opened a cell, so it is still part of the text. */
static struct bytes trim(struct bytes cell)
{
    while (cell.n > 0 && (cell.p[0] == ' ' || cell.p[0] == '"')) {
        cell = (struct bytes){cell.p + 1, cell.n - 1};
    }
    while (cell.n > 0 && (cell.p[cell.n - 1] == ' ' || cell.p[cell.n - 1] == '"')) {
        cell.n--;
    }
    return cell;
}

static bool is_same_title(struct bytes a, struct bytes b)
{
    return a.n == b.n && (a.n == 0 || strncasecmp((const char *)a.p, (const char *)b.p, a.n) == 0);
}

bool records_is_title(struct bytes cell, const char *title)
{
    return is_same_title(trim(cell), (struct bytes){(const uint8_t *)title, strlen(title)});
}

static struct bytes title_at(const struct cells *c, size_t index)
{
    const struct mbytes cell = cells_at(c, index);

    return trim((struct bytes){cell.p, cell.n});
}

/* The letters of a name in lower case, so that "expiresAt" and "Expires at" read alike. */
static size_t letters_of(struct bytes name, char to[static NAME_LETTERS_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < name.n && n + 1 < NAME_LETTERS_MAX; i++) {
        if (isalpha(name.p[i])) {
            to[n++] = (char)tolower(name.p[i]);
        }
    }
    to[n] = '\0';
    return n;
}

bool records_names_ttl(struct bytes name)
{
    static const char *const patterns[] = {
        "ttl*",         "*ttl",    "*ttlms",  "*ttls",       "*ttlsec*",     "*expir*",
        "*timetolive*", "ex",      "px",      "exp",         "exat",         "pxat",
        "lifetime*",    "maxage*", "validto", "validuntil*", "deleteafter*", "deleteat"};
    char letters[NAME_LETTERS_MAX];

    (void)letters_of(name, letters);
    for (size_t i = 0; i < countof(patterns); i++) {
        if (fnmatch(patterns[i], letters, 0) == 0) {
            return true;
        }
    }
    return false;
}

bool records_is_ttl_title(struct bytes cell)
{
    return records_is_title(cell, "ttl_ms") || records_is_title(cell, "ttl") ||
           records_is_title(cell, "expires_at");
}

/* The first column with this title, from 1; else 0. */
static uint32_t column_named(const struct cells *c, const char *title)
{
    for (uint32_t i = 0; i < c->filled && i < CELLS_MAX; i++) {
        const struct mbytes cell = cells_at(c, i);

        if (records_is_title((struct bytes){cell.p, cell.n}, title)) {
            return i + 1;
        }
    }
    return 0;
}

/* Titles are words. Most keys have a colon or a slash, or end in a number. */
bool records_may_be_title(struct bytes cell)
{
    return cell.n != 0 && cell.n <= TITLE_MAX && !decimal_is_digit(cell.p[0]) &&
           !decimal_is_digit(cell.p[cell.n - 1]) && memchr(cell.p, ':', cell.n) == NULL &&
           memchr(cell.p, '/', cell.n) == NULL;
}

bool records_is_common_title(struct bytes cell)
{
    static const char *const titles[] = {"key", "keys", "id", "name", "value", "values", "data"};

    for (size_t i = 0; i < countof(titles); i++) {
        if (records_is_title(cell, titles[i])) {
            return true;
        }
    }
    return false;
}

/* The title of a value may also be "Price/kg" or "address2", so that needs a further sign. */
bool records_may_be_header(struct bytes key, struct bytes value)
{
    key = trim(key);
    value = trim(value);
    if (value.n == 0) { /* A spreadsheet pads the title above a table. */
        return key.n > 0 && isupper(key.p[0]) &&
               (records_may_be_title(key) || memchr(key.p, ' ', key.n) != nullptr);
    }
    if (!records_may_be_title(key) && !records_is_title(key, "column1")) {
        return false;
    }
    return records_may_be_title(value) ||
           (isalpha(value.p[0]) && (records_is_common_title(key) || records_names_ttl(value) ||
                                    (isupper(key.p[0]) && isupper(value.p[0]))));
}

/* Chooses the columns. True: the row is a header. */
static bool take_first_row(struct records *r)
{
    const struct records_options *o = &r->options;
    const struct cells *c = &r->cells;
    const uint32_t titled[] = {column_named(c, "key"), column_named(c, "value"),
                               column_named(c, "ttl_ms")};
    const uint32_t usual[COLUMN_KINDS] = {1, 2};
    const bool has_titles = !o->no_header && titled[COLUMN_KEY] != 0 && titled[COLUMN_VALUE] != 0;
    const bool is_header = has_titles || (titled[COLUMN_KEY] != 0 && titled[COLUMN_TTL] != 0);

    memcpy(r->columns,
           o->columns[COLUMN_KEY] != 0 ? o->columns
           : has_titles                ? titled
                                       : usual,
           sizeof(r->columns));
    r->caption_line = o->header && c->filled == 1 ? r->row_line : 0;
    if (o->header || o->no_header) {
        return o->header;
    }
    if (is_header) {
        r->header_line = r->row_line;
    } else if (records_may_be_header(title_at(c, r->columns[COLUMN_KEY] - 1),
                                     title_at(c, r->columns[COLUMN_VALUE] - 1))) {
        r->titles_line = r->row_line;
    }
    return is_header;
}

static enum err check_columns(const struct records *r, struct explain *why)
{
    const uint32_t key = r->columns[COLUMN_KEY], value = r->columns[COLUMN_VALUE];
    const struct cells *c = &r->cells;

    if (c->count < key || c->count < value) {
        explain(why,
                "the row ends after cell %zu, but key and value are cells %u and %u; correct it, "
                "delete it if it is a title, or give --separator",
                c->count, key, value);
        return ERR_MALFORMED;
    }
    for (size_t i = 1; i <= c->filled && r->options.columns[COLUMN_KEY] == 0; i++) {
        if (i != key && i != value && i != r->columns[COLUMN_TTL] &&
            (i == c->filled || cells_at(c, i - 1).n != 0)) {
            explain(why,
                    "cell %zu is neither key nor value; put a value that holds the separator in "
                    "quotes, or give --columns %u,%u to ignore the other cells",
                    i, key, value);
            return ERR_MALFORMED;
        }
    }
    return OK;
}

static bool names_milliseconds(struct bytes title)
{
    char letters[NAME_LETTERS_MAX];
    const size_t n = letters_of(title, letters);

    return (n >= 2 && strcmp(letters + n - 2, "ms") == 0) || strstr(letters, "milli") != NULL ||
           strcmp(letters, "pttl") == 0;
}

/* Refuses a header whose time to live would be misread, taken for key or value, or ignored. */
static enum err check_ttl_columns(const struct records *r, struct explain *why)
{
    const bool is_chosen = r->options.columns[COLUMN_KEY] != 0;

    for (uint32_t i = 1; i <= r->header.filled && i <= CELLS_MAX; i++) {
        const struct bytes title = title_at(&r->header, i - 1);
        const int shown = title.n < TITLE_SHOWN_MAX ? (int)title.n : TITLE_SHOWN_MAX;
        const bool is_data = i == r->columns[COLUMN_KEY] || i == r->columns[COLUMN_VALUE];
        const char *fault = nullptr;

        if (i == r->columns[COLUMN_TTL] && !names_milliseconds(title)) {
            fault = "would be read as milliseconds from now, and not as seconds or a date; "
                    "convert it if necessary, and give it the title ttl_ms";
        } else if (is_data && !is_chosen && records_names_ttl(title)) {
            fault = "would be stored as data, and the keys would never expire; add a column "
                    "'value', or give --columns KEY,VALUE if that is meant";
        } else if (!is_data && is_chosen && r->columns[COLUMN_TTL] == 0 &&
                   !r->options.allows_unread_ttl && records_names_ttl(title)) {
            fault = "would be ignored, and the keys would never expire; a third number in "
                    "--columns reads milliseconds, and --allow-unread-ttl ignores it";
        }
        if (fault != nullptr) {
            explain(why, "column %u, '%.*s', %s", i, shown, (const char *)title.p, fault);
            return ERR_MALFORMED;
        }
    }
    return OK;
}

/* Returns the column of the header that has this title, from 1, or 0. */
static size_t header_column_of(const struct records *r, struct bytes title)
{
    for (size_t i = 0; title.n > 0 && i < r->header.filled && i < CELLS_MAX; i++) {
        if (is_same_title(title, title_at(&r->header, i))) {
            return i + 1;
        }
    }
    return 0;
}

/* Files that were joined have a header each. Returns NOT_FOUND for one that is like the first. */
static enum err skip_repeated_header(struct records *r, struct explain *why)
{
    const struct cells *c = &r->cells;
    const size_t key = header_column_of(r, title_at(c, r->columns[COLUMN_KEY] - 1));
    const size_t value = header_column_of(r, title_at(c, r->columns[COLUMN_VALUE] - 1));
    bool is_same = c->filled == r->header.filled;

    for (size_t i = 0; is_same && i < c->filled && i < CELLS_MAX; i++) {
        is_same = is_same_title(title_at(c, i), title_at(&r->header, i));
    }
    if (is_same) {
        r->repeat_line = r->repeat_line == 0 ? r->row_line : r->repeat_line;
        return ERR_NOT_FOUND;
    }
    if (key != 0 && value != 0 && key != value) {
        return records_fault(why, "it looks like a second header, with other columns than the "
                                  "first; import the parts of this file one by one");
    }
    return OK;
}

enum err records_take_table(struct records *r, struct record *ret, struct explain *why)
{
    const struct cells *c = &r->cells;
    struct mbytes key, value, ttl = {0};

    if (r->rows_n++ == 0 && take_first_row(r)) {
        /* Whoever writes "key, value" writes the rows in the same way. */
        const struct mbytes second = cells_at(c, 1);

        r->cells.skips_spaces = second.n > 0 && second.p[0] == ' ';
        r->header_line = r->cells.skips_spaces ? r->row_line : r->header_line;
        TRY(cells_copy(c, &r->header, why));
        TRY(check_ttl_columns(r, why));
        return ERR_NOT_FOUND;
    }
    TRY(skip_repeated_header(r, why));
    TRY(check_columns(r, why));
    key = cells_at(c, r->columns[COLUMN_KEY] - 1);
    value = cells_at(c, r->columns[COLUMN_VALUE] - 1);
    if (r->columns[COLUMN_TTL] != 0) {
        ttl = cells_at(c, r->columns[COLUMN_TTL] - 1);
    }
    /* pandas writes a column with empty cells as 60000.0. More zeros may be thousands. */
    if (ttl.n > 2 && memcmp(ttl.p + ttl.n - 2, ".0", 2) == 0) {
        ttl.n -= 2;
    }
    if (ttl.n != 0 && !decimal_parse_bytes((struct bytes){ttl.p, ttl.n}, INT64_MAX, &ret->ttl_ms)) {
        explain(why, "cell %u: the time to live must be a whole number of milliseconds, or empty",
                r->columns[COLUMN_TTL]);
        return ERR_MALFORMED;
    }
    *ret = (struct record){key.p, value.p, key.n, value.n, ret->line, .ttl_ms = ret->ttl_ms};
    return OK;
}
