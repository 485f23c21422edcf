// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/peer_wire.h"

#include "common/check.h"

_Static_assert((int)PEER_ASK_HEAD_MAX <= (int)MESSAGE_HEAD_MAX, "fits a question's head");
_Static_assert((int)PEER_HOLDS_HEAD_LEN <= (int)MESSAGE_HEAD_MAX, "fits an answer's head");
_Static_assert(ERR_N <= UINT8_MAX, "a reason is one byte");
_Static_assert((int)KEY_MAX <= (int)UINT16_MAX, "a key length is two bytes");
_Static_assert((int)PEER_INSTANCE_HEAD_LEN <= (int)MESSAGE_HEAD_MAX, "fits an answer's head");

/* The fields that a message may have behind its kind (and a question's stamp), in their order. */
enum field {
    STATE = 1 << 0,    /* u8: enum peer_holds, enum peer_instance, enum err or a path */
    FLAGS = 1 << 1,    /* u8 */
    TAG = 1 << 2,      /* 16 bytes */
    PROPOSAL = 1 << 3, /* ballot u64 | op 13 */
    KEY = 1 << 4,      /* key_len u16 | key */
    VALUE = 1 << 5,    /* the rest: one value of at most VALUE_MAX bytes */
    BODY = 1 << 6,     /* the rest, never empty: batch_wire.h or collect_wire.h decodes it */
    ENTRIES = 1 << 7,  /* the rest, possibly empty: copy_wire.h or note_wire.h decodes it */
    TIME = 1 << 8,     /* u64, alone */
    NAME = 1 << 9,     /* before all of these, if the kind says so */
    PATH = 1 << 10,    /* home u8 | path u8, before the key */
};

struct layout {
    uint8_t kind;
    uint16_t fields;
    uint8_t flags;     /* the PEER_FLAG_* that may be set */
    uint8_t state_max; /* STATE lies between 1 and this */
};

enum {
    WRITE = NAME | FLAGS | TAG | KEY | VALUE,
    FORM = PEER_FLAG_TOMBSTONE | PEER_FLAG_HEADED,
    INSTANCE_FLAGS = FORM | PEER_FLAG_DUE | PEER_FLAG_VALUE | PEER_FLAG_HOLDS_BASE |
                     PEER_FLAG_HELPED | PEER_FLAG_COMMITTED,
};

/*
 * The two tables, with the columns of struct layout. Each public function expands its table into a
 * switch and is flattened, so that the compiler specializes the general code for every row
 * (ADR 211). A kind without a row is a compiler warning.
 */
#define ASKS(ROW)                                                                                  \
    ROW(PEER_QUERY, KEY, 0, 0)                                                                     \
    ROW(PEER_READ, TAG | KEY, 0, 0)                                                                \
    ROW(PEER_APPLY, WRITE, FORM, 0)                                                                \
    ROW(PEER_PREPARE, NAME | FLAGS | TAG | PROPOSAL | KEY | ENTRIES, 0, 0)                         \
    ROW(PEER_ACCEPT, WRITE | PROPOSAL, FORM | PEER_FLAG_DECIDES, 0)                                \
    ROW(PEER_COMMIT, WRITE | PROPOSAL, FORM | PEER_FLAG_VALUE, 0)                                  \
    ROW(PEER_DIRECT, WRITE | PROPOSAL, FORM, 0)                                                    \
    ROW(PEER_DIRECT_PATCH, WRITE | PROPOSAL, PEER_FLAG_HEADED, 0)                                  \
    ROW(PEER_APPLY_PATCH, WRITE | PROPOSAL, PEER_FLAG_HEADED, 0)                                   \
    ROW(PEER_OFFER, WRITE, FORM, 0)                                                                \
    ROW(PEER_RANGE, BODY, 0, 0)                                                                    \
    ROW(PEER_TAGS, BODY, 0, 0)                                                                     \
    ROW(PEER_LOOK, BODY, 0, 0)                                                                     \
    ROW(PEER_PUSH, BODY, 0, 0)                                                                     \
    ROW(PEER_COLLECT, BODY, 0, 0)                                                                  \
    ROW(PEER_REAP, BODY, 0, 0)                                                                     \
    ROW(PEER_STAGE, TAG | BODY, 0, 0)                                                              \
    ROW(PEER_SPREAD, FLAGS | TAG | BODY, PEER_FLAG_DECIDES | PEER_FLAG_SPREAD, 0)                  \
    ROW(PEER_STAGE_SHARDS, TAG | KEY | BODY, 0, 0)                                                 \
    ROW(PEER_SPREAD_SHARDS, FLAGS | TAG | KEY | BODY, PEER_FLAG_DECIDES, 0)                        \
    ROW(PEER_STAGE_ON, TAG | PATH | KEY | BODY, 0, 0)                                              \
    ROW(PEER_FETCH, TAG | KEY, 0, 0)                                                               \
    ROW(PEER_LEASE, TAG | KEY, 0, 0)                                                               \
    ROW(PEER_CLAIM, NAME | KEY, 0, 0)                                                              \
    ROW(PEER_VERDICT, KEY | BODY, 0, 0)                                                            \
    ROW(PEER_CLOCK, TAG, 0, 0)                                                                     \
    ROW(PEER_COPY_NOTES, TAG | KEY, 0, 0)                                                          \
    ROW(PEER_COPY_RANGE, TAG | KEY | BODY, 0, 0)                                                   \
    ROW(PEER_COPY_DIFF, TAG | KEY | BODY, 0, 0)                                                    \
    ROW(PEER_COPY, TAG | KEY, 0, 0)                                                                \
    ROW(PEER_COPY_ABSENT, TAG | KEY, 0, 0)                                                         \
    ROW(PEER_COPY_GC, TAG | KEY, 0, 0)

