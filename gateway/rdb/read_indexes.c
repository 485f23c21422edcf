// SPDX-License-Identifier: Apache-2.0
/* Turns the index definitions that RediSearch saves beside the keys into the words of FT.CREATE. */
#include "gateway/rdb/input.h"
#include "gateway/rdb/word_list.h"
#include "gateway/resp/number.h"
#include "gateway/resp/word.h"

#include <stdcountof.h>

constexpr uint64_t INDEX_TYPE_NAME = 0x1fb7f8a775ec74; /* "ft_index0" */

/* The encodings from which something is stored. */
enum {
    FIRST_KNOWN = 17,  /* RediSearch 2.0 */
    WITH_PATHS = 18,   /* 2.2 */
    WITH_SIZE = 20,    /* 2.4 */
    WITH_MULTI = 21,   /* 2.6 */
    WITH_ALL = 24,     /* Redis 8.0 */
    WITHOUT_CAP = 25,  /* 8.2 */
    WITH_CLEANUP = 30, /* after 8.10 */
    LAST_KNOWN = 35,
};

enum { HAS_FIELDS = 2, HAS_STOP_WORDS = 8, HAS_FREQUENCIES = 0x10 };
enum { HAS_SYNONYMS = 0x100, IS_TEMPORARY = 0x200 };
enum { TEXT = 1, NUMERIC = 2, GEO = 4, TAG = 8, VECTOR = 0x10, GEOSHAPE = 0x20 };

struct decoder {
    struct rdb_reader *r;
    unsigned encoding;
    uint64_t next; /* the kind of the next value, which has been read already */
    bool is_lost;  /* The values are not as expected, so all further reads yield zeros. */
    const char *unsupported;
    struct buffer name, words, fields, aliases;
};

/* ---- values ---- */

static bool goes_on(const struct decoder *d)
{
    return !d->is_lost && input_is_good(d->r);
}

static bool expect(struct decoder *d, enum rdb_module_field kind)
{
    d->is_lost |= d->next != kind;
    return goes_on(d);
}

static uint64_t read_number(struct decoder *d)
{
    uint64_t n = 0;

    if (d->next == RDB_FIELD_SIGNED ? goes_on(d) : expect(d, RDB_FIELD_UNSIGNED)) {
        n = input_length(d->r);
        d->next = input_length(d->r);
    }
    return n;
}

static double read_double(struct decoder *d)
{
    double value = 0;

    if (expect(d, RDB_FIELD_DOUBLE)) {
        memcpy(&value, &(int64_t){input_integer(d->r, sizeof(value))}, sizeof(value));
        d->next = input_length(d->r);
    }
    return value;
}

/* Most strings end with a zero byte, which this drops. */
static struct bytes read_text(struct decoder *d, struct buffer *to)
{
    struct bytes text = {};

    if (expect(d, RDB_FIELD_STRING)) {
        text = input_string(d->r, to);
        text.n -= text.n > 0 && text.p[text.n - 1] == 0;
        d->next = input_length(d->r);
    }
    return text;
}

static const char *read_choice(struct decoder *d, const char *const *names, size_t n)
{
    const uint64_t i = read_number(d);

    if (i >= n) {
        d->unsupported = "language, or kind of vector";
    }
    return i < n ? names[i] : "";
}

static void copy_texts(struct decoder *d, uint64_t n, struct buffer *to)
{
    for (; n > 0 && goes_on(d); n--) {
        word_list_add(to, read_text(d, &d->r->packed));
    }
}

static void add_text(struct buffer *to, const char *keyword, const char *text)
{
    word_list_add(to, word_of(keyword));
    word_list_add(to, word_of(text));
}

static void add_number(struct buffer *to, const char *keyword, double value)
{
    word_list_add(to, word_of(keyword));
    word_list_add(to, number_from_double(value, (uint8_t[NUMBER_DOUBLE_MAX]){}));
}

static void refuse_if(struct decoder *d, bool applies, const char *what)
{
    d->unsupported = applies ? what : d->unsupported;
}

/* ---- fields ---- */

