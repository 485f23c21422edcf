// SPDX-License-Identifier: Apache-2.0
/* Reads the output of a simulated gateway's session, and splits it into replies. */
#include "sim/gateway/socket.h"

#include "common/check.h"
#include "gateway/resp/word.h"
#include "sim/gateway/proxy.h"

size_t socket_read(struct session *s, struct buffer *to, size_t most)
{
    size_t taken = 0;

    if (s->memory.failed) {
        buffer_clear(&s->sending);
        blocks_clear(&s->backlog);
        buffer_clear(&s->output);
    }
    while (session_unsent(s) > 0) {
        struct bytes part;

        if (buffer_length(&s->sending) == 0 && s->backlog.length > 0) {
            blocks_pop(&s->backlog, &s->sending);
        } else if (buffer_length(&s->sending) == 0) {
            buffer_move(&s->sending, &s->output);
        }
        if (taken == most) {
            break;
        }
        part = buffer_bytes(&s->sending);
        part.n = part.n < most - taken ? part.n : most - taken;
        buffer_append(to, part);
        buffer_drop(&s->sending, part.n);
        taken += part.n;
    }
    if (taken > 0 && (session_has_backlog(s) || session_awaits_reader(s))) {
        session_wake(s);
    }
    return taken;
}

static bool is_aggregate(uint8_t type)
{
    return type == '*' || type == '>' || type == '%';
}

bool proxy_parse(struct bytes output, struct proxy_reply *ret)
{
    *ret = (struct proxy_reply){0};
    for (int64_t owed = 1, n = 0; owed > 0; owed--) {
        const uint8_t *line = output.p + ret->length;
        const uint8_t *end =
            ret->length < output.n ? memchr(line, '\r', output.n - ret->length) : NULL;
        struct bytes text, leaf = {0};

        if (end == NULL || end + 2 > output.p + output.n) {
            return false;
        }
        text = (struct bytes){line + 1, (size_t)(end - line) - 1};
        CHECK((!is_aggregate(line[0]) && line[0] != '$') || word_to_integer(text, &n));
        if (ret->length == 0) {
            ret->error = line[0] == '-' ? text : leaf;
            ret->is_null_array = line[0] == '*' && n < 0;
        }
        ret->length += text.n + 3;
        if (is_aggregate(line[0])) {
            owed += n < 0 ? 0 : n * (1 + (line[0] == '%'));
            continue;
        }
        if (line[0] == '$' && n >= 0) {
            leaf = (struct bytes){end + 2, (size_t)n};
            ret->length += leaf.n + 2;
        }
        if (ret->leaves_n < PROXY_LEAVES_MAX) {
            ret->leaves[ret->leaves_n++] = leaf;
        }
    }
    return ret->length <= output.n;
}
