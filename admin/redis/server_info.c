// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/server_info.h"

#include "admin/redis/rewrite.h"

#include <stdio.h>

/* Sums and differences of a few such numbers cannot overflow. */
constexpr int64_t NUMBER_MAX = INT64_MAX / 16;

struct bytes cut_part(struct bytes *rest, char separator)
{
    const uint8_t *at = rest->n == 0 ? nullptr : memchr(rest->p, separator, rest->n);
    const struct bytes part = {rest->p, at == nullptr ? rest->n : (size_t)(at - rest->p)};

    *rest = at == nullptr ? word_of("") : (struct bytes){at + 1, rest->n - part.n - 1};
    return part;
}

static struct bytes cut_line(struct bytes *rest)
{
    struct bytes line = cut_part(rest, '\n');

    return cut_part(&line, '\r');
}

/* The value of a line "NAME:VALUE", or an empty one. */
static struct bytes value_of(struct bytes text, const char *name)
{
    while (text.n > 0) {
        struct bytes line = cut_line(&text);

        if (word_is(cut_part(&line, ':'), name)) {
            return line;
        }
    }
    return word_of("");
}

/* The same in a list "NAME=VALUE,NAME=VALUE". */
static struct bytes member_of(struct bytes list, const char *name)
{
    while (list.n > 0) {
        struct bytes member = cut_part(&list, ',');

        if (word_is(cut_part(&member, '='), name)) {
            return member;
        }
    }
    return word_of("");
}

static int64_t number_of(struct bytes word)
{
    int64_t n;

    return word_to_integer(word, &n) && n >= 0 && n < NUMBER_MAX ? n : -1;
}

/* Leaves `to` empty if the word does not fit or could not be printed. */
static void copy_word(char *to, size_t size, struct bytes word)
{
    memset(to, 0, size);
    for (size_t i = 0; i < word.n; i++) {
        if (i + 1 == size || word.p[i] <= ' ' || word.p[i] > '~') {
            to[0] = '\0';
            return;
        }
        to[i] = (char)word.p[i];
    }
}

static struct server_address address_of(struct bytes host, struct bytes port)
{
    const int64_t number = number_of(port);
    struct server_address address = {};

    copy_word(address.host, sizeof(address.host), host);
    if (address.host[0] != '\0' && number > 0 && number <= UINT16_MAX) {
        address.port = (uint16_t)number;
    }
    return address;
}

