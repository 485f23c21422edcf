// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/functions.h"

#include "gateway/search/field.h"
#include "gateway/search/text.h"

#include <math.h>
#include <utf8proc.h>

enum { ADD, SUBTRACT, MULTIPLY, DIVIDE, REMAINDER, POWER };

static struct value arithmetic(const struct function_call *c)
{
    const double x = c->arguments[0].number, y = c->arguments[1].number;

    if (c->variant >= REMAINDER) {
        return value_of_number(c->variant == POWER ? pow(x, y) : fmod(x, y));
    }
    return value_of_number((double[]){x + y, x - y, x * y, x / y}[c->variant]);
}

enum { SAME, ABS, CEIL, EXP, FLOOR, LOG, LOG2, SQRT };

static struct value mathematical(const struct function_call *c)
{
    static double (*const functions[])(double) = {nullptr, fabs, ceil, exp, floor, log, log2, sqrt};
    const double x = c->arguments[0].number;

    return value_of_number(c->variant == SAME ? x : functions[c->variant](x));
}

enum { LESS = 1, EQUAL = 2, GREATER = 4, UNORDERED = 8 };

/* The variant is the set of outcomes that are true. A null is neither less nor greater. */
static struct value comparison(const struct function_call *c)
{
    struct value a = c->arguments[0], b = c->arguments[1];
    double x, y;

    if (a.kind != b.kind && value_to_number(&a, &x) && value_to_number(&b, &y)) {
        a = value_of_number(x);
        b = value_of_number(y);
    }
    const int order = value_compare(c->job, &a, &b);
    int outcome = order < 0 ? LESS : GREATER;

    if (order == 0) {
        outcome = EQUAL;
    } else if (a.kind != b.kind || isunordered(a.number, b.number)) {
        outcome = UNORDERED;
    }
    return value_of_number((c->variant & outcome) != 0);
}

/* The variant has a bit for each number of true arguments that makes the result true. */
static struct value logical(const struct function_call *c)
{
    const int n = value_is_true(&c->arguments[0]) + (c->n > 1 && value_is_true(&c->arguments[1]));

    return value_of_number(c->variant >> n & 1);
}

static struct value exists(const struct function_call *c)
{
    return value_of_number(value_exists(c->arguments));
}

static struct value choose(const struct function_call *c)
{
    return c->arguments[value_is_true(c->arguments) ? 1 : 2];
}

static struct value same_text(const struct function_call *c)
{
    return c->arguments[0];
}

static struct value change_case(const struct function_call *c)
{
    const struct bytes text = c->arguments[0].text;
    uint8_t *to = job_take(c->job, text.n, 2); /* No character grows to more than twice its size. */
    size_t n = 0;

    for (size_t at = 0; to != nullptr && at < text.n && job_spend(c->job, 10);) {
        const int32_t old = text_next(text, &at);

        n += text_put(to + n, c->variant == 'U' ? utf8proc_toupper(old) : utf8proc_tolower(old));
    }
    return value_of_text((struct bytes){to, n});
}

static struct value text_length(const struct function_call *c)
{
    return value_of_number((double)c->arguments[0].text.n);
}

/* A negative offset counts from the end, and a negative length leaves so many bytes there. */
static struct value substring(const struct function_call *c)
{
    const struct bytes text = c->arguments[0].text;
    const double size = (double)text.n, offset = c->arguments[1].number, n = c->arguments[2].number;
    const double from = fmin(fmax(offset < 0 ? size + offset : offset, 0), size);
    const double to = fmin(fmax(n < 0 ? size + n : from + n, from), size);
    struct bytes part = {};

    bytes_slice(text, (size_t)from, (size_t)to - (size_t)from, &part);
    return value_of_text(part);
}

/* Counts the occurrences of a text. With the variant '^' it tries only the beginning. */
static struct value occurrences(const struct function_call *c)
{
    const struct bytes text = c->arguments[0].text, wanted = c->arguments[1].text;
    struct bytes part;
    size_t n = 0;

