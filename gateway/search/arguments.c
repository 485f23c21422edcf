// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/arguments.h"

#include "gateway/resp/number.h"

enum { ARGUMENT_STEPS = 200 };

static bool is_keyword(struct bytes word, const char *keyword)
{
    bool is_same = word.n == strlen(keyword);

    for (size_t i = 0; is_same && i < word.n; i++) {
        is_same = word_lower(word.p[i]) == word_lower((uint8_t)keyword[i]);
    }
    return is_same;
}

size_t keyword_index(struct bytes word, const char *const *keywords)
{
    size_t i = 0;

    while (keywords[i] != nullptr && !is_keyword(word, keywords[i])) {
        i++;
    }
    return i;
}

bool arguments_remain(struct arguments *a)
{
    return job_spend(a->job, ARGUMENT_STEPS) && a->n > 0;
}

struct bytes arguments_word(struct arguments *a)
{
    if (a->n == 0) {
        JOB_REFUSE(a->job, "an argument is missing after %.*s", WORD_QUOTE(a->keyword));
        return word_of("");
    }
    a->n--;
    return *a->words++;
}

bool arguments_take(struct arguments *a, const char *keyword)
{
    if (a->n == 0 || a->job->has_failed || !is_keyword(*a->words, keyword)) {
        return false;
    }
    a->keyword = arguments_word(a);
    return true;
}

void arguments_refuse(struct arguments *a)
{
    const struct bytes word = arguments_word(a);

    JOB_REFUSE(a->job, "unknown or unsupported argument `%.*s`", WORD_QUOTE(word));
}

static void refuse_value(struct arguments *a, struct bytes word)
{
    JOB_REFUSE(a->job, "bad or unsupported value `%.*s` for %.*s", WORD_QUOTE(word),
               WORD_QUOTE(a->keyword));
}

uint64_t arguments_count(struct arguments *a)
{
    const struct bytes word = arguments_word(a);
    int64_t count;

    if (!word_to_integer(word, &count) || count < 0) {
        refuse_value(a, word);
        return 0;
    }
    return (uint64_t)count;
}

double arguments_number(struct arguments *a, double min, double max)
{
    const struct bytes word = arguments_word(a);
    double number;

    if (!number_to_double(word, &number) || number < min || number > max) {
        refuse_value(a, word);
        return min;
    }
    return number;
}

struct arguments arguments_list(struct arguments *a)
{
    const uint64_t n = arguments_count(a);
    struct arguments list = *a;

    if (n > a->n) {
        JOB_REFUSE(a->job, "%.*s has fewer arguments than its count", WORD_QUOTE(a->keyword));
    }
    list.n = lesser(n, a->n);
    a->words += list.n;
    a->n -= list.n;
    return list;
}

size_t arguments_choice(struct arguments *a, const char *const *keywords)
{
    const struct bytes word = arguments_word(a);
    const size_t i = keyword_index(word, keywords);

    if (keywords[i] == nullptr) {
        refuse_value(a, word);
        return 0;
    }
    return i;
}
