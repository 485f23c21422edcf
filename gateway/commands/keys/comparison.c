// SPDX-License-Identifier: Apache-2.0
/* DIGEST, and the conditions of SET and DELEX that replicas cannot evaluate. */
#include "gateway/commands/keys/keys.h"
#include "gateway/engine/pages/string_value.h"
#include "gateway/resp/digest.h"

enum { DIGEST_DIGITS = 16 };

static const char *digest_text(struct bytes value, char to[static DIGEST_DIGITS + 1])
{
    uint64_t digest = digest_of(value);

    to[DIGEST_DIGITS] = '\0';
    for (size_t i = DIGEST_DIGITS; i-- > 0; digest >>= 4) {
        to[i] = "0123456789abcdef"[digest & 15];
    }
    return to;
}

void cmd_digest(struct call *c)
{
    char text[DIGEST_DIGITS + 1];
    struct bytes value;

    if (!call_cell(c, 0)->exists) {
        reply_null(&c->reply);
    } else if (string_get(c, call_cell(c, 0), &value)) {
        reply_text(&c->reply, digest_text(value, text));
    }
}

bool comparison_is_named(struct bytes word)
{
    return word_is(word, "ifne") || word_is(word, "ifdeq") || word_is(word, "ifdne");
}

bool comparison_evaluate(struct call *c, struct bytes name, struct bytes operand,
                         enum avo_condition *ret)
{
    char text[DIGEST_DIGITS + 1];
    struct bytes value;
    bool is_equal;

    if (!call_may(c, ACCESS_READ, call_key(c, 0))) {
        return false;
    }
    if (!c->is_on_copies) {
        string_retry_in_batch(c);
        return false;
    }
    if (!call_cell(c, 0)->exists) {
        *ret = word_is(name, "ifdeq") ? AVO_IF_PRESENT : AVO_IF_ABSENT;
        return true;
    }
    if (!string_get(c, call_cell(c, 0), &value)) {
        return false;
    }
    if (word_is(name, "ifne")) {
        is_equal = bytes_equal(value, operand);
    } else if (operand.n == DIGEST_DIGITS) {
        is_equal = word_is(operand, digest_text(value, text));
    } else {
        reply_error(&c->reply, "ERR must be exactly 16 hexadecimal characters");
        return false;
    }
    *ret = is_equal == word_is(name, "ifdeq") ? AVO_IF_PRESENT : AVO_IF_ABSENT;
    return true;
}
