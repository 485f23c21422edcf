// SPDX-License-Identifier: Apache-2.0
/* cjson.decode. The text is a string of Lua, so a zero follows it. The errors name tokens as
 * Lua CJSON does. */
#include "gateway/lua/sandbox/libraries.h"
#include "gateway/resp/word.h"

#include <stdlib.h>

struct decoder {
    lua_State *L;
    struct vm *vm;
    const char *text, *at;
    int depth;
    /* The present token: a punctuation mark, 0 at the end, or one of the following. */
    int token;
    const char *token_at, *token_name;
};

enum { TOKEN_STRING = 256, TOKEN_SCALAR, TOKEN_BAD }; /* The first two have pushed their value. */

static void set_token(struct decoder *d, int token, const char *name)
{
    d->token = token;
    d->token_name = name;
}

/* ---- strings ---- */

/* Reads \uXXXX. Negative: it is something else. */
static int32_t read_unit(const char *p)
{
    int32_t unit = 0;

    if (p[0] != '\\' || p[1] != 'u') {
        return -1;
    }
    for (size_t i = 2; i < 6; i++) {
        const uint8_t c = word_lower((uint8_t)p[i]);

        if ((c < '0' || c > '9') && (c < 'a' || c > 'f')) {
            return -1;
        }
        unit = 16 * unit + (c <= '9' ? c - '0' : c - 'a' + 10);
    }
    return unit;
}

