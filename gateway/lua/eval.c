// SPDX-License-Identifier: Apache-2.0
/* EVAL, EVALSHA and SCRIPT. */
#include "gateway/engine/group.h"
#include "gateway/lua/run.h"

/* Each interpreter compiles a script once, and keeps it in its registry. */
static void push_compiled(lua_State *L, const struct script *s)
{
    lua_getfield(L, LUA_REGISTRYINDEX, s->sha1);
    if (lua_isnil(L, -1)) {
        const struct bytes code = {s->text + s->shebang_n, s->n - s->shebang_n};

        if (vm_compile(L, code, "@user_script") != 0) {
            vm_raise(L, "Error compiling script (new function): %s", lua_tostring(L, -1));
        }
        lua_pushvalue(L, -1);
        lua_setfield(L, LUA_REGISTRYINDEX, s->sha1);
    }
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    (void)lua_setfenv(L, -2); /* Its last run may have called setfenv. */
}

static int evaluate(lua_State *L)
{
    struct run *r = run_of(L);
    const unsigned flags = r->script->flags;
    const bool may_write = (r->call->command->flags & COMMAND_WRITE) != 0;

    push_compiled(L, r->script);
    cache_keep(r->user, r->script, false);
    if (!may_write && (flags & (SCRIPT_HAS_SHEBANG | SCRIPT_NO_WRITES)) == SCRIPT_HAS_SHEBANG) {
        vm_raise(L, "Can not execute a script with write flag using *_ro command.");
    }
    r->is_read_only = !may_write || (flags & SCRIPT_NO_WRITES) != 0;
    globals_push(L);
    run_push_arguments(L);
    lua_setfield(L, -3, "ARGV");
    lua_setfield(L, -2, "KEYS");
    lua_pop(L, 1);
    run_script(L, 0, word_of(r->script->sha1));
    return 0;
}

static int load(lua_State *L)
{
    struct run *r = run_of(L);

    push_compiled(L, r->script);
    cache_keep(r->user, r->script, true);
    reply_text(&r->call->reply, r->script->sha1);
    return 0;
}

/* Returns a reference. NULL: it has replied. */
static struct script *script_for(struct call *c, struct user_scripts *u, struct bytes text)
{
    struct bytes code = text;
    char sha1[ENGINE_SHA1_TEXT];
    struct script *s;
    unsigned flags;

    c->session->engine->sha1(text, sha1);
    s = cache_find(u, word_of(sha1));
    if (s != NULL) {
        return script_hold(s);
    }
    if (call_return_to_main(c) || !shebang_of_script(c, &code, &flags)) {
        return NULL;
    }
    s = script_new(u, sha1, text);
    if (s == NULL) {
        call_fail(c, AVO_NO_MEMORY);
        return NULL;
    }
    s->flags = flags;
    s->shebang_n = text.n - code.n;
    return s;
}

/* Takes the reference over. */
static void run_with(struct call *c, struct script *s, lua_CFunction body)
{
    struct run r = {.call = c, .script = s};

    if (s != NULL) {
        run_protected(&r, body);
        script_release(c->session->user->scripts, s);
    }
}

/* NULL: it has replied. */
static struct user_scripts *prepare(struct call *c)
{
    int64_t keys_n;

    return call_integer(c, c->argv[2], &keys_n) && run_has_keys(c, keys_n) ? scripts_of(c) : NULL;
}

static void cmd_eval(struct call *c)
{
    struct user_scripts *u = prepare(c);

    if (u != NULL) {
        run_with(c, script_for(c, u, c->argv[1]), evaluate);
    }
}

static void cmd_evalsha(struct call *c)
{
    struct user_scripts *u = prepare(c);
    struct script *s = u == NULL ? NULL : cache_find(u, c->argv[1]);

    if (s != NULL) {
        run_with(c, script_hold(s), evaluate);
    } else if (u != NULL && !call_return_to_main(c)) {
        reply_error(&c->reply, "NOSCRIPT No matching script. Please use EVAL.");
    }
}

/* For an EVALSHA. NULL: the cache lacks its script. */
static struct script *cached_script_of(const struct call *c)
{
    struct user_scripts *u = c->session->user->scripts;
    struct script *s = u == NULL ? NULL : cache_find(u, c->argv[1]);

    if (s != NULL) {
        cache_keep(u, s, false); /* A script that only runs at the executor is in use too. */
    }
    return s;
}

bool script_is_at_hand(const struct call *c)
{
    return c->command->run != cmd_evalsha || cached_script_of(c) != NULL;
}

void script_note_reply(struct call *c)
{
    const struct reply reply = c->reply;
    struct user_scripts *u;
    struct script *s;

    if (c->command->run != cmd_eval ||
        word_has_prefix(buffer_bytes(&reply.buffer), word_of("-ERR Error compiling"))) {
        return;
    }
    c->reply.buffer = (struct buffer){.memory = reply.buffer.memory};
    if ((u = scripts_of(c)) != NULL && (s = script_for(c, u, c->argv[1])) != NULL) {
        cache_keep(u, s, false);
        script_release(u, s);
    }
    buffer_clear(&c->reply.buffer);
    c->reply = reply;
}

