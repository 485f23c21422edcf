// SPDX-License-Identifier: Apache-2.0
#include "cli/data/txn_script.h"

#include "admin/utf.h"
#include "cli/data/terms.h"
#include "common/decimal.h"
#include "common/limits.h"
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

enum { TEXT_MAX = 64 << 20, WORDS_MAX = 6, COMMANDS_MAX = 65536 };
static const char blanks[] = " \t";

static const struct form {
    const char *name;
    enum txn_verb verb;
    size_t operands_min, operands_max;
    const char *operands;
} forms[] = {
    {"get", VERB_GET, 1, 1, "KEY"},
    {"put", VERB_PUT, 2, 4, "KEY VALUE [--ttl TIME | --keep-ttl]"},
    {"del", VERB_DEL, 1, 1, "KEY"},
    {"delete", VERB_DEL, 1, 1, "KEY"},
    {"incr", VERB_INCR, 1, 2, "KEY [NUMBER]"},
    {"expect", VERB_EXPECT, 2, 2, "KEY VALUE"},
    {"expect-absent", VERB_EXPECT_ABSENT, 1, 1, "KEY"},
    {"scan", VERB_SCAN, 1, 1, "PREFIX"},
    {"begin", VERB_BEGIN, 0, 0, "nothing"},
    {"commit", VERB_COMMIT, 0, 0, "nothing"},
    {0},
};

static enum err refuse(struct explain *why, const char *text)
{
    explain(why, "%s", text);
    return ERR_USAGE;
}

static bool is_word(struct bytes word, const char *text)
{
    return bytes_equal(word, (struct bytes){(const uint8_t *)text, strlen(text)});
}

bool txn_script_number(struct bytes text, int64_t *ret)
{
    char digits[24] = "";

    if (!decimal_parse_signed(text, ret)) {
        return false;
    }
    (void)snprintf(digits, sizeof(digits), "%" PRId64, *ret);
    return is_word(text, digits);
}

/* Takes the word at *at, in place, and puts a zero byte behind it. */
static enum err take_word(char **at, struct bytes *ret, struct explain *why)
{
    char quote = **at;
    bool is_quoted = quote == '"' || quote == '\'';
    char *word = *at + (is_quoted ? 1 : 0);
    size_t n = is_quoted ? 0 : strcspn(word, blanks);

    for (*at = word + n; is_quoted && **at != quote; (*at)++) {
        if (**at == '\0') {
            return refuse(why, "a quote is not closed");
        }
        if (quote == '"' && strncmp(*at, "\\\"", 2) == 0) {
            (*at)++; /* the one escape that unescape does not know */
        } else if (quote == '"' && strncmp(*at, "\\\\", 2) == 0) {
            word[n++] = *(*at)++;
        }
        word[n++] = **at;
    }
    *at += is_quoted ? 1 : 0;
    if (strcspn(*at, blanks) > 0) {
        return refuse(why, "a blank must follow the closing quote");
    }
    *at += strspn(*at, blanks);
    if (quote == '"' && !unescape((uint8_t *)word, &n)) {
        return refuse(why,
                      "in double quotes a backslash begins \\\", \\n, \\r, \\t, \\\\ or \\xHH");
    }
    word[n] = '\0';
    *ret = (struct bytes){(const uint8_t *)word, n};
    return OK;
}

static bool take_operands(const struct bytes *words, size_t n, struct txn_command *to)
{
    to->key = words[0];
    to->value = words[1];
    to->delta = 1;
    if (to->verb == VERB_INCR && n == 2) {
        return txn_script_number(words[1], &to->delta);
    }
    if (n == 4) {
        return is_word(words[2], "--ttl") && options_ms((const char *)words[3].p, &to->ttl_ms) &&
               to->ttl_ms > 0 && to->ttl_ms <= TERMS_TTL_MS_MAX;
    }
    to->keeps_ttl = n == 3;
    return n < 3 || is_word(words[2], "--keep-ttl");
}