#define ANSWERS(ROW)                                                                               \
    ROW(PEER_TAG, TAG, 0, 0)                                                                       \
    ROW(PEER_HOLDS, NAME | STATE | FLAGS | TAG | VALUE, FORM | PEER_FLAG_DUE, PEER_HOLDS_DAMAGED)  \
    ROW(PEER_APPLIED, 0, 0, 0)                                                                     \
    ROW(PEER_REFUSED, STATE, 0, ERR_N - 1)                                                         \
    ROW(PEER_INSTANCE, NAME | STATE | FLAGS | TAG | PROPOSAL | VALUE, INSTANCE_FLAGS, PEER_CLOSED) \
    ROW(PEER_LEFT, TIME, 0, 0)                                                                     \
    ROW(PEER_NOTE, TAG | BODY, 0, 0)                                                               \
    ROW(PEER_MARKS, BODY, 0, 0)                                                                    \
    ROW(PEER_DECIDED, 0, 0, 0)                                                                     \
    ROW(PEER_SAME, 0, 0, 0)                                                                        \
    ROW(PEER_LISTED, BODY, 0, 0)                                                                   \
    ROW(PEER_TAGGED, BODY, 0, 0)                                                                   \
    ROW(PEER_LOOKED, BODY, 0, 0)                                                                   \
    ROW(PEER_PUSHED, BODY, 0, 0)                                                                   \
    ROW(PEER_REAPED, BODY, 0, 0)                                                                   \
    ROW(PEER_STAGED, STATE | TAG, 0, (1 << NODES_MAX) - 1)                                         \
    ROW(PEER_COLLECTED, BODY, 0, 0)                                                                \
    ROW(PEER_PAGE, FLAGS | ENTRIES, PEER_FLAG_LAST, 0)

static bool has(struct layout l, unsigned fields)
{
    return (l.fields & fields) != 0;
}

static bool sends_name(struct layout l, const struct write_name *name)
{
    return has(l, NAME) && is_named(name);
}

static void get_name(struct reader *r, struct layout l, uint8_t first, struct write_name *ret)
{
    if (has(l, NAME) && (first & WIRE_NAMED) != 0) {
        get_write_name(r, ret);
    } else if ((first & WIRE_NAMED) != 0) {
        r->failed = true;
    }
}

/* Checks the flags, and the `n` bytes at the end of a message, against its layout. */
static bool rest_is_legal(struct layout l, uint8_t flags, size_t n)
{
    bool tombstone = (flags & PEER_FLAG_TOMBSTONE) != 0;

    if ((flags & ~l.flags) != 0 || (n == 0 && (flags & PEER_FLAG_HEADED) != 0)) {
        return false;
    }
    if (!has(l, VALUE)) {
        return n == 0 ? !has(l, BODY) : has(l, BODY | ENTRIES);
    }
    if ((l.flags & ~flags & PEER_FLAG_VALUE) != 0) { /* The value is optional, and left out. */
        return n == 0 && !tombstone;
    }
    return n == 0 || (!tombstone && n <= VALUE_MAX);
}

/* ---- questions ---- */