    for (size_t at = 0; (at == 0 || c->variant != '^') && bytes_slice(text, at, wanted.n, &part) &&
                        job_spend(c->job, 4 + wanted.n / 16);
         at++) {
        n += bytes_equal(part, wanted);
    }
    return value_of_number((double)n);
}

static struct value split(const struct function_call *c)
{
    const struct bytes separators = c->n > 1 ? c->arguments[1].text : word_of(",");
    const struct bytes blanks = c->n > 2 ? c->arguments[2].text : word_of(" ");
    value_array parts = {};

    for (struct bytes rest = c->arguments[0].text; rest.p != nullptr && job_spend(c->job, 20);) {
        const struct bytes part = text_trim(text_split(c->job, &rest, separators), blanks);

        if (part.n > 0) {
            ARRAY_ADD(c->job, &parts, value_of_text(part));
        }
    }
    return value_of_list(parts);
}

/* Replaces each %s by an argument. */
static struct value format(const struct function_call *c)
{
    span_array parts = {};
    size_t used = 1;

    for (struct bytes rest = c->arguments[0].text; rest.p != nullptr && !c->job->has_failed;) {
        ARRAY_ADD(c->job, &parts, text_split(c->job, &rest, word_of("%")));
        if (rest.n > 0 && (*rest.p == '%' || (*rest.p == 's' && used < c->n))) {
            ARRAY_ADD(c->job, &parts, *rest.p == '%' ? word_of("%") : c->arguments[used++].text);
            rest = (struct bytes){rest.p + 1, rest.n - 1};
        } else if (rest.p != nullptr) {
            JOB_REFUSE(c->job, "format knows %%s and %%%%, and needs an argument for each %%s");
        }
    }
    return value_of_text(job_join(c->job, parts.items, parts.n, ""));
}

enum { YEAR, MONTH, DAY, WEEKDAY, DAY_OF_YEAR, MINUTE_START, HOUR_START, DAY_START, MONTH_START };

