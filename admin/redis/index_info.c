// SPDX-License-Identifier: Apache-2.0
/* Turns a reply to FT.INFO into the words of FT.CREATE, for a server that is read by SCAN. */
#include "admin/redis/indexes.h"
#include "admin/redis/rewrite.h"
#include "gateway/rdb/word_list.h"

struct conversion {
    struct reader info;
    struct buffer words, fields;
    struct bytes unsupported;
};

/* Skips the elements of an array. */
static struct token next_value(struct reader *r)
{
    const struct token first = token_next(r);

    for (int64_t left = first.type == '*' ? first.number : 0; left > 0 && !r->failed; left--) {
        const struct token t = token_next(r);

        left += t.type == '*' && t.number > 0 ? t.number : 0;
    }
    return first;
}

static void add_option(struct buffer *to, const char *keyword, struct token value)
{
    uint8_t room[WORD_INTEGER_MAX];
    const bool is_number = value.type == ':' || value.type == '*';

    word_list_add(to, word_of(keyword));
    word_list_add(to, is_number ? word_from_integer(value.number, room) : value.text);
}

static void add_list(struct conversion *c, const char *keyword)
{
    const struct token list = token_next(&c->info);

    add_option(&c->words, keyword, list);
    for (int64_t n = list.number; n > 0 && !c->info.failed; n--) {
        word_list_add(&c->words, token_next(&c->info).text);
    }
}

/* Flags stand alone among the names and values, and are spelt as in FT.CREATE. */
static void add_field(struct conversion *c)
{
    for (int64_t n = token_next(&c->info).number; n > 0 && !c->info.failed; n--) {
        const struct bytes name = next_value(&c->info).text;

        if (IS_ONE_OF(name, "casesensitive", "sortable", "unf", "nostem", "noindex",
                      "withsuffixtrie", "indexempty", "indexmissing")) {
            word_list_add(&c->fields, name);
            continue;
        }
        const struct token value = next_value(&c->info);

        n--;
        if (IS_ONE_OF(name, "type", "algorithm") &&
            !IS_ONE_OF(value.text, "tag", "text", "numeric", "geo", "vector", "flat", "hnsw")) {
            c->unsupported = value.text;
        } else if (IS_ONE_OF(name, "identifier", "type")) {
            word_list_add(&c->fields, value.text);
        } else if (word_is(name, "attribute")) {
            add_option(&c->fields, "AS", value);
        } else if (word_is(name, "algorithm")) {
            word_list_add(&c->fields, value.text);
            word_list_add(&c->fields, word_of("6"));
        } else if (word_is(name, "data_type")) {
            add_option(&c->fields, "TYPE", value);
        } else if (IS_ONE_OF(name, "weight", "separator", "dim", "distance_metric", "phonetic") &&
                   (value.type == ':' || value.text.n > 0)) {
            add_option(&c->fields, excerpt_of(name, SIZE_MAX).text, value);
        }
    }
}

static void add_definition(struct conversion *c)
{
    for (int64_t n = token_next(&c->info).number; n > 1 && !c->info.failed; n -= 2) {
        const struct bytes name = token_next(&c->info).text;

        if (word_is(name, "prefixes")) {
            add_list(c, "PREFIX");
        } else if (word_is(name, "key_type")) {
            add_option(&c->words, "ON", next_value(&c->info));
        } else if (word_is(name, "default_language")) {
            add_option(&c->words, "LANGUAGE", next_value(&c->info));
        } else if (word_is(name, "default_score")) {
            add_option(&c->words, "SCORE", next_value(&c->info));
        } else if (next_value(&c->info).text.n > 0 &&
                   IS_ONE_OF(name, "filter", "language_field", "score_field", "payload_field")) {
            c->unsupported = name;
        }
    }
}

void index_from_info(struct bytes name, struct reader info, struct buffer *to)
{
    struct conversion c = {info, .words.memory = to->memory, .fields.memory = to->memory};

    for (int64_t n = token_next(&c.info).number; n > 1 && !c.info.failed; n -= 2) {
        const struct bytes section = token_next(&c.info).text;

        if (word_is(section, "index_definition")) {
            add_definition(&c);
        } else if (word_is(section, "stopwords_list")) {
            add_list(&c, "STOPWORDS");
        } else if (word_is(section, "attributes")) {
            for (int64_t i = token_next(&c.info).number; i > 0 && !c.info.failed; i--) {
                add_field(&c);
            }
        } else if (word_is(section, "index_options")) {
            for (int64_t i = token_next(&c.info).number; i > 0 && !c.info.failed; i--) {
                const struct bytes option = token_next(&c.info).text;

                c.unsupported = IS_ONE_OF(option, "nofields", "nofreqs") ? option : c.unsupported;
            }
        } else {
            (void)next_value(&c.info);
        }
    }
    word_list_add(to, name);
    word_list_add(to, c.info.failed ? word_of("reply to FT.INFO") : c.unsupported);
    buffer_append(to, buffer_bytes(&c.words));
    word_list_add(to, word_of("SCHEMA"));
    buffer_append(to, buffer_bytes(&c.fields));
    buffer_clear(&c.words);
    buffer_clear(&c.fields);
}