/* In a question for a page, key and tag say where to begin, and may be absent (peer_wire.h). */
static bool cursor_is_legal(const struct peer_ask *m)
{
    if (m->key.n == 0) {
        return tag_is_zero(m->tag) || m->kind == PEER_COPY_NOTES;
    }
    return m->kind == PEER_COPY || m->kind == PEER_COPY_RANGE || m->kind == PEER_COPY_DIFF ||
           (m->kind == PEER_COPY_ABSENT && tag_is_zero(m->tag));
}

/* The home and at least one further member have checked the commit. */
static bool path_is_legal(const struct peer_ask *m)
{
    return m->home < NODES_MAX && m->path < 1 << NODES_MAX && (m->path >> m->home & 1) != 0 &&
           m->path != 1 << m->home;
}

static bool ask_is_legal(const struct peer_ask *m, struct layout l, uint8_t flags)
{
    if (has(l, PATH)) {
        return rest_is_legal(l, flags, m->value.n) && m->key.n <= KEY_MAX && path_is_legal(m);
    }
    return rest_is_legal(l, flags, m->value.n) && m->key.n <= KEY_MAX &&
           (l.kind != PEER_PREPARE || m->value.n == 0 || is_convoy(&m->name)) &&
           (l.kind != PEER_CLAIM || is_named(&m->name)) &&
           (peer_ask_is_copy(m->kind) ? cursor_is_legal(m) : has(l, KEY) == (m->key.n != 0));
}

static uint8_t ask_flags(const struct peer_ask *m)
{
    return (uint8_t)((m->tombstone ? PEER_FLAG_TOMBSTONE : 0) | (m->headed ? PEER_FLAG_HEADED : 0) |
                     (m->value_given ? PEER_FLAG_VALUE : 0) | (m->decides ? PEER_FLAG_DECIDES : 0) |
                     (m->is_spread ? PEER_FLAG_SPREAD : 0));
}

static size_t encode_ask(const struct peer_ask *m, struct layout l, uint8_t *to)
{
    struct writer w = {.to.n = PEER_ASK_HEAD_MAX};
    uint8_t flags = ask_flags(m) & l.flags;

    w.to.p = to;
    CHECK(ask_is_legal(m, l, flags));
    put_u8(&w, (uint8_t)(l.kind | m->needs_flush * PEER_NEEDS_FLUSH));
    put_u32(&w, m->gc);
    if (sends_name(l, &m->name)) {
        to[0] |= WIRE_NAMED;
        put_write_name(&w, &m->name);
    }
    if (has(l, FLAGS)) {
        put_u8(&w, flags);
    }
    if (has(l, TAG)) {
        put_tag(&w, m->tag);
    }
    if (has(l, PROPOSAL)) {
        put_u64(&w, m->ballot);
        put_rmw_id(&w, m->op);
    }
    if (has(l, PATH)) {
        put_u8(&w, m->home);
        put_u8(&w, m->path);
    }
    if (has(l, KEY)) {
        put_u16(&w, (uint16_t)m->key.n);
    }
    CHECK(!w.failed);
    return w.len;
}

/* Messages are decoded in place, and nothing of a malformed one may stay there. */
static NOINLINE enum err refuse(void *message, size_t n)
{
    memset(message, 0, n);
    return ERR_MALFORMED;
}

static enum err decode_ask(struct reader r, uint8_t first, struct layout l, struct peer_ask *ret)
{
    uint8_t flags;

    *ret = (struct peer_ask){.kind = (enum peer_ask_kind)l.kind,
                             .needs_flush = (first & PEER_NEEDS_FLUSH) != 0};
    ret->gc = get_u32(&r);
    get_name(&r, l, first, &ret->name);
    if (!reader_has(&r, has(l, FLAGS) + (has(l, TAG) ? TAG_WIRE_LEN : 0U) +
                            (has(l, PROPOSAL) ? 8U + RMW_ID_LEN : 0U) + (has(l, KEY) ? 2U : 0U))) {
        return refuse(ret, sizeof(*ret));
    }
    flags = has(l, FLAGS) ? get_u8(&r) : 0;
    if (flags != 0) {
        ret->tombstone = (flags & PEER_FLAG_TOMBSTONE) != 0;
        ret->headed = (flags & PEER_FLAG_HEADED) != 0;
        ret->value_given = (flags & PEER_FLAG_VALUE) != 0;
        ret->decides = (flags & PEER_FLAG_DECIDES) != 0;
        ret->is_spread = (flags & l.flags & PEER_FLAG_SPREAD) != 0;
    }
    if (has(l, TAG)) {
        ret->tag = get_tag(&r);
    }
    if (has(l, PROPOSAL)) {
        ret->ballot = get_u64(&r);
        ret->op = get_rmw_id(&r);
    }
    if (has(l, PATH)) {
        ret->home = get_u8(&r);
        ret->path = get_u8(&r);
    }
    if (has(l, KEY)) {
        ret->key = get_bytes(&r, get_u16(&r));
    }
    ret->value = get_rest(&r);
    if (!reader_done(&r) || !ask_is_legal(ret, l, flags)) {
        return refuse(ret, sizeof(*ret));
    }
    return OK;
}

