// SPDX-License-Identifier: Apache-2.0
/* Writes exports, and reads them, also after a spreadsheet has padded and quoted their cells. */
#include "admin/escape.h"
#include "admin/utf.h"
#include "cli/data/records_internal.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "gateway/objects/types.h"
#include "trusted/wire/key_space.h"

#include <inttypes.h>

static const char export_word[] = "#avocado export ", export_first[] = "#avocado export 1",
                  export_last[] = "#end ",
                  export_ttl[] = "ttl_ms=", export_date[] = RECORDS_DATE "=";

static bool begins(struct bytes b, const char *with)
{
    return b.n >= strlen(with) && memcmp(b.p, with, strlen(with)) == 0;
}

static bool is(struct bytes b, const char *text)
{
    return b.n == strlen(text) && begins(b, text);
}

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte != '\0' && strchr(set, byte) != NULL;
}

const char *records_kind_name(enum avo_kind kind)
{
    return (unsigned)kind < DATA_TYPES ? data_types[kind].stored_name : "unknown";
}

const char *records_kind_name_at(const void *key, size_t key_len, enum avo_kind kind)
{
    return records_kind_name(kind_at((struct bytes){key, key_len}, kind));
}

/* ---- reading ---- */

bool records_begin_export(struct records *r, const struct line *first)
{
    const size_t quote_n = first->n > 0 && first->p[0] == '"';
    size_t n = first->n - (first->n > 0 && first->p[first->n - 1] == '\r');
    uint8_t separator = '\0';

    while (n > quote_n && is_one_of(first->p[n - 1], "\t,;")) {
        separator = first->p[--n];
    }
    if (!begins((struct bytes){first->p + quote_n, n - quote_n}, export_word) ||
        memchr(first->p, '\t', n) != NULL) {
        return false;
    }
    r->saved_line = quote_n != 0 || separator != '\0' ? first->number : 0;
    r->cells.separator = separator == '\0' ? '\t' : separator;
    r->cells.ignores_quotes = r->saved_line == 0;
    return true;
}

static enum err take_mark(struct records *r, struct bytes mark, struct explain *why)
{
    char end[32];

    if (!r->is_open && begins(mark, export_word)) {
        if (!is(mark, export_first)) {
            return records_fault(why,
                                 "this avocado reads exports of form 1 only; take a newer one");
        }
        r->is_open = true;
        r->n = 0;
        return ERR_NOT_FOUND;
    }
    if (!begins(mark, export_last)) {
        return records_fault(why, "neither KEY<tab>VALUE nor the last line of an export");
    }
    (void)snprintf(end, sizeof(end), "%s%" PRIu64, export_last, r->n);
    if (r->is_open && !is(mark, end)) {
        explain(why,
                "lines are missing or too many: %" PRIu64
                " records stand above the last line; if that is meant, make it '%s'",
                r->n, end);
        return ERR_MALFORMED;
    }
    r->is_open = false;
    return ERR_NOT_FOUND;
}

bool records_begins_with_ttl(struct bytes cells)
{
    return begins(cells, export_ttl);
}

/* What the cells behind the value say of a record's place. */
struct place {
    unsigned space;
    uint8_t page[PAGE_NAME_LEN];
};

/* If cell `i` begins with `name`, returns the rest of it and moves on. Otherwise p is NULL. */
static struct bytes take_cell(const struct cells *c, size_t *i, const char *name)
{
    const struct mbytes cell = cells_at(c, *i);

    if (!begins((struct bytes){cell.p, cell.n}, name)) {
        return (struct bytes){0};
    }
    ++*i;
    return (struct bytes){cell.p + strlen(name), cell.n - strlen(name)};
}

