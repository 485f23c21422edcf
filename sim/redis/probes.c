// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/probes.h"

#include "gateway/resp/word.h"
#include "sim/redis/resp.h"

struct probe {
    /* A bar separates the words of a command, and a tab the commands. */
    const char *commands;
    const char *reply; /* A glob pattern for what resp_describe makes of the last reply. */
};

static const struct probe probes[] = {
    {"ping", "+PONG"},
    {"script|kill", "[-+]*"},
};

const struct probe *probe_draw(struct prng *p)
{
    return &probes[prng_below(p, sizeof(probes) / sizeof(probes[0]))];
}

size_t probe_put(const struct probe *probe, struct reply *to)
{
    const char *at = probe->commands;
    size_t commands_n = 0;

    do {
        size_t words_n = 1;

        for (size_t i = 0; at[i] != '\t' && at[i] != '\0'; i++) {
            words_n += at[i] == '|';
        }
        reply_array(to, words_n);
        while (words_n-- > 0) {
            const size_t n = strcspn(at, "|\t");

            reply_bulk(to, (struct bytes){(const uint8_t *)at, n});
            at += n + 1;
        }
        commands_n++;
    } while (at[-1] != '\0');
    return commands_n;
}

bool probe_accepts(const struct probe *probe, struct bytes reply)
{
    char line[RESP_LINE_MAX];

    return word_matches(word_of(probe->reply), word_of(resp_describe(reply, SIZE_MAX, line)));
}
