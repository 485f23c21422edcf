// SPDX-License-Identifier: Apache-2.0
/* string.find, match, gmatch and gsub. Lua's own matcher backtracks without a bound on its time or
 * its stack, and cannot be interrupted (LUA-3). The patterns are those of the manual, 5.4.1. */
#include "gateway/lua/sandbox/libraries.h"
#include "gateway/resp/word.h"

enum { OPEN = -1, POSITION = -2 }; /* in place of a capture's length */

struct matcher {
    lua_State *L;
    struct vm *vm;
    const uint8_t *begin, *end; /* of the subject; the pattern ends with a zero */
    int captures_n;
    struct capture {
        const uint8_t *p;
        ptrdiff_t n;
    } captures[LUA_MAXCAPTURES];
};

/* ---- single characters ---- */

static bool is_between(uint8_t c, uint8_t low, uint8_t high)
{
    return c >= low && c <= high;
}

static bool is_in_class(uint8_t c, uint8_t class)
{
    const bool is_letter = is_between(word_lower(c), 'a', 'z'), is_digit = is_between(c, '0', '9');
    bool is_in;

    switch (word_lower(class)) {
    case 'a':
        is_in = is_letter;
        break;
    case 'c':
        is_in = c < ' ' || c == 0x7f;
        break;
    case 'd':
        is_in = is_digit;
        break;
    case 'l':
        is_in = is_between(c, 'a', 'z');
        break;
    case 'p':
        is_in = is_between(c, '!', '~') && !is_letter && !is_digit;
        break;
    case 's':
        is_in = c == ' ' || is_between(c, '\t', '\r');
        break;
    case 'u':
        is_in = is_between(c, 'A', 'Z');
        break;
    case 'w':
        is_in = is_letter || is_digit;
        break;
    case 'x':
        is_in = is_digit || is_between(word_lower(c), 'a', 'f');
        break;
    case 'z':
        is_in = c == 0;
        break;
    default:
        return c == class;
    }
    return is_in == (class == word_lower(class));
}

/* The item at p: a character, a class or a set. */
static struct bytes item_at(const struct matcher *m, const uint8_t *p)
{
    size_t n = 1;

    if (p[0] == '%') {
        if (p[n++] == 0) {
            vm_raise(m->L, "malformed pattern (ends with '%%')");
        }
    } else if (p[0] == '[') {
        n += p[n] == '^';
        do {
            if (p[n] == 0) {
                vm_raise(m->L, "malformed pattern (missing ']')");
            }
            n += p[n] == '%' && p[n + 1] != 0 ? 2 : 1;
        } while (p[n] != ']');
        n++;
    }
    vm_spend(m->vm, n);
    return (struct bytes){p, n};
}

static bool is_in_set(uint8_t c, struct bytes set)
{
    const bool is_negated = set.p[1] == '^';

    for (size_t i = is_negated ? 2 : 1; i < set.n - 1; i++) {
        bool is_in = c == set.p[i];

        if (set.p[i] == '%') {
            is_in = is_in_class(c, set.p[++i]);
        } else if (set.p[i + 1] == '-' && i + 2 < set.n - 1) {
            is_in = is_between(c, set.p[i], set.p[i + 2]);
            i += 2;
        }
        if (is_in) {
            return !is_negated;
        }
    }
    return is_negated;
}

static bool fits(const struct matcher *m, const uint8_t *s, struct bytes item)
{
    vm_spend(m->vm, item.n);
    if (s == m->end) {
        return false;
    }
    switch (item.p[0]) {
    case '.':
        return true;
    case '%':
        return is_in_class(*s, item.p[1]);
    case '[':
        return is_in_set(*s, item);
    default:
        return *s == item.p[0];
    }
}

/* ---- matching: these return where the match ends, or NULL ---- */

static const uint8_t *match(struct matcher *m, const uint8_t *s, const uint8_t *p);

