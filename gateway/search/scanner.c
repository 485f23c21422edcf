// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/scanner.h"

#include "gateway/resp/number.h"

bool byte_is_among(int c, const char *bytes)
{
    const struct bytes all = word_of(bytes);

    return c != SCANNER_END && memchr(all.p, c, all.n) != nullptr;
}

static bool skip_one(struct scanner *s, const char *bytes)
{
    const bool is_there = job_spend(s->job, 10) && byte_is_among(scanner_next(s), bytes);

    s->at += is_there;
    return is_there;
}

static bool skip_all(struct scanner *s, const char *bytes)
{
    const size_t start = s->at;

    while (skip_one(s, bytes)) {
    }
    return s->at > start;
}

int scanner_peek(struct scanner *s)
{
    skip_all(s, " \t\n\v\f\r");
    return scanner_next(s);
}

bool scanner_sees(struct scanner *s, const char *token)
{
    return scanner_peek(s) != SCANNER_END &&
           word_has_prefix((struct bytes){s->text.p + s->at, s->text.n - s->at}, word_of(token));
}

bool scanner_take(struct scanner *s, const char *token)
{
    const bool is_there = scanner_sees(s, token);

    s->at += is_there ? strlen(token) : 0;
    return is_there;
}

static struct bytes taken_since(const struct scanner *s, size_t start)
{
    return s->at == start ? word_of("") : (struct bytes){s->text.p + start, s->at - start};
}

void scanner_refuse(struct scanner *s)
{
    const size_t start = s->at;

    s->at = lesser(start + 20, s->text.n);
    JOB_REFUSE(s->job, "Syntax error at offset %zu near `%.*s`", start,
               WORD_QUOTE(taken_since(s, start)));
}

void scanner_expect(struct scanner *s, const char *token)
{
    if (!scanner_take(s, token)) {
        scanner_refuse(s);
    }
}

struct bytes scanner_word(struct scanner *s)
{
    struct bytes word;

    if (scanner_peek(s) == SCANNER_END || !text_is_word_at(s->text, s->at) ||
        !text_next_word(s->job, s->text, &s->at, &word)) {
        scanner_refuse(s);
        return word_of("");
    }
    return word;
}

struct bytes scanner_name(struct scanner *s)
{
    return text_converted(s->job, scanner_word(s), TEXT_UNESCAPE);
}

struct bytes scanner_until(struct scanner *s, const char *ends)
{
    const size_t start = s->at;

    for (int c; (c = scanner_next(s)) != SCANNER_END && !byte_is_among(c, ends);
         job_spend(s->job, 10)) {
        s->at = lesser(s->at + (c == '\\' ? 2 : 1), s->text.n);
    }
    return taken_since(s, start);
}

struct bytes scanner_quoted(struct scanner *s)
{
    const char *quote = scanner_next(s) == '"' ? "\"" : "'";

    scanner_expect(s, quote);
    const struct bytes inside = scanner_until(s, quote);

    scanner_expect(s, quote);
    return inside;
}

size_t scanner_number_size(struct scanner *s)
{
    static const char digits[] = "0123456789";
    struct scanner ahead = *s;

    skip_one(&ahead, "+-");
    if (skip_one(&ahead, "iI")) {
        return skip_one(&ahead, "nN") && skip_one(&ahead, "fF") ? ahead.at - s->at : 0;
    }
    size_t end = skip_all(&ahead, digits) ? ahead.at : s->at;

    ahead.at -= skip_one(&ahead, ".") && !byte_is_among(scanner_next(&ahead), digits);
    end = skip_all(&ahead, digits) ? ahead.at : end;
    if (end > s->at && skip_one(&ahead, "eE")) {
        skip_one(&ahead, "+-");
        end = skip_all(&ahead, digits) ? ahead.at : end;
    }
    return end - s->at;
}

double scanner_number(struct scanner *s)
{
    double number = 0;

    scanner_peek(s);
    const size_t start = s->at;

    s->at += scanner_number_size(s);
    if (s->at == start || !number_to_double_leniently(taken_since(s, start), &number)) {
        scanner_refuse(s);
    }
    return number;
}

bool scanner_enter(struct scanner *s)
{
    if (s->depth++ > s->limits->depth) {
        JOB_REFUSE(s->job, "this is nested deeper than %u, which is the gateway's --nesting-depth",
                   s->limits->depth);
    }
    return !s->job->has_failed;
}

void scanner_count_term(struct scanner *s)
{
    if (++s->terms > s->limits->terms) {
        JOB_REFUSE(s->job, "this has over %u terms, which is the gateway's --search-terms",
                   s->limits->terms);
    }
}