/* Counted from 1970. A month of 12 is the next January. */
static int64_t days_before(int64_t year, int64_t month)
{
    static const int16_t days[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
    const int64_t last = year - (month < 2); /* the last year whose February has passed */

    return 365 * (year - 1970) + last / 4 - last / 100 + last / 400 - 477 + days[month];
}

/* In UTC, for the years from 1970 to 9999. */
static struct value date_part(const struct function_call *c)
{
    if (!(c->arguments[0].number >= 0 && c->arguments[0].number < 253402300800)) {
        return NULL_VALUE;
    }
    const int64_t seconds = (int64_t)c->arguments[0].number, days = seconds / 86400;
    int64_t year = 1970 + days / 366, month = 0;

    while (days_before(year, 12) <= days) {
        year++;
    }
    while (month < 11 && days_before(year, month + 1) <= days) {
        month++;
    }
    const int64_t parts[] = {
        [YEAR] = year,
        [MONTH] = month,
        [DAY] = days - days_before(year, month) + 1,
        [WEEKDAY] = (days + 4) % 7,
        [DAY_OF_YEAR] = days - days_before(year, 0),
        [MINUTE_START] = seconds - seconds % 60,
        [HOUR_START] = seconds - seconds % 3600,
        [DAY_START] = days * 86400,
        [MONTH_START] = days_before(year, month) * 86400,
    };
    return value_of_number((double)parts[c->variant]);
}

/* Each of the two places is a text, or two numbers. */
static struct value geodistance(const struct function_call *c)
{
    const struct value *next = c->arguments, *end = next + c->n;
    struct point points[2];

    for (struct point *p = points; p < points + 2; p++) {
        if (next < end && next->kind == VALUE_TEXT && point_from_text(c->job, next->text, p)) {
            next++;
        } else if (end - next >= 2 && value_to_number(next, &p->longitude) &&
                   value_to_number(next + 1, &p->latitude)) {
            next += 2;
        } else {
            return NULL_VALUE;
        }
    }
    return value_of_number(rint(point_distance(points[0], points[1]) * 100) / 100);
}

const struct function search_functions[] = {
    {"||", "v", 2, 2, logical, 0b110, 1},
    {"&&", "v", 2, 2, logical, 0b100, 2},
    {"==", "v", 2, 2, comparison, EQUAL, PRECEDENCE_COMPARISON},
    {"!=", "v", 2, 2, comparison, LESS | GREATER | UNORDERED, PRECEDENCE_COMPARISON},
    {"<=", "v", 2, 2, comparison, LESS | EQUAL, PRECEDENCE_COMPARISON},
    {">=", "v", 2, 2, comparison, GREATER | EQUAL, PRECEDENCE_COMPARISON},
    {"<", "v", 2, 2, comparison, LESS, PRECEDENCE_COMPARISON},
    {">", "v", 2, 2, comparison, GREATER, PRECEDENCE_COMPARISON},
    {"+", "n", 2, 2, arithmetic, ADD, 4},
    {"-", "n", 2, 2, arithmetic, SUBTRACT, 4},
    {"*", "n", 2, 2, arithmetic, MULTIPLY, 5},
    {"/", "n", 2, 2, arithmetic, DIVIDE, 5},
    {"%", "n", 2, 2, arithmetic, REMAINDER, 5},
    {"^", "n", 2, 2, arithmetic, POWER, PRECEDENCE_POWER},
    {"!", "v", 1, 1, logical, 0b001, 0},
    {"exists", "v", 1, 1, exists, 0, 0},
    {"case", "v", 3, 3, choose, 0, 0},
    {"to_number", "n", 1, 1, mathematical, SAME, 0},
    {"abs", "n", 1, 1, mathematical, ABS, 0},
    {"ceil", "n", 1, 1, mathematical, CEIL, 0},
    {"exp", "n", 1, 1, mathematical, EXP, 0},
    {"floor", "n", 1, 1, mathematical, FLOOR, 0},
    {"log", "n", 1, 1, mathematical, LOG, 0},
    {"log2", "n", 1, 1, mathematical, LOG2, 0},
    {"sqrt", "n", 1, 1, mathematical, SQRT, 0},
    {"to_str", "t", 1, 1, same_text, 0, 0},
    {"lower", "t", 1, 1, change_case, 'L', 0},
    {"upper", "t", 1, 1, change_case, 'U', 0},
    {"strlen", "t", 1, 1, text_length, 0, 0},
    {"substr", "tn", 3, 3, substring, 0, 0},
    {"startswith", "t", 2, 2, occurrences, '^', 0},
    {"contains", "t", 2, 2, occurrences, 0, 0},
    {"split", "t", 1, 3, split, 0, 0},
    {"format", "t", 1, UINT32_MAX, format, 0, 0},
    {"year", "n", 1, 1, date_part, YEAR, 0},
    {"monthofyear", "n", 1, 1, date_part, MONTH, 0},
    {"dayofmonth", "n", 1, 1, date_part, DAY, 0},
    {"dayofweek", "n", 1, 1, date_part, WEEKDAY, 0},
    {"dayofyear", "n", 1, 1, date_part, DAY_OF_YEAR, 0},
    {"minute", "n", 1, 1, date_part, MINUTE_START, 0},
    {"hour", "n", 1, 1, date_part, HOUR_START, 0},
    {"day", "n", 1, 1, date_part, DAY_START, 0},
    {"month", "n", 1, 1, date_part, MONTH_START, 0},
    {"geodistance", "v", 2, 4, geodistance, 0, 0},
    {},
};

struct value function_apply(struct job *job, const struct function *f, struct value *arguments,
                            size_t n)
{
    const char *type = f->types;

    for (struct value *v = arguments; v < arguments + n; v++, type += type[1] != '\0') {
        uint8_t digits[NUMBER_DOUBLE_MAX];

        if (*type == 't' && v->kind == VALUE_NUMBER) {
            *v = value_of_text(job_copy(job, value_spelling(v, digits)));
        }
        if (*type == 'n' ? !value_to_number(v, &v->number)
                         : *type == 't' && v->kind != VALUE_TEXT) {
            return NULL_VALUE;
        }
    }
    return f->call(&(struct function_call){job, arguments, n, f->variant});
}