bool server_address_equal(const struct server_address *a, const struct server_address *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* Redis 6.0 tells only the low 24 bits of its seconds, as they were at its last periodic task. */
static void read_date(struct bytes text, int64_t now_ms, struct server_info *ret)
{
    constexpr int64_t LRU_PERIOD_S = 1 << 24;
    constexpr int64_t LRU_ERROR_MS = 1100;
    const int64_t us = number_of(value_of(text, "server_time_usec"));
    const int64_t lru_s = number_of(value_of(text, "lru_clock"));

    ret->earliest_ms = ret->latest_ms = us >= 0 ? us / 1000 : now_ms;
    if (us < 0 && lru_s > 0 && lru_s < LRU_PERIOD_S) {
        const int64_t periods_n = (now_ms / 1000 - lru_s + LRU_PERIOD_S / 2) / LRU_PERIOD_S;

        ret->earliest_ms = (periods_n * LRU_PERIOD_S + lru_s) * 1000;
        ret->latest_ms = ret->earliest_ms + LRU_ERROR_MS;
    }
}

bool command_may_change_silently(struct bytes name)
{
    return IS_ONE_OF(name, "bitfield", "xdelex");
}

static void read_counters(struct bytes text, struct server_counters *ret)
{
    struct bytes name;
    int64_t calls_n;

    ret->changes_n = number_of(value_of(text, "rdb_changes_since_last_save"));
    while (server_info_next_command(&text, &name, &calls_n)) {
        int64_t *sum = nullptr;

        if (IS_ONE_OF(name, "eval", "evalsha", "fcall")) {
            sum = &ret->script_calls_n;
        } else if (command_may_change_silently(name)) {
            sum = &ret->silent_calls_n;
        } else if (IS_ONE_OF(name, "spop", "xreadgroup", "xclaim", "xautoclaim")) {
            sum = &ret->opaque_calls_n;
        }
        if (sum != nullptr && *sum < NUMBER_MAX) {
            *sum += calls_n;
        }
    }
}

void server_info_parse(struct bytes text, int64_t now_ms, struct server_info *ret)
{
    struct bytes version = value_of(text, "redis_version");

    *ret = (struct server_info){
        .major_version = number_of(cut_part(&version, '.')),
        .is_sentinel = word_is(value_of(text, "redis_mode"), "sentinel") ||
                       word_is(value_of(text, "server_mode"), "sentinel"),
        .is_cluster = word_is(value_of(text, "cluster_enabled"), "1"),
        .is_loading = word_is(value_of(text, "loading"), "1"),
        .is_shutting_down = value_of(text, "shutdown_in_milliseconds").n > 0,
        .offset = number_of(value_of(text, "master_repl_offset")),
        .fork_offset = number_of(value_of(text, "second_repl_offset")),
        .backlog_offset = number_of(value_of(text, "repl_backlog_first_byte_offset")),
        .is_replica = word_is(value_of(text, "role"), "slave"),
        .is_link_up = word_is(value_of(text, "master_link_status"), "up"),
        .is_writable_replica = word_is(value_of(text, "slave_read_only"), "0"),
        .primary = address_of(value_of(text, "master_host"), value_of(text, "master_port")),
        .good_replicas_n = number_of(value_of(text, "min_slaves_good_slaves"))};
    copy_word(ret->run_id, sizeof(ret->run_id), value_of(text, "run_id"));
    copy_word(ret->history, sizeof(ret->history), value_of(text, "master_replid"));
    copy_word(ret->former_history, sizeof(ret->former_history), value_of(text, "master_replid2"));
    read_date(text, now_ms, ret);
    read_counters(text, &ret->counters);
    for (unsigned database = 0; database < KEY_SPACE_DATABASES; database++) {
        char name[16];

        (void)snprintf(name, sizeof(name), "db%u", database);
        const int64_t keys_n = number_of(member_of(value_of(text, name), "keys"));

        ret->keys_n[database] = keys_n > 0 ? keys_n : 0;
    }
}

bool server_info_next_replica(struct bytes *rest, struct listed_replica *ret)
{
    while (rest->n > 0) {
        struct bytes line = cut_line(rest);

        if (word_has_prefix(cut_part(&line, ':'), word_of("slave")) &&
            member_of(line, "ip").n > 0) {
            *ret = (struct listed_replica){
                .address = address_of(member_of(line, "ip"), member_of(line, "port")),
                .is_online = word_is(member_of(line, "state"), "online"),
                .lag_s = number_of(member_of(line, "lag"))};
            return true;
        }
    }
    return false;
}

bool server_info_next_command(struct bytes *rest, struct bytes *ret_name, int64_t *ret_calls_n)
{
    while (rest->n > 0) {
        struct bytes line = cut_line(rest), name = cut_part(&line, ':');

        if (word_is(cut_part(&name, '_'), "cmdstat")) {
            *ret_name = cut_part(&name, '|');
            *ret_calls_n = number_of(member_of(line, "calls"));
            if (*ret_calls_n > 0) {
                return true;
            }
        }
    }
    return false;
}

/* Its first five parts describe the Sentinel, and name the group of servers. */
bool sentinel_hello_parse(struct bytes message, struct server_address *ret_primary,
                          int64_t *ret_epoch)
{
    for (int i = 0; i < 5; i++) {
        (void)cut_part(&message, ',');
    }
    const struct bytes host = cut_part(&message, ',');
    const struct bytes port = cut_part(&message, ',');

    *ret_primary = address_of(host, port);
    *ret_epoch = number_of(message);
    return ret_primary->port != 0 && *ret_epoch >= 0;
}
