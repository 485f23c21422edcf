// SPDX-License-Identifier: Apache-2.0
/* Writes definitions through the gateway, but reads them where they are stored (SRCH-1), because
 * FT.INFO would load all documents of the index. */
#include "admin/redis/indexes.h"

#include "admin/backup/object_tools.h"
#include "admin/redis/rewrite.h"
#include "gateway/rdb/crc64.h"
#include "gateway/rdb/word_list.h"
#include "trusted/wire/key_space.h"

#include <math.h>
#include <stdlib.h>

/* ---- what a definition means ---- */

static float number_of(struct bytes word)
{
    const struct excerpt text = excerpt_of(word, SIZE_MAX);
    char *end;
    const float value = strtof(text.text, &end);

    return word.n > 0 && *end == '\0' ? value : NAN;
}

/* Whether an option states a default, or only tunes an approximate search. */
static bool is_needless(struct bytes before, struct bytes keyword, struct bytes value)
{
    return (word_is(keyword, "as") && bytes_equal(before, value)) ||
           (word_is(keyword, "on") && word_is(value, "hash")) ||
           (word_is(keyword, "language") && word_is(value, "english")) ||
           (word_is(keyword, "separator") && word_is(value, ",")) ||
           (IS_ONE_OF(keyword, "score", "weight") && number_of(value) == 1) ||
           (!isnan(number_of(value)) &&
            IS_ONE_OF(keyword, "prefix", "flat", "hnsw", "m", "ef_construction", "ef_runtime",
                      "epsilon", "initial_cap", "block_size"));
}

/* A hash of the words of FT.CREATE. Snapshots do not have them as they were sent, so it ignores
 * case, defaults and the order of options. Redis adds UNF by itself. */
static uint64_t meaning_of(struct bytes words)
{
    struct reader r = {.rest = words};
    uint64_t sum = 0, field = 1;

    for (struct bytes before = {}, word = word_list_next(&r); !r.failed;
         before = word, word = word_list_next(&r)) {
        struct reader ahead = r;
        const float number = number_of(word);
        uint64_t hash = field;

        if (is_needless(before, word, word_list_next(&ahead))) {
            r = ahead;
        } else if (!isnan(number)) {
            sum += crc64(hash, (struct bytes){(const uint8_t *)&number, sizeof(number)});
        } else if (!IS_ONE_OF(word, "", "unf", "nooffsets", "nohl", "maxtextfields")) {
            for (size_t i = 0; i < word.n; i++) {
                hash = crc64(hash, (struct bytes){&(uint8_t){word_lower(word.p[i])}, 1});
            }
            sum += hash;
            field += IS_ONE_OF(word, "schema", "tag", "text", "numeric", "geo", "vector");
        }
    }
    return sum;
}

static struct bytes first_prefix(struct bytes words)
{
    struct reader r = {.rest = words};

    for (struct bytes word = {}; !r.failed && !word_is(word, "schema");) {
        word = word_list_next(&r);
        if (word_is(word, "prefix") && !word_is(word_list_next(&r), "0")) {
            return word_list_next(&r);
        }
    }
    return (struct bytes){};
}

/* Returns FINDINGS if the cluster has this index under `name`, which may be one of its aliases. */
static enum finding compare(struct gateway_child *g, const struct rdb_item *item, struct bytes name)
{
    struct tool_client tool = tool_client_of(g->client, 0);
    struct buffer key = {.memory = &g->outcome->memory};
    enum avo_status status = AVO_NOT_FOUND;
    struct avo_result result;

