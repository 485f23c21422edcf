// SPDX-License-Identifier: Apache-2.0
/* CONFIG. A setting either takes effect, or has no meaning here, or cannot be changed. */
#include "gateway/commands/server/admin.h"
#include "gateway/engine/pages/string_value.h"
#include "gateway/pubsub/events.h"

#include <stdcountof.h>

enum { VALUE_MAX_LEN = 31 };

enum setting_kind {
    FIXED,   /* It has a meaning, and CONFIG SET can only repeat its value. */
    OPTION,  /* Likewise, and a flag of the gateway sets it. */
    NUMBER,  /* It takes effect, for this user at this gateway. */
    IGNORED, /* It tunes what Avocado does not have. Its value is kept for CONFIG GET. */
};

struct setting {
    const char *name, *initial; /* An OPTION without a name is not shown. */
    enum setting_kind kind;
    size_t offset; /* of an OPTION in struct gateway_options, of a NUMBER in struct user_numbers */
    /* For a value that is kept elsewhere. `set` returns false if it has replied. */
    void (*get)(const struct session *s, struct buffer *to);
    bool (*set)(struct call *c, struct bytes value);
    /* Returns why `set` must not be called with this value, or NULL. It is optional. */
    const char *(*check)(const struct session *s, struct bytes value);
};

const char *eviction_of(const struct user *u)
{
    return eviction_name(u->eviction == NULL ? EVICTION_NONE : u->eviction->mode);
}

static void get_memory(const struct session *s, struct buffer *to)
{
    buffer_format(to, "%llu", (unsigned long long)s->user->host_memory);
}

static void get_eviction(const struct session *s, struct buffer *to)
{
    buffer_append(to, word_of(eviction_of(s->user)));
}

static void get_value_max(const struct session *, struct buffer *to)
{
    buffer_format(to, "%d", LARGE_VALUE_MAX);
}

static void get_timeout(const struct session *s, struct buffer *to)
{
    buffer_format(to, "%u", s->engine->copied.idle_timeout_s);
}

/* For a time that applies to the whole gateway. Anybody may repeat its present value. */
static const char *check_seconds(const struct session *s, struct bytes value, uint32_t present)
{
    int64_t seconds;

    if (!word_to_integer(value, &seconds) || seconds < 0 || seconds > INT32_MAX) {
        return "argument must be between 0 and 2147483647 inclusive";
    }
    if (seconds != present && !session_is_administrator(s)) {
        return "it applies to all users, so it needs the right 'status' and access to all keys";
    }
    return NULL;
}

static const char *check_timeout(const struct session *s, struct bytes value)
{
    return check_seconds(s, value, s->engine->copied.idle_timeout_s);
}

static bool set_timeout(struct call *c, struct bytes value)
{
    int64_t seconds = 0;

    (void)word_to_integer(value, &seconds);
    c->session->engine->copied.idle_timeout_s = (uint32_t)seconds;
    return true;
}

static void get_keepalive(const struct session *s, struct buffer *to)
{
    buffer_format(to, "%u", s->engine->copied.tcp_keepalive_s);
}

static const char *check_keepalive(const struct session *s, struct bytes value)
{
    return check_seconds(s, value, s->engine->copied.tcp_keepalive_s);
}

static bool set_keepalive(struct call *c, struct bytes value)
{
    int64_t seconds = 0;

    (void)word_to_integer(value, &seconds);
    c->session->engine->copied.tcp_keepalive_s = (uint32_t)seconds;
    return true;
}

