// SPDX-License-Identifier: Apache-2.0
#include "gateway/resp/word.h"

#include "common/glob.h"

int word_compare(struct bytes word, const char *keyword)
{
    for (size_t i = 0; i < word.n; i++) {
        int difference = word_lower(word.p[i]) - (uint8_t)keyword[i];

        if (keyword[i] == '\0') {
            return 1;
        }
        if (difference != 0) {
            return difference;
        }
    }
    return keyword[word.n] == '\0' ? 0 : -1;
}

bool word_has_prefix(struct bytes word, struct bytes prefix)
{
    return word.n >= prefix.n && bytes_equal((struct bytes){word.p, prefix.n}, prefix);
}

bool word_to_integer(struct bytes word, int64_t *ret)
{
    size_t sign = word.n > 0 && word.p[0] == '-' ? 1 : 0;
    uint64_t most = (uint64_t)INT64_MAX + sign, sum = 0;

    if (word.n == sign || (word.p[sign] == '0' && word.n > 1)) {
        return false;
    }
    for (size_t i = sign; i < word.n; i++) {
        uint64_t digit = (uint64_t)word.p[i] - '0';

        if (digit > 9 || sum > (most - digit) / 10) {
            return false;
        }
        sum = sum * 10 + digit;
    }
    *ret = (int64_t)(sign == 1 ? 0 - sum : sum);
    return true;
}

struct bytes word_from_integer(int64_t value, uint8_t room[static WORD_INTEGER_MAX])
{
    uint64_t rest = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    size_t at = WORD_INTEGER_MAX;

    do {
        room[--at] = (uint8_t)('0' + rest % 10);
        rest /= 10;
    } while (rest != 0);
    if (value < 0) {
        room[--at] = '-';
    }
    return (struct bytes){room + at, WORD_INTEGER_MAX - at};
}

bool word_matches(struct bytes pattern, struct bytes word)
{
    size_t steps = 0;

    return glob_matches(pattern, word, &steps);
}

size_t word_pattern_prefix(struct bytes pattern, struct mbytes to)
{
    size_t at = 0, n = 0;

    while (n < to.n && at < pattern.n && pattern.p[at] != '*' && pattern.p[at] != '?' &&
           pattern.p[at] != '[') {
        to.p[n++] = glob_take_literal(pattern, &at);
    }
    return n;
}
