// SPDX-License-Identifier: Apache-2.0
/* CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. */
#include "gateway/engine/group.h"
#include "gateway/pubsub/tracking.h"

#include <stdcountof.h>

enum { PREFIXES_MAX = 64, PREFIX_MAX = KEY_MAX - KEY_SPACE_HEAD_LEN };

struct options {
    unsigned mode;
    struct session *target; /* of REDIRECT */
    size_t prefixes_n;
    struct bytes prefixes[PREFIXES_MAX];
};

/* Only a connection of the same user may learn which keys this one reads. False: it has replied. */
static bool read_redirect(struct call *c, struct bytes word, struct options *o)
{
    struct session *s;
    int64_t id;

    if (o->target != NULL) {
        reply_error(&c->reply, "ERR A client can only redirect to a single other client");
        return false;
    }
    if (!call_integer(c, word, &id)) {
        return false;
    }
    LIST_FOREACH (s, &c->session->engine->sessions, link) {
        if (s->id == (uint64_t)id && s->user == c->session->user) {
            o->target = s;
            return true;
        }
    }
    reply_error(&c->reply, "ERR The client ID you want redirect to does not exist");
    return false;
}

static bool read_prefix(struct call *c, struct bytes prefix, struct options *o)
{
    if (o->prefixes_n == PREFIXES_MAX || prefix.n > PREFIX_MAX || key_space_of(prefix) != 0) {
        reply_error(&c->reply, "ERR a connection tracks at most %d prefixes of %d bytes each",
                    PREFIXES_MAX, PREFIX_MAX);
        return false;
    }
    o->prefixes[o->prefixes_n++] = prefix;
    return true;
}

static bool read_options(struct call *c, struct options *o)
{
    for (size_t i = 3; i < c->argc; i++) {
        const struct bytes w = c->argv[i];
        const unsigned mode = (word_is(w, "bcast") ? TRACKING_BCAST : 0U) |
                              (word_is(w, "optin") ? TRACKING_OPTIN : 0U) |
                              (word_is(w, "optout") ? TRACKING_OPTOUT : 0U) |
                              (word_is(w, "noloop") ? TRACKING_NOLOOP : 0U);

        o->mode |= mode;
        if (mode != 0) {
            continue;
        }
        if (++i == c->argc || (!word_is(w, "redirect") && !word_is(w, "prefix"))) {
            call_fail_syntax(c);
            return false;
        }
        if (!(word_is(w, "prefix") ? read_prefix : read_redirect)(c, c->argv[i], o)) {
            return false;
        }
    }
    return true;
}

/* Returns what is wrong with the modes, or NULL. */
static const char *objection(const struct tracking *t, const struct options *o)
{
    enum { OPTS = TRACKING_OPTIN | TRACKING_OPTOUT };

    if ((o->mode & TRACKING_BCAST) == 0 && o->prefixes_n > 0) {
        return "PREFIX option requires BCAST mode to be enabled";
    }
    if (t != NULL && ((t->mode ^ o->mode) & TRACKING_BCAST) != 0) {
        return "You can't switch BCAST mode on/off before disabling tracking for this client, and "
               "then re-enabling it with a different mode.";
    }
    if ((o->mode & TRACKING_BCAST) != 0 && (o->mode & OPTS) != 0) {
        return "OPTIN and OPTOUT are not compatible with BCAST";
    }
    if ((o->mode & OPTS) == OPTS) {
        return "You can't use both OPTIN and OPTOUT";
    }
    if (t != NULL && ((t->mode | o->mode) & OPTS) == OPTS) {
        return "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and "
               "then re-enabling it with a different mode.";
    }
    return NULL;
}

/* True: it has replied. */
static bool overlap(struct call *c, struct bytes a, struct bytes b, const char *whose)
{
    if (!word_has_prefix(a, b) && !word_has_prefix(b, a)) {
        return false;
    }
    reply_error(&c->reply,
                "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single client "
                "must not overlap.",
                WORD_QUOTE(a), whose, WORD_QUOTE(b));
    return true;
}