static const struct setting settings[] = {
#define NUMBER_SETTING(flag, value, member, initial, min, max, config_name, ...)                   \
    {.name = (config_name), .kind = OPTION, .offset = offsetof(struct gateway_options, member)},
#define USER_SETTING(config_name, member, ...)                                                     \
    {.name = (config_name), .kind = NUMBER, .offset = offsetof(struct user_numbers, member)},
#include "gateway/engine/settings.def"
    /* The others are those of Redis that tools ask for. */
    {.name = "maxmemory", .get = get_memory},
    {.name = "maxmemory-policy", .get = get_eviction},
    {.name = "notify-keyspace-events", .get = notify_get_setting, .set = notify_set_setting},
    {.name = "proto-max-bulk-len", .get = get_value_max},
    {.name = "tcp-keepalive", .get = get_keepalive, .set = set_keepalive, .check = check_keepalive},
    {.name = "timeout", .get = get_timeout, .set = set_timeout, .check = check_timeout},
    {"appendonly", "no", .kind = FIXED},
    {"databases", "16", .kind = FIXED},
    {"min-replicas-to-write", "0", .kind = FIXED},
    {"replica-read-only", "yes", .kind = FIXED},
    {"save", "", .kind = FIXED},
    {"slave-read-only", "yes", .kind = FIXED},
    {"active-expire-effort", "1", .kind = IGNORED},
    {"activedefrag", "no", .kind = IGNORED},
    {"activerehashing", "yes", .kind = IGNORED},
    {"dynamic-hz", "yes", .kind = IGNORED},
    {"hash-max-listpack-entries", "128", .kind = IGNORED},
    {"hash-max-listpack-value", "64", .kind = IGNORED},
    {"hll-sparse-max-bytes", "3000", .kind = IGNORED},
    {"hz", "10", .kind = IGNORED},
    {"lazyfree-lazy-eviction", "no", .kind = IGNORED},
    {"lazyfree-lazy-expire", "no", .kind = IGNORED},
    {"lazyfree-lazy-server-del", "no", .kind = IGNORED},
    {"lazyfree-lazy-user-del", "no", .kind = IGNORED},
    {"lazyfree-lazy-user-flush", "no", .kind = IGNORED},
    {"list-compress-depth", "0", .kind = IGNORED},
    {"list-max-listpack-size", "-2", .kind = IGNORED},
    {"rdbcompression", "yes", .kind = IGNORED},
    {"sanitize-dump-payload", "yes", .kind = IGNORED},
    {"set-max-intset-entries", "512", .kind = IGNORED},
    {"set-max-listpack-entries", "128", .kind = IGNORED},
    {"set-max-listpack-value", "64", .kind = IGNORED},
    {"stream-node-max-bytes", "4096", .kind = IGNORED},
    {"zset-max-listpack-entries", "128", .kind = IGNORED},
    {"zset-max-listpack-value", "64", .kind = IGNORED},
};

static const char *const aliases[][2] = {
    {"hash-max-ziplist-entries", "hash-max-listpack-entries"},
    {"hash-max-ziplist-value", "hash-max-listpack-value"},
    {"list-max-ziplist-size", "list-max-listpack-size"},
    {"lua-time-limit", "busy-reply-threshold"},
    {"zset-max-ziplist-entries", "zset-max-listpack-entries"},
    {"zset-max-ziplist-value", "zset-max-listpack-value"},
};

enum {
    SETTINGS_N = countof(settings),
    ALIASES_N = countof(aliases),
};

struct user_settings {
    char values[SETTINGS_N][VALUE_MAX_LEN + 1]; /* empty: the initial one */
};

static const struct setting *find(struct bytes name)
{
    for (size_t i = 0; i < ALIASES_N; i++) {
        name = word_is(name, aliases[i][0]) ? word_of(aliases[i][1]) : name;
    }
    for (size_t i = 0; i < SETTINGS_N; i++) {
        if (settings[i].name != NULL && word_is(name, settings[i].name)) {
            return &settings[i];
        }
    }
    return NULL;
}

static struct bytes kept_value(const struct user *u, const struct setting *setting)
{
    const char *value = u->settings == NULL ? "" : u->settings->values[setting - settings];

    return word_of(value[0] != '\0' ? value : setting->initial);
}

static int64_t *number_of(struct user_numbers *numbers, const struct setting *setting)
{
    return (int64_t *)(void *)((uint8_t *)numbers + setting->offset);
}

static bool is_of_slow_log(const struct setting *setting)
{
    return setting->offset == offsetof(struct user_numbers, slowlog_log_slower_than) ||
           setting->offset == offsetof(struct user_numbers, slowlog_max_len);
}

/* An administrator configures the slow log of the gateway. Users that have chosen another value for
 * their own view keep it. */
static void set_number(struct session *s, const struct setting *setting, struct bytes value)
{
    int64_t *own = number_of(&s->user->copied.numbers, setting);
    int64_t *common = number_of(&s->engine->copied.default_numbers, setting);
    struct user *u;

    (void)word_to_integer(value, own);
    if (!is_of_slow_log(setting) || !session_is_administrator(s)) {
        return;
    }
    LIST_FOREACH (u, &s->engine->users, link) {
        if (*number_of(&u->copied.numbers, setting) == *common) {
            *number_of(&u->copied.numbers, setting) = *own;
        }
    }
    *common = *own;
}

static void get_value(const struct session *s, const struct setting *setting, struct buffer *to)
{
    if (setting->get != NULL) {
        setting->get(s, to);
    } else if (setting->kind == OPTION) {
        const void *number = (const uint8_t *)s->engine->options + setting->offset;

        buffer_format(to, "%u", *(const uint32_t *)number);
    } else if (setting->kind == NUMBER) {
        buffer_format(to, "%lld", (long long)*number_of(&s->user->copied.numbers, setting));
    } else {
        buffer_append(to, kept_value(s->user, setting));
    }
}

static bool is_wanted(const struct call *c, const char *name)
{
    for (size_t i = 2; i < c->argc; i++) {
        if (word_is(c->argv[i], name) ||
            (c->argv[i].n <= WORD_PATTERN_MAX && word_matches(c->argv[i], word_of(name)))) {
            return true;
        }
    }
    return false;
}