/* Each of these cells may be missing, but their order is fixed. */
static bool take_marks(const struct cells *c, struct record *r, struct place *ret)
{
    size_t i = 2;
    const struct bytes ttl = take_cell(c, &i, export_ttl), db = take_cell(c, &i, "db=");
    const struct bytes kind = take_cell(c, &i, "kind=");
    const struct bytes page = kind.p == NULL ? take_cell(c, &i, "page=") : (struct bytes){0};
    const struct bytes date = take_cell(c, &i, export_date);
    uint64_t number = 0;

    if (c->filled > i || (ttl.p != NULL && !decimal_parse_bytes(ttl, INT64_MAX, &r->ttl_ms)) ||
        (date.p != NULL && !decimal_parse_bytes(date, INT64_MAX, &r->expires_at_ms)) ||
        (db.p != NULL && !decimal_parse_bytes(db, KEY_SPACE_DATABASES - 1, &number))) {
        return false;
    }
    ret->space = (unsigned)number;
    if (page.p != NULL) {
        ret->space += KEY_SPACE_PAGES;
        return hex_decode((const char *)page.p, page.n, HEX_LOWER, ret->page, sizeof(ret->page));
    }
    if (is(kind, "system") || is(kind, "index")) {
        ret->space = is(kind, "index") ? KEY_SPACE_INDEXES : KEY_SPACE_SYSTEM;
        return db.p == NULL;
    }
    while (kind.p != NULL && r->kind < DATA_TYPES - 1 && !is(kind, records_kind_name(r->kind))) {
        r->kind++;
    }
    const bool is_known = kind.p == NULL || is(kind, records_kind_name(r->kind));

    r->kind = r->kind == KIND_ALIASED ? AVO_LONG_KEY : r->kind;
    return is_known;
}

/* Turns the record's key into the stored one. */
static enum err take_place(struct records *r, const struct place *p, struct record *to,
                           struct explain *why)
{
    const bool is_page = key_space_has_pages(p->space);
    const size_t extra = key_space_head_len(p->space) + (is_page ? PAGE_NAME_LEN : 0);
    const struct bytes key = {to->key, to->key_len};

    if (extra != 0 && key.n + extra > KEY_MAX) {
        explain(why, "this key may have %zu bytes, and has %zu", KEY_MAX - extra, key.n);
        return ERR_MALFORMED;
    }
    if (extra != 0) {
        to->key = key_space_join(p->space, key, r->stored_key).p;
        to->key_len += extra;
    }
    if (is_page) {
        memcpy(r->stored_key + to->key_len - PAGE_NAME_LEN, p->page, PAGE_NAME_LEN);
    }
    return OK;
}

enum err records_take_export(struct records *r, struct record *ret, struct explain *why)
{
    const struct cells *c = &r->cells;
    struct mbytes key = cells_at(c, 0), value = cells_at(c, 1);
    struct place place;
    const struct bytes first = {key.p, key.n};
    const bool is_mark =
        c->count == 1 || (r->saved_line != 0 && c->filled == 1 &&
                          (begins(first, export_word) || begins(first, export_last)));

    if (!r->is_open && r->options.format != RECORDS_EXPORT &&
        !(is_mark && begins(first, export_word))) {
        return records_fault(why, "something stands behind the last line of the export");
    }
    if (is_mark) {
        return take_mark(r, first, why);
    }
    if (!take_marks(c, ret, &place)) {
        return records_fault(why, "a second tab without ttl_ms=N: remove the added column, or "
                                  "write \\t for a tab in the value");
    }
    if (!r->is_judged && utf8_bad_line(c->text, c->n) != 0) {
        return records_fault(why, "not UTF-8, as every export is: an editor has saved it in a code "
                                  "page; save it as UTF-8, or name that with --encoding");
    }
    if (!unescape(key.p, &key.n) || !unescape(value.p, &value.n)) {
        return records_fault(why, "a backslash that is none of \\n \\r \\t \\\\ \\xHH");
    }
    ret->key = key.p;
    ret->key_len = key.n;
    ret->value = value.p;
    ret->value_len = value.n;
    r->n++;
    return take_place(r, &place, ret, why);
}

enum err records_end_export(const struct records *r, struct explain *why)
{
    if (r->is_open) {
        explain(why,
                "the last line of the export is missing: the file was cut, or the export "
                "failed; to take what is there, add the line '%s%" PRIu64 "'",
                export_last, r->n);
        return ERR_MALFORMED;
    }
    return OK;
}

/* ---- writing ---- */

/* A minus, then digits with at most one point, up to where a cell may end. */
static bool is_negative_number(struct bytes b)
{
    size_t i = 1, points_n = 0;

    while (i < b.n && (decimal_is_digit(b.p[i]) || (b.p[i] == '.' && points_n++ == 0))) {
        i++;
    }
    return b.p[0] == '-' && i > 1 + points_n && (i == b.n || is_one_of(b.p[i], ",;"));
}