bool script_as_eval(const struct call *c, struct bytes ret[static 2])
{
    const struct script *s = c->command->run == cmd_evalsha ? cached_script_of(c) : NULL;

    if (s != NULL) {
        ret[0] = word_of((c->command->flags & COMMAND_WRITE) != 0 ? "eval" : "eval_ro");
        ret[1] = (struct bytes){s->text, s->n};
    }
    return s != NULL;
}

static void cmd_script_load(struct call *c)
{
    struct user_scripts *u = scripts_of(c);

    if (u != NULL) {
        run_with(c, script_for(c, u, c->argv[2]), load);
    }
}

static void cmd_script_exists(struct call *c)
{
    struct user_scripts *u = c->session->user->scripts;

    reply_array(&c->reply, c->argc - 2);
    for (size_t i = 2; i < c->argc; i++) {
        reply_integer(&c->reply, u != NULL && cache_find(u, c->argv[i]) != NULL);
    }
}

static void cmd_script_show(struct call *c)
{
    struct user_scripts *u = c->session->user->scripts;
    const struct script *s = u == NULL ? NULL : cache_find(u, c->argv[2]);

    if (s == NULL) {
        reply_error(&c->reply, "NOSCRIPT No matching script.");
    } else {
        reply_bulk(&c->reply, (struct bytes){s->text, s->n});
    }
}

static void cmd_script_flush(struct call *c)
{
    struct user_scripts *u = c->session->user->scripts;

    if (c->argc > 3 ||
        (c->argc == 3 && !word_is(c->argv[2], "sync") && !word_is(c->argv[2], "async"))) {
        reply_error(&c->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    if (u != NULL) {
        group_pause(c->session->engine);
        cache_flush(u);
        interpreters_free(u, UINT64_MAX);
    }
    reply_ok(&c->reply);
}

static void cmd_script_kill(struct call *c)
{
    run_kill(c, false);
}

static void cmd_script_debug(struct call *c)
{
    if (word_is(c->argv[2], "no")) {
        reply_ok(&c->reply);
    } else {
        reply_error(&c->reply, "ERR The gateway has no debugger; debug the script on Redis");
    }
}

enum {
    READS = COMMAND_READ | COMMAND_OPENS | COMMAND_NO_SCRIPT,
    WRITES = READS | COMMAND_WRITE,
};

static const struct command commands[] = {
    {"eval", -3, KEYS_COUNTED, WRITES, CAT_SCRIPTING, cmd_eval,
     "script numkeys [key ...] [arg ...]", "Runs a Lua script as one transaction."},
    {"eval_ro", -3, KEYS_COUNTED, READS, CAT_SCRIPTING, cmd_eval,
     "script numkeys [key ...] [arg ...]", "Runs a Lua script that does not write."},
    {"evalsha", -3, KEYS_COUNTED, WRITES, CAT_SCRIPTING, cmd_evalsha,
     "sha1 numkeys [key ...] [arg ...]",
     "Runs a script that this user has sent to this gateway before."},
    {"evalsha_ro", -3, KEYS_COUNTED, READS, CAT_SCRIPTING, cmd_evalsha,
     "sha1 numkeys [key ...] [arg ...]", "Runs such a script that does not write."},
    {"script", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_SCRIPTING, NULL, "subcommand",
     "Manages scripts."},
    {"script|debug", 3, KEYS_NONE, COMMAND_NO_EFFECT, CAT_SCRIPTING, cmd_script_debug, "NO",
     "There is no debugger."},
    {"script|exists", -3, KEYS_NONE, 0, CAT_SCRIPTING, cmd_script_exists, "sha1 [sha1 ...]",
     "Tells which scripts this gateway has for this user."},
    {"script|flush", -2, KEYS_NONE, 0, CAT_SCRIPTING, cmd_script_flush, "[ASYNC|SYNC]",
     "Forgets this user's scripts."},
    {"script|help", 2, KEYS_NONE, 0, CAT_SCRIPTING, cmd_help, "", "Lists the subcommands."},
    {"script|kill", 2, KEYS_NONE, 0, CAT_SCRIPTING, cmd_script_kill, "",
     "Ends this user's slow scripts, and drops their writes."},
    {"script|load", 3, KEYS_NONE, COMMAND_OPENS | COMMAND_NO_SCRIPT, CAT_SCRIPTING, cmd_script_load,
     "script", "Compiles a script, and keeps it for EVALSHA."},
    {"script|show", 3, KEYS_NONE, 0, CAT_SCRIPTING, cmd_script_show, "sha1",
     "Returns the text of a script."},
};

const struct family scripts_family = {.group = "scripting",
                                      FAMILY_COMMANDS(commands),
                                      .tick = interpreters_tick,
                                      .end_user = scripts_end_user,
                                      .share = scripts_share};
