// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/load.h"

#include "admin/redis/indexes.h"
#include "gateway/objects/string_layout.h"
#include "os/clock.h"
#include "trusted/wire/key_space.h"

enum {
    ITEM_BYTES_MAX = 80 << 20, /* of all strings of one element */
    /* A smaller collection is sent to the gateway as one RESTORE. */
    LARGE_KEY_BYTES = 1 << 20,
    /* What an object stores with an element, and with each word of a stream's entry. */
    ELEMENT_OVERHEAD = 48,
    WORD_OVERHEAD = 4,
};

/* ---- judging ---- */

static bool refuse_key(const struct load *l, const struct rdb_item *item, const char *why,
                       const char *advice)
{
    char reason[256];

    (void)snprintf(reason, sizeof(reason), "%s; %s", why, advice);
    findings_add(l->findings, FOUND_UNSUPPORTED, item->database, item->key, reason);
    return false;
}

static bool judge_key(const struct load *l, const struct rdb_item *item)
{
    if (item->database >= KEY_SPACE_DATABASES) {
        return refuse_key(l, item, "there are 16 databases", "MOVE the keys in Redis");
    }
    if (item->key.n > LONG_KEY_MAX) {
        return refuse_key(l, item, "a key has at most 65536 bytes", "RENAME it in Redis");
    }
    if (name_needs_alias((unsigned)item->database, item->key) &&
        item->key.n > l->child->value_max / 2) {
        return refuse_key(l, item, "a key has at most half of value_max",
                          "raise value_max, or RENAME it in Redis");
    }
    return item->database > 0 || key_space_of(item->key) == 0 ||
           refuse_key(l, item, "its first 8 bytes are reserved", "RENAME it in Redis");
}

static size_t stored_size(const struct rdb_item *item)
{
    size_t n = kind_is_text(item->kind) ? 0 : ELEMENT_OVERHEAD;

    for (size_t i = 0; item->what == RDB_ENTRY && i < item->words_n; i++) {
        n += item->words[i].n + WORD_OVERHEAD;
    }
    return item->what == RDB_ELEMENT ? n + item->element.name.n + item->element.value.n : n;
}

static size_t longest_string(const struct rdb_item *item)
{
    size_t n = 0;

    if (item->what == RDB_ELEMENT) {
        n = item->element.name.n > item->element.value.n ? item->element.name.n
                                                         : item->element.value.n;
    }
    for (size_t i = 0; item->what == RDB_ENTRY && i < item->words_n; i++) {
        n = item->words[i].n > n ? item->words[i].n : n;
    }
    return n;
}

static bool judge_size(struct load *l, const struct rdb_item *item)
{
    const size_t longest = longest_string(item);
    const bool has_too_many = stored_size(item) > ITEM_BYTES_MAX && longest <= LARGE_VALUE_MAX;
    const size_t n = has_too_many ? stored_size(item) : longest;
    const size_t most = has_too_many ? ITEM_BYTES_MAX : LARGE_VALUE_MAX;
    char why[128];

    if (n <= most) {
        return true;
    }
    (void)snprintf(why, sizeof(why), "%s needs %zu bytes, and this cluster takes at most %zu",
                   kind_is_text(item->kind) ? "the value" : "an element", n, most);
    return refuse_key(l, item, why, "split or shorten it in Redis");
}

static void note_size(struct load *l, const struct rdb_item *item)
{
    l->key_bytes = item->what == RDB_KEY ? 0 : l->key_bytes + stored_size(item);
    if (item->what == RDB_END && !kind_is_text(item->kind) && l->key_bytes > LARGE_KEY_BYTES) {
        buffer_append(&l->large_keys,
                      (struct bytes){(const uint8_t *)&l->keys_n, sizeof(l->keys_n)});
    }
}

static bool judge_item(void *arg, const struct rdb_item *item)
{
    struct load *l = arg;

    l->keys_n += item->what == RDB_KEY || item->what == RDB_FOREIGN;
    l->functions_n += item->what == RDB_FUNCTION;
    note_size(l, item);
    if (item->what == RDB_FOREIGN) {
        (void)refuse_key(l, item, item->description, "convert or delete it in Redis");
    } else if (item->what == RDB_INDEX) {
        index_judge(l->findings, item);
    } else {
        (void)(item->what == RDB_KEY ? judge_key(l, item) : judge_size(l, item));
    }
    return outcome_is_good(l->child->outcome);
}

bool load_judge(struct load *l, struct snapshot *s)
{
    l->large_keys.memory = &l->child->outcome->memory;
    return snapshot_read(s, l->child, judge_item, l);
}

/* ---- writing ---- */

