// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/text.h"

#include "common/check.h"
#include "common/unicode.h"

#include <libstemmer.h>
#include <utf8proc.h>

enum { UNICODE_END = 0x110000, FOLDED_MAX = 3, STEMMED_MAX = 64 };

int32_t text_next_beyond_ascii(struct bytes text, size_t *at)
{
    int32_t c;
    const ptrdiff_t n = utf8proc_iterate(text.p + *at, (ptrdiff_t)(text.n - *at), &c);

    if (n < 0) {
        return UNICODE_END + text.p[(*at)++];
    }
    *at += (size_t)n;
    return c;
}

size_t text_put(uint8_t *to, int32_t c)
{
    if (c >= UNICODE_END) {
        *to = (uint8_t)(c - UNICODE_END);
        return 1;
    }
    return unicode_put(to, (uint32_t)c);
}

static bool is_letter(int32_t c)
{
    if (c < ASCII_END) {
        return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c >= '0' && c <= '9') || c == '_';
    }
    const utf8proc_category_t category = utf8proc_category(c);

    return (category < UTF8PROC_CATEGORY_PD || category > UTF8PROC_CATEGORY_PO) &&
           (category < UTF8PROC_CATEGORY_ZS || category > UTF8PROC_CATEGORY_CC);
}

/* Takes a character, or an escape and its character. Returns whether it belongs to a word. */
static inline bool take_letter(struct bytes text, size_t *at)
{
    const int32_t c = text_next(text, at);

    if (c == '\\' && *at < text.n) {
        text_next(text, at);
        return true;
    }
    return is_letter(c);
}

bool text_is_word_at(struct bytes text, size_t at)
{
    return at < text.n && take_letter(text, &at);
}

bool text_next_word(struct job *job, struct bytes text, size_t *at, struct bytes *ret)
{
    size_t start = *at;

    for (size_t next = *at; next < text.n && job_spend(job, 8); *at = next) {
        if (!take_letter(text, &next)) {
            if (start < *at) {
                break;
            }
            start = next;
        }
    }
    return bytes_slice(text, start, *at - start, ret) && ret->n > 0 && !job->has_failed;
}

struct bytes text_trim(struct bytes text, struct bytes blanks)
{
    while (text.n > 0 && blanks.n > 0 && memchr(blanks.p, text.p[0], blanks.n) != nullptr) {
        text = (struct bytes){text.p + 1, text.n - 1};
    }
    while (text.n > 0 && blanks.n > 0 &&
           memchr(blanks.p, text.p[text.n - 1], blanks.n) != nullptr) {
        text.n--;
    }
    return text;
}

struct bytes text_split(struct job *job, struct bytes *rest, struct bytes separators)
{
    const struct bytes text = *rest;

    for (size_t i = 0; separators.n > 0 && i < text.n && job_spend(job, 4 + separators.n); i++) {
        if (memchr(separators.p, text.p[i], separators.n) != nullptr) {
            *rest = (struct bytes){text.p + i + 1, text.n - i - 1};
            return (struct bytes){text.p, i};
        }
    }
    *rest = (struct bytes){};
    return text;
}

static size_t put_folded(uint8_t *to, int32_t c)
{
    int32_t folded[FOLDED_MAX];
    size_t size = 0;

    if (c < ASCII_END || c >= UNICODE_END) {
        *to = word_lower((uint8_t)c);
        return 1;
    }
    const ptrdiff_t n = utf8proc_decompose_char(c, folded, FOLDED_MAX, UTF8PROC_CASEFOLD, nullptr);

    for (ptrdiff_t i = 0; i < n && i < FOLDED_MAX; i++) {
        size += text_put(to + size, folded[i]);
    }
    return size;
}

struct bytes text_convert(struct bytes text, unsigned how, uint8_t *to)
{
    size_t n = 0;

    for (size_t at = 0; at < text.n && n <= TEXT_WORD_MAX;) {
        int32_t c = text_next(text, &at);

        if (c == '\\' && (how & TEXT_UNESCAPE) != 0 && at < text.n) {
            c = text_next(text, &at);
        }
        n += (how & TEXT_FOLD) != 0 ? put_folded(to + n, c) : text_put(to + n, c);
    }
    return (struct bytes){to, n};
}

/* Its large frame must stay out of the recursive parsers. */
NOINLINE struct bytes text_converted(struct job *job, struct bytes text, unsigned how)
{
    uint8_t to[TEXT_WORD_CAPACITY];
    const struct bytes word = text_convert(text, how, to);

    if (word.n > TEXT_WORD_MAX) {
        JOB_REFUSE(job, "a word, tag or name has more than %d bytes", TEXT_WORD_MAX);
    }
    job_spend(job, 100 + 8 * word.n);
    return job_copy(job, word);
}

struct bytes text_stem(struct sb_stemmer *stemmer, struct bytes word)
{
    if (stemmer == nullptr || word.n > STEMMED_MAX) {
        return word;
    }
    const sb_symbol *stem = sb_stemmer_stem(stemmer, word.p, (int)word.n);

    return (struct bytes){stem, stem == nullptr ? 0 : (size_t)sb_stemmer_length(stemmer)};
}

/* The Levenshtein distance, one row of its table at a time. */
static bool is_within_edits(const struct pattern *pattern, struct bytes word, uint64_t *steps)
{
    const size_t n = pattern->characters.n;
    uint16_t row[TEXT_PATTERN_MAX + 1];
    uint64_t least = 0;

    for (size_t i = 0; i <= n; i++) {
        row[i] = (uint16_t)i;
    }
    for (size_t at = 0; at < word.n && least <= pattern->edits; *steps += 3 * n) {
        const int32_t c = text_next(word, &at);
        uint16_t diagonal = row[0]++;

        least = row[0];
        for (size_t i = 1; i <= n; i++) {
            const uint64_t replaced = diagonal + (pattern->characters.items[i - 1] != c ? 1U : 0U);

            diagonal = row[i];
            row[i] = (uint16_t)lesser(replaced, lesser(row[i], row[i - 1]) + 1);
            least = lesser(least, row[i]);
        }
    }
    return row[n] <= pattern->edits;
}

/* As in glob.h, only the latest star is tried again. But this compares characters, not bytes. */
bool pattern_matches(const struct pattern *pattern, struct bytes word, uint64_t *steps)
{
    const int32_t *next = pattern->characters.items, *end = next + pattern->characters.n;
    const int32_t *behind_star = nullptr;

    if (pattern->edits > 0) {
        return is_within_edits(pattern, word, steps);
    }
    for (size_t at = 0, star_end = 0; at < word.n; *steps += 4) {
        if (next < end && *next == PATTERN_ANY_TEXT) {
            behind_star = ++next;
            star_end = at;
        } else if (next < end && (text_next(word, &at) == *next || *next < 0)) {
            next++;
        } else if (behind_star != nullptr) {
            next = behind_star;
            text_next(word, &star_end);
            at = star_end;
        } else {
            return false;
        }
    }
    while (next < end && *next == PATTERN_ANY_TEXT) {
        next++;
    }
    return next == end;
}
