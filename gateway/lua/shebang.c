// SPDX-License-Identifier: Apache-2.0
/* The first line of a script or a library, such as "#!lua flags=no-writes" or "#!lua name=x". */
#include "gateway/lua/run.h"

#define BLANKS " \t\r"

const char *const script_flag_names[SCRIPT_FLAGS_N] = {"no-writes", "allow-oom", "allow-stale",
                                                       "no-cluster", "allow-cross-slot-keys"};

static bool is_among(uint8_t byte, const char *separators)
{
    while (*separators != '\0' && (uint8_t)*separators != byte) {
        separators++;
    }
    return *separators != '\0';
}

struct bytes next_word(struct bytes *rest, const char *separators)
{
    size_t start = 0, end;
    struct bytes word = {0};

    while (start < rest->n && is_among(rest->p[start], separators)) {
        start++;
    }
    for (end = start; end < rest->n && !is_among(rest->p[end], separators); end++) {
    }
    (void)bytes_slice(*rest, start, end - start, &word);
    (void)bytes_slice(*rest, end, rest->n - end, rest);
    return word;
}

unsigned script_flag_of(struct bytes name)
{
    for (unsigned i = 0; i < SCRIPT_FLAGS_N; i++) {
        if (word_is(name, script_flag_names[i])) {
            return 1U << i;
        }
    }
    return 0;
}

bool is_library_name(struct bytes name)
{
    for (size_t i = 0; i < name.n; i++) {
        const uint8_t c = word_lower(name.p[i]);

        if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '_') {
            return false;
        }
    }
    return name.n > 0;
}

/* Takes a prefix in any case off the word. */
static bool take_prefix(struct bytes *word, const char *prefix)
{
    const size_t n = strlen(prefix);

    if (word->n < n || !word_is((struct bytes){word->p, n}, prefix)) {
        return false;
    }
    *word = (struct bytes){word->p + n, word->n - n};
    return true;
}

static struct bytes unquote(struct bytes word)
{
    const bool is_quoted =
        word.n >= 2 && (word.p[0] == '"' || word.p[0] == '\'') && word.p[word.n - 1] == word.p[0];

    return is_quoted ? (struct bytes){word.p + 1, word.n - 2} : word;
}

static bool refuse(struct call *c, const char *text, struct bytes word)
{
    reply_error(&c->reply, "ERR %s%.*s", text, WORD_QUOTE(word));
    return false;
}

bool shebang_of_script(struct call *c, struct bytes *code, unsigned *ret_flags)
{
    struct bytes line, word;

    *ret_flags = 0;
    if (!word_has_prefix(*code, word_of("#!"))) {
        return true;
    }
    line = next_word(code, "\n");
    if (code->n == 0) {
        return refuse(c, "Invalid script shebang", word_of(""));
    }
    word = next_word(&line, BLANKS);
    if (!bytes_equal(word, word_of("#!lua"))) {
        return refuse(c, "Unexpected engine in script shebang: ", word);
    }
    *ret_flags = SCRIPT_HAS_SHEBANG;
    while ((word = next_word(&line, BLANKS)).n > 0) {
        struct bytes flag;

        if (!take_prefix(&word, "flags=")) {
            return refuse(c, "Unknown lua shebang option: ", word);
        }
        word = unquote(word);
        while ((flag = next_word(&word, ",")).n > 0) {
            if (script_flag_of(flag) == 0) {
                return refuse(c, "Unexpected flag in script shebang: ", flag);
            }
            *ret_flags |= script_flag_of(flag);
        }
    }
    return true;
}

bool shebang_of_library(struct call *c, struct bytes *code, struct bytes *ret_name)
{
    struct bytes line, engine, word, name = {0};

    if (!word_has_prefix(*code, word_of("#!"))) {
        return refuse(c, "Missing library metadata", word_of(""));
    }
    line = next_word(code, "\n");
    if (code->n == 0) {
        return refuse(c, "Invalid library metadata", word_of(""));
    }
    engine = next_word(&line, BLANKS);
    (void)take_prefix(&engine, "#!");
    while ((word = next_word(&line, BLANKS)).n > 0) {
        if (!take_prefix(&word, "name=")) {
            return refuse(c, "Invalid metadata value given: ", word);
        }
        if (name.p != NULL) {
            return refuse(c, "Invalid metadata value, name argument was given multiple times",
                          word_of(""));
        }
        name = unquote(word);
    }
    if (name.p == NULL || !is_library_name(name)) {
        return refuse(c, name.p == NULL ? "Library name was not given" : BAD_LIBRARY_NAME,
                      word_of(""));
    }
    if (name.n > LIBRARY_NAME_MAX) {
        return refuse(c, "The name of a library may have 256 characters", word_of(""));
    }
    if (!word_is(engine, "lua")) {
        reply_error(&c->reply, "ERR Engine '%.*s' not found", WORD_QUOTE(engine));
        return false;
    }
    *ret_name = name;
    return true;
}