/* 0: for ever. */
static int64_t deadline_of(struct load *l, const struct rdb_item *item)
{
    const int64_t ms = item->expires ? item->expires_ms : 0;
    const struct deadline_name name = {.database = item->database, .key = item->key};

    return l->holds && ms != 0 ? deadlines_load(l->deadlines, name, ms) : ms;
}

static void write_string(struct load *l, const struct rdb_item *item)
{
    uint8_t room[WORD_INTEGER_MAX];
    const struct bytes argv[] = {word_of("SET"), item->key, item->element.name, word_of("PXAT"),
                                 word_from_integer(deadline_of(l, item), room)};

    child_send(l->child, argv, item->expires ? 5 : 3);
}

static void send_payload(struct load *l, const struct rdb_item *item)
{
    struct buffer payload = {.memory = &l->child->outcome->memory};
    uint8_t room[WORD_INTEGER_MAX];

    rdb_writer_finish(&l->payload, &payload);
    child_send(l->child,
               WORDS(word_of("RESTORE"), item->key, word_from_integer(deadline_of(l, item), room),
                     buffer_bytes(&payload), word_of("REPLACE"), word_of("ABSTTL")));
    buffer_clear(&payload);
    l->has_payload = false;
}

static void write_element(struct load *l, const struct rdb_item *item)
{
    if (item->kind == AVO_STRING) {
        write_string(l, item);
    } else if (l->large.child != NULL) {
        large_key_add(&l->large, item);
    } else {
        if (!l->has_payload) {
            rdb_writer_init(&l->payload, &l->child->outcome->memory, item->kind, RDB_VALKEY_9,
                            item->has_deadlines);
            l->has_payload = true;
        }
        rdb_writer_add(&l->payload, item);
    }
}

static void write_held_field(struct load *l, const struct rdb_item *item)
{
    const struct deadline_name name = {item->database, item->key, item->element.name, true};
    struct rdb_item held = *item;

    held.element.deadline_ms = deadlines_load(l->deadlines, name, item->element.deadline_ms);
    write_element(l, &held);
}

static void begin_key(struct load *l, const struct rdb_item *item)
{
    const bool is_large =
        get_u64(&(struct reader){.rest = buffer_bytes(&l->large_keys)}) == l->done_n + 1;
    const bool is_expired =
        item->expires && item->expires_ms <= (l->holds ? 0 : (int64_t)clock_wall_ms());

    l->is_skipped = is_expired ||
                    key_set_has(&l->findings->unsupported, item->database, item->key) ||
                    !judge_key(l, item);
    l->expired_n += is_expired;
    l->skipped_n += l->is_skipped && !is_expired;
    if (!l->is_skipped && item->database != l->child->database) {
        child_select(l->child, item->database);
    }
    if (is_large) {
        buffer_drop(&l->large_keys, sizeof(l->keys_n));
    }
    if (is_large && !l->is_skipped) {
        large_key_begin(&l->large, l->child, item);
    }
}

static bool write_item(void *arg, const struct rdb_item *item)
{
    struct load *l = arg;

    if (item->what == RDB_FUNCTION) {
        child_send(l->child, WORDS(word_of("FUNCTION"), word_of("LOAD"), word_of("REPLACE"),
                                   item->element.name));
    } else if (item->what == RDB_INDEX) {
        index_write(l->child, l->findings, item);
        l->indexes_n += !key_set_has(&l->findings->unsupported, FINDING_OF_INDEX, item->key);
    } else if (item->what == RDB_KEY) {
        begin_key(l, item);
    } else if (item->what == RDB_END) {
        if (l->large.child != NULL) {
            large_key_write(&l->large, item, deadline_of(l, item));
            large_key_close(&l->large);
        } else if (l->has_payload) {
            send_payload(l, item);
        }
        deadlines_end_key(l->deadlines);
        l->done_n++;
    } else if (item->what == RDB_FOREIGN) {
        l->done_n++;
        l->skipped_n++;
    } else if (!l->is_skipped && l->holds && item->what == RDB_ELEMENT &&
               item->element.deadline_ms != 0) {
        write_held_field(l, item);
    } else if (!l->is_skipped) {
        write_element(l, item);
    }
    return outcome_is_good(l->child->outcome);
}

bool load_write(struct load *l, struct snapshot *s)
{
    struct buffer unsent = {.memory = &l->child->outcome->memory};

    l->has_written = true;
    l->indexes_n = 0;
    (void)snapshot_read(s, l->child, write_item, l);
    if (l->has_payload) {
        rdb_writer_finish(&l->payload, &unsent);
        buffer_clear(&unsent);
    }
    large_key_close(&l->large);
    return child_drain(l->child);
}
