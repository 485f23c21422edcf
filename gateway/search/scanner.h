// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_SCANNER_H
#define GATEWAY_SEARCH_SCANNER_H

/* The tokens that queries and expressions share, and their limits. A mistake fails the job. */

#include "gateway/search/schema.h"
#include "gateway/search/text.h"

struct scanner {
    struct job *job;
    const struct search_limits *limits;
    struct bytes text;
    size_t at;
    uint32_t depth, terms;
};

enum { SCANNER_END = -1 };

/* Returns the next byte. A job that has failed is at the end. */
static inline int scanner_next(const struct scanner *s)
{
    return s->at < s->text.n && !s->job->has_failed ? s->text.p[s->at] : SCANNER_END;
}

bool byte_is_among(int c, const char *bytes);

/* These skip blanks first. */
int scanner_peek(struct scanner *s);
bool scanner_sees(struct scanner *s, const char *token);
bool scanner_take(struct scanner *s, const char *token);
void scanner_expect(struct scanner *s, const char *token);
struct bytes scanner_word(struct scanner *s); /* with its escapes */
struct bytes scanner_name(struct scanner *s); /* without them */
double scanner_number(struct scanner *s);

/* Takes bytes up to the first of `ends` that is not escaped. */
struct bytes scanner_until(struct scanner *s, const char *ends);
/* Takes a quotation, and returns its inside with the escapes. */
struct bytes scanner_quoted(struct scanner *s);
/* The length of the decimal number that comes next, or 0. */
size_t scanner_number_size(struct scanner *s);
void scanner_refuse(struct scanner *s);

/* Counts a level of nesting, which the caller takes off again. Returns false if the job fails. */
bool scanner_enter(struct scanner *s);
void scanner_count_term(struct scanner *s);

#endif
