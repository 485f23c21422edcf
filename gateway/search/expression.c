// SPDX-License-Identifier: Apache-2.0
/* Parses the expressions of APPLY and FILTER. */
#include "gateway/search/request.h"

struct expression_parser {
    struct scanner s;
    struct search_request *request;
    struct step *step;
};

static void parse_operators(struct expression_parser *p, unsigned precedence);

static void emit(struct expression_parser *p, struct instruction instruction)
{
    ARRAY_ADD(p->s.job, &p->step->expression, instruction);
}

static void emit_call(struct expression_parser *p, struct bytes name, size_t n)
{
    const struct function *f = search_functions;

    while (f->name != nullptr && !word_is(name, f->name)) {
        f++;
    }
    if (f->name == nullptr) {
        JOB_REFUSE(p->s.job, "unknown or unsupported function `%.*s`", WORD_QUOTE(name));
    } else if (n < f->min || n > f->max) {
        JOB_REFUSE(p->s.job, "wrong number of arguments for the function `%s`", f->name);
    }
    emit(p, (struct instruction){.function = f, .n = n});
}

static void parse_call(struct expression_parser *p)
{
    const struct bytes name = scanner_word(&p->s);
    size_t n = 0;

    if (word_is(name, "null")) {
        emit(p, (struct instruction){.constant = NULL_VALUE});
        return;
    }
    scanner_expect(&p->s, "(");
    for (bool has_more = !scanner_sees(&p->s, ")"); has_more; has_more = scanner_take(&p->s, ",")) {
        parse_operators(p, 1);
        n++;
    }
    scanner_expect(&p->s, ")");
    emit_call(p, name, n);
}

static void parse_operand(struct expression_parser *p)
{
    struct scanner *s = &p->s;
    const int c = scanner_peek(s);

    scanner_count_term(s);
    if (scanner_number_size(s) > 0) {
        emit(p, (struct instruction){.constant = value_of_number(scanner_number(s))});
    } else if (c == '"' || c == '\'') {
        const struct bytes text = text_converted(s->job, scanner_quoted(s), TEXT_UNESCAPE);

        emit(p, (struct instruction){.constant = value_of_text(text)});
    } else if (scanner_take(s, "@")) {
        emit(p, (struct instruction){.property = step_input(p->request, p->step, scanner_name(s))});
    } else if (scanner_take(s, "(")) {
        parse_operators(p, 1);
        scanner_expect(s, ")");
    } else if (scanner_take(s, "!")) {
        parse_operators(p, PRECEDENCE_COMPARISON);
        emit_call(p, word_of("!"), 1);
    } else if (scanner_take(s, "-")) {
        emit(p, (struct instruction){.constant = value_of_number(0)});
        parse_operators(p, PRECEDENCE_POWER);
        emit_call(p, word_of("-"), 2);
    } else {
        parse_call(p);
    }
}

/* Reads operands and the operators between them that have at least this precedence. */
static void parse_operators(struct expression_parser *p, unsigned precedence)
{
    if (scanner_enter(&p->s)) {
        parse_operand(p);
    }
    for (const struct function *f = search_functions; f->precedence > 0;) {
        if (f->precedence >= precedence && scanner_take(&p->s, f->name)) {
            parse_operators(p, f->precedence + (f->precedence < PRECEDENCE_POWER));
            emit(p, (struct instruction){.function = f, .n = 2});
            f = search_functions;
        } else {
            f++;
        }
    }
    p->s.depth--;
}

void parse_step_expression(struct search_request *q, struct step *step, struct bytes text)
{
    struct expression_parser p = {request_scanner(q, text), q, step};

    parse_operators(&p, 1);
    if (scanner_peek(&p.s) != SCANNER_END) {
        scanner_refuse(&p.s);
    }
    q->terms = (uint32_t)greater(q->terms, p.s.terms);
}