static const uint8_t *match_repeated(struct matcher *m, const uint8_t *s, struct bytes item)
{
    const uint8_t how = item.p[item.n], *rest = item.p + item.n + 1, *end;
    size_t n = 0;

    if (how == '-') {
        while ((end = match(m, s, rest)) == NULL && fits(m, s, item)) {
            s++;
        }
        return end;
    }
    while ((how != '?' || n == 0) && fits(m, s + n, item)) {
        n++;
    }
    for (; n > 0; n--) {
        end = match(m, s + n, rest);
        if (end != NULL) {
            return end;
        }
    }
    return how == '+' ? NULL : match(m, s, rest);
}

static const uint8_t *open_capture(struct matcher *m, const uint8_t *s, const uint8_t *p)
{
    const bool is_position = *p == ')';
    const uint8_t *end;

    if (m->captures_n == LUA_MAXCAPTURES) {
        vm_raise(m->L, "too many captures");
    }
    m->captures[m->captures_n++] = (struct capture){s, is_position ? POSITION : OPEN};
    end = match(m, s, p + is_position);
    m->captures_n -= end == NULL;
    return end;
}

static const uint8_t *close_capture(struct matcher *m, const uint8_t *s, const uint8_t *p)
{
    for (int i = m->captures_n - 1; i >= 0; i--) {
        if (m->captures[i].n == OPEN) {
            const uint8_t *end;

            m->captures[i].n = s - m->captures[i].p;
            end = match(m, s, p);
            m->captures[i].n = end == NULL ? OPEN : m->captures[i].n;
            return end;
        }
    }
    vm_raise(m->L, "invalid pattern capture");
}

static const uint8_t *match_balanced(const struct matcher *m, const uint8_t *s, const uint8_t *pair)
{
    size_t depth = 1;

    if (pair[0] == 0 || pair[1] == 0) {
        vm_raise(m->L, "unbalanced pattern");
    }
    if (s == m->end || *s != pair[0]) {
        return NULL;
    }
    for (s++; depth > 0 && s < m->end; s++) {
        vm_spend(m->vm, 1);
        depth = *s == pair[1] ? depth - 1 : depth + (*s == pair[0]);
    }
    return depth == 0 ? s : NULL;
}

static const uint8_t *match_capture(const struct matcher *m, const uint8_t *s, int i)
{
    if (i < 0 || i >= m->captures_n || m->captures[i].n == OPEN) {
        vm_raise(m->L, "invalid capture index");
    }
    const struct capture c = m->captures[i];

    if (c.n == POSITION || c.n > m->end - s) {
        return NULL;
    }
    vm_spend(m->vm, (size_t)c.n + 1);
    return memcmp(c.p, s, (size_t)c.n) == 0 ? s + c.n : NULL;
}

/* For %b, %f and %1. Moves *p behind the element. */
static const uint8_t *match_escape(const struct matcher *m, const uint8_t *s, const uint8_t **p)
{
    const uint8_t kind = (*p)[1];
    struct bytes set;

    *p += 2;
    if (kind == 'b') {
        s = match_balanced(m, s, *p);
        *p += 2;
        return s;
    }
    if (kind != 'f') {
        return match_capture(m, s, kind - '1');
    }
    if (**p != '[') {
        vm_raise(m->L, "missing '[' after '%%f' in pattern");
    }
    set = item_at(m, *p);
    *p += set.n;
    return !is_in_set(s == m->begin ? 0 : s[-1], set) && is_in_set(*s, set) ? s : NULL;
}

static const uint8_t *match(struct matcher *m, const uint8_t *s, const uint8_t *p)
{
    vm_descend(m->vm);
    while (s != NULL && *p != 0) {
        if (*p == '(' || *p == ')') {
            return *p == '(' ? open_capture(m, s, p + 1) : close_capture(m, s, p + 1);
        }
        if (p[0] == '$' && p[1] == 0) {
            return s == m->end ? s : NULL;
        }
        if (p[0] == '%' && (p[1] == 'b' || p[1] == 'f' || is_between(p[1], '0', '9'))) {
            s = match_escape(m, s, &p);
            continue;
        }
        const struct bytes item = item_at(m, p);

        p += item.n;
        if (*p == '?' || *p == '*' || *p == '+' || *p == '-') {
            return match_repeated(m, s, item);
        }
        s = fits(m, s, item) ? s + 1 : NULL;
    }
    return s;
}