static enum err parse_command(char *line, struct txn_command *to, struct explain *why)
{
    struct bytes words[WORDS_MAX] = {0};
    const struct form *f = forms;
    size_t n = 0;

    do {
        TRY(take_word(&line, &words[n++], why));
    } while (*line != '\0' && n < WORDS_MAX);
    while (f->name != NULL && !is_word(words[0], f->name)) {
        f++;
    }
    if (f->name == NULL) {
        explain(
            why,
            "'%.40s' is none of get, put, del, incr, scan, expect, expect-absent, begin, commit",
            (const char *)words[0].p);
        return ERR_USAGE;
    }
    to->verb = f->verb;
    if (n - 1 < f->operands_min || n - 1 > f->operands_max ||
        !take_operands(words + 1, n - 1, to)) {
        explain(why, "%s takes %s%s", f->name, f->operands,
                n > 3 && !is_word(words[3], "--ttl") ? " (put words with blanks in quotes)" : "");
        return ERR_USAGE;
    }
    if (to->key.n > KEY_MAX || (n > 1 && to->key.n == 0 && to->verb != VERB_SCAN)) {
        explain(why, "a key has 1 to %d bytes, not %zu", KEY_MAX, to->key.n);
        return ERR_USAGE;
    }
    return OK;
}

static enum err add_line(struct txn_script *s, char *line, size_t number, struct explain *why)
{
    struct txn_command command = {.line = number};

    line += strspn(line, blanks);
    if (*line == '\0' || *line == '#') {
        return OK;
    }
    TRY(parse_command(line, &command, why));
    if (s->has_commit || (command.verb == VERB_BEGIN && (s->has_begin || s->n > 0))) {
        return refuse(why,
                      "the input is one transaction: begin may only be first, and commit last");
    }
    s->has_begin |= command.verb == VERB_BEGIN;
    s->has_commit = command.verb == VERB_COMMIT;
    if (command.verb == VERB_BEGIN || s->has_commit) {
        return OK;
    }
    if (s->n == COMMANDS_MAX) {
        explain(why, "a transaction has at most %d commands", COMMANDS_MAX);
        return ERR_USAGE;
    }
    s->commands[s->n++] = command;
    return OK;
}

static enum err read_text(const char *path, uint8_t **ret, struct explain *why)
{
    size_t n;
    enum slurp_result got = strcmp(path, "-") == 0 ? slurp(STDIN_FILENO, TEXT_MAX, ret, &n)
                                                   : slurp_at(AT_FDCWD, path, TEXT_MAX, ret, &n);

    if (got != SLURP_OK) {
        return refuse(why, strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
    }
    TRY(utf_decode(ret, &n, why));
    if (strlen((const char *)*ret) != n || utf8_bad_line(*ret, n) != 0) {
        return refuse(why,
                      "this is no UTF-8 text; save it as that, and write other bytes as \"\\xHH\"");
    }
    return OK;
}

enum err txn_script_read(const char *path, struct txn_script *ret, struct explain *why)
{
    size_t number = 1;

    *ret = (struct txn_script){.commands = calloc(COMMANDS_MAX, sizeof(struct txn_command))};
    TRY(ret->commands == NULL ? refuse(why, "out of memory") : read_text(path, &ret->text, why));
    for (char *line = (char *)ret->text, *next; *line != '\0'; line = next, number++) {
        char *end = line + strcspn(line, "\r\n");
        struct explain what;

        next = end + (*end == '\0' ? 0 : strncmp(end, "\r\n", 2) == 0 ? 2 : 1);
        *end = '\0';
        if (add_line(ret, line, number, &what) != OK) {
            explain(why, "line %zu: %s", number, what.text);
            return ERR_USAGE;
        }
    }
    if (ret->has_begin && !ret->has_commit) {
        return refuse(why, "there is a begin but no commit, so the input may have been cut off");
    }
    return ret->n > 0 || ret->has_commit
               ? OK
               : refuse(why, "there are no commands (see avocado txn --help)");
}

void txn_script_free(struct txn_script *s)
{
    free(s->text);
    free(s->commands);
}