    buffer_append(
        &key, key_space_join(KEY_SPACE_INDEXES, (struct bytes){}, (uint8_t[KEY_SPACE_HEAD_LEN]){}));
    buffer_append(&key, first_prefix(item->index.words));
    buffer_append(&key, (struct bytes){&(uint8_t){0}, 1});
    buffer_append(&key, name);
    if (buffer_length(&key) <= KEY_MAX && outcome_is_good(g->outcome)) {
        status = tool_run(&tool, buffer_bytes(&key), (struct avo_request){.op = AVO_GET}, &result);
    }
    buffer_clear(&key);
    if (status != AVO_OK) {
        if (status != AVO_NOT_FOUND) {
            (void)outcome_fail(g->outcome, status, "an index cannot be read: %s", tool.why.text);
        }
        return FOUND_MISSING;
    }
    struct reader value = {.rest = {result.value, result.value_len}};
    const bool is_same = get_u8(&value) == STORED_INDEX
                             ? bytes_equal(name, item->key) &&
                                   meaning_of(value.rest) == meaning_of(item->index.words)
                             : bytes_equal(value.rest, item->key);

    return is_same ? FINDINGS : FOUND_DIFFERENT;
}

/* ---- changes ---- */

static bool is_left_out(const struct findings *f, struct bytes name)
{
    return key_set_has(&f->unsupported, FINDING_OF_INDEX, name);
}

/* Without --skip-unsupported the import ends at once, and not only at its switch. */
static void leave_out(struct findings *f, struct bytes name, struct bytes refusal)
{
    char why[400];

    (void)snprintf(why, sizeof(why), "%s; change or drop the index in Redis",
                   excerpt_of(refusal, SIZE_MAX).text);
    if (f->skips_unsupported) {
        findings_add(f, FOUND_UNSUPPORTED, FINDING_OF_INDEX, name, why);
    } else {
        (void)outcome_fail(f->outcome, AVO_USAGE,
                           "the index '%s' cannot be kept: %s, or give --skip-unsupported",
                           excerpt_of(name, 64).text, why);
    }
}

/* Returns the gateway's refusal, if any. */
static struct bytes send_words(struct gateway_child *g, const char *command, struct bytes name,
                               struct bytes words)
{
    struct buffer argv = {.memory = &g->outcome->memory};
    const struct bytes head[] = {word_of(command), name};
    struct reader r = {.rest = words};
    struct bytes refusal = {};

    buffer_append(&argv, (struct bytes){(const uint8_t *)head, sizeof(head)});
    for (struct bytes word = word_list_next(&r); !r.failed; word = word_list_next(&r)) {
        buffer_append(&argv, (struct bytes){(const uint8_t *)&word, sizeof(word)});
    }
    if (outcome_is_good(g->outcome)) {
        refusal = child_try(g, (const void *)argv.p, buffer_length(&argv) / sizeof(*head));
    }
    buffer_clear(&argv);
    return refusal;
}

static void add_alias(struct gateway_child *g, struct findings *f, struct bytes alias,
                      struct bytes name)
{
    const struct bytes refusal = is_left_out(f, name)
                                     ? word_of("it is an alias of an index that was left out")
                                     : child_try(g, WORDS(word_of("FT.ALIASUPDATE"), alias, name));

    if (refusal.n > 0) {
        leave_out(f, alias, refusal);
        (void)child_try(g, WORDS(word_of("FT.ALIASDEL"), alias));
    }
}

void index_judge(struct findings *f, const struct rdb_item *item)
{
    char why[400];

    if (item->index.is_unreadable) {
        findings_add(f, FOUND_UNSUPPORTED, FINDING_OF_INDEX, item->key,
                     "it and all indexes behind it have an unknown encoding; import from the "
                     "server with --scan, or create them with FT.CREATE afterwards");
    } else if (item->index.unsupported.n > 0) {
        (void)snprintf(why, sizeof(why),
                       "Avocado does not support its %s; create the index without that, in Redis "
                       "or after the import",
                       excerpt_of(item->index.unsupported, 64).text);
        findings_add(f, FOUND_UNSUPPORTED, FINDING_OF_INDEX, item->key, why);
    }
}