static const uint8_t *match_at(struct matcher *m, const uint8_t *s, const uint8_t *pattern)
{
    m->captures_n = 0;
    return match(m, s, pattern);
}

/* ---- results ---- */

static void matcher_init(struct matcher *m, lua_State *L, struct bytes subject)
{
    m->L = L;
    m->vm = vm_of(L);
    m->begin = subject.p;
    m->end = subject.p + subject.n;
}

/* Without captures, the first is the whole match. */
static void push_capture(const struct matcher *m, int i, struct bytes whole)
{
    if (i >= m->captures_n) {
        if (i > 0) {
            vm_raise(m->L, "invalid capture index");
        }
        vm_push(m->L, whole);
    } else if (m->captures[i].n == OPEN) {
        vm_raise(m->L, "unfinished capture");
    } else if (m->captures[i].n == POSITION) {
        lua_pushinteger(m->L, m->captures[i].p - m->begin + 1);
    } else {
        vm_spend(m->vm, (size_t)m->captures[i].n);
        vm_push(m->L, (struct bytes){m->captures[i].p, (size_t)m->captures[i].n});
    }
}

static int push_captures(const struct matcher *m, const uint8_t *s, const uint8_t *end)
{
    const int n = m->captures_n == 0 ? 1 : m->captures_n;

    luaL_checkstack(m->L, n, "too many captures");
    for (int i = 0; i < n; i++) {
        push_capture(m, i, (struct bytes){s, (size_t)(end - s)});
    }
    return n;
}

static const uint8_t *match_plain(struct matcher *m, const uint8_t *s, struct bytes text)
{
    const bool may_match = text.n <= (size_t)(m->end - s) && (text.n == 0 || *s == text.p[0]);

    m->captures_n = 0;
    vm_spend(m->vm, may_match ? text.n : 1);
    return may_match && memcmp(s, text.p, text.n) == 0 ? s + text.n : NULL;
}

static int search(lua_State *L, bool is_find)
{
    const struct bytes subject = vm_string_argument(L, 1), pattern = vm_string_argument(L, 2);
    const bool is_plain =
        is_find && (lua_toboolean(L, 4) || strpbrk((const char *)pattern.p, "^$*+?.([%-") == NULL);
    const bool is_anchored = !is_plain && pattern.p[0] == '^';
    const lua_Integer given = luaL_optinteger(L, 3, 1);
    const lua_Integer first = given < 0 ? given + (lua_Integer)subject.n + 1 : given;
    size_t at = first < 1 ? 0 : (size_t)first - 1;
    struct matcher m;

    matcher_init(&m, L, subject);
    for (at = at < subject.n ? at : subject.n; at <= subject.n; at++) {
        const uint8_t *s = m.begin + at;
        const uint8_t *end =
            is_plain ? match_plain(&m, s, pattern) : match_at(&m, s, pattern.p + is_anchored);

        if (end != NULL && is_find) {
            lua_pushinteger(L, s - m.begin + 1);
            lua_pushinteger(L, end - m.begin);
            return 2 + (m.captures_n == 0 ? 0 : push_captures(&m, s, end));
        }
        if (end != NULL) {
            return push_captures(&m, s, end);
        }
        if (is_anchored) {
            break;
        }
    }
    lua_pushnil(L);
    return 1;
}

static int string_find(lua_State *L)
{
    return search(L, true);
}

static int string_match(lua_State *L)
{
    return search(L, false);
}