static void read_vector(struct decoder *d)
{
    enum { FLAT, HNSW, TIERED };
    static const char *const types[] = {"FLOAT32", "FLOAT64", "BFLOAT16",
                                        "FLOAT16", "INT8",    "UINT8"};
    static const char *const metrics[] = {"L2", "IP", "COSINE"};
    static const char *const graph[] = {"M", "EF_CONSTRUCTION", "EF_RUNTIME"};

    if (d->encoding >= WITH_SIZE) {
        (void)read_number(d);
    }
    uint64_t algorithm = read_number(d);

    if (algorithm == TIERED) {
        algorithm = read_number(d);
        (void)read_number(d); /* when vectors move between the tiers */
    }
    refuse_if(d, algorithm > HNSW, "SVS-VAMANA");
    word_list_add(&d->fields, word_of("VECTOR"));
    add_text(&d->fields, algorithm == FLAT ? "FLAT" : "HNSW", algorithm == FLAT ? "6" : "12");
    add_text(&d->fields, "TYPE", read_choice(d, types, countof(types)));
    add_number(&d->fields, "DIM", (double)read_number(d));
    add_text(&d->fields, "DISTANCE_METRIC", read_choice(d, metrics, countof(metrics)));
    refuse_if(d, d->encoding >= WITH_MULTI && read_number(d) != 0, "several vectors in one field");
    if (d->encoding < WITHOUT_CAP) {
        (void)read_number(d);
    }
    for (size_t i = 0; algorithm == HNSW && i < countof(graph); i++) {
        add_number(&d->fields, graph[i], (double)read_number(d));
    }
}

static void read_tag(struct decoder *d)
{
    const bool is_case_sensitive = (read_number(d) & 1) != 0;
    const struct bytes separator = read_text(d, &d->r->packed);

    word_list_add(&d->fields, word_of("TAG"));
    if (separator.n > 0) {
        word_list_add(&d->fields, word_of("SEPARATOR"));
        word_list_add(&d->fields, separator);
    }
    if (is_case_sensitive) {
        word_list_add(&d->fields, word_of("CASESENSITIVE"));
    }
}

static void read_field(struct decoder *d)
{
    enum { PHONETIC = 8 };
    static const char *const flags[] = {"SORTABLE",    "NOSTEM",         "NOINDEX",
                                        [5] = "UNF",   "WITHSUFFIXTRIE", [8] = "INDEXEMPTY",
                                        "INDEXMISSING"};
    const struct bytes name = read_text(d, &d->r->strings[0]);

    if (d->encoding >= WITH_PATHS && read_number(d) != 0) {
        copy_texts(d, 1, &d->fields);
        word_list_add(&d->fields, word_of("AS"));
    }
    word_list_add(&d->fields, name);
    const uint64_t type = read_number(d);
    const uint64_t options = read_number(d);

    (void)read_number(d); /* its position among the sortable fields */
    if (type == TEXT) {
        (void)read_number(d); /* its position among the texts */
        word_list_add(&d->fields, word_of("TEXT"));
        add_number(&d->fields, "WEIGHT", read_double(d));
    } else if (type == TAG) {
        read_tag(d);
    } else if (type == VECTOR) {
        read_vector(d);
    } else if (type == NUMERIC || type == GEO) {
        word_list_add(&d->fields, word_of(type == GEO ? "GEO" : "NUMERIC"));
    } else {
        d->unsupported = type == GEOSHAPE ? "GEOSHAPE" : "type of field";
    }
    refuse_if(d, (options & PHONETIC) != 0, "PHONETIC");
    for (size_t i = 0; i < countof(flags); i++) {
        if (flags[i] != nullptr && (options >> i & 1) != 0) {
            word_list_add(&d->fields, word_of(flags[i]));
        }
    }
    /* The other numbers only tune a structure. Whatever follows a field begins with a string. */
    while (d->next != RDB_FIELD_STRING && goes_on(d)) {
        (void)(d->next == RDB_FIELD_DOUBLE ? read_double(d) : (double)read_number(d));
    }
}

/* ---- indexes ---- */