/* ---- answers ---- */

static unsigned answer_state(const struct peer_answer *m)
{
    if (m->kind == PEER_HOLDS) {
        return m->holds;
    }
    if (m->kind == PEER_STAGED) {
        return m->path;
    }
    return m->kind == PEER_INSTANCE ? (unsigned)m->instance : (unsigned)m->err;
}

static void set_answer_state(struct peer_answer *m, uint8_t state)
{
    if (m->kind == PEER_HOLDS) {
        m->holds = (enum peer_holds)state;
    } else if (m->kind == PEER_STAGED) {
        m->path = state;
    } else if (m->kind == PEER_INSTANCE) {
        m->instance = (enum peer_instance)state;
    } else {
        m->err = (enum err)state;
    }
}

/* HOLDS brings a value or a tombstone only if it is newer than the asker's. */
static bool is_tag_only(const struct peer_answer *m)
{
    return m->kind == PEER_HOLDS && m->holds != PEER_HOLDS_NEWER;
}

static uint8_t answer_flags(const struct peer_answer *m)
{
    if (m->kind == PEER_PAGE) {
        return m->last ? PEER_FLAG_LAST : 0;
    }
    if (is_tag_only(m)) {
        return m->due ? PEER_FLAG_DUE : 0;
    }
    return (uint8_t)((m->tombstone ? PEER_FLAG_TOMBSTONE : 0) | (m->headed ? PEER_FLAG_HEADED : 0) |
                     (m->value_given ? PEER_FLAG_VALUE : 0) | (m->due ? PEER_FLAG_DUE : 0) |
                     (m->holds_base ? PEER_FLAG_HOLDS_BASE : 0) |
                     (m->helped ? PEER_FLAG_HELPED : 0) | (m->committed ? PEER_FLAG_COMMITTED : 0));
}

static void set_answer_flags(struct peer_answer *m, uint8_t flags)
{
    if (m->kind == PEER_PAGE) {
        m->last = (flags & PEER_FLAG_LAST) != 0;
        return;
    }
    m->tombstone = (flags & PEER_FLAG_TOMBSTONE) != 0;
    m->headed = (flags & PEER_FLAG_HEADED) != 0;
    m->due = (flags & PEER_FLAG_DUE) != 0;
    m->value_given = (flags & PEER_FLAG_VALUE) != 0;
    m->holds_base = (flags & PEER_FLAG_HOLDS_BASE) != 0;
    m->helped = (flags & PEER_FLAG_HELPED) != 0;
    m->committed = (flags & PEER_FLAG_COMMITTED) != 0;
}

/* The value of a kind that carries none is ignored. */
static size_t rest_len(const struct peer_answer *m, struct layout l)
{
    return has(l, VALUE | BODY | ENTRIES) ? m->value.n : 0;
}

static bool answer_is_legal(const struct peer_answer *m, struct layout l, uint8_t flags)
{
    if (has(l, STATE) && (answer_state(m) == 0 || answer_state(m) > l.state_max)) {
        return false;
    }
    return is_tag_only(m) ? (flags & ~PEER_FLAG_DUE) == 0 && m->value.n == 0
                          : rest_is_legal(l, flags, rest_len(m, l));
}

static size_t answer_len(const struct peer_answer *m, struct layout l)
{
    return 1U + (sends_name(l, &m->name) ? WRITE_NAME_LEN : 0U) + has(l, STATE) + has(l, FLAGS) +
           (has(l, TAG) ? TAG_WIRE_LEN : 0U) +
           (has(l, PROPOSAL) ? 8U + RMW_ID_LEN + rmw_skips_len(m->op) : 0U) +
           (has(l, TIME) ? 8U : 0U) + rest_len(m, l);
}