/* The length of a sign that begins a formula here, else 0. East Asian versions of Excel also take
 * the full-width signs. */
static size_t formula_sign(struct bytes b)
{
    if (is_one_of(b.p[0], "=+-@")) {
        return is_negative_number(b) ? 0 : 1;
    }
    return b.n >= 3 && b.p[0] == 0xef && b.p[1] == 0xbc && is_one_of(b.p[2], "\x9d\x8b\x8d\xa0")
               ? 3
               : 0;
}

/* A spreadsheet may also split at commas and semicolons, and takes blanks and quotes off a cell. So
 * a sign is escaped behind all of these. `marks` are escaped as the first byte. */
static void write_cell(FILE *to, struct bytes b, const char *marks)
{
    bool may_begin = true;
    size_t written = 0;

    for (size_t i = 0; i < b.n; i++) {
        size_t n = i == 0 && is_one_of(b.p[0], marks) ? 1
                   : may_begin ? formula_sign((struct bytes){b.p + i, b.n - i})
                               : 0;

        if (n != 0) {
            escape_write(to, b.p + written, i - written, ESCAPE_FILE);
            for (written = i; written < i + n; written++) {
                (void)fprintf(to, "\\x%02x", b.p[written]);
            }
        }
        may_begin = b.p[i] == ',' || b.p[i] == ';' ||
                    (may_begin && n == 0 && (b.p[i] == ' ' || b.p[i] == '"'));
    }
    escape_write(to, b.p + written, b.n - written, ESCAPE_FILE);
}

void records_write_first(FILE *to)
{
    (void)fprintf(to, "%s\n", export_first);
}

static void write_place(FILE *to, struct bytes stored, enum avo_kind kind)
{
    const unsigned space = key_space_of(stored), db = space % KEY_SPACE_DATABASES;

    if (space == KEY_SPACE_INDEXES) {
        (void)fputs("\tkind=index", to);
        return;
    }
    if (db != 0) {
        (void)fprintf(to, "\tdb=%u", db);
    }
    if (key_space_has_pages(space)) {
        char name[2 * PAGE_NAME_LEN + 1];

        (void)fprintf(to, "\tpage=%s",
                      hex_encode(stored.p + stored.n - PAGE_NAME_LEN, PAGE_NAME_LEN, name));
    } else if (space == KEY_SPACE_SYSTEM || kind != AVO_STRING) {
        (void)fprintf(to, "\tkind=%s",
                      space == KEY_SPACE_SYSTEM ? "system"
                                                : records_kind_name(kind_at(stored, kind)));
    }
}

/* Any client can write a key of a space that nothing uses. It is exported as it is stored. */
static bool has_place(struct bytes stored, enum avo_kind kind)
{
    const unsigned space = key_space_of(stored);

    return space < KEY_SPACE_DATABASES ||
           (kind == AVO_STRING &&
            (space == KEY_SPACE_SYSTEM || space == KEY_SPACE_INDEXES ||
             (key_space_has_pages(space) && key_space_strip(stored).n >= PAGE_NAME_LEN)));
}

/* A spreadsheet would drop a leading quote, and after its padding "#end 1" could be a key. */
void records_write(FILE *to, const struct record *r)
{
    const struct bytes stored = {r->key, r->key_len};
    const bool is_placed = has_place(stored, r->kind);

    write_cell(to, is_placed ? key_space_user_key(stored) : stored, "\"'#");
    (void)putc('\t', to);
    if (r->value_len != 0) {
        write_cell(to, (struct bytes){r->value, r->value_len}, "\"'");
    }
    if (r->ttl_ms != 0) {
        (void)fprintf(to, "\t%s%" PRIu64, export_ttl, r->ttl_ms);
    }
    write_place(to, is_placed ? stored : (struct bytes){0}, r->kind);
    if (r->expires_at_ms != 0) {
        (void)fprintf(to, "\t%s%" PRIu64, export_date, r->expires_at_ms);
    }
    (void)putc('\n', to);
}

void records_write_last(FILE *to, uint64_t n)
{
    (void)fprintf(to, "%s%" PRIu64 "\n", export_last, n);
}