static bool follows(const struct tracking *t, struct bytes prefix)
{
    for (const struct member *m = t == NULL ? NULL : LIST_FIRST(&t->feeds); m != NULL;
         m = LIST_NEXT(m, of_tracking)) {
        if (bytes_equal(m->feed->prefix, prefix)) {
            return true;
        }
    }
    return false;
}

/* Without a prefix, BCAST follows all keys. False: it has replied. */
static bool check_prefixes(struct call *c, struct options *o)
{
    const struct tracking *t = c->session->tracking;

    if ((o->mode & TRACKING_BCAST) != 0 && o->prefixes_n == 0) {
        o->prefixes[o->prefixes_n++] = word_of("");
        o->prefixes_n -= follows(t, word_of(""));
    }
    for (size_t i = 0; i < o->prefixes_n; i++) {
        size_t n = o->prefixes_n;

        for (const struct member *m = t == NULL ? NULL : LIST_FIRST(&t->feeds); m != NULL;
             m = LIST_NEXT(m, of_tracking), n++) {
            if (overlap(c, o->prefixes[i], m->feed->prefix, "an existing")) {
                return false;
            }
        }
        for (size_t k = i + 1; k < o->prefixes_n; k++) {
            if (overlap(c, o->prefixes[i], o->prefixes[k], "another provided")) {
                return false;
            }
        }
        if (n > PREFIXES_MAX) {
            reply_error(&c->reply, "ERR a connection tracks at most %d prefixes", PREFIXES_MAX);
            return false;
        }
        if (!call_may(c, ACCESS_READ | ACCESS_SCAN, o->prefixes[i])) {
            return false;
        }
    }
    return true;
}

static void switch_on(struct call *c, struct options *o)
{
    struct session *s = c->session;
    const char *why = objection(s->tracking, o);
    struct tracking *t;

    if (why != NULL) {
        reply_error(&c->reply, "ERR %s", why);
        return;
    }
    if (!check_prefixes(c, o)) {
        return;
    }
    t = s->tracking != NULL ? s->tracking : tracking_start(s);
    if (t == NULL) {
        call_fail(c, AVO_NO_MEMORY);
        return;
    }
    t->mode = o->mode;
    t->redirect = o->target == NULL ? 0 : o->target->id;
    t->target = o->target == NULL ? s : o->target;
    t->target->is_redirect_target |= o->target != NULL;
    t->is_broken = t->has_caching = false;
    reply_ok(&c->reply);
    for (size_t i = 0; i < o->prefixes_n && !s->memory.failed; i++) {
        s->memory.failed = !feeds_join(c, o->prefixes[i]);
    }
}

static void cmd_tracking(struct call *c)
{
    struct options o = {0};

    if (!read_options(c, &o)) {
        return;
    }
    if (word_is(c->argv[2], "on")) {
        switch_on(c, &o);
    } else if (word_is(c->argv[2], "off")) {
        tracking_stop(c->session);
        reply_ok(&c->reply);
    } else {
        call_fail_syntax(c);
    }
}

/* GW-70: invalidations can reach only a connection of the main engine. */
static bool awaits_target(struct call *c)
{
    const struct engine *e = c->session->engine;
    struct session *s = NULL;
    size_t at = 3;
    int64_t id;

    while (at + 1 < c->argc && !word_is(c->argv[at], "redirect")) {
        at += word_is(c->argv[at], "prefix") ? 2 : 1;
    }
    if (c->command->run != cmd_tracking || c->session->user == NULL || at + 1 >= c->argc ||
        !word_to_integer(c->argv[at + 1], &id)) {
        return false;
    }
    while ((s = group_next_session(e, s)) != NULL) {
        if (s->id == (uint64_t)id && s->engine != e &&
            session_original_user(s) == c->session->user) {
            session_summon(s);
            return true;
        }
    }
    return false;
}