static enum err encode_answer(const struct peer_answer *m, struct layout l, struct mbytes to,
                              size_t *ret_len)
{
    struct writer w = {.to = to};
    uint8_t flags = answer_flags(m) & l.flags;

    CHECK(answer_is_legal(m, l, flags));
    if (to.n < answer_len(m, l)) {
        return ERR_TOO_BIG;
    }
    put_u8(&w, l.kind);
    if (sends_name(l, &m->name)) {
        to.p[0] |= WIRE_NAMED;
        put_write_name(&w, &m->name);
    }
    if (has(l, STATE)) {
        put_u8(&w, (uint8_t)answer_state(m));
    }
    if (has(l, FLAGS)) {
        put_u8(&w, flags);
    }
    if (has(l, TAG)) {
        put_tag(&w, m->tag);
    }
    if (has(l, PROPOSAL)) {
        put_u64(&w, m->ballot);
        put_rmw_id(&w, m->op);
    }
    if (has(l, TIME)) {
        put_u64(&w, m->left_ms);
    }
    if (rest_len(m, l) != 0) {
        put_bytes(&w, m->value);
    }
    CHECK(writer_done(&w, ret_len));
    return OK;
}

static enum err decode_answer(struct reader r, uint8_t first, struct layout l,
                              struct peer_answer *ret)
{
    uint8_t flags = 0;

    *ret = (struct peer_answer){.kind = (enum peer_answer_kind)l.kind};
    get_name(&r, l, first, &ret->name);
    if (has(l, STATE)) {
        set_answer_state(ret, get_u8(&r));
    }
    if (has(l, FLAGS)) {
        flags = get_u8(&r);
        set_answer_flags(ret, flags);
    }
    if (has(l, TAG)) {
        ret->tag = get_tag(&r);
    }
    if (has(l, PROPOSAL)) {
        ret->ballot = get_u64(&r);
        ret->op = get_rmw_id(&r);
    }
    if (has(l, TIME)) {
        ret->left_ms = get_u64(&r);
    }
    if (has(l, VALUE | BODY | ENTRIES)) {
        ret->value = get_rest(&r);
    }
    if (!reader_done(&r) || !answer_is_legal(ret, l, flags)) {
        return refuse(ret, sizeof(*ret));
    }
    return OK;
}

/* ---- from a kind to its row ---- */

#define CASE(kind, ...)                                                                            \
    case kind:                                                                                     \
        return encode_ask(m, (struct layout){kind, __VA_ARGS__}, to);
FLATTEN size_t peer_ask_encode_head(const struct peer_ask *restrict m,
                                    uint8_t to[static PEER_ASK_HEAD_MAX])
{
    switch (m->kind) {
        ASKS(CASE)
    }
    CHECK(false);
    return 0;
}
#undef CASE

#define CASE(kind, ...)                                                                            \
    case kind:                                                                                     \
        return decode_ask(r, first, (struct layout){kind, __VA_ARGS__}, ret);
FLATTEN enum err peer_ask_decode(struct bytes from, struct peer_ask *restrict ret)
{
    struct reader r = {.rest = from};
    uint8_t first = get_u8(&r);

    switch ((enum peer_ask_kind)(first & (PEER_NEEDS_FLUSH - 1))) {
        ASKS(CASE)
    }
    return refuse(ret, sizeof(*ret));
}
#undef CASE

#define CASE(kind, ...)                                                                            \
    case kind:                                                                                     \
        return answer_len(m, (struct layout){kind, __VA_ARGS__});
FLATTEN size_t peer_answer_len(const struct peer_answer *m)
{
    switch (m->kind) {
        ANSWERS(CASE)
    }
    CHECK(false);
    return 0;
}
#undef CASE

#define CASE(kind, ...)                                                                            \
    case kind:                                                                                     \
        return encode_answer(m, (struct layout){kind, __VA_ARGS__}, to, ret_len);
FLATTEN enum err peer_answer_encode(const struct peer_answer *m, struct mbytes to, size_t *ret_len)
{
    switch (m->kind) {
        ANSWERS(CASE)
    }
    CHECK(false);
    return ERR_MALFORMED;
}
#undef CASE

#define CASE(kind, ...)                                                                            \
    case kind:                                                                                     \
        return decode_answer(r, first, (struct layout){kind, __VA_ARGS__}, ret);
FLATTEN enum err peer_answer_decode(struct bytes from, struct peer_answer *ret)
{
    struct reader r = {.rest = from};
    uint8_t first = get_u8(&r);

    switch ((enum peer_answer_kind)(first & ~WIRE_NAMED)) {
        ANSWERS(CASE)
    }
    return refuse(ret, sizeof(*ret));
}
#undef CASE