/* It replaces only an index with the same first prefix, because another one may be a tenant's. */
void index_write(struct gateway_child *g, struct findings *f, const struct rdb_item *item)
{
    struct reader aliases = {.rest = item->index.aliases};

    child_select(g, 0);
    if (is_left_out(f, item->key) || !child_drain(g)) {
        return;
    }
    const enum finding found = compare(g, item, item->key);

    if (found == FOUND_DIFFERENT) {
        child_send(g, WORDS(word_of("FT.DROPINDEX"), item->key));
    }
    const struct bytes refusal = found == FINDINGS
                                     ? (struct bytes){}
                                     : send_words(g, "FT.CREATE", item->key, item->index.words);

    if (refusal.n > 0) {
        leave_out(f, item->key, refusal);
    }
    for (struct bytes alias = word_list_next(&aliases); !aliases.failed;
         alias = word_list_next(&aliases)) {
        add_alias(g, f, alias, item->key);
    }
}

void index_verify(struct gateway_child *g, struct findings *f, const struct rdb_item *item)
{
    struct reader aliases = {.rest = item->index.aliases};

    for (struct bytes name = item->key; !aliases.failed && !is_left_out(f, item->key);
         name = word_list_next(&aliases)) {
        const enum finding found = is_left_out(f, name) ? FINDINGS : compare(g, item, name);

        if (found != FINDINGS && outcome_is_good(g->outcome)) {
            findings_add(f, found, FINDING_OF_INDEX, name,
                         found == FOUND_MISSING ? "the cluster lacks it"
                                                : "its definition differs");
        }
    }
}

/* ---- replicated commands ---- */

/* Redis 8 puts an underscore before most of them. */
static struct bytes public_name(struct bytes command)
{
    return word_has_prefix(command, word_of("_")) ? (struct bytes){command.p + 1, command.n - 1}
                                                  : command;
}

#define CREATES "ft.create", "ft._createifnx"
#define ALTERS "ft.alter", "ft._alterifnx"
#define DROPS "ft.drop", "ft._dropifx"
#define DROPS_INDEX "ft.dropindex", "ft._dropindexifx"
#define ADDS_ALIAS "ft.aliasadd", "ft._aliasaddifnx", "ft.aliasupdate"
#define DELETES_ALIAS "ft.aliasdel", "ft._aliasdelifx"

bool index_is_changed_by(struct bytes command)
{
    command = public_name(command);
    return command.n > 0 && word_lower(command.p[0]) == 'f' &&
           IS_ONE_OF(command, CREATES, ALTERS, DROPS, DROPS_INDEX, ADDS_ALIAS, DELETES_ALIAS,
                     "ft.synupdate");
}

void index_repeat(struct gateway_child *g, struct findings *f, const struct bytes *argv,
                  size_t argc)
{
    const struct bytes command = public_name(argv[0]), last = argv[argc - 1];
    const struct bytes name = argv[argc > 1];
    struct buffer list = {.memory = &g->outcome->memory};

    for (size_t i = 2; i < argc; i++) {
        word_list_add(&list, argv[i]);
    }
    child_select(g, 0);
    if (IS_ONE_OF(command, CREATES)) {
        index_write(g, f, &(struct rdb_item){.key = name, .index.words = buffer_bytes(&list)});
    } else if (IS_ONE_OF(command, ADDS_ALIAS)) {
        add_alias(g, f, name, last);
    } else if (IS_ONE_OF(command, DELETES_ALIAS)) {
        (void)child_try(g, WORDS(word_of("FT.ALIASDEL"), name));
    } else if (is_left_out(f, name)) {
        /* It has been named already. */
    } else if (IS_ONE_OF(command, DROPS, DROPS_INDEX)) {
        const struct bytes drop[] = {word_of("FT.DROPINDEX"), name, word_of("DD")};
        const bool deletes =
            IS_ONE_OF(command, DROPS) ? argc == 2 : argc > 2 && word_is(last, "dd");

        (void)child_try(g, drop, deletes ? 3 : 2);
    } else {
        const struct bytes refusal = IS_ONE_OF(command, ALTERS)
                                         ? send_words(g, "FT.ALTER", name, buffer_bytes(&list))
                                         : word_of("Avocado does not support synonyms");

        if (refusal.n > 0) { /* What the cluster has of it would be stale. */
            leave_out(f, name, refusal);
            (void)child_try(g, WORDS(word_of("FT.DROPINDEX"), name));
        }
    }
    buffer_clear(&list);
}