static void append_utf8(struct vm *vm, uint32_t point)
{
    static const uint8_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    const size_t more = (size_t)(point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
    uint8_t *to = vm_extend(vm, 1 + more);

    for (size_t i = more; i > 0; i--, point >>= 6) {
        to[i] = (uint8_t)(0x80 | (point & 0x3f));
    }
    to[0] = (uint8_t)(leads[more] | point);
}

static bool read_unicode(struct decoder *d)
{
    int32_t point = read_unit(d->at);

    if (point < 0 || (point & 0xfc00) == 0xdc00) {
        return false;
    }
    if ((point & 0xfc00) == 0xd800) {
        const int32_t low = read_unit(d->at + 6);

        if (low < 0 || (low & 0xfc00) != 0xdc00) {
            return false;
        }
        point = 0x10000 + ((point & 0x3ff) << 10 | (low & 0x3ff));
        d->at += 6;
    }
    d->at += 6;
    append_utf8(d->vm, (uint32_t)point);
    return true;
}

/* Returns what is wrong, or NULL. */
static const char *read_string(struct decoder *d)
{
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";

    d->vm->text_n = 0;
    for (d->at++;;) {
        const size_t n = strcspn(d->at, "\"\\");
        const char *letter;

        vm_append(d->vm, (struct bytes){(const uint8_t *)d->at, n});
        d->at += n;
        if (*d->at == '"') {
            d->at++;
            vm_push_text(d->L, d->vm);
            return NULL;
        }
        if (*d->at == '\0') {
            return "unexpected end of string";
        }
        letter = memchr(letters, d->at[1], sizeof(letters) - 1);
        if (letter != NULL) {
            vm_append_byte(d->vm, (uint8_t)meanings[letter - letters]);
            d->at += 2;
        } else if (d->at[1] != 'u') {
            return "invalid escape code";
        } else if (!read_unicode(d)) {
            return "invalid unicode escape code";
        }
    }
}

/* ---- other tokens ---- */

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Whether strtod could take what JSON forbids: a plus, a leading zero, hexadecimal, inf or nan. */
static bool is_lenient_number(const char *p)
{
    const struct bytes start = {(const uint8_t *)p + (*p == '-'), 3};

    if (*p == '+') {
        return true;
    }
    if (start.p[0] == '0') {
        return word_lower(start.p[1]) == 'x' || is_digit((char)start.p[1]);
    }
    return start.p[0] != 0 && start.p[1] != 0 && (word_is(start, "inf") || word_is(start, "nan"));
}

static void read_number(struct decoder *d)
{
    const bool is_plain = is_digit(*d->at) || *d->at == '-', is_lenient = is_lenient_number(d->at);
    char *end;
    const double value = strtod(d->at, &end);

    if (is_lenient ? !d->vm->json.decodes_invalid : !is_plain) {
        set_token(d, TOKEN_BAD, is_plain ? "invalid number" : "invalid token");
    } else if (end == d->at) {
        set_token(d, TOKEN_BAD, "invalid number");
    } else {
        d->at = end;
        lua_pushnumber(d->L, value);
        set_token(d, TOKEN_SCALAR, "T_NUMBER");
    }
}

static bool skip(struct decoder *d, const char *word)
{
    const bool is_there = strncmp(d->at, word, strlen(word)) == 0;

    d->at += is_there ? strlen(word) : 0;
    return is_there;
}

static void next_token(struct decoder *d)
{
    static const char marks[] = "{}[]:,";
    static const char *const names[] = {"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END",
                                        "T_COLON",     "T_COMMA",   "T_END"};
    const char *mark;

    vm_spend(d->vm, VM_CALL_COST);
    d->at += strspn(d->at, " \t\n\r");
    d->token_at = d->at;
    mark = memchr(marks, *d->at, sizeof(marks));
    if (mark != NULL) {
        set_token(d, *mark, names[mark - marks]);
        d->at += *mark != '\0';
    } else if (*d->at == '"') {
        const char *problem = read_string(d);

        set_token(d, problem == NULL ? TOKEN_STRING : TOKEN_BAD,
                  problem == NULL ? "T_STRING" : problem);
        d->token_at = problem == NULL ? d->token_at : d->at;
    } else if (skip(d, "true") || skip(d, "false")) {
        lua_pushboolean(d->L, *d->token_at == 't');
        set_token(d, TOKEN_SCALAR, "T_BOOLEAN");
    } else if (skip(d, "null")) {
        lua_pushlightuserdata(d->L, NULL);
        set_token(d, TOKEN_SCALAR, "T_NULL");
    } else {
        read_number(d);
    }
}

/* ---- values ---- */

static void expect(const struct decoder *d, bool is_met, const char *what)
{
    if (!is_met) {
        vm_raise(d->L, "Expected %s but found %s at character %d", what, d->token_name,
                 (int)(d->token_at - d->text) + 1);
    }
}

static void decode_value(struct decoder *d);

static void decode_member(struct decoder *d)
{
    expect(d, d->token == TOKEN_STRING, "object key string");
    next_token(d);
    expect(d, d->token == ':', "colon");
    next_token(d);
    decode_value(d);
    lua_rawset(d->L, -3);
}

static void decode_table(struct decoder *d, char closer)
{
    if (++d->depth > d->vm->json.decode_depth || !lua_checkstack(d->L, 5)) {
        vm_raise(d->L, "Found too many nested data structures (%d) at character %d", d->depth,
                 (int)(d->at - d->text));
    }
    vm_descend(d->vm);
    lua_newtable(d->L);
    next_token(d);
    for (int i = 1; d->token != closer; i++) {
        if (i > 1) {
            expect(d, d->token == ',',
                   closer == '}' ? "comma or object end" : "comma or array end");
            next_token(d);
        }
        if (closer == '}') {
            decode_member(d);
        } else {
            decode_value(d);
            lua_rawseti(d->L, -2, i);
        }
        next_token(d);
    }
    d->depth--;
}

/* From the value's first token to its last. */
static void decode_value(struct decoder *d)
{
    if (d->token == '{' || d->token == '[') {
        decode_table(d, d->token == '{' ? '}' : ']');
    } else {
        expect(d, d->token == TOKEN_STRING || d->token == TOKEN_SCALAR, "value");
    }
}

int json_decode(lua_State *L)
{
    struct decoder d = {.L = L, .vm = vm_of(L)};
    size_t n;

    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    d.text = d.at = luaL_checklstring(L, 1, &n);
    if (n >= 2 && (d.text[0] == '\0' || d.text[1] == '\0')) {
        vm_raise(L, "JSON parser does not support UTF-16 or UTF-32");
    }
    next_token(&d);
    decode_value(&d);
    next_token(&d);
    expect(&d, d.token == 0, "the end");
    return 1;
}