/* The upvalues are subject, pattern and position. */
static int next_match(lua_State *L)
{
    const struct bytes subject = vm_string_argument(L, lua_upvalueindex(1));
    const struct bytes pattern = vm_string_argument(L, lua_upvalueindex(2));
    struct matcher m;

    matcher_init(&m, L, subject);
    for (size_t at = (size_t)lua_tointeger(L, lua_upvalueindex(3)); at <= subject.n; at++) {
        const uint8_t *s = m.begin + at, *end = match_at(&m, s, pattern.p);

        if (end != NULL) {
            lua_pushinteger(L, end - m.begin + (end == s));
            lua_replace(L, lua_upvalueindex(3));
            return push_captures(&m, s, end);
        }
    }
    return 0;
}

static int string_gmatch(lua_State *L)
{
    (void)vm_string_argument(L, 1);
    (void)vm_string_argument(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, next_match, 3);
    return 1;
}

/* ---- gsub ---- */

static void add_byte(luaL_Buffer *b, uint8_t byte)
{
    luaL_addchar(b, byte);
}

static void add_template(const struct matcher *m, luaL_Buffer *b, struct bytes whole)
{
    const struct bytes template = vm_string_argument(m->L, 3);

    for (size_t i = 0; i < template.n; i++) {
        const bool is_escaped = template.p[i] == '%';
        const uint8_t c = template.p[i += is_escaped];

        vm_spend(m->vm, 1);
        if (!is_escaped || !is_between(c, '0', '9')) {
            add_byte(b, c);
        } else if (c == '0') {
            luaL_addlstring(b, (const char *)whole.p, whole.n);
        } else {
            push_capture(m, c - '1', whole);
            luaL_addvalue(b);
        }
    }
}

static void add_replacement(const struct matcher *m, luaL_Buffer *b, struct bytes whole)
{
    lua_State *L = m->L;

    if (lua_isstring(L, 3)) {
        add_template(m, b, whole);
        return;
    }
    if (lua_istable(L, 3)) {
        push_capture(m, 0, whole);
        lua_gettable(L, 3);
    } else {
        lua_pushvalue(L, 3);
        lua_call(L, push_captures(m, whole.p, whole.p + whole.n), 1);
    }
    if (!lua_toboolean(L, -1)) {
        lua_pop(L, 1);
        vm_push(L, whole);
    } else if (!lua_isstring(L, -1)) {
        vm_raise(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    }
    luaL_addvalue(b);
}

static int string_gsub(lua_State *L)
{
    const struct bytes subject = vm_string_argument(L, 1), pattern = vm_string_argument(L, 2);
    const lua_Integer most = luaL_optinteger(L, 4, (lua_Integer)subject.n + 1);
    const bool is_anchored = pattern.p[0] == '^';
    const uint8_t *s = subject.p;
    lua_Integer n = 0;
    struct matcher m;
    luaL_Buffer b;

    luaL_argcheck(L, lua_isstring(L, 3) || lua_isfunction(L, 3) || lua_istable(L, 3), 3,
                  "string/function/table expected");
    matcher_init(&m, L, subject);
    luaL_buffinit(L, &b);
    for (bool goes_on = true; goes_on && n < most;) {
        const uint8_t *end = match_at(&m, s, pattern.p + is_anchored);

        if (end != NULL) {
            add_replacement(&m, &b, (struct bytes){s, (size_t)(end - s)});
            n++;
        }
        goes_on = !is_anchored && s < m.end;
        if (end != NULL && end > s) {
            s = end;
        } else if (s < m.end) {
            add_byte(&b, *s++);
        }
    }
    luaL_addlstring(&b, (const char *)s, (size_t)(m.end - s));
    luaL_pushresult(&b);
    lua_pushinteger(L, n);
    return 2;
}

void pattern_open(lua_State *L)
{
    static const luaL_Reg functions[] = {{"find", string_find},     {"match", string_match},
                                         {"gmatch", string_gmatch}, {"gfind", string_gmatch},
                                         {"gsub", string_gsub},     {0}};

    luaL_register(L, NULL, functions);
}