static void cmd_caching(struct call *c)
{
    struct tracking *t = c->session->tracking;
    const bool is_yes = word_is(c->argv[2], "yes");

    if (t == NULL) {
        reply_error(&c->reply, "ERR CLIENT CACHING can be called only when the client is in "
                               "tracking mode with OPTIN or OPTOUT mode enabled");
    } else if (!is_yes && !word_is(c->argv[2], "no")) {
        call_fail_syntax(c);
    } else if ((t->mode & (is_yes ? TRACKING_OPTIN : TRACKING_OPTOUT)) == 0) {
        reply_error(&c->reply,
                    "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
                    is_yes ? "YES" : "NO", is_yes ? "OPTIN" : "OPTOUT");
    } else {
        t->has_caching = true;
        reply_ok(&c->reply);
    }
}

static void cmd_getredir(struct call *c)
{
    const struct tracking *t = c->session->tracking;

    reply_integer(&c->reply, t == NULL ? -1 : (int64_t)t->redirect);
}

static void reply_flags(struct reply *r, const struct tracking *t)
{
    const unsigned mode = t == NULL ? 0 : t->mode;
    const bool has_caching = t != NULL && t->has_caching;
    const char *const flags[] = {
        t == NULL ? "off" : "on",
        (mode & TRACKING_BCAST) != 0 ? "bcast" : NULL,
        (mode & TRACKING_OPTIN) != 0 ? "optin" : NULL,
        (mode & TRACKING_OPTOUT) != 0 ? "optout" : NULL,
        has_caching && (mode & TRACKING_OPTIN) != 0 ? "caching-yes" : NULL,
        has_caching && (mode & TRACKING_OPTOUT) != 0 ? "caching-no" : NULL,
        (mode & TRACKING_NOLOOP) != 0 ? "noloop" : NULL,
        t != NULL && t->is_broken ? "broken_redirect" : NULL,
    };
    size_t n = 0;

    for (size_t i = 0; i < countof(flags); i++) {
        n += flags[i] != NULL;
    }
    reply_set(r, n);
    for (size_t i = 0; i < countof(flags); i++) {
        if (flags[i] != NULL) {
            reply_text(r, flags[i]);
        }
    }
}

static void cmd_trackinginfo(struct call *c)
{
    const struct tracking *t = c->session->tracking;
    const struct member *first = t == NULL ? NULL : LIST_FIRST(&t->feeds);
    size_t n = 0;

    reply_map(&c->reply, 3);
    reply_text(&c->reply, "flags");
    reply_flags(&c->reply, t);
    reply_text(&c->reply, "redirect");
    cmd_getredir(c);
    reply_text(&c->reply, "prefixes");
    for (const struct member *m = first; m != NULL; m = LIST_NEXT(m, of_tracking)) {
        n++;
    }
    reply_array(&c->reply, n);
    for (const struct member *m = first; m != NULL; m = LIST_NEXT(m, of_tracking)) {
        reply_bulk(&c->reply, m->feed->prefix);
    }
}

static const struct command rows[] = {
    /* In MULTI it would take effect after the commands that it is meant for. */
    {"client|caching", 3, KEYS_NONE, COMMAND_NO_MULTI, CAT_CONNECTION, cmd_caching, "YES|NO",
     "Says whether the keys of the next command or transaction are tracked."},
    {"client|getredir", 2, KEYS_NONE, 0, CAT_CONNECTION, cmd_getredir, "",
     "Returns the connection that gets the invalidations."},
    {"client|tracking", -3, KEYS_NONE, COMMAND_NO_MULTI, CAT_CONNECTION, cmd_tracking,
     "ON|OFF [REDIRECT id] [BCAST] [PREFIX prefix]... [OPTIN|OPTOUT] [NOLOOP]",
     "Tells the connection when a key that it may have cached changes."},
    {"client|trackinginfo", 2, KEYS_NONE, 0, CAT_CONNECTION, cmd_trackinginfo, "",
     "Describes the connection's tracking."},
};

const struct family tracking_family = {.group = "connection",
                                       FAMILY_COMMANDS(rows),
                                       .tick = feeds_tick,
                                       .reset_session = tracking_reset_session,
                                       .end_engine = tracking_end_engine,
                                       .awaits_session = awaits_target};