static void read_options(struct decoder *d)
{
    static const char *const expressions[] = {"FILTER", "LANGUAGE_FIELD", "SCORE_FIELD",
                                              "PAYLOAD_FIELD"};
    static const char *const languages[] = {
        "english",   "arabic",     "basque",     "catalan", "chinese",    "danish",
        "dutch",     "finnish",    "french",     "german",  "greek",      "hindi",
        "hungarian", "italian",    "indonesian", "irish",   "lithuanian", "nepali",
        "norwegian", "portuguese", "romanian",   "russian", "spanish",    "swedish",
        "tamil",     "turkish",    "armenian",   "serbian", "yiddish"};

    word_list_add(&d->words, word_of("ON"));
    copy_texts(d, 1, &d->words);
    const uint64_t prefixes_n = read_number(d);

    add_number(&d->words, "PREFIX", (double)prefixes_n);
    copy_texts(d, prefixes_n, &d->words);
    for (size_t i = 0; i < countof(expressions); i++) {
        if (read_number(d) != 0) {
            (void)read_text(d, &d->r->packed);
            d->unsupported = expressions[i];
        }
    }
    add_number(&d->words, "SCORE", read_double(d));
    const char *language = read_choice(d, languages, countof(languages));

    refuse_if(d, word_is(word_of(language), "chinese"), "LANGUAGE chinese");
    add_text(&d->words, "LANGUAGE", language);
    if (d->encoding >= WITH_ALL) {
        (void)read_number(d); /* INDEXALL, which changes no result */
    }
}

static void read_index(struct decoder *d)
{
    const uint64_t flags = read_number(d);

    refuse_if(d, (flags & HAS_FIELDS) == 0, "NOFIELDS");
    refuse_if(d, (flags & HAS_FREQUENCIES) == 0, "NOFREQS");
    refuse_if(d, (flags & IS_TEMPORARY) != 0, "TEMPORARY");
    refuse_if(d, (flags & HAS_SYNONYMS) != 0, "synonyms");
    for (uint64_t n = read_number(d); n > 0 && goes_on(d); n--) {
        read_field(d);
    }
    read_options(d);
    if ((flags & HAS_STOP_WORDS) != 0) {
        const uint64_t n = read_number(d);

        add_number(&d->words, "STOPWORDS", (double)n);
        copy_texts(d, n, &d->words);
    }
    word_list_add(&d->words, word_of("SCHEMA"));
    buffer_append(&d->words, buffer_bytes(&d->fields));
    for (uint64_t n = (flags & HAS_SYNONYMS) != 0 ? read_number(d) : 0; n > 0 && goes_on(d); n--) {
        (void)read_text(d, &d->r->packed);
        copy_texts(d, read_number(d), &d->fields); /* its groups, which are not used */
    }
    (void)read_number(d); /* the time of TEMPORARY */
    copy_texts(d, read_number(d), &d->aliases);
    for (uint64_t n = d->encoding >= WITH_CLEANUP ? read_number(d) : 0; n > 0 && goes_on(d); n--) {
        (void)read_number(d);
        (void)read_text(d, &d->r->packed);
    }
}

static void emit_index(struct rdb_reader *r, struct bytes name, struct rdb_index index)
{
    r->item.key = name;
    r->item.index = index;
    input_emit(r, RDB_INDEX);
    r->item.key = (struct bytes){};
    r->item.index = (struct rdb_index){};
}

bool read_indexes(struct rdb_reader *r, uint64_t module_id)
{
    const struct buffer empty = {.memory = r->memory};
    struct decoder d = {r,
                        (unsigned)(module_id % (1U << RDB_ENCODING_BITS)),
                        .name = empty,
                        .words = empty,
                        .fields = empty,
                        .aliases = empty};

    if (module_id >> RDB_ENCODING_BITS != INDEX_TYPE_NAME) {
        return false;
    }
    d.next = input_length(r);
    (void)read_number(&d); /* whether this stands before or behind the keys */
    const uint64_t n = read_number(&d);

    if (d.is_lost) {
        emit_index(r, word_of("?"), (struct rdb_index){.is_unreadable = true});
    }
    for (uint64_t i = 0; i < n && goes_on(&d); i++) {
        const struct bytes name = read_text(&d, &d.name);

        d.is_lost |= d.encoding < FIRST_KNOWN || d.encoding > LAST_KNOWN;
        d.unsupported = "";
        read_index(&d);
        emit_index(r, name,
                   (struct rdb_index){buffer_bytes(&d.words), buffer_bytes(&d.aliases),
                                      word_of(d.unsupported), d.is_lost});
        buffer_clear(&d.words);
        buffer_clear(&d.fields);
        buffer_clear(&d.aliases);
    }
    buffer_clear(&d.name);
    skip_module_fields(r, d.next);
    return true;
}

void read_listed_index(struct rdb_reader *r, struct bytes list)
{
    struct reader words = {.rest = list};
    const struct bytes name = word_list_next(&words);
    const struct bytes unsupported = word_list_next(&words);

    emit_index(r, name, (struct rdb_index){words.rest, .unsupported = unsupported});
}