static void cmd_config_get(struct call *c)
{
    struct reply pairs = {.buffer.memory = &c->session->memory};
    struct buffer value = {.memory = &c->session->memory};
    size_t n = 0;

    for (size_t i = 0; i < SETTINGS_N + ALIASES_N; i++) {
        const char *name = i < SETTINGS_N ? settings[i].name : aliases[i - SETTINGS_N][0];
        const struct setting *setting = name == NULL ? NULL : find(word_of(name));

        if (setting != NULL && is_wanted(c, name)) {
            get_value(c->session, setting, &value);
            reply_text(&pairs, name);
            reply_bulk(&pairs, buffer_bytes(&value));
            buffer_clear(&value);
            n++;
        }
    }
    reply_map(&c->reply, n);
    buffer_move(&c->reply.buffer, &pairs.buffer);
}

/* Returns why the setting cannot take this value, or NULL. */
static const char *objection(const struct session *s, const struct setting *setting,
                             struct bytes value)
{
    struct buffer present = {.memory = &s->engine->memory};
    int64_t number;
    bool is_same;

    if (setting->set != NULL) {
        return setting->check == NULL ? NULL : setting->check(s, value);
    }
    if (setting->kind == NUMBER) {
        return word_to_integer(value, &number) ? NULL
                                               : "argument couldn't be parsed into an integer";
    }
    if (setting->kind == IGNORED) {
        return value.n > 0 && value.n <= VALUE_MAX_LEN ? NULL : "the value has 1 to 31 bytes";
    }
    get_value(s, setting, &present);
    is_same = bytes_equal(buffer_bytes(&present), value);
    buffer_clear(&present);
    return is_same ? NULL
                   : "a client cannot change it; see 'avocado eviction', the cluster's policy and "
                     "avocado-gateway(8)";
}

static bool are_values_good(struct call *c)
{
    for (size_t i = 2; i < c->argc; i += 2) {
        const struct setting *setting = find(c->argv[i]);
        const char *why = setting == NULL ? NULL : objection(c->session, setting, c->argv[i + 1]);

        if (setting == NULL) {
            reply_error(&c->reply,
                        "ERR Unknown option or number of arguments for CONFIG SET - '%.*s'",
                        WORD_QUOTE(c->argv[i]));
            return false;
        }
        if (why != NULL) {
            reply_error(&c->reply, "ERR CONFIG SET failed (possibly related to argument '%s') - %s",
                        setting->name, why);
            return false;
        }
    }
    return true;
}

static void cmd_config_set(struct call *c)
{
    struct user *u = c->session->user;

    if (c->argc % 2 != 0) {
        call_fail_arity(c);
        return;
    }
    if (!are_values_good(c)) {
        return;
    }
    if (u->settings == NULL) {
        u->settings = memory_take(&c->session->engine->memory, sizeof(*u->settings));
        if (u->settings == NULL) {
            call_fail(c, AVO_NO_MEMORY);
            return;
        }
        memset(u->settings, 0, sizeof(*u->settings));
    }
    for (size_t i = 2; i < c->argc; i += 2) {
        const struct setting *setting = find(c->argv[i]);

        CHECK(setting != NULL);
        if (setting->set != NULL && !setting->set(c, c->argv[i + 1])) {
            return;
        }
        if (setting->kind == NUMBER) {
            set_number(c->session, setting, c->argv[i + 1]);
        } else if (setting->kind == IGNORED) {
            char *to = u->settings->values[setting - settings];

            memcpy(to, c->argv[i + 1].p, c->argv[i + 1].n);
            to[c->argv[i + 1].n] = '\0';
        }
    }
    tracking_configure(u);
    reply_ok(&c->reply);
}

static void cmd_config_resetstat(struct call *c)
{
    if (session_may_see_status(c->session)) {
        stats_reset(c->session->engine);
        reply_ok(&c->reply);
    } else {
        reply_error(&c->reply, "NOPERM User %s lacks the right 'status'", c->session->user->name);
    }
}

static void end_user(struct engine *e, struct user *u)
{
    memory_give(&e->memory, u->settings, sizeof(*u->settings));
    u->settings = NULL;
}

static const struct command rows[] = {
    {"config", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_ADMIN, NULL, "", "Commands about settings."},
    {"config|get", -3, KEYS_NONE, 0, CAT_ADMIN, cmd_config_get, "pattern...", "Returns settings."},
    {"config|help", 2, KEYS_NONE, 0, CAT_SLOW, cmd_help, "", "Lists the subcommands."},
    {"config|resetstat", 2, KEYS_NONE, 0, CAT_ADMIN, cmd_config_resetstat, "",
     "Clears the sections Commandstats, Latencystats and Errorstats of INFO."},
    {"config|set", -4, KEYS_NONE, 0, CAT_ADMIN, cmd_config_set, "name value [name value...]",
     "Changes the settings that a client may change, and refuses the others."},
};

const struct family config_family = {
    .group = "server", FAMILY_COMMANDS(rows), .end_user = end_user};
