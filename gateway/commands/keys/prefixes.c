// SPDX-License-Identifier: Apache-2.0
/* The prefixes that a connection may scan. */
#include "gateway/commands/keys/keyspace.h"

struct prefixes {
    size_t n;
    struct bytes prefix[ACCESS_RULES_MAX * ACCESS_RULES_MAX];
};

/* Appends the parts of `within` that the rules let scan. */
static void add_permitted(struct prefixes *to, const struct access *a, struct bytes within)
{
    if (a->rules_n == 0) {
        to->prefix[to->n++] = within;
    }
    for (size_t i = 0, at = 0; i < a->rules_n; at += a->rule[i++].prefix_n) {
        struct bytes rule = {a->prefix + at, a->rule[i].prefix_n};
        struct bytes both = rule.n > within.n ? rule : within;

        if ((a->rule[i].rights & ACCESS_SCAN) != 0 && word_has_prefix(both, rule) &&
            word_has_prefix(both, within)) {
            to->prefix[to->n++] = both;
        }
    }
}

bool next_prefix_of(const struct access *user, const struct access *peer, struct bytes wanted,
                    struct bytes from, bool beyond, struct bytes *ret)
{
    static const struct access everything;
    struct prefixes of_user = {0}, all = {0};
    bool found = false;

    add_permitted(&of_user, user, wanted);
    for (size_t i = 0; i < of_user.n; i++) {
        add_permitted(&all, peer != NULL ? peer : &everything, of_user.prefix[i]);
    }
    for (const struct bytes *prefix = all.prefix; prefix < all.prefix + all.n; prefix++) {
        bool is_later = bytes_compare(*prefix, from) > 0;
        bool is_ahead = beyond ? is_later && !word_has_prefix(*prefix, from)
                               : is_later || word_has_prefix(from, *prefix);

        if (is_ahead && (!found || bytes_compare(*prefix, *ret) < 0)) {
            *ret = *prefix;
            found = true;
        }
    }
    return found;
}

bool next_prefix(const struct session *s, struct bytes wanted, struct bytes from, bool beyond,
                 struct bytes *ret)
{
    return next_prefix_of(&s->user->copied.access, s->user == s->peer_user ? &s->peer_access : NULL,
                          wanted, from, beyond, ret);
}

bool may_scan(struct call *c)
{
    const struct user *u = c->session->user;

    if (access_lacks(&u->copied.access, ACCESS_SCAN) != 0) {
        reply_error(&c->reply, "NOPERM User %s has no permissions to run the '%s' command", u->name,
                    c->command->name);
        return false;
    }
    return true;
}
