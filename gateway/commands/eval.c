// SPDX-License-Identifier: Apache-2.0
/* EVAL and SCRIPT. There is no interpreter: a script is recognized or refused (GW-11). */
#include "gateway/commands/handlers.h"
#include "gateway/commands/scripts.h"

enum { NORMAL_MAX = 4096 };

/* Drops line comments, and blanks and semicolons outside strings; unifies quotes and case. Returns
 * 0 for a text that cannot be a known script. */
static size_t normalize(struct bytes text, uint8_t to[static NORMAL_MAX])
{
    bool in_comment = false;
    uint8_t quote = 0;
    size_t n = 0;

    for (size_t i = 0; i < text.n; i++) {
        struct bytes rest = {text.p + i, text.n - i};
        uint8_t c = text.p[i];

        if (in_comment) {
            in_comment = c != '\n' && c != '\r';
        } else if (n == NORMAL_MAX || word_has_prefix(rest, word_of("--["))) {
            return 0; /* code may follow a block comment on its line */
        } else if (quote == 0 && word_has_prefix(rest, word_of("--"))) {
            in_comment = true;
        } else if (quote == 0 ? c == '"' || c == '\'' : c == quote) {
            quote = quote == 0 ? c : 0;
            to[n++] = '\'';
        } else if (quote != 0 || (c > ' ' && c != ';')) {
            to[n++] = word_lower(c);
        }
    }
    return n;
}

static const struct loaded_script *find_loaded(const struct engine *e, struct bytes sha1)
{
    for (size_t i = 0; i < ENGINE_SCRIPTS && i < e->scripts_loaded; i++) {
        if (word_is(sha1, e->scripts[i].sha1)) {
            return &e->scripts[i];
        }
    }
    return NULL;
}

/* NULL: it has replied. */
static const struct loaded_script *load(struct call *c, struct bytes text)
{
    struct engine *e = c->session->engine;
    char sha1[ENGINE_SHA1_TEXT], fingerprint[ENGINE_SHA1_TEXT];
    const struct loaded_script *known;
    uint8_t normal[NORMAL_MAX];

    e->sha1(text, sha1);
    known = find_loaded(e, word_of(sha1));
    if (known != NULL) {
        return known;
    }
    e->sha1((struct bytes){normal, normalize(text, normal)}, fingerprint);
    for (size_t i = 0; i < scripts_n; i++) {
        if (word_is(word_of(fingerprint), scripts[i].fingerprint)) {
            struct loaded_script *place = &e->scripts[e->scripts_loaded++ % ENGINE_SCRIPTS];

            memcpy(place->sha1, sha1, sizeof(sha1));
            place->script = &scripts[i];
            return place;
        }
    }
    e->counters.commands_unknown++;
    reply_error(&c->reply,
                "ERR This script is not supported by avocado-gateway: see SCRIPTS in its manual "
                "(fingerprint %s)",
                fingerprint);
    return NULL;
}

static void run(struct call *c, const struct script *script)
{
    if (c->keys.n == 0 || c->argc < 3 + c->keys.n + script->arguments) {
        reply_error(&c->reply, "ERR This script takes a key, and arguments: %zu",
                    script->arguments);
    } else {
        (void)script->evaluate(c, call_cell(c, 0));
    }
}

void cmd_eval(struct call *c)
{
    const struct loaded_script *loaded = load(c, c->argv[1]);

    if (loaded != NULL) {
        run(c, loaded->script);
    }
}

void cmd_evalsha(struct call *c)
{
    const struct loaded_script *loaded = find_loaded(c->session->engine, c->argv[1]);

    if (loaded == NULL) {
        reply_error(&c->reply, "NOSCRIPT No matching script. Please use EVAL.");
    } else {
        run(c, loaded->script);
    }
}

void cmd_script_load(struct call *c)
{
    const struct loaded_script *loaded = load(c, c->argv[2]);

    if (loaded != NULL) {
        reply_text(&c->reply, loaded->sha1);
    }
}

void cmd_script_exists(struct call *c)
{
    reply_array(&c->reply, c->argc - 2);
    for (size_t i = 2; i < c->argc; i++) {
        reply_integer(&c->reply, find_loaded(c->session->engine, c->argv[i]) != NULL);
    }
}

void cmd_script_flush(struct call *c)
{
    if (c->argc > 3 ||
        (c->argc == 3 && !word_is(c->argv[2], "sync") && !word_is(c->argv[2], "async"))) {
        call_fail_syntax(c);
        return;
    }
    c->session->engine->scripts_loaded = 0;
    reply_ok(&c->reply);
}

enum {
    RW = COMMAND_READ | COMMAND_WRITE,
    TTL = COMMAND_READS_TTL,
};

static const struct command rows[] = {
    {"eval", -3, KEYS_COUNTED, RW | TTL | COMMAND_NO_SCRIPT, cmd_eval,
     "script numkeys key... [argument...]", "Runs a known script."},
    {"evalsha", -3, KEYS_COUNTED, RW | TTL | COMMAND_NO_SCRIPT, cmd_evalsha,
     "sha1 numkeys key... [argument...]", "Runs a loaded script."},
    {"script", -2, KEYS_NONE, COMMAND_CONTAINER, NULL, "", "Commands about scripts."},
    {"script|exists", -3, KEYS_NONE, 0, cmd_script_exists, "sha1...", "Says which are loaded."},
    {"script|flush", -2, KEYS_NONE, 0, cmd_script_flush, "[SYNC|ASYNC]", "Unloads all scripts."},
    {"script|help", 2, KEYS_NONE, 0, cmd_help, "", "Lists the subcommands."},
    {"script|load", 3, KEYS_NONE, 0, cmd_script_load, "script", "Loads a known script."},
};

const struct family scripts_family = {.group = "scripting", FAMILY_COMMANDS(rows)};
